//! Which protocols of groups are switched on. The classic one always is.

#![forbid(unsafe_code)]

use crate::broker::Broker;

#[derive(Clone, Copy)]
pub(super) enum Protocol {
    Consumer,
    Streams,
    Share,
}

impl Protocol {
    /// The settings of the broker may switch it off, and so may the features of its cluster. Kafka's setting has no effect on share groups.
    pub(super) fn is_on(self, broker: &Broker) -> bool {
        let is_listed = |name| broker.options.group_protocols.iter().any(|listed| listed == name);
        let (is_listed, feature) = match self {
            Protocol::Consumer => (is_listed("consumer"), "group.version"),
            Protocol::Streams => (is_listed("streams"), "streams.version"),
            Protocol::Share => (true, "share.version"),
        };
        is_listed && broker.image().features.contains_key(feature)
    }
}
