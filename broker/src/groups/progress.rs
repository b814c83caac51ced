//! The committed offsets of all groups, from which the monitor computes their lag.

#![forbid(unsafe_code)]

use super::{Groups, OffsetLookup, ShardContext};
use loglane_protocol::ResponseError as Code;
use loglane_protocol::StrBytes;

/// An offset that a group has committed.
pub(crate) struct GroupOffset {
    pub(crate) group: StrBytes,
    pub(crate) topic: StrBytes,
    pub(crate) partition: i32,
    pub(crate) offset: i64,
}

impl Groups {
    /// Gathers what all groups have committed. Those of one partition of `__consumer_offsets` give at most `max` offsets, so that requests behind it
    /// need not wait.
    pub(crate) fn progress(
        &self,
        max: usize,
        done: impl FnOnce(Vec<GroupOffset>) + Send + 'static,
    ) {
        let collect = move |shard: Result<&mut ShardContext<'_>, Code>| match shard {
            Ok(shard) => shard.progress(max),
            // The log says why.
            Err(_) => Vec::new(),
        };
        self.run_all(collect, |found| done(found.into_iter().flatten().collect()));
    }
}

impl ShardContext<'_> {
    fn progress(&self, max: usize) -> Vec<GroupOffset> {
        let groups = self.state.table.groups.iter();
        let offsets = groups.flat_map(|(group, known)| {
            let topics = known.offsets.all(false);
            topics.flat_map(move |(topic, found)| {
                found.into_iter().filter_map(move |(partition, found)| match found {
                    OffsetLookup::Offset(committed) => {
                        let (group, topic) = (group.clone(), topic.clone());
                        Some(GroupOffset { group, topic, partition, offset: committed.offset })
                    }
                    OffsetLookup::Unstable | OffsetLookup::Nothing => None,
                })
            })
        });
        offsets.take(max).collect()
    }
}
