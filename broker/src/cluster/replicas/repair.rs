//! What fetchers and fetch requests do with a replica that has a fault. `health.rs` has the rules.

#![forbid(unsafe_code)]

use super::Replica;
use super::health::{AtDamage, FetchMode, LogEnd};
use loglane::{Offset, Result};
use loglane_protocol::messages::BrokerId;

impl Replica {
    pub(crate) fn fetch_mode(&self) -> FetchMode {
        self.health().fetch_mode()
    }

    /// Truncates the damaged part of the log, which the leader of this epoch has. Nothing happens if the replica has another leader
    /// by now, or may be elected.
    pub(crate) fn truncate_at_damage(&self, epoch: i32) -> Result<()> {
        let repaired = self.while_following(epoch, |log| {
            let mut health = self.health();
            let FetchMode::Probe(offset) = health.fetch_mode() else { return Ok(()) };
            // First of all, so that the replica does not go online when the damage is gone.
            health.truncated(None, Some(offset));
            drop(health);
            let truncation = log.truncate_at_damage()?;
            if let Some(truncation) = &truncation {
                tracing::warn!(
                    partition = %log.name(),
                    offset = truncation.log_end.0,
                    folder = %truncation.damaged.display(),
                    "truncated the damaged log, and copying it again from the leader; the damaged files are kept in this folder"
                );
            }
            let damage = log.first_damage().map(|damage| damage.offset);
            self.health().truncated(truncation, damage);
            Ok(())
        });
        repaired.unwrap_or(Ok(()))
    }

    /// The follower has appended a leader's response. It has caught up if it has reached the leader's high watermark.
    pub(crate) fn copied(&self, has_caught_up: bool, has_gap: bool) {
        self.health().copied(has_caught_up, has_gap);
    }

    pub(crate) fn note_leaders_high_watermark(&self, high_watermark: i64) {
        self.health().leaders_high_watermark = high_watermark;
    }

    /// The committed records that a follower lacks, as far as its leader has told.
    pub(crate) fn follower_lag(&self) -> u64 {
        let high_watermark = self.health().leaders_high_watermark;
        u64::try_from(high_watermark - self.log.log_end_offset().0).unwrap_or_default()
    }

    /// Another replica fetches from this one as from the leader of `leader_epoch`, whether or not it is served.
    pub(crate) fn note_log_end(&self, of: BrokerId, leader_epoch: i32, end: LogEnd) {
        self.health().fetched(of, leader_epoch, end);
    }

    /// What a reader gets whose fetch from this offset has found damage, and the offset behind the damage.
    pub(crate) fn at_damage(&self, offset: Offset) -> (AtDamage, Offset) {
        if self.is_sole() {
            // Nothing can repair it, and nobody is to miss that records are lost.
            return (AtDamage::Refuse, offset);
        }
        let Some(first) = self.log.first_damage().filter(|first| first.offset <= offset) else {
            // Records of an old message format are whole, and the same in all replicas.
            let is_known = self.log.first_damage().is_none();
            return (if is_known { AtDamage::Refuse } else { AtDamage::Retry }, offset);
        };
        let ranges = self.log.damaged_ranges().into_iter().chain([first]);
        let around = ranges.filter(|range| range.offset <= offset && offset < range.next_offset);
        match (self.health().at_damage(offset), around.map(|range| range.next_offset).max()) {
            (AtDamage::Skip, None) => (AtDamage::Refuse, offset),
            (answer, behind) => (answer, behind.unwrap_or(offset)),
        }
    }
}
