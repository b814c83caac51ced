//! The controller changes the cluster's metadata: topics, settings, users, ACLs and quotas. Handlers read the metadata image, and hand all changes
//! to it (Kafka: `Controller`, `ForwardingManager`).
//!
//! | file | what |
//! |---|---|
//! | `remote/` | a member of a cluster forwards to Kafka's controllers |
//! | `local/` | a single broker is its own controller, and keeps the metadata in files of its directory |
//! | `altering.rs` | the requests that change settings |

#![forbid(unsafe_code)]

mod altering;
mod local;
mod remote;

pub(crate) use local::LocalController;
pub(crate) use remote::RemoteController;

use crate::configs::{Setting, Values};
use crate::error::{Refused, Unreadable};
use crate::net::Responder;
use crate::security::{Access, Principal};
use crate::topics::Topic;
use bytes::Bytes;
use loglane_protocol::messages::create_topics_request::CreatableTopic;
use loglane_protocol::messages::{ApiKey, TopicName};
use loglane_protocol::{Message, ResponseError as Code, VersionRange};
use std::sync::Arc;

pub(crate) trait Controller: Send + Sync {
    /// Takes a request of a client, and answers it later. The controller checks what the client may do.
    fn submit(self: Arc<Self>, request: Envelope, answer: Responder) -> Result<(), Unreadable>;

    /// Those of the broker's versions of an API that the controller takes. `None` if clients are not to be told of the API.
    fn versions(&self, key: ApiKey, own: VersionRange) -> Option<VersionRange>;

    /// The features that the broker can have, each with its lowest and its highest level.
    fn supported_features(&self) -> Vec<(&'static str, i16, i16)>;

    /// Has topics created with the broker's defaults, since somebody needs them. Internal topics get what their coordinators need.
    ///
    /// Returns those that are refused. The others are in the image, or will be. This may wait for the disk, so no event loop may call it.
    fn create_missing(
        &self,
        names: Vec<TopicName>,
        by: Option<&Requester>,
    ) -> Vec<(TopicName, Code)>;

    /// The same as [`Controller::create_missing`], for topics with sizes and settings of their own. One that exists is not refused.
    fn create_topics(
        &self,
        topics: Vec<CreatableTopic>,
        by: Option<&Requester>,
    ) -> Vec<(TopicName, Refused)>;

    /// All settings of a topic, as they hold.
    fn topic_settings(&self, topic: &Topic) -> Result<Vec<Setting>, Refused>;

    /// The dynamic settings of this broker, and those of all brokers. This may wait for the disk.
    fn broker_settings(&self) -> Result<[Values; 2], Refused>;
}

/// The client in whose name something is asked. Without one it is the broker itself.
pub(crate) struct Requester {
    pub(crate) user: Arc<Principal>,
    pub(crate) host: Arc<str>,
}

/// A request of a client on its way to the controller.
pub(crate) struct Envelope {
    pub(crate) key: ApiKey,
    pub(crate) version: i16,
    pub(crate) body: Bytes,
    /// With its header, as it came.
    pub(crate) whole: Bytes,
    pub(crate) from: Requester,
    pub(crate) access: Access,
    /// Answers with an error for each thing that the request asks for.
    pub(crate) refuse: fn(&Envelope, Code, Responder),
}

impl Envelope {
    pub(crate) fn read<M: Message>(&self) -> Result<M, Unreadable> {
        Ok(M::decode(&mut self.body.clone(), self.version)?)
    }
}
