//! One topic: its latest records, and why its oldest segments are still here.

#![forbid(unsafe_code)]

use super::http::{Response, Status};
use super::page::Head::{Number, Text};
use super::page::{bytes, page, short, table, time};
use crate::broker::Broker;
use crate::topics::Topic;
use loglane::{Explanation, KeptBy, Partition, StoredRecord};
use maud::{Markup, html};
use std::time::{Duration, Instant};

/// Partitions that are looked into, the first of the topic.
const PARTITIONS_MAX: usize = 50;
/// Segments that are shown of each, the oldest.
const SEGMENTS_MAX: usize = 3;
/// Records that are read of each partition, and shown of all.
const READ_MAX: i64 = 10;
const RECORDS_MAX: usize = 20;
/// How long reading may take.
const TIME_MAX: Duration = Duration::from_secs(2);

/// `name` is what stands behind the question mark: names of topics have no character that is written otherwise there.
pub(super) fn topic(broker: &Broker, name: &str) -> Response {
    let Some(topic) = broker.topics.by_name(name) else {
        return Response::plain(Status::NotFound, "there is no such topic");
    };
    let end = Instant::now() + TIME_MAX;
    let numbers = (0..topic.count()).take(PARTITIONS_MAX);
    let partitions: Vec<(i32, Partition)> = numbers
        .take_while(|_| Instant::now() < end)
        .filter_map(|number| Some((number, broker.replicas.find(&topic, number).ok()?.log.clone())))
        .collect();
    let body = html! {
        header {
            p { a href="/" { "All topics" } }
            h1 { (name) }
            @if partitions.len() < usize::try_from(topic.count()).unwrap_or_default() {
                p { "The first " (partitions.len()) " of " (topic.count()) " partitions." }
            }
        }
        main {
            (latest(&partitions, end))
            (segments(&topic, &partitions, end))
        }
    };
    page(name, &body)
}

fn latest(partitions: &[(i32, Partition)], end: Instant) -> Markup {
    let mut found = Vec::new();
    for (number, partition) in partitions {
        let (from, to) = (partition.log_start_offset().0, partition.high_watermark().0);
        let records =
            partition.records(from.max(to - READ_MAX)).take_while(|_| Instant::now() < end);
        found.extend(records.flatten().map(|record| Shown::new(*number, &record)));
    }
    found.sort_by_key(|record| {
        (std::cmp::Reverse(record.timestamp), std::cmp::Reverse(record.offset))
    });
    let rows = html! {
        @for record in found.iter().take(RECORDS_MAX) {
            tr {
                th scope="row" { (time(record.timestamp)) }
                td { (record.partition) }
                td { (record.offset) }
                td.text { (record.key) }
                td.text { (record.value) }
            }
        }
    };
    table(
        "Latest records",
        &[Text("Time"), Number("Partition"), Number("Offset"), Text("Key"), Text("Value")],
        &rows,
    )
}

/// What is shown of a record, which may be large.
struct Shown {
    partition: i32,
    offset: i64,
    timestamp: i64,
    key: String,
    value: String,
}

impl Shown {
    fn new(partition: i32, record: &StoredRecord) -> Shown {
        let (offset, timestamp) = (record.offset.0, record.timestamp);
        let (key, value) = (short(&record.key_text()), short(&record.value_text()));
        Shown { partition, offset, timestamp, key, value }
    }
}

fn segments(topic: &Topic, partitions: &[(i32, Partition)], end: Instant) -> Markup {
    let explained = partitions.iter().take_while(|_| Instant::now() < end);
    let explained: Vec<(i32, Explanation)> = explained
        .filter_map(|(number, partition)| Some((*number, partition.explain().ok()?)))
        .collect();
    let rows = html! {
        @for (number, partition) in &explained {
            @for segment in partition.segments.iter().take(SEGMENTS_MAX) {
                tr {
                    th scope="row" { (number) }
                    td { (segment.base_offset) }
                    td { (bytes(segment.bytes)) }
                    td { (segment.largest_timestamp.map_or("–".into(), time)) }
                    td.text { (why(&segment.kept_by)) }
                }
            }
            @if partition.segments.len() > SEGMENTS_MAX {
                tr {
                    th scope="row" { (number) }
                    td.text colspan="4" { (partition.segments.len() - SEGMENTS_MAX) " later segments" }
                }
            }
        }
    };
    let heads = [
        Text("Partition"),
        Number("First offset"),
        Number("Size"),
        Number("Newest record"),
        Text("Why it is still here"),
    ];
    let caption = format!("Oldest segments of {}", topic.name.as_str());
    table(&caption, &heads, &rows)
}

fn why(kept_by: &[KeptBy]) -> String {
    let why = kept_by.iter().map(|kept_by| match kept_by {
        KeptBy::NotYetOld(at) => format!("retention.ms keeps it until {}", time(*at)),
        other => other.to_string(),
    });
    why.collect::<Vec<_>>().join("; ")
}
