//! The invariants of replication. The checker reads the logs of the engines, and knows nothing of the broker's code.
//!
//! The first replica whose high watermark passes a record adds it to the history of its partition. From then on every replica and every
//! client has to agree with that history.

#![forbid(unsafe_code)]

use super::clients::{RETENTION_MS, UNCLEAN};
use super::{World, ms};
use crate::internal;
use loglane::format::{Batch, BatchHeader};
use loglane::{Engine, FetchOptions, Isolation, LeaderEpoch, Offset, Partition, Verify};
use loglane_protocol::messages::BrokerId;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Record {
    pub(super) leader_epoch: i32,
    pub(super) producer_id: i64,
    pub(super) is_transactional: bool,
    /// Whether it commits, if it is a transaction marker.
    pub(super) marker: Option<bool>,
    pub(super) key: Option<String>,
    pub(super) value: Option<String>,
}

impl Record {
    fn has_flipped_epoch_in(&self, copy: &Record) -> bool {
        (self.leader_epoch ^ copy.leader_epoch).count_ones() == 1
            && *self == Record { leader_epoch: self.leader_epoch, ..copy.clone() }
    }
}

/// The committed records of a partition.
#[derive(Default)]
pub(super) struct History {
    pub(super) records: Vec<Record>,
    /// The offset of each value.
    values: BTreeMap<String, i64>,
    /// Some replica has deleted the records below.
    deleted_below: i64,
}

/// The whole batches at the start of some bytes. A fetch may end within the next one.
pub(super) fn batches(mut bytes: &[u8]) -> impl Iterator<Item = (BatchHeader, &[u8])> {
    std::iter::from_fn(move || {
        let header = BatchHeader::read(bytes).ok()?;
        Some((header, bytes.split_off(..header.total_bytes())?))
    })
}

/// The records of whole batches with their offsets. `None` if a checksum is wrong.
pub(super) fn decode(bytes: &[u8]) -> Option<Vec<(i64, Record)>> {
    let mut all = Vec::new();
    for (header, batch) in batches(bytes) {
        let decoded = Batch::check(batch).ok()?.decode().ok()?;
        for record in decoded.records() {
            let record = record.ok()?;
            let printable = |bytes: &[u8]| bytes.escape_ascii().to_string();
            let commits = || record.key.is_some_and(|key| key.ends_with(&[1]));
            all.push((
                record.offset,
                Record {
                    leader_epoch: header.leader_epoch,
                    producer_id: header.producer_id,
                    is_transactional: header.attributes.is_transactional(),
                    marker: header.attributes.is_control().then(commits),
                    key: record.key.map(printable),
                    value: record.value.map(printable),
                },
            ));
        }
    }
    Some(all)
}

/// The records of a log within a range, or why it cannot be read, as after damage or a power cut.
fn read(log: &Partition, mut from: i64, to: i64) -> Result<Vec<(i64, Record)>, String> {
    let options =
        FetchOptions { max_bytes: 1 << 20, isolation: Isolation::LogEnd, verify: Verify::Headers };
    let (mut all, first) = (Vec::new(), from);
    while from < to {
        let bytes = log.fetch(Offset(from), &options).and_then(|lease| lease.to_vec());
        let bytes = bytes.map_err(|error| format!("offset {from} cannot be read: {error}"))?;
        let records = decode(&bytes).ok_or_else(|| format!("a bad batch follows offset {from}"))?;
        all.extend(records.into_iter().filter(|(offset, _)| (first..to).contains(offset)));
        match batches(&bytes).last().map(|(header, _)| header.next_offset()) {
            Some(next) if next != from => from = next,
            _ => break,
        }
    }
    Ok(all)
}

fn is_compacted(topic: &str) -> bool {
    [super::clients::COMPACTED, internal::OFFSETS, internal::TRANSACTIONS].contains(&topic)
}

