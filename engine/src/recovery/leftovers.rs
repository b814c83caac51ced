//! Cleans up what a crash left half done: deletions, compactions, indexes without a log, and torn tails.

#![forbid(unsafe_code)]

use super::segments::{Loaded, Torn};
use super::{Opening, RecoveryReport, sync_dir, tail};
use crate::error::{Error, Result};
use crate::io::{Disk, EntryKind, FileRef, OpenMode};
use crate::planted::{Bug, planted};
use crate::segment::{Scanned, Scanner, names};
use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};

/// The segments of a partition's directory, by their base offsets.
pub(super) struct Listed {
    pub(super) bases: BTreeSet<i64>,
    /// Records are missing from these offsets up to the next segment: they have an index with entries and no log, or the marker that an
    /// earlier recovery left.
    pub(super) missing: BTreeSet<i64>,
    /// These have the marker of a recycled segment.
    pub(super) recycled: Vec<i64>,
}

/// Lists the segments. If `tidies` is set, it first finishes what a crash interrupted.
pub(super) fn list_segments(disk: &dyn Disk, dir: &Path, tidies: bool) -> Result<Listed> {
    let entries = disk.list(dir).map_err(|e| Error::io("list", dir, e))?;
    let mut names_here: BTreeSet<String> = entries
        .into_iter()
        .filter(|entry| entry.kind == EntryKind::File)
        .map(|entry| entry.name)
        .collect();
    if tidies {
        finish_renames(disk, dir, &mut names_here)?;
    }
    let bases: BTreeSet<i64> =
        names_here.iter().filter_map(|name| names::base_offset(name, names::LOG)).collect();
    let between = |base: &i64| {
        bases.first().is_some_and(|first| first < base)
            && bases.last().is_some_and(|last| base < last)
    };
    let mut missing = BTreeSet::new();
    for name in &names_here {
        let orphan = [names::INDEX, names::TIME_INDEX, names::TXN_INDEX]
            .iter()
            .filter_map(|suffix| names::base_offset(name, suffix))
            .find(|base| !bases.contains(base));
        let Some(base) = orphan.or(names::base_offset(name, names::LOST)) else { continue };
        if name.ends_with(names::LOST) && bases.last().is_some_and(|last| base < *last) {
            missing.insert(base);
        } else if between(&base) && disk.stat(&dir.join(name)).is_ok_and(|stat| stat.len > 0) {
            tracing::error!(dir = %dir.display(), base, "a segment file is missing");
            // Its index stays, as the only trace of it.
            missing.insert(base);
        } else if tidies {
            remove(disk, &dir.join(name))?;
        }
    }
    let recycled = names_here.iter().filter_map(|name| names::base_offset(name, names::RECYCLED));
    Ok(Listed { recycled: recycled.collect(), bases, missing })
}

/// Deletions and clean-ups that were under way: Kafka's `LogLoader.load`, steps 1 and 2.
fn finish_renames(disk: &dyn Disk, dir: &Path, names_here: &mut BTreeSet<String>) -> Result<()> {
    for name in with(names_here, names::DELETED) {
        names_here.remove(&name);
        match aborted_wanted(&name, names_here) {
            Some(wanted) => {
                void_aborted(disk, dir, &name, &wanted)?;
                names_here.insert(wanted);
            }
            None => remove(disk, &dir.join(&name))?,
        }
    }
    let logs = drop_unfinished(disk, dir, names_here)?;
    finish_swaps(disk, dir, names_here, &logs)
}

/// Names with this ending.
fn with(names_here: &BTreeSet<String>, suffix: &str) -> Vec<String> {
    names_here.iter().filter(|name| name.ends_with(suffix)).cloned().collect()
}

/// The base offset of a log that is to take the place of others.
fn swap_base(name: &str) -> Option<i64> {
    names::base_offset(name.strip_suffix(names::SWAP)?, names::LOG)
}

/// Removes the output of an unfinished compaction, whose sources are still intact. Returns the base offsets of finished logs.
fn drop_unfinished(
    disk: &dyn Disk,
    dir: &Path,
    names_here: &mut BTreeSet<String>,
) -> Result<Vec<i64>> {
    let cleaned: Vec<i64> = with(names_here, names::CLEANED)
        .iter()
        .filter_map(|n| names::base_offset(n.strip_suffix(names::CLEANED)?, names::LOG))
        .collect();
    let base_of = |name: &str| name.get(..20).and_then(|digits| digits.parse::<i64>().ok());
    let logs: Vec<i64> =
        with(names_here, names::SWAP).iter().filter_map(|n| swap_base(n)).collect();
    let mut undone = false;
    for name in with(names_here, names::SWAP) {
        let base = base_of(&name);
        // Or indexes whose log is not beside them: it has its name already, and they are built anew; or it never
        // got this far.
        let unfinished = cleaned.iter().min().is_some_and(|smallest| base >= Some(*smallest));
        if unfinished || !base.is_some_and(|base| logs.contains(&base)) {
            remove(disk, &dir.join(&name))?;
            names_here.remove(&name);
            undone = true;
        }
    }
    if undone {
        // Before what shows that it was not finished.
        sync_dir(disk, dir)?;
    }
    for name in with(names_here, names::CLEANED) {
        remove(disk, &dir.join(&name))?;
        names_here.remove(&name);
    }
    Ok(logs)
}

