//! The replicas that this broker has, with the roles that the cluster's metadata gives them (Kafka: `ReplicaManager`).
//!
//! The replicas of a single broker are *sole* replicas. Each is made when it is first used, and leads for good with an ISR of one.
//!
//! ```text
//! image ─▶ roles ─▶ Replica ─┬ leads ── api: producers, consumers and followers ask it
//!                            │            └─▶ leader_state: high watermark, ISR ─▶ alter_partition ─▶ controller
//!                            └ follows ─▶ fetchers
//! ```
//!
//! | file | what |
//! |---|---|
//! | `replica.rs` | one replica, and its locks |
//! | `hosted.rs`, `opening.rs` | how requests get a replica, and how they wait while its log is opened |
//! | `leader_state.rs` | what a leader knows of the other replicas |
//! | `divergence.rs` | where their logs diverge from its own |
//! | `purgatory.rs` | requests that wait for them |
//! | `verification_guards.rs` | producers of transactions that their coordinator has let in |
//! | `alter_partition.rs` | proposes a new ISR to the controller |
//! | `roles.rs` | makes, leads, follows and deletes replicas as the metadata says |
//! | `counters.rs` | what they count for metrics |
//! | `logs.rs` | finds and makes their logs, and renames strays |
//! | `replica_metadata.rs`, `health.rs` | the rules for a replica with damage, a short log or a full disk |
//! | `watch.rs`, `repair.rs` | take it offline, have it copied again, and bring it back |

#![forbid(unsafe_code)]

mod alter_partition;
mod counters;
mod divergence;
#[cfg(test)]
mod faults;
mod health;
mod hosted;
mod leader_state;
mod logs;
mod opening;
mod purgatory;
mod repair;
mod replica;
mod replica_metadata;
mod roles;
#[cfg(test)]
mod tests;
mod verification_guards;
mod watch;

pub(crate) use alter_partition::Ask;
pub(crate) use counters::Counters;
pub(crate) use health::{AtDamage, FetchMode, LogEnd};
pub(crate) use replica::Replica;
pub(crate) use verification_guards::TxnProducer;

use super::image::Topic;
use super::throttle::Throttle;
use super::{Dir, Node, Published};
use crate::collections::HashMap;
use crate::configs::Defaults;
use crate::jobs::Jobs;
use crate::pool::Pool;
use crate::runtime;
use crate::sync::RwLock;
use alter_partition::ReplicaContext;
use loglane::{Engine, Uuid};
use loglane_protocol::messages::BrokerId;
use opening::Openings;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

/// Deadlines are checked this often.
const TICK_INTERVAL: Duration = Duration::from_millis(250);

/// The replicas of a topic that are in use, by the numbers of their partitions.
type Slots = Vec<Option<Arc<Replica>>>;

/// The slots of each topic, by its key.
type Table = HashMap<Uuid, Arc<Slots>>;

/// Adds a replica, unless its partition has one. Returns the one that it has now.
fn insert(table: &mut Table, replica: Arc<Replica>) -> Arc<Replica> {
    let slots = Arc::make_mut(table.entry(replica.topic_id).or_default());
    let at = replica.number.unsigned_abs() as usize;
    slots.resize(slots.len().max(at + 1), None);
    match slots.get_mut(at) {
        Some(slot) => Arc::clone(slot.get_or_insert(replica)),
        None => replica,
    }
}

pub(crate) struct Replicas {
    pub(crate) dirs: Vec<Arc<Dir>>,
    /// `replica.lag.time.max.ms`.
    lag_max: Duration,
    /// What topics have without settings of their own.
    defaults: Defaults,
    context: Arc<ReplicaContext>,
    all: RwLock<Table>,
    /// No other broker has a replica, and none ever will.
    is_sole: bool,
    /// Opens logs for requests.
    disk: Arc<Pool>,
    openings: Openings,
    has_applied: AtomicBool,
    /// How often replicas have got their roles.
    version: AtomicU64,
    /// For what followers copy from here.
    throttle: Throttle,
}

impl Replicas {
    pub(crate) fn new(
        dirs: Vec<Arc<Dir>>,
        node: &Node,
        broker_epoch: i64,
        image: &Arc<Published>,
        defaults: &Defaults,
        lag_max: Duration,
        disk: &Arc<Pool>,
    ) -> Arc<Replicas> {
        let replicas = Replicas::empty(dirs, (BrokerId(node.id), broker_epoch), image, disk);
        Arc::new(Replicas { lag_max, defaults: defaults.clone(), ..replicas })
    }

    /// Those of a single broker. It has a replica of each partition in the image.
    pub(crate) fn sole(
        engine: &Arc<Engine>,
        id: i32,
        image: &Arc<Published>,
        disk: &Arc<Pool>,
    ) -> Arc<Replicas> {
        let dirs = vec![Dir::new(Uuid::nil(), engine, Arc::default())];
        Arc::new(Replicas {
            is_sole: true,
            ..Replicas::empty(dirs, (BrokerId(id), 0), image, disk)
        })
    }

