//! A consumer group: its offsets, its commits, and the partitions that this consumer reads for it.
//!
//! Reading does not need the directory's lock, but a commit needs it for a moment. If another process has the lock, the
//! consumer tries the commit again at the next interval, and once more at the end. If a broker has the lock, the broker
//! commits for the consumer.

#![forbid(unsafe_code)]

use super::members::Members;
use super::reader::Reader;
use super::{Consume, Reading};
use crate::Global;
use crate::dir_lock::WaitPolicy;
use crate::failure::Failure;
use crate::groups::{OffsetWriter, has_members};
use loglane::{Error, GROUP_NAME_MAX, Offset, PartitionView, TopicPartition, View};
use loglane_broker::directory::{GroupsView, Lowered, Place, Refusal, RunningBroker};
use std::collections::BTreeMap;
use std::io::{self, Write};
use std::path::PathBuf;
use std::time::{Duration, Instant};

/// When a group's offsets are committed.
#[derive(Clone, Copy, PartialEq, Eq, Debug, clap::ValueEnum)]
pub(crate) enum Commit {
    /// Every --commit-interval-ms, and at the end
    Auto,
    /// Never
    None,
}

/// A commit waits this long for another process that has the directory. After a commit that failed, the next one waits
/// less.
const COMMIT_WAIT: Duration = Duration::from_secs(1);
const COMMIT_RETRY_WAIT: Duration = Duration::from_millis(200);
/// A consumer looks for other consumers of its group this often.
const BALANCE: Duration = Duration::from_millis(200);
/// If the group has several consumers, this one commits at least this often while it has nothing to read, because the
/// others wait for its offsets.
const COMMIT_SHARED: Duration = Duration::from_millis(500);

/// A group's name, as an argument.
pub(crate) fn group_name(name: &str) -> Result<String, String> {
    match name.len() {
        0 => Err("must not be empty".into()),
        1..=GROUP_NAME_MAX => Ok(name.to_owned()),
        length => Err(format!("has {length} bytes, over {GROUP_NAME_MAX}")),
    }
}

/// The committed offsets of a group, and the progress of this consumer since then.
pub(super) struct Group {
    name: String,
    view: GroupsView,
    dir: PathBuf,
    commit: Commit,
    interval: Duration,
    /// The last commit waits this long for the directory.
    wait_policy: Duration,
    tells: bool,
    last: Instant,
    committed: BTreeMap<TopicPartition, i64>,
    /// The partitions that were truncated below the group's offset, as of the last look.
    lowered: Vec<Lowered>,
    /// For each partition of this consumer the number of truncations at the time when it took the partition.
    truncations: BTreeMap<TopicPartition, i32>,
    /// True if some committed offsets cannot be read.
    pub(super) damaged: bool,
    told: bool,
    /// `None` if nothing is committed, or the system has no such locks.
    members: Option<Members>,
    others: u64,
    /// The number of other consumers, and the partitions that this one reads: at the last look, and when the user was
    /// last told.
    seen: (u64, Vec<bool>),
    told_of: (u64, Vec<bool>),
    balanced: Option<Instant>,
    /// True if the user has given an offset or a time. It overrides the offset of the group.
    has_place: bool,
}

impl Group {
    /// Reads the group's offsets, and joins its other consumers.
    pub(super) fn find(
        name: &str,
        args: &Consume,
        global: &Global,
        view: &View,
    ) -> Result<Group, Failure> {
        let groups = GroupsView::open(view.dir(), Some(name))?;
        if groups.share_groups().contains_key(name) {
            return Err(Failure::new(
                format!("{name} is a share group, which has no committed offsets"),
                format!("work in it with --share-group {name}, or name another group"),
            ));
        }
        let damaged = check_damage(name, view, &groups)?;
        if args.commit == Commit::Auto
            && view.writer_is_live()
            && let Some((broker, Some(Refusal::HasMembers))) = RunningBroker::find(view.dir(), name)
        {
            return Err(has_members(name, &broker));
        }
        let shares = args.partition.is_none();
        let join = || Members::join(view.dir(), name, &args.topic, shares).ok();
        Ok(Group {
            name: name.to_owned(),
            view: groups,
            dir: view.dir().to_owned(),
            commit: args.commit,
            interval: args.commit_interval_ms,
            wait_policy: global.wait,
            tells: !global.quiet,
            last: Instant::now(),
            committed: BTreeMap::new(),
            lowered: Vec::new(),
            truncations: BTreeMap::new(),
            damaged,
            told: false,
            members: (args.commit == Commit::Auto).then(join).flatten(),
            others: 0,
            seen: Default::default(),
            told_of: (0, vec![true; view.partitions().len()]),
            balanced: None,
            has_place: args.offset.is_some() || args.timestamp.is_some(),
        })
    }

