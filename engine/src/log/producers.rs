//! The producer state of a log: how appends change it, and the snapshots and transaction indexes that spare a restart from reading the log.
//! Kafka's class for this is `ProducerStateManager`.
//!
//! ```text
//! write ok ─▶ first unstable offset lowered ─▶ bytes published ─▶ aborted entries published
//!          ─▶ first unstable offset raised
//! ```
//!
//! So a reader that has seen an offset knows of every transaction that makes it unstable, and one that
//! has seen a last stable offset finds every aborted transaction below it.
//!
//! Files are made from the log and can be made again: `.txnindex` gets its entry when a transaction is
//! aborted, is complete when its segment is sealed, and goes with every sync that covers a marker in it; a snapshot is taken at each
//! roll, at the close, and now and then between, so that who opens the directory after a kill reads
//! little. `log/producer_recovery.rs` says which of them a start believes.
//!
//! A host moves the high watermark from any thread, and that can make transactions stable. The list of these
//! transactions is under a lock that the shard and the host take, and readers never take.

#![forbid(unsafe_code)]

use super::fetch::too_slow;
use super::producer_recovery::{KnownHeaders, ProducerRecovery, RecoveredProducers, SnapshotTrust};
use super::summaries::count_step;
use super::write::{AppendOrigin, AppendRequest, Written};
use super::{Blocking, Log, LogShared};
use crate::error::{Error, Result};
use crate::format::BatchHeader;
use crate::io::{Disk, FileRef, OpenMode};
use crate::planted::{Bug, planted};
use crate::producers::{
    ABORTED_BYTES, AbortedEntries, AbortedTransaction, AbortedWriter, DataCheck, EndMarker, Event,
    MarkerCheck, ProducerState, Producers, TransactionOutcome, Transactions, decode_aborted,
    encode_aborted, encode_snapshot,
};
use crate::segment::{Segment, names};
use crate::sync::MutexGuard;
use std::path::Path;
use std::sync::Arc;

/// How often producers that were idle for too long are looked for: Kafka's `producer.id.expiration.check.interval.ms`.
const SWEEP_MS: i64 = 10 * 60 * 1000;

/// The producers of a log and the state of their files.
#[derive(Default)]
pub(super) struct LogProducers {
    state: Producers,
    /// Writer of the active segment's aborted transactions; `None` before the first.
    aborted: Option<AbortedWriter>,
    /// How many of them its file has.
    aborted_on_disk: usize,
    /// No sync has that file yet: the recovery point must not pass a marker whose entry is not on disk.
    aborted_is_unsynced: bool,
    /// Log end offset of the newest snapshot.
    newest_snapshot: i64,
    /// That snapshot, if no segment begins there: the next one replaces it.
    stray: Option<i64>,
    /// No sync takes the newest snapshot along: a clean start must not miss it.
    newest_is_unsynced: bool,
    next_sweep_ms: i64,
    /// From this offset on the aborted transactions were taken from the log, and not from files.
    walked_from: i64,
}

impl LogProducers {
    /// Bytes of memory beside itself.
    pub(super) fn memory_bytes(&self) -> u64 {
        self.state.memory_bytes()
    }

    /// What a snapshot says of them.
    pub(super) fn history(&self) -> Vec<ProducerState> {
        self.state.history()
    }

    pub(super) fn new(rebuilt: RecoveredProducers) -> LogProducers {
        LogProducers {
            state: rebuilt.producers,
            aborted: rebuilt.active_aborted,
            aborted_on_disk: rebuilt.active_aborted_on_disk,
            aborted_is_unsynced: rebuilt.active_aborted_on_disk > 0,
            newest_snapshot: rebuilt.newest_snapshot,
            stray: rebuilt.stray,
            newest_is_unsynced: rebuilt.newest_is_unsynced,
            next_sweep_ms: i64::MIN,
            walked_from: rebuilt.walked_from,
        }
    }
}

