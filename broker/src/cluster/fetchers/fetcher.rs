//! Fetches from one leader for all replicas that follow it (Kafka's `AbstractFetcherThread` and `RemoteLeaderEndPoint`).

#![forbid(unsafe_code)]

use super::copying::{self, Copied};
use crate::cluster::client::Backoff;
use crate::cluster::replicas::{FetchMode, Replica};
use crate::cluster::replication::Replication;
use crate::cluster::sender::{Broker, BrokerClient};
use crate::collections::HashMap;
use crate::planted::{Bug, planted};
use crate::runtime;
use crate::sync::{Condvar, Mutex, channel};
use loglane::format::Batch;
use loglane::{Error, LeaderEpoch, Offset, Partition, Pending, Uuid};
use loglane_protocol::ResponseError as Code;
use loglane_protocol::messages::fetch_request::{FetchPartition, FetchTopic, ReplicaState};
use loglane_protocol::messages::fetch_response::PartitionData;
use loglane_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use loglane_protocol::messages::{BrokerId, FetchRequest, FetchResponse, ListOffsetsRequest};
use std::fmt::Display;
use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::sync::mpsc::RecvTimeoutError;
use std::time::{Duration, Instant};

/// The leader answers after this time if there is nothing new.
const WAIT_MS: i32 = 500;
/// Most bytes of a partition and of a response, except for a single larger batch.
const PARTITION_BYTES_MAX: i32 = 1 << 20;
const BYTES_MAX: i32 = 10 << 20;
/// What keeps a leader from being followed is logged this often.
const LOG_INTERVAL: Duration = Duration::from_secs(10);

/// A replica that gets no records is logged after this time, which brokers may need to agree on the metadata, and then this often.
const STALL_TIME: Duration = Duration::from_secs(5);
const STALL_LOG_INTERVAL: Duration = Duration::from_secs(60);

/// What ListOffsets has in place of a time for the two ends of a log.
const LATEST: i64 = -1;
const EARLIEST: i64 = -2;

type TopicIdPartition = (Uuid, i32);

pub(super) struct Fetcher {
    leader: BrokerId,
    state: Mutex<FetcherState>,
    changed: Condvar,
}

#[derive(Default)]
struct FetcherState {
    partitions: HashMap<TopicIdPartition, PartitionFetchState>,
    /// Rises with each response that has records.
    round: u64,
    is_stopped: bool,
}

/// A replica that follows this leader.
#[derive(Clone)]
struct PartitionFetchState {
    replica: Arc<Replica>,
    /// Of the leader, as the metadata has it.
    epoch: i32,
    /// It lacks records that the leader has committed.
    is_behind: bool,
    /// When it last got records. Those that have waited longest are asked for first.
    round: u64,
    /// It is not asked for before this time, and after a further failure not for this long.
    due: Instant,
    backoff: Backoff,
    /// It gets no records, and that is logged at this time.
    warn_at: Option<Instant>,
}

/// One partition of a fetch, with its fetch offset.
struct PartitionFetch {
    follower: PartitionFetchState,
    from: Offset,
    /// Its log is damaged at that offset, and it only wants to know whether the leader has the records.
    is_probe: bool,
    /// A throttle applies to it.
    is_throttled: bool,
}

impl Fetcher {
    pub(super) fn new(leader: BrokerId) -> Fetcher {
        Fetcher { leader, state: Mutex::default(), changed: Condvar::default() }
    }

    pub(super) fn add(&self, replica: &Arc<Replica>, epoch: i32) {
        let mut state = self.state.lock();
        let follower = PartitionFetchState {
            replica: Arc::clone(replica),
            epoch,
            is_behind: true,
            round: 0,
            due: runtime::now(),
            backoff: Backoff::new(),
            warn_at: None,
        };
        state.partitions.insert((replica.topic_id, replica.number), follower);
        self.changed.notify_all();
    }

    pub(super) fn remove(&self, id: &TopicIdPartition) {
        self.state.lock().partitions.remove(id);
    }

    pub(super) fn stop(&self) {
        self.state.lock().is_stopped = true;
        self.changed.notify_all();
    }

