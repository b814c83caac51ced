//! Reads the groups of a directory, also while another process writes.

#![forbid(unsafe_code)]

use super::{Lowered, Places, bring_in_line, groups};
use crate::clock::Now;
use crate::coordinator::partition_of;
use crate::groups::load::replay;
use crate::groups::table::Table;
use crate::internal::OFFSETS;
use loglane::format::Batches;
use loglane::{Error, FetchOptions, Handover, Offset, PartitionView, Result, TopicPartition, View};
use loglane_protocol::StrBytes;
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

const READ_BYTES: u64 = 1 << 20;
/// Where the engine keeps what it knows of truncations.
const STATE_FILE: &str = "loglane-state";

/// The groups of a directory, as they were at the last look.
pub struct GroupsView {
    dir: PathBuf,
    /// Only the partition of this group is read.
    group: Option<String>,
    view: View,
    read: BTreeMap<TopicPartition, Read>,
    /// All partitions of the directory.
    there: BTreeSet<TopicPartition>,
    handover: Handover,
    stamp: Stamp,
    /// What cannot be read of the states of share partitions.
    share_damage: Vec<String>,
}

/// Tells one state of the engine's file of truncations from another.
type Stamp = Option<(u64, i64, i64, u64)>;

fn stamp(dir: &Path) -> Stamp {
    let file = dir.join(STATE_FILE).metadata().ok()?;
    Some((file.ino(), file.mtime(), file.mtime_nsec(), file.size()))
}

/// What was read of a partition of `__consumer_offsets`.
#[derive(Default)]
struct Read {
    next: Offset,
    table: Table,
    damage: Option<String>,
}

impl GroupsView {
    /// Reads the groups of a directory, or one of them.
    ///
    /// # Errors
    /// As [`View::open`].
    pub fn open(dir: &Path, group: Option<&str>) -> Result<GroupsView> {
        let (view, there) = open_view(dir, group)?;
        let (dir, group) = (dir.to_owned(), group.map(str::to_owned));
        let (read, handover) = (BTreeMap::new(), Handover::default());
        let mut view = GroupsView {
            dir,
            group,
            view,
            read,
            there,
            handover,
            stamp: None,
            share_damage: Vec::new(),
        };
        view.read()?;
        Ok(view)
    }

    /// Takes in what was committed since the last look.
    ///
    /// # Errors
    /// As [`View::refresh`].
    pub fn refresh(&mut self) -> Result<()> {
        let refreshed = match self.has_grown() {
            true => Err(Error::NotFound { what: OFFSETS.into() }),
            false => self.view.refresh(),
        };
        match refreshed {
            // The topic was not there or not complete, or is another one now.
            Err(Error::NotFound { .. }) => {
                (self.view, self.there) = open_view(&self.dir, self.group.as_deref())?;
                self.read.clear();
            }
            refreshed => refreshed?,
        }
        self.read()
    }

    /// All groups that were read, and those among them that a truncation concerns.
    #[must_use]
    pub fn groups(&self) -> (BTreeMap<String, Places>, Vec<Lowered>) {
        let mut groups = groups(self.tables());
        let lowered = bring_in_line(&mut groups, &self.handover);
        // A group that only had places in topics that are deleted is gone.
        groups.retain(|id, places| {
            places.retain(|name, _| self.there.contains(name));
            let id = StrBytes::from_string(id.clone());
            let has_record = |table: &Table| {
                table.groups.get(&id).is_some_and(|group| group.is_stored || !group.is_classic())
            };
            !places.is_empty() || self.tables().any(has_record)
        });
        (groups, lowered)
    }

    /// How often a partition was truncated or reset, and the lowest end that it had since groups were lowered.
    #[must_use]
    pub fn truncated(&self, partition: &TopicPartition) -> (i32, Offset) {
        self.handover.cuts.get(partition).map_or((0, Offset(0)), |cut| (cut.count, cut.end))
    }

    /// False if nothing was truncated since the last look.
    #[must_use]
    pub fn may_be_truncated(&self) -> bool {
        stamp(&self.dir) != self.stamp
    }