    /// Reads the group's offsets again.
    fn look_up(&mut self, view: &View) -> Result<(), Failure> {
        self.view.refresh()?;
        let (mut groups, lowered) = self.view.groups();
        let places = groups.remove(&self.name).unwrap_or_default().into_iter();
        let is_there = |(name, place): &(TopicPartition, Place)| {
            view.partitions().get(name).is_some_and(|partition| place.is_in(partition.topic_id()))
        };
        self.committed =
            places.filter(is_there).map(|(name, place)| (name, place.offset.0)).collect();
        self.lowered = lowered.into_iter().filter(|lowered| lowered.group == self.name).collect();
        Ok(())
    }

    /// The offset at which the group goes on, or `None` if it has none. If records were deleted before the group read
    /// them, the consumer reports this and goes on at the first record that is left. A truncation or a power cut may
    /// have left the group's offset past the end. Then it goes on with the next record.
    pub(super) fn start(&self, partition: &PartitionView) -> Option<i64> {
        let cursor = *self.committed.get(partition.name())?;
        if let Some(lowered) = self.lowered.iter().find(|it| it.partition == *partition.name()) {
            let _ = writeln!(io::stderr(), "{lowered}");
        }
        let (start, end) = (partition.log_start_offset().0, partition.log_end_offset().0);
        if (start..=end).contains(&cursor) {
            return Some(cursor);
        }
        let (to, word) = if cursor < start { (start, "first") } else { (end, "next") };
        self.warn(&format!(
            "offset {cursor} of {} is out of range [{start}, {end}); goes on at the {word} record, {to}",
            partition.name()
        ));
        Some(to)
    }

    /// True if it is time to look for other consumers of the group.
    pub(super) fn may_change(&self) -> bool {
        self.balanced.is_none_or(|last| last.elapsed() >= BALANCE)
    }

    /// Takes the partitions that this consumer should read, and gives up those of other consumers. `begin` returns the
    /// first offset for a partition in which the group has none. Returns true if anything changed.
    pub(super) fn balance(
        &mut self,
        places: &mut [Reading],
        view: &View,
        mut begin: impl FnMut(&PartitionView) -> Result<i64, Failure>,
    ) -> Result<bool, Failure> {
        let is_first = self.balanced.replace(Instant::now()).is_none();
        let share = self.members.as_ref().and_then(|members| members.share(places.len()).ok());
        let (own, others) = share.unwrap_or_else(|| (vec![true; places.len()], 0));
        self.others = others;
        self.give_back(places, &own)?;
        let claimed = self.claim(places, &own);
        if !claimed.is_empty() || places.iter().any(|place| !place.is_own) {
            // The last reader of a partition commits before it gives the partition up, so its offset is there now.
            self.look_up(view)?;
        }
        for at in claimed {
            let Some(place) = places.get_mut(at) else { continue };
            self.truncations.insert(place.name.clone(), self.view.truncated(&place.name).0);
            if let Some(partition) = view.partitions().get(&place.name) {
                let cursor = if is_first && self.has_place { None } else { self.start(partition) };
                place.next = cursor.map_or_else(|| begin(partition), Ok)?;
            }
        }
        let now = (others, places.iter().map(|place| place.is_own).collect());
        let changed = self.seen.1 != now.1;
        // A consumer that comes or goes moves partitions in several steps. The user is told only the last one.
        if self.seen == now && self.told_of != now {
            self.report_assignment(places);
            self.told_of.clone_from(&now);
        }
        self.seen = now;
        Ok(changed)
    }

    /// If a partition was truncated since this consumer took it, goes back to the new end of the log. The next records
    /// there get offsets that the consumer has already read.
    pub(super) fn follow_truncations(
        &mut self,
        places: &mut [Reading],
        reader: &mut Reader<'_>,
    ) -> Result<(), Failure> {
        if !self.view.may_be_truncated() {
            return Ok(());
        }
        self.view.refresh()?;
        for place in places.iter_mut().filter(|place| place.is_own) {
            let (count, end) = self.view.truncated(&place.name);
            let known = self.truncations.insert(place.name.clone(), count);
            if known.is_some_and(|known| known != count) && end.0 < place.next {
                place.go_back(end.0, reader);
            }
        }
        Ok(())
    }

    /// Gives up the partitions that other consumers should read now. One commit has the offsets of all of them, because
    /// each commit opens the directory.
    fn give_back(&mut self, places: &mut [Reading], own: &[bool]) -> Result<(), Failure> {
        let theirs = |place: &Reading, own: bool| place.is_own && !own;
        let all = places.iter().zip(own).filter(|(place, own)| theirs(place, **own));
        let all: Vec<_> = all.map(|(place, _)| (place.name.clone(), place.next)).collect();
        if all.is_empty() {
            return Ok(());
        }
        self.commit(&all)?;
        for (place, own) in places.iter_mut().zip(own) {
            let is_committed = self.committed.get(&place.name) == Some(&place.next);
            if theirs(place, *own) && is_committed {
                let partition_index = place.name.partition();
                self.members.as_ref().map(|members| members.release(partition_index));
                place.is_own = false;
            }
        }
        Ok(())
    }

