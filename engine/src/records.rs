//! Records as programs read them, whatever batches they came in.

#![forbid(unsafe_code)]

use crate::error::{Error, Result};
use crate::format::{self, Batch, BatchFault, BatchHeader, HEADER_BYTES, Headers, Record};
use crate::log::{FetchOptions, Isolation, Lease};
use crate::longpoll::wait_until_readable;
use crate::offset::{LeaderEpoch, Offset};
use crate::partition::Partition;
use crate::producers::AbortedTransaction;
use crate::view::PartitionView;
use bytes::Bytes;
use std::borrow::Cow;
use std::cell::Cell;

/// A record that was read. It shares its bytes with its neighbours: a clone copies none, and a record that is kept
/// keeps the others of its fetch in memory.
#[derive(Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct StoredRecord {
    /// Its number in the partition.
    pub offset: Offset,
    /// Unix ms; −1 none.
    pub timestamp: i64,
    /// Of the leader that appended it.
    pub leader_epoch: LeaderEpoch,
    /// `None` is null, which is not empty.
    pub key: Option<Bytes>,
    /// `None` is null: a tombstone on a compacted topic.
    pub value: Option<Bytes>,
    headers: Bytes,
    header_count: usize,
}

impl StoredRecord {
    /// Its headers, parsed as they are read.
    #[must_use]
    pub fn headers(&self) -> Headers<'_> {
        Headers::of(&self.headers, self.header_count)
    }

    fn as_record(&self) -> Record<'_> {
        Record {
            offset: self.offset.0,
            timestamp: self.timestamp,
            key: self.key.as_deref(),
            value: self.value.as_deref(),
            headers: self.headers(),
        }
    }

    /// The value as text. What is not UTF-8 is replaced; a null is empty.
    #[must_use]
    pub fn value_text(&self) -> Cow<'_, str> {
        String::from_utf8_lossy(self.value.as_deref().unwrap_or_default())
    }

    /// The key as text, in the same way.
    #[must_use]
    pub fn key_text(&self) -> Cow<'_, str> {
        String::from_utf8_lossy(self.key.as_deref().unwrap_or_default())
    }
}

impl std::fmt::Debug for StoredRecord {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("StoredRecord")
            .field("offset", &self.offset.0)
            .field("timestamp", &self.timestamp)
            .field("key", &self.key)
            .field("value", &self.value)
            .field("headers", &self.header_count)
            .finish_non_exhaustive()
    }
}

impl BatchHeader {
    /// Whether a consumer sees the records of this batch: it sees no markers, and none of these transactions.
    #[must_use]
    pub fn is_visible(&self, aborted: &[AbortedTransaction]) -> bool {
        let is_of = |transaction: &AbortedTransaction| {
            transaction.producer_id == self.producer_id
                && (transaction.first_offset..=transaction.last_offset).contains(&self.base_offset)
        };
        let is_aborted = self.attributes.is_transactional() && aborted.iter().any(is_of);
        !is_aborted && !self.attributes.is_control()
    }
}

/// A batch whose records are being read.
#[derive(Clone, Debug)]
struct OpenBatch {
    header: BatchHeader,
    /// Its records, decompressed.
    bytes: Bytes,
    /// Bytes and records that were read.
    read: (usize, i32),
}

impl OpenBatch {
    fn next(&mut self) -> Option<std::result::Result<StoredRecord, BatchFault>> {
        let (at, record) = self.read;
        let rest = self.bytes.get(at..).unwrap_or_default();
        let (record, bytes) =
            match format::Records::from(self.header, rest, record).next_with_bytes()? {
                Ok(found) => found,
                Err(fault) => return Some(Err(fault)),
            };
        self.read = (at + bytes.len(), self.read.1 + 1);
        let share = |bytes: &[u8]| self.bytes.slice_ref(bytes);
        Some(Ok(StoredRecord {
            offset: Offset(record.offset),
            timestamp: record.timestamp,
            leader_epoch: LeaderEpoch(self.header.leader_epoch),
            key: record.key.map(share),
            value: record.value.map(share),
            headers: share(record.headers.raw()),
            header_count: record.headers.count(),
        }))
    }
}

