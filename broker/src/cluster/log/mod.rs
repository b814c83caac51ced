//! Follows the metadata log of the controllers, `__cluster_metadata`, as an observer: it asks the active controller for what is new, and hands
//! on what is committed. Nothing is stored here.
//!
//! ```text
//! Fetch ─▶ records ─▶ Tail ── below the high watermark ─▶ Follower
//!      ├─▶ another leader ─▶ Controllers
//!      ├─▶ no answer ─▶ Search, at all controllers ─▶ Controllers
//!      ├─▶ a diverging epoch ─▶ Tail::cut
//!      └─▶ a snapshot ─▶ FetchSnapshot ─▶ Follower
//! ```

#![forbid(unsafe_code)]

mod search;
mod snapshot;
mod tail;

use super::client::Backoff;
use super::connection::{Address, Connection};
use super::controllers::{Controllers, Leader};
use super::{Fault, Follower, Node};
use crate::runtime;
use bytes::Bytes;
use loglane::Uuid;
use loglane::format::{Batch, ControlType};
use loglane_protocol::ResponseError as Code;
use loglane_protocol::StrBytes;
use loglane_protocol::messages::fetch_request::{FetchPartition, FetchTopic, ReplicaState};
use loglane_protocol::messages::fetch_response::PartitionData;
use loglane_protocol::messages::{FetchRequest, FetchResponse};
use search::Search;
use snapshot::Snapshot;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;
use tail::{Position, Tail};

/// The id of the topic, which is the same in every cluster.
const TOPIC_ID: Uuid = Uuid::from_u128(1);
/// The controller answers after this time if there is nothing new.
const WAIT_MS: i32 = 500;
/// Most bytes of a response, except for a single larger batch.
const BYTES_MAX: i32 = 8 << 20;
/// A controller that has not answered after this time is asked no more.
const PATIENCE: Duration = Duration::from_secs(2 + WAIT_MS as u64 / 1000);
/// What keeps the metadata from coming is told this often.
const TELL_EVERY: Duration = Duration::from_secs(10);

/// Why a round has brought nothing.
enum Trouble {
    /// It may go better with another controller.
    Line(io::Error),
    /// It will not.
    Fault(Fault),
}

impl From<io::Error> for Trouble {
    fn from(error: io::Error) -> Trouble {
        Trouble::Line(error)
    }
}

impl From<Fault> for Trouble {
    fn from(fault: Fault) -> Trouble {
        Trouble::Fault(fault)
    }
}

/// The last offset that was handed on, for heartbeats. −1 before the first one.
#[derive(Clone)]
pub(crate) struct Applied(Arc<AtomicI64>);

impl Applied {
    pub(crate) fn new() -> Applied {
        Applied(Arc::new(AtomicI64::new(-1)))
    }

    pub(crate) fn offset(&self) -> i64 {
        self.0.load(Ordering::Acquire)
    }

    fn set_end(&self, end: i64) {
        self.0.store(end - 1, Ordering::Release);
    }
}

pub(crate) struct Log<F> {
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

impl<F: Follower> Log<F> {
    pub(crate) fn new(
        node: &Arc<Node>,
        controllers: &Arc<Controllers>,
        follower: F,
        applied: &Applied,
    ) -> Log<F> {
        Log {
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
                Err(Trouble::Fault(fault)) => return Err(fault),
                Err(Trouble::Line(why)) => why,
            };
            tracing::debug!(%why, "the metadata log was not read");
            self.controllers.note(&why);
            if runtime::since(succeeded) > TELL_EVERY && runtime::since(told) > TELL_EVERY {
                told = runtime::now();
                let seconds = runtime::since(succeeded).as_secs();
                tracing::warn!(%why, seconds, "no controller gives the metadata log");
            }
            (self.address, self.connection) = (None, None);
            self.controllers.end.pause(backoff.next());
        }
        Ok(())
    }

