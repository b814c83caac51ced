//! Requests for streams groups, of members and of administrators (Kafka's `GroupMetadataManager`).

#![forbid(unsafe_code)]

use super::ShardContext;
use super::consumer::{not_stored, topic_in};
use crate::context::Context;
use crate::groups::Code;
use crate::groups::consumer::Refusal;
use crate::groups::modern::LEAVES;
use crate::groups::own;
use crate::groups::recorded::{Conversion, to_log};
use crate::groups::streams::{GroupContext, Heartbeat, HeartbeatResult, StreamsGroup};
use crate::groups::table::{Group, Members};
use loglane_protocol::StrBytes;
use loglane_protocol::messages::create_topics_request::CreatableTopic;
use loglane_protocol::messages::streams_group_describe_response::DescribedGroup;
use loglane_protocol::messages::{StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse};

fn missing(id: &StrBytes) -> Refusal {
    let message = format!("there is no streams group {}", id.as_str());
    Refusal::new(Code::GroupIdNotFound, message)
}

/// Calls `task` with what such a group needs to know of the broker.
fn with_group_context<T>(
    context: &Context,
    id: &str,
    task: impl FnOnce(&GroupContext<'_>) -> T,
) -> T {
    task(&GroupContext {
        now: context.now(),
        rules: context.group_settings.streams(&context.options, id),
        topics_version: context.topics.version(),
        topic: &topic_in(&context.topics),
    })
}

impl ShardContext<'_> {
    /// A member joins, leaves, or renews its session. `done` gets the answer when everything that the answer tells is on disk, and the topics that
    /// the broker has to make for the application.
    pub(crate) fn streams_heartbeat(
        &mut self,
        request: &StreamsGroupHeartbeatRequest,
        client_id: &StrBytes,
        client_host: &str,
        done: impl FnOnce(Result<(StreamsGroupHeartbeatResponse, Vec<CreatableTopic>), Refusal>)
        + Send
        + 'static,
    ) {
        let id = own(&request.group_id);
        let heartbeat = Heartbeat {
            request,
            client_id: own(client_id),
            // Kafka's tools show this, and Java writes addresses so.
            client_host: StrBytes::from_string(format!("/{client_host}")),
        };
        let mut conversion = None;
        let result = match request.member_epoch {
            epoch if LEAVES.contains(&epoch) => self.streams_leave(&id, request),
            0 => self.streams_join(&id, &heartbeat, &mut conversion),
            _ => self
                .with_streams(&id, |group, context| group.heartbeat(&heartbeat, context))
                .unwrap_or_else(|| Err(missing(&id))),
        };
        let HeartbeatResult { response, changes, missing } = match result {
            Ok(result) => result,
            Err(refusal) => return done(Err(refusal)),
        };
        self.store_conversion(&id, conversion, to_log(&id, &changes), move |stored| {
            done(stored.map(|()| (response, missing)).map_err(not_stored));
        });
    }

    /// Adds a member. The first one makes the group, unless there is a group of another protocol with members. The caller stores the
    /// `conversion` then.
    fn streams_join(
        &mut self,
        id: &StrBytes,
        heartbeat: &Heartbeat<'_>,
        conversion: &mut Option<Conversion>,
    ) -> Result<HeartbeatResult, Refusal> {
        let joined = self.with_streams(id, |group, context| group.heartbeat(heartbeat, context));
        if let Some(joined) = joined {
            return joined;
        }
        if self.group(id).is_some_and(|group| !group.is_classic() || !group.is_empty()) {
            let message = format!("group {} is no streams group", id.as_str());
            return Err(Refusal::new(Code::GroupIdNotFound, message));
        }
        let mut streams = Box::<StreamsGroup>::default();
        let result =
            with_group_context(self.context, id, |context| streams.heartbeat(heartbeat, context))?;
        *conversion = Some(self.convert(id, Members::Streams(streams)));
        Ok(result)
    }

    fn streams_leave(
        &mut self,
        id: &StrBytes,
        request: &StreamsGroupHeartbeatRequest,
    ) -> Result<HeartbeatResult, Refusal> {
        let left = self.with_streams(id, |group, _| group.leave(request));
        let changes = left.unwrap_or_else(|| Err(missing(id)))?;
        let response = StreamsGroupHeartbeatResponse::default()
            .with_member_id(own(&request.member_id))
            .with_member_epoch(request.member_epoch);
        Ok(HeartbeatResult { response, changes, missing: Vec::new() })
    }

    /// Runs a task on a group, if it is one of Kafka Streams.
    fn with_streams<T>(
        &mut self,
        id: &StrBytes,
        task: impl FnOnce(&mut StreamsGroup, &GroupContext<'_>) -> T,
    ) -> Option<T> {
        let context = self.context;
        let group = self.group(id)?.streams()?;
        Some(with_group_context(context, id, |context| task(group, context)))
    }

    /// Whether threads of an application are in the group.
    pub(in crate::groups) fn has_streams_members(&mut self, id: &StrBytes) -> bool {
        let group = self.group(id).and_then(Group::streams);
        group.is_some_and(|group| !group.is_empty())
    }

    /// Ends a group of Kafka Streams without members, since a member of another protocol joins. The offsets stay.
    pub(in crate::groups) fn end_streams(&mut self, id: &StrBytes) {
        if self.group(id).and_then(Group::streams).is_some_and(|group| group.is_empty()) {
            self.end_protocol(id);
        }
    }

    /// Removes members that have expired. False if the group speaks another protocol.
    pub(in crate::groups) fn tick_streams(&mut self, id: &StrBytes) -> bool {
        let ticked = self.with_streams(id, StreamsGroup::tick);
        let is_one = ticked.is_some();
        if let Some(changes) = ticked {
            self.store_changes(id, changes, drop);
        }
        is_one
    }

    /// Waits for the members of a group that was just loaded.
    pub(in crate::groups) fn expect_streams(&mut self, id: &StrBytes) {
        self.with_streams(id, StreamsGroup::expect_members);
    }

    /// Describes a group of Kafka Streams. `None` if there is no such group.
    pub(crate) fn describe_streams(&mut self, id: &StrBytes) -> Option<DescribedGroup> {
        Some(self.group(id)?.streams()?.describe(id))
    }
}
