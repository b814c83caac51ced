//! The replicas that this broker has, with the roles that the cluster's metadata gives them.
//!
//! ```text
//! image ─▶ roles ─▶ Replica ─┬ leads ── api: producers, consumers and followers ask it
//!                            │            └─▶ leading: what is committed, who is in sync ─▶ asking ─▶ controller
//!                            └ follows ─▶ fetchers
//! ```
//!
//! | file | what |
//! |---|---|
//! | `replica.rs` | one replica, and its locks |
//! | `leading.rs` | what a leader knows of the other replicas |
//! | `waiting.rs` | requests that wait for them |
//! | `admission.rs` | producers of transactions that their coordinator has let in |
//! | `asking.rs` | asks the controller who is to be in sync |
//! | `roles.rs` | makes, leads, follows and deletes replicas as the metadata says |
//! | `logs.rs` | finds and makes their logs, and renames strays |
//! | `standing.rs`, `health.rs` | the rules for a replica with damage, a short log or a full disk |
//! | `watch.rs`, `repair.rs` | take it offline, have it copied again, and bring it back |

#![forbid(unsafe_code)]

mod admission;
mod asking;
#[cfg(test)]
mod faults;
mod health;
mod leading;
mod logs;
mod repair;
mod replica;
mod roles;
mod standing;
#[cfg(test)]
mod tests;
mod waiting;
mod watch;

pub(crate) use admission::Entrant;
pub(crate) use asking::Ask;
pub(crate) use health::{AtDamage, FetchMode, LogEnd};
pub(crate) use replica::Replica;

use super::fetchers::Fetchers;
use super::image::Topic;
use super::placing::{Assign, Placing};
use super::throttle::Throttle;
use super::{Dir, End, Fault, Image, LastRun, Node, Published};
use crate::collections::HashMap;
use crate::configs::Defaults;
use crate::runtime;
use crate::sync::RwLock;
use crate::topics::TopicKey;
use asking::Neighbours;
use loglane::Uuid;
use loglane_protocol::ResponseError as Code;
use loglane_protocol::messages::BrokerId;
use roles::Roles;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

/// Replicas are looked at this often when nothing happens.
const LOOK_EVERY: Duration = Duration::from_millis(250);

pub(crate) struct Replicas {
    pub(crate) dirs: Vec<Arc<Dir>>,
    /// `replica.lag.time.max.ms`.
    lag_max: Duration,
    /// What topics have without settings of their own.
    defaults: Defaults,
    neighbours: Arc<Neighbours>,
    all: RwLock<HashMap<(Uuid, i32), Arc<Replica>>>,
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
    ) -> Arc<Replicas> {
        let (me, image) = ((BrokerId(node.id), broker_epoch), Arc::clone(image));
        let neighbours = Arc::new(Neighbours {
            me,
            image,
            controller: OnceLock::new(),
            next: Default::default(),
        });
        let defaults = defaults.clone();
        let (all, has_applied) = (RwLock::default(), AtomicBool::new(false));
        let throttle = Throttle::of_leader(node.id);
        Arc::new(Replicas {
            dirs,
            lag_max,
            defaults,
            neighbours,
            all,
            has_applied,
            version: AtomicU64::new(0),
            throttle,
        })
    }

    /// Gives replicas their roles until the member ends. The image has to be whole: what it does not have is not part of the cluster.
    /// `applied` gets each image when the replicas have the roles that it gives them.
    ///
    /// # Errors
    /// If a disk fails. The controllers elect other leaders only when this broker has stopped.
    pub(crate) fn run(
        &self,
        fetchers: &Fetchers,
        (ask, assign): (Ask, Assign),
        last_run: LastRun,
        end: &End,
        mut applied: impl FnMut(&Arc<Image>),
    ) -> Result<(), Fault> {
        // There is one thread that does this.
        let _ = self.neighbours.controller.set(ask);
        let placing = Placing::new(self.me(), assign);
        let (mut roles, mut seen) = (Roles::new(self, fetchers, placing, last_run), -1);
        while !end.is_set() {
            let pause = if roles.has_recovered() { Duration::ZERO } else { LOOK_EVERY };
            let image = self.neighbours.image.wait_beyond(seen, pause);
            if image.end_offset > seen || roles.is_due() {
                seen = image.end_offset;
                roles.apply(&image)?;
                self.version.fetch_add(1, Ordering::Release);
                applied(&image);
            }
            let now = runtime::now();
            for replica in self.all() {
                replica.look(now);
            }
            roles.watch(&image)?;
            if !roles.has_recovered() {
                self.has_applied.store(true, Ordering::Release);
            }
        }
        Ok(())
    }

    /// This broker, with the epoch of its registration.
    pub(super) fn me(&self) -> (BrokerId, i64) {
        self.neighbours.me
    }

    /// Fails all requests that wait for other replicas, since the broker stops.
    pub(super) fn end(&self) {
        self.all().iter().for_each(|replica| replica.leave());
        *self.neighbours.next.lock() = None;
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
        self.all.read().get(&(*topic, number)).cloned()
    }

    pub(crate) fn all(&self) -> Vec<Arc<Replica>> {
        self.all.read().values().cloned().collect()
    }

    /// Whether administrators have limited how fast others copy a replica that are not in sync.
    pub(crate) fn is_slowed(&self, replica: &Replica) -> bool {
        self.throttle.is_for(&self.neighbours.image.load(), &replica.topic, replica.number)
    }

    /// Whether these bytes of slowed replicas may go out now. If so, they count.
    pub(crate) fn may_send(&self, bytes: u64) -> bool {
        let may_send = !self.throttle.is_used_up(&self.neighbours.image.load());
        if may_send {
            self.throttle.use_up(usize::try_from(bytes).unwrap_or(usize::MAX));
        }
        may_send
    }

    /// A partition that this broker leads. `epoch` is that of the leader as the client knows it, or −1.
    pub(crate) fn led(
        &self,
        key: TopicKey<'_>,
        number: i32,
        epoch: i32,
    ) -> Result<Arc<Replica>, Code> {
        let replica = self.find(key, number)?;
        replica.leads(epoch).map(|_| replica)
    }

    /// A partition of which this broker has a replica.
    pub(crate) fn find(&self, key: TopicKey<'_>, number: i32) -> Result<Arc<Replica>, Code> {
        let image = self.neighbours.image.load();
        let (topic, missing) = match key {
            TopicKey::Name(name) => (image.topics.by_name(name), Code::UnknownTopicOrPartition),
            TopicKey::Id(id) => (image.topics.by_id(&id), Code::UnknownTopicId),
        };
        let topic: &Topic = topic.ok_or(missing)?;
        if !topic.partitions.contains_key(&number) {
            return Err(Code::UnknownTopicOrPartition);
        }
        self.get(&topic.id, number).ok_or(Code::NotLeaderOrFollower)
    }
}
