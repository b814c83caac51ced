//! Reads the metadata of a cluster without joining it, for `loglane serve --check`.

#![forbid(unsafe_code)]

use super::connection::ClientSecurity;
use super::controllers::{ControllerChannel, Controllers};
use super::image::{self, Image};
use super::metadata_fetcher::{Applied, MetadataFetcher};
use super::node::Node;
use super::registration;
use super::running::{CHECK_CONTROLLERS, Running};
use super::shutdown::Shutdown;
use crate::configs::Membership;
use crate::error::Error;
use crate::runtime;
use crate::threads::Threads;
use std::sync::Arc;
use std::time::Duration;

/// A start waits for controllers that are not there yet. This does not.
const CONNECT_TIME: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// The image of the cluster, if it would take a broker of this version.
pub(crate) fn inspect(node: &Node, membership: &Membership) -> Result<Arc<Image>, Error> {
    let security = ClientSecurity {
        tls: membership.outgoing.tls()?,
        login: membership.outgoing.login.clone(),
    };
    let end = Shutdown::default();
    let controllers = Arc::new(Controllers::new(membership.controllers.clone(), security, &end));
    let running = Running::new(&Threads::new(drop), &end);
    let ((image, loader), applied) = (image::new(|_| {}), Applied::new());
    let fetcher = MetadataFetcher::new(&Arc::new(node.anonymous()), &controllers, loader, &applied);
    running.start("loglane-metadata", move || fetcher.run())?;
    let until = runtime::now() + CONNECT_TIME.min(membership.registration_timeout);
    let checked =
        registration::check(&mut ControllerChannel::new(&controllers), &controllers, until);
    checked.map_err(|error| running.reason().unwrap_or(error))?;
    let until = runtime::now() + membership.registration_timeout;
    while applied.lag() != Some(0) {
        if end.pause(POLL_INTERVAL) || runtime::now() >= until {
            let why =
                format!("the metadata of the cluster does not come: {}", controllers.trouble());
            return Err(running.reason().unwrap_or_else(|| Error::cluster(why, CHECK_CONTROLLERS)));
        }
    }
    Ok(image.load())
}
