//! The metadata of a member of a consumer group (Kafka's `ConsumerGroupMember`).

#![forbid(unsafe_code)]

use crate::groups::modern;
use bytes::Bytes;
use loglane::Uuid;
use loglane_protocol::StrBytes;
use std::collections::BTreeSet;

pub(super) type Member = modern::Member<MemberMetadata>;
/// Partitions by the ids of their topics.
pub(super) type Assignment = modern::Assignment<Uuid>;
pub(super) type AssignmentEpochs = modern::AssignmentEpochs<Uuid>;
pub(super) type CurrentAssignment = modern::CurrentAssignment<Uuid>;

/// The metadata of a member.
#[derive(Clone, PartialEq, Eq, Default, Debug)]
pub(in crate::groups) struct MemberMetadata {
    pub(in crate::groups) instance: Option<StrBytes>,
    pub(in crate::groups) rack: Option<StrBytes>,
    pub(in crate::groups) client_id: StrBytes,
    pub(in crate::groups) client_host: StrBytes,
    pub(in crate::groups) topics: BTreeSet<StrBytes>,
    /// A regular expression for more topics.
    pub(in crate::groups) pattern: Option<StrBytes>,
    pub(in crate::groups) rebalance_timeout_ms: i32,
    /// The server-side assignor that it asks for.
    pub(in crate::groups) assignor: Option<StrBytes>,
    /// If it speaks the classic protocol.
    pub(in crate::groups) classic: Option<ClassicMember>,
}

#[derive(Clone, PartialEq, Eq, Default, Debug)]
pub(in crate::groups) struct ClassicMember {
    pub(in crate::groups) session_timeout_ms: i32,
    /// Assignors that it knows, and what it says in each.
    pub(in crate::groups) protocols: Vec<(StrBytes, Bytes)>,
}