    /// What cannot be read. Groups may have committed later places there.
    pub fn damage(&self) -> impl Iterator<Item = &str> {
        let of_offsets = self.read.values().filter_map(|read| read.damage.as_deref());
        of_offsets.chain(self.share_damage.iter().map(String::as_str))
    }

    pub(super) fn note_damage(&mut self, error: &Error) {
        self.share_damage.push(error.to_string());
    }

    pub(super) fn dir(&self) -> &Path {
        &self.dir
    }

    pub(super) fn tables(&self) -> impl Iterator<Item = &Table> {
        self.read.values().map(|read| &read.table)
    }

    /// Whether the directory has this partition.
    pub(super) fn has(&self, partition: &TopicPartition) -> bool {
        self.there.contains(partition)
    }

    /// The offset to which a partition was truncated, if the groups were not lowered yet.
    pub(super) fn new_end(&self, partition: &TopicPartition) -> Option<Offset> {
        self.handover.cuts.get(partition).filter(|cut| !cut.is_handed_over).map(|cut| cut.end)
    }

    /// Partitions of a new topic come one after the other, and their number says which one has a group.
    fn has_grown(&self) -> bool {
        self.dir.join(format!("{OFFSETS}-{}", count(&self.there))).exists()
    }

    fn read(&mut self) -> Result<()> {
        for (name, partition) in self.view.partitions() {
            self.read.entry(name.clone()).or_default().catch_up(partition)?;
        }
        // First the stamp: what is written after it is seen the next time.
        self.stamp = stamp(&self.dir);
        self.handover = self.view.handover()?;
        Ok(())
    }
}

/// Looks at the topic of offsets, or at the partition of it that has a group; and which partitions the directory has.
fn open_view(dir: &Path, group: Option<&str>) -> Result<(View, BTreeSet<TopicPartition>)> {
    let there = RefCell::new(BTreeSet::new());
    View::open_only(dir, |name| {
        there.borrow_mut().insert(name.clone());
        false
    })?;
    let there = there.into_inner();
    let count = i32::try_from(count(&there)).unwrap_or(i32::MAX);
    let partition = group.map(|group| partition_of(group, count).unsigned_abs());
    let is_wanted = |name: &TopicPartition| {
        name.topic() == OFFSETS && partition.is_none_or(|partition| partition == name.partition())
    };
    Ok((View::open_only(dir, is_wanted)?, there))
}

/// How many partitions the topic of offsets has.
fn count(there: &BTreeSet<TopicPartition>) -> u32 {
    let of_offsets = there.iter().filter(|name| name.topic() == OFFSETS);
    of_offsets.map(|name| name.partition() + 1).max().unwrap_or(0)
}

impl Read {
    fn catch_up(&mut self, partition: &PartitionView) -> Result<()> {
        let options = FetchOptions { max_bytes: READ_BYTES, ..FetchOptions::default() };
        self.next = self.next.max(partition.log_start_offset());
        while self.next < partition.log_end_offset() {
            let before = self.next;
            match partition.fetch(self.next, &options) {
                Ok(lease) => {
                    let bytes = lease.to_vec()?;
                    self.take(&bytes, before);
                    self.next = lease.next_offset().max(self.next);
                }
                Err(error @ Error::Damaged { next_offset, .. }) => {
                    self.damage = Some(error.to_string());
                    self.next = next_offset.max(self.next);
                }
                // Compaction was faster.
                Err(Error::OffsetOutOfRange { log_start, .. }) if log_start > before => {
                    self.next = log_start;
                }
                Err(error) => return Err(error),
            }
            if self.next <= before {
                break;
            }
        }
        Ok(())
    }

    fn take(&mut self, bytes: &[u8], from: Offset) {
        for batch in Batches::new(bytes) {
            let replayed = batch.map_err(|(_, fault)| fault).and_then(|(_, batch)| {
                // The first may begin before the offset that was asked for.
                match batch.header().next_offset() > from.0 {
                    true => replay(&mut self.table, &batch, false, Now::default()),
                    false => Ok(()),
                }
            });
            if let Err(fault) = replayed {
                self.damage = Some(format!("from offset {from} on: {fault}"));
                return;
            }
        }
    }
}
