//! Fetches from one leader for all replicas that follow it (Kafka's `AbstractFetcherThread` and `RemoteLeaderEndPoint`).
//!
//! A round looks only at the *active* replicas. One that has got nothing new is idle: the fetch session repeats its last fetch, and it is
//! active again when a response names it, or when its leader or its health changes.

#![forbid(unsafe_code)]

use super::copying::{self, Copied};
use super::session::{FetchSession, TopicIdPartition};
use crate::cluster::client::Backoff;
use crate::cluster::replicas::{FetchMode, Replica};
use crate::cluster::replication::Replication;
use crate::cluster::sender::{Broker, BrokerClient};
use crate::collections::HashMap;
use crate::planted::{Bug, planted};
use crate::runtime;
use crate::sync::{Condvar, Mutex, channel};
use loglane::format::Batch;
use loglane::{Error, LeaderEpoch, Offset, Partition, Pending};
use loglane_protocol::ResponseError as Code;
use loglane_protocol::messages::fetch_request::{FetchPartition, ReplicaState};
use loglane_protocol::messages::fetch_response::PartitionData;
use loglane_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use loglane_protocol::messages::{BrokerId, FetchRequest, FetchResponse, ListOffsetsRequest};
use std::collections::BTreeSet;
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

/// The leader learns after this time that retention has moved the log start offset of an idle replica.
const LOG_START_INTERVAL: Duration = Duration::from_secs(5);

/// What ListOffsets has in place of a time for the two ends of a log.
const LATEST: i64 = -1;
const EARLIEST: i64 = -2;

type Session = FetchSession<PartitionFetch>;

pub(super) struct Fetcher {
    leader: BrokerId,
    state: Mutex<FetcherState>,
    changed: Condvar,
}

