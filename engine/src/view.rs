//! Reading a data directory without owning it, also while another process writes there.
//!
//! A view opens each log as an engine would if the writer had stopped at that moment, and changes nothing
//! on disk: what recovery writes stays in memory. [`View::refresh`] follows the writer from there.
//!
//! | file | what |
//! |---|---|
//! | `dir_state.rs` | what the directory says beside its partitions |
//! | `snapshot.rs` | one look at a partition, taken again if the writer came between |
//! | `overlay.rs` `changed.rs` | a partition's directory, and files in it, with changes in memory |
//! | `follow.rs` | what was written since |
//! | `cursors.rs` | committed offsets of consumer groups |
//! | `next_open.rs` | for `verify`: what the next open would find |

#![forbid(unsafe_code)]

mod changed;
mod cursors;
mod dir_state;
mod follow;
mod next_open;
mod overlay;
mod snapshot;

use crate::config::{HighWatermark, PartitionConfig};
use crate::error::{Error, Result};
#[cfg(test)]
use crate::io::{Clock, Disk};
use crate::log::{Blocking, FetchOptions, Isolation, Lease, ListedOffset, LogShared, OffsetQuery};
use crate::offset::{LeaderEpoch, Offset};
use crate::recovery::RecoveryReport;
use crate::retention::{Explanation, TopicIdPartition, explain};
use crate::segment::DamagedRange;
use crate::sync::Mutex;
use crate::topic::TopicPartition;
pub(crate) use dir_state::{CutMark, DirState};
pub(crate) use next_open::{NextOpen, NextOpens};
pub(crate) use overlay::is_passing;
pub(crate) use snapshot::{LogSnapshot, Source};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use uuid::Uuid;

/// Segment files that a view keeps open: what is open can be read to its end though the writer deletes it.
const OPEN_FILES: u64 = 256;

/// How often a read begins anew because files went under it.
const READS: usize = 64;

/// A data directory, read-only.
///
/// Any process may open, close, write and clean the directory meanwhile. A view shows what the writer's own
/// readers would see; after a crash, what an [`crate::Engine`] would find, with the records that are durable
/// in journals only.
pub struct View {
    pub(crate) source: Arc<Source>,
    partitions: BTreeMap<TopicPartition, PartitionView>,
    failed: BTreeMap<TopicPartition, Error>,
    writer_is_live: bool,
    is_clean: bool,
}

/// One partition of a [`View`].
pub struct PartitionView {
    name: TopicPartition,
    dir: PathBuf,
    source: Arc<Source>,
    /// Another look takes its place when files of this one are gone.
    log_snapshot: Mutex<Arc<LogSnapshot>>,
    report: RecoveryReport,
    /// As the checkpoint file says.
    high_watermark: i64,
}

impl View {
    /// Looks at a data directory. Changes nothing in it.
    ///
    /// # Errors
    /// [`Error::NotFound`], [`Error::Format`] for a checkpoint that does not add up, [`Error::Io`].
    pub fn open(dir: impl Into<PathBuf>) -> Result<View> {
        View::open_only(dir, |_| true)
    }

    /// As [`View::open`], only the partitions that `wanted` accepts: the others are not walked.
    ///
    /// # Errors
    /// As [`View::open`].
    pub fn open_only(
        dir: impl Into<PathBuf>,
        wanted: impl Fn(&TopicPartition) -> bool,
    ) -> Result<View> {
        View::open_on(Source::on_disk(dir.into())?, wanted)
    }

    /// Looks at a directory of a simulated disk.
    #[cfg(test)]
    pub(crate) fn open_simulated(
        dir: &Path,
        disk: Arc<dyn Disk>,
        clock: Arc<dyn Clock>,
        is_live: Box<dyn Fn() -> bool + Send + Sync>,
    ) -> Result<View> {
        View::open_on(Source::new(dir.to_owned(), disk, clock, 4, is_live)?, |_| true)
    }

    /// Looks at the partitions of a directory, on any disk.
    fn open_on(source: Source, wanted: impl Fn(&TopicPartition) -> bool) -> Result<View> {
        let source = Arc::new(source);
        let writer_is_live = (source.is_live)();
        let dir_state = source.dir_state()?;
        let (mut partitions, mut failed) = (BTreeMap::new(), BTreeMap::new());
        for (name, dir) in dir_state.partitions.iter().filter(|(name, _)| wanted(name)) {
            let log_snapshot = match source.snapshot(name, dir, None) {
                Ok(log_snapshot) => log_snapshot,
                // Deleted since it was listed.
                Err(Error::NotFound { .. }) => continue,
                // Other partitions can be read all the same.
                Err(error @ Error::Format { .. }) => {
                    failed.insert(name.clone(), error);
                    continue;
                }
                Err(error) => return Err(error),
            };
            let view = PartitionView {
                name: name.clone(),
                dir: dir.clone(),
                source: Arc::clone(&source),
                report: log_snapshot.report.clone(),
                log_snapshot: Mutex::new(log_snapshot),
                high_watermark: dir_state.checkpoints(name).high_watermark,
            };
            partitions.insert(name.clone(), view);
        }
        if partitions.is_empty()
            && let Some((_, error)) = failed.pop_first()
        {
            return Err(error);
        }
        Ok(View { source, partitions, failed, writer_is_live, is_clean: dir_state.is_clean })
    }