/// Lets finished segments take the place of their sources.
fn finish_swaps(
    disk: &dyn Disk,
    dir: &Path,
    names_here: &mut BTreeSet<String>,
    logs: &[i64],
) -> Result<()> {
    let swaps = with(names_here, names::SWAP);
    if let Some(min) = swaps.iter().filter_map(|n| swap_base(n)).min() {
        let max = swap_end(disk, dir, &swaps)?;
        let replaced: Vec<String> = names_here
            .iter()
            .filter(|name| {
                let base = [names::LOG, names::INDEX, names::TIME_INDEX, names::TXN_INDEX]
                    .iter()
                    .find_map(|suffix| names::base_offset(name, suffix));
                base.is_some_and(|base| (min..max).contains(&base) || logs.contains(&base))
            })
            .cloned()
            .collect();
        // After a kill these names may be in the page cache only, and the sources on disk: a power cut now must
        // not find neither.
        if !planted(Bug::RestartBelievesNames) {
            sync_dir(disk, dir)?;
        }
        for name in replaced {
            remove(disk, &dir.join(&name))?;
            names_here.remove(&name);
        }
        // A power cut must not bring a source back beside what replaces it.
        sync_dir(disk, dir)?;
    }
    let any = !swaps.is_empty();
    for name in swaps {
        let Some(plain) = name.strip_suffix(names::SWAP) else { continue };
        disk.rename(&dir.join(&name), &dir.join(plain))
            .map_err(|e| Error::io("rename", dir.join(&name), e))?;
        names_here.remove(&name);
        names_here.insert(plain.to_owned());
    }
    if any { sync_dir(disk, dir) } else { Ok(()) }
}

/// The name that a transaction index had whose deletion a crash undid for its log, and not for itself.
fn aborted_wanted(name: &str, names_here: &BTreeSet<String>) -> Option<String> {
    let wanted = name.strip_suffix(names::DELETED)?;
    let digits = wanted.strip_suffix(names::TXN_INDEX)?;
    let has_log = names_here.contains(&format!("{digits}{}", names::LOG));
    (has_log && !names_here.contains(wanted)).then(|| wanted.to_owned())
}

/// Gives a transaction index its name back as a file that is not sound, which is made anew from the log:
/// what it held may be of an earlier segment that began where this one does.
fn void_aborted(disk: &dyn Disk, dir: &Path, name: &str, wanted: &str) -> Result<()> {
    let path = dir.join(name);
    let file = disk.open(&path, OpenMode::ReadWrite).map_err(|e| Error::io("open", &path, e))?;
    file.set_len(1).map_err(|e| Error::io("cut", &path, e))?;
    file.sync_data().map_err(|e| Error::io("sync", &path, e))?;
    disk.rename(&path, &dir.join(wanted)).map_err(|e| Error::io("rename", &path, e))?;
    disk.sync_dir(dir).map_err(|e| Error::io("sync", dir, e))
}

/// One past the last offset in any swapped-in log.
fn swap_end(disk: &dyn Disk, dir: &Path, swaps: &[String]) -> Result<i64> {
    let mut end = 0;
    for name in swaps {
        let log = name.strip_suffix(names::SWAP).unwrap_or_default();
        let Some(base) = names::base_offset(log, names::LOG) else { continue };
        let path = dir.join(name);
        let file = disk.open(&path, OpenMode::Read).map_err(|e| Error::io("open", &path, e))?;
        let len = file.len().map_err(|e| Error::io("stat", &path, e))?;
        let mut scanner = Scanner::new(file, base, 0, base, len);
        let read = |e| Error::io("read", &path, e);
        while let Scanned::Batch { .. } | Scanned::Damage { .. } = scanner.step().map_err(read)? {}
        end = end.max(scanner.next_offset());
    }
    Ok(end)
}

fn remove_segment(disk: &dyn Disk, dir: &Path, base: i64) -> Result<()> {
    for suffix in names::SEGMENT_SUFFIXES {
        remove(disk, &names::path(dir, base, suffix))?;
    }
    Ok(())
}

