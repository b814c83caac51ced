//! Requests for consumer groups, of members and of administrators (Kafka's `GroupMetadataManager`).

#![forbid(unsafe_code)]

use super::ShardContext;
use crate::context::Context;
use crate::groups::Code;
use crate::groups::consumer::{
    Changes, ConsumerGroup, GroupContext, Heartbeat, Matches, Refusal, matching,
};
use crate::groups::modern::LEAVES;
use crate::groups::own;
use crate::groups::recorded::{Conversion, to_log};
use crate::groups::table::Members;
use crate::runtime;
use crate::security::Access;
use crate::topics::Topics;
use loglane::Uuid;
use loglane_protocol::StrBytes;
use loglane_protocol::messages::consumer_group_describe_response::DescribedGroup;
use loglane_protocol::messages::{ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse};
use std::sync::Arc;

/// The sender of a heartbeat.
pub(crate) struct Sender {
    pub(crate) client_id: StrBytes,
    pub(crate) client_host: Arc<str>,
    /// The sender's regular expressions match only topics that it may know.
    pub(crate) access: Access,
}

pub(in crate::groups) fn topic_in(topics: &Topics) -> impl Fn(&str) -> Option<(Uuid, i32)> {
    move |name| topics.by_name(name).map(|topic| (topic.id, topic.count()))
}

pub(super) fn not_stored(code: Code) -> Refusal {
    Refusal::new(code, "the group could not be stored")
}

fn missing(id: &StrBytes) -> Refusal {
    let message = format!("there is no consumer group {}", id.as_str());
    Refusal::new(Code::GroupIdNotFound, message)
}

