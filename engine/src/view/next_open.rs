//! What the next open of a partition would find, for those who check its files.

#![forbid(unsafe_code)]

use super::{LogSnapshot, Source};
use crate::error::{Error, Result};
use crate::offset::Offset;
use crate::recovery::Mode;
use crate::segment::DamagedRange;
use crate::topic::TopicPartition;
use std::path::Path;

/// What the next open of a partition would find.
pub(crate) struct NextOpen {
    /// Compaction may have taken records of it.
    pub(crate) is_compacted: bool,
    /// After a crash of the machine: the base of the first segment that it would walk and mend.
    pub(crate) recovers_from: Option<i64>,
    pub(crate) log_end: Offset,
    /// What it would report as damage.
    pub(crate) damaged: Vec<DamagedRange>,
    /// All below this offset was on disk; `None` while somebody writes, who may be about to say less.
    pub(crate) synced: Option<i64>,
}

/// Looks at partitions, one after the other. What their data directory says of all of them is read once, and again when
/// it has changed.
#[derive(Default)]
pub(crate) struct NextOpens {
    /// The data directory of the last partition.
    source: Option<Source>,
}

impl NextOpens {
    /// Looks at a partition's directory, which is in its data directory.
    pub(crate) fn of(&mut self, partition: &Path) -> Result<NextOpen> {
        let full = std::fs::canonicalize(partition).map_err(|e| Error::io("find", partition, e))?;
        let name = full.file_name().and_then(|name| name.to_str()).unwrap_or_default();
        let (Some(name), Some(dir)) = (TopicPartition::from_dir_name(name), full.parent()) else {
            return Err(Error::NotFound { what: format!("a partition at {}", full.display()) });
        };
        let source = match self.source.take().filter(|source| source.dir == dir) {
            Some(source) => source,
            None => Source::on_disk(dir.to_owned())?,
        };
        next_open(self.source.insert(source), &name, &full)
    }
}

fn next_open(source: &Source, name: &TopicPartition, full: &Path) -> Result<NextOpen> {
    Ok(told_by(&*source.snapshot(name, full, None)?, source, name))
}

/// What was seen of a partition, with the checkpoints of that moment: later ones may tell of records that came since.
fn told_by(log_snapshot: &LogSnapshot, source: &Source, name: &TopicPartition) -> NextOpen {
    let dir_state = &log_snapshot.dir_state;
    let checkpoints = dir_state.checkpoints(name);
    let segments = log_snapshot.shared.segments.load();
    let bases = segments.iter().map(|segment| segment.base_offset());
    let walked = bases.rev().find(|base| *base <= checkpoints.recovery_point).unwrap_or(0);
    NextOpen {
        is_compacted: log_snapshot.is_compacted,
        recovers_from: (dir_state.mode == Mode::Crashed).then_some(walked),
        log_end: Offset(log_snapshot.shared.offsets.log_end()),
        damaged: log_snapshot.shared.damaged_ranges(),
        synced: Some(checkpoints.recovery_point)
            .filter(|_| dir_state.hosted.is_none() && !(source.is_live)()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{AppendOptions, Config, Engine};
    use std::sync::Arc;

    #[test]
    fn what_the_directory_says_is_read_once_for_all_partitions_while_it_does_not_change() {
        let dir = tempfile::tempdir().unwrap();
        let engine = Engine::open(Config::new(dir.path())).unwrap();
        engine.create_topic("t", 3).unwrap();
        engine.close().unwrap();
        let mut next_opens = NextOpens::default();
        let mut look = |number: u32| {
            next_opens.of(&dir.path().join(format!("t-{number}"))).unwrap();
            next_opens.source.as_ref().unwrap().dir_state().unwrap()
        };
        let (first, second) = (look(0), look(1));
        assert!(Arc::ptr_eq(&first, &second));
        let engine = Engine::open(Config::new(dir.path())).unwrap();
        assert!(!Arc::ptr_eq(&first, &look(2)), "somebody has opened it");
        engine.close().unwrap();
    }

    #[test]
    fn records_that_came_after_the_look_are_not_missed() {
        let dir = tempfile::tempdir().unwrap();
        let append = || {
            let engine = Engine::open(Config::new(dir.path())).unwrap();
            let partition = engine.open_topic("t", 1).unwrap().remove(0);
            partition.append_records(["record"], AppendOptions::default()).unwrap();
            engine.close().unwrap();
        };
        append();
        let source = Source::on_disk(dir.path().to_owned()).unwrap();
        let name = TopicPartition::new("t", 0).unwrap();
        let log_snapshot = source.snapshot(&name, &dir.path().join("t-0"), None).unwrap();
        append();
        let found = told_by(&log_snapshot, &source, &name);
        assert_eq!((found.log_end, found.synced), (Offset(1), Some(1)));
    }
}