    /// Asks for what is new, and hands on what is committed.
    fn round(&mut self) -> Result<(), Trouble> {
        if self.address.is_none() {
            self.address = Some(Search::new(&self.node, &self.controllers, self.request()).run()?);
        }
        let request = self.request();
        let response = self.connected()?.call(&request, PATIENCE)?;
        let partition = match said(&self.node, &self.controllers, response)? {
            Said::Log(partition) => partition,
            Said::Leader(address) => {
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
        let mut is_new = false;
        while let Some((end, batch)) = self.tail.next(self.high_watermark) {
            hand_on(&mut self.follower, &batch)?;
            self.applied.set_end(end.offset);
            is_new = true;
        }
        if is_new {
            self.follower.publish();
        }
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
    fn load(&mut self, end: Position) -> Result<(), Trouble> {
        let epoch = self.controllers.leader().map_or(0, |leader| leader.epoch);
        tracing::info!(offset = end.offset, "the metadata comes as a snapshot");
        self.follower.begin_snapshot();
        if let Err(trouble) = self.pieces(end, epoch) {
            self.follower.give_up_snapshot();
            return Err(trouble);
        }
        self.follower.end_snapshot(end.offset, end.epoch)?;
        self.tail = Tail::behind(end);
        self.applied.set_end(end.offset);
        self.follower.publish();
        Ok(())
    }

    fn pieces(&mut self, end: Position, epoch: i32) -> Result<(), Trouble> {
        let node = Arc::clone(&self.node);
        let mut snapshot = Snapshot::new(&node, end, epoch);
        while let Some(request) = snapshot.request() {
            let response = self.connected()?.call(&request, PATIENCE)?;
            snapshot.take(response, &mut self.follower)?;
        }
        Ok(())
    }
}

/// What a controller has answered to a Fetch.
enum Said {
    /// It leads, and this is what its log has.
    Log(Box<PartitionData>),
    /// It has named a leader that was not known here, with this address.
    Leader(Address),
}

/// Reads a response, and takes over a new leader that it names. A controller that neither leads nor knows more than this broker is an error.
fn said(node: &Node, controllers: &Controllers, response: FetchResponse) -> Result<Said, Trouble> {
    if response.error_code == Code::InconsistentClusterId.code() {
        let why = format!("the controllers are not those of the cluster {}", node.cluster);
        return Err(Fault(why).into());
    }
    let refused = |code| io::Error::other(format!("a controller answers with error {code}"));
    let mut partitions = response.responses.into_iter().flat_map(|topic| topic.partitions);
    let partition = partitions.next().filter(|_| response.error_code == 0);
    let partition = partition.ok_or_else(|| refused(response.error_code))?;
    if partition.error_code == 0 {
        return Ok(Said::Log(Box::new(partition)));
    }
    let (id, epoch) = (partition.current_leader.leader_id.0, partition.current_leader.leader_epoch);
    let endpoint =
        response.node_endpoints.iter().find(|endpoint| id >= 0 && endpoint.node_id == id);
    let address = endpoint
        .and_then(|endpoint| Some((endpoint.host.to_string(), u16::try_from(endpoint.port).ok()?)));
    match address {
        Some(address) if controllers.learn(Leader { id, epoch, address: address.clone() }) => {
            Ok(Said::Leader(address))
        }
        _ => Err(refused(partition.error_code).into()),
    }
}

/// Hands on what a batch says. Its size and its checksum were right before.
fn hand_on(follower: &mut impl Follower, bytes: &Bytes) -> Result<(), Fault> {
    let wrong =
        |why: &dyn std::fmt::Display| Fault(format!("the metadata log cannot be read: {why}"));
    let batch = Batch::check(bytes).map_err(|why| wrong(&why))?;
    let header = *batch.header();
    let decoded = batch.decode().map_err(|why| wrong(&why))?;
    let mut values = Vec::new();
    for record in decoded.records() {
        let record = record.map_err(|why| wrong(&why))?;
        let value = record.value.unwrap_or_default();
        if !header.attributes.is_control() {
            values.push(Bytes::copy_from_slice(value));
        } else if record.key.and_then(ControlType::from_key) == Some(KRAFT_VERSION) {
            // The version of the record, and the level.
            let level = value.get(2..4).and_then(|level| level.first_chunk());
            let level = level.ok_or_else(|| wrong(&"a record of kraft.version is too short"))?;
            follower.kraft_version(i16::from_be_bytes(*level));
        }
    }
    follower.records(&values, header.next_offset(), header.leader_epoch)
}

/// The control record that has the level of `kraft.version`.
const KRAFT_VERSION: ControlType = ControlType::Other(5);
