//! The partitions of a directory, each opened when it is first touched.
//!
//! An open of the directory looks at names only. A partition is recovered on the thread that asks for
//! it first, under a lock of its own: others are served meanwhile.

#![forbid(unsafe_code)]

use crate::compaction::CompactionTarget;
use crate::error::{Error, Result};
use crate::memory;
use crate::partition::Partition;
use crate::recovery::{Checkpoints, RecoveryReport};
use crate::snapshot::LogBounds;
use crate::sync::{Mutex, RwLock};
use crate::topic::TopicPartition;
use std::collections::BTreeMap;
use std::ops::Bound;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

/// A partition's place in its directory.
pub(crate) struct Entry {
    pub(crate) name: TopicPartition,
    pub(crate) dir: PathBuf,
    /// What the checkpoint files said when the directory was opened.
    found: Mutex<Checkpoints>,
    open: OnceLock<Opened>,
    /// Nothing is left to do before others may have it.
    ready: AtomicBool,
    /// Held while it is opened.
    opening: Mutex<()>,
}

struct Opened {
    /// For ever: hosts have handles on it, also while it is parked.
    partition: Partition,
    /// What opening it found, the first time and after it was parked; most often nothing.
    report: Mutex<Option<Box<RecoveryReport>>>,
    /// Where the log ended then; syncs up to here make the journals it came from unneeded.
    log_end: i64,
}

impl Entry {
    pub(crate) fn new(name: TopicPartition, dir: PathBuf, checkpoints: Checkpoints) -> Entry {
        let found = Mutex::new(checkpoints);
        let (open, ready) = (OnceLock::new(), AtomicBool::new(false));
        Entry { name, dir, found, open, ready, opening: Mutex::default() }
    }

    /// Bytes of memory of its place, with the name that it is found by.
    fn memory_bytes(&self) -> u64 {
        memory::arc::<Entry>() + 2 * memory::name(&self.name) + memory::path(&self.dir)
    }

    /// The partition. `open` makes it on the first call. Nobody gets it before `finish` succeeded, which the next
    /// call tries again.
    pub(crate) fn partition(
        &self,
        open: impl FnOnce(&Entry) -> Result<(Partition, RecoveryReport)>,
        finish: impl FnOnce(&Partition) -> Result<()>,
    ) -> Result<Partition> {
        if let Some(partition) = self.ready() {
            return Ok(partition.clone());
        }
        let _opening = self.opening.lock();
        if let Some(partition) = self.ready() {
            return Ok(partition.clone());
        }
        let partition = match self.touched() {
            Some(partition) => partition.clone(),
            None => {
                let (partition, report) = open(self)?;
                let log_end = partition.log_end_offset().0;
                let report = Mutex::new(boxed(report));
                let opened = Opened { partition: partition.clone(), report, log_end };
                // Nobody else sets it while the lock is held.
                let _ = self.open.set(opened);
                partition
            }
        };
        finish(&partition)?;
        self.ready.store(true, Ordering::Release);
        Ok(partition)
    }

    /// The partition, if nothing is left to do before others may have it.
    pub(crate) fn ready(&self) -> Option<&Partition> {
        self.touched().filter(|_| self.ready.load(Ordering::Acquire))
    }

    /// The partition, if it was ever opened; it may be parked.
    pub(crate) fn touched(&self) -> Option<&Partition> {
        self.open.get().map(|opened| &opened.partition)
    }

    /// Its offsets, for a snapshot. `None` if it was never opened, or has failed.
    pub(crate) fn bounds(&self) -> Option<LogBounds> {
        let opened = self.open.get()?;
        opened.partition.bounds(opened.log_end)
    }

    /// What opening it found.
    pub(crate) fn report(&self) -> Option<RecoveryReport> {
        let report = self.open.get()?.report.lock();
        Some(report.as_deref().cloned().unwrap_or_default())
    }

    /// Adds what opening it again found.
    pub(crate) fn add_report(&self, more: RecoveryReport) {
        let (Some(opened), Some(more)) = (self.open.get(), boxed(more)) else { return };
        let mut report = opened.report.lock();
        match report.as_mut() {
            Some(report) => report.add(*more),
            None => *report = Some(more),
        }
    }

    /// True if all it was opened with is in synced segment files.
    pub(crate) fn is_settled(&self) -> bool {
        self.open.get().is_some_and(|opened| {
            let synced = opened.partition.checkpoints().recovery_point;
            // Of what was cut since, nothing is needed any more.
            synced >= opened.log_end.min(opened.partition.log_end_offset().0)
        })
    }

    /// What the checkpoint files said of it when the directory was opened.
    pub(crate) fn found(&self) -> Checkpoints {
        *self.found.lock()
    }

    /// They are to say this of it, while it is being opened.
    pub(crate) fn set_found(&self, checkpoints: Checkpoints) {
        *self.found.lock() = checkpoints;
    }

