//! What the broker is like at a moment, gathered for metrics and for the page: once for all who ask within a second (Kafka: `BrokerTopicStats`).

#![forbid(unsafe_code)]

use super::replication::Replication;
use crate::broker::Broker;
use crate::collections::HashMap;
use crate::net::{Loops, Totals};
use crate::sync::Mutex;
use crate::topics::Topic;
use loglane::{EngineStat, Event, Uuid};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// A look is shown again to those who ask so soon after it.
const FRESH: Duration = Duration::from_secs(1);
/// How often one is kept, and how many: rates are those since the oldest.
pub(super) const KEEP_EVERY: Duration = Duration::from_secs(10);
const KEPT_MAX: usize = 7;
/// Events that the page shows.
const EVENTS_MAX: usize = 20;

#[derive(Debug)]
pub(super) struct Snapshot {
    at: Instant,
    pub(super) totals: Totals,
    /// By name.
    pub(super) topics: BTreeMap<String, TopicSnapshot>,
    /// How many records a group has not read yet, by group and topic.
    pub(super) lags: BTreeMap<(String, String), u64>,
    /// For each share group and topic, the records that are locked now, that were given again, and that were archived.
    pub(super) queues: BTreeMap<(String, String), [u64; 3]>,
    /// The topics that delete and compact nothing, with the settings that cannot be served.
    pub(super) paused: BTreeMap<String, String>,
    pub(super) replication: Replication,
    /// The dynamic settings that do not hold, and the listeners whose stores cannot be used.
    pub(super) unserved: BTreeSet<String>,
    pub(super) stale_listeners: BTreeSet<String>,
    pub(super) dirs: Vec<DirSnapshot>,
    pub(super) engine: EngineStat,
    /// How many events there were, by kind, and the latest.
    pub(super) events: BTreeMap<&'static str, u64>,
    pub(super) latest: VecDeque<Arc<Event>>,
    /// Size and free bytes of the disk.
    pub(super) disk: Option<(u64, u64)>,
    /// The look that rates are since.
    before: Option<Arc<Snapshot>>,
}

/// A directory of `log.dirs`.
#[derive(Debug)]
pub(super) struct DirSnapshot {
    pub(super) path: String,
    /// Size and free bytes of its disk.
    pub(super) disk: Option<(u64, u64)>,
    pub(super) is_full: bool,
    pub(super) is_cordoned: bool,
}

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct TopicSnapshot {
    /// The bytes and the records that clients have produced here, and the bytes that they have fetched.
    pub(super) traffic: Option<[u64; 3]>,
    pub(super) partitions: i32,
    pub(super) bytes: u64,
    /// Of the partitions that are in use: how many, and their next offsets added up.
    used: i32,
    offsets: u64,
}

/// Looks at a broker again and again.
pub(super) struct Watch {
    broker: Arc<Broker>,
    loops: Arc<Loops>,
    state: Mutex<SnapshotHistory>,
}

#[derive(Default)]
struct SnapshotHistory {
    latest: Option<Arc<Snapshot>>,
    /// The oldest first.
    kept: VecDeque<Arc<Snapshot>>,
    /// Sizes of partitions that nobody has used yet: they stay as they are.
    unused: HashMap<(Uuid, i32), u64>,
    /// Of the engine of each directory.
    next_events: Vec<u64>,
    events: BTreeMap<&'static str, u64>,
    latest_events: VecDeque<Arc<Event>>,
}

impl Watch {
    pub(super) fn new(broker: &Arc<Broker>, loops: &Arc<Loops>) -> Watch {
        let (broker, loops) = (Arc::clone(broker), Arc::clone(loops));
        Watch { broker, loops, state: Mutex::default() }
    }

    pub(super) fn broker(&self) -> &Arc<Broker> {
        &self.broker
    }

    pub(super) fn loops(&self) -> &Loops {
        &self.loops
    }

    /// The look of this second.
    pub(super) fn look(&self) -> Arc<Snapshot> {
        self.look_within(FRESH)
    }

    /// One that is not older than this. Who comes while another looks waits for what that one sees.
    pub(super) fn look_within(&self, age: Duration) -> Arc<Snapshot> {
        let mut state = self.state.lock();
        if let Some(latest) = state.latest.as_ref().filter(|look| look.at.elapsed() < age) {
            return Arc::clone(latest);
        }
        let look = Arc::new(self.gather(&mut state));
        if state.kept.back().is_none_or(|kept| look.at - kept.at >= KEEP_EVERY) {
            state.kept.push_back(Arc::new(look.for_rates()));
            if state.kept.len() > KEPT_MAX {
                state.kept.pop_front();
            }
        }
        state.latest = Some(Arc::clone(&look));
        look
    }

