//! The share states in a directory, for the commands of the program: they read them beside a broker, and change them while none runs (Kafka: `ShareGroupCommand`).

#![forbid(unsafe_code)]

use super::coordinator::ShareCoordinatorShard;
use super::state::{PersisterApi, SharePartitionKey, ShareState};
use crate::coordinator::{Change, partition_of};
use loglane::{Error, StoredRecord};
use std::path::Path;

/// What some partitions of `__share_group_state` say.
#[derive(Default)]
pub(crate) struct StoredStates(ShareCoordinatorShard);

impl StoredStates {
    /// The partition that has a state, if the topic has this many.
    pub(crate) fn index_of(key: &SharePartitionKey, count: u32) -> u32 {
        partition_of(&key.text(), i32::try_from(count).unwrap_or(i32::MAX)).unsigned_abs()
    }

    /// Takes in the records of a partition. After an error it goes on with the next ones, and returns the first error.
    ///
    /// A record that is not understood is an [`Error::Format`], which names `path`: a state without it would be wrong, and so would what is
    /// written from it.
    pub(crate) fn read(
        &mut self,
        path: &Path,
        records: impl Iterator<Item = Result<StoredRecord, Error>>,
    ) -> Result<(), Error> {
        let mut result = Ok(());
        for record in records {
            match record {
                Ok(StoredRecord { offset, key, value, .. }) => {
                    if self.0.replay(key.as_deref().unwrap_or_default(), value.as_deref()).is_none()
                    {
                        let reason = format!(
                            "the record at offset {offset} is no share state that this version can read"
                        );
                        result = result.and(Err(Error::Format { path: path.to_owned(), reason }));
                    }
                }
                // A running broker has pruned the log, and later snapshots say the same.
                Err(Error::OffsetOutOfRange { .. }) => {}
                Err(error) => result = result.and(Err(error)),
            }
        }
        result
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = (&SharePartitionKey, &ShareState)> {
        self.0.all()
    }

    /// Returns the records that give a partition this state in place of its own. Its state epoch does not go back.
    pub(crate) fn replace(
        &mut self,
        key: &SharePartitionKey,
        mut with: ShareState,
        now_ms: i64,
    ) -> Vec<Change> {
        let known = self.0.get(key).map_or(0, |known| known.state_epoch);
        with.state_epoch = with.state_epoch.max(known);
        let entries = [PersisterApi::Initialize, PersisterApi::Write].into_iter();
        entries.filter_map(|api| self.0.change(key, api, &with, now_ms).ok()).collect()
    }

    /// Returns the record that deletes the state of a partition.
    pub(crate) fn delete(&mut self, key: &SharePartitionKey) -> Vec<Change> {
        self.0.change(key, PersisterApi::Delete, &ShareState::default(), 0).into_iter().collect()
    }
}
