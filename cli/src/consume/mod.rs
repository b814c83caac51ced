//! `loglane consume`: prints records through a read-only view, also while another process writes.
//!
//! | file | what |
//! |---|---|
//! | `reader.rs` `format.rs` | from a fetch to printed records |
//! | `group.rs` `members.rs` | a consumer group: its offsets, and who reads what |
//! | `share.rs` | a worker of a share group, which gets its records from the broker |
//! | `delivery.rs` | what has reached whoever reads the output |

#![forbid(unsafe_code)]

mod delivery;
mod format;
mod group;
mod members;
mod reader;
mod share;

use crate::arguments::{duration, escaped};
use crate::failure::{Exit, Failure};
use crate::output::Output;
use crate::progress::Progress;
use crate::{Global, exit_for, stop, times, topics};
use clap::Args;
use delivery::{DeliveryTracker, reader_is_gone};
use format::{Format, Printer};
pub(crate) use group::group_name;
use group::{Commit, Group};
use loglane::{Error, Isolation, OffsetQuery, PartitionView, TopicPartition, View};
pub(crate) use members::Members;
use reader::Reader;
use std::io::{self, Write};
use std::time::{Duration, Instant};

/// Without new records a view is refreshed this often.
const FOLLOW_INTERVAL: Duration = Duration::from_millis(50);
/// A consumer of a group looks at its offsets and at the other consumers this often, also while it reads.
const GROUP_INTERVAL: Duration = Duration::from_millis(200);

#[derive(Args)]
pub(crate) struct Consume {
    /// The topic
    #[arg(long, value_parser = topics::topic_name)]
    topic: String,
    /// Only this partition; default: all
    #[arg(long, value_name = "N")]
    partition: Option<u32>,
    /// Go on at the offsets of this consumer group, and commit new ones. `loglane serve` and Apache Kafka use the same
    /// groups. Consumers of a group that run at the same time share the partitions
    #[arg(long, value_name = "GROUP", value_parser = group_name)]
    group: Option<String>,
    /// Work in this share group: each record goes to one of its workers, and is accepted when the reader of the output has
    /// taken it. `loglane serve` has to run on the directory
    #[arg(long, value_name = "GROUP", value_parser = group_name, conflicts_with_all = ["group", "partition", "offset", "timestamp"])]
    share_group: Option<String>,
    /// When to commit the group's offsets. Each commit needs the directory for a moment; while `loglane serve` runs,
    /// the broker commits
    #[arg(long, value_enum, default_value_t = Commit::Auto, requires = "group")]
    commit: Commit,
    /// Time between two commits, in ms, or e.g. 30s
    #[arg(long, value_name = "TIME", default_value = "5000", requires = "group", value_parser = duration)]
    commit_interval_ms: Duration,
    /// Start at the first record; the default unless --follow is given, which starts at the end. With
    /// --group only where it has no offset
    #[arg(long, group = "start")]
    from_beginning: bool,
    /// Start at this offset in each partition; shorter partitions print nothing
    #[arg(long, value_name = "N", group = "start", value_parser = clap::value_parser!(i64).range(0..))]
    offset: Option<i64>,
    /// Start at the first record at or after this time: a date (2024-01-31, 2024-01-31T10:00Z), -2h, or a
    /// Unix time in s or ms
    #[arg(long, value_name = "TIME", group = "start", value_parser = times::time, allow_hyphen_values = true)]
    timestamp: Option<i64>,
    /// Stop after this many records
    #[arg(long, alias = "max-messages", value_name = "N")]
    max_records: Option<u64>,
    /// Wait for new records and print them, until a signal
    #[arg(long)]
    follow: bool,
    /// The form of a printed record; --json is --format json
    #[arg(long, value_enum, default_value_t = Format::Value)]
    format: Format,
    /// The text between key and value with --format key-value, e.g. ','
    #[arg(long, value_name = "TEXT", default_value = r"\t", value_parser = escaped)]
    key_separator: String,
    /// The text for a null key or value
    #[arg(long, value_name = "TEXT", default_value = "null")]
    null_marker: String,
}

/// The progress of this consumer in a partition.
struct Reading {
    name: TopicPartition,
    next: i64,
    /// False if another consumer of the group reads it.
    is_own: bool,
    /// The log end when the program began. Without --follow the consumer reads up to this offset.
    end: i64,
    /// The log end at the last look.
    seen_end: i64,
}

impl Reading {
    /// Goes back because the partition was truncated below the next offset.
    fn go_back(&mut self, to: i64, reader: &mut Reader<'_>) {
        let line = format!(
            "{} was truncated to offset {to}, and was read up to {}; goes on at {to}",
            self.name, self.next
        );
        let _ = writeln!(io::stderr(), "{line}");
        self.next = to;
        if let Some(taken) = &mut reader.taken {
            taken.forget_partition(self.name.partition());
        }
    }

