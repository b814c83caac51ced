//! The page for people. It has no script: numbers, names and links alone. `maud` escapes whatever is put into it.

#![forbid(unsafe_code)]

use super::cluster_page::{cluster, problems};
use super::http::{Response, Status};
use super::snapshot::{Snapshot, Watch};
use Head::{Number, Text};
use loglane::Uuid;
use maud::{DOCTYPE, Markup, PreEscaped, html};

/// Most rows of a table: a page with 10,000 topics helps nobody. `/metrics` has them all.
pub(super) const ROWS_MAX: usize = 500;
/// How often a page loads itself again that is asked to.
const AGAIN_SECONDS: &str = "5";

const STYLE: &str = include_str!("page.css");

/// A whole page. It may load nothing and run nothing, whatever stands in it.
pub(super) fn page(title: &str, body: &Markup) -> Response {
    let nonce = Uuid::new_v4().simple().to_string();
    let page = html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                title { (title) }
                style nonce=(nonce) { (PreEscaped(STYLE)) }
            }
            body { (body) }
        }
    };
    let policy = format!(
        "default-src 'none'; style-src 'nonce-{nonce}'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"
    );
    Response {
        content_type: "text/html; charset=utf-8",
        headers: vec![("Content-Security-Policy", policy)],
        body: page.into_string(),
        ..Response::plain(Status::Ok, "")
    }
}

