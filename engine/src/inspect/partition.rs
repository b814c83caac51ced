//! All files of one partition, while its writer may be at work.
//!
//! What looks like damage is looked at again, since a file may be half written, or replaced under its name.
//! After a crash the next open mends more than meets the eye, from journals for example: what it would find
//! tells which findings are damage ([`NextOpens`]).

#![forbid(unsafe_code)]

use super::segment::{self, Expected, Walked};
use super::verify::{Finding, NEXT_OPEN, PartitionFindings, RESTORE, Severity, State};
use super::{
    aborted_transactions, base_offset_of, disk_of, leader_epochs, producer_snapshot, topic_id,
};
use crate::error::{Error, Result};
use crate::io::{Clock, DirLock, Disk, FileId, SystemClock};
use crate::log::intent;
use crate::offset::{LeaderEpoch, Offset};
use crate::segment::{DamagedRange, names};
use crate::view::{NextOpen, NextOpens};
use std::cell::RefCell;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// Looks at a file that never looks the same twice.
const LOOKS: u32 = 100;
/// Between two looks.
const PAUSE: Duration = Duration::from_millis(5);
/// Looks in a row at the same bytes, after which a writer that lives is not believed to be writing them.
const SETTLED: u32 = 60;

const RESTORE_TEXT: &str = "restore it, or remove it: batches have the epochs too";
const RESTORE_ID: &str = "restore the file: Kafka gives a topic without an id away as stray";
const REMOVE: &str = "remove the file while the log is closed: it is made from the log";

/// The check of one partition.
pub(super) struct Check<'a> {
    dir: &'a Path,
    disk: Arc<dyn Disk>,
    state: State,
    epochs: Vec<(LeaderEpoch, Offset)>,
    found: PartitionFindings,
    /// Offsets that no segment has, with the base of the segment before them.
    gaps: Vec<(i64, i64, i64)>,
    /// Something in it shows that it was compacted, here or where it was copied from.
    is_sparse: bool,
    listed: RefCell<Option<Listed>>,
}

/// The names of the files, as they were listed last.
struct Listed {
    names: Rc<Vec<String>>,
    /// When a name was last added or removed; `None` if that was just before, and another one may get the same time.
    changed: Option<SystemTime>,
}

/// File systems note the time of a change by seconds, some by two of them.
const TICK: Duration = Duration::from_secs(2);

/// How a look at a segment went.
enum Look {
    Done(Walked),
    /// Another file has its name now, or none has, or the segments after it are gone.
    Replaced,
    Stopped,
}