impl LogShared {
    pub(super) fn transactions(&self) -> MutexGuard<'_, Transactions> {
        self.transactions.lock()
    }

    /// Moves the high watermark for a host; transactions that ended below it are stable then.
    pub(crate) fn set_high_watermark(&self, offset: i64) -> i64 {
        let high_watermark = self.offsets.advance_high_watermark(offset);
        // Under the lock, so that it is not missed by a transaction that ends just now.
        let mut transactions = self.transactions();
        transactions.on_high_watermark(high_watermark);
        self.offsets.set_first_unstable(transactions.first_unstable());
        drop(transactions);
        self.notify_readers();
        high_watermark
    }

    /// The aborted transactions that have records in `[from, to)`, by their markers.
    pub(crate) fn aborted(
        &self,
        from: i64,
        to: i64,
        blocking: Blocking,
    ) -> Result<Vec<AbortedTransaction>> {
        let segments = self.segments.load();
        let mut at = segments.partition_point(|s| s.base_offset() <= from).saturating_sub(1);
        let mut found = Vec::new();
        while let Some(segment) = segments.get(at) {
            count_step();
            if blocking == Blocking::Short && !segment.has_aborted_in_memory() {
                return Err(too_slow());
            }
            if let Some(entries) = self.aborted_of(segment, at + 1 == segments.len())?
                && entries.collect(from, to, &mut found)
            {
                break;
            }
            at = segments.next_with_aborted(at + 1, to);
        }
        Ok(found)
    }

    /// The aborted transactions of a segment, read from its file on first use, or from the log if the
    /// file is not sound. `None` if it has none.
    fn aborted_of(
        &self,
        segment: &Arc<Segment>,
        is_active: bool,
    ) -> Result<Option<AbortedEntries>> {
        if !segment.has_aborted_in_memory() {
            let read = read_aborted(self.open_files.disk().as_ref(), &self.dir, segment)?;
            // A truncation is about to give it the array that later entries go to, and only the first array is kept.
            if is_active && let Ok(entries) = &read {
                return Ok(Some(AbortedEntries::new(entries).0));
            }
            let entries = match read {
                Ok(entries) => entries,
                Err(reason) => {
                    let file = names::path(&self.dir, segment.base_offset(), names::TXN_INDEX);
                    tracing::warn!(file = %file.display(), reason, "rebuilding a transaction index from the log");
                    super::producer_recovery::aborted_from_log(self, segment)?
                }
            };
            if entries.is_empty() {
                segment.set_aborted(None);
            } else {
                AbortedEntries::new(&entries).0.attach(segment);
            }
        }
        Ok(AbortedEntries::of(segment))
    }
}

/// Reads a segment's `.txnindex`; none if there is no such file. The inner error says why it cannot be
/// believed.
pub(super) fn read_aborted(
    disk: &dyn Disk,
    dir: &Path,
    segment: &Segment,
) -> Result<std::result::Result<Vec<AbortedTransaction>, String>> {
    let path = names::path(dir, segment.base_offset(), names::TXN_INDEX);
    let bytes = super::producer_recovery::read_file(disk, &path)?;
    Ok(match bytes {
        None => Ok(Vec::new()),
        Some(bytes) => decode_aborted(&bytes, segment.base_offset()),
    })
}

impl Log {
    /// The producers that are known and were not silent for too long, in order of their ids.
    pub(crate) fn producer_states(&self) -> Vec<ProducerState> {
        let expiration = self.shared.config.load().producer_id_expiration_ms;
        self.producers.state.active(self.steady_ms(), expiration)
    }

    /// Knows these and no others. They were not silent for too long when the log was parked, and that they are
    /// remembered for longer does no harm: there are few.
    pub(super) fn set_producer_states(&mut self, states: &[ProducerState]) {
        let date_ms = self.clock.now_ms();
        self.producers.state = Producers::load(states, i64::MIN, u64::MAX);
        self.producers.state.set_heard(|_| Some(date_ms));
        self.producers.state.count_steadily(date_ms, self.steady_ms());
    }

    /// What producers are timed by.
    fn steady_ms(&self) -> i64 {
        i64::try_from(self.clock.monotonic().as_millis()).unwrap_or(i64::MAX)
    }

    /// Expires idle producers periodically.
    pub(super) fn sweep_producers(&mut self) {
        if self.producers.state.is_empty() {
            return;
        }
        let now = self.steady_ms();
        if now >= self.producers.next_sweep_ms {
            self.producers.next_sweep_ms = now.saturating_add(SWEEP_MS);
            let expiration = self.shared.config.load().producer_id_expiration_ms;
            self.producers.state.remove_expired(now, expiration);
        }
    }

