//! The topics of the latest metadata image, as requests name them: by name or by id (Kafka: `KRaftMetadataCache`).

#![forbid(unsafe_code)]

pub(crate) use crate::cluster::image::Topic;

use crate::cluster::Published;
use crate::error::Refused;
use crate::security::{Access, Operation};
use loglane::Uuid;
use loglane_protocol::ResponseError as Code;
use std::sync::Arc;

/// Longest name of a topic.
const NAME_BYTES_MAX: usize = 249;

/// Whether a topic may have this name.
pub(crate) fn check_name(name: &str) -> Result<(), Refused> {
    let is_legal = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
    let why = match name {
        "" => "the empty string is not allowed".to_owned(),
        "." | ".." => format!("'{name}' is not allowed"),
        _ if name.encode_utf16().count() > NAME_BYTES_MAX => {
            format!("the length of '{name}' is longer than the max allowed length {NAME_BYTES_MAX}")
        }
        _ if !name.bytes().all(is_legal) => format!(
            "'{name}' contains one or more characters other than ASCII alphanumerics, '.', '_' and '-'"
        ),
        _ => return Ok(()),
    };
    Err((Code::InvalidTopicException, Some(format!("Topic name is invalid: {why}"))))
}

/// How a request names a topic.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum TopicKey<'a> {
    Name(&'a str),
    Id(Uuid),
}

impl TopicKey<'_> {
    /// Newer versions of requests have an id. Older ones have a name, and zeros in place of the id.
    pub(crate) fn of(name: &str, id: Uuid) -> TopicKey<'_> {
        if id.is_nil() { TopicKey::Name(name) } else { TopicKey::Id(id) }
    }
}

/// All topics. No call takes a lock.
#[derive(Clone)]
pub(crate) struct Topics(pub(crate) Arc<Published>);

impl Topics {
    /// A number that changes whenever a topic is created or deleted, or gets more partitions.
    pub(crate) fn version(&self) -> u64 {
        self.0.read(|image| image.topics.version)
    }

    pub(crate) fn by_name(&self, name: &str) -> Option<Arc<Topic>> {
        self.0.read(|image| image.topics.by_name(name).cloned())
    }

    pub(crate) fn by_id(&self, id: &Uuid) -> Option<Arc<Topic>> {
        self.0.read(|image| image.topics.by_id(id).cloned())
    }

    pub(crate) fn find(&self, key: TopicKey<'_>) -> Result<Arc<Topic>, Code> {
        match key {
            TopicKey::Name(name) => self.by_name(name).ok_or(Code::UnknownTopicOrPartition),
            TopicKey::Id(id) => self.by_id(&id).ok_or(Code::UnknownTopicId),
        }
    }

    /// Finds a topic for a client, if it may do `operation` with it. A client that may not do so does not learn whether the topic exists.
    pub(crate) fn find_allowed(
        &self,
        access: &Access,
        operation: Operation,
        key: TopicKey<'_>,
    ) -> Result<Arc<Topic>, Code> {
        let found = self.find(key);
        match (&found, key) {
            (Ok(topic), _) => access.topic(operation, &topic.name)?,
            // An id that no topic has tells nothing.
            (Err(_), TopicKey::Id(_) | TopicKey::Name("")) => {}
            (Err(_), TopicKey::Name(name)) => access.topic(operation, name)?,
        }
        found
    }

    /// All of them, by name.
    pub(crate) fn all(&self) -> Vec<Arc<Topic>> {
        self.0.load().topics.all().cloned().collect()
    }
}