impl<'a> Check<'a> {
    pub(super) fn new(dir: &'a Path, state: State) -> Result<Check<'a>> {
        let disk = disk_of(&dir.join("x"))?;
        let (found, epochs, gaps) = (PartitionFindings::default(), Vec::new(), Vec::new());
        let listed = RefCell::default();
        Ok(Check { dir, disk, state, epochs, found, gaps, is_sparse: false, listed })
    }

    pub(super) fn run(
        mut self,
        next_opens: &mut NextOpens,
        progress: &mut dyn FnMut(u64) -> bool,
    ) -> Result<PartitionFindings> {
        let dir = self.dir;
        self.epochs = self.parsed(RESTORE_TEXT, || leader_epochs(dir))?.unwrap_or_default();
        self.parsed(RESTORE_ID, || topic_id(dir))?;
        for name in self.names()?.iter() {
            let path = dir.join(name);
            if name.ends_with(names::SNAPSHOT) {
                self.parsed(REMOVE, || producer_snapshot(&path))?;
            } else if name.ends_with(names::TXN_INDEX) {
                self.parsed(REMOVE, || aborted_transactions(&path))?;
            }
        }
        if let Some((last, end)) = self.segments(progress)? {
            self.conclude(next_opens, last, end);
        }
        Ok(self.found)
    }

    /// The names of the files now. They are listed again only if one was added or removed since the last time: this is asked
    /// for each segment, and a partition may have thousands.
    fn names(&self) -> Result<Rc<Vec<String>>> {
        let failed = |e| Error::io("list", self.dir, e);
        let changed = self.disk.stat(self.dir).map_err(failed)?.modified;
        let mut listed = self.listed.borrow_mut();
        if let Some(listed) = listed.as_ref().filter(|listed| listed.changed == Some(changed)) {
            return Ok(Rc::clone(&listed.names));
        }
        let entries = self.disk.list(self.dir).map_err(failed)?;
        let mut names: Vec<String> = entries.into_iter().map(|entry| entry.name).collect();
        names.sort();
        let names = Rc::new(names);
        let now =
            UNIX_EPOCH + Duration::from_millis(SystemClock::default().now_ms().unsigned_abs());
        let is_settled =
            !self.writer_is_live() || now.duration_since(changed).is_ok_and(|age| age > TICK);
        *listed = Some(Listed { names: Rc::clone(&names), changed: is_settled.then_some(changed) });
        Ok(names)
    }

    fn bases(&self) -> Result<Vec<i64>> {
        let names = self.names()?;
        Ok(names.iter().filter_map(|name| names::base_offset(name, names::LOG)).collect())
    }

    /// Reads a small file. One that does not parse twice in the same way is a finding; one that was deleted
    /// since it was listed is none.
    fn parsed<T>(
        &mut self,
        advice: &'static str,
        read: impl Fn() -> Result<T>,
    ) -> Result<Option<T>> {
        let (mut before, mut same) = (None, 0);
        for _ in 0..LOOKS {
            match read() {
                Err(Error::Format { path, reason }) if before.as_ref() == Some(&reason) => {
                    same += 1;
                    if same >= SETTLED || !(self.state == State::InUse || self.writer_is_live()) {
                        self.add(path, None, reason, advice);
                        return Ok(None);
                    }
                }
                Err(Error::Format { reason, .. }) => (before, same) = (Some(reason), 0),
                Err(Error::NotFound { .. }) => return Ok(None),
                read => return read.map(Some),
            }
            std::thread::sleep(PAUSE);
        }
        Ok(None)
    }

    fn add(
        &mut self,
        path: PathBuf,
        offsets: Option<(i64, i64)>,
        what: String,
        advice: &'static str,
    ) {
        let offsets = offsets.map(|(from, to)| (Offset(from), Offset(to)));
        let (severity, position) = (Severity::Damage, None);
        self.found.findings.push(Finding { severity, path, position, offsets, what, advice });
    }

    /// Walks all segments; gives the base of the last one and where it ends, or `None` if `progress` said stop.
    fn segments(&mut self, progress: &mut dyn FnMut(u64) -> bool) -> Result<Option<(i64, i64)>> {
        let mut bases = self.bases()?;
        let (mut number, mut before) = (0, None);
        while let Some(base) = bases.get(number).copied() {
            let next = bases.get(number + 1).copied();
            match self.segment(base, next, progress)? {
                Look::Stopped => return Ok(None),
                Look::Replaced => {
                    // Retention took it, or compaction put another in its place, perhaps with others.
                    bases = self.bases()?;
                    number = bases.partition_point(|other| *other <= base).saturating_sub(1);
                    before = None;
                }
                Look::Done(walked) => {
                    let gap = before.filter(|(_, end)| *end < base);
                    if let Some((earlier, end)) = gap {
                        let now = self.bases()?;
                        let is_between = now.iter().any(|o| (earlier + 1..base).contains(o));
                        let end = match is_between {
                            true => None,
                            false => self.end_before(base, (earlier, end), progress)?,
                        };
                        let Some(end) = end else {
                            // The list of names was read while some of them changed.
                            (bases, before) = (self.bases()?, None);
                            number = bases.partition_point(|other| *other <= earlier);
                            continue;
                        };
                        if end < base {
                            self.gaps.push((earlier, end, base));
                        }
                    }
                    self.is_sparse |= walked.is_sparse;
                    before = Some((base, walked.end));
                    self.take(walked.found);
                    number += 1;
                }
            }
        }
        Ok(Some(before.unwrap_or_default()))
    }

    /// Where a segment ends that was read before the one at `base`. Beside a writer the log may have been cut there, and may have grown
    /// up to the same offset again: this is its end while the other one is there. `None` if that one is new or gone.
    fn end_before(
        &self,
        base: i64,
        (earlier, end): (i64, i64),
        progress: &mut dyn FnMut(u64) -> bool,
    ) -> Result<Option<i64>> {
        if self.state != State::InUse && !self.writer_is_live() {
            return Ok(Some(end));
        }
        let id = self.log_id(base)?;
        let Look::Done(again) = self.segment(earlier, Some(base), progress)? else {
            return Ok(None);
        };
        let is_same = id.is_some() && self.log_id(base)? == id;
        Ok(is_same.then_some(again.end))
    }

    fn take(&mut self, found: PartitionFindings) {
        let sum = &mut self.found;
        sum.segments += found.segments;
        sum.batches += found.batches;
        sum.records += found.records;
        sum.bytes += found.bytes;
        sum.index_entries += found.index_entries;
        sum.findings.extend(found.findings);
    }

    /// Walks one segment until it is whole, or damaged in the same way twice.
    fn segment(
        &self,
        base: i64,
        next_base: Option<i64>,
        progress: &mut dyn FnMut(u64) -> bool,
    ) -> Result<Look> {
        let mut before: Option<Vec<Finding>> = None;
        for number in 0.. {
            let id = self.log_id(base)?;
            let in_use = self.state == State::InUse || self.writer_is_live();
            let expected = Expected {
                dir: self.dir,
                base,
                next_base,
                may_lag: in_use && next_base.is_none(),
                epochs: if in_use { &[] } else { &self.epochs },
            };
            let walked = match segment::walk(expected, progress) {
                Err(Error::NotFound { .. }) => return Ok(Look::Replaced),
                // A file that was cut while it was read.
                Err(Error::Io { source, .. })
                    if source.kind() == ErrorKind::UnexpectedEof && number < LOOKS =>
                {
                    continue;
                }
                walked => walked?,
            };
            let Some(mut walked) = walked else { return Ok(Look::Stopped) };
            if !walked.found.findings.is_empty()
                && (self.is_mended_next()? || self.is_going(base)?)
            {
                let indexes = walked.found.findings.iter_mut().filter(|f| f.offsets.is_none());
                indexes.for_each(|found| {
                    (found.severity, found.advice) = (Severity::Note, NEXT_OPEN);
                });
            }
            let is_damage = |finding: &&Finding| finding.severity == Severity::Damage;
            let damage: Vec<Finding> =
                walked.found.findings.iter().filter(is_damage).cloned().collect();
            if !damage.is_empty() && (id.is_none() || self.log_id(base)? != id) {
                return Ok(Look::Replaced);
            }
            // After a truncation it may be the active segment, which may end in reserved space.
            let is_last = || Ok::<_, Error>(self.bases()?.last() == Some(&base));
            if !damage.is_empty() && in_use && next_base.is_some() && is_last()? {
                return Ok(Look::Replaced);
            }
            if damage.is_empty() || before.as_ref() == Some(&damage) || number >= LOOKS {
                return Ok(Look::Done(walked));
            }
            before = Some(damage);
            std::thread::sleep(PAUSE);
        }
        Ok(Look::Replaced)
    }

    /// True while index files need not agree with their log: a compacted segment takes the place of others, whose
    /// indexes go first, or a truncation cuts the log before them. After a crash the next open ends either.
    fn is_mended_next(&self) -> Result<bool> {
        let swaps = self.names()?.iter().any(|name| name.ends_with(names::SWAP));
        Ok(swaps || matches!(intent::read(self.disk.as_ref(), self.dir)?, intent::Found::Intent(_)))
    }

    /// True while a segment is being deleted: its index files are renamed before its log.
    fn is_going(&self, base: i64) -> Result<bool> {
        let (index, names) = (format!("{base:020}{}", names::INDEX), self.names()?);
        let is_renamed = |name: &String| name.starts_with(&index) && name.ends_with(names::DELETED);
        Ok(!names.contains(&index) && names.iter().any(is_renamed))
    }

    /// Which file the log of a segment is; `None` if it is gone.
    fn log_id(&self, base: i64) -> Result<Option<Option<FileId>>> {
        let path = names::path(self.dir, base, names::LOG);
        match self.disk.file_id(&path) {
            Ok(id) => Ok(Some(id)),
            Err(e) if e.kind() == ErrorKind::NotFound => Ok(None),
            Err(e) => Err(Error::io("look at", path, e)),
        }
    }

    fn writer_is_live(&self) -> bool {
        let lock = self.dir.parent().map(|dir| dir.join(crate::engine::LOCK_FILE));
        lock.is_some_and(|lock| DirLock::is_held(&lock).unwrap_or(false))
    }

    /// Judges what was found by what the next open would find.
    fn conclude(&mut self, next_opens: &mut NextOpens, last: i64, end: i64) {
        // A folder on its own has nothing around it that would tell more.
        let next = next_opens.of(self.dir).ok();
        let is_compacted = self.is_sparse || next.as_ref().is_some_and(|next| next.is_compacted);
        for (base, from, to) in std::mem::take(&mut self.gaps) {
            let path = names::path(self.dir, to, names::LOG);
            // A segment ends where its offsets would not fit 31 bits.
            if is_compacted || to - base > i64::from(i32::MAX) {
                let (severity, offsets) = (Severity::Note, Some((Offset(from), Offset(to))));
                let what = "offsets before this segment are in none".to_owned();
                let advice = "nothing: the log was compacted, or its offsets are far apart";
                let position = None;
                let finding = Finding { severity, path, position, offsets, what, advice };
                self.found.findings.push(finding);
            } else {
                let what = "a segment before this one is missing".to_owned();
                self.add(path, Some((from, to)), what, RESTORE);
            }
        }
        let Some(next) = next else { return };
        self.found.findings.iter_mut().filter(|found| next.mends(found)).for_each(|found| {
            (found.severity, found.advice) = (Severity::Note, NEXT_OPEN);
        });
        if let Some(synced) = next.synced.filter(|synced| end < *synced) {
            let what = format!(
                "the log ends at {end}, and recovery-point-offset-checkpoint says that it was on \
                 disk up to {synced}"
            );
            let path = names::path(self.dir, last, names::LOG);
            self.add(path, Some((end, synced)), what, RESTORE);
        }
        for damage in next.damaged {
            let (from, to) = (damage.offset, damage.next_offset);
            let told = |found: &Finding| {
                found.severity == Severity::Damage
                    && found.offsets.is_some_and(|(a, b)| a < to && from < b || a == from)
            };
            if !self.found.findings.iter().any(told) {
                let what = match damage.length {
                    0 => "records that were on disk are missing".to_owned(),
                    _ => damage.fault.to_string(),
                };
                self.add(damage.path, Some((from.0, to.0)), what, RESTORE);
            }
        }
    }
}

impl NextOpen {
    /// True if the next open has what looks damaged whole, from journals or from the log.
    fn mends(&self, found: &Finding) -> bool {
        let (Some(from), Some(base)) = (self.recovers_from, base_offset_of(&found.path)) else {
            return false;
        };
        if found.severity != Severity::Damage || base < from {
            return false;
        }
        let Some((start, end)) = found.offsets else {
            // Indexes and snapshots are made from the log.
            return true;
        };
        let is_lost = |d: &DamagedRange| d.offset < end.max(start.plus(1)) && start < d.next_offset;
        start < self.log_end && !self.damaged.iter().any(is_lost)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_are_listed_again_only_when_a_name_has_changed() {
        let dir = tempfile::tempdir().unwrap();
        let check = Check::new(dir.path(), State::Clean).unwrap();
        let empty = check.names().unwrap();
        assert!(Rc::ptr_eq(&empty, &check.names().unwrap()));
        std::fs::write(dir.path().join("name"), "").unwrap();
        // The file system may give both changes one time.
        let later = std::fs::metadata(dir.path()).unwrap().modified().unwrap() + TICK;
        std::fs::File::open(dir.path()).unwrap().set_modified(later).unwrap();
        assert_eq!(*check.names().unwrap(), ["name"]);
    }
}