    /// What its lines in the checkpoint files say now.
    pub(crate) fn checkpoints(&self) -> Checkpoints {
        self.touched().map_or_else(|| self.found(), Partition::checkpoints)
    }
}

/// Most partitions open without a finding, and no report is kept for them.
fn boxed(report: RecoveryReport) -> Option<Box<RecoveryReport>> {
    (report != RecoveryReport::default()).then(|| Box::new(report))
}

/// All partitions, by name.
#[derive(Default)]
pub(crate) struct Registry {
    entries: RwLock<BTreeMap<TopicPartition, Arc<Entry>>>,
}

impl Registry {
    pub(crate) fn get(&self, name: &TopicPartition) -> Result<Arc<Entry>> {
        let entries = self.entries.read();
        let found = entries.get(name).cloned();
        found.ok_or_else(|| Error::NotFound { what: format!("partition {name}") })
    }

    /// Bytes of memory, of partitions that are open only what they would take closed.
    pub(crate) fn memory_bytes(&self) -> u64 {
        let entries = self.entries.read();
        let each = entries.values().map(|entry| entry.memory_bytes());
        memory::arc::<Registry>()
            + memory::btree::<TopicPartition, Arc<Entry>>(entries.len())
            + each.sum::<u64>()
    }

    /// Visits each partition, in order of name. None can be made or deleted meanwhile.
    pub(crate) fn for_each(&self, visit: impl FnMut(&Entry)) {
        let entries = self.entries.read();
        entries.values().map(Arc::as_ref).for_each(visit);
    }

    /// Gives all partitions to `read`. None can be made or deleted meanwhile.
    pub(crate) fn while_locked<T>(&self, read: impl FnOnce(&[&Entry]) -> T) -> T {
        let entries = self.entries.read();
        read(&entries.values().map(Arc::as_ref).collect::<Vec<_>>())
    }

    pub(crate) fn all(&self) -> Vec<Arc<Entry>> {
        self.entries.read().values().cloned().collect()
    }

    /// The first partition behind `name`, or of all, that is not open yet: nobody touched it, or it failed.
    pub(crate) fn unopened_after(&self, name: Option<&TopicPartition>) -> Option<Arc<Entry>> {
        let entries = self.entries.read();
        let from = name.map_or(Bound::Unbounded, Bound::Excluded);
        let mut behind = entries.range((from, Bound::Unbounded));
        behind.find(|(_, entry)| entry.ready().is_none()).map(|(_, entry)| Arc::clone(entry))
    }

    /// Partitions whose log is open.
    pub(crate) fn awake(&self) -> Vec<Partition> {
        let entries = self.entries.read();
        let touched = entries.values().filter_map(|entry| entry.touched());
        touched.filter(|partition| partition.is_awake()).cloned().collect()
    }

    /// Open partitions that are compacted.
    pub(crate) fn compaction_targets(&self) -> Vec<Box<dyn CompactionTarget>> {
        let entries = self.entries.read();
        let open = entries.values().filter_map(|entry| entry.touched());
        open.filter_map(|partition| {
            let held = partition.held_if_awake()?;
            let compacts = held.shared().config.load().cleanup_policy.compacts();
            let target = (compacts && partition.compacts_by_itself()).then_some(held)?;
            Some(Box::new(target) as Box<dyn CompactionTarget>)
        })
        .collect()
    }

    pub(crate) fn of_topic(&self, topic: &str) -> Vec<Arc<Entry>> {
        let entries = self.entries.read();
        // Names sort by topic first: only this one's are looked at.
        let first = TopicPartition::first_of(topic);
        let all = entries.range(first..).map(|(_, entry)| entry);
        all.take_while(|entry| entry.name.topic() == topic).cloned().collect()
    }

    /// Some partition of a topic.
    pub(crate) fn any_of_topic(&self, topic: &str) -> Option<Arc<Entry>> {
        let entries = self.entries.read();
        let (_, entry) = entries.range(TopicPartition::first_of(topic)..).next()?;
        Some(Arc::clone(entry)).filter(|entry| entry.name.topic() == topic)
    }

    pub(crate) fn insert(&self, entry: Entry) -> Arc<Entry> {
        let entry = Arc::new(entry);
        let mut entries = self.entries.write();
        entries.insert(entry.name.clone(), Arc::clone(&entry));
        entry
    }

    /// Adds partitions that come together: nobody sees some of them alone.
    pub(crate) fn insert_all(&self, new: impl IntoIterator<Item = Entry>) {
        let new = new.into_iter().map(|entry| (entry.name.clone(), Arc::new(entry)));
        self.entries.write().extend(new);
    }

    /// Removes partitions that go together.
    pub(crate) fn remove_all(&self, gone: &[Arc<Entry>]) {
        let mut entries = self.entries.write();
        for entry in gone {
            entries.remove(&entry.name);
        }
    }
}