    /// Runs until it is stopped.
    pub(super) fn run(&self, on: &Arc<Replication>) {
        let (mut client, mut backoff) =
            (BrokerClient::new(&Broker(Arc::clone(on), self.leader)), Backoff::new());
        let (mut fails_since, mut logged) = (None, None::<Instant>);
        while let Some(due) = self.due(on) {
            let Err(why) = self.round(on, &mut client, due) else {
                (backoff, fails_since) = (Backoff::new(), None);
                continue;
            };
            client.disconnect();
            let since = *fails_since.get_or_insert_with(runtime::now);
            if runtime::since(since) > LOG_INTERVAL
                && logged.is_none_or(|logged| runtime::since(logged) > LOG_INTERVAL)
            {
                logged = Some(runtime::now());
                let (broker, seconds) = (self.leader.0, runtime::since(since).as_secs());
                let (partition, partitions) = self.example();
                tracing::warn!(broker, %why, seconds, partition, partitions, "fetches from the leader fail; retrying");
            }
            if on.end.pause(backoff.next()) {
                return;
            }
        }
    }

    /// One of the partitions that follow this leader, and their number.
    fn example(&self) -> (String, usize) {
        let state = self.state.lock();
        let first = state.partitions.values().map(|follower| follower.replica.log.name()).min();
        (first.map(ToString::to_string).unwrap_or_default(), state.partitions.len())
    }

    /// Waits until there are replicas to ask for. `None` at the end.
    fn due(&self, on: &Replication) -> Option<Vec<PartitionFetchState>> {
        let mut state = self.state.lock();
        while !state.is_stopped && !on.end.is_set() {
            if state.partitions.is_empty() {
                state = self.changed.wait(state);
                continue;
            }
            let (now, image) = (runtime::now(), on.image.load());
            let is_used_up = on.throttle.is_used_up(&image);
            let waits = |follower: &PartitionFetchState| {
                let Replica { topic, number, .. } = &*follower.replica;
                is_used_up && follower.is_behind && on.throttle.is_for(&image, topic, *number)
                    || follower.replica.fetch_mode() == FetchMode::Paused
            };
            let due = state
                .partitions
                .values()
                .filter(|follower| follower.due <= now && !waits(follower));
            let mut due: Vec<PartitionFetchState> = due.cloned().collect();
            if !due.is_empty() {
                due.sort_by_key(|one| (one.round, one.replica.topic_id, one.replica.number));
                return Some(due);
            }
            state = self.changed.wait_timeout(state, Backoff::MIN).0;
        }
        None
    }

    /// Sends one fetch, and applies its response.
    fn round(
        &self,
        on: &Replication,
        client: &mut BrokerClient,
        due: Vec<PartitionFetchState>,
    ) -> io::Result<()> {
        let fetches = self.prepare(on, due);
        if fetches.is_empty() {
            return Ok(());
        }
        let response = client.try_call(&request(on, fetches.values()))?;
        for fetch in self.apply(on, &fetches, &response)? {
            self.handle_out_of_range(on, client, fetch)?;
        }
        Ok(())
    }

