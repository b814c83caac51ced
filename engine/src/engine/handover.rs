//! What consumer groups in Kafka's topic `__consumer_offsets` do not know yet: the cursors that hosts have committed, and the
//! ends of logs that were truncated. The broker and the program bring those groups in line before they commit anything.
//!
//! ```text
//! Engine::handover ─▶ records in __consumer_offsets, durable ─▶ Engine::handed_over
//! ```
//!
//! A crash between the two steps has both done again, which changes nothing. Cursors stay as they are for the hosts that
//! committed them.

#![forbid(unsafe_code)]

use super::Engine;
use crate::error::Result;
use crate::kv::{
    CUTS, Change, ChangeKind, Cursor, Handover, Scope, Values, check_group, cursor_key, handed_over,
};
use crate::log::intent;
use crate::recovery::Mode;
use crate::topic::TopicPartition;

/// Changes that are written together.
const CHANGES: usize = 1000;

#[doc(hidden)]
impl Engine {
    /// What groups in `__consumer_offsets` do not know yet.
    ///
    /// # Errors
    /// [`crate::Error::Format`] while damage of the state file is not accepted; what opening a partition met whose truncation a
    /// crash had interrupted.
    pub fn handover(&self) -> Result<Handover> {
        let core = &self.core;
        if core.mode != Mode::Clean {
            for entry in core.registry.all().iter().filter(|entry| entry.ready().is_none()) {
                if matches!(
                    intent::read(core.disk.as_ref(), &entry.dir)?,
                    intent::IntentFile::Intent(_)
                ) {
                    core.open_entry(entry)?;
                }
            }
        }
        let found = core.state.read(Values::to_hand_over)?;
        Ok(Handover::of(found, |name, id| {
            let entry = core.registry.get(name);
            entry.is_ok_and(|entry| core.topic_id(&entry).is_ok_and(|own| own == id))
        }))
    }

    /// `__consumer_offsets` has all of this now, on disk.
    ///
    /// # Errors
    /// [`crate::Error::Io`], [`crate::Error::NoSpace`]: then it is found again.
    pub fn handed_over(&self, done: &Handover) -> Result<()> {
        let groups = done.cursors.iter();
        let cursors =
            groups.flat_map(|(group, of)| of.keys().map(move |name| (group.as_str(), name)));
        let cuts = done.cuts.iter().filter(|(_, cut)| !cut.is_handed_over);
        let all: Vec<_> = cursors.chain(cuts.map(|(name, _)| (CUTS, name))).collect();
        for some in all.chunks(CHANGES) {
            let mut changes = Vec::new();
            for (group, name) in some {
                let (scope, key) = (Scope::Group((*group).to_owned()), cursor_key(name));
                if let Some(value) = self.core.state.get(&scope, &key)? {
                    changes.push(Change {
                        scope,
                        what: ChangeKind::Put { key, value: handed_over(&value) },
                    });
                }
            }
            self.core.state.write(&changes)?;
        }
        self.core.state.sync_now()
    }

    /// As [`Engine::commit_cursors`], for what is in `__consumer_offsets` already: so hosts find groups of the program too.
    ///
    /// # Errors
    /// As [`Engine::commit_cursors`].
    pub fn copy_cursors(
        &self,
        group: &str,
        cursors: impl IntoIterator<Item = (TopicPartition, Cursor)>,
    ) -> Result<()> {
        check_group(group)?;
        let cursors: Vec<_> = cursors.into_iter().collect();
        for some in cursors.chunks(CHANGES) {
            let mut whats = Vec::new();
            for (name, cursor) in some {
                cursor.check()?;
                let id = self.core.topic_id(&*self.core.registry.get(name)?)?;
                let value = handed_over(&cursor.encode(id, cursor.committed_ms));
                whats.push(ChangeKind::Put { key: cursor_key(name), value });
            }
            let pending = self.core.change_group(group, whats)?;
            self.core.shard_of(group).wait(pending)?;
        }
        Ok(())
    }
}
