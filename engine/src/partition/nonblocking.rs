//! Non-blocking calls, for hosts whose threads must not wait for the disk, such as the event loops of a broker. They find out beforehand
//! what would block, and leave that to other threads.

#![forbid(unsafe_code)]

use super::Partition;
use crate::error::{Error, Result};
use crate::log::{Blocking, FetchOptions, Lease};
use crate::offset::Offset;

impl Partition {
    /// True if the log is closed since nobody has used the partition for a while. The next call that needs the log opens it
    /// first. [`Partition::open_log`] does that ahead.
    #[must_use]
    pub fn is_parked(&self) -> bool {
        !self.is_awake()
    }

    /// Opens the log if the partition was parked.
    ///
    /// # Errors
    /// What opening it met; [`Error::Closed`].
    pub fn open_log(&self) -> Result<()> {
        self.log().map(drop)
    }

    /// As [`Partition::fetch`], for a thread that must not wait for the disk for long. `None` if the fetch would first open a
    /// parked partition, read or rebuild an index, check many bytes that nobody has read since the engine was opened, or give records
    /// that are not in memory any more. [`Partition::fetch`] then does that, on another thread, and [`Lease::read_ahead`] reads them.
    ///
    /// # Errors
    /// As [`Partition::fetch`].
    pub fn try_fetch(&self, offset: Offset, options: &FetchOptions) -> Result<Option<Lease>> {
        self.check_open()?;
        if self.is_parked() {
            return Ok(None);
        }
        match self.log()?.fetch(offset.0, options, Blocking::Short) {
            Err(Error::Timeout { .. }) => Ok(None),
            fetched => fetched.map(Some),
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::format::{BatchBuilder, Codec};
    use crate::{AppendOptions, Config, Engine, FetchOptions, Offset};
    use rustix::fs::Advice;
    use rustix::io::ReadWriteFlags;

    #[test]
    fn a_fetch_that_must_not_wait_leaves_out_what_the_memory_has_let_go() {
        // In the build's folder, which is on a disk.
        let dir = tempfile::tempdir_in(env!("CARGO_MANIFEST_DIR")).unwrap();
        let engine = Engine::open(Config::new(dir.path())).unwrap();
        let partition = engine.create_topic("t", 1).unwrap().remove(0);
        for _ in 0..20 {
            let mut batch = BatchBuilder::new(Codec::None);
            batch.append(1, None, Some(&[1; 100 << 10]), &[]).unwrap();
            partition.append(batch.build().unwrap(), AppendOptions::durable()).unwrap();
        }
        partition.roll().unwrap();
        let options = FetchOptions::default();
        let all = partition.fetch(Offset(0), &options).unwrap();
        let is_quick = || partition.try_fetch(Offset(0), &options).unwrap().is_some();
        assert!(is_quick());
        let file = all.ranges()[0].fd().unwrap();
        rustix::fs::fdatasync(file).unwrap();
        let let_go = |from, length| {
            rustix::fs::fadvise(file, from, std::num::NonZeroU64::new(length), Advice::DontNeed)
                .unwrap();
        };
        let has = |position| {
            let mut byte = [0];
            let mut parts = [std::io::IoSliceMut::new(&mut byte)];
            rustix::io::preadv2(file, &mut parts, position, ReadWriteFlags::NOWAIT).is_ok()
        };
        for from in [0, all.bytes() / 2] {
            let_go(from, 0);
            if has(all.bytes() - 1) {
                return crate::skip::skipped(
                    "this file system keeps its pages in memory, or has none",
                );
            }
            let_go(from, 0);
            assert!(!is_quick(), "from {from} on");
            all.read_ahead().unwrap();
            assert!(is_quick());
        }
        engine.close().unwrap();
    }

    #[test]
    fn a_fetch_that_must_not_wait_leaves_out_what_takes_long_until_somebody_has_done_it() {
        let dir = tempfile::tempdir().unwrap();
        let engine = Engine::open(Config::new(dir.path())).unwrap();
        let partition = engine.create_topic("t", 1).unwrap().remove(0);
        for value in [vec![1; 100 << 10], vec![2; 100]] {
            let mut batch = BatchBuilder::new(Codec::None);
            batch.append(1, None, Some(&value), &[]).unwrap();
            partition.append(batch.build().unwrap(), AppendOptions::default()).unwrap();
            partition.roll().unwrap();
        }
        let options = FetchOptions::default();
        let bytes = |found: Option<crate::Lease>| found.map(|lease| lease.bytes());
        let all = partition.fetch(Offset(0), &options).unwrap().bytes();
        assert_eq!(bytes(partition.try_fetch(Offset(0), &options).unwrap()), Some(all));
        engine.close().unwrap();

        let engine = Engine::open(Config::new(dir.path())).unwrap();
        let partition = engine.partition("t", 0).unwrap();
        let quick = |offset| bytes(partition.try_fetch(Offset(offset), &options).unwrap());
        assert_eq!((quick(0), quick(1)), (None, None), "indexes and records are to be read");
        assert_eq!(quick(2), Some(0), "nothing is there to be read");
        assert_eq!(partition.fetch(Offset(0), &options).unwrap().bytes(), all);
        assert_eq!(quick(0), Some(all));

        partition.log().map(drop).unwrap();
        assert_eq!(engine.park_idle(std::time::Duration::ZERO).unwrap(), 1);
        assert!(partition.is_parked());
        assert_eq!(quick(0), None);
        assert!(partition.is_parked());
        partition.open_log().unwrap();
        assert!(!partition.is_parked());
        engine.close().unwrap();
    }
}
