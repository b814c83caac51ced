//! Looks after a recovery: tells in the log how it goes, and lets consumers and retention have what was recovered (Kafka: `LogManager.loadLogs`). After a clean
//! stop there is none.

#![forbid(unsafe_code)]

use crate::broker::Broker;
use crate::runtime;
use crate::sync::channel;
use loglane::{Engine, TopicPartition};
use std::collections::BTreeSet;
use std::sync::mpsc::RecvTimeoutError;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

/// How often progress is told.
const LOG_INTERVAL: Duration = Duration::from_secs(5);
/// How soon somebody looks whether it is over.
const FIRST_POLL: Duration = Duration::from_millis(200);

/// Opens an engine, and says now and then that it is still at it: after a power cut it reads the journals first.
#[expect(clippy::disallowed_methods, reason = "only an engine on a real disk is opened so")]
pub(crate) fn logging_progress<T>(dir: &std::path::Path, open: impl FnOnce() -> T) -> T {
    std::thread::scope(|scope| {
        let (opened, waits) = channel::<()>();
        scope.spawn(move || {
            let began = runtime::now();
            while waits.recv_timeout(LOG_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                let seconds = runtime::since(began).as_secs();
                tracing::info!(dir = %dir.display(), seconds, "still opening the directory");
            }
        });
        let result = open();
        drop(opened);
        result
    })
}

/// Partitions that the last stop has left to be recovered.
struct Recovery {
    broker: Weak<Broker>,
    began: Instant,
    told: Instant,
    count: usize,
    left: BTreeSet<TopicPartition>,
    /// Recovered partitions whose last records are not all known to be on disk.
    unsynced: Vec<TopicPartition>,
}

/// Tells how many partitions are recovered, until all are.
pub(crate) fn watch(broker: &Arc<Broker>) {
    let left: BTreeSet<_> = broker.engine.partition_names().into_iter().collect();
    if broker.engine.was_clean() || left.is_empty() {
        return;
    }
    let (broker_of, began) = (Arc::downgrade(broker), runtime::now());
    let recovery = Recovery {
        broker: broker_of,
        began,
        told: began,
        count: left.len(),
        left,
        unsynced: Vec::new(),
    };
    tracing::info!(
        partitions = recovery.count,
        "the last stop was not clean: partitions are recovered, and served meanwhile"
    );
    broker.timers.run_in(FIRST_POLL, move || recovery.poll());
}

impl Recovery {
    fn poll(mut self) {
        let Some(broker) = self.broker.upgrade() else { return };
        let was_over = self.left.is_empty();
        if !was_over {
            self.take_recovered(&broker.engine);
        }
        self.unsynced.retain(|name| !is_shown(&broker, name));
        let seconds = runtime::since(self.began).as_secs_f64();
        if self.left.is_empty() && !was_over {
            let seconds = format!("{seconds:.1}");
            tracing::info!(partitions = self.count, %seconds, "all partitions are recovered");
        }
        if self.left.is_empty() && self.unsynced.is_empty() {
            return;
        }
        if !self.left.is_empty() && runtime::since(self.told) >= LOG_INTERVAL {
            self.told = runtime::now();
            let recovered = self.count - self.left.len();
            tracing::info!(recovered, of = self.count, "partitions are being recovered");
        }
        // Looking takes longer the more there are.
        let count = self.left.len() + self.unsynced.len();
        let pause = FIRST_POLL.max(LOG_INTERVAL.min(Duration::from_millis(count as u64)));
        broker.timers.run_in(pause, move || self.poll());
    }

    fn take_recovered(&mut self, engine: &Engine) {
        let recovered = engine.recovery_reports();
        self.unsynced.extend(self.left.extract_if(.., |name| recovered.contains_key(name)));
        // One that was deleted needs no recovery any more.
        let there: BTreeSet<_> = engine.partition_names().into_iter().collect();
        self.left.retain(|name| there.contains(name));
    }
}

/// Moves the high watermark of a recovered partition to its end, if all of it is on disk. Retention deletes nothing above it, also
/// if no client asks for the partition. False if the disk does not have all of it yet: the engine's next checkpoint syncs it.
fn is_shown(broker: &Broker, name: &TopicPartition) -> bool {
    if !broker.replicas.are_sole() {
        // The leader of a replica decides what consumers may see.
        return true;
    }
    let Ok(partition) = broker.engine.partition(name.topic(), name.partition()) else {
        // It was deleted, or somebody who asks for it is told what is wrong.
        return true;
    };
    let durable = partition.durable_offset();
    partition.set_high_watermark(durable);
    durable >= partition.log_end_offset()
}
