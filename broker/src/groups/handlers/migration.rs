//! Online migration between protocols (Kafka's `GroupMetadataManager`). The first member of the consumer protocol upgrades a classic group, and the
//! group is downgraded when the last such member leaves.

#![forbid(unsafe_code)]

use super::ShardContext;
use super::consumer::with_group_context;
use crate::groups::Code;
use crate::groups::classic::ClassicGroup;
use crate::groups::consumer::{ConsumerGroup, GroupContext, Refusal};
use crate::groups::recorded::{Conversion, Recorded, to_log};
use crate::groups::records::group_key;
use crate::groups::table::Members;
use bytes::Bytes;
use loglane_protocol::StrBytes;

/// A group as both protocols know it.
pub(in crate::groups) struct MigratingGroup {
    pub(in crate::groups) generation: i32,
    pub(in crate::groups) members: Vec<(StrBytes, MigratingMember)>,
}

pub(in crate::groups) struct MigratingMember {
    pub(in crate::groups) instance: Option<StrBytes>,
    pub(in crate::groups) client_id: StrBytes,
    pub(in crate::groups) client_host: StrBytes,
    pub(in crate::groups) rebalance_timeout_ms: i32,
    pub(in crate::groups) session_timeout_ms: i32,
    /// The assignors that the member knows, with what it tells each of them.
    pub(in crate::groups) protocols: Vec<(StrBytes, Bytes)>,
    /// The member's partitions, in the format of consumers.
    pub(in crate::groups) assignment: Bytes,
}

impl ShardContext<'_> {
    /// Moves a group to the consumer protocol, unless it has that. The caller stores the conversion.
    pub(in crate::groups) fn become_consumer(
        &mut self,
        id: &StrBytes,
    ) -> Result<Option<Conversion>, Refusal> {
        let may_upgrade = self.context.options.group_migration.upgrades();
        let group = self.state.table.groups.entry(id.clone()).or_default();
        if group.consumer().is_some() {
            return Ok(None);
        }
        let refused = |why: &str| Refusal::new(Code::GroupIdNotFound, why);
        let refusal = || {
            refused(
                "the group has members that are no consumers, or that use an assignor of their own",
            )
        };
        let is_empty = group.is_empty();
        let Some(classic) = group.classic() else { return Err(refusal()) };
        let migrating = match is_empty {
            true => None,
            false if !may_upgrade => {
                let why = "the group has members of the classic protocol, and group.consumer.migration.policy does not allow an upgrade";
                return Err(refused(why));
            }
            false if !classic.is_of_consumers() => return Err(refusal()),
            false => Some(classic.migrating()),
        };
        let consumers = match migrating {
            None => ConsumerGroup::default(),
            Some(migrating) => {
                let moved =
                    |context: &GroupContext<'_>| ConsumerGroup::from_migrating(migrating, context);
                with_group_context(self.context, id, moved).ok_or_else(refusal)?
            }
        };
        let mut records = Vec::new();
        if !consumers.is_empty() {
            tracing::info!(group = %id, "upgrading the group to the consumer protocol");
            records = to_log(id, &consumers.all());
        }
        let mut conversion = self.convert(id, Members::Consumer(Box::new(consumers)));
        conversion.changes.extend(records);
        Ok(Some(conversion))
    }

    /// Moves a group to the classic protocol, if no member speaks the consumer protocol.
    pub(in crate::groups) fn become_classic(&mut self, id: &StrBytes) {
        let may_downgrade = self.context.options.group_migration.downgrades();
        let migrating = self.with_consumers(id, |group, context| {
            (group.is_classic() && (may_downgrade || group.is_empty()))
                .then(|| group.migrating(context))
        });
        let Some(migrating) = migrating.flatten() else { return };
        if migrating.members.is_empty() {
            return self.end_protocol(id);
        }
        tracing::info!(group = %id, "downgrading the group to the classic protocol");
        let (now, limits) = (self.now(), self.limits());
        let mut classic = ClassicGroup::from_migrating(migrating, now);
        let record = (group_key(id.clone()), Some(classic.to_stored().write()));
        // No member waits for an answer yet.
        classic.begin_anew(now, &limits);
        let conversion = self.convert(id, Members::Classic(classic));
        self.group(id).into_iter().for_each(|group| group.is_stored = true);
        self.store_conversion(id, Some(conversion), vec![record], drop);
    }

    /// Ends a group without members that has another protocol than the classic one. Its offsets stay.
    pub(in crate::groups) fn end_protocol(&mut self, id: &StrBytes) {
        let conversion = self.convert(id, Members::default());
        self.store_conversion(id, Some(conversion), Vec::new(), drop);
        self.state.table.drop_unused(id);
    }
}
