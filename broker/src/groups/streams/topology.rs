//! The topology of an application: which topics it needs, how many partitions its internal topics get, and how many tasks that gives (Kafka's
//! `InternalTopicManager`).

#![forbid(unsafe_code)]

use super::super::consumer::Refusal;
use loglane::Uuid;
use loglane_protocol::ResponseError as Code;
use loglane_protocol::StrBytes;
use loglane_protocol::messages::StreamsGroupTopologyValue as Topology;
use loglane_protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use loglane_protocol::messages::streams_group_topology_value::{Subtopology, TopicInfo};
use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash, Hasher};

/// A topology has at most this number of partitions to read and of changelogs, and so at most as many tasks. A heartbeat of a few KB could
/// otherwise ask for millions. Each task takes some 250 bytes, and one record has to hold all tasks of a member.
pub(super) const PARTITIONS_MAX: usize = 100_000;

/// Why members have no tasks, by Kafka's numbers.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Status {
    StaleTopology = 0,
    MissingSourceTopics = 1,
    WronglyPartitioned = 2,
    MissingInternalTopics = 3,
    ShutDown = 4,
    AssignmentDelayed = 5,
}

/// A subtopology with the number of its tasks.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct ConfiguredSubtopology {
    pub(super) tasks: i32,
    pub(super) is_stateful: bool,
}

/// What the topics that there are make of a topology.
#[derive(Clone, Default, Debug)]
pub(super) struct Plan {
    /// Differs if one of the topics was made, grown or deleted. Kafka has another hash: when it takes a group over, it starts an epoch
    /// in which everybody keeps what it has.
    pub(super) hash: i64,
    pub(super) subtopologies: BTreeMap<StrBytes, ConfiguredSubtopology>,
    /// Partitions of topics that are the application's own.
    pub(super) counts: BTreeMap<StrBytes, i32>,
    /// Topics that the broker has to make.
    pub(super) missing: Vec<CreatableTopic>,
    /// Why there are no tasks yet.
    pub(super) not_ready: Option<(Status, String)>,
}

type NotReady = (Status, String);

/// A topology that can have no tasks, whatever the topics, or one that has none now.
enum Fault {
    Invalid(String),
    NotReady(NotReady),
}

impl Plan {
    /// `topic` knows the id of a topic, and how many partitions it has.
    pub(super) fn new(
        topology: &Topology,
        topic: &dyn Fn(&str) -> Option<(Uuid, i32)>,
    ) -> Result<Plan, Refusal> {
        let mut hasher = DefaultHasher::new();
        for (name, found) in
            needed(topology).into_iter().filter_map(|name| Some((name, topic(name)?)))
        {
            (name.as_str(), found).hash(&mut hasher);
        }
        let hash = hasher.finish().cast_signed();
        let mut planning = Planning { topology, topic, counts: BTreeMap::new() };
        match planning.plan() {
            Ok(plan) => Ok(Plan { hash, ..plan }),
            Err(Fault::NotReady(not_ready)) => {
                Ok(Plan { hash, not_ready: Some(not_ready), ..Plan::default() })
            }
            Err(Fault::Invalid(message)) => {
                Err(Refusal::new(Code::StreamsInvalidTopology, message))
            }
        }
    }
}

/// The subtopology that reads a topic.
pub(super) fn reader_of<'a>(topology: &'a Topology, topic: &str) -> Option<&'a Subtopology> {
    topology
        .subtopologies
        .iter()
        .find(|subtopology| sources(subtopology).any(|source| source.as_str() == topic))
}

/// All topics that a subtopology reads.
pub(super) fn sources(subtopology: &Subtopology) -> impl Iterator<Item = &StrBytes> {
    subtopology
        .source_topics
        .iter()
        .chain(subtopology.repartition_source_topics.iter().map(|topic| &topic.name))
}

/// Topics of a subtopology that the broker makes.
fn made(subtopology: &Subtopology) -> impl Iterator<Item = &TopicInfo> {
    subtopology.repartition_source_topics.iter().chain(&subtopology.state_changelog_topics)
}

/// All topics that have to be there.
fn needed(topology: &Topology) -> BTreeSet<&StrBytes> {
    let subtopologies = topology.subtopologies.iter();
    subtopologies
        .flat_map(|subtopology| {
            subtopology.source_topics.iter().chain(made(subtopology).map(|topic| &topic.name))
        })
        .collect()
}

struct Planning<'a> {
    topology: &'a Topology,
    topic: &'a dyn Fn(&str) -> Option<(Uuid, i32)>,
    /// What was decided for topics that the broker makes.
    counts: BTreeMap<&'a StrBytes, i32>,
}