impl StoredRecord {
    /// A copy of the record of a batch that these bytes are.
    fn copied(header: &BatchHeader, number: i32, bytes: &[u8]) -> Option<StoredRecord> {
        let bytes = Bytes::copy_from_slice(bytes);
        OpenBatch { header: *header, bytes, read: (0, number) }.next()?.ok()
    }
}

/// Bytes that are read at first, and at most, unless a batch is larger: who wants one record waits for no others, and who wants all
/// gets them by few calls.
const READ_BYTES: (u32, u32) = (16 << 10, 1 << 20);
/// Each read is so many times as large as the one before.
const GROWTH: u32 = 4;

/// The records under a lease, from [`Lease::records`]. Batches are read and decompressed as they are needed.
#[derive(Clone, Debug)]
pub struct LeaseRecords {
    lease: Lease,
    /// The range that is being read, and how much of it was.
    range: usize,
    read: u32,
    /// What was read last, and how much of that was taken.
    bytes: Bytes,
    taken: usize,
    /// How much is read next.
    ahead: u32,
    batch: Option<OpenBatch>,
    /// Nobody has asked for a record yet.
    is_new: bool,
}

impl Lease {
    /// Its records, from the offset that the fetch asked for. Left out are transaction markers, and the records of
    /// [`Lease::aborted_transactions`].
    #[must_use]
    pub fn records(&self) -> LeaseRecords {
        let (lease, ahead) = (self.clone(), READ_BYTES.0);
        LeaseRecords {
            lease,
            range: 0,
            read: 0,
            bytes: Bytes::new(),
            taken: 0,
            ahead,
            batch: None,
            is_new: true,
        }
    }
}

impl LeaseRecords {
    /// Copies the first record alone, if it is in memory and was checked. Many callers want no other one of its batch.
    fn read_first_mapped(&mut self) -> Option<StoredRecord> {
        let mut found = None;
        self.lease.read_first_mapped(&mut |header, number, bytes| {
            found = StoredRecord::copied(header, number, bytes)
        })?;
        found.inspect(|record| self.lease.from = record.offset.0 + 1)
    }

    /// Goes to the next batch with records to be seen. False behind the last one.
    fn open_batch(&mut self) -> Result<bool> {
        while let Some(rest) = self.next_bytes()? {
            let batch = Batch::check(&rest).map_err(|fault| self.damage(fault))?;
            self.taken += batch.bytes().len();
            let header = *batch.header();
            if header.next_offset() <= self.lease.from || !header.is_visible(&self.lease.aborted) {
                continue;
            }
            let decoded = batch.decode().map_err(|fault| self.damage(fault))?;
            let bytes = decoded.into_shared(&rest);
            self.batch = Some(OpenBatch { header, bytes, read: (0, 0) });
            return Ok(true);
        }
        Ok(false)
    }

    /// The bytes from the next batch on: all of that one, if the lease has it.
    fn next_bytes(&mut self) -> Result<Option<Bytes>> {
        while let Some(range) = self.lease.ranges.get(self.range) {
            let rest = self.bytes.slice(self.taken..);
            let whole = match BatchHeader::read(&rest) {
                Ok(header) => header.total_bytes(),
                Err(_) => HEADER_BYTES,
            };
            let left = range.length() - self.read;
            if left == 0 && rest.is_empty() {
                (self.range, self.read) = (self.range + 1, 0);
            } else if left == 0 || rest.len() >= whole {
                return Ok(Some(rest));
            } else {
                let from = self.read - u32::try_from(rest.len()).unwrap_or(u32::MAX);
                let wanted = self.ahead.max(u32::try_from(whole).unwrap_or(u32::MAX));
                let length = wanted.min(range.length() - from);
                // An error ends the records: the same read would meet it again.
                let read = range.read(from, length);
                let read = read.inspect_err(|_| self.range = self.lease.ranges.len())?;
                (self.bytes, self.taken) = (read.into(), 0);
                self.read = from + length;
                self.ahead = (self.ahead * GROWTH).min(READ_BYTES.1);
            }
        }
        Ok(None)
    }

