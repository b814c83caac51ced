//! AlterConfigs and IncrementalAlterConfigs. The broker checks what controllers do not check, and forwards the resources that pass.

#![forbid(unsafe_code)]

use super::forwarded::{Forwarded, forward};
use super::member;
use crate::api::altering::{Altering, Wanted, check_all};
use crate::api::configs::{BROKER, CLIENT_METRICS, GROUP, TOPIC};
use crate::api::{Api, Request, Unreadable};
use crate::broker::Broker;
use crate::cluster::Image;
use crate::configs::Dynamic;
use crate::error::Refused;
use crate::net::Responder;
use loglane_protocol::ResponseError as Code;
use loglane_protocol::messages::{AlterConfigsRequest, ApiKey, IncrementalAlterConfigsRequest};
use std::sync::Arc;

pub(super) const APIS: &[Api] = &[
    Api::new::<AlterConfigsRequest>(ApiKey::AlterConfigs, alter::<AlterConfigsRequest>),
    Api::new::<IncrementalAlterConfigsRequest>(
        ApiKey::IncrementalAlterConfigs,
        alter::<IncrementalAlterConfigsRequest>,
    ),
];

fn alter<R: Altering + Forwarded>(
    broker: &Arc<Broker>,
    request: Request,
    answer: Responder,
) -> Result<(), Unreadable> {
    let (asked, member) = (request.read::<R>()?, Arc::clone(member(broker)?));
    let broker = Arc::clone(broker);
    Arc::clone(&broker).jobs.run(move || {
        let image = member.image();
        let checked =
            check_all(&asked.wanted(), |wanted| check(&broker, &image, wanted, R::IS_WHOLE));
        if checked.iter().all(Result::is_ok) {
            // Only a broker that is no member fails here.
            let _ = forward::<R>(&broker, request, answer);
            return;
        }
        let Some(user) = request.client.login.user().filter(|_| checked.iter().any(Result::is_ok))
        else {
            return answer.send(&asked.answered(checked));
        };
        let passed = asked.only(checked.iter().map(Result::is_ok));
        member.forwarder.ask(
            &passed,
            request.version,
            user,
            &request.client.host,
            move |response| {
                let answers = response.map(R::results);
                let of_controller = |wanted: &Wanted<'_>| {
                    let answers = answers.as_ref().map_err(|code| (*code, None))?;
                    let found = answers.get(&(wanted.kind, wanted.name.to_string()));
                    found.cloned().unwrap_or(Err((Code::UnknownServerError, None)))
                };
                let wanted = asked.wanted();
                let results = wanted
                    .iter()
                    .zip(checked)
                    .map(|(wanted, checked)| checked.and_then(|()| of_controller(wanted)));
                answer.send(&asked.answered(results.collect()));
            },
        );
    });
    Ok(())
}

fn check(
    broker: &Broker,
    image: &Image,
    wanted: &Wanted<'_>,
    is_whole: bool,
) -> Result<(), Refused> {
    match wanted.kind {
        TOPIC | GROUP | CLIENT_METRICS => Ok(()),
        BROKER => {
            let options = &broker.options;
            let dynamic = Dynamic { options, changed: image.policies.of_broker(options.node_id) };
            dynamic.change(wanted.level(broker)?, &wanted.changes()?, is_whole).map(drop)
        }
        _ => wanted.refuse_kind(),
    }
}