/// The replicas of a running broker.
pub(super) struct Watched {
    node: usize,
    /// Each log, and its start and its high watermark at the last check.
    logs: Vec<(Partition, i64, i64)>,
    listed_at: Option<Duration>,
}

impl Watched {
    pub(super) fn new(node: usize) -> Watched {
        Watched { node, logs: Vec::new(), listed_at: None }
    }

    /// Checks what has changed since the last call.
    pub(super) fn check(&mut self, world: &World, engine: &Engine) {
        self.check_listed(world);
        if self.listed_at.is_none_or(|at| at + ms(200) < world.now.get()) {
            self.list(engine);
            self.listed_at = Some(world.now.get());
            self.check_listed(world);
        }
    }

    fn check_listed(&mut self, world: &World) {
        for (log, start, checked) in &mut self.logs {
            let now = (log.log_start_offset().0, log.high_watermark().0);
            if now != (*start, *checked) && log.first_damage().is_none() {
                let from = (*checked).min(now.1).max(now.0);
                if let Err(what) = world.check_replica(self.node, log, from) {
                    world.violate(format!("{} on broker {}: {what}", log.name(), self.node));
                }
                (*start, *checked) = now;
            }
        }
    }

    fn list(&mut self, engine: &Engine) {
        let before = std::mem::take(&mut self.logs);
        for name in engine.partition_names() {
            let Ok(log) = engine.partition(name.topic(), name.partition()) else { continue };
            let known = before.iter().find(|(known, ..)| *known.name() == name);
            let (start, checked) = known.map_or((0, 0), |(_, start, checked)| (*start, *checked));
            self.logs.push((log, start, checked));
        }
    }
}

impl World {
    /// Brings the history up to date with all brokers, since a response may be faster than the next check.
    pub(super) fn history<T>(
        &self,
        topic: &str,
        index: i32,
        look: impl FnOnce(&History) -> T,
    ) -> T {
        let name = format!("{topic}-{index}");
        let end = self.histories.borrow_mut().entry(name.clone()).or_default().records.len() as i64;
        for node in super::network::BROKERS {
            let log = self.log(node, topic, index).filter(|log| log.high_watermark().0 > end);
            if let Some(Err(what)) = log.map(|log| self.check_replica(node, &log, end)) {
                self.violate(format!("{name} on broker {node}: {what}"));
            }
        }
        look(&self.histories.borrow()[&name])
    }

    /// The log of a broker that serves clients.
    pub(super) fn log(&self, node: usize, topic: &str, index: i32) -> Option<Partition> {
        let engine = self.node(node, |it| it.engine.clone().filter(|_| !it.machine.is_dead()))?;
        engine.partition(topic, index as u32).ok()
    }