/// Calls `task` with what a group of the consumer protocol needs to know of the broker.
pub(in crate::groups) fn with_group_context<T>(
    context: &Context,
    id: &str,
    task: impl FnOnce(&GroupContext<'_>) -> T,
) -> T {
    let millis = |time: std::time::Duration| i32::try_from(time.as_millis()).unwrap_or(i32::MAX);
    let options = &context.options;
    let [heartbeat_interval, session_timeout] = context.group_settings.times(options, id);
    let context = GroupContext {
        now: context.now(),
        session_timeout_ms: millis(session_timeout).into(),
        heartbeat_interval_ms: millis(heartbeat_interval),
        members_max: options.group_members_max.min(options.group_consumer_members_max),
        assignors: &options.group_assignors,
        topics_version: context.topics.version(),
        topic: &topic_in(&context.topics),
        name: &|id| context.topics.by_id(id).map(|topic| topic.name.clone()),
    };
    task(&context)
}

impl ShardContext<'_> {
    /// A member joins, leaves, or renews its session. `done` gets the answer when everything that the answer tells is on disk.
    pub(crate) fn consumer_heartbeat(
        &mut self,
        request: &ConsumerGroupHeartbeatRequest,
        from: Sender,
        matches: Option<Matches>,
        done: impl FnOnce(Result<ConsumerGroupHeartbeatResponse, Refusal>) + Send + 'static,
    ) {
        let id = own(&request.group_id);
        let (access, mut conversion) = (from.access.clone(), None);
        let is_leaving = LEAVES.contains(&request.member_epoch);
        let result = match is_leaving {
            true => self.consumer_leaves(&id, request),
            false => self.consumer_stays(&id, request, from, matches, &mut conversion),
        };
        self.state.table.drop_unused(&id);
        let (response, changes) = match result {
            Ok(result) => result,
            Err(refusal) => {
                // The group has changed its protocol, though this member could not join.
                if conversion.is_some() {
                    self.store_conversion(&id, conversion, Vec::new(), drop);
                }
                return done(Err(refusal));
            }
        };
        self.store_conversion(&id, conversion, to_log(&id, &changes), move |stored| {
            done(stored.map(|()| response).map_err(not_stored));
        });
        self.match_again(&id, access);
        if is_leaving && self.has_consumers(&id) {
            self.become_classic(&id);
        }
    }

    fn consumer_stays(
        &mut self,
        id: &StrBytes,
        request: &ConsumerGroupHeartbeatRequest,
        from: Sender,
        matches: Option<Matches>,
        conversion: &mut Option<Conversion>,
    ) -> Result<(ConsumerGroupHeartbeatResponse, Changes), Refusal> {
        let heartbeat = Heartbeat {
            request,
            client_id: own(&from.client_id),
            // Kafka's tools show this, and Java writes addresses so.
            client_host: StrBytes::from_string(format!("/{}", from.client_host)),
            new_id: StrBytes::from_string(runtime::random_id().to_string()),
            matches,
        };
        if request.member_epoch == 0 {
            *conversion = self.become_consumer(id)?;
        }
        self.with_consumers(id, |group, context| group.heartbeat(&heartbeat, context))
            .unwrap_or_else(|| Err(missing(id)))
    }

    fn consumer_leaves(
        &mut self,
        id: &StrBytes,
        request: &ConsumerGroupHeartbeatRequest,
    ) -> Result<(ConsumerGroupHeartbeatResponse, Changes), Refusal> {
        let (member, epoch) = (&request.member_id, request.member_epoch);
        let instance = request.instance_id.as_ref();
        let left =
            self.with_consumers(id, |group, context| group.leave(member, instance, epoch, context));
        let changes = left.unwrap_or_else(|| Err(missing(id)))?;
        let response = ConsumerGroupHeartbeatResponse::default()
            .with_member_id(Some(own(member)))
            .with_member_epoch(epoch);
        Ok((response, changes))
    }

    /// Runs a task on a group, if it speaks the consumer protocol.
    pub(in crate::groups) fn with_consumers<T>(
        &mut self,
        id: &StrBytes,
        task: impl FnOnce(&mut ConsumerGroup, &GroupContext<'_>) -> T,
    ) -> Option<T> {
        let context = self.context;
        let group = self.group(id)?.consumer()?;
        Some(with_group_context(context, id, |context| task(group, context)))
    }

    /// Looks for new topics that match the regular expressions of members. This takes long, so another thread does it.
    fn match_again(&mut self, id: &StrBytes, access: Access) {
        let patterns = self
            .with_consumers(id, |group, context| group.patterns_to_match(context.topics_version));
        let patterns = patterns.unwrap_or_default();
        if patterns.is_empty() {
            return;
        }
        let (context, partition, id) =
            (Arc::clone(self.context), Arc::clone(self.partition), id.clone());
        Arc::clone(&context).jobs.run(move || {
            let now_ms = context.now_ms();
            let found = patterns.into_iter().filter_map(|pattern| {
                let matches = matching(&pattern, &context.topics, &access, now_ms)?;
                Some((pattern, matches))
            });
            let found = found.collect();
            partition.resume(move |shard| {
                let matched =
                    shard.with_consumers(&id, |group, context| group.matched(found, context));
                shard.store_changes(&id, matched.unwrap_or_default(), drop);
            });
        });
    }

    /// Removes members that have expired. False if the group speaks another protocol.
    pub(in crate::groups) fn tick_consumers(&mut self, id: &StrBytes) -> bool {
        let ticked = self.with_consumers(id, ConsumerGroup::tick);
        let is_one = ticked.is_some();
        if let Some(changes) = ticked {
            let has_changed = !changes.is_empty();
            self.store_changes(id, changes, drop);
            if has_changed && self.has_consumers(id) {
                self.become_classic(id);
            }
        }
        is_one
    }

    /// Waits for the members of a group that was just loaded.
    pub(in crate::groups) fn expect_consumers(&mut self, id: &StrBytes) {
        self.with_consumers(id, ConsumerGroup::expect_members);
    }

    /// Describes a group of the consumer protocol. `None` if there is no such group.
    pub(crate) fn describe_consumers(&mut self, id: &StrBytes) -> Option<DescribedGroup> {
        let topics = &self.context.topics;
        let Members::Consumer(group) = &self.state.table.groups.get(id)?.members else {
            return None;
        };
        Some(group.describe(id, topics, &self.context.options.group_assignors))
    }

    /// Checks whether a client that claims to be a member may fetch offsets.
    pub(crate) fn check_fetch(
        &mut self,
        id: &StrBytes,
        member: &StrBytes,
        epoch: i32,
    ) -> Result<(), Code> {
        match self.group(id).map(|group| &group.members) {
            Some(Members::Consumer(group)) => group.members.check_fetch(member, epoch),
            Some(Members::Streams(group)) => group.members.check_fetch(member, epoch),
            Some(Members::Classic(_) | Members::Share(_)) | None => Ok(()),
        }
    }
}
