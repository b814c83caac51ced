//! Produces dead letters to the dead-letter topic of their group (Kafka's `ShareGroupDLQ`).
//!
//! A record is archived when its letter is committed. Until then it stays in the state `ARCHIVING`, which the coordinator stores, and the leader
//! tries again: also if the topic is missing or takes no letters, and also after the last consumer has gone. After a crash a letter may be there
//! twice.

#![forbid(unsafe_code)]

use super::letters::DeadLetters;
use super::{SharePartitionKey, Shares};
use crate::collections::{HashMap, HashSet};
use crate::context::Context;
use crate::sync::Mutex;
use crate::topics::Topic;
use loglane_protocol::ResponseError as Code;
use loglane_protocol::StrBytes;
use loglane_protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use loglane_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use loglane_protocol::messages::{ProduceRequest, TopicName};
use std::sync::Arc;
use std::time::Duration;

/// A topic takes dead letters only with this setting. Otherwise the right to configure a group would be the right to write to any topic.
const ENABLE_SETTING: &str = "errors.deadletterqueue.group.enable";
/// Letters that were not stored are tried again after this time.
const RETRY_BACKOFF: Duration = Duration::from_secs(2);
/// The log says this often why the letters of a group wait.
const LOG_INTERVAL_MS: i64 = 60_000;
/// A request has at most this many bytes beside its batch.
const REQUEST_HEAD_BYTES: usize = 1 << 10;

/// The letters that wait for another attempt.
#[derive(Default)]
pub(super) struct Retries {
    /// The share partitions for which a timer is set.
    due: Mutex<HashSet<SharePartitionKey>>,
    /// When the log has last named each group, on the steady clock.
    logged_ms: Mutex<HashMap<StrBytes, i64>>,
}

/// Where the letters of a group go.
enum Target {
    Topic(Arc<Topic>),
    BeingMade,
    /// The group names no topic, or the cluster has no dead letters.
    Nowhere,
}

impl Shares {
    /// Stores letters. `done` gets the offset below which the records need no letter any more. If that is not their end, the share partition is told
    /// when to try again. This waits for the disk.
    pub(super) fn send_letters(
        self: &Arc<Shares>,
        key: SharePartitionKey,
        mut letters: DeadLetters,
        done: impl FnOnce(i64) + Send + 'static,
    ) {
        let (context, first) = (&self.persister.context, letters.offsets.start);
        let topic = match target_of(context, &key.group) {
            Ok(Target::Topic(topic)) => topic,
            Ok(Target::Nowhere) => return done(letters.offsets.end),
            Ok(Target::BeingMade) => return done(first),
            Err(why) => {
                self.log_failure(&key.group, why);
                return done(first);
            }
        };
        let (batch, size) = match letters.batch(context.now_ms()) {
            Ok(built) => built,
            Err(error) => {
                self.log_failure(&key.group, &format!("their records cannot be read: {error}"));
                return done(first);
            }
        };
        let this = Arc::clone(self);
        append(context, &topic, key.partition % topic.count().max(1), batch, move |stored| {
            match stored {
                Ok(()) => letters.stored(size),
                Err(code) if letters.refused(size, code) => {}
                Err(code) => {
                    this.log_failure(&key.group, &format!("the topic answers {code:?}"));
                    return done(first);
                }
            }
            match letters.offsets.is_empty() {
                true => done(letters.offsets.end),
                false => Arc::clone(&this.persister.context.disk)
                    .run(move || this.send_letters(key, letters, done)),
            }
        });
    }

    fn log_failure(&self, group: &StrBytes, why: &str) {
        let context = &self.persister.context;
        let (now_ms, mut logged_ms) = (context.now().steady_ms, self.retries.logged_ms.lock());
        logged_ms.retain(|_, logged_ms| now_ms < *logged_ms + LOG_INTERVAL_MS);
        if !logged_ms.contains_key(group) {
            logged_ms.insert(group.clone(), now_ms);
            let topic = context.group_settings.queue(&context.options, group).dead_letters;
            tracing::error!(
                %group, topic, why,
                "dead letters wait; mend their topic, or delete errors.deadletterqueue.topic.name of the group to do without them"
            );
        }
    }

    /// Has a share partition try its letters again after a while. The timer does not keep the share partition, so that a reset of the offsets holds.
    pub(super) fn retry_letters(self: &Arc<Shares>, key: SharePartitionKey) {
        if !self.retries.due.lock().insert(key.clone()) {
            return;
        }
        let this = Arc::clone(self);
        self.persister.context.timers.run_in(RETRY_BACKOFF, move || {
            this.retries.due.lock().remove(&key);
            Arc::clone(&this.persister.context.disk).run(move || this.resume_letters(key));
        });
    }

