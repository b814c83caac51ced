//! A partition's calls for retention: settings, pins, and why its segments are kept.

#![forbid(unsafe_code)]

use super::Partition;
use crate::config::SettingsChange;
use crate::config::{PartitionConfig, PartitionSettings};
use crate::error::{Error, Result};
use crate::log::{Log, LogShared};
use crate::offset::Offset;
use crate::planted::{Bug, planted};
use crate::retention::apply::{self, DeletedSegment};
use crate::retention::policy::Limits;
use crate::retention::{Explanation, Pin, PinId, TopicIdPartition, explain};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

impl Partition {
    /// The settings that hold now.
    #[must_use]
    pub fn config(&self) -> PartitionConfig {
        self.settings_now().to_config()
    }

    /// All settings that hold now, by name, in the order of their names.
    #[must_use]
    pub fn settings(&self) -> Vec<(&'static str, String)> {
        crate::config::change::all_of(&self.settings_now())
    }

    fn settings_now(&self) -> PartitionSettings {
        let open = |log: &LogShared| PartitionSettings::clone(&log.config.load());
        self.peek(open, |_| self.stored_config())
    }

    /// The settings that are stored for this partition, its topic's included, by name.
    #[must_use]
    pub fn stored_settings(&self) -> BTreeMap<String, String> {
        self.retention_context().settings.stored(self.name(), self.topic_id())
    }

    /// Changes settings of this partition, while it is open: appends and rounds of retention after the
    /// return go by the new ones. They are on disk when it returns, and win over those of the topic
    /// ([`crate::Engine::configure_topic`]).
    ///
    /// # Errors
    /// [`Error::Config`] for a value out of its range, [`Error::NoSpace`], [`Error::Io`],
    /// [`Error::Closed`]; then nothing has changed.
    pub fn configure(&self, change: &SettingsChange) -> Result<()> {
        self.check_open()?;
        let partition_index = Some(self.name().partition());
        self.retention_context().settings.change(
            self.name().topic(),
            self.topic_id(),
            partition_index,
            change,
        )?;
        self.take_settings();
        Ok(())
    }

    /// True if it may be compacted without being asked, if its settings say that it is compacted.
    pub(crate) fn compacts_by_itself(&self) -> bool {
        self.retention_context().settings.compacts_by_itself(self.name(), self.topic_id())
    }

    /// Takes over what is stored now.
    pub(crate) fn take_settings(&self) {
        // One that is parked takes them when it is opened.
        self.peek(|log| log.config.store(Arc::new(self.stored_config())), |_| ());
    }

    /// Keeps the records from `offset` on from being deleted by any limit, until the pin is released
    /// or expires. `owner` and `reason` are for people: [`Partition::explain`] shows them. On disk when
    /// it returns; a restart keeps it, and its expiry goes by the wall clock.
    ///
    /// [`Partition::delete_records`] past a pin is refused; [`Partition::delete_records_over_pins`],
    /// [`Partition::truncate`], [`Partition::reset`] and the deletion of the topic are not.
    ///
    /// # Errors
    /// [`Error::OffsetOutOfRange`] below the log start (it is gone) or past the log end,
    /// [`Error::Config`] for an owner over 256 bytes, a reason over 1024, or over 65,536 pins in the
    /// directory, [`Error::NoSpace`], [`Error::Io`], [`Error::Closed`].
    pub fn pin(
        &self,
        owner: &str,
        reason: &str,
        offset: Offset,
        expires_in: Option<Duration>,
    ) -> Result<Pin> {
        let log = self.log()?;
        let created_ms = self.retention_context().clock.now_ms();
        let pin = Pin {
            id: PinId(0),
            owner: owner.to_owned(),
            reason: reason.to_owned(),
            offset,
            created_ms,
            expires_ms: expires_in.map(|time| after(created_ms, time)),
        };
        // A round that looked before the pin was there has ended when the shard answers; one that
        // looks later sees it. So what the log start is then, the pin holds.
        let check = || {
            let (start, end) = self.on_log(|log| {
                let offsets = log.shared.offsets.snapshot();
                Ok((offsets.log_start, offsets.log_end))
            })?;
            match (start..=end).contains(&offset.0) {
                true => Ok(()),
                false => Err(log.out_of_range(offset.0, start, end)),
            }
        };
        self.retention_context().pins.add(self.place(), pin, check)
    }

    /// The pins that hold records of this partition now, oldest first.
    #[must_use]
    pub fn pins(&self) -> Vec<Pin> {
        self.retention_context().pins.list(self.place(), self.retention_context().clock.now_ms())
    }

    /// Moves a pin up to `offset` (one that is higher already stays there), and lets it expire
    /// `expires_in` from now, or never. On disk when it returns.
    ///
    /// # Errors
    /// [`Error::NotFound`] if it was released or has expired, [`Error::NoSpace`], [`Error::Io`],
    /// [`Error::Closed`].
    pub fn advance_pin(
        &self,
        id: PinId,
        offset: Offset,
        expires_in: Option<Duration>,
    ) -> Result<Pin> {
        self.check_open()?;
        let now_ms = self.retention_context().clock.now_ms();
        let expires_ms = expires_in.map(|time| after(now_ms, time));
        self.retention_context().pins.advance(self.place(), id, offset, expires_ms, now_ms)
    }

    /// Lets go of what a pin holds: the next round of retention may delete it. On disk when it returns.
    ///
    /// # Errors
    /// [`Error::NotFound`] if there is none of that id, [`Error::NoSpace`], [`Error::Io`],
    /// [`Error::Closed`].
    pub fn release_pin(&self, id: PinId) -> Result<()> {
        self.check_open()?;
        self.retention_context().pins.release(self.place(), id)
    }

