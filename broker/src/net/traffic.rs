//! The request metrics of an event loop, which cost a few additions for each request. Kafka's class for this is `RequestMetrics`.

#![forbid(unsafe_code)]

use super::errors;
use crate::sync::Mutex;
use loglane_protocol::messages::ApiKey;
use std::any::Any;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

/// All of Kafka's API keys are below this number.
const APIS: usize = 128;
/// The upper bounds of the histograms of latency, in µs. A further bucket counts slower requests.
const BOUNDS_US: [u64; 15] = [
    100, 250, 500, 1000, 2500, 5000, 10_000, 25_000, 50_000, 100_000, 250_000, 500_000, 1_000_000,
    2_500_000, 10_000_000,
];

/// The counts of one event loop.
pub(crate) struct Traffic {
    connections: AtomicU64,
    received_bytes: AtomicU64,
    sent_bytes: AtomicU64,
    requests: [AtomicU64; APIS],
    /// Responses by API and code.
    errors: Mutex<BTreeMap<(i16, i16), u64>>,
    /// From a request to its response, by API.
    durations: Box<[Histogram]>,
}

#[derive(Default)]
struct Histogram {
    buckets: [AtomicU64; BOUNDS_US.len() + 1],
    sum_us: AtomicU64,
}

/// The times of some requests.
#[derive(Clone, Debug)]
pub(crate) struct Durations {
    /// Up to how many seconds a request took, and how many did not take less.
    pub(crate) buckets: Vec<(f64, u64)>,
    pub(crate) seconds: f64,
}

impl Default for Durations {
    fn default() -> Durations {
        let bounds = BOUNDS_US.iter().map(|us| Duration::from_micros(*us).as_secs_f64());
        Durations {
            buckets: bounds.chain([f64::INFINITY]).map(|bound| (bound, 0)).collect(),
            seconds: 0.0,
        }
    }
}

impl Durations {
    fn add(&mut self, histogram: &Histogram) {
        for ((_, total), count) in self.buckets.iter_mut().zip(&histogram.buckets) {
            *total += count.load(Relaxed);
        }
        self.seconds += Duration::from_micros(histogram.sum_us.load(Relaxed)).as_secs_f64();
    }
}

impl Default for Traffic {
    fn default() -> Traffic {
        Traffic {
            connections: AtomicU64::new(0),
            received_bytes: AtomicU64::new(0),
            sent_bytes: AtomicU64::new(0),
            requests: [const { AtomicU64::new(0) }; APIS],
            errors: Mutex::default(),
            durations: std::iter::repeat_with(Histogram::default).take(APIS).collect(),
        }
    }
}

impl Traffic {
    pub(crate) fn connections(&self, count: usize) {
        self.connections.store(count as u64, Relaxed);
    }

    /// A request of so many bytes has come.
    pub(crate) fn request(&self, api: i16, bytes: usize) {
        self.received_bytes.fetch_add(bytes as u64, Relaxed);
        if let Some(count) = usize::try_from(api).ok().and_then(|api| self.requests.get(api)) {
            count.fetch_add(1, Relaxed);
        }
    }

    /// A response of so many bytes is on its way.
    pub(crate) fn response(&self, bytes: u64) {
        self.sent_bytes.fetch_add(bytes, Relaxed);
    }

    /// A request is answered after this time.
    pub(crate) fn took(&self, api: i16, time: Duration) {
        let Some(histogram) = usize::try_from(api).ok().and_then(|api| self.durations.get(api))
        else {
            return;
        };
        let us = u64::try_from(time.as_micros()).unwrap_or(u64::MAX);
        if let Some(count) = histogram.buckets.get(BOUNDS_US.partition_point(|bound| *bound < us)) {
            count.fetch_add(1, Relaxed);
        }
        histogram.sum_us.fetch_add(us, Relaxed);
    }

    /// Counts a response with errors once for each kind of them.
    pub(crate) fn errors_of(&self, api: i16, response: &dyn Any) {
        self.errors(api, errors::codes(response));
    }

    pub(crate) fn errors(&self, api: i16, codes: impl IntoIterator<Item = i16>) {
        let codes: BTreeSet<i16> = codes.into_iter().filter(|code| *code != 0).collect();
        if codes.is_empty() {
            return;
        }
        let mut errors = self.errors.lock();
        for code in codes {
            *errors.entry((api, code)).or_default() += 1;
        }
    }
}

/// The counts of all event loops together.
#[derive(Clone, Debug, Default)]
pub(crate) struct Totals {
    pub(crate) connections: u64,
    pub(crate) received_bytes: u64,
    pub(crate) sent_bytes: u64,
    /// By the names of APIs.
    pub(crate) requests: BTreeMap<String, u64>,
    /// By API and code.
    pub(crate) errors: BTreeMap<(String, i16), u64>,
    /// By the names of APIs.
    pub(crate) durations: BTreeMap<String, Durations>,
    /// Those of Produce.
    pub(crate) appends: Durations,
}

impl Totals {
    pub(crate) fn of<'a>(all: impl Iterator<Item = &'a Traffic>) -> Totals {
        let mut totals = Totals::default();
        for traffic in all {
            totals.connections += traffic.connections.load(Relaxed);
            totals.received_bytes += traffic.received_bytes.load(Relaxed);
            totals.sent_bytes += traffic.sent_bytes.load(Relaxed);
            for (api, count) in (0_i16..).zip(&traffic.requests) {
                let count = count.load(Relaxed);
                if count > 0 {
                    *totals.requests.entry(name_of(api)).or_default() += count;
                }
            }
            let errors = traffic.errors.lock();
            for ((api, code), count) in &*errors {
                *totals.errors.entry((name_of(*api), *code)).or_default() += count;
            }
            drop(errors);
            for (api, histogram) in (0_i16..).zip(&traffic.durations) {
                if histogram.buckets.iter().any(|count| count.load(Relaxed) > 0) {
                    totals.durations.entry(name_of(api)).or_default().add(histogram);
                }
            }
        }
        totals.appends = totals.durations.get("Produce").cloned().unwrap_or_default();
        totals
    }
}

fn name_of(api: i16) -> String {
    ApiKey::try_from(api).map_or_else(|()| api.to_string(), |api| format!("{api:?}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn loops_are_added_up_and_an_append_counts_where_its_time_is() {
        let loops = [Traffic::default(), Traffic::default()];
        for traffic in &loops {
            traffic.connections(2);
            traffic.request(ApiKey::Fetch as i16, 10);
            traffic.request(-7, 1);
            traffic.errors(ApiKey::Fetch as i16, [0, 3, 3, 6]);
            traffic.took(ApiKey::Produce as i16, Duration::from_micros(100));
            traffic.took(ApiKey::Produce as i16, Duration::from_secs(60));
        }
        let totals = Totals::of(loops.iter());
        assert_eq!((totals.connections, totals.received_bytes), (4, 22));
        assert_eq!(totals.requests, BTreeMap::from([("Fetch".to_owned(), 2)]));
        let errors = [(("Fetch".to_owned(), 3), 2), (("Fetch".to_owned(), 6), 2)];
        assert_eq!(totals.errors, BTreeMap::from(errors));
        assert_eq!(totals.appends.buckets.first(), Some(&(0.0001, 2)));
        assert_eq!(totals.appends.buckets.last(), Some(&(f64::INFINITY, 2)));
    }
}