    fn empty(
        dirs: Vec<Arc<Dir>>,
        me: (BrokerId, i64),
        image: &Arc<Published>,
        disk: &Arc<Pool>,
    ) -> Replicas {
        let (image, controller) = (Arc::clone(image), OnceLock::new());
        let (next, with_deadlines, counters) = Default::default();
        Replicas {
            dirs,
            lag_max: Duration::ZERO,
            defaults: Defaults::default(),
            context: Arc::new(ReplicaContext {
                me,
                image,
                controller,
                next,
                with_deadlines,
                counters,
            }),
            all: RwLock::default(),
            is_sole: false,
            disk: Arc::clone(disk),
            openings: Openings::default(),
            has_applied: AtomicBool::new(false),
            version: AtomicU64::new(0),
            throttle: Throttle::of_leader(me.0.0),
        }
    }

    /// Whether this broker leads all partitions for good, so that no other one ever takes over or has to be fenced.
    pub(crate) fn are_sole(&self) -> bool {
        self.is_sole
    }

    /// From now on requests time out, and followers that lag leave the ISR. This runs on `timers`, since the thread that gives replicas their
    /// roles may wait for the disk for minutes.
    pub(super) fn keep_deadlines(self: &Arc<Replicas>, timers: &Arc<Jobs>) {
        let (this, later) = (Arc::downgrade(self), Arc::downgrade(timers));
        timers.run_in(TICK_INTERVAL, move || {
            if let Some((this, timers)) = this.upgrade().zip(later.upgrade()) {
                this.tick();
                this.keep_deadlines(&timers);
            }
        });
    }

    fn tick(&self) {
        let (now, due) = (runtime::now(), std::mem::take(&mut *self.context.with_deadlines.lock()));
        let replicas = due.iter().filter_map(|(topic, number)| self.get(topic, *number));
        replicas.for_each(|replica| replica.tick(now));
    }

    /// This broker, with the epoch of its registration.
    pub(crate) fn me(&self) -> (BrokerId, i64) {
        self.context.me
    }

    /// Fails all requests that wait for other replicas, since the broker stops.
    pub(super) fn end(&self) {
        self.all().iter().for_each(|replica| replica.leave());
        *self.context.next.lock() = None;
    }

    /// How often a fetch session checks each of its idle partitions. `None` if there are no followers.
    pub(crate) fn idle_check_interval(&self) -> Option<Duration> {
        (!self.is_sole).then(|| leader_state::idle_check_interval(self.lag_max))
    }

    /// A number that rises whenever a replica may have got another role.
    pub(crate) fn version(&self) -> u64 {
        self.version.load(Ordering::Acquire)
    }

    /// Whether replicas have their roles, so that clients can be served.
    pub(crate) fn has_applied_once(&self) -> bool {
        self.has_applied.load(Ordering::Acquire)
    }

    pub(crate) fn get(&self, topic: &Uuid, number: i32) -> Option<Arc<Replica>> {
        self.all.read().get(topic)?.get(usize::try_from(number).ok()?)?.clone()
    }

    pub(crate) fn all(&self) -> Vec<Arc<Replica>> {
        self.all.read().values().flat_map(|slots| slots.iter().flatten()).cloned().collect()
    }

    fn remove(&self, replica: &Replica) {
        let mut all = self.all.write();
        let Some(slots) = all.get_mut(&replica.topic_id).map(Arc::make_mut) else { return };
        slots.get_mut(replica.number.unsigned_abs() as usize).map(Option::take);
        while slots.pop_if(|last| last.is_none()).is_some() {}
        if slots.is_empty() {
            all.remove(&replica.topic_id);
            self.context.counters.remove_topic(&replica.topic_id);
        }
    }

    /// Lets go of the sole replicas of a topic that has left the image.
    pub(crate) fn forget(&self, topic: &Topic) {
        let _slots = self.all.write().remove(&topic.key);
        self.context.counters.remove_topic(&topic.key);
    }

    pub(crate) fn counters(&self) -> &Counters {
        &self.context.counters
    }

    /// Whether administrators have limited how fast followers outside the ISR copy a replica.
    pub(crate) fn is_throttled(&self, replica: &Replica) -> bool {
        self.throttle.is_for(&self.context.image.load(), &replica.topic, replica.number)
    }

    /// Whether these bytes of throttled replicas may go out now. If so, they count.
    pub(crate) fn may_send(&self, bytes: u64) -> bool {
        let may_send = !self.throttle.is_used_up(&self.context.image.load());
        if may_send {
            self.throttle.use_up(usize::try_from(bytes).unwrap_or(usize::MAX));
        }
        may_send
    }
}
