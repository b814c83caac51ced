//! Fetches the metadata log `__cluster_metadata` from the active controller, and hands on what is committed (Kafka: `KafkaRaftClient` as an
//! observer). Nothing is stored here.
//!
//! ```text
//! Fetch ─▶ records ─▶ Tail ── below the high watermark ─▶ Follower
//!      ├─▶ another leader ─▶ Controllers
//!      ├─▶ no answer ─▶ Search, at all controllers ─▶ Controllers
//!      ├─▶ a diverging epoch ─▶ Tail::cut
//!      └─▶ a snapshot ─▶ FetchSnapshot ─▶ Follower
//! ```

#![forbid(unsafe_code)]

mod response;
mod search;
mod snapshot;
mod tail;

use super::client::Backoff;
use super::connection::{Address, Connection};
use super::controllers::Controllers;
use super::{Fault, MetadataListener, Node};
use crate::runtime;
use crate::sync::Mutex;
use loglane::Uuid;
use loglane_protocol::StrBytes;
use loglane_protocol::messages::FetchRequest;
use loglane_protocol::messages::fetch_request::{FetchPartition, FetchTopic, ReplicaState};
use response::{BYTES_MAX, FetchError, FetchOutcome, REQUEST_TIMEOUT, WAIT_MS, hand_on, said};
use search::Search;
use snapshot::Snapshot;
use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tail::{Position, Tail};

/// The id of the topic, which is the same in every cluster.
const TOPIC_ID: Uuid = Uuid::from_u128(1);
/// What keeps the metadata from coming is told this often.
const LOG_INTERVAL: Duration = Duration::from_secs(10);

/// How far the broker has got with the metadata log.
#[derive(Clone)]
pub(crate) struct Applied(Arc<Mutex<Progress>>);

struct Progress {
    /// The offset behind the last record that was handed on.
    end: i64,
    /// What the active controller has last told, and when.
    high_watermark: i64,
    heard: Instant,
}

impl Applied {
    pub(crate) fn new() -> Applied {
        Applied(Arc::new(Mutex::new(Progress {
            end: 0,
            high_watermark: -1,
            heard: runtime::now(),
        })))
    }

    /// The last offset that was handed on, for heartbeats. −1 before the first one.
    pub(crate) fn offset(&self) -> i64 {
        self.0.lock().end - 1
    }

    /// The committed records that the broker lacks. `None` until a controller has told how many there are.
    pub(crate) fn lag(&self) -> Option<u64> {
        let progress = self.0.lock();
        (progress.high_watermark >= 0)
            .then(|| (progress.high_watermark - progress.end).try_into().unwrap_or_default())
    }

    /// The time since the active controller has last answered a fetch.
    pub(crate) fn age(&self) -> Duration {
        runtime::since(self.0.lock().heard)
    }

    fn set_end(&self, end: i64) {
        self.0.lock().end = end;
    }

    fn heard(&self, high_watermark: i64) {
        let mut progress = self.0.lock();
        (progress.high_watermark, progress.heard) = (high_watermark, runtime::now());
    }
}

pub(crate) struct MetadataFetcher<F> {
    node: Arc<Node>,
    controllers: Arc<Controllers>,
    follower: F,
    applied: Applied,
    tail: Tail,
    high_watermark: i64,
    /// Where the active controller is. `None` if it has to be searched for.
    address: Option<Address>,
    connection: Option<Connection>,
}

impl<F: MetadataListener> MetadataFetcher<F> {
    pub(crate) fn new(
        node: &Arc<Node>,
        controllers: &Arc<Controllers>,
        follower: F,
        applied: &Applied,
    ) -> MetadataFetcher<F> {
        MetadataFetcher {
            node: Arc::clone(node),
            controllers: Arc::clone(controllers),
            follower,
            applied: applied.clone(),
            tail: Tail::default(),
            high_watermark: -1,
            address: None,
            connection: None,
        }
    }

    /// Follows the log until the member ends.
    ///
    /// # Errors
    /// What the broker cannot go on after.
    pub(crate) fn run(mut self) -> Result<(), Fault> {
        let (mut succeeded, mut told) = (runtime::now(), runtime::now());
        let mut backoff = Backoff::new();
        while !self.controllers.end.is_set() {
            let why = match self.round() {
                Ok(()) => {
                    (succeeded, backoff) = (runtime::now(), Backoff::new());
                    continue;
                }
                Err(FetchError::Fault(fault)) => return Err(fault),
                Err(FetchError::Retriable(why)) => why,
            };
            tracing::debug!(%why, "a fetch of the metadata log failed; retrying");
            self.controllers.note(&why);
            if runtime::since(succeeded) > LOG_INTERVAL && runtime::since(told) > LOG_INTERVAL {
                told = runtime::now();
                let seconds = runtime::since(succeeded).as_secs();
                tracing::warn!(%why, seconds, "fetches of the metadata log fail at all controllers; retrying");
            }
            (self.address, self.connection) = (None, None);
            self.controllers.end.pause(backoff.next());
        }
        Ok(())
    }