/// The head of a column, which stands where the column's cells do.
#[derive(Clone, Copy)]
pub(super) enum Head {
    Text(&'static str),
    Number(&'static str),
}

impl Head {
    fn cell(self) -> Markup {
        match self {
            Head::Text(name) => html! { th.text scope="col" { (name) } },
            Head::Number(name) => html! { th scope="col" { (name) } },
        }
    }
}

/// A table that can be scrolled by itself, also with the keyboard.
pub(super) fn table(caption: &str, heads: &[Head], rows: &Markup) -> Markup {
    html! {
        div.scroll tabindex="0" role="region" aria-label=(caption) {
            table {
                caption { (caption) }
                thead { tr { @for head in heads { (head.cell()) } } }
                tbody { (rows) }
            }
        }
    }
}

pub(super) fn overview(watch: &Watch, query: &str) -> Response {
    let (look, broker) = (watch.look(), watch.broker());
    let is_again = query == "again";
    let endpoints = broker.endpoints.iter();
    let addresses: Vec<String> = endpoints.map(|endpoint| endpoint.address.to_string()).collect();
    let body = html! {
        header {
            h1 { "Loglane" @if broker.member.is_some() { ", broker " (broker.options.node_id) } }
            p {
                "Listening on " (addresses.join(", ")) ", data in " (broker.options.dir.display()) ". "
                @if is_again { a href="/" { "Stop loading again" } }
                @else { a href="/?again" { "Load again every " (AGAIN_SECONDS) " seconds" } }
            }
        }
        main {
            (problems(broker, &look))
            (now(&look))
            (cluster(broker))
            (topics(&look))
            (groups(&look))
            @if !look.queues.is_empty() { (queues(&look)) }
            (requests(&look))
            (events(&look))
        }
    };
    let mut response = page("Loglane", &body);
    if is_again {
        response.headers.push(("Refresh", AGAIN_SECONDS.into()));
    }
    response
}

fn now(look: &Snapshot) -> Markup {
    let (rates, totals) = (look.rates(), &look.totals);
    let rate = |rate: Option<f64>, text: fn(f64) -> String| rate.map_or("–".to_owned(), text);
    let disk = look
        .disk
        .map_or("–".to_owned(), |(size, free)| format!("{} of {}", bytes(free), bytes(size)));
    let all: u64 = look.topics.values().map(|topic| topic.bytes).sum();
    let facts = [
        ("Clients", totals.connections.to_string()),
        ("Requests per second", rate(rates.as_ref().map(|r| r.requests), number)),
        (
            "Received per second",
            rate(rates.as_ref().map(|r| r.received_bytes), |r| bytes(whole(r))),
        ),
        ("Sent per second", rate(rates.as_ref().map(|r| r.sent_bytes), |r| bytes(whole(r)))),
        ("Logs", bytes(all)),
        ("Disk free", disk),
    ];
    html! {
        dl { @for (name, value) in facts { div { dt { (name) } dd { (value) } } } }
    }
}

fn topics(look: &Snapshot) -> Markup {
    let rows = html! {
        @for (name, topic) in look.topics.iter().take(ROWS_MAX) {
            tr {
                th scope="row" { a href={ "/topic?" (name) } { (name) } }
                td { (topic.partitions) }
                td { (bytes(topic.bytes)) }
                td { (look.records_rate(name).map_or("–".to_owned(), number)) }
            }
        }
    };
    html! {
        (table("Topics", &[Text("Topic"), Number("Partitions"), Number("Size"), Number("Records per second")], &rows))
        (left_out(look.topics.len()))
    }
}

fn groups(look: &Snapshot) -> Markup {
    let mut lags: Vec<_> = look.lags.iter().collect();
    lags.sort_by_key(|(_, lag)| std::cmp::Reverse(**lag));
    let rows = html! {
        @for ((group, topic), lag) in lags.iter().take(ROWS_MAX) {
            tr { th scope="row" { (short(group)) } td.text { (topic) } td { (lag) } }
        }
    };
    html! {
        (table("Groups", &[Text("Group"), Text("Topic"), Number("Records behind")], &rows))
        (left_out(lags.len()))
    }
}

fn queues(look: &Snapshot) -> Markup {
    let rows = html! {
        @for ((group, topic), counts) in look.queues.iter().take(ROWS_MAX) {
            tr { th scope="row" { (short(group)) } td.text { (topic) } @for count in counts { td { (count) } } }
        }
    };
    let columns = [
        Text("Share group"),
        Text("Topic"),
        Number("In flight"),
        Number("Given again"),
        Number("Put aside"),
    ];
    html! {
        (table("Queues", &columns, &rows))
        (left_out(look.queues.len()))
    }
}

fn requests(look: &Snapshot) -> Markup {
    let errors = |api: &str| -> u64 {
        let all = look.totals.errors.iter().filter(|((of, _), _)| of == api);
        all.map(|(_, count)| count).sum()
    };
    let rows = html! {
        @for (api, count) in &look.totals.requests {
            tr { th scope="row" { (api) } td { (count) } td { (errors(api)) } }
        }
    };
    table(
        "Requests since the start",
        &[Text("API"), Number("Requests"), Number("With errors")],
        &rows,
    )
}

fn events(look: &Snapshot) -> Markup {
    let rows = html! {
        @for event in &look.latest {
            tr {
                th scope="row" { (time(event.time_ms)) }
                td.text { (event.kind) }
                td.text { @if let Some(partition) = &event.partition { (partition) } }
                td.text { (short(&event.text)) }
            }
        }
    };
    table("Latest events", &["Time", "Event", "Partition", "What happened"].map(Text), &rows)
}

fn left_out(rows: usize) -> Markup {
    let left = rows.saturating_sub(ROWS_MAX);
    html! { @if left > 0 { p { (left) " more are in " a href="/metrics" { "/metrics" } "." } } }
}

/// Text of users, cut where it gets long.
pub(super) fn short(text: &str) -> String {
    const CHARACTERS_MAX: usize = 200;
    match text.char_indices().nth(CHARACTERS_MAX) {
        Some((end, _)) => format!("{}…", text.get(..end).unwrap_or_default()),
        None => text.to_owned(),
    }
}

fn number(value: f64) -> String {
    format!("{value:.1}")
}

#[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "a rate for people")]
fn whole(value: f64) -> u64 {
    value as u64
}

pub(super) fn bytes(bytes: u64) -> String {
    const UNITS: [&str; 5] = ["KiB", "MiB", "GiB", "TiB", "PiB"];
    let (mut tenths, mut found) = (u128::from(bytes) * 10, "B");
    for unit in UNITS {
        if tenths < 10_240 {
            break;
        }
        (tenths, found) = (tenths / 1024, unit);
    }
    match found {
        "B" => format!("{bytes} B"),
        unit => format!("{}.{} {unit}", tenths / 10, tenths % 10),
    }
}

/// A time in UTC.
pub(super) fn time(ms: i64) -> String {
    let time = jiff::Timestamp::from_millisecond(ms);
    time.map_or_else(|_| format!("{ms} ms"), |time| time.strftime("%F %T Z").to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_users_typed_stays_text() {
        let attack = "\"'><img src=x onerror=alert(1)>&";
        let shown = html! { a href={ "/topic?" (attack) } { (short(attack)) } }.into_string();
        assert_eq!(shown.matches('<').count(), 2, "{shown}");
        assert_eq!(shown.matches('"').count(), 2, "{shown}");
        assert_eq!(short(&"ä".repeat(201)), "ä".repeat(200) + "…");
    }

    #[test]
    fn sizes_and_times_are_for_people() {
        assert_eq!((bytes(1023).as_str(), bytes(1536).as_str()), ("1023 B", "1.5 KiB"));
        // It is not rounded up: a disk that lacks a byte is not full.
        assert_eq!(
            (bytes((2 << 20) - 1).as_str(), bytes(5 << 50).as_str()),
            ("1.9 MiB", "5.0 PiB")
        );
        assert_eq!(time(1_700_000_000_000), "2023-11-14 22:13:20 Z");
        assert_eq!(time(i64::MAX), format!("{} ms", i64::MAX));
    }
}
