//! A look as metrics, in Prometheus' text format (Kafka: `JmxReporter`).

#![forbid(unsafe_code)]

use super::snapshot::{DirSnapshot, Snapshot};
use crate::net::Durations;
use loglane_protocol::ResponseError;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, MetricEncoder, NoLabelSet, prometheus_text};
use prometheus_client::metrics::MetricType::{self, Counter, Gauge, Histogram};
use prometheus_client::metrics::exemplar::Exemplar;
use prometheus_client::registry::{Registry, Unit};
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

pub(super) const CONTENT_TYPE: &str = prometheus_text::CONTENT_TYPE;

pub(super) fn text(look: &Arc<Snapshot>) -> Result<String, fmt::Error> {
    let mut registry = Registry::with_prefix("loglane");
    registry.register_collector(Box::new(Metrics(Arc::clone(look))));
    let mut text = String::new();
    prometheus_text::encode(&mut text, &registry)?;
    Ok(text)
}

#[derive(Debug)]
struct Metrics(Arc<Snapshot>);

struct Metric {
    name: &'static str,
    unit: Option<Unit>,
    kind: MetricType,
    help: &'static str,
    samples: for<'a> fn(&'a Snapshot) -> Samples<'a>,
}

type Labels<'a> = Vec<(&'static str, Cow<'a, str>)>;

enum Samples<'a> {
    One(u64),
    Each(Vec<(Labels<'a>, u64)>),
    Times(&'a Durations),
    /// By API.
    TimesOfEach(&'a BTreeMap<String, Durations>),
}

fn queues(look: &Snapshot, place: usize) -> Samples<'_> {
    let all = look.queues.iter().filter_map(|((group, topic), counts)| {
        Some((vec![("group", group.into()), ("topic", topic.into())], *counts.get(place)?))
    });
    Samples::Each(all.collect())
}

fn traffic(look: &Snapshot, place: usize) -> Samples<'_> {
    let all = look.topics.iter().filter_map(|(name, topic)| {
        Some((vec![("topic", name.into())], *topic.traffic?.get(place)?))
    });
    Samples::Each(all.collect())
}

fn dirs(look: &Snapshot, value: fn(&DirSnapshot) -> Option<u64>) -> Samples<'_> {
    Samples::Each(
        look.dirs
            .iter()
            .filter_map(|dir| Some((vec![("dir", label(&dir.path))], value(dir)?)))
            .collect(),
    )
}

fn ones<'a>(name: &'static str, values: &'a BTreeSet<String>) -> Samples<'a> {
    Samples::Each(values.iter().map(|value| (vec![(name, label(value))], 1)).collect())
}

const fn metric(
    name: &'static str,
    unit: Option<Unit>,
    kind: MetricType,
    help: &'static str,
    samples: for<'a> fn(&'a Snapshot) -> Samples<'a>,
) -> Metric {
    Metric { name, unit, kind, help, samples }
}

use Samples::{Each, One, Times, TimesOfEach};

const BYTES: Option<Unit> = Some(Unit::Bytes);

