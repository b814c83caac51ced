//! SaslHandshake and SaslAuthenticate: clients log in (Kafka: `SaslServerAuthenticator`).

#![forbid(unsafe_code)]

use super::{Client, Request};
use crate::broker::Broker;
use crate::net::Responder;
use crate::security::{Form, Refusal, Reply};
use bytes::Bytes;
use loglane_protocol::ResponseError as Code;
use loglane_protocol::StrBytes;
use loglane_protocol::messages::{
    ApiKey, SaslAuthenticateRequest, SaslAuthenticateResponse, SaslHandshakeRequest,
    SaslHandshakeResponse,
};
use std::sync::Arc;

/// Whether a client may send this before it has logged in.
pub(super) fn comes_first(key: i16) -> bool {
    [ApiKey::ApiVersions, ApiKey::SaslHandshake, ApiKey::SaslAuthenticate]
        .map(|api| api as i16)
        .contains(&key)
}

pub(super) fn choose(_: &Arc<Broker>, from: Request<SaslHandshakeRequest>) {
    let Request { body: asked, client, answer, .. } = from;
    let offered = &client.endpoint.security.mechanisms;
    let names = offered.iter().map(|mechanism| StrBytes::from_static_str(mechanism.name()));
    let response = SaslHandshakeResponse::default().with_mechanisms(names.collect());
    let form = if answer.version() == 0 { Form::Bare } else { Form::Request };
    match client.login.choose(&asked.mechanism, form, offered) {
        Ok(()) => answer.send(&response),
        Err(Code::UnsupportedSaslMechanism) => {
            let mechanism = asked.mechanism.as_str();
            refused(&client, &format!("the mechanism {mechanism:?} is not offered"));
            answer.send_last(&response.with_error_code(Code::UnsupportedSaslMechanism.code()));
        }
        Err(code) => {
            answer.send(&SaslHandshakeResponse::default().with_error_code(code.code()));
        }
    }
}

pub(super) fn authenticate(broker: &Arc<Broker>, from: Request<SaslAuthenticateRequest>) {
    let Request { body, client, answer, .. } = from;
    let response = SaslAuthenticateResponse::default();
    if client.login.form() != Some(Form::Request) {
        let message = "SaslAuthenticate request received without a handshake, or after the login";
        let response = response.with_error_code(Code::IllegalSaslState.code());
        return answer.send(&response.with_error_message(Some(StrBytes::from_static_str(message))));
    }
    go_on(broker, &client, body.auth_bytes, answer, |answer, result| match result {
        Ok(reply) => {
            let session_ms = i64::try_from(reply.session.as_millis()).unwrap_or(i64::MAX);
            let response = response.with_error_message(None).with_auth_bytes(reply.token.into());
            answer.send(&response.with_session_lifetime_ms(session_ms));
        }
        Err(refusal) => {
            let response = response.with_error_code(Code::SaslAuthenticationFailed.code());
            let message = StrBytes::from_string(refusal.message);
            answer.send_last(&response.with_error_message(Some(message)));
        }
    });
}

/// A message of the mechanism without a header, as clients send it behind version 0 of SaslHandshake. An error has no message: the
/// connection ends.
pub(super) fn authenticate_bare(
    broker: &Arc<Broker>,
    client: &Arc<Client>,
    token: Bytes,
    answer: Responder,
) {
    go_on(broker, client, token, answer, |answer, result| {
        if let Ok(reply) = result {
            answer.send_bare(&reply.token);
        }
    });
}

/// Takes a step of the login where it holds up no event loop.
fn go_on(
    broker: &Arc<Broker>,
    client: &Arc<Client>,
    token: Bytes,
    answer: Responder,
    respond: impl FnOnce(Responder, Result<Reply, Refusal>) + Send + 'static,
) {
    let (broker, client) = (Arc::clone(broker), Arc::clone(client));
    Arc::clone(&broker).security.logins.run(move || {
        if client.is_gone() {
            return answer.without_response();
        }
        let security = &client.endpoint.security;
        let result = client.login.authenticate(&broker.security.users, security, &token);
        if let Err(refusal) = &result {
            refused(&client, &refusal.reason);
            return broker.timers.run_in(security.failure_delay, move || respond(answer, result));
        }
        respond(answer, result);
    });
}

fn refused(client: &Client, reason: &str) {
    tracing::warn!(client = %client.host, reason, "a login failed");
}
