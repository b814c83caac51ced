//! What the broker is like at a moment, gathered for metrics and for the page: once for all who ask within a second (Kafka: `BrokerTopicStats`).

#![forbid(unsafe_code)]

use crate::broker::Broker;
use crate::collections::HashMap;
use crate::groups::GroupOffset;
use crate::net::{Loops, Totals};
use crate::sync::Mutex;
use crate::topics::Topic;
use loglane::{EngineStat, Event, Uuid};
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::mpsc::channel;
use std::time::{Duration, Instant};

/// A look is shown again to those who ask so soon after it.
const FRESH: Duration = Duration::from_secs(1);
/// How often one is kept, and how many: rates are those since the oldest.
pub(super) const KEEP_EVERY: Duration = Duration::from_secs(10);
const KEPT_MAX: usize = 7;
/// Most offsets of groups that are looked at, for each partition of `__consumer_offsets`.
const OFFSETS_MAX: usize = 5_000;
/// How long the groups may take: they are read from the disk when they are first asked for.
const GROUPS_WAIT: Duration = Duration::from_secs(5);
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
    pub(super) engine: EngineStat,
    /// How many events there were, by kind, and the latest.
    pub(super) events: BTreeMap<&'static str, u64>,
    pub(super) latest: VecDeque<Arc<Event>>,
    /// Size and free bytes of the disk.
    pub(super) disk: Option<(u64, u64)>,
    /// The look that rates are since.
    before: Option<Arc<Snapshot>>,
}

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct TopicSnapshot {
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
    next_event: u64,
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
        let read = broker.engine.events(state.next_event);
        state.next_event = read.next;
        for event in read.events {
            *state.events.entry(event.kind.name()).or_default() += 1;
            state.latest_events.push_front(event);
        }
        state.latest_events.truncate(EVENTS_MAX);
        let disk = rustix::fs::statvfs(&broker.options.dir).ok();
        Snapshot {
            at: Instant::now(),
            totals: Totals::of(self.loops.outboxes.iter().map(|outbox| &outbox.traffic)),
            topics,
            lags: self.lags(),
            queues: broker.shares.counts(),
            paused: self.paused(),
            engine: broker.engine.stat(),
            events: state.events.clone(),
            latest: state.latest_events.clone(),
            disk: disk.map(|disk| (disk.f_blocks * disk.f_frsize, disk.f_bavail * disk.f_frsize)),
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

    fn lags(&self) -> BTreeMap<(String, String), u64> {
        let (sender, receiver) = channel();
        self.broker.groups.progress(OFFSETS_MAX, move |progress| drop(sender.send(progress)));
        let mut lags: BTreeMap<(String, String), u64> = BTreeMap::new();
        for progress in receiver.recv_timeout(GROUPS_WAIT).unwrap_or_default() {
            if let Some(lag) = self.lag(&progress) {
                let place = (progress.group.to_string(), progress.topic.to_string());
                *lags.entry(place).or_default() += lag;
            }
        }
        lags
    }

    fn lag(&self, progress: &GroupOffset) -> Option<u64> {
        let topic = self.broker.topics.by_name(&progress.topic)?;
        let partition = &self.broker.replicas.find(&topic, progress.partition).ok()?.log;
        // Records that were deleted are not to be read any more.
        let from = progress.offset.max(partition.log_start_offset().0);
        let lag = partition.high_watermark().0 - from;
        Some(u64::try_from(lag).unwrap_or_default())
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
            engine: self.engine,
            events: BTreeMap::new(),
            latest: VecDeque::new(),
            disk: None,
            before: None,
        }
    }
}