    /// Why each segment is still here, and when it goes. A look that changes nothing.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::Closed`].
    pub fn explain(&self) -> Result<Explanation> {
        let log = self.log()?;
        let now_ms = self.retention_context().clock.now_ms();
        explain(&log, self.config(), self.pins(), None, now_ms)
    }

    /// Moves the log start offset up to `before`, at most the high watermark; it may lie inside a
    /// batch. Segments that end below it go: their files are renamed now and unlinked after
    /// `file_delete_delay_ms`, when no lease holds them. Returns the log start offset.
    ///
    /// As in Kafka, a log start inside a segment is in memory when it returns, and on disk within
    /// `checkpoint_interval_ms`: a crash until then may bring back records of that segment, not of those
    /// that went. [`Partition::delete_records_durable`] waits for the disk.
    ///
    /// # Errors
    /// [`Error::OffsetOutOfRange`] past the high watermark, [`Error::Pinned`] past a pin, [`Error::Io`],
    /// [`Error::Closed`].
    pub fn delete_records(&self, before: Offset) -> Result<Offset> {
        self.delete_before(before, false)
    }

    /// As [`Partition::delete_records`]. The log start is on disk when it returns: no crash brings a
    /// record below it back. Two more device writes, or more in directories with many partitions, whose
    /// checkpoint file it replaces. What a log does whose head was compacted into a snapshot.
    ///
    /// # Errors
    /// As [`Partition::delete_records`], and [`Error::PartitionFailed`]; if the log start could not be written
    /// it may hold or not.
    pub fn delete_records_durable(&self, before: Offset) -> Result<Offset> {
        let start = self.delete_before(before, false)?;
        // After a failed deletion a power cut may bring segments back that are gone by now.
        self.on_log(|log| log.check_usable())?;
        if !planted(Bug::LogStartNotStored) {
            self.store_points()?;
        }
        Ok(start)
    }

    /// As [`Partition::delete_records`], also past pins; those stay, and hold what is left.
    ///
    /// # Errors
    /// As [`Partition::delete_records`], but for [`Error::Pinned`].
    pub fn delete_records_over_pins(&self, before: Offset) -> Result<Offset> {
        self.delete_before(before, true)
    }

    fn delete_before(&self, before: Offset, over_pins: bool) -> Result<Offset> {
        let (retention_context, name, topic_id) =
            (Arc::clone(self.retention_context()), self.name().clone(), self.topic_id());
        let delete = move |log: &mut Log| {
            let place = TopicIdPartition { name: &name, topic_id };
            let pins = retention_context.pins.list(place, retention_context.clock.now_ms());
            let pin = pins.into_iter().min_by_key(|pin| pin.offset).filter(|_| !over_pins);
            match pin.filter(|pin| pin.offset < before && log.shared.offsets.log_start() < before.0)
            {
                Some(pin) => Err(Error::Pinned {
                    partition: name.to_string(),
                    pinned: pin.offset,
                    owner: pin.owner,
                    reason: pin.reason,
                }),
                None => apply::delete_records(log, before.0),
            }
        };
        let (start, gone) = self.on_log_here(delete)?;
        self.retention_context().counters.add(&gone);
        Ok(Offset(start))
    }

    /// Deletes what the partition's own limits want gone.
    pub(crate) fn retain(&self) -> Result<Vec<DeletedSegment>> {
        self.retain_by(|log| Limits::of(&log.shared.config.load().to_config()), |_| {})
    }

    /// Deletes what its limits of size want gone, and has the space free soon.
    pub(crate) fn keep_size(&self) -> Result<Vec<DeletedSegment>> {
        let limits = |log: &Log| Limits::of(&log.shared.config.load().to_config()).of_size();
        self.retain_by(limits, Log::hurry_retired)
    }

    fn retain_by(
        &self,
        limits: fn(&Log) -> Limits,
        then: fn(&mut Log),
    ) -> Result<Vec<DeletedSegment>> {
        let (retention_context, name, topic_id) =
            (Arc::clone(self.retention_context()), self.name().clone(), self.topic_id());
        let gone = self.on_log_aside(move |log| {
            let now_ms = retention_context.clock.now_ms();
            let pinned =
                retention_context.pins.floor(TopicIdPartition { name: &name, topic_id }, now_ms);
            let gone = apply::retain(log, limits(log), pinned, now_ms)?;
            then(log);
            Ok(gone)
        })?;
        self.retention_context().counters.add(&gone);
        Ok(gone)
    }

    /// Deletes the first segment, for the limit of the whole directory, if it is still `base_offset`.
    pub(crate) fn delete_first(
        &self,
        base_offset: i64,
        over: u64,
    ) -> Result<Option<DeletedSegment>> {
        let (retention_context, name, topic_id) =
            (Arc::clone(self.retention_context()), self.name().clone(), self.topic_id());
        let gone = self.on_log_aside(move |log| {
            let now_ms = retention_context.clock.now_ms();
            let pinned =
                retention_context.pins.floor(TopicIdPartition { name: &name, topic_id }, now_ms);
            let gone = apply::delete_first(log, base_offset, over, pinned, now_ms)?;
            log.hurry_retired();
            Ok(gone)
        })?;
        self.retention_context().counters.add(gone.as_slice());
        Ok(gone)
    }

    fn place(&self) -> TopicIdPartition<'_> {
        TopicIdPartition { name: self.name(), topic_id: self.topic_id() }
    }
}

/// So long after `now_ms`; for ever if that is past the end of time.
fn after(now_ms: i64, time: Duration) -> i64 {
    now_ms.saturating_add(i64::try_from(time.as_millis()).unwrap_or(i64::MAX))
}
