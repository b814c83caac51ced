//! Committed offsets of consumer groups.

#![forbid(unsafe_code)]

use super::{Core, Engine};
use crate::error::{Error, Result};
use crate::format::crc32c;
use crate::kv::{
    Change, ChangeKind, Cursor, RECORD_BODY_MAX, Scope, StateDamage, check_group, cursor_key,
    partition_of,
};
use crate::offset::Offset;
use crate::partition::Partition;
use crate::registry::Entry;
use crate::shard::{ChangeRequest, Durability, Pending, ShardHandle, WaitMode, pending};
use crate::sync::Mutex;
use crate::topic::TopicPartition;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

/// What a cursor takes in the state file beside its metadata, at most.
const CURSOR_BYTES: usize = 768;

impl Engine {
    /// Commits where a group is in one partition: the offset of the next record to read. Durable
    /// when it returns. Group names have 1 to [`crate::GROUP_NAME_MAX`] bytes.
    ///
    /// # Errors
    /// As [`Engine::commit_cursors`].
    pub fn commit_cursor(
        &self,
        group: &str,
        partition: &TopicPartition,
        offset: Offset,
        metadata: &str,
    ) -> Result<()> {
        let cursor = Cursor { metadata: metadata.to_owned(), ..Cursor::at(offset) };
        self.commit_cursors(group, [(partition.clone(), cursor)])
    }

    /// Commits where a group is in many partitions, with one device write: after a crash all of it
    /// is there, or none. Durable when it returns. Every record below the offsets is on disk then, too: a consumer may have read
    /// some that were not.
    ///
    /// # Errors
    /// [`Error::NotFound`] for a partition that is not there; [`Error::Config`] for a group's name, an
    /// offset below 0 or over [`crate::CURSOR_METADATA_MAX`] bytes of metadata; [`Error::NoSpace`],
    /// [`Error::Io`], [`Error::Closed`]; [`Error::Format`] while damage of the state file is not
    /// accepted.
    pub fn commit_cursors(
        &self,
        group: &str,
        cursors: impl IntoIterator<Item = (TopicPartition, Cursor)>,
    ) -> Result<()> {
        self.core.id.check("a commit")?;
        let (whats, behind) = self.cursors_to_commit(cursors)?;
        let flushes: Result<Vec<_>> =
            behind.iter().map(|partition| Ok((partition, partition.start_flush()?))).collect();
        let (flushes, pending) = (flushes?, self.core.change_group(group, whats)?);
        for (partition, flush) in flushes {
            partition.shard_to_wait_for()?.wait(flush)?;
        }
        self.core.shard_of(group).wait(pending)
    }

    /// Starts a commit; the answer comes through the [`Pending`].
    ///
    /// # Errors
    /// What is wrong with the call; the rest through the [`Pending`], as
    /// [`Engine::commit_cursors`].
    pub fn start_commit_cursors(
        &self,
        group: &str,
        cursors: impl IntoIterator<Item = (TopicPartition, Cursor)>,
    ) -> Result<Pending<()>> {
        let (whats, behind) = self.cursors_to_commit(cursors)?;
        let flushes: Result<Vec<_>> = behind.iter().map(Partition::start_flush).collect();
        // At once, since a later commit of the group must not overtake it. If a power cut comes before the records are on disk,
        // the next open puts the cursor at the log end that is left.
        let (flushes, change) = (flushes?, self.core.change_group(group, whats)?);
        if flushes.is_empty() {
            return Ok(change);
        }
        let (promise, answer) = pending(self.core.id);
        after_all(flushes, move |flushed| {
            change.on_ready(move |changed| promise.answer(flushed.and(changed)));
        });
        Ok(answer)
    }

    /// What a commit writes, and the partitions that have records below the cursors which are not on disk.
    fn cursors_to_commit(
        &self,
        cursors: impl IntoIterator<Item = (TopicPartition, Cursor)>,
    ) -> Result<(Vec<ChangeKind>, Vec<Partition>)> {
        let now_ms = self.core.config.clock.now_ms();
        let (mut whats, mut behind) = (Vec::new(), Vec::new());
        for (name, cursor) in cursors {
            cursor.check()?;
            let entry = self.core.registry.get(&name)?;
            let value = cursor.encode(self.core.topic_id(&entry)?, now_ms);
            whats.push(ChangeKind::Put { key: cursor_key(&name), value });
            if let Some(partition) = entry.touched() {
                let read = cursor.offset.min(partition.log_end_offset());
                if partition.durable_offset() < read {
                    behind.push(partition.clone());
                }
            }
        }
        Ok((whats, behind))
    }

    /// Where a group is in a partition; `None` if it never committed, or the topic was deleted.
    ///
    /// # Errors
    /// [`Error::NotFound`] for a partition that is not there; [`Error::Config`] for a group's name;
    /// [`Error::Format`] for a cursor that a later version wrote, and while damage of the state file
    /// is not accepted.
    pub fn cursor(&self, group: &str, partition: &TopicPartition) -> Result<Option<Cursor>> {
        check_group(group)?;
        let entry = self.core.registry.get(partition)?;
        let key = cursor_key(partition);
        let found = self.core.state.get(&Scope::Group(group.to_owned()), &key)?;
        match found {
            Some(value) => self.core.live_cursor(&entry, &value),
            None => Ok(None),
        }
    }