    /// Takes the partitions that this consumer should read now, if no other consumer reads them any more. Returns their
    /// positions in the list.
    fn claim(&self, places: &mut [Reading], own: &[bool]) -> Vec<usize> {
        let mut claimed = Vec::new();
        for (at, (place, own)) in places.iter_mut().zip(own).enumerate() {
            let claim = |members: &Members| members.claim(place.name.partition()).unwrap_or(true);
            if *own && !place.is_own && self.members.as_ref().is_none_or(claim) {
                place.is_own = true;
                claimed.push(at);
            }
        }
        claimed
    }

    fn report_assignment(&self, places: &[Reading]) {
        let own: Vec<String> = places
            .iter()
            .filter(|place| place.is_own)
            .map(|place| place.name.to_string())
            .collect();
        let others = match self.others {
            0 | 1 => "another consumer".to_owned(),
            others => format!("{others} other consumers"),
        };
        self.tell(&match own.len() {
            0 => format!("all is read by {others} now; this one goes on when that ends"),
            count if count == places.len() => "this consumer reads all partitions".to_owned(),
            _ => format!("shared with {others}; this one reads {}", own.join(", ")),
        });
    }

    fn tell(&self, line: &str) {
        if self.tells {
            self.warn(line);
        }
    }

    /// Reports records that the group does not get, also with --quiet.
    fn warn(&self, line: &str) {
        let _ = writeln!(io::stderr(), "group {}: {line}", self.name);
    }

    /// True if the group has read all that a partition had when this consumer began.
    pub(super) fn has_read(&self, place: &Reading) -> bool {
        self.committed.get(&place.name).is_some_and(|committed| *committed >= place.end)
    }

    /// True if a commit is due.
    pub(super) fn is_due(&self, is_idle: bool) -> bool {
        let shared = is_idle && self.others > 0 && self.last.elapsed() >= COMMIT_SHARED;
        self.commit == Commit::Auto && (shared || self.last.elapsed() >= self.interval)
    }

    /// Commits new offsets. If another process has the directory for long, a later commit has them.
    pub(super) fn commit(&mut self, positions: &[(TopicPartition, i64)]) -> Result<(), Failure> {
        let wait_policy = if self.told { COMMIT_RETRY_WAIT } else { COMMIT_WAIT };
        let done = self.try_commit(positions, wait_policy.min(self.wait_policy));
        self.last = Instant::now();
        match done {
            Err(Failure::Engine(Error::Locked { .. })) => {
                if !self.told {
                    self.tell("another process has the directory; offsets are committed later");
                }
                self.told = true;
                Ok(())
            }
            done => done.map(|()| self.told = false),
        }
    }

    /// Commits at the end. It waits for the directory as long as --wait says.
    pub(super) fn commit_last(
        &mut self,
        positions: &[(TopicPartition, i64)],
    ) -> Result<(), Failure> {
        if self.commit == Commit::None {
            return Ok(());
        }
        match self.try_commit(positions, self.wait_policy) {
            Err(Failure::Engine(error @ Error::Locked { .. })) => {
                let what = format!("the offsets of group {} are not committed: {error}", self.name);
                let next = "stop the other process and read again, or wait longer with --wait 10m";
                Err(Failure::new(what, next))
            }
            done => done,
        }
    }

    fn try_commit(
        &mut self,
        positions: &[(TopicPartition, i64)],
        wait_policy: Duration,
    ) -> Result<(), Failure> {
        let new: Vec<&(TopicPartition, i64)> = positions
            .iter()
            .filter(|(name, offset)| self.committed.get(name) != Some(offset))
            .collect();
        if new.is_empty() {
            return Ok(());
        }
        let offsets: Vec<_> =
            new.iter().map(|(name, offset)| (name.clone(), Offset(*offset))).collect();
        let wait_policy = WaitPolicy { longest: wait_policy, tells: false, ends_by_signal: false };
        OffsetWriter::find(&self.dir, &self.name, &wait_policy)?.commit(&self.name, &offsets)?;
        self.committed.extend(new.into_iter().cloned());
        Ok(())
    }
}

/// Reports damage of committed offsets. Returns true if there is any.
fn check_damage(name: &str, view: &View, groups: &GroupsView) -> Result<bool, Failure> {
    if let Some(damage) = view.state_damage()?.first() {
        let what = format!("{} is damaged at byte {}", damage.path.display(), damage.position);
        let next = "restore it, or go on without what is lost: \
                    loglane recover --accept-state-damage";
        return Err(Failure::new(what, next));
    }
    let mut is_damaged = false;
    for damage in groups.damage() {
        is_damaged = true;
        let _ = writeln!(io::stderr(), "damage: {damage}; group {name} may have read further");
    }
    Ok(is_damaged)
}