    /// The receipt of a client's request whose batches are all remembered: they are stored already.
    pub(super) fn duplicate_of<R>(&self, request: &AppendRequest<R>) -> Result<Option<Written>> {
        let epoch = match request.origin {
            AppendOrigin::Leader(epoch) | AppendOrigin::Transaction(epoch) => epoch,
            AppendOrigin::Expecting { leader_epoch, .. } => leader_epoch,
            AppendOrigin::Marker { .. } | AppendOrigin::Follower => return Ok(None),
        };
        let mut rest = &request.bytes[..];
        let headers = std::iter::from_fn(|| {
            let header = BatchHeader::read(rest).ok()?;
            rest = rest.get(header.total_bytes()..).unwrap_or_default();
            Some(header)
        });
        let found = self.duplicates_of(headers);
        if found.is_some() {
            self.check_usable()?;
            self.leader_epoch(epoch)?;
        }
        Ok(found)
    }

    /// Where these batches are, if there are any and all of them are remembered.
    pub(super) fn duplicates_of(
        &self,
        headers: impl Iterator<Item = BatchHeader>,
    ) -> Option<Written> {
        let mut found: Option<Written> = None;
        for header in headers {
            if header.producer_id < 0 {
                return None;
            }
            let batch = self.producers.state.duplicate_of(&header)?;
            let written = found.get_or_insert(Written {
                base_offset: batch.first_offset(),
                last_offset: batch.last_offset,
                leader_epoch: self.epochs.at(batch.first_offset()).unwrap_or(0),
                duplicate: true,
            });
            written.last_offset = batch.last_offset;
        }
        found
    }

    /// Checks a batch that has its offset against what its producer sent before.
    pub(super) fn try_producer(
        &mut self,
        header: &BatchHeader,
        batch: &[u8],
        origin: AppendOrigin,
    ) -> Result<()> {
        if header.producer_id < 0 {
            return Ok(());
        }
        let now_ms = self.steady_ms();
        let state = &mut self.producers.state;
        state.set_now(now_ms);
        let tried = if header.attributes.is_control() {
            let check = match origin {
                AppendOrigin::Marker { transaction_version, .. } => {
                    MarkerCheck::Coordinator { transaction_version }
                }
                _ => MarkerCheck::Replicated,
            };
            match EndMarker::read(batch) {
                Some(marker) => state.try_marker(header, &marker, check),
                None => Ok(()),
            }
        } else {
            let check = match origin {
                AppendOrigin::Leader(_) | AppendOrigin::Expecting { .. } => DataCheck::Client,
                AppendOrigin::Transaction(_) => DataCheck::ClientOfTransactions,
                AppendOrigin::Marker { .. } | AppendOrigin::Follower => DataCheck::Replicated,
            };
            state.try_data(header, check)
        };
        tried.map_err(|fault| Error::Producer {
            partition: self.shared.name.to_string(),
            producer_id: header.producer_id,
            fault,
        })
    }

    /// What was tried since the last call is going to be written, or was refused.
    pub(super) fn decide_producers(&mut self, placed: bool) {
        match placed {
            true => self.producers.state.accept(),
            false => self.producers.state.refuse(),
        }
    }

    /// Before the staged bytes are published: nobody may read past a transaction that begins in them.
    pub(super) fn before_publish(&mut self) {
        let events = self.producers.state.staged_events();
        if events.is_empty() {
            return;
        }
        let mut transactions = self.shared.transactions();
        for event in events {
            if let Event::Begun { producer_id, first } = event {
                transactions.begin(*first, *producer_id);
            }
        }
        self.shared.offsets.set_first_unstable(transactions.first_unstable());
    }

