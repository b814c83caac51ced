//! Which protocols of groups are switched on (Kafka: `GroupVersion`). The classic one always is.

#![forbid(unsafe_code)]

use crate::broker::Broker;
use loglane_protocol::ResponseError as Code;

#[derive(Clone, Copy)]
pub(super) enum Protocol {
    Consumer,
    Streams,
    Share,
}

impl Protocol {
    /// The settings of the broker may switch it off, and so may the features of its cluster. Kafka's setting has no effect on share groups.
    pub(super) fn check(self, broker: &Broker) -> Result<(), Code> {
        let is_listed = |name| broker.options.group_protocols.iter().any(|listed| listed == name);
        let (is_listed, feature) = match self {
            Protocol::Consumer => (is_listed("consumer"), "group.version"),
            Protocol::Streams => (is_listed("streams"), "streams.version"),
            Protocol::Share => (true, "share.version"),
        };
        let is_on = is_listed && broker.image().features.contains_key(feature);
        is_on.then_some(()).ok_or(Code::UnsupportedVersion)
    }
}
