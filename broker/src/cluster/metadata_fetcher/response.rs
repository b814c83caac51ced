//! What a controller answers to a fetch of the metadata log, and the limits of such a fetch (Kafka: `KafkaRaftClient.handleFetchResponse`).

#![forbid(unsafe_code)]

use crate::cluster::connection::Address;
use crate::cluster::controllers::{Controllers, Leader};
use crate::cluster::{Fault, MetadataListener, Node};
use bytes::Bytes;
use loglane::format::{Batch, ControlType};
use loglane_protocol::ResponseError as Code;
use loglane_protocol::messages::FetchResponse;
use loglane_protocol::messages::fetch_response::PartitionData;
use std::io;
use std::time::Duration;

/// The controller answers after this time if there is nothing new.
pub(super) const WAIT_MS: i32 = 500;
/// Most bytes of a response, except for a single larger batch.
pub(super) const BYTES_MAX: i32 = 8 << 20;
/// A controller that has not answered after this time is asked no more.
pub(super) const REQUEST_TIMEOUT: Duration = Duration::from_secs(2 + WAIT_MS as u64 / 1000);

/// Why a round has brought nothing.
pub(super) enum FetchError {
    /// It may go better with another controller.
    Retriable(io::Error),
    /// It will not.
    Fault(Fault),
}

impl From<io::Error> for FetchError {
    fn from(error: io::Error) -> FetchError {
        FetchError::Retriable(error)
    }
}

impl From<Fault> for FetchError {
    fn from(fault: Fault) -> FetchError {
        FetchError::Fault(fault)
    }
}

/// What a controller has answered to a Fetch.
pub(super) enum FetchOutcome {
    /// It leads, and this is what its log has.
    Log(Box<PartitionData>),
    /// It has named a leader that was not known here, with this address.
    Leader(Address),
}

/// Reads a response, and takes over a new leader that it names. A controller that neither leads nor knows more than this broker is an error.
pub(super) fn said(
    node: &Node,
    controllers: &Controllers,
    response: FetchResponse,
) -> Result<FetchOutcome, FetchError> {
    if response.error_code == Code::InconsistentClusterId.code() {
        let why = format!("the controllers are not those of the cluster {}", node.cluster);
        return Err(Fault(why).into());
    }
    let refused = |code| io::Error::other(format!("a controller answers with error {code}"));
    let mut partitions = response.responses.into_iter().flat_map(|topic| topic.partitions);
    let partition = partitions.next().filter(|_| response.error_code == 0);
    let partition = partition.ok_or_else(|| refused(response.error_code))?;
    if partition.error_code == 0 {
        return Ok(FetchOutcome::Log(Box::new(partition)));
    }
    let (id, epoch) = (partition.current_leader.leader_id.0, partition.current_leader.leader_epoch);
    let endpoint =
        response.node_endpoints.iter().find(|endpoint| id >= 0 && endpoint.node_id == id);
    let address = endpoint
        .and_then(|endpoint| Some((endpoint.host.to_string(), u16::try_from(endpoint.port).ok()?)));
    match address {
        Some(address) if controllers.learn(Leader { id, epoch, address: address.clone() }) => {
            Ok(FetchOutcome::Leader(address))
        }
        _ => Err(refused(partition.error_code).into()),
    }
}

/// Hands on what a batch says. Its size and its checksum were right before.
pub(super) fn hand_on(follower: &mut impl MetadataListener, bytes: &Bytes) -> Result<(), Fault> {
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
