//! `loglane groups`: list, describe, reset and delete consumer groups and share groups. They are those of `loglane serve` and of Apache
//! Kafka.

#![forbid(unsafe_code)]

mod offset_writer;
mod share;

use crate::consume::{Members, group_name};
use crate::dir_lock::WaitPolicy;
use crate::failure::{Exit, Failure};
use crate::output::Output;
use crate::{Global, exit_for, times, topics};
use clap::{Args, Subcommand};
use loglane::{Error, Isolation, Offset, OffsetQuery, PartitionView, TopicPartition, View};
use loglane_broker::directory::{GroupsView, Place};
use offset_writer::{Kind, not_found};
pub(crate) use offset_writer::{OffsetWriter, has_members};
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Write};
use std::path::Path;

#[derive(Subcommand)]
pub(crate) enum Groups {
    /// List groups, also share groups and those of Kafka's clients; works while a broker or another process writes
    List,
    /// Show the offsets of a group and how many records are left; works while a broker or another process writes
    Describe(Name),
    /// Move a group in the partitions of a topic; makes a consumer group if there is none. While `loglane serve` runs, the
    /// broker does it
    Reset(Reset),
    /// Delete a group, or its offsets of one topic. While `loglane serve` runs, the broker does it
    Delete(Delete),
}

#[derive(Args)]
pub(crate) struct Name {
    /// The group
    #[arg(value_parser = group_name)]
    group: String,
}

#[derive(Args)]
pub(crate) struct Reset {
    /// The group
    #[arg(value_parser = group_name)]
    group: String,
    /// The topic
    #[arg(long, value_parser = topics::topic_name)]
    topic: String,
    /// Only this partition; default: all
    #[arg(long, value_name = "N")]
    partition: Option<u32>,
    #[command(flatten)]
    to: To,
}

#[derive(Args)]
#[group(required = true, multiple = false)]
struct To {
    /// To the first record
    #[arg(long)]
    to_earliest: bool,
    /// Past the last record
    #[arg(long)]
    to_latest: bool,
    /// To this offset, or the nearest that is there
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(i64).range(0..))]
    to_offset: Option<i64>,
    /// To the first record at or after this time: a date (2024-01-31, 2024-01-31T10:00Z), -2h, or a Unix
    /// time in s or ms
    #[arg(long, alias = "to-datetime", value_name = "TIME", value_parser = times::time, allow_hyphen_values = true)]
    to_timestamp: Option<i64>,
}

#[derive(Args)]
pub(crate) struct Delete {
    /// The group
    #[arg(value_parser = group_name)]
    group: String,
    /// Only its offsets of this topic
    #[arg(long, value_parser = topics::topic_name)]
    topic: Option<String>,
}

impl Groups {
    pub(crate) fn run(self, global: &Global, out: &mut Output) -> Result<Exit, Failure> {
        let dir = global.data_dir()?;
        match self {
            Groups::List => list(&dir, out),
            Groups::Describe(Name { group }) => describe(&dir, &group, out),
            Groups::Reset(reset) => reset.run(&dir, global, out),
            Groups::Delete(delete) => delete.run(&dir, global, out),
        }
    }
}

/// Reports damage of the state file and of committed offsets. Returns true if there is any.
pub(crate) fn report_damage(view: &View, groups: &GroupsView) -> Result<bool, Failure> {
    let state = view.state_damage()?;
    let state = state.iter().map(|damage| {
        let (path, at, length) = (damage.path.display(), damage.position, damage.length);
        format!("{path} at byte {at}: {length} bytes are not what was written")
    });
    let damage: Vec<String> = state.chain(groups.damage().map(str::to_owned)).collect();
    for damage in &damage {
        let _ = writeln!(io::stderr(), "damage: {damage}; offsets may be missing");
    }
    Ok(!damage.is_empty())
}

fn list(dir: &Path, out: &mut Output) -> Result<Exit, Failure> {
    let view = View::open_only(dir, |_| false)?;
    let groups = GroupsView::open(dir, None)?;
    let damaged = report_damage(&view, &groups)?;
    let share_groups = groups.share_groups();
    for (group, places) in groups.groups().0 {
        if let Some(count) = share_groups.get(&group).map(BTreeMap::len) {
            out.item(
                || format!("{group} partitions={count} type=share"),
                || json!({ "group": group, "partitions": count, "type": "share" }),
            )?;
            continue;
        }
        let count = places.len();
        out.item(
            || format!("{group} partitions={count}"),
            || json!({ "group": group, "partitions": count }),
        )?;
    }
    Ok(exit_for(damaged))
}