    /// Compares a replica with the history, from an offset up to its high watermark.
    pub(super) fn check_replica(
        &self,
        node: usize,
        log: &Partition,
        from: i64,
    ) -> Result<(), String> {
        let (start, end) = (log.log_start_offset().0, log.high_watermark().0);
        if log.name().topic() == UNCLEAN {
            return Ok(());
        }
        let from = from.max(start);
        let mut histories = self.histories.borrow_mut();
        let history = histories.entry(log.name().to_string()).or_default();
        history.deleted_below = history.deleted_below.max(start);
        let (topic, committed) = (log.name().topic(), history.records.len() as i64);
        // A broker that is starting or stopping may have committed records that nobody has checked.
        let (from, records) = match read(log, from.min(committed.max(start)), end).ok() {
            Some(records) => (from, Some(records)),
            // A leader may be damaged, or delete its replica in the step that commits the records.
            None if (start..end).contains(&committed) => {
                (committed, self.read_elsewhere(log, committed, end))
            }
            None => (from, None),
        };
        let Some(records) = records else { return Ok(()) };
        // Retention may delete records in the same step that commits them. Then a replica that can be elected has to have them.
        let deleted = (start > committed).then(|| self.read_elsewhere(log, committed, start));
        let may_have_rotted = self.has_lost_data.get() && node == self.plan.victim;
        let mut has = BTreeSet::new();
        for (offset, record) in deleted.flatten().into_iter().flatten().chain(records) {
            has.insert(offset);
            match history.records.get(offset as usize) {
                Some(known) if *known == record => {}
                // No checksum covers the epoch, so the scrubber may have yet to find it. In the end all replicas have to be equal.
                Some(known) if may_have_rotted && known.has_flipped_epoch_in(&record) => {}
                Some(known) => {
                    return Err(format!(
                        "offset {offset} has {record:?}, but {known:?} was committed"
                    ));
                }
                None if offset > history.records.len() as i64 => {
                    return Err(format!("offset {} is missing", history.records.len()));
                }
                None => {
                    let is_unique = record.marker.is_none() && !internal::is_internal(topic);
                    let first =
                        history.values.insert(record.value.clone().unwrap_or_default(), offset);
                    // As in Kafka, a replica may forget a producer when retention has deleted all its records.
                    if is_unique && first.is_some_and(|first| first >= history.deleted_below) {
                        return Err(format!("offset {offset} has {record:?} a second time"));
                    }
                    history.records.push(record);
                }
            }
        }
        if let Some(lost) =
            (from..end).find(|at| !has.contains(at) && !history.is_obsolete(topic, *at))
        {
            return Err(format!("offset {lost} is missing below the high watermark {end}"));
        }
        self.check_log_start(topic, start, history)?;
        match history.records.last() {
            Some(last) if end > committed => self.check_commit(node, log, end, last.leader_epoch),
            _ => Ok(()),
        }
    }

    fn read_elsewhere(&self, log: &Partition, from: i64, to: i64) -> Option<Vec<(i64, Record)>> {
        let (topic, index) = (log.name().topic(), log.name().partition() as i32);
        let state = self.quorum.borrow().partition(topic, index)?.clone();
        let others = state
            .isr
            .iter()
            .chain(&state.elr)
            .filter_map(|id| self.log(id.0 as usize, topic, index));
        others
            .filter_map(|other| read(&other, from, to).ok())
            .find(|all| all.len() as i64 == to - from)
    }

    fn check_log_start(&self, topic: &str, start: i64, history: &History) -> Result<(), String> {
        let is_allowed = match topic {
            _ if start == 0 => true,
            // Its values begin with the time at which they were sent.
            super::clients::EXPIRING => {
                history.records.get(start as usize - 1).is_some_and(|last| {
                    let sent = last.value.as_ref().unwrap().split(' ').next().unwrap();
                    ms(sent.parse::<u64>().unwrap() + RETENTION_MS) <= self.now.get()
                })
            }
            // The share coordinator deletes what its snapshots have replaced.
            internal::SHARE_GROUPS => start <= history.records.len() as i64,
            _ => false,
        };
        if is_allowed {
            Ok(())
        } else {
            Err(format!("the records below offset {start} are deleted"))
        }
    }

    /// A leader has raised the high watermark to `end`. It may do so only if the records are on its own disk, and on that of every replica
    /// that the controller may elect. So a deposed leader commits nothing that the next one lacks.
    fn check_commit(
        &self,
        node: usize,
        log: &Partition,
        end: i64,
        epoch: i32,
    ) -> Result<(), String> {
        let (name, quorum) = (log.name(), self.quorum.borrow());
        let state = quorum.partition(name.topic(), name.partition() as i32).unwrap();
        let electable = state.isr.iter().chain(&state.elr).copied();
        for BrokerId(member) in electable.chain([BrokerId(node as i32)]) {
            let member = member as usize;
            let Some(log) = self.log(member, name.topic(), name.partition() as i32) else {
                continue;
            };
            // A damaged replica leaves the ISR by itself, and so does one that has lost its log.
            if member != node && self.has_lost_data.get() && member == self.plan.victim {
                continue;
            }
            let recovered = self.node(member, |it| it.recovered.get(&name.to_string()).copied());
            let durable = log.durable_offset().0.max(recovered.unwrap_or(0));
            let has = log.leader_epoch_at(Offset(end - 1));
            if durable < end || has != Some(LeaderEpoch(epoch)) && log.log_start_offset().0 < end {
                return Err(format!(
                    "offset {} of epoch {epoch} is committed, but broker {member} is durable below {durable} and has {has:?} there; {state}",
                    end - 1
                ));
            }
        }
        Ok(())
    }