    /// Appends the records of a response, or truncates the logs that diverge. Returns the fetches whose offset is out of range.
    fn apply<'f>(
        &self,
        on: &Replication,
        fetches: &'f HashMap<TopicIdPartition, PartitionFetch>,
        response: &FetchResponse,
    ) -> io::Result<Vec<&'f PartitionFetch>> {
        if response.error_code != 0 {
            let why = format!("the broker answers with error {}", response.error_code);
            return Err(io::Error::other(why));
        }
        let (mut started, mut out_of_range) = (Vec::new(), Vec::new());
        for topic in &response.responses {
            for data in &topic.partitions {
                let Some(fetch) = fetches.get(&(topic.topic_id, data.partition_index)) else {
                    continue;
                };
                if fetch.is_throttled {
                    on.throttle.use_up(data.records.as_ref().map_or(0, |records| records.len()));
                }
                match data.error_code {
                    0 if fetch.is_probe => self.probed(fetch, data),
                    0 => started.extend(fetch.change(|log| {
                        (fetch, data, copying::start(log, fetch.follower.epoch, data))
                    })),
                    code if code == Code::OffsetOutOfRange.code() => out_of_range.push(fetch),
                    // Most often one of both brokers has not read the metadata yet.
                    code => self.refused(fetch, code),
                }
            }
        }
        for (fetch, data, append) in started {
            match append.and_then(|append| append.map(|append| wait(on, append)).transpose()) {
                Ok(_) => self.finish(fetch, data),
                Err(error) => self.failed(&fetch.follower, &error),
            }
        }
        Ok(out_of_range)
    }

    /// Makes what the replicas have durable: whoever asks from an offset on promises to keep all before it. All of them share the disk's time.
    fn prepare(
        &self,
        on: &Replication,
        due: Vec<PartitionFetchState>,
    ) -> HashMap<TopicIdPartition, PartitionFetch> {
        let image = on.image.load();
        let flushes = due.into_iter().map(|follower| {
            let log = &follower.replica.log;
            let (from, is_probe) = match follower.replica.fetch_mode() {
                FetchMode::Probe(damage) => (damage.max(log.log_start_offset()), true),
                FetchMode::Append | FetchMode::Paused => (log.log_end_offset(), false),
            };
            let flush = (!is_probe && log.durable_offset() < from).then(|| log.start_flush());
            (follower, from, is_probe, flush)
        });
        let flushes: Vec<_> = flushes.collect();
        let durable = flushes.into_iter().filter_map(|(follower, from, is_probe, flush)| {
            if let Some(Err(error)) = flush.map(|flush| wait(on, flush?)) {
                self.failed(&follower, &error);
                return None;
            }
            let Replica { topic, topic_id, number, .. } = &*follower.replica;
            let is_throttled = follower.is_behind && on.throttle.is_for(&image, topic, *number);
            Some(((*topic_id, *number), PartitionFetch { from, is_probe, is_throttled, follower }))
        });
        durable.collect()
    }

    /// Notes how a replica stands when the leader's records are on disk.
    fn finish(&self, fetch: &PartitionFetch, data: &PartitionData) {
        let PartitionFetchState { replica, epoch, .. } = &fetch.follower;
        let finished = replica.while_following(*epoch, |log| {
            let copied = copying::finish(log, *epoch, data)?;
            if data.diverging_epoch.epoch < 0 {
                let has_caught_up = log.log_end_offset().0 >= data.high_watermark;
                replica.copied(has_caught_up, copying::skips(fetch.from, data));
            }
            Ok(copied)
        });
        match finished {
            // It does not follow this leader any more.
            None => {}
            // The next fetch would get the same response at once.
            Some(Ok(_))
                if data.diverging_epoch.epoch >= 0
                    && replica.log.log_end_offset() == fetch.from =>
            {
                self.postpone(
                    fetch,
                    &"the log diverges from the leader's, and truncating it has removed nothing",
                );
            }
            Some(Ok(Copied::Unusable)) => {
                self.postpone(fetch, &copying::why_unusable(*epoch, data))
            }
            Some(Ok(copied)) => self.note(&fetch.follower, |known, round| {
                (known.backoff, known.warn_at) = (Backoff::new(), None);
                if let Copied::Some { is_behind } = copied {
                    (known.round, known.is_behind) = (round, is_behind);
                } else {
                    known.is_behind = false;
                }
            }),
            Some(Err(error)) => self.failed(&fetch.follower, &error),
        }
    }

    /// The leader has answered for the offset at which this replica is damaged. If its own records there are no better, the replica
    /// keeps all that it has.
    fn probed(&self, fetch: &PartitionFetch, data: &PartitionData) {
        let PartitionFetchState { replica, epoch, .. } = &fetch.follower;
        let records = data.records.as_deref().unwrap_or_default();
        let is_uncommitted = data.diverging_epoch.epoch >= 0 || data.high_watermark <= fetch.from.0;
        match Batch::check(records) {
            Err(_) if records.is_empty() && !is_uncommitted => {
                self.postpone(fetch, &"the leader sends no records for the damaged offset");
            }
            Err(fault) if !is_uncommitted => self.postpone(fetch, &fault),
            _ => {
                if let Err(error) = replica.truncate_at_damage(*epoch) {
                    self.failed(&fetch.follower, &error);
                }
            }
        }
    }

    /// The leader has no record at the end of this log: this log is longer than the leader's, or the leader has deleted what would come next.
    fn handle_out_of_range(
        &self,
        on: &Replication,
        client: &mut BrokerClient,
        fetch: &PartitionFetch,
    ) -> io::Result<()> {
        let mut list = |time| match list(on, client, &fetch.follower, time) {
            Ok(Err(code)) => {
                self.refused(fetch, code);
                Ok(None)
            }
            listed => listed.map(Result::ok),
        };
        let Some(end) = list(LATEST)? else { return Ok(()) };
        let PartitionFetchState { replica, epoch, .. } = &fetch.follower;
        let changed = if end < fetch.from && fetch.is_probe {
            Some(replica.truncate_at_damage(*epoch))
        } else if end < fetch.from && !planted(Bug::LongerLogKept) {
            fetch.change(|log| copying::truncate_to(log, end, "it is longer than the leader's"))
        } else {
            let Some(start) = list(EARLIEST)? else { return Ok(()) };
            if start <= fetch.from {
                self.refused(fetch, Code::OffsetOutOfRange.code());
                return Ok(());
            }
            if fetch.is_probe {
                // Deleting the damaged records is not enough: with a wrong base offset the log would keep them, and end in the wrong place.
                Some(replica.truncate_at_damage(*epoch))
            } else {
                let (partition, from) = (replica.log.name(), fetch.from.0);
                tracing::info!(%partition, from, to = start.0, "the leader has deleted what this replica lacks; moving the log start to the leader's");
                fetch.change(|log| log.reset(start).map(drop))
            }
        };
        if let Some(Err(error)) = changed {
            self.failed(&fetch.follower, &error);
        }
        Ok(())
    }

    fn refused(&self, fetch: &PartitionFetch, code: i16) {
        match Code::try_from_code(code) {
            Some(name) => self.postpone(fetch, &format_args!("the leader answers {name:?}")),
            None => self.postpone(fetch, &format_args!("the leader answers with error {code}")),
        }
    }

    /// Asks for a replica later, and says why if that goes on.
    fn postpone(&self, fetch: &PartitionFetch, why: &dyn Display) {
        let (now, mut is_stalled) = (runtime::now(), false);
        self.note(&fetch.follower, |known, _| {
            known.due = now + known.backoff.next();
            is_stalled = *known.warn_at.get_or_insert(now + STALL_TIME) <= now;
            if is_stalled {
                known.warn_at = Some(now + STALL_LOG_INTERVAL);
            }
        });
        let (partition, leader) = (fetch.follower.replica.log.name(), self.leader.0);
        let offset = fetch.from.0;
        match is_stalled {
            true => {
                tracing::warn!(%partition, leader, offset, %why, "the follower cannot go on; retrying")
            }
            false => {
                tracing::debug!(%partition, leader, offset, %why, "the leader gives no records")
            }
        }
    }

    /// The replica cannot go on by itself.
    fn failed(&self, follower: &PartitionFetchState, error: &Error) {
        // The partition was deleted, or the broker stops.
        if !matches!(error, Error::Closed { .. }) {
            let partition = follower.replica.log.name();
            tracing::error!(%partition, %error, "a replica cannot copy its leader's records");
        }
        self.note(follower, |known, _| known.due = runtime::now() + LOG_INTERVAL);
    }

    /// Changes what is known of a replica, if it still follows in the same epoch.
    fn note(
        &self,
        follower: &PartitionFetchState,
        change: impl FnOnce(&mut PartitionFetchState, u64),
    ) {
        let FetcherState { partitions: all, round, .. } = &mut *self.state.lock();
        let known = all.get_mut(&(follower.replica.topic_id, follower.replica.number));
        if let Some(known) = known.filter(|known| known.epoch == follower.epoch) {
            *round += 1;
            change(known, *round);
        }
    }
}