pub(super) fn remove(disk: &dyn Disk, path: &Path) -> Result<()> {
    match disk.remove_file(path) {
        Err(e) if e.kind() != io::ErrorKind::NotFound => Err(Error::io("remove", path, e)),
        _ => Ok(()),
    }
}

/// The files alone do not tell a loss from the gaps that compaction leaves: a later open must know.
pub(super) fn leave_trace(opening: &Opening<'_>, from: i64) -> Result<()> {
    let path = names::path(&opening.dir, from, names::LOST);
    let disk = opening.open_files.disk();
    let file =
        disk.open(&path, OpenMode::CreateOrTruncate).map_err(|e| Error::io("create", &path, e))?;
    file.sync_data().map_err(|e| Error::io("sync", &path, e))
}

/// Truncates the torn write behind the last intact batch. Bytes that may be more than a torn write are saved in a file of their own.
pub(super) fn cut_torn_tail(
    disk: &dyn Disk,
    last: &mut Loaded,
    report: &mut RecoveryReport,
) -> Result<()> {
    report_torn(last, report);
    let Some(Torn { position, is_kept, .. }) = last.torn.take() else { return Ok(()) };
    if is_kept {
        keep_from(disk, last.segment.path(), position)?;
    }
    cut(disk, last.segment.path(), position)
}

/// Copies the bytes of a segment file from `position` on to a file beside it, unless they are zeros.
pub(super) fn keep_from(disk: &dyn Disk, path: &Path, position: u64) -> Result<()> {
    let read = |e| Error::io("read", path, e);
    let file = disk.open(path, OpenMode::Read).map_err(read)?;
    let end = file.len().map_err(read)?;
    if !tail::has_content(&file, position, end).map_err(read)? {
        return Ok(());
    }
    let kept = name_to_keep(disk, path, position);
    let copied = copy_to(disk, &file, position..end, &kept);
    if copied.is_err() {
        let _ = disk.remove_file(&kept);
    }
    copied.map_err(|e| Error::io("keep bytes in", &kept, e))?;
    let dir = path.parent().unwrap_or(Path::new("."));
    disk.sync_dir(dir).map_err(|e| Error::io("sync", dir, e))?;
    let (from, to) = (path.display(), kept.display());
    tracing::warn!(%from, position, %to, "truncating bytes that are no record batch; a copy of them is kept");
    Ok(())
}

fn copy_to(
    disk: &dyn Disk,
    file: &FileRef,
    bytes: std::ops::Range<u64>,
    to: &Path,
) -> io::Result<()> {
    let copy = disk.open(to, OpenMode::CreateNew)?;
    copy.copy_range(file.as_ref(), bytes.start, 0, bytes.end - bytes.start)?;
    copy.sync_data()
}

/// `<base>.log.<position>.cut`, or with a number before the end if there is such a file.
fn name_to_keep(disk: &dyn Disk, path: &Path, position: u64) -> PathBuf {
    let name = |number: u32| {
        let mut name = path.as_os_str().to_owned();
        name.push(match number {
            1 => format!(".{position}{}", names::CUT),
            _ => format!(".{position}.{number}{}", names::CUT),
        });
        PathBuf::from(name)
    };
    let is_free = |path: &PathBuf| disk.stat(path).is_err();
    (1..u32::MAX).map(name).find(is_free).unwrap_or_else(|| name(u32::MAX))
}

/// Takes a segment out of the log that no longer has a place in it. Only what a crash of this engine leaves is removed;
/// else the records are kept under another name.
pub(super) fn drop_segment(disk: &dyn Disk, opening: &Opening<'_>, base: i64) -> Result<()> {
    let path = names::path(&opening.dir, base, names::LOG);
    let is_ours = opening.ours && !opening.mode.is_closed();
    if !is_ours && disk.stat(&path).is_ok_and(|stat| stat.len > 0) {
        let kept = name_to_keep(disk, &path, 0);
        disk.rename(&path, &kept).map_err(|e| Error::io("rename", &path, e))?;
        let to = kept.display();
        tracing::warn!(partition = %opening.name, base, %to, "a segment outside of the log is kept");
    }
    remove_segment(disk, &opening.dir, base)
}

pub(super) fn cut(disk: &dyn Disk, path: &Path, length: u64) -> Result<()> {
    let file = disk.open(path, OpenMode::ReadWrite).map_err(|e| Error::io("open", path, e))?;
    file.set_len(length).map_err(|e| Error::io("cut", path, e))?;
    file.sync_data().map_err(|e| Error::io("sync", path, e))
}

fn report_torn(last: &Loaded, report: &mut RecoveryReport) {
    let Some(Torn { position, fault, .. }) = &last.torn else { return };
    let path = last.segment.path().to_owned();
    tracing::warn!(segment = %path.display(), position, %fault, "torn tail left out");
    report.torn_tail = Some((path, *position, fault.clone()));
}
