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
    use crate::engine::Threads;
    use crate::format::{BatchBuilder, Codec};
    use crate::io::sim::SimWorld;
    use crate::{AppendOptions, Config, Engine, FetchOptions, Offset};

    /// The disk is simulated, because Linux reads ahead behind a read that must not wait, and may be done before the next one.
    #[test]
    fn a_fetch_that_must_not_wait_leaves_out_what_the_memory_has_let_go() {
        let world = SimWorld::new(1);
        world.make_dir_all("/data");
        let config = Config { reserve_bytes: 0, shards: 1, ..Config::new("/data") };
        let engine = Engine::open_on(config, world.disk(), None, Threads::Caller).unwrap();
        let partition = engine.create_topic("t", 1).unwrap().remove(0);
        for _ in 0..20 {
            let mut batch = BatchBuilder::new(Codec::None);
            batch.append(1, None, Some(&[1; 100 << 10]), &[]).unwrap();
            partition.append(batch.build().unwrap(), AppendOptions::durable()).unwrap();
        }
        partition.roll().unwrap();
        // A fetch of the whole segment reads no header near its end.
        let whole = FetchOptions { max_bytes: 4 << 20, ..FetchOptions::default() };
        for options in [FetchOptions::default(), whole] {
            let all = partition.fetch(Offset(0), &options).unwrap();
            let is_quick = || partition.try_fetch(Offset(0), &options).unwrap().is_some();
            all.read_ahead().unwrap();
            assert!(is_quick());
            for from in [0, all.bytes() / 2, all.bytes() - 1] {
                world.evict("/data/t-0/00000000000000000000.log", from);
                assert!(!is_quick(), "from {from} on");
                all.read_ahead().unwrap();
                assert!(is_quick());
            }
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
