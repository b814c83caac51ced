//! Reads topic ids, also if a `partition.metadata` is corrupt.
//!
//! Settings, values, consumer groups' offsets and journals name a topic by its id. So it is found again: from the topic's
//! other partitions, then from whatever else is stored with it.

#![forbid(unsafe_code)]

use super::{Core, Engine};
use crate::checkpoint;
use crate::error::{Error, Result};
use crate::events::EventKind;
use crate::registry::Entry;
use std::path::Path;
use uuid::Uuid;

impl Engine {
    /// The id of a topic, without opening one of its partitions. `None` if it has none, as topics of Kafka before 2.8.
    ///
    /// # Errors
    /// [`Error::NotFound`], [`Error::Io`].
    pub fn topic_id(&self, topic: &str) -> Result<Option<Uuid>> {
        let entries = self.core.registry.of_topic(topic);
        let missing = || Error::NotFound { what: format!("topic {topic}") };
        self.core.topic_id(entries.first().ok_or_else(missing)?)
    }
}

impl Core {
    /// The id of a partition's topic; `None` if it has none yet.
    pub(super) fn topic_id(&self, entry: &Entry) -> Result<Option<Uuid>> {
        match entry.touched() {
            Some(partition) => Ok(partition.topic_id()),
            None => self.topic_id_on_disk(entry),
        }
    }

    /// As [`Core::topic_id`], from `partition.metadata`.
    pub(super) fn topic_id_on_disk(&self, entry: &Entry) -> Result<Option<Uuid>> {
        match checkpoint::read_topic_id(self.disk.as_ref(), &entry.dir) {
            Err(Error::Format { path, reason }) => self.restore_topic_id(entry, &path, &reason),
            read => read,
        }
    }

    fn restore_topic_id(&self, entry: &Entry, path: &Path, reason: &str) -> Result<Option<Uuid>> {
        let found = self.stored_topic_id(entry);
        let id = found.unwrap_or_else(Uuid::new_v4);
        checkpoint::write_topic_id(self.disk.as_ref(), &entry.dir, id)?;
        let from = if found.is_some() { "found again elsewhere" } else { "a new one" };
        let id_text = checkpoint::topic_id_text(id);
        let text = format!("{}: {reason}; the topic's id is now {id_text}, {from}", path.display());
        tracing::warn!(partition = %entry.name, "{text}");
        self.space.events.note_of(&entry.name, EventKind::DamageFound, text);
        Ok(Some(id))
    }

    fn stored_topic_id(&self, entry: &Entry) -> Option<Uuid> {
        let (name, disk) = (&entry.name, self.disk.as_ref());
        let siblings = self.registry.of_topic(name.topic());
        let siblings = siblings.iter().filter(|sibling| sibling.name != *name);
        let of_sibling =
            |sibling: &std::sync::Arc<Entry>| checkpoint::read_topic_id(disk, &sibling.dir).ok()?;
        let journalled = || {
            let replay = self.replay.lock().clone()?;
            replay.logs.keys().find(|(logged, _)| logged == name).and_then(|(_, id)| *id)
        };
        siblings
            .filter_map(of_sibling)
            .next()
            .or_else(|| self.retention_context.settings.topic_id(name.topic()))
            .or_else(journalled)
            .or_else(|| self.state.topic_id(name))
    }
}
