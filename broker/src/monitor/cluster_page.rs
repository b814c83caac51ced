//! The parts of the page that tell what is wrong, and how the cluster of a member stands.

#![forbid(unsafe_code)]

use super::page::Head::{Number, Text};
use super::page::{ROWS_MAX, table};
use super::replication::{Row, State, partitions};
use super::snapshot::Snapshot;
use crate::broker::Broker;
use loglane_protocol::messages::BrokerId;
use maud::{Markup, html};
use std::collections::BTreeMap;

impl State {
    fn name(self) -> &'static str {
        match self {
            State::Offline => "offline",
            State::UnderMinIsr => "under min ISR",
            State::UnderReplicated => "under-replicated",
            State::InSync => "in sync",
        }
    }
}

/// The list of what is wrong, which is missing if nothing is.
pub(super) fn problems(broker: &Broker, look: &Snapshot) -> Markup {
    let mut all: Vec<String> =
        look.replication.unready().map(|why| format!("Not ready: {why}.")).into_iter().collect();
    let (image, mut counts) = (broker.image(), BTreeMap::<State, u64>::new());
    for row in partitions(broker, &image).filter(|row| row.state != State::InSync) {
        *counts.entry(row.state).or_default() += 1;
    }
    all.extend(counts.iter().map(|(state, count)| {
        format!(
            "{count} {} {}.",
            if *count == 1 { "partition is" } else { "partitions are" },
            state.name()
        )
    }));
    all.extend(
        image
            .nodes
            .iter()
            .filter(|(_, node)| node.is_fenced)
            .map(|(id, _)| format!("Broker {} is fenced.", id.0)),
    );
    all.extend(
        look.dirs
            .iter()
            .filter(|dir| dir.is_full)
            .map(|dir| format!("The disk of {} is full.", dir.path)),
    );
    all.extend(look.stale_listeners.iter().map(|name| {
        format!("The stores of the listener {name} cannot be used; its old certificates hold.")
    }));
    all.extend(
        look.unserved.iter().map(|name| format!("The dynamic setting {name} does not hold.")),
    );
    html! {
        @if !all.is_empty() {
            section.problems aria-label="Problems" { ul { @for problem in all { li { (problem) } } } }
        }
    }
}

/// The brokers, and the partitions of the whole cluster with the worst first.
pub(super) fn cluster(broker: &Broker) -> Markup {
    let Some(membership) = &broker.options.membership else { return html! {} };
    let image = broker.image();
    let mut all: Vec<Row<'_>> = partitions(broker, &image).collect();
    all.sort_unstable_by_key(|row| (row.state, row.topic.starts_with("__"), row.topic, row.number));
    let brokers = html! {
        @for (id, node) in image.nodes.iter() {
            tr {
                th scope="row" { (id.0) @if id.0 == broker.options.node_id { " (this one)" } }
                td.text { @if let Some((host, port)) = node.endpoint(&membership.broker_listener) { (host.as_str()) ":" (port) } }
                td.text { (node.rack.as_deref().unwrap_or("–")) }
                td.text.wrong[node.is_fenced] { @if node.is_fenced { "fenced" } @else if node.is_leaving { "shutting down" } @else { "active" } }
                td { (all.iter().filter(|row| row.partition.leader == *id).count()) }
            }
        }
    };
    let rows = html! {
        @for Row { state, topic, number, partition } in all.iter().take(ROWS_MAX) {
            tr {
                th scope="row" { (topic.as_str()) "-" (number) }
                td.text.wrong[*state != State::InSync] { (state.name()) }
                td { @if partition.leader.0 < 0 { "–" } @else { (partition.leader.0) } }
                td { (ids(&partition.isr)) }
                td { (ids(&partition.replicas)) }
            }
        }
    };
    html! {
        (table("Brokers", &[Text("Broker"), Text("Address"), Text("Rack"), Text("State"), Number("Leaders")], &brokers))
        (table("Partitions", &[Text("Partition"), Text("State"), Number("Leader"), Number("ISR"), Number("Replicas")], &rows))
        @if all.len() > ROWS_MAX { p { "kafka-topics.sh --describe lists " (all.len() - ROWS_MAX) " more." } }
    }
}

fn ids(brokers: &[BrokerId]) -> String {
    brokers.iter().map(|id| id.0.to_string()).collect::<Vec<_>>().join(", ")
}
