//! Replication to this broker: one fetcher thread with one connection for each leader (Kafka's `ReplicaFetcherManager`).
//!
//! ```text
//! roles ─ follow, forget ─▶ Fetchers ─▶ Fetcher ─ Fetch ─▶ leader
//!                                          └─ records, truncations ─▶ copying ─▶ the replica's log
//! ```
//!
//! | file | what |
//! |---|---|
//! | `fetcher.rs` | asks one broker for what is new |
//! | `session.rs` | leaves the partitions in which nothing happens out of its requests |
//! | `copying.rs` | what a response does to the log of a replica |
//!
//! A follower that asks for records from an offset on has promised to keep all before it. So it asks only when these are on its disk.

#![forbid(unsafe_code)]

mod copying;
mod fetcher;
mod session;
#[cfg(test)]
mod tests;

use super::replicas::Replica;
use super::replication::Replication;
use crate::collections::HashMap;
use crate::runtime::JoinHandle;
use crate::sync::Mutex;
use crate::threads::Threads;
use fetcher::Fetcher;
use loglane::Uuid;
use loglane_protocol::messages::BrokerId;

use std::sync::Arc;

pub(crate) struct Fetchers {
    replication: Arc<Replication>,
    threads: Threads,
    leaders: Mutex<Leaders>,
}

#[derive(Default)]
struct Leaders {
    fetchers: HashMap<BrokerId, Arc<Fetcher>>,
    /// The leader of each replica that follows.
    of_replicas: HashMap<(Uuid, i32), BrokerId>,
    running: Vec<JoinHandle>,
}

impl Fetchers {
    pub(crate) fn new(replication: &Arc<Replication>, threads: &Threads) -> Arc<Fetchers> {
        let (replication, threads) = (Arc::clone(replication), threads.clone());
        Arc::new(Fetchers { replication, threads, leaders: Mutex::default() })
    }

    /// From now on a replica copies the log of this leader, and of no other one. `epoch` is that of the leader.
    pub(crate) fn follow(&self, replica: &Arc<Replica>, leader: BrokerId, epoch: i32) {
        let id = (replica.topic_id, replica.number);
        let mut leaders = self.leaders.lock();
        let before = leaders.of_replicas.insert(id, leader);
        if let Some(before) = before.filter(|before| *before != leader) {
            leaders.forget(before, &id);
        }
        let fetcher = match leaders.fetchers.get(&leader) {
            Some(fetcher) => Arc::clone(fetcher),
            None => {
                let fetcher = Arc::new(Fetcher::new(leader));
                let (runs, on) = (Arc::clone(&fetcher), Arc::clone(&self.replication));
                let name = format!("loglane-fetch-{}", leader.0);
                match self.threads.start(&name, move || runs.run(&on)) {
                    Ok(thread) => leaders.running.push(thread),
                    Err(error) => {
                        self.threads.fail(format!("no thread can follow other brokers: {error}"));
                    }
                }
                leaders.fetchers.insert(leader, Arc::clone(&fetcher));
                fetcher
            }
        };
        fetcher.add(replica, epoch);
    }

    /// A replica copies no log any more.
    pub(crate) fn forget(&self, topic: &Uuid, number: i32) {
        let (id, mut leaders) = ((*topic, number), self.leaders.lock());
        if let Some(leader) = leaders.of_replicas.remove(&id) {
            leaders.forget(leader, &id);
        }
    }

    /// A replica may have another [`super::replicas::FetchMode`], which its next fetch has to take.
    pub(crate) fn activate(&self, id: (Uuid, i32)) {
        let leaders = self.leaders.lock();
        let fetcher = leaders.of_replicas.get(&id).and_then(|leader| leaders.fetchers.get(leader));
        fetcher.into_iter().for_each(|fetcher| fetcher.activate(id));
    }

    /// Ends the threads.
    pub(crate) fn end(&self) {
        let Leaders { fetchers, running, .. } = std::mem::take(&mut *self.leaders.lock());
        fetchers.values().for_each(|fetcher| fetcher.stop());
        for thread in running {
            thread.join();
        }
    }
}

impl Leaders {
    fn forget(&self, leader: BrokerId, id: &(Uuid, i32)) {
        if let Some(fetcher) = self.fetchers.get(&leader) {
            fetcher.remove(id);
        }
    }
}
