//! A member of a classic group (Kafka's `ClassicGroupMember`).

#![forbid(unsafe_code)]

use super::super::records::StoredMember;
use super::{Now, Ticket};
use bytes::Bytes;
use loglane_protocol::StrBytes;
use loglane_protocol::messages::join_group_request::JoinGroupRequestProtocol;

#[derive(Clone, Default, Debug)]
pub(in crate::groups) struct Member {
    /// The instance of a static member, which may come back without a rebalance.
    pub(in crate::groups) instance: Option<StrBytes>,
    pub(in crate::groups) client_id: StrBytes,
    pub(in crate::groups) client_host: StrBytes,
    pub(super) rebalance_timeout_ms: i32,
    pub(super) session_timeout_ms: i32,
    /// Assignors that it knows, the best first, and what it says in each.
    pub(super) protocols: Vec<(StrBytes, Bytes)>,
    pub(in crate::groups) assignment: Bytes,
    /// Its JoinGroup or SyncGroup that waits.
    pub(super) joining: Option<Ticket>,
    pub(super) syncing: Option<Ticket>,
    /// It has never learned its id, so it cannot send heartbeats.
    pub(super) is_new: bool,
    /// It has asked for its assignment in this generation.
    pub(super) has_synced: bool,
    /// When its session ends.
    pub(super) due_ms: i64,
}

impl Member {
    pub(super) fn load(stored: StoredMember, protocol: &StrBytes, now: Now) -> (StrBytes, Self) {
        let member = Member {
            instance: stored.group_instance_id,
            client_id: stored.client_id,
            client_host: stored.client_host,
            // Members of old clients have one timeout for both.
            rebalance_timeout_ms: match stored.rebalance_timeout {
                -1 => stored.session_timeout,
                timeout => timeout,
            },
            session_timeout_ms: stored.session_timeout,
            protocols: vec![(protocol.clone(), stored.subscription)],
            assignment: stored.assignment,
            has_synced: true,
            due_ms: now.steady_ms + i64::from(stored.session_timeout),
            ..Member::default()
        };
        (stored.member_id, member)
    }

    /// What it says in a protocol.
    pub(in crate::groups) fn metadata(&self, protocol: &str) -> Bytes {
        let found = self.protocols.iter().find(|(name, _)| name.as_str() == protocol);
        found.map(|(_, metadata)| metadata.clone()).unwrap_or_default()
    }

    /// True if it says what it said before.
    pub(super) fn has_protocols(&self, protocols: &[JoinGroupRequestProtocol]) -> bool {
        let is_same = |((name, metadata), protocol): (&(StrBytes, Bytes), _)| {
            let protocol: &JoinGroupRequestProtocol = protocol;
            (name, metadata) == (&protocol.name, &protocol.metadata)
        };
        self.protocols.len() == protocols.len() && self.protocols.iter().zip(protocols).all(is_same)
    }

    /// Starts its session anew.
    pub(super) fn renew(&mut self, now: Now) {
        self.due_ms = now.steady_ms + i64::from(self.session_timeout_ms);
    }

    /// When it expires. Who waits for an answer cannot send heartbeats, and is not.
    pub(super) fn ends_ms(&self) -> Option<i64> {
        let waits = self.joining.is_some() || self.syncing.is_some();
        (self.is_new || !waits).then_some(self.due_ms)
    }
}
