//! Records in, for programs that need not know what a batch is; `records.rs` reads them.

#![forbid(unsafe_code)]

use super::{AppendOptions, Partition};
use crate::error::Result;
use crate::format::{
    BatchBuilder, BatchHeader, BuiltBatch, Codec, HEADER_BYTES, NewRecord, TimestampType,
};
use crate::log::{FastBatch, FetchOptions, Isolation, Written};
use crate::offset::Offset;
use crate::shard::{AppendInfo, Durability, Pending};
use std::cell::{Cell, LazyCell};

thread_local! {
    /// Keeps its memory, at most 8 KiB, from one small append of a thread to the next.
    static BUILDER: Cell<Option<Box<BatchBuilder>>> = const { Cell::new(None) };
}

impl Partition {
    /// Appends records, all or none, and waits until they are as durable as the options ask for. They become one
    /// batch: for more than a megabyte of them, or many from several threads, see [`Partition::appender`].
    ///
    /// ```
    /// # use loglane::{AppendOptions, Config, Engine};
    /// # let dir = tempfile::tempdir()?;
    /// # let engine = Engine::open(Config::new(dir.path()))?;
    /// # let partition = engine.create_topic("t", 1)?.remove(0);
    /// partition.append_records(["one", "two"], AppendOptions::default())?;
    /// let last = partition.append_records([("key", "value")], AppendOptions::durable())?;
    /// assert_eq!(last.base_offset.0, 2);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    /// As [`Partition::append`]; [`crate::Error::InvalidBatch`] without records.
    pub fn append_records<'r, R: Into<NewRecord<'r>>>(
        &self,
        records: impl IntoIterator<Item = R>,
        options: AppendOptions,
    ) -> Result<AppendInfo> {
        // It is taken out, since the iterator may append too. After an error it is dropped with its records.
        let builder = BUILDER.try_with(Cell::take).ok().flatten();
        let mut builder = builder.unwrap_or_else(|| Box::new(BatchBuilder::new(Codec::None)));
        self.add_all(&mut builder, records)?;
        let keep = |builder| BUILDER.try_with(|kept| kept.set(Some(builder))).unwrap_or_default();
        if options.durability == Durability::Written
            && let Some(written) = builder.offer(|batch| self.append_built(batch, options))
        {
            keep(builder);
            return Ok(AppendInfo::new(written, Durability::Written));
        }
        let batch = builder.finish_alone().map_err(|fault| self.invalid(0, fault))?;
        keep(builder);
        self.append(batch, options)
    }

    /// Copies a small batch of this process straight into its segment. `None` if it has to go the way of [`Partition::append`].
    #[inline]
    fn append_built(&self, batch: &[u8], options: AppendOptions) -> Option<Written> {
        if self.check_open().is_err() || self.inner.shard.engine.is_within() {
            return None;
        }
        self.inner.place.touch();
        let epoch = options.leader_epoch.map(|epoch| epoch.0);
        self.inner.shard.append_fast(self.inner.slot, FastBatch::Built(batch), epoch)
    }

    /// Starts [`Partition::append_records`]; the receipt comes through the [`Pending`], which can also be awaited.
    ///
    /// # Errors
    /// As [`Partition::start_append`]; [`crate::Error::InvalidBatch`] without records.
    pub fn start_append_records<'r, R: Into<NewRecord<'r>>>(
        &self,
        records: impl IntoIterator<Item = R>,
        options: AppendOptions,
    ) -> Result<Pending<AppendInfo>> {
        self.start_append(self.batch_of(records)?, options)
    }

    /// One batch of these records.
    pub(super) fn batch_of<'r, R: Into<NewRecord<'r>>>(
        &self,
        records: impl IntoIterator<Item = R>,
    ) -> Result<BuiltBatch> {
        let mut builder = BatchBuilder::new(Codec::None);
        self.add_all(&mut builder, records)?;
        builder.finish_alone().map_err(|fault| self.invalid(0, fault))
    }

    /// Records without a time all get the same one.
    fn add_all<'r, R: Into<NewRecord<'r>>>(
        &self,
        builder: &mut BatchBuilder,
        records: impl IntoIterator<Item = R>,
    ) -> Result<()> {
        let now_ms = LazyCell::new(|| self.retention_context().clock.now_ms());
        for record in records {
            let NewRecord { timestamp, key, value, headers } = record.into().dated(|| *now_ms);
            builder
                .append(timestamp, key, value, headers)
                .map_err(|fault| self.invalid(0, fault))?;
        }
        Ok(())
    }

    /// The time that the leader's clock gave the record at this offset; `None` if the topic's records have their own
    /// (`message.timestamp.type`). Brokers tell their producers.
    ///
    /// # Errors
    /// As [`Partition::fetch`].
    pub fn log_append_time(&self, offset: Offset) -> Result<Option<i64>> {
        if self.log()?.config.load().message_timestamp_type == TimestampType::CreateTime {
            return Ok(None);
        }
        let isolation = Isolation::LogEnd;
        let options = FetchOptions { max_bytes: 1, isolation, ..FetchOptions::default() };
        let (lease, mut bytes) = (self.fetch(offset, &options)?, [0; HEADER_BYTES]);
        lease.copy(0, &mut bytes)?;
        let header = BatchHeader::read(&bytes).map_err(|fault| self.invalid(0, fault))?;
        let is_ours = header.attributes.timestamp_type() == TimestampType::LogAppendTime;
        Ok(is_ours.then_some(header.max_timestamp))
    }
}
