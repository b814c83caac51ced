//! What this broker does not have: every client gets an answer that says so.
//!
//! Some answers are those of a Kafka where the feature is switched off. The other APIs are not in the list that clients ask
//! for, so that most do not call them; who does gets `UNSUPPORTED_VERSION`.

#![forbid(unsafe_code)]

use super::Api;
use loglane_protocol::ResponseError as Code;
use loglane_protocol::messages::{
    ApiKey, CreateDelegationTokenRequest, CreateDelegationTokenResponse,
    DescribeDelegationTokenRequest, DescribeDelegationTokenResponse, ExpireDelegationTokenRequest,
    ExpireDelegationTokenResponse, GetTelemetrySubscriptionsRequest,
    GetTelemetrySubscriptionsResponse, PushTelemetryRequest, PushTelemetryResponse,
    RenewDelegationTokenRequest, RenewDelegationTokenResponse,
};

/// An API whose response has one code for all of it.
macro_rules! refused {
    ($key:ident, $request:ty, $response:ty, $code:ident) => {
        Api::new::<$request>(ApiKey::$key, |_, _, answer| {
            answer.send(&<$response>::default().with_error_code(Code::$code.code()));
            Ok(())
        })
    };
}

#[rustfmt::skip]
pub(super) const APIS: &[Api] = &[
    refused!(CreateDelegationToken, CreateDelegationTokenRequest, CreateDelegationTokenResponse, DelegationTokenRequestNotAllowed),
    refused!(RenewDelegationToken, RenewDelegationTokenRequest, RenewDelegationTokenResponse, DelegationTokenRequestNotAllowed),
    refused!(ExpireDelegationToken, ExpireDelegationTokenRequest, ExpireDelegationTokenResponse, DelegationTokenRequestNotAllowed),
    refused!(DescribeDelegationToken, DescribeDelegationTokenRequest, DescribeDelegationTokenResponse, DelegationTokenRequestNotAllowed),

    refused!(GetTelemetrySubscriptions, GetTelemetrySubscriptionsRequest, GetTelemetrySubscriptionsResponse, UnsupportedVersion).untold(),
    refused!(PushTelemetry, PushTelemetryRequest, PushTelemetryResponse, UnsupportedVersion).untold(),
];