    /// After it: transactions that end in them are decided, for consumers that know of the aborted.
    pub(super) fn after_publish(&mut self) {
        let events = self.producers.state.on_written();
        if events.is_empty() {
            return;
        }
        let shared = Arc::clone(&self.shared);
        let mut transactions = shared.transactions();
        let mut any_aborted = false;
        for event in events {
            let Event::Ended { producer_id, first, last, outcome } = event else { continue };
            if outcome == TransactionOutcome::Abort {
                let last_stable_offset = transactions.stable_at_end(producer_id, last);
                self.add_aborted(&AbortedTransaction {
                    producer_id,
                    first_offset: first,
                    last_offset: last,
                    last_stable_offset,
                });
                any_aborted = true;
            }
            transactions.end(first, last, shared.offsets.high_watermark());
        }
        shared.offsets.set_first_unstable(transactions.first_unstable());
        drop(transactions);
        shared.notify_readers();
        if any_aborted && let Err(error) = self.write_aborted() {
            // Complete in memory; the seal writes what the file lacks, or fails.
            tracing::warn!(partition = %shared.name, %error, "transaction index not written");
        }
    }

    pub(super) fn on_producers_failed(&mut self) {
        self.producers.state.on_write_failed();
    }

    fn add_aborted(&mut self, entry: &AbortedTransaction) {
        if planted(Bug::ForgetAborted) {
            return;
        }
        match &mut self.producers.aborted {
            Some(writer) => writer.push(entry),
            None => {
                let (entries, writer) = AbortedEntries::new(&[*entry]);
                entries.attach(&self.active.segment);
                self.producers.aborted = Some(writer);
            }
        }
    }

    /// Appends to the active segment's `.txnindex` what it lacks. Gives the file if a sync has to take
    /// it along.
    fn write_aborted(&mut self) -> Result<Option<FileRef>> {
        let Some(entries) = AbortedEntries::of(&self.active.segment) else { return Ok(None) };
        if entries.len() == self.producers.aborted_on_disk && !self.producers.aborted_is_unsynced {
            return Ok(None);
        }
        let base = self.active.segment.base_offset();
        let path = names::path(&self.shared.dir, base, names::TXN_INDEX);
        let done = self.producers.aborted_on_disk;
        let position = (done * ABORTED_BYTES) as u64;
        let bytes = encode_aborted(entries.from(done));
        let file = super::write_index(self.disk.as_ref(), &path, &bytes, position)?;
        self.producers.aborted_is_unsynced = true;
        if done == 0 {
            self.sync.names_changed();
        }
        self.producers.aborted_on_disk = entries.len();
        Ok(Some(file))
    }

    /// Completes the active segment's `.txnindex`; the next sync takes it along. At a roll, and before
    /// each sync.
    pub(crate) fn seal_aborted(&mut self) -> Result<()> {
        if let Some(file) = self.write_aborted()? {
            self.sync.file_written(self.active.segment.base_offset(), file);
            self.producers.aborted_is_unsynced = false;
        }
        Ok(())
    }

    /// Takes a snapshot, unless there is one of this offset: everything appended is in what is known.
    fn take_snapshot(&mut self, offset: i64) -> Result<Option<FileRef>> {
        if offset <= self.producers.newest_snapshot || offset <= self.shared.offsets.log_start() {
            return Ok(None);
        }
        let history = self.producers.history();
        let file = write_snapshot(self.disk.as_ref(), &self.shared.dir, offset, &history)?;
        self.producers.newest_snapshot = offset;
        self.producers.newest_is_unsynced = true;
        if let Some(stray) = self.producers.stray.replace(offset) {
            remove_snapshot(self.disk.as_ref(), &self.shared.dir, stray);
        }
        Ok(Some(file))
    }

    /// Takes a snapshot where a segment is about to begin. An error costs the next start some time.
    pub(super) fn snapshot_before_roll(&mut self, base_offset: i64) {
        match self.take_snapshot(base_offset) {
            Ok(Some(file)) => {
                self.sync.file_written(base_offset, file);
                self.producers.newest_is_unsynced = false;
            }
            Ok(None) => {}
            Err(error) => {
                tracing::warn!(partition = %self.shared.name, %error, "cannot write a producer snapshot");
            }
        }
    }

    /// The new active segment has no aborted transactions.
    pub(super) fn on_producers_rolled(&mut self) {
        let base = self.active.segment.base_offset();
        self.active.segment.set_aborted(None);
        self.producers.aborted = None;
        self.producers.aborted_on_disk = 0;
        self.producers.aborted_is_unsynced = false;
        self.producers.stray = self.producers.stray.filter(|stray| *stray != base);
    }