    /// Asks for what is new, and hands on what is committed.
    fn round(&mut self) -> Result<(), FetchError> {
        // A fetch under the id of a voter would commit records that the voter does not have. Its registration is committed, so it is known here
        // before a fetch gets past the high watermark.
        if self.follower.has_controller(self.node.id) {
            self.node = Arc::new(self.node.anonymous());
        }
        if self.address.is_none() {
            self.address = Some(Search::new(&self.node, &self.controllers, self.request()).run()?);
        }
        let request = self.request();
        let response = self.connected()?.call(&request, REQUEST_TIMEOUT)?;
        let partition = match said(&self.node, &self.controllers, response)? {
            FetchOutcome::Log(partition) => partition,
            FetchOutcome::Leader(address) => {
                (self.address, self.connection) = (Some(address), None);
                return Ok(());
            }
        };
        let (epoch, snapshot) = (partition.diverging_epoch, partition.snapshot_id);
        if snapshot.end_offset >= 0 {
            return self.load(Position { offset: snapshot.end_offset, epoch: snapshot.epoch });
        }
        if epoch.epoch >= 0 {
            let to = Position { offset: epoch.end_offset, epoch: epoch.epoch };
            return Ok(self.tail.cut(to)?);
        }
        self.high_watermark = partition.high_watermark;
        let appended = self.tail.append(&partition.records.unwrap_or_default());
        let mut new_end = None;
        while let Some((end, batch)) = self.tail.next(self.high_watermark) {
            hand_on(&mut self.follower, &batch)?;
            new_end = Some(end.offset);
        }
        if let Some(end) = new_end {
            self.publish(end);
        }
        self.applied.heard(self.high_watermark);
        Ok(appended?)
    }

    fn request(&self) -> FetchRequest {
        let end = self.tail.end();
        let partition = FetchPartition::default()
            .with_current_leader_epoch(self.controllers.leader().map_or(0, |leader| leader.epoch))
            .with_fetch_offset(end.offset)
            .with_last_fetched_epoch(end.epoch)
            .with_partition_max_bytes(BYTES_MAX)
            .with_replica_directory_id(self.node.directory)
            .with_high_watermark(self.high_watermark);
        let topic = FetchTopic::default().with_topic_id(TOPIC_ID).with_partitions(vec![partition]);
        FetchRequest::default()
            .with_cluster_id(Some(StrBytes::from_string(self.node.cluster.clone())))
            .with_replica_state(ReplicaState::default().with_replica_id(self.node.id.into()))
            .with_max_wait_ms(WAIT_MS)
            .with_max_bytes(BYTES_MAX)
            .with_topics(vec![topic])
    }

    /// The connection to the active controller.
    fn connected(&mut self) -> io::Result<&mut Connection> {
        let connection = match self.connection.take() {
            Some(connection) => connection,
            None => {
                let address = self.address.as_ref().ok_or(io::ErrorKind::NotFound)?;
                let Controllers { security, end, .. } = &*self.controllers;
                Connection::open(address, security, end)?
            }
        };
        Ok(self.connection.insert(connection))
    }

    /// Takes a snapshot over, in place of all that is known.
    fn load(&mut self, end: Position) -> Result<(), FetchError> {
        let epoch = self.controllers.leader().map_or(0, |leader| leader.epoch);
        tracing::info!(offset = end.offset, "loading a snapshot of the metadata");
        self.follower.begin_snapshot();
        if let Err(trouble) = self.pieces(end, epoch) {
            self.follower.give_up_snapshot();
            return Err(trouble);
        }
        self.follower.end_snapshot(end.offset, end.epoch)?;
        self.tail = Tail::behind(end);
        self.publish(end.offset);
        Ok(())
    }

    /// Heartbeats name an offset only when the image has it. A starting broker that is told that it has caught up takes every log
    /// that the image lacks for a stray.
    fn publish(&mut self, end: i64) {
        self.follower.publish();
        self.applied.set_end(end);
    }

    fn pieces(&mut self, end: Position, epoch: i32) -> Result<(), FetchError> {
        let node = Arc::clone(&self.node);
        let mut snapshot = Snapshot::new(&node, end, epoch);
        while let Some(request) = snapshot.request() {
            let response = self.connected()?.call(&request, REQUEST_TIMEOUT)?;
            snapshot.take(response, &mut self.follower)?;
        }
        Ok(())
    }
}