/// All of them. The crate adds the unit and `_total` to their names.
#[rustfmt::skip]
const METRICS: &[Metric] = &[
    metric("requests", None, Counter, "Requests from clients, by API", |look| {
        Each(look.totals.requests.iter().map(|(api, count)| (vec![("api", api.into())], *count)).collect())
    }),
    metric("request_errors", None, Counter, "Responses with an error, by API and error", |look| {
        let errors = look.totals.errors.iter();
        Each(errors.map(|((api, code), count)| (vec![("api", api.into()), ("error", name_of(*code))], *count)).collect())
    }),
    metric("received", BYTES, Counter, "Bytes of requests from clients", |look| One(look.totals.received_bytes)),
    metric("sent", BYTES, Counter, "Bytes of responses to clients", |look| One(look.totals.sent_bytes)),
    metric("connections", None, Gauge, "Clients that are connected", |look| One(look.totals.connections)),
    metric("append_duration", Some(Unit::Seconds), Histogram, "Time from a Produce request until its records are on disk", |look| {
        Times(&look.totals.appends)
    }),
    metric("request_duration", Some(Unit::Seconds), Histogram, "Time from a request to its response, by API; a fetch or a join counts the time that it asked to wait", |look| {
        TimesOfEach(&look.totals.durations)
    }),
    metric("topic_size", BYTES, Gauge, "Size of a topic's log", |look| {
        Each(look.topics.iter().map(|(name, topic)| (vec![("topic", name.into())], topic.bytes)).collect())
    }),
    metric("topic_produced", BYTES, Counter, "Bytes of batches that producers have sent to a topic at this broker", |look| traffic(look, 0)),
    metric("topic_produced_records", None, Counter, "Records that producers have sent to a topic at this broker", |look| traffic(look, 1)),
    metric("topic_fetched", BYTES, Counter, "Bytes of batches that consumers have fetched from a topic at this broker, without those of share groups", |look| traffic(look, 2)),
    metric("topic_partitions", None, Gauge, "Number of partitions of a topic", |look| {
        let topics = look.topics.iter();
        Each(topics.map(|(name, topic)| (vec![("topic", name.into())], topic.partitions.unsigned_abs().into())).collect())
    }),
    metric("topic_cleanup_paused", None, Gauge, "1 for a topic that deletes and compacts nothing, with the settings that cannot be served", |look| {
        Each(look.paused.iter().map(|(topic, by)| (vec![("topic", topic.into()), ("settings", label(by))], 1)).collect())
    }),
    metric("paused_topics", None, Gauge, "Topics that delete and compact nothing, because a setting cannot be served", |look| One(look.paused.len() as u64)),
    metric("share_locked_records", None, Gauge, "Records that workers of a share group have now, by topic", |look| queues(look, 0)),
    metric("share_redelivered_records", None, Counter, "Records that a share group has given again, by topic", |look| queues(look, 1)),
    metric("share_archived_records", None, Counter, "Records that a share group has archived, by topic", |look| queues(look, 2)),
    metric("group_lag_records", None, Gauge, "Records that a group has not read yet, by topic; the coordinator of the group has it", |look| {
        let lags = look.lags.iter();
        Each(lags.map(|((group, topic), lag)| (vec![("group", group.into()), ("topic", topic.into())], *lag)).collect())
    }),
    metric("disk_size", BYTES, Gauge, "Size of the disk that has the data directory", |look| One(look.disk.unwrap_or_default().0)),
    metric("disk_free", BYTES, Gauge, "Free space of that disk", |look| One(look.disk.unwrap_or_default().1)),
    metric("log_dir_disk_size", BYTES, Gauge, "Size of the disk of each directory of log.dirs", |look| dirs(look, |dir| Some(dir.disk?.0))),
    metric("log_dir_disk_free", BYTES, Gauge, "Free space of that disk", |look| dirs(look, |dir| Some(dir.disk?.1))),
    metric("log_dir_full", None, Gauge, "1 while a directory refuses appends for lack of space", |look| dirs(look, |dir| Some(dir.is_full.into()))),
    metric("log_dir_cordoned", None, Gauge, "1 while a directory gets no new replicas", |look| dirs(look, |dir| Some(dir.is_cordoned.into()))),
    metric("ready", None, Gauge, "1 while the broker is unfenced and all its replicas are in the ISR", |look| One(look.replication.unready().is_none().into())),
    metric("fenced", None, Gauge, "1 while the controllers have fenced this broker, as far as it knows", |look| One(look.replication.is_fenced.into())),
    metric("cluster_brokers", None, Gauge, "Registered brokers of the cluster", |look| One(look.replication.brokers)),
    metric("cluster_fenced_brokers", None, Gauge, "Those of them that are fenced", |look| One(look.replication.fenced_brokers)),
    metric("replicas", None, Gauge, "Replicas that are assigned to this broker", |look| One(look.replication.replicas)),
    metric("leaders", None, Gauge, "Partitions that this broker leads", |look| One(look.replication.leaders)),
    metric("under_replicated_partitions", None, Gauge, "Partitions that this broker leads and whose ISR lacks a replica", |look| One(look.replication.under_replicated)),
    metric("under_min_isr_partitions", None, Gauge, "Partitions that this broker leads and whose ISR is below min.insync.replicas", |look| One(look.replication.under_min_isr)),
    metric("offline_partitions", None, Gauge, "Partitions of the whole cluster that have no leader", |look| One(look.replication.offline)),
    metric("out_of_sync_replicas", None, Gauge, "Replicas of this broker that are not in the ISR", |look| One(look.replication.out_of_sync)),
    metric("isr_shrinks", None, Counter, "Times that this broker, as the leader, has taken followers out of an ISR", |look| One(look.replication.isr_shrinks)),
    metric("isr_expansions", None, Counter, "Times that this broker, as the leader, has added followers to an ISR", |look| One(look.replication.isr_expansions)),
    metric("healed_replicas", None, Counter, "Replicas that were damaged or incomplete, and are whole again", |look| One(look.replication.healed)),
    metric("follower_max_lag_records", None, Gauge, "Most committed records that a follower of this broker lacks, as far as its leader has told", |look| One(look.replication.follower_lag_max)),
    metric("metadata_lag_records", None, Gauge, "Committed records of the metadata log that this broker has not applied", |look| One(look.replication.metadata_lag)),
    metric("metadata_age", Some(Unit::Seconds), Gauge, "Time since the active controller has last answered a fetch of the metadata log", |look| One(look.replication.metadata_age.as_secs())),
    metric("unserved_setting", None, Gauge, "1 for a dynamic setting of the broker that does not hold", |look| ones("setting", &look.unserved)),
    metric("stale_certificates", None, Gauge, "1 for a listener whose stores cannot be used, so that its old certificates hold", |look| ones("listener", &look.stale_listeners)),
    metric("engine_events", None, Counter, "Events of the engine, by the kinds of docs/OPERATIONS.md", |look| {
        Each(look.events.iter().map(|(kind, count)| (vec![("kind", (*kind).into())], *count)).collect())
    }),
    metric("engine_replay", BYTES, Gauge, "Bytes that a restart after a power cut would read again", |look| One(look.engine.replay_bytes)),
    metric("engine_unsynced", BYTES, Gauge, "Bytes in segments that no sync has covered", |look| One(look.engine.unsynced_bytes)),
    metric("engine_journal_writes", None, Counter, "Writes of the journals", |look| One(look.engine.journal_writes)),
    metric("engine_journal_written", BYTES, Counter, "Bytes that the journals have written", |look| One(look.engine.journal_bytes_written)),
    metric("engine_deleted_segments", None, Counter, "Segments that retention has deleted", |look| One(look.engine.deleted.total().segments)),
    metric("engine_deleted", BYTES, Counter, "Bytes of the segments that retention has deleted", |look| One(look.engine.deleted.total().bytes)),
    metric("engine_damaged_ranges", None, Gauge, "Damaged ranges that were found in stored records", |look| One(look.engine.damaged_ranges)),
    metric("engine_open_partitions", None, Gauge, "Partitions whose log is open", |look| One(look.engine.open_partitions)),
];