    /// A snapshot between two rolls, for a start after a kill; nothing depends on it.
    pub(super) fn refresh_snapshot(&mut self) {
        let log_end = self.shared.offsets.log_end();
        let taken = self.write_aborted().and_then(|_| self.take_snapshot(log_end));
        if let Err(error) = taken {
            tracing::warn!(partition = %self.shared.name, %error, "cannot write a producer snapshot");
        }
    }

    /// The snapshot that a clean start reads instead of the log.
    pub(super) fn snapshot_at_close(&mut self) -> Result<()> {
        let log_end = self.shared.offsets.log_end();
        let mut taken = self.take_snapshot(log_end)?;
        if taken.is_none()
            && self.producers.newest_snapshot == log_end
            && self.producers.newest_is_unsynced
        {
            let path = names::path(&self.shared.dir, log_end, names::SNAPSHOT);
            let file = self.disk.open(&path, OpenMode::ReadWrite);
            taken = Some(file.map_err(|e| Error::io("open", &path, e))?);
        }
        if let Some(file) = taken {
            self.sync.file_written(log_end, file);
            self.sync.names_changed();
            self.producers.newest_is_unsynced = false;
        }
        Ok(())
    }

    /// Reads what is known of producers from the newest snapshot that `trust` lets pass and from the
    /// log behind it; at the open, and when the log was cut at its end.
    pub(crate) fn load_producers(
        &mut self,
        trust: SnapshotTrust,
        known: &KnownHeaders,
    ) -> Result<()> {
        let rebuild = ProducerRecovery {
            shared: &self.shared,
            disk: self.disk.as_ref(),
            trust,
            now_ms: self.clock.now_ms(),
            known,
        };
        let mut rebuilt = rebuild.run()?;
        rebuilt.producers.count_steadily(self.clock.now_ms(), self.steady_ms());
        for (offset, file) in rebuilt.written.drain(..) {
            self.sync.file_written(offset, file);
        }
        self.producers = LogProducers::new(rebuilt);
        Ok(())
    }

    /// Looks into the logs of segments whose index files were missing for aborted transactions.
    pub(crate) fn remake_aborted(&self, paths: &[&Path]) -> Result<()> {
        for segment in self.shared.segments.load().iter() {
            let is_walked = segment.tail().end_offset > self.producers.walked_from
                || Arc::ptr_eq(segment, &self.active.segment);
            if !is_walked && paths.contains(&segment.path()) {
                super::producer_recovery::remake_aborted(&self.shared, segment)?;
            }
        }
        Ok(())
    }

    /// True if a cut at `offset` changes nothing of what is known: nothing is.
    pub(super) fn knows_no_producers_from(&self, offset: i64) -> bool {
        self.producers.state.is_empty()
            && self.producers.aborted.is_none()
            && self.producers.newest_snapshot <= offset
            && *self.shared.transactions() == Transactions::default()
    }

    /// A sync failed: the active segment's file is written whole at its seal.
    pub(super) fn on_aborted_doubtful(&mut self) {
        self.producers.aborted_on_disk = 0;
    }
}

/// Writes a snapshot file. A torn one is told by its CRC.
pub(super) fn write_snapshot(
    disk: &dyn Disk,
    dir: &Path,
    offset: i64,
    history: &[ProducerState],
) -> Result<FileRef> {
    let path = names::path(dir, offset, names::SNAPSHOT);
    let bytes = encode_snapshot(history);
    let file =
        disk.open(&path, OpenMode::CreateOrTruncate).map_err(|e| Error::io("create", &path, e))?;
    file.write_all_at(&bytes, 0).map_err(|e| Error::io("write", &path, e))?;
    Ok(file)
}

/// Removes a snapshot that is not needed; one that stays goes at the next start.
pub(super) fn remove_snapshot(disk: &dyn Disk, dir: &Path, offset: i64) {
    let path = names::path(dir, offset, names::SNAPSHOT);
    if let Err(error) = disk.remove_file(&path)
        && error.kind() != std::io::ErrorKind::NotFound
    {
        tracing::warn!(file = %path.display(), %error, "cannot delete a producer snapshot");
    }
}