    /// The data directory.
    #[must_use]
    pub fn dir(&self) -> &Path {
        &self.source.dir
    }

    /// True if a process had the directory open for writing when the view was made.
    #[must_use]
    pub fn writer_is_live(&self) -> bool {
        self.writer_is_live
    }

    /// True if the directory was closed cleanly.
    #[must_use]
    pub fn is_clean(&self) -> bool {
        self.is_clean
    }

    /// Its partitions.
    #[must_use]
    pub fn partitions(&self) -> &BTreeMap<TopicPartition, PartitionView> {
        &self.partitions
    }

    /// Partitions that cannot be read because a file beside their segments does not add up
    /// ([`Error::Format`]). If that is so of all that were asked for, the view does not open.
    #[must_use]
    pub fn failed(&self) -> &BTreeMap<TopicPartition, Error> {
        &self.failed
    }

    /// A partition.
    ///
    /// # Errors
    /// [`Error::NotFound`], [`Error::TopicName`].
    pub fn partition(&self, topic: &str, partition: u32) -> Result<&PartitionView> {
        let name = TopicPartition::new(topic, partition)?;
        let found = self.partitions.get(&name);
        found.ok_or_else(|| Error::NotFound { what: format!("partition {name}") })
    }

    /// Takes in what was written since: new batches and new segments.
    ///
    /// # Errors
    /// [`Error::Io`]; [`Error::NotFound`] when a partition is gone.
    pub fn refresh(&mut self) -> Result<()> {
        self.refresh_while(|| true)
    }

    /// As [`View::refresh`], for a view of many partitions: before each it asks whether to go on.
    ///
    /// # Errors
    /// As [`View::refresh`].
    pub fn refresh_while(&mut self, goes_on: impl Fn() -> bool) -> Result<()> {
        self.partitions.values_mut().take_while(|_| goes_on()).try_for_each(PartitionView::refresh)
    }
}

impl PartitionView {
    /// Topic and number.
    #[must_use]
    pub fn name(&self) -> &TopicPartition {
        &self.name
    }

    /// The topic's id.
    #[must_use]
    pub fn topic_id(&self) -> Option<Uuid> {
        self.log_snapshot().shared.topic_id
    }

    /// The partition's directory.
    #[must_use]
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// What looking at it found: torn tail, damage, indexes that are not sound.
    #[must_use]
    pub fn report(&self) -> &RecoveryReport {
        &self.report
    }

    /// First offset that can be read.
    #[must_use]
    pub fn log_start_offset(&self) -> Offset {
        Offset(self.log_snapshot().shared.offsets.log_start())
    }

    /// End of what can be read.
    #[must_use]
    pub fn log_end_offset(&self) -> Offset {
        Offset(self.log_snapshot().shared.offsets.log_end())
    }

    /// Leader epochs with the offset each began at.
    #[must_use]
    pub fn leader_epochs(&self) -> Vec<(LeaderEpoch, Offset)> {
        let epochs = self.log_snapshot().shared.epochs.load_full();
        epochs.entries().iter().map(|(e, o)| (LeaderEpoch(*e), Offset(*o))).collect()
    }

    /// Segments, and bytes in their `.log` files.
    #[must_use]
    pub fn size(&self) -> (usize, u64) {
        let segments = self.log_snapshot().shared.segments.load_full();
        (segments.len(), segments.iter().map(|s| u64::from(s.tail().bytes)).sum())
    }

    /// Every damaged range that is known. Segments that are missing between others are found when a fetch
    /// comes to them.
    #[must_use]
    pub fn damaged_ranges(&self) -> Vec<DamagedRange> {
        self.log_snapshot().shared.damaged_ranges()
    }

    /// The settings that hold for it: what is stored, and the defaults of [`PartitionConfig`] for the
    /// rest. The process that writes may have other defaults.
    #[must_use]
    pub fn config(&self) -> PartitionConfig {
        self.source.settings_of(&self.name, self.topic_id()).to_config()
    }

    /// As [`crate::Partition::stored_settings`].
    #[must_use]
    pub fn stored_settings(&self) -> BTreeMap<String, String> {
        self.source.retention_context().settings.stored(self.name(), self.topic_id())
    }