    /// An error that says where the lease does not hold; it ends there.
    fn damage(&mut self, fault: BatchFault) -> Error {
        let range = self.lease.ranges.get(self.range);
        let start = range.map_or(0, |range| u64::from(range.position + self.read));
        let rest = self.bytes.get(self.taken..).filter(|rest| rest.len() >= HEADER_BYTES);
        let header = rest.and_then(|rest| BatchHeader::read(rest).ok());
        let error = Error::Damaged {
            path: range.map(|range| range.path().to_owned()).unwrap_or_default(),
            position: start - (self.bytes.len() - self.taken) as u64,
            offset: Offset(header.map_or(self.lease.from, |header| header.base_offset)),
            next_offset: Offset(self.lease.next_offset),
            fault,
        };
        (self.range, self.bytes, self.taken) = (self.lease.ranges.len(), Bytes::new(), 0);
        error
    }
}

impl Iterator for LeaseRecords {
    type Item = Result<StoredRecord>;

    fn next(&mut self) -> Option<Self::Item> {
        if std::mem::take(&mut self.is_new)
            && let Some(record) = self.read_first_mapped()
        {
            return Some(Ok(record));
        }
        loop {
            let Some(batch) = &mut self.batch else {
                match self.open_batch() {
                    Ok(true) => continue,
                    Ok(false) => return None,
                    Err(error) => return Some(Err(error)),
                }
            };
            match batch.next() {
                Some(Ok(record)) if record.offset.0 < self.lease.from => {}
                Some(Ok(record)) => return Some(Ok(record)),
                Some(Err(fault)) => {
                    self.batch = None;
                    return Some(Err(self.damage(fault)));
                }
                None => self.batch = None,
            }
        }
    }
}

/// Where a reader of a partition is.
#[derive(Debug)]
struct ReadPosition {
    next: i64,
    /// Where it ends; `None` before the first fetch, and for one that follows the log.
    end: Option<i64>,
    lease: Option<LeaseRecords>,
    /// How much the next fetch asks for: at first one batch, for who wants a single record.
    ahead: u64,
    is_over: bool,
}

/// What comes next.
enum Step {
    Record(StoredRecord),
    Error(Error),
    /// All is read.
    End,
}

impl ReadPosition {
    fn new(from: Offset) -> ReadPosition {
        ReadPosition { next: from.0, end: None, lease: None, ahead: 1, is_over: false }
    }

    fn step(&mut self, follows: bool, fetch: impl Fn(Offset, u64) -> Result<(Lease, i64)>) -> Step {
        while !self.is_over {
            if let Some(lease) = &mut self.lease {
                match lease.next() {
                    Some(Ok(record)) => {
                        self.next = record.offset.0 + 1;
                        return Step::Record(record);
                    }
                    // A truncation took them away: what is there now, the next fetch tells.
                    Some(Err(Error::Truncated { .. })) => {}
                    Some(Err(error)) => return Step::Error(self.go_on_behind(error)),
                    None => self.next = self.next.max(lease.lease.next_offset),
                }
                self.lease = None;
            }
            if !follows && self.end.is_some_and(|end| self.next >= end) {
                return Step::End;
            }
            let ahead = self.ahead;
            self.ahead =
                (ahead * u64::from(GROWTH)).clamp(READ_BYTES.0.into(), READ_BYTES.1.into());
            match fetch(Offset(self.next), ahead) {
                Ok((lease, end)) => {
                    self.end.get_or_insert(end);
                    if lease.is_empty() && lease.next_offset <= self.next {
                        return Step::End;
                    }
                    self.lease = Some(lease.records());
                }
                Err(error) => return Step::Error(self.go_on_behind(error)),
            }
        }
        Step::End
    }

    /// Where to go on after an error: behind what is damaged or deleted, else nowhere.
    fn go_on_behind(&mut self, error: Error) -> Error {
        self.lease = None;
        let next = match &error {
            Error::Damaged { next_offset, .. } => next_offset.0,
            Error::OffsetOutOfRange { log_start, .. } => log_start.0,
            _ => self.next,
        };
        self.is_over = next <= self.next;
        self.next = self.next.max(next);
        error
    }
}

