//! What Apache Kafka keeps of a cluster: topics, their settings, users, rules (ACLs) and quotas. A directory goes over to Kafka with
//! all of these, and comes back with what Kafka has changed.
//!
//! | file | what |
//! |---|---|
//! | `record.rs` | users, rules, quotas and settings as records of Kafka's metadata log |
//! | `cluster.rs` | what the log of a stopped Kafka comes to |
//! | `to_kafka.rs` | the records by which a new cluster knows a directory |
//! | `from_kafka.rs` | takes over what Kafka has changed, at the first start after it, or refuses the directory |

#![forbid(unsafe_code)]

mod cluster;
mod from_kafka;
mod record;
#[cfg(test)]
mod tests;
mod to_kafka;

pub(crate) use from_kafka::Takeover;
pub use to_kafka::{
    AdoptedPartition, KafkaNode, is_adopted, records_of_others, records_of_topic, stored_settings,
};
