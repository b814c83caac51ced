//! Commits and deletes the offsets of a directory's groups. If a broker has the directory, the broker does it. Otherwise this process does
//! it, as soon as it gets the directory's lock.

#![forbid(unsafe_code)]

use crate::dir_lock::{self, WaitPolicy};
use crate::failure::Failure;
use loglane::{Config, Engine, Error, Offset, TopicPartition};
use loglane_broker::directory::{Deletion, GroupLog, GroupsView, Refusal, RunningBroker};
use std::io::{self, Write};
use std::path::Path;

pub(crate) enum OffsetWriter {
    Own(Engine),
    Broker(RunningBroker),
}

/// What kind of group is changed.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Consumer,
    Share,
}

impl Kind {
    pub(super) fn of(groups: &GroupsView, group: &str) -> Kind {
        if groups.share_groups().contains_key(group) { Kind::Share } else { Kind::Consumer }
    }
}

/// The configuration for a change of groups. The journal is as small as possible.
fn config(dir: &Path) -> Config {
    let mut config = crate::config(dir);
    config.shards = 1;
    config.replay_bytes_max = 16 << 20;
    config
}

impl OffsetWriter {
    /// Waits for the directory, unless a broker has it.
    pub(crate) fn find(
        dir: &Path,
        group: &str,
        wait_policy: &WaitPolicy,
    ) -> Result<OffsetWriter, Failure> {
        // `Engine::open` would create a missing directory.
        if !dir.is_dir() {
            return Err(
                Error::NotFound { what: format!("data directory {}", dir.display()) }.into()
            );
        }
        dir_lock::retry(dir, wait_policy, || match Engine::open(config(dir)) {
            Err(Error::Locked { .. }) => match RunningBroker::find(dir, group) {
                Some((broker, Some(Refusal::HasMembers))) => Err(has_members(group, &broker)),
                found => Ok(found.map(|(broker, _)| OffsetWriter::Broker(broker))),
            },
            opened => Ok(Some(OffsetWriter::Own(opened?))),
        })
    }

    /// Changes the groups of a directory that no broker has, and closes the directory.
    pub(crate) fn change<T>(
        engine: Engine,
        change: impl FnOnce(&GroupLog<'_>) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        let changed = GroupLog::open(&engine).map_err(Failure::from).and_then(|(log, lowered)| {
            for lowered in lowered {
                let _ = writeln!(io::stderr(), "{lowered}");
            }
            change(&log)
        });
        let closed = engine.close();
        // If both fail, the error of the change says more.
        let changed = changed?;
        closed?;
        Ok(changed)
    }

    /// Commits how far a group has read.
    pub(crate) fn commit(
        self,
        group: &str,
        offsets: &[(TopicPartition, Offset)],
    ) -> Result<(), Failure> {
        match self {
            OffsetWriter::Own(engine) => {
                OffsetWriter::change(engine, |log| Ok(log.commit(group, offsets)?))
            }
            OffsetWriter::Broker(broker) => {
                let all = offsets.iter().map(|(name, offset)| (name.clone(), offset.0));
                answered(group, Kind::Consumer, &broker, broker.commit(group, all))
            }
        }
    }

    /// Has a share group begin anew at these offsets.
    pub(super) fn reset_share(
        self,
        group: &str,
        offsets: &[(TopicPartition, Offset)],
    ) -> Result<(), Failure> {
        match self {
            OffsetWriter::Own(engine) => {
                let is_there =
                    OffsetWriter::change(engine, |log| Ok(log.reset_share(group, offsets)?))?;
                is_there.then_some(()).ok_or_else(|| not_found(group))
            }
            OffsetWriter::Broker(broker) => {
                let all = offsets.iter().map(|(name, offset)| (name.clone(), offset.0));
                answered(group, Kind::Share, &broker, broker.reset_share(group, all))
            }
        }
    }

    /// Deletes a group, or its offsets in a topic.
    pub(super) fn delete(
        self,
        group: &str,
        kind: Kind,
        topic: Option<&str>,
    ) -> Result<(), Failure> {
        match self {
            OffsetWriter::Own(engine) => {
                let what = topic.map_or(Deletion::Group, Deletion::Topic);
                match OffsetWriter::change(engine, |log| Ok(log.delete(group, what)?))? {
                    true => Ok(()),
                    false => Err(not_found(group)),
                }
            }
            OffsetWriter::Broker(broker) => {
                answered(group, kind, &broker, broker.delete(group, topic))
            }
        }
    }
}

/// Turns the answer of a running broker into a result.
fn answered(
    group: &str,
    kind: Kind,
    broker: &RunningBroker,
    answer: io::Result<Option<Refusal>>,
) -> Result<(), Failure> {
    match answer {
        Ok(None) => Ok(()),
        Ok(Some(Refusal::HasMembers)) if kind == Kind::Share => Err(Failure::new(
            format!("share group {group} has workers at the broker {}", broker.address()),
            "stop them first; one that was killed stays a member until its session is over, 45 seconds by default",
        )),
        Ok(Some(Refusal::HasMembers)) => Err(has_members(group, broker)),
        Ok(Some(Refusal::NoSuchGroup)) => Err(not_found(group)),
        Ok(Some(Refusal::Other(why))) => {
            Err(Failure::new(why, "the broker's log says more; try it again"))
        }
        Err(error) => Err(Failure::new(
            format!("the broker at {} has gone: {error}", broker.address()),
            "try it again: nothing is changed twice",
        )),
    }
}

/// The failure if the group has members: they would go on at their own offsets, and commit these.
pub(crate) fn has_members(group: &str, broker: &RunningBroker) -> Failure {
    let address = broker.address();
    Failure::new(
        format!("group {group} has members, which read through the broker at {address}"),
        format!(
            "stop them first; or join them with a client of Kafka, e.g. \
             kafka-console-consumer.sh --bootstrap-server {address} --group {group} --topic TOPIC"
        ),
    )
}

pub(crate) fn not_found(group: &str) -> Failure {
    Failure::new(
        format!("group {group} does not exist"),
        "see what is there with: loglane groups list",
    )
}