    /// Why the cluster has not come to rest, if it has not.
    pub(super) fn check_converged(&self) -> Result<(), String> {
        let partitions = self.quorum.borrow().partitions.clone();
        for state in partitions {
            if state.isr.len() < state.replicas().len() || state.is_reassigning() {
                return Err(state.to_string());
            }
            let leader = self.log(state.leader.0 as usize, &state.topic, state.index);
            let end = match leader.filter(|_| state.topic == UNCLEAN) {
                Some(leader) => leader.log_end_offset().0,
                None => {
                    self.history(&state.topic, state.index, |history| history.records.len() as i64)
                }
            };
            let has_stray = |node: &usize| {
                state.directory(BrokerId(*node as i32)).is_none()
                    && self.log(*node, &state.topic, state.index).is_some()
            };
            if let Some(node) = super::network::BROKERS.into_iter().find(has_stray) {
                return Err(format!("broker {node} has kept its log; {state}"));
            }
            for BrokerId(node) in state.isr.iter().copied() {
                let log = self.log(node as usize, &state.topic, state.index);
                let log = log.ok_or_else(|| format!("broker {node} has no log; {state}"))?;
                let offsets =
                    [log.last_stable_offset(), log.high_watermark(), log.log_end_offset()];
                if offsets != [Offset(end); 3] || log.first_damage().is_some() {
                    return Err(format!(
                        "broker {node} has {offsets:?} of {end} records, and {:?}; {state}",
                        log.first_damage()
                    ));
                }
            }
        }
        Ok(())
    }

    /// Reads every replica again, from its start.
    pub(super) fn check_all_replicas(&self) -> Result<(), String> {
        let partitions = self.quorum.borrow().partitions.clone();
        for state in partitions {
            let mut of_others = BTreeMap::new();
            for BrokerId(node) in state.replicas() {
                let wrong = |what| format!("{} on broker {node}: {what}", state.name());
                let log = self.log(node as usize, &state.topic, state.index).unwrap();
                let records = read(&log, log.log_start_offset().0, log.log_end_offset().0);
                for (offset, record) in records.map_err(wrong)? {
                    if let Some(other) =
                        of_others.insert(offset, record.clone()).filter(|it| *it != record)
                    {
                        return Err(wrong(format!(
                            "offset {offset} has {record:?}, and {other:?} elsewhere"
                        )));
                    }
                }
                self.check_replica(node as usize, &log, 0).map_err(wrong)?;
            }
        }
        Ok(())
    }
}

impl History {
    /// Whether compaction may have removed a record.
    fn is_obsolete(&self, topic: &str, offset: i64) -> bool {
        let Some(record) = self.records.get(offset as usize) else { return false };
        let later = &self.records[offset as usize + 1..];
        let is_aborted = || {
            let marker = later
                .iter()
                .find(|one| one.marker.is_some() && one.producer_id == record.producer_id);
            record.is_transactional && marker.is_some_and(|marker| marker.marker == Some(false))
        };
        is_compacted(topic)
            && (record.marker.is_some()
                || record.value.is_none()
                || later.iter().any(|one| one.key == record.key)
                || is_aborted())
    }

    /// Whether a reader that was at `from` may go on at `to`.
    pub(super) fn may_skip(&self, topic: &str, from: i64, to: i64) -> bool {
        (from..to).all(|offset| self.is_obsolete(topic, offset))
    }
}

pub(super) type Histories = BTreeMap<String, History>;