impl<'a> Planning<'a> {
    fn plan(&mut self) -> Result<Plan, Fault> {
        let subtopologies = &self.topology.subtopologies;
        let ids: BTreeSet<_> =
            subtopologies.iter().map(|subtopology| &subtopology.subtopology_id).collect();
        if ids.len() < subtopologies.len() {
            return Err(Fault::Invalid("two subtopologies have the same id".to_owned()));
        }
        let sources = subtopologies.iter().flat_map(|subtopology| &subtopology.source_topics);
        let missing: BTreeSet<&str> =
            sources.filter(|name| (self.topic)(name).is_none()).map(|name| name.as_str()).collect();
        if !missing.is_empty() {
            let message = format!("source topics are missing: {}", some_of(missing));
            return Err(Fault::NotReady((Status::MissingSourceTopics, message)));
        }
        self.count_repartition_topics()?;
        for subtopology in subtopologies {
            for group in &subtopology.copartition_groups {
                let sources =
                    names(group.source_topics.iter(), |index| subtopology.source_topics.get(index));
                let own = names(group.repartition_source_topics.iter(), |index| {
                    subtopology.repartition_source_topics.get(index).map(|topic| &topic.name)
                });
                match (sources, own) {
                    (Some(sources), Some(own)) => self.align(&sources, &own)?,
                    _ => {
                        let message =
                            "a copartition group names a topic that its subtopology does not have";
                        return Err(Fault::Invalid(message.to_owned()));
                    }
                }
            }
        }
        let (mut plan, mut partitions) = (Plan::default(), 0_usize);
        for subtopology in subtopologies {
            let counts = self::sources(subtopology).filter_map(|name| self.count(name));
            let Some(tasks) = counts.max() else {
                let message = format!("subtopology {} reads no topic", subtopology.subtopology_id);
                return Err(Fault::Invalid(message));
            };
            let changelogs = subtopology.state_changelog_topics.iter();
            let read = self::sources(subtopology).filter_map(|name| self.count(name));
            let written = changelogs.clone().map(|topic| topic.partitions.max(tasks));
            let counts = read.chain(written).map(|count| usize::try_from(count).unwrap_or(0));
            partitions = counts.fold(partitions, usize::saturating_add);
            if partitions > PARTITIONS_MAX {
                return Err(Fault::Invalid(format!(
                    "the topology is too large: its subtopologies have more than {PARTITIONS_MAX} partitions of source topics and changelogs"
                )));
            }
            self.counts.extend(changelogs.map(|topic| (&topic.name, tasks)));
            let is_stateful = !subtopology.state_changelog_topics.is_empty();
            plan.subtopologies.insert(
                subtopology.subtopology_id.clone(),
                ConfiguredSubtopology { tasks, is_stateful },
            );
        }
        self.find_missing(&mut plan)?;
        plan.counts = self.counts.iter().map(|(name, count)| ((*name).clone(), *count)).collect();
        Ok(plan)
    }

    /// Partitions of a topic as it is, or else as it will be.
    fn count(&self, name: &StrBytes) -> Option<i32> {
        let found = (self.topic)(name).map(|(_, count)| count);
        found.or_else(|| self.counts.get(name).copied())
    }

    /// A topic between two subtopologies gets as many partitions as the widest topic that the subtopology before it reads, unless the application has
    /// said how many.
    fn count_repartition_topics(&mut self) -> Result<(), Fault> {
        let subtopologies = &self.topology.subtopologies;
        let own =
            subtopologies.iter().flat_map(|subtopology| &subtopology.repartition_source_topics);
        let fixed = own.clone().filter(|topic| topic.partitions != 0);
        self.counts = fixed.map(|topic| (&topic.name, topic.partitions)).collect();
        loop {
            let (mut has_all, mut has_more) = (true, false);
            for subtopology in subtopologies {
                let own = subtopology
                    .repartition_source_topics
                    .iter()
                    .filter_map(|topic| self.counts.get(&topic.name));
                let others = subtopology.source_topics.iter().filter_map(|name| self.count(name));
                let widest = own.copied().chain(others).max();
                for sink in &subtopology.repartition_sink_topics {
                    if self.counts.contains_key(sink) {
                        continue;
                    }
                    match widest {
                        Some(count) => has_more = self.counts.insert(sink, count).is_none(),
                        None => has_all = false,
                    }
                }
            }
            if has_all {
                break;
            }
            if !has_more {
                let message = "the topology has a loop: the partitions of its repartition topics cannot be computed";
                return Err(Fault::Invalid(message.to_owned()));
            }
        }
        match own.clone().find(|topic| !self.counts.contains_key(&topic.name)) {
            Some(topic) => Err(Fault::Invalid(format!(
                "no subtopology writes to the repartition topic {}",
                topic.name
            ))),
            None => Ok(()),
        }
    }