    /// Finds out whether the partition now ends before the next offset.
    fn follow_truncation(
        &mut self,
        view: &View,
        partition: &PartitionView,
        reader: &mut Reader<'_>,
    ) -> Result<(), Failure> {
        let (start, end) = (partition.log_start_offset().0, partition.log_end_offset().0);
        if end < self.seen_end && end < self.next {
            // Without groups the directory does not say where the log was truncated. Then the consumer reads the
            // partition again from its start.
            let cuts = view.handover()?.cuts;
            let to = cuts.get(&self.name).map_or(start, |cut| cut.end.0.clamp(start, end));
            self.go_back(to, reader);
        }
        self.seen_end = end;
        Ok(())
    }
}

impl Consume {
    pub(crate) fn run(self, global: &Global, out: &mut Output) -> Result<Exit, Failure> {
        let format = if global.json { Format::Json } else { self.format };
        let wanted = |name: &TopicPartition| {
            name.topic() == self.topic && self.partition.is_none_or(|p| p == name.partition())
        };
        let mut view = View::open_only(global.data_dir()?, wanted)?;
        if view.partitions().is_empty() {
            let what = match self.partition {
                Some(partition) => format!("partition {}-{partition}", self.topic),
                None => format!("topic {}", self.topic),
            };
            return Err(Error::NotFound { what }.into());
        }
        if let Some(group) = &self.share_group {
            drop(view);
            let printer = Printer::new(format, &self.key_separator, &self.null_marker, out);
            return share::run(&self, group, global, printer);
        }
        if let Some(doubt) = self.timestamp.filter(|ms| *ms > 0)
            && let Some(doubt) = times::doubt("--timestamp", doubt)
        {
            let _ = writeln!(io::stderr(), "{doubt}");
        }
        if self.follow || self.group.is_some() {
            stop::listen()?;
        }
        self.check_offset(&view)?;
        let find = |name: &String| Group::find(name, &self, global, &view);
        let mut group = self.group.as_ref().map(find).transpose()?;
        let mut reader = Reader {
            printer: Printer::new(format, &self.key_separator, &self.null_marker, out),
            left: self.max_records.unwrap_or(u64::MAX),
            stopped_at: None,
            damaged: group.as_ref().is_some_and(|group| group.damaged),
            suspect: None,
            taken: group.as_ref().map(|_| DeliveryTracker::default()),
            buffer: Vec::new(),
        };
        let mut places = self.places(&view, group.as_mut(), &mut reader)?;
        let read = self.read(&mut view, &mut places, group.as_mut(), &mut reader, global);
        let Some(group) = &mut group else { return read };
        // Offsets of records that the reader of the output has taken are committed, even if the reader has gone.
        if let Some(taken) = reader.taken.as_mut().filter(|_| read.is_ok()) {
            taken.settle(reader.printer.out);
        }
        let committed = group.commit_last(&positions(&places, &mut reader));
        read.and_then(|exit| committed.map(|()| exit))
    }

    /// Refuses an offset that is past the end of every partition.
    fn check_offset(&self, view: &View) -> Result<(), Failure> {
        let Some(offset) = self.offset else { return Ok(()) };
        let longest = view.partitions().values().max_by_key(|partition| partition.log_end_offset());
        match longest {
            Some(partition) if offset > partition.log_end_offset().0 => {
                Err(Error::OffsetOutOfRange {
                    partition: partition.name().to_string(),
                    offset: loglane::Offset(offset),
                    log_start: partition.log_start_offset(),
                    end: partition.log_end_offset(),
                }
                .into())
            }
            _ => Ok(()),
        }
    }

    /// The first offset to read in each partition.
    fn places(
        &self,
        view: &View,
        group: Option<&mut Group>,
        reader: &mut Reader<'_>,
    ) -> Result<Vec<Reading>, Failure> {
        let mut places = Vec::new();
        for (name, partition) in view.partitions() {
            let (name, end) = (name.clone(), partition.log_end_offset().0);
            places.push(Reading { name, next: 0, is_own: group.is_none(), end, seen_end: end });
        }
        if let Some(group) = group {
            group.balance(&mut places, view, |partition| self.start(partition, reader))?;
            return Ok(places);
        }
        for place in &mut places {
            if let Some(partition) = view.partitions().get(&place.name) {
                place.next = self.start(partition, reader)?;
            }
        }
        Ok(places)
    }