/// Name, type and meaning of every metric, for the reference.
#[must_use]
pub fn metrics() -> Vec<(String, &'static str, &'static str)> {
    let metrics = METRICS.iter().map(|metric| {
        let unit = metric.unit.as_ref().map_or(String::new(), |unit| format!("_{}", unit.as_str()));
        let total = if matches!(metric.kind, Counter) { "_total" } else { "" };
        let name = format!("loglane_{}{unit}{total}", metric.name);
        (name, metric.kind.as_str(), metric.help)
    });
    metrics.collect()
}

/// Text from outside as the value of a label, in which a quote would end it.
fn label(text: &str) -> Cow<'_, str> {
    text.replace(['"', '\\', '\n'], "?").into()
}

fn name_of(code: i16) -> Cow<'static, str> {
    ResponseError::try_from_code(code).map_or("None".into(), |error| format!("{error:?}").into())
}

impl Collector for Metrics {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        METRICS.iter().try_for_each(|metric| metric.write(&self.0, &mut encoder))
    }
}

impl Metric {
    fn write(&self, look: &Snapshot, encoder: &mut DescriptorEncoder<'_>) -> fmt::Result {
        let mut encoder =
            encoder.encode_descriptor(self.name, self.help, self.unit.as_ref(), self.kind)?;
        let is_counter = matches!(self.kind, Counter);
        match (self.samples)(look) {
            One(value) if is_counter => encoder.encode_counter(&value, NONE),
            One(value) => encoder.encode_gauge(&value),
            Each(samples) => samples.iter().try_for_each(|(labels, value)| {
                let mut encoder = encoder.encode_family(labels)?;
                match is_counter {
                    true => encoder.encode_counter(value, NONE),
                    false => encoder.encode_gauge(value),
                }
            }),
            Times(durations) => histogram(&mut encoder, durations),
            TimesOfEach(all) => all.iter().try_for_each(|(api, durations)| {
                let labels: Labels<'_> = vec![("api", api.into())];
                histogram(&mut encoder.encode_family(&labels)?, durations)
            }),
        }
    }
}

fn histogram(encoder: &mut MetricEncoder<'_>, durations: &Durations) -> fmt::Result {
    let count = durations.buckets.iter().map(|(_, count)| count).sum();
    encoder.encode_histogram::<NoLabelSet>(durations.seconds, count, &durations.buckets, None)
}

const NONE: Option<&Exemplar<NoLabelSet, u64>> = None;