/// The records of a partition, from [`Partition::records`].
///
/// An error does not always end them: after [`Error::Damaged`] they go on behind the damage, and after
/// [`Error::OffsetOutOfRange`], if retention has deleted what comes next, at the log start.
#[derive(Debug)]
pub struct Records {
    partition: Partition,
    place: ReadPosition,
    isolation: Isolation,
    follows: bool,
}

impl Partition {
    /// The record at an offset. `None` if there is none: the log ends before it, compaction has removed it, or it is a marker or
    /// of an aborted transaction.
    ///
    /// # Errors
    /// As [`Partition::fetch`].
    pub fn record(&self, offset: impl Into<Offset>) -> Result<Option<StoredRecord>> {
        let offset = offset.into();
        match self.look_up(offset, Isolation::ReadCommitted)? {
            Some((record, _)) => Ok(Some(record)),
            None => self.fetch_one(offset),
        }
    }

    /// A copy of a record that is in memory, and where such reads end now.
    fn look_up(&self, at: Offset, isolation: Isolation) -> Result<Option<(StoredRecord, i64)>> {
        let mut found = None;
        let limit = self.log()?.look_up(at.0, isolation, &mut |header, number, bytes| {
            found = StoredRecord::copied(header, number, bytes);
        });
        Ok(found.zip(limit))
    }

    fn fetch_one(&self, offset: Offset) -> Result<Option<StoredRecord>> {
        let isolation = Isolation::ReadCommitted;
        let options = FetchOptions { max_bytes: 1, isolation, ..FetchOptions::default() };
        loop {
            let lease = self.fetch(offset, &options)?;
            match lease.records().next().transpose() {
                Err(Error::Truncated { .. }) => {}
                first => return Ok(first?.filter(|record| record.offset == offset)),
            }
        }
    }

    /// Shows the record at an offset to a closure, and gives what that returns. The fastest way to read single records: one that is in
    /// memory takes no system call and no allocation. `None` as for [`Partition::record`].
    ///
    /// A call in the closure that waits for this engine, as an
    /// append does, gives [`Error::InCallback`]: give out what the call needs, and make it afterwards.
    ///
    /// ```
    /// # use loglane::{AppendOptions, Config, Engine};
    /// # let dir = tempfile::tempdir()?;
    /// # let engine = Engine::open(Config::new(dir.path()))?;
    /// # let partition = engine.create_topic("t", 1)?.remove(0);
    /// partition.append_records(["one", "two"], AppendOptions::default())?;
    /// let length = partition.with_record(1, |record| record.value.map_or(0, <[u8]>::len))?;
    /// assert_eq!(length, Some(3));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    /// As [`Partition::fetch`].
    pub fn with_record<T>(
        &self,
        offset: impl Into<Offset>,
        see: impl FnOnce(&Record<'_>) -> T,
    ) -> Result<Option<T>> {
        thread_local! {
            /// The closure gets a copy, because a mapped page that the disk loses would turn into zeros while it reads.
            static COPY: Cell<Vec<u8>> = const { Cell::new(Vec::new()) };
        }
        let see = |record: &Record<'_>| self.within(|| see(record));
        let (offset, isolation) = (offset.into(), Isolation::ReadCommitted);
        let (mut copy, mut found) = (COPY.try_with(Cell::take).unwrap_or_default(), None);
        let limit = self.log()?.look_up(offset.0, isolation, &mut |header, number, bytes| {
            copy.extend_from_slice(bytes);
            found = Some((*header, number));
        });
        let record = limit
            .and(found)
            .and_then(|(header, number)| format::Records::from(header, &copy, number).next()?.ok());
        let seen = match record {
            Some(record) => Some(see(&record)),
            None => self.fetch_one(offset)?.map(|record| see(&record.as_record())),
        };
        copy.clear();
        let _ = COPY.try_with(|kept| kept.set(copy));
        Ok(seen)
    }

    /// The records from an offset to the end that the log has when the first is read. Transaction markers and records
    /// of aborted transactions are left out.
    ///
    /// ```no_run
    /// # use loglane::{Config, Engine};
    /// # let engine = Engine::open(Config::new("data"))?;
    /// # let partition = engine.partition("t", 0)?;
    /// for record in partition.records(0).follow() {
    ///     println!("{}", record?.value_text());
    /// }
    /// # Ok::<(), loglane::Error>(())
    /// ```
    #[must_use]
    pub fn records(&self, from: impl Into<Offset>) -> Records {
        let (partition, place) = (self.clone(), ReadPosition::new(from.into()));
        Records { partition, place, isolation: Isolation::ReadCommitted, follows: false }
    }
}

impl Records {
    /// Goes on at the end of the log: the iterator then waits for the next record, and ends with an error when
    /// the engine is closed or the topic deleted.
    #[must_use]
    pub fn follow(self) -> Records {
        Records { follows: true, ..self }
    }