fn describe(dir: &Path, group: &str, out: &mut Output) -> Result<Exit, Failure> {
    let mut groups = GroupsView::open(dir, Some(group))?;
    if let Some(places) = groups.share_places(group)? {
        return share::describe(dir, group, (&groups, &places), out);
    }
    let (mut all, lowered) = groups.groups();
    let places = all.remove(group).ok_or_else(|| not_found(group))?;
    let view = View::open_only(dir, |partition| places.contains_key(partition))?;
    let damaged = report_damage(&view, &groups)?;
    for lowered in lowered.iter().filter(|lowered| lowered.group == group) {
        let _ = writeln!(io::stderr(), "{lowered}");
    }
    for (name, place) in &places {
        let partition = view.partitions().get(name);
        let Some(partition) = partition.filter(|it| place.is_in(it.topic_id())) else { continue };
        let (start, end) = (partition.log_start_offset().0, partition.log_end_offset().0);
        let Place { offset, committed_ms, metadata, .. } = place;
        let lag = (end - offset.0.max(start)).max(0);
        let in_range = (start..=end).contains(&offset.0);
        out.item(
            || {
                let range = if in_range { "" } else { " out-of-range" };
                let metadata = match metadata.is_empty() {
                    true => String::new(),
                    false => format!(" metadata={metadata:?}"),
                };
                format!(
                    "{name} offset={offset} lag={lag} offsets={start}..{end} \
                     committed={committed_ms}{range}{metadata}"
                )
            },
            || {
                json!({ "group": group, "topic": name.topic(), "partition": name.partition(),
                    "offset": offset.0, "lag": lag, "log_start_offset": start,
                    "log_end_offset": end, "committed_ms": committed_ms, "metadata": metadata })
            },
        )?;
    }
    Ok(exit_for(damaged))
}

/// Refuses the change while a consumer of the group runs: it would go on at its own place, and commit that.
fn check_idle(dir: &Path, group: &str, topic: &str) -> Result<(), Failure> {
    if !Members::any(dir, group, topic) {
        return Ok(());
    }
    let what =
        format!("a consumer of group {group} reads {topic} now, and would go on where it is");
    Err(Failure::new(what, "stop it first"))
}

impl Reset {
    fn run(self, dir: &Path, global: &Global, out: &mut Output) -> Result<Exit, Failure> {
        let offsets = self.offsets(dir)?;
        check_idle(dir, &self.group, &self.topic)?;
        let kind = Kind::of(&GroupsView::open(dir, Some(&self.group))?, &self.group);
        let offset_writer = OffsetWriter::find(dir, &self.group, &WaitPolicy::of(global))?;
        match kind {
            Kind::Consumer => offset_writer.commit(&self.group, &offsets)?,
            Kind::Share => offset_writer.reset_share(&self.group, &offsets)?,
        }
        for (name, offset) in offsets.iter().filter(|_| !global.quiet) {
            out.item(
                || format!("{name} offset={offset}"),
                || {
                    json!({ "group": self.group, "topic": name.topic(),
                        "partition": name.partition(), "offset": offset.0 })
                },
            )?;
        }
        Ok(Exit::Done)
    }

    /// The new offset of the group in each partition.
    fn offsets(&self, dir: &Path) -> Result<Vec<(TopicPartition, Offset)>, Failure> {
        let wanted = |name: &TopicPartition| {
            name.topic() == self.topic && self.partition.is_none_or(|p| p == name.partition())
        };
        let view = View::open_only(dir, wanted)?;
        if view.partitions().is_empty() {
            let what = match self.partition {
                Some(partition) => format!("partition {}-{partition}", self.topic),
                None => format!("topic {}", self.topic),
            };
            return Err(Error::NotFound { what }.into());
        }
        let partitions = view.partitions().iter();
        partitions.map(|(name, partition)| Ok((name.clone(), self.to.offset(partition)?))).collect()
    }
}

impl To {
    fn offset(&self, partition: &PartitionView) -> Result<Offset, Failure> {
        let (start, end) = (partition.log_start_offset(), partition.log_end_offset());
        if let Some(offset) = self.to_offset {
            return Ok(Offset(offset.clamp(start.0, end.0)));
        }
        if let Some(timestamp) = self.to_timestamp {
            let query = OffsetQuery::At(timestamp);
            let found = partition.list_offset(query, Isolation::HighWatermark)?;
            return Ok(found.map_or(end, |found| found.offset));
        }
        Ok(if self.to_earliest { start } else { end })
    }
}

impl Delete {
    fn run(self, dir: &Path, global: &Global, out: &mut Output) -> Result<Exit, Failure> {
        let (group, topic) = (&self.group, self.topic.as_deref());
        let groups = GroupsView::open(dir, Some(group))?;
        let places = groups.groups().0.remove(group).ok_or_else(|| not_found(group))?;
        let topics: BTreeSet<&str> = places.keys().map(TopicPartition::topic).collect();
        for name in topics.into_iter().filter(|name| topic.is_none_or(|topic| topic == *name)) {
            check_idle(dir, group, name)?;
        }
        let offset_writer = OffsetWriter::find(dir, group, &WaitPolicy::of(global))?;
        offset_writer.delete(group, Kind::of(&groups, group), topic)?;
        if !global.quiet {
            out.item(
                || match topic {
                    Some(topic) => format!("deleted the offsets of {topic} of {group}"),
                    None => format!("deleted {group}"),
                },
                || json!({ "group": group, "topic": topic, "deleted": true }),
            )?;
        }
        Ok(Exit::Done)
    }
}