    fn start(&self, partition: &PartitionView, reader: &mut Reader<'_>) -> Result<i64, Failure> {
        let (start, end) = (partition.log_start_offset().0, partition.log_end_offset().0);
        if let Some(offset) = self.offset {
            if !reader.lost(partition, offset, start) && offset < start {
                reader.went(partition, offset, start);
            }
            return Ok(offset.max(start));
        }
        if let Some(timestamp) = self.timestamp {
            let query = OffsetQuery::At(timestamp);
            return match partition.list_offset(query, Isolation::HighWatermark) {
                Ok(found) => Ok(found.map_or(end, |found| found.offset.0)),
                Err(Error::Damaged { path, position, offset, next_offset, fault }) => {
                    reader.report(&path, position, offset.0, next_offset.0, &fault.to_string());
                    Ok(next_offset.0.min(end))
                }
                Err(error) => Err(error.into()),
            };
        }
        if self.follow && !self.from_beginning {
            return Ok(end);
        }
        reader.lost(partition, 0, start);
        Ok(start)
    }

    /// Prints records until the end of the partitions, until --max-records, or until a signal.
    fn read(
        &self,
        view: &mut View,
        places: &mut [Reading],
        mut group: Option<&mut Group>,
        reader: &mut Reader<'_>,
        global: &Global,
    ) -> Result<Exit, Failure> {
        let total = view.partitions().values().map(|partition| partition.size().1).sum();
        let total = (self.max_records.is_none() && !self.follow).then_some(total);
        // If records go to a terminal, they show the progress.
        let quiet = global.quiet || io::IsTerminal::is_terminal(&io::stdout());
        let mut progress = Progress::bytes(total, "consumed", quiet);
        // The loop first reads up to the known ends of the partitions, and then looks for new ends.
        let (mut looked_for, mut was_idle) = (Duration::ZERO, false);
        loop {
            let mut idle = true;
            let pause = group.as_ref().map(|_| Instant::now() + GROUP_INTERVAL);
            for place in places.iter_mut().filter(|place| place.is_own) {
                let Some(partition) = view.partitions().get(&place.name) else { continue };
                place.follow_truncation(view, partition, reader)?;
                let any = reader.read(partition, &mut place.next, &mut progress, pause)?;
                idle &= !any;
                place.next = reader.stopped_at.take().unwrap_or(place.next);
                if any && pause.is_some_and(|pause| Instant::now() >= pause) {
                    // A partition is printed to its end before the next one begins.
                    break;
                }
            }
            if let Some(group) = group.as_mut().filter(|group| group.is_due(idle)) {
                reader.printer.out.flush()?;
                group.follow_truncations(places, reader)?;
                group.commit(&positions(places, reader))?;
            }
            if reader.left == 0 || stop::requested() {
                break;
            }
            if let Some(group) = group.as_mut().filter(|group| group.may_change()) {
                // Another consumer may go on behind these records, so they must have left this process.
                reader.printer.out.flush()?;
                group.follow_truncations(places, reader)?;
                if group.balance(places, view, |partition| self.start(partition, reader))? {
                    continue;
                }
            }
            let is_empty = |place: &Reading| {
                let partition = view.partitions().get(&place.name);
                partition.is_none_or(|partition| partition.log_start_offset().0 >= place.end)
            };
            let is_read = |place: &Reading| match (&group, place.is_own) {
                (Some(group), false) => is_empty(place) || group.has_read(place),
                _ => idle || place.next >= place.end,
            };
            if !self.follow && places.iter().all(is_read) {
                break;
            }
            if !idle {
                was_idle = false;
                continue;
            }
            reader.printer.out.flush()?;
            if reader_is_gone() {
                return Err(Failure::BrokenPipe);
            }
            if was_idle {
                // A look at many partitions takes long. So the program sleeps at least as long as the last look took.
                sleep(looked_for.max(FOLLOW_INTERVAL));
            }
            if self.follow {
                let began = Instant::now();
                view.refresh_while(|| !stop::requested())?;
                looked_for = began.elapsed();
            }
            was_idle = true;
        }
        reader.printer.out.flush()?;
        match stop::signal().filter(|_| !self.follow) {
            Some(signal) => Ok(Exit::Interrupted(signal)),
            None => Ok(exit_for(reader.damaged)),
        }
    }
}

/// Sleeps for this time, or until a signal comes.
fn sleep(time: Duration) {
    let end = Instant::now() + time;
    while !stop::requested() && Instant::now() < end {
        std::thread::sleep(FOLLOW_INTERVAL.min(end.saturating_duration_since(Instant::now())));
    }
}

/// The offsets that can be committed: all records below were printed, and the reader of the output has taken them.
fn positions(places: &[Reading], reader: &mut Reader<'_>) -> Vec<(TopicPartition, i64)> {
    let out = &*reader.printer.out;
    let pending = reader.taken.as_mut().map(|taken| taken.pending(out)).unwrap_or_default();
    let next = |place: &Reading| *pending.get(&place.name.partition()).unwrap_or(&place.next);
    let own = places.iter().filter(|place| place.is_own);
    own.map(|place| (place.name.clone(), next(place))).collect()
}
