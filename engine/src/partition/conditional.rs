//! Conditional appends, which succeed only if the log still ends at the expected offset. Event stores use them for optimistic concurrency.

#![forbid(unsafe_code)]

use super::{AppendOptions, Partition, ToAppend};
use crate::error::Result;
use crate::format::NewRecord;
use crate::log::AppendOrigin;
use crate::offset::Offset;
use crate::shard::{AppendInfo, Pending};

impl Partition {
    /// Appends as [`Partition::append`] does, if the log still ends at `log_end`: then the first record gets this offset.
    /// Else nothing is written, and the caller reads what is new and decides again. So of several that have read the same
    /// records only one appends.
    ///
    /// # Errors
    /// [`crate::Error::LogEndMoved`], and those of [`Partition::append`].
    pub fn append_expecting(
        &self,
        log_end: impl Into<Offset>,
        batches: impl Into<ToAppend>,
        options: AppendOptions,
    ) -> Result<AppendInfo> {
        let log = self.log()?;
        let (bytes, origin) =
            self.checked(&log, batches.into(), expecting(log_end.into(), options))?;
        self.append_waiting(bytes, origin, options.durability)
    }

    /// The same for records, as [`Partition::append_records`] takes them.
    ///
    /// ```
    /// # use loglane::{AppendOptions, Config, Engine, Error};
    /// # let dir = tempfile::tempdir()?;
    /// # let engine = Engine::open(Config::new(dir.path()))?;
    /// # let account = engine.create_topic("account", 1)?.remove(0);
    /// let seen = account.log_end_offset();
    /// account.append_records_expecting(seen, ["paid 5"], AppendOptions::durable())?;
    /// let late = account.append_records_expecting(seen, ["paid 7"], AppendOptions::durable());
    /// assert!(matches!(late, Err(Error::LogEndMoved { .. })));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    /// As [`Partition::append_expecting`]; [`crate::Error::InvalidBatch`] without records.
    pub fn append_records_expecting<'r, R: Into<NewRecord<'r>>>(
        &self,
        log_end: impl Into<Offset>,
        records: impl IntoIterator<Item = R>,
        options: AppendOptions,
    ) -> Result<AppendInfo> {
        self.append_expecting(log_end, self.batch_of(records)?, options)
    }

    /// Starts [`Partition::append_expecting`]; the receipt comes through the [`Pending`].
    ///
    /// # Errors
    /// As [`Partition::start_append`]; through the [`Pending`], as [`Partition::append_expecting`].
    pub fn start_append_expecting(
        &self,
        log_end: impl Into<Offset>,
        batches: impl Into<ToAppend>,
        options: AppendOptions,
    ) -> Result<Pending<AppendInfo>> {
        let origin = expecting(log_end.into(), options);
        self.start_as(batches.into(), origin, options.durability)
    }
}

fn expecting(log_end: Offset, options: AppendOptions) -> AppendOrigin {
    let leader_epoch = options.leader_epoch.map(|epoch| epoch.0);
    AppendOrigin::Expecting { leader_epoch, log_end: log_end.0 }
}
