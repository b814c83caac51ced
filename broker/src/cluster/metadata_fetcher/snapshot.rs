//! FetchSnapshot: a snapshot of the metadata, which comes in pieces (Kafka: `SnapshotReader`). Each batch is handed on as soon as it is whole.

#![forbid(unsafe_code)]

use super::response::{BYTES_MAX, FetchError, hand_on};
use super::tail::Position;
use crate::cluster::{MetadataListener, Node};
use bytes::{Buf, BytesMut};
use loglane::CLUSTER_METADATA_TOPIC;
use loglane::format::{BatchFault, Batches};
use loglane_protocol::StrBytes;
use loglane_protocol::messages::fetch_snapshot_request::{
    PartitionSnapshot, SnapshotId, TopicSnapshot,
};
use loglane_protocol::messages::{FetchSnapshotRequest, FetchSnapshotResponse};
use std::io;

pub(super) struct Snapshot<'a> {
    node: &'a Node,
    id: Position,
    leader_epoch: i32,
    /// How much of it has come, and how much there is, once that is known.
    position: i64,
    size: Option<i64>,
    /// The beginning of a batch.
    rest: BytesMut,
}

impl Snapshot<'_> {
    pub(super) fn new(node: &Node, id: Position, leader_epoch: i32) -> Snapshot<'_> {
        Snapshot { node, id, leader_epoch, position: 0, size: None, rest: BytesMut::new() }
    }

    /// Asks for the next piece; `None` if all is here.
    pub(super) fn request(&self) -> Option<FetchSnapshotRequest> {
        if self.size.is_some_and(|size| self.position >= size) {
            return None;
        }
        let id = SnapshotId::default().with_end_offset(self.id.offset).with_epoch(self.id.epoch);
        let partition = PartitionSnapshot::default()
            .with_current_leader_epoch(self.leader_epoch)
            .with_snapshot_id(id)
            .with_position(self.position)
            .with_replica_directory_id(self.node.directory);
        let topic = TopicSnapshot::default()
            .with_name(StrBytes::from_static_str(CLUSTER_METADATA_TOPIC).into())
            .with_partitions(vec![partition]);
        let request = FetchSnapshotRequest::default()
            .with_cluster_id(Some(StrBytes::from_string(self.node.cluster.clone())))
            .with_replica_id(self.node.id.into())
            .with_max_bytes(BYTES_MAX)
            .with_topics(vec![topic]);
        Some(request)
    }

    /// Takes a piece, and hands on the batches that are whole now.
    pub(super) fn take(
        &mut self,
        response: FetchSnapshotResponse,
        follower: &mut impl MetadataListener,
    ) -> Result<(), FetchError> {
        let mut partitions = response.topics.into_iter().flat_map(|topic| topic.partitions);
        let piece = partitions.next().ok_or_else(|| {
            io::Error::other(format!("there is no snapshot, but error {}", response.error_code))
        })?;
        let code = if response.error_code == 0 { piece.error_code } else { response.error_code };
        if code != 0 {
            // The log is asked again, and may have a later snapshot.
            return Err(io::Error::other(format!("the snapshot ends with error {code}")).into());
        }
        if piece.position != self.position || piece.unaligned_records.is_empty() {
            return Err(io::Error::other("a piece of the snapshot is not the one asked for").into());
        }
        self.position += i64::try_from(piece.unaligned_records.len()).unwrap_or(i64::MAX);
        self.size = Some(piece.size);
        self.rest.extend_from_slice(&piece.unaligned_records);
        let came = self.rest.split().freeze();
        let mut taken = 0;
        for batch in Batches::new(&came) {
            match batch {
                Ok((_, batch)) => {
                    taken += batch.bytes().len();
                    hand_on(follower, &came.slice_ref(batch.bytes()))?;
                }
                Err((_, BatchFault::Truncated { .. })) => break,
                Err((_, fault)) => return Err(io::Error::other(fault).into()),
            }
        }
        let mut rest = came;
        rest.advance(taken);
        self.rest = BytesMut::from(&rest[..]);
        if !self.rest.is_empty() && self.position >= piece.size {
            return Err(io::Error::other("the snapshot ends within a batch").into());
        }
        Ok(())
    }
}