#[derive(Default)]
struct FetcherState {
    partitions: HashMap<TopicIdPartition, PartitionFetchState>,
    /// The partitions that the next round looks at, with those that were removed since the last one.
    active: BTreeSet<TopicIdPartition>,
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
        state.active.insert((replica.topic_id, replica.number));
        self.changed.notify_all();
    }

    pub(super) fn remove(&self, id: &TopicIdPartition) {
        let mut state = self.state.lock();
        state.partitions.remove(id);
        state.active.insert(*id);
    }

    pub(super) fn activate(&self, id: TopicIdPartition) {
        self.state.lock().active.insert(id);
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
        let (mut session, mut log_starts_checked) = (Session::new(), runtime::now());
        while let Some(due) = self.due(on, &mut session) {
            let Err(why) = self.round(on, &mut client, &mut session, due) else {
                (backoff, fails_since) = (Backoff::new(), None);
                if runtime::since(log_starts_checked) >= LOG_START_INTERVAL {
                    log_starts_checked = runtime::now();
                    self.check_log_starts(&session);
                }
                continue;
            };
            session.reset();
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

    /// Activates the replicas whose log no longer starts where the leader was told.
    fn check_log_starts(&self, session: &Session) {
        for (id, fetch, asked) in session.iter() {
            if fetch.follower.replica.log.log_start_offset().0 != asked.log_start_offset {
                self.activate(*id);
            }
        }
    }

    /// Waits until there are replicas to ask for, and returns the active ones among them. Those that must not fetch now leave the session.
    /// `None` at the end.
    fn due(&self, on: &Replication, session: &mut Session) -> Option<Vec<PartitionFetchState>> {
        let mut state = self.state.lock();
        while !state.is_stopped && !on.end.is_set() {
            let FetcherState { partitions, active, .. } = &mut *state;
            if session.is_new() {
                session.reset();
                active.extend(partitions.keys());
            }
            let (now, image) = (runtime::now(), on.image.load());
            let is_used_up = on.throttle.is_used_up(&image);
            let waits = |follower: &PartitionFetchState| {
                let Replica { topic, number, .. } = &*follower.replica;
                is_used_up && follower.is_behind && on.throttle.is_for(&image, topic, *number)
                    || follower.replica.fetch_mode() == FetchMode::Paused
            };
            let mut due = Vec::new();
            active.retain(|id| {
                let follower = partitions.get(id);
                match follower.filter(|follower| follower.due <= now && !waits(follower)) {
                    Some(follower) => due.push(follower.clone()),
                    None => session.forget(id),
                }
                follower.is_some()
            });
            if !due.is_empty() || !session.is_empty() {
                due.sort_by_key(|one| one.round);
                return Some(due);
            }
            session.reset();
            state = match partitions.is_empty() {
                true => self.changed.wait(state),
                false => self.changed.wait_timeout(state, Backoff::MIN).0,
            };
        }
        None
    }

    /// Sends one fetch, and applies its response.
    fn round(
        &self,
        on: &Replication,
        client: &mut BrokerClient,
        session: &mut Session,
        due: Vec<PartitionFetchState>,
    ) -> io::Result<()> {
        self.prepare(on, session, due);
        if session.is_empty() {
            session.reset();
            return Ok(());
        }
        let mut response = client.try_call(&request(on, session))?;
        if response.error_code != 0 {
            let why = format!("the broker answers with error {}", response.error_code);
            return Err(io::Error::other(why));
        }
        session.on_response(&mut response);
        for fetch in self.apply(on, session, &response) {
            self.handle_out_of_range(on, client, fetch)?;
        }
        Ok(())
    }

    /// Appends the records of a response, or truncates the logs that diverge. Returns the fetches whose offset is out of range.
    fn apply<'f>(
        &self,
        on: &Replication,
        session: &'f Session,
        response: &FetchResponse,
    ) -> Vec<&'f PartitionFetch> {
        let (mut started, mut out_of_range) = (Vec::new(), Vec::new());
        for topic in &response.responses {
            for data in &topic.partitions {
                let id = (topic.topic_id, data.partition_index);
                let Some(fetch) = session.get(&id) else { continue };
                self.activate(id);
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
        out_of_range
    }

    /// Makes what the replicas have durable: whoever asks from an offset on promises to keep all before it. All of them share the disk's time.
    fn prepare(&self, on: &Replication, session: &mut Session, due: Vec<PartitionFetchState>) {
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
        for (follower, from, is_probe, flush) in flushes {
            let Replica { ref topic, topic_id, number, .. } = *follower.replica;
            if let Some(Err(error)) = flush.map(|flush| wait(on, flush?)) {
                self.failed(&follower, &error);
                session.forget(&(topic_id, number));
                continue;
            }
            let is_throttled = follower.is_behind && on.throttle.is_for(&image, topic, number);
            let fetch = PartitionFetch { from, is_probe, is_throttled, follower };
            session.set(topic_id, fetch.to_request(), fetch);
        }
    }

    /// Notes how a replica stands when the leader's records are on disk.
    fn finish(&self, fetch: &PartitionFetch, data: &PartitionData) {
        let PartitionFetchState { replica, epoch, .. } = &fetch.follower;
        let finished = replica.while_following(*epoch, |log| {
            let copied = copying::finish(log, *epoch, data)?;
            if data.diverging_epoch.epoch < 0 {
                let has_caught_up = log.log_end_offset().0 >= data.high_watermark;
                replica.note_leaders_high_watermark(data.high_watermark);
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
            Some(Ok(Copied::Some { is_behind })) => self.note(&fetch.follower, |known, round| {
                (known.backoff, known.warn_at) = (Backoff::new(), None);
                (known.round, known.is_behind) = (round, is_behind);
            }),
            Some(Ok(Copied::Nothing)) => self.idle(fetch),
            Some(Err(error)) => self.failed(&fetch.follower, &error),
        }
    }

    /// The leader has nothing new for a replica.
    fn idle(&self, fetch: &PartitionFetch) {
        let PartitionFetchState { replica, epoch, .. } = &fetch.follower;
        let id = (replica.topic_id, replica.number);
        let FetcherState { partitions, active, .. } = &mut *self.state.lock();
        let known = partitions.get_mut(&id).filter(|known| known.epoch == *epoch);
        let Some(known) = known.filter(|known| Arc::ptr_eq(&known.replica, replica)) else {
            return;
        };
        (known.backoff, known.warn_at, known.is_behind) = (Backoff::new(), None, false);
        // The session would keep the throttle for records that come later.
        if replica.fetch_mode() == FetchMode::Append && !fetch.is_throttled {
            active.remove(&id);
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
    fn to_request(&self) -> FetchPartition {
        let PartitionFetchState { replica, epoch, .. } = &self.follower;
        let last_epoch = match self.is_probe {
            // A damaged log may have an epoch that never was, which the leader would refuse for good.
            true => {
                replica.log.leader_epoch_at(Offset(self.from.0 - 1)).filter(|last| last.0 <= *epoch)
            }
            false => replica.log.leader_epoch(),
        };
        FetchPartition::default()
            .with_partition(replica.number)
            .with_current_leader_epoch(*epoch)
            .with_fetch_offset(self.from.0)
            .with_last_fetched_epoch(last_epoch.map_or(-1, |LeaderEpoch(epoch)| epoch))
            .with_log_start_offset(replica.log.log_start_offset().0)
            .with_partition_max_bytes(PARTITION_BYTES_MAX)
    }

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

fn request(on: &Replication, session: &mut Session) -> FetchRequest {
    let replica = ReplicaState::default()
        .with_replica_id(on.node.id.into())
        .with_replica_epoch(on.broker_epoch);
    session
        .request()
        .with_replica_state(replica)
        .with_max_wait_ms(WAIT_MS)
        .with_min_bytes(1)
        .with_max_bytes(BYTES_MAX)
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