    fn gather(&self, state: &mut SnapshotHistory) -> Snapshot {
        let broker = &self.broker;
        let topics = broker.topics.all();
        let unused = std::mem::take(&mut state.unused);
        let looks = topics.iter().map(|topic| {
            let look = self.look_at(topic, &unused, &mut state.unused);
            (topic.name.to_string(), look)
        });
        let topics = looks.collect();
        state.next_events.resize(broker.replicas.dirs.len(), 0);
        for (dir, next) in broker.replicas.dirs.iter().zip(&mut state.next_events) {
            let read = dir.engine.events(*next);
            *next = read.next;
            for event in read.events {
                *state.events.entry(event.kind.name()).or_default() += 1;
                state.latest_events.push_front(event);
            }
        }
        state.latest_events.truncate(EVENTS_MAX);
        let dirs = broker.replicas.dirs.iter().map(|dir| {
            let disk = rustix::fs::statvfs(dir.engine.dir()).ok();
            DirSnapshot {
                path: dir.engine.dir().display().to_string(),
                disk: disk
                    .map(|disk| (disk.f_blocks * disk.f_frsize, disk.f_bavail * disk.f_frsize)),
                is_full: dir.engine.is_full(),
                is_cordoned: dir.is_cordoned(),
            }
        });
        let dirs: Vec<DirSnapshot> = dirs.collect();
        Snapshot {
            at: Instant::now(),
            totals: Totals::of(self.loops.outboxes.iter().map(|outbox| &outbox.traffic)),
            topics,
            lags: super::lag::of_groups(broker),
            replication: Replication::of(broker),
            unserved: broker.reconfiguration.unserved(),
            stale_listeners: broker.reconfiguration.stale_listeners(),
            queues: broker.shares.counts(),
            paused: self.paused(),
            engine: broker.engine.stat(),
            events: state.events.clone(),
            latest: state.latest_events.clone(),
            disk: dirs.first().and_then(|dir| dir.disk),
            dirs,
            before: state.kept.front().cloned(),
        }
    }

    fn paused(&self) -> BTreeMap<String, String> {
        self.broker.replicas.dirs.iter().flat_map(|dir| dir.engine.paused_topics()).collect()
    }

    fn look_at(
        &self,
        topic: &Topic,
        known: &HashMap<(Uuid, i32), u64>,
        unused: &mut HashMap<(Uuid, i32), u64>,
    ) -> TopicSnapshot {
        let mut look = TopicSnapshot { partitions: topic.count(), ..TopicSnapshot::default() };
        look.traffic = self.broker.replicas.counters().of_topic(&topic.key).map(|traffic| {
            [
                traffic.produced_bytes.get(),
                traffic.produced_records.get(),
                traffic.fetched_bytes.get(),
            ]
        });
        let hosted = self.broker.replicas.of(topic);
        for number in (0..topic.count()).filter(|number| hosted.dir_of(*number).is_some()) {
            if let Some(replica) = hosted.get(number) {
                let stat = replica.log.stat();
                look.bytes += stat.bytes;
                look.used += 1;
                look.offsets += u64::try_from(stat.log_end_offset.0).unwrap_or_default();
                continue;
            }
            let place = (topic.key, number);
            let size = known.get(&place).copied();
            let size = size.unwrap_or_else(|| hosted.size_of(number));
            unused.insert(place, size);
            look.bytes += size;
        }
        look
    }
}

/// How much of each there was in a second, since a look before.
pub(super) struct Rates {
    pub(super) received_bytes: f64,
    pub(super) sent_bytes: f64,
    pub(super) requests: f64,
}

impl Snapshot {
    /// `None` with the first look.
    pub(super) fn rates(&self) -> Option<Rates> {
        let (before, now) = (&self.before.as_ref()?.totals, &self.totals);
        let requests = |totals: &Totals| totals.requests.values().sum();
        Some(Rates {
            received_bytes: self.rate(before.received_bytes, now.received_bytes)?,
            sent_bytes: self.rate(before.sent_bytes, now.sent_bytes)?,
            requests: self.rate(requests(before), requests(now))?,
        })
    }

    /// Records that a topic got in a second.
    pub(super) fn records_rate(&self, topic: &str) -> Option<f64> {
        let now = self.topics.get(topic)?;
        let before = self.before.as_ref()?.topics.get(topic)?;
        // Of a partition that is used for the first time nobody knows when its records came.
        (now.used == before.used).then(|| self.rate(before.offsets, now.offsets)).flatten()
    }

    fn rate(&self, before: u64, now: u64) -> Option<f64> {
        let seconds = (self.at - self.before.as_ref()?.at).as_secs_f64();
        (seconds > 0.0).then(|| now.saturating_sub(before) as f64 / seconds)
    }

    /// What rates are made of, without the look before it, which it would keep in memory.
    fn for_rates(&self) -> Snapshot {
        Snapshot {
            at: self.at,
            totals: self.totals.clone(),
            topics: self.topics.clone(),
            lags: BTreeMap::new(),
            queues: BTreeMap::new(),
            paused: BTreeMap::new(),
            replication: Replication::default(),
            unserved: BTreeSet::new(),
            stale_listeners: BTreeSet::new(),
            dirs: Vec::new(),
            engine: self.engine,
            events: BTreeMap::new(),
            latest: VecDeque::new(),
            disk: None,
            before: None,
        }
    }
}