impl PartitionFetch {
    /// Changes the log, unless the replica has had another leader since it was asked for.
    fn change<T>(&self, change: impl FnOnce(&Partition) -> T) -> Option<T> {
        let PartitionFetch { follower, from, .. } = self;
        let changed = follower.replica.while_following(follower.epoch, |log| {
            (log.log_end_offset() == *from).then(|| change(log))
        });
        changed.flatten()
    }
}

/// Waits for the engine, but not beyond the end of the member: the event loops run the engine, and they end first.
fn wait<T: Send + 'static>(on: &Replication, pending: Pending<T>) -> loglane::Result<T> {
    let (sender, answer) = channel();
    pending.on_ready(move |result| drop(sender.send(result)));
    loop {
        match answer.recv_timeout(Backoff::MIN) {
            Ok(result) => return result,
            Err(RecvTimeoutError::Timeout) if !on.end.is_set() => {}
            Err(_) => return Err(Error::Closed { what: "the broker".into() }),
        }
    }
}

fn request<'a>(on: &Replication, fetch: impl Iterator<Item = &'a PartitionFetch>) -> FetchRequest {
    let mut fetch: Vec<&PartitionFetch> = fetch.collect();
    fetch.sort_by_key(|one| {
        let PartitionFetchState { round, replica, .. } = &one.follower;
        (*round, replica.topic_id, replica.number)
    });
    let partition = |one: &&PartitionFetch| {
        let PartitionFetchState { replica, epoch, .. } = &one.follower;
        let last_epoch = match one.is_probe {
            // A damaged log may have an epoch that never was, which the leader would refuse for good.
            true => {
                replica.log.leader_epoch_at(Offset(one.from.0 - 1)).filter(|last| last.0 <= *epoch)
            }
            false => replica.log.leader_epoch(),
        };
        FetchPartition::default()
            .with_partition(replica.number)
            .with_current_leader_epoch(*epoch)
            .with_fetch_offset(one.from.0)
            .with_last_fetched_epoch(last_epoch.map_or(-1, |LeaderEpoch(epoch)| epoch))
            .with_log_start_offset(replica.log.log_start_offset().0)
            .with_partition_max_bytes(PARTITION_BYTES_MAX)
    };
    let id = |one: &PartitionFetch| one.follower.replica.topic_id;
    let topics = fetch.chunk_by(|a, b| id(a) == id(b)).filter_map(|of_topic| {
        let partitions = of_topic.iter().map(partition).collect();
        Some(FetchTopic::default().with_topic_id(id(of_topic.first()?)).with_partitions(partitions))
    });
    let replica = ReplicaState::default()
        .with_replica_id(on.node.id.into())
        .with_replica_epoch(on.broker_epoch);
    FetchRequest::default()
        .with_replica_state(replica)
        .with_max_wait_ms(WAIT_MS)
        .with_min_bytes(1)
        .with_max_bytes(BYTES_MAX)
        .with_topics(topics.collect())
}

/// Where the leader's log begins or ends, or the leader's error.
fn list(
    on: &Replication,
    client: &mut BrokerClient,
    follower: &PartitionFetchState,
    time: i64,
) -> io::Result<Result<Offset, i16>> {
    let Replica { topic, number, .. } = &*follower.replica;
    let partition = ListOffsetsPartition::default()
        .with_partition_index(*number)
        .with_current_leader_epoch(follower.epoch)
        .with_timestamp(time);
    let topic =
        ListOffsetsTopic::default().with_name(topic.clone()).with_partitions(vec![partition]);
    let request =
        ListOffsetsRequest::default().with_replica_id(on.node.id.into()).with_topics(vec![topic]);
    let response = client.try_call(&request)?;
    let mut partitions = response.topics.into_iter().flat_map(|topic| topic.partitions);
    let listed = partitions.next().ok_or(ErrorKind::InvalidData)?;
    Ok(match listed.error_code {
        0 => Ok(Offset(listed.offset)),
        code => Err(code),
    })
}