    fn resume_letters(self: Arc<Shares>, key: SharePartitionKey) {
        let context = Arc::clone(&self.persister.context);
        let Some(topic) = context.topics.by_id(&key.topic) else { return };
        if context.elected(&topic, key.partition).is_some_and(|elected| elected.is_err()) {
            return;
        }
        // Loading a share partition costs a record of the coordinator, so it waits until the letters have a place.
        if let Err(why) = target_of(&context, &key.group) {
            self.log_failure(&key.group, why);
            return self.retry_letters(key);
        }
        let share_partition = self.share_partition(key.clone(), &topic);
        share_partition.resume_letters();
        share_partition.when_open(Box::new(move |opened| {
            // The other code means that the group has no offsets here any more.
            if opened == Err(Code::NotLeaderOrFollower) {
                self.retry_letters(key);
            }
        }));
    }
}

/// Finds the topic for the letters of a group, and makes it if the broker may. An error says what the user has to mend.
fn target_of(context: &Context, group: &str) -> Result<Target, &'static str> {
    let Some(name) = context.group_settings.queue(&context.options, group).dead_letters else {
        return Ok(Target::Nowhere);
    };
    let rules = &context.options.shares;
    // Brokers of such a cluster may not know the state of a record that waits.
    if context.image().features.get("share.version") < Some(&2) {
        tracing::error!(
            group,
            "records are archived without dead letters: the cluster needs share.version=2"
        );
        return Ok(Target::Nowhere);
    }
    if loglane::TopicPartition::new(&name, 0).is_err()
        || name.starts_with("__")
        || !name.starts_with(&rules.dead_letters_prefix)
    {
        return Err(
            "the name has to be that of a topic, and to begin with errors.deadletterqueue.topic.name.prefix",
        );
    }
    let topic = context
        .topics
        .by_name(&name)
        .map_or_else(|| make_topic(context, &name), |topic| Ok(Some(topic)))?;
    let Some(topic) = topic else { return Ok(Target::BeingMade) };
    let settings = context.controller.topic_settings(&topic).unwrap_or_default();
    let setting =
        settings.into_iter().find(|one| one.name == ENABLE_SETTING).and_then(|one| one.value);
    match setting.is_some_and(|value| value.trim().eq_ignore_ascii_case("true")) {
        true => Ok(Target::Topic(topic)),
        false => Err("the topic needs errors.deadletterqueue.group.enable=true"),
    }
}

/// `None` while the topic is being made.
fn make_topic(context: &Context, name: &str) -> Result<Option<Arc<Topic>>, &'static str> {
    if !context.options.shares.makes_dead_letters {
        return Err("there is no such topic");
    }
    let config = CreatableTopicConfig { name: ENABLE_SETTING.into(), value: Some("true".into()) };
    let topic = CreatableTopic::default().with_name(TopicName(name.to_owned().into()));
    let topic =
        topic.with_num_partitions(-1).with_replication_factor(-1).with_configs(vec![config]);
    if !context.controller.create_topics(vec![topic], None).is_empty() {
        return Err("the topic cannot be made");
    }
    Ok(context.topics.by_name(name))
}

fn append(
    context: &Context,
    topic: &Arc<Topic>,
    partition: i32,
    batch: Vec<u8>,
    done: impl FnOnce(Result<(), Code>) + Send + 'static,
) {
    let Some(member) = &context.member else {
        return context.with_leader(topic, partition, |leader| match leader {
            Ok(leader) => leader.append(
                |log, options| log.start_append(batch, options),
                |end| done(end.map(drop).map_err(|why| why.code())),
            ),
            Err(code) => done(Err(code)),
        });
    };
    // A broker ends the connection of a request that is too large, and tells no code.
    if batch.len() + REQUEST_HEAD_BYTES > context.options.request_bytes_max {
        return done(Err(Code::MessageTooLarge));
    }
    let data =
        PartitionProduceData::default().with_index(partition).with_records(Some(batch.into()));
    let data = TopicProduceData::default().with_topic_id(topic.id).with_partition_data(vec![data]);
    let request =
        ProduceRequest::default().with_acks(-1).with_timeout_ms(5_000).with_topic_data(vec![data]);
    member.ask_leader(&topic.id, partition, request, |response| {
        let code = response.and_then(|response| {
            Some(response.responses.first()?.partition_responses.first()?.error_code)
        });
        done(code.map_or(Some(Code::LeaderNotAvailable), Code::try_from_code).map_or(Ok(()), Err));
    });
}