    /// Where a group is in every partition it committed; empty if there is no such group.
    ///
    /// # Errors
    /// As [`Engine::cursor`].
    pub fn cursors(&self, group: &str) -> Result<BTreeMap<TopicPartition, Cursor>> {
        check_group(group)?;
        let mut cursors = BTreeMap::new();
        for (key, value) in self.core.state.of(&Scope::Group(group.to_owned()))? {
            let Some(partition) = partition_of(&key) else { continue };
            let Ok(entry) = self.core.registry.get(&partition) else { continue };
            if let Some(cursor) = self.core.live_cursor(&entry, &value)? {
                cursors.insert(partition, cursor);
            }
        }
        Ok(cursors)
    }

    /// Groups that have a cursor.
    ///
    /// # Errors
    /// [`Error::Format`] while damage of the state file is not accepted.
    pub fn groups(&self) -> Result<Vec<String>> {
        self.core.state.groups()
    }

    /// Takes a group and its cursors away; durable when it returns.
    ///
    /// # Errors
    /// [`Error::NotFound`], and those of [`Engine::commit_cursors`].
    pub fn remove_group(&self, group: &str) -> Result<()> {
        if self.core.state.of(&Scope::Group(group.to_owned()))?.is_empty() {
            return Err(Error::NotFound { what: format!("group {group}") });
        }
        self.core.id.check("a commit")?;
        let pending = self.core.change_group(group, vec![ChangeKind::RemoveAll])?;
        self.core.shard_of(group).wait(pending)
    }

    /// Takes a group's cursor in one partition away; one that is not there is no error. Durable when
    /// it returns.
    ///
    /// # Errors
    /// Those of [`Engine::commit_cursors`].
    pub fn remove_cursor(&self, group: &str, partition: &TopicPartition) -> Result<()> {
        self.core.id.check("a commit")?;
        let pending = self
            .core
            .change_group(group, vec![ChangeKind::Remove { key: cursor_key(partition) }])?;
        self.core.shard_of(group).wait(pending)
    }

    /// Bytes of the state file that were synced and are not what was written. While there are any,
    /// no value and no cursor is given out or changed: any may be among what is lost.
    #[must_use]
    pub fn state_damage(&self) -> Vec<StateDamage> {
        self.core.state.damage()
    }

    /// Goes on with the values that are whole. The damaged file stays, under the name that is
    /// returned; `None` if nothing is damaged.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::NoSpace`]; then nothing has changed.
    pub fn accept_state_damage(&self) -> Result<Option<PathBuf>> {
        self.core.state.accept_damage()
    }
}

impl Core {
    /// Starts a change of a group.
    pub(super) fn change_group(&self, group: &str, whats: Vec<ChangeKind>) -> Result<Pending<()>> {
        let bytes = check_changes(group, &whats)?;
        let scope = Scope::Group(group.to_owned());
        let changes = whats.into_iter().map(|what| Change { scope: scope.clone(), what }).collect();
        let (promise, pending) = pending(self.id);
        let (durability, bytes) = (Durability::Durable, bytes as u64);
        let request = ChangeRequest { changes, durability, bytes, promise };
        let shard = self.shard_of(group);
        if !shard.send_change(None, request, WaitMode::of_thread()) {
            let partition = format!("group {group}");
            return Err(Error::Busy { partition, queued: shard.capacity() });
        }
        Ok(pending)
    }

    /// All changes of a group go through one shard: in order, and each in one frame.
    pub(super) fn shard_of(&self, group: &str) -> &Arc<ShardHandle> {
        let number = crc32c(group.as_bytes()) as usize % self.shards.len();
        self.shards.get(number).expect("the remainder is below the number of shards")
    }

    /// The cursor in a value, unless it is of a topic of that name that was deleted.
    fn live_cursor(&self, entry: &Entry, value: &[u8]) -> Result<Option<Cursor>> {
        let Some((cursor, id)) = Cursor::decode(value) else {
            let reason = "has a cursor of a version that this engine does not read".into();
            return Err(Error::Format { path: self.config.dir.clone(), reason });
        };
        Ok((id == self.topic_id(entry)?).then_some(cursor))
    }
}

/// Checks the changes of a commit. Gives about how many bytes they have.
fn check_changes(group: &str, whats: &[ChangeKind]) -> Result<usize> {
    check_group(group)?;
    let size = |what: &ChangeKind| match what {
        ChangeKind::Put { value, .. } => CURSOR_BYTES + value.len(),
        ChangeKind::Remove { .. } | ChangeKind::RemoveAll => CURSOR_BYTES,
    };
    let bytes: usize = whats.iter().map(size).sum();
    if bytes > RECORD_BODY_MAX {
        let reason = format!("a commit of {bytes} bytes is over {RECORD_BODY_MAX}");
        return Err(Error::Config { key: "cursors", reason });
    }
    Ok(bytes)
}

/// Runs `then` when all have ended, with the first error. There is one at least.
fn after_all(flushes: Vec<Pending<Offset>>, then: impl FnOnce(Result<()>) + Send + 'static) {
    let left = Arc::new(Mutex::new((flushes.len(), Ok(()), Some(then))));
    for flush in flushes {
        let left = Arc::clone(&left);
        flush.on_ready(move |flushed| {
            let mut left = left.lock();
            left.0 -= 1;
            let before = std::mem::replace(&mut left.1, Ok(()));
            left.1 = before.and(flushed.map(drop));
            if left.0 == 0 {
                let ended = std::mem::replace(&mut left.1, Ok(()));
                let then = left.2.take();
                drop(left);
                if let Some(then) = then {
                    then(ended);
                }
            }
        });
    }
}
