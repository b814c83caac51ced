//! Who is told what the metadata log says (Kafka: `RaftClient.Listener`).

#![forbid(unsafe_code)]

use bytes::Bytes;

/// Something that a member cannot go on after, as a sentence for the log. The broker stops.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Fault(pub(crate) String);

/// Is told the metadata log in order. Only committed records arrive.
pub(crate) trait MetadataListener: Send {
    /// A snapshot begins: all that was known before is void when it ends.
    fn begin_snapshot(&mut self);

    /// The snapshot does not end. What was known before it still holds.
    fn give_up_snapshot(&mut self);

    /// The snapshot is complete. It has everything before `end_offset`.
    fn end_snapshot(&mut self, end_offset: i64, epoch: i32) -> Result<(), Fault>;

    /// The values of one batch; `end_offset` is behind its last record. Within a snapshot the offsets mean nothing.
    fn records(&mut self, values: &[Bytes], end_offset: i64, epoch: i32) -> Result<(), Fault>;

    /// The level of `kraft.version`, which is only in control records.
    fn kraft_version(&mut self, level: i16);

    /// Whether a controller has registered with this id.
    fn has_controller(&self, _id: i32) -> bool {
        false
    }

    /// Lets requests see what was handed on.
    fn publish(&mut self);
}