    /// Gives topics that are joined the same number of partitions. Those that the broker does not make have to have it.
    fn align(&mut self, sources: &[&'a StrBytes], own: &[&'a StrBytes]) -> Result<(), Fault> {
        let subtopologies = self.topology.subtopologies.iter();
        let known = subtopologies.flat_map(|subtopology| &subtopology.repartition_source_topics);
        let fixed: BTreeSet<_> =
            known.filter(|topic| topic.partitions != 0).map(|topic| &topic.name).collect();
        let counts = |names: &[&'a StrBytes]| -> BTreeMap<&'a str, i32> {
            names.iter().filter_map(|name| Some((name.as_str(), self.count(name)?))).collect()
        };
        let of_fixed: Vec<_> = own.iter().copied().filter(|name| fixed.contains(name)).collect();
        // Who cannot be changed decides.
        let [others, fixed_ones, all] = [counts(sources), counts(&of_fixed), counts(own)];
        let deciding = [&others, &fixed_ones, &all].into_iter().find(|counts| !counts.is_empty());
        let Some(deciding) = deciding else { return Ok(()) };
        let count = deciding.values().copied().max().unwrap_or_default();
        let is_free = others.is_empty() && fixed_ones.is_empty();
        let mut bound = others.iter().chain(&fixed_ones);
        if !is_free && bound.any(|(_, other)| *other != count) {
            let all =
                others.iter().chain(&fixed_ones).map(|(name, count)| format!("{name}: {count}"));
            let all = all.collect::<Vec<_>>().join(", ");
            let message =
                format!("topics that are joined need the same number of partitions: {all}");
            return Err(Fault::NotReady((Status::WronglyPartitioned, message)));
        }
        self.counts.extend(own.iter().map(|name| (*name, count)));
        Ok(())
    }

    /// Topics that are there need the number of partitions that they would get now; others are made.
    fn find_missing(&self, plan: &mut Plan) -> Result<(), Fault> {
        let mut seen = BTreeSet::new();
        for topic in self.topology.subtopologies.iter().flat_map(made) {
            let decided = self.counts.get(&topic.name).copied().unwrap_or_default();
            let count = if topic.partitions == 0 { decided } else { topic.partitions };
            match (self.topic)(&topic.name) {
                Some((_, found)) if found != count => {
                    let message =
                        format!("topic {} has {found} partitions, and needs {count}", topic.name);
                    return Err(Fault::NotReady((Status::WronglyPartitioned, message)));
                }
                None if seen.insert(&topic.name) => plan.missing.push(to_make(topic, count)),
                _ => {}
            }
        }
        if !plan.missing.is_empty() {
            let names = plan.missing.iter().map(|topic| topic.name.as_str());
            let message = format!("topics of the application are missing: {}", some_of(names));
            plan.not_ready = Some((Status::MissingInternalTopics, message));
        }
        Ok(())
    }
}

fn names<'a>(
    indexes: impl Iterator<Item = &'a i16>,
    find: impl Fn(usize) -> Option<&'a StrBytes>,
) -> Option<Vec<&'a StrBytes>> {
    indexes.map(|index| find(usize::try_from(*index).ok()?)).collect()
}

fn to_make(topic: &TopicInfo, count: i32) -> CreatableTopic {
    let settings = topic.topic_configs.iter().map(|setting| {
        CreatableTopicConfig::default()
            .with_name(setting.key.clone())
            .with_value(Some(setting.value.clone()))
    });
    CreatableTopic::default()
        .with_name(topic.name.clone().into())
        .with_num_partitions(count)
        .with_replication_factor(if topic.replication_factor == 0 {
            -1
        } else {
            topic.replication_factor
        })
        .with_configs(settings.collect())
}

/// The first names, for a message that people read.
fn some_of<'a>(names: impl IntoIterator<Item = &'a str>) -> String {
    const SHOWN: usize = 3;
    let names: Vec<_> = names.into_iter().collect();
    let shown = names.iter().take(SHOWN).copied().collect::<Vec<_>>().join(", ");
    match names.len().checked_sub(SHOWN) {
        None | Some(0) => shown,
        Some(more) => format!("{shown} and {more} more"),
    }
}