    /// All settings that hold for it, by name; see [`PartitionView::config`].
    #[must_use]
    pub fn settings(&self) -> Vec<(&'static str, String)> {
        crate::config::change::all_of(&self.source.settings_of(&self.name, self.topic_id()))
    }

    /// As [`crate::Partition::explain`], for the settings of [`PartitionView::config`].
    ///
    /// # Errors
    /// [`Error::Io`].
    pub fn explain(&self) -> Result<Explanation> {
        let config = self.config();
        let now_ms = self.source.clock.now_ms();
        let place = TopicIdPartition { name: self.name(), topic_id: self.topic_id() };
        let set_by_host = config.high_watermark == HighWatermark::SetByHost;
        let high_watermark = set_by_host.then_some(self.high_watermark);
        let pins = self.source.retention_context().pins.list(place, now_ms);
        self.read(|log_snapshot| {
            explain(&log_snapshot.shared, config.clone(), pins.clone(), high_watermark, now_ms)
        })
    }

    /// As [`crate::Partition::fetch`], but a view does not follow transactions: what is committed only
    /// the engine that has the directory open can tell.
    ///
    /// # Errors
    /// As [`crate::Partition::fetch`]; [`Error::Config`] for [`Isolation::ReadCommitted`].
    pub fn fetch(&self, offset: Offset, options: &FetchOptions) -> Result<Lease> {
        check_isolation(options.isolation)?;
        self.read(|log_snapshot| {
            keep_open(&log_snapshot.shared, offset.0);
            log_snapshot.shared.fetch(offset.0, options, Blocking::Long)
        })
    }

    /// As [`crate::Partition::list_offset`].
    ///
    /// # Errors
    /// As [`crate::Partition::list_offset`]; [`Error::Config`] for [`Isolation::ReadCommitted`].
    pub fn list_offset(
        &self,
        query: OffsetQuery,
        isolation: Isolation,
    ) -> Result<Option<ListedOffset>> {
        check_isolation(isolation)?;
        self.read(|log_snapshot| log_snapshot.shared.list_offset(query, isolation))
    }

    fn refresh(&mut self) -> Result<()> {
        let log_snapshot = self.log_snapshot();
        if !log_snapshot.catch_up(&self.source)? {
            self.renew_snapshot(&log_snapshot, None)?;
            self.report = self.log_snapshot().report.clone();
        }
        Ok(())
    }

    fn log_snapshot(&self) -> Arc<LogSnapshot> {
        Arc::clone(&self.log_snapshot.lock())
    }

    /// Looks again, unless another thread has since `old` was seen.
    fn renew_snapshot(&self, old: &Arc<LogSnapshot>, end_max: Option<i64>) -> Result<()> {
        let mut log_snapshot = self.log_snapshot.lock();
        if Arc::ptr_eq(&log_snapshot, old) {
            let new = self.source.snapshot(&self.name, &self.dir, end_max)?;
            if new.shared.topic_id != old.shared.topic_id {
                let name = &self.name;
                let what = format!("partition {name}, whose topic was deleted and made anew,");
                return Err(Error::NotFound { what });
            }
            *log_snapshot = new;
        }
        Ok(())
    }

    /// Reads from what was seen, and once more from what is there now if a file is gone or the log was
    /// truncated. The end stays where it was, until the next refresh.
    fn read<T>(&self, read: impl Fn(&LogSnapshot) -> Result<T>) -> Result<T> {
        let mut damage = None;
        for _ in 0..READS {
            let log_snapshot = self.log_snapshot();
            let found = read(&log_snapshot);
            let holds = log_snapshot.holds(&self.source)?;
            match found {
                // Whoever writes may have truncated what was read.
                Err(Error::Damaged { position, .. })
                    if self.writer_is_live() && damage != Some(position) =>
                {
                    damage = Some(position);
                }
                Err(error) if is_passing(&error) => {}
                found if holds => return found,
                _ => {}
            }
            self.renew_snapshot(&log_snapshot, Some(log_snapshot.shared.offsets.log_end()))?;
        }
        read(&self.log_snapshot())
    }

    fn writer_is_live(&self) -> bool {
        (self.source.is_live)()
    }
}

/// Opens the files that a reader at `offset` comes to next: then it gets their records though they are
/// deleted meanwhile.
fn keep_open(shared: &LogShared, offset: i64) {
    let segments = shared.segments.load();
    let from = segments.partition_point(|s| s.base_offset() <= offset).saturating_sub(1);
    for segment in segments.iter().skip(from).take(shared.open_files.limit() / 2) {
        if segment.file(&shared.open_files).is_err() {
            // The fetch comes to it, and tells.
            break;
        }
    }
}

fn check_isolation(isolation: Isolation) -> Result<()> {
    if isolation == Isolation::ReadCommitted {
        let reason = "a view does not know which transactions are committed".into();
        return Err(Error::Config { key: "isolation", reason });
    }
    Ok(())
}