    /// Up to where, and whether records of aborted transactions are left out. Default [`Isolation::ReadCommitted`].
    #[must_use]
    pub fn isolation(self, isolation: Isolation) -> Records {
        Records { isolation, ..self }
    }

    /// The offset that the next record has at least: what a program stores to go on from there.
    #[must_use]
    pub fn next_offset(&self) -> Offset {
        Offset(self.place.next)
    }

    /// The first record, if it is in memory: who wants no more needs no fetch.
    fn read_first_in_memory(&mut self) -> Option<StoredRecord> {
        if self.place.ahead > 1 {
            return None;
        }
        let (record, limit) = self.partition.look_up(self.next_offset(), self.isolation).ok()??;
        self.place.next = record.offset.0 + 1;
        (self.place.end, self.place.ahead) = (Some(limit), READ_BYTES.0.into());
        Some(record)
    }
}

impl Iterator for Records {
    type Item = Result<StoredRecord>;

    fn next(&mut self) -> Option<Self::Item> {
        let isolation = self.isolation;
        if let Some(record) = self.read_first_in_memory() {
            return Some(Ok(record));
        }
        loop {
            let partition = &self.partition;
            let fetch = |from, max_bytes| {
                let options = FetchOptions { max_bytes, isolation, ..FetchOptions::default() };
                let lease = partition.fetch(from, &options)?;
                let end = match isolation {
                    Isolation::LogEnd => lease.log_end,
                    Isolation::HighWatermark => lease.high_watermark,
                    Isolation::ReadCommitted => lease.last_stable,
                };
                Ok((lease, end))
            };
            match self.place.step(self.follows, fetch) {
                Step::Record(record) => return Some(Ok(record)),
                Step::Error(error) => return Some(Err(error)),
                Step::End if !self.follows || self.place.is_over => return None,
                Step::End => {}
            }
            if let Err(error) = wait_until_readable(partition, self.next_offset(), isolation) {
                self.place.is_over = true;
                return Some(Err(error));
            }
        }
    }
}

/// The records of a partition as a view shows it, from [`PartitionView::records`]. After errors it goes on as
/// [`Records`] does.
pub struct ViewRecords<'a> {
    partition: &'a PartitionView,
    place: ReadPosition,
}

impl std::fmt::Debug for ViewRecords<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let name = self.partition.name();
        f.debug_struct("ViewRecords").field("partition", name).field("place", &self.place).finish()
    }
}

impl PartitionView {
    /// The records from an offset to the log end, without transaction markers. A view does not know which
    /// transactions were aborted: their records are there.
    #[must_use]
    pub fn records(&self, from: impl Into<Offset>) -> ViewRecords<'_> {
        ViewRecords { partition: self, place: ReadPosition::new(from.into()) }
    }
}

impl Iterator for ViewRecords<'_> {
    type Item = Result<StoredRecord>;

    fn next(&mut self) -> Option<Self::Item> {
        let fetch = |from, max_bytes| {
            let options = FetchOptions { max_bytes, ..FetchOptions::default() };
            let lease = self.partition.fetch(from, &options)?;
            let end = lease.high_watermark;
            Ok((lease, end))
        };
        match self.place.step(false, fetch) {
            Step::Record(record) => Some(Ok(record)),
            Step::Error(error) => Some(Err(error)),
            Step::End => None,
        }
    }
}
