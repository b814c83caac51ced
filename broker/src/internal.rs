//! Kafka's internal topics, in which coordinators keep what they know, with the same records as Apache
//! Kafka writes there (Kafka: `Topic.isInternal`). So each takes over a directory of the other with all groups and transactions.

#![forbid(unsafe_code)]

use crate::Options;
use loglane::SettingsChange;

/// Where groups and the offsets that they have committed are stored.
pub(crate) const OFFSETS: &str = "__consumer_offsets";
/// Where transactional ids are stored.
pub(crate) const TRANSACTIONS: &str = "__transaction_state";
/// Where share groups store which records are done.
pub(crate) const SHARE_GROUPS: &str = "__share_group_state";
/// All of them.
pub(crate) const NAMES: [&str; 3] = [OFFSETS, TRANSACTIONS, SHARE_GROUPS];

/// Whether a topic is one of Kafka's own: clients see it only if they ask for it, and do not write to it.
pub(crate) fn is_internal(topic: &str) -> bool {
    topic.starts_with("__") && NAMES.contains(&topic)
}

/// The settings that a coordinator needs its topic to have, as with Kafka. Other topics need none.
pub(crate) fn settings_of(topic: &str) -> &'static [(&'static str, &'static str)] {
    match topic {
        OFFSETS => &[
            ("cleanup.policy", "compact"),
            ("compression.type", "producer"),
            ("segment.bytes", "104857600"),
        ],
        TRANSACTIONS => &[
            ("cleanup.policy", "compact"),
            ("compression.type", "uncompressed"),
            ("segment.bytes", "104857600"),
        ],
        SHARE_GROUPS => &[
            ("cleanup.policy", "delete"),
            ("compression.type", "producer"),
            ("retention.ms", "-1"),
            ("segment.bytes", "104857600"),
        ],
        _ => &[],
    }
}

/// Partitions of a new topic when nobody says how many.
pub(crate) fn partitions_of(topic: &str, options: &Options) -> u32 {
    match topic {
        OFFSETS => options.offsets_partitions,
        TRANSACTIONS => options.transaction_log_partitions,
        SHARE_GROUPS => options.shares.state_partitions,
        _ => options.partitions,
    }
}

/// The settings of [`settings_of`], as the engine takes them.
pub(crate) fn settings(topic: &str) -> loglane::Result<SettingsChange> {
    let mut needed = settings_of(topic).iter();
    needed.try_fold(SettingsChange::new(), |settings, (key, value)| settings.set(key, value))
}
