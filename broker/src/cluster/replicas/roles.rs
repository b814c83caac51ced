//! Has the replicas of this broker do what the cluster's metadata says (Kafka: `ReplicaManager.applyDelta`).

#![forbid(unsafe_code)]

use super::health::Health;
use super::leader_state::Assignment;
use super::logs::Logs;
use super::replica_metadata::{Leader, ReplicaMetadata};
use super::watch::{FaultMonitor, Key, Unserved};
use super::{Ask, Replica, Replicas};
use crate::cluster::dir_assignments::{Assign, DirAssignments};
use crate::cluster::fetchers::Fetchers;
use crate::cluster::image::{Partition, Topic};
use crate::cluster::{Dir, Fault, Image, LastRun, Shutdown};
use crate::collections::{HashMap, HashSet};
use crate::configs::{Defaults, bring_in_line, min_in_sync};
use crate::runtime;
use loglane::{Error, Uuid};
use loglane_protocol::messages::BrokerId;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

const TIERED: &str = "remote.storage.enable";

/// Replicas are checked for faults this often when the metadata does not change.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Replicas are opened for at least so long before newer metadata interrupts that.
const OPENING_TIME_MIN: Duration = Duration::from_millis(50);

impl Replicas {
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
        end: &Shutdown,
        mut applied: impl FnMut(&Arc<Image>),
    ) -> Result<(), Fault> {
        // There is one thread that does this.
        let _ = self.context.controller.set(ask);
        let dir_assignments = DirAssignments::new(self.me(), assign);
        let (mut roles, mut seen) = (Roles::new(self, fetchers, dir_assignments, last_run), -1);
        while !end.is_set() {
            let pause = if roles.has_due_topics() { Duration::ZERO } else { POLL_INTERVAL };
            let image = self.context.image.wait_beyond(seen, pause);
            if image.end_offset > seen || roles.is_due() {
                seen = image.end_offset;
                if roles.is_due() || !roles.has_applied(&image) {
                    roles.apply(&image)?;
                    self.version.fetch_add(1, Ordering::Release);
                }
                roles.logs.settle();
                applied(&image);
                // Nobody is to wait for a follower whose broker has been fenced.
                self.tick();
            }
            roles.watch(&image)?;
            if !roles.has_due_topics() {
                self.has_applied.store(true, Ordering::Release);
            }
        }
        Ok(())
    }
}

struct Roles<'a> {
    replicas: &'a Replicas,
    fetchers: &'a Fetchers,
    logs: Logs<'a>,
    watch: FaultMonitor<'a>,
    last_run: LastRun,
    /// What was applied last.
    before: Option<Arc<Image>>,
    /// Topics of which something could not be done.
    failed: HashSet<Uuid>,
    /// Topics that are applied again though their metadata has not changed.
    due: HashSet<Uuid>,
    unserved: HashMap<Key, Unserved>,
    /// Replicas that the controller may elect though they have lost records, until they are open.
    incomplete: HashSet<Key>,
    /// [`LastRun::note_incomplete`] says that there are some.
    has_noted_loss: bool,
}

impl<'a> Roles<'a> {
    fn new(
        replicas: &'a Replicas,
        fetchers: &'a Fetchers,
        dir_assignments: DirAssignments,
        last_run: LastRun,
    ) -> Roles<'a> {
        Roles {
            replicas,
            fetchers,
            logs: Logs::new(&replicas.dirs),
            watch: FaultMonitor::new(replicas, dir_assignments),
            has_noted_loss: last_run.is_suspect,
            last_run,
            before: None,
            failed: HashSet::default(),
            due: HashSet::default(),
            unserved: HashMap::default(),
            incomplete: HashSet::default(),
        }
    }

    /// Whether something is to be done without new metadata.
    fn is_due(&self) -> bool {
        !self.failed.is_empty() || self.has_due_topics()
    }

    fn has_applied(&self, image: &Image) -> bool {
        self.before.as_ref().is_some_and(|before| before.is_same_as(image))
    }

    /// Whether a replica may lead now and does not yet, or replicas are left to be opened.
    fn has_due_topics(&self) -> bool {
        !self.due.is_empty()
    }

    fn apply(&mut self, image: &Arc<Image>) -> Result<(), Fault> {
        let before = self.before.replace(Arc::clone(image));
        let (me, is_first) = (self.replicas.me().0, before.is_none());
        match &before {
            Some(before) => self.remove(before, image),
            None => {
                self.find_incomplete(image)?;
                self.logs.find_strays(image, me);
            }
        }
        // A setting of all topics may have changed.
        let same_policies = before.filter(|before| Arc::ptr_eq(&before.policies, &image.policies));
        let defaults = self.replicas.defaults.changed(image.policies.of_broker(me.0));
        let due = std::mem::take(&mut self.due);
        let is_changed = |topic: &&Arc<Topic>| {
            let is_same = same_policies.as_ref().is_some_and(|before| before.topics.shares(topic));
            !is_same || self.failed.contains(&topic.id) || due.contains(&topic.id)
        };
        let mut left: Vec<_> = image.topics.shared().filter(is_changed).collect();
        // A new log takes several syncs, so the replicas that are open get their roles first, and again whenever topics change meanwhile.
        left.retain(|topic| !self.try_topic(image, topic, &defaults, &|| false));
        let (published, began) = (&self.replicas.context.image, runtime::now());
        let may_open = || {
            // At the start all are opened, or the log of a replica that the next image takes away would stay, and might be used again.
            is_first
                || runtime::since(began) < OPENING_TIME_MIN
                || published.read(|latest| latest.topics.is_same_as(&image.topics))
        };
        // Those that fail again and again must not use up the time of the others.
        left.sort_by_key(|topic| self.failed.contains(&topic.id));
        for topic in left {
            if !may_open() || !self.try_topic(image, topic, &defaults, &may_open) {
                self.due.insert(topic.id);
            }
        }
        Ok(())
    }

    /// Applies a topic, and notes whether that has failed. False if replicas are left that were not to be opened.
    fn try_topic(
        &mut self,
        image: &Image,
        topic: &Topic,
        defaults: &Defaults,
        may_open: &dyn Fn() -> bool,
    ) -> bool {
        let (result, is_complete) = self.apply_topic(image, topic, defaults, may_open);
        match result {
            Ok(()) if is_complete => _ = self.failed.remove(&topic.id),
            Err(error) if self.failed.insert(topic.id) => {
                let topic = topic.name.as_str();
                tracing::error!(topic, %error, "cannot open a replica or give it its role; retrying");
            }
            Ok(()) | Err(_) => {}
        }
        is_complete
    }

    /// Looks after the replicas that have a fault.
    ///
    /// # Errors
    /// If a disk has failed. The controllers elect other leaders when this broker has stopped.
    fn watch(&mut self, image: &Image) -> Result<(), Fault> {
        for dir in &self.replicas.dirs {
            for name in dir.poll_damage()? {
                let topic = image.topics.by_name(name.topic());
                let number = i32::try_from(name.partition()).ok();
                topic
                    .zip(number)
                    .into_iter()
                    .for_each(|(topic, at)| self.watch.add((topic.id, at)));
            }
        }
        let round = self.watch.round(image, &self.unserved);
        self.due.extend(round.recovered);
        round.impaired.into_iter().for_each(|key| self.fetchers.activate(key));
        self.note_loss(round.has_unknown_loss || !self.incomplete.is_empty())
    }

    fn note_loss(&mut self, is_unknown: bool) -> Result<(), Fault> {
        if std::mem::replace(&mut self.has_noted_loss, is_unknown) == is_unknown {
            return Ok(());
        }
        let noted = self.last_run.note_incomplete(is_unknown);
        noted.map_err(|error| Fault(format!("cannot note which replicas lack records: {error}")))
    }

    /// Finds the replicas that the controller may elect after this start, though they may have lost committed records.
    fn find_incomplete(&mut self, image: &Image) -> Result<(), Fault> {
        let me = self.replicas.me().0;
        for topic in image.topics.shared() {
            for (number, partition) in topic.partitions.iter().filter(|(_, one)| is_on(one, me)) {
                let now = ReplicaMetadata::of(image, topic, partition, me);
                // The controller has not accepted the epoch: the directory is from before the last registration.
                let is_stale = self.last_run.broker_epoch.is_some() && !now.is_eligible;
                let is_missing = || self.logs.is_missing(topic, *number);
                if (now.is_eligible || now.is_last_known_leader)
                    && (self.last_run.is_suspect || is_stale || is_missing())
                {
                    self.incomplete.insert((topic.id, *number));
                }
            }
        }
        self.note_loss(self.has_noted_loss || !self.incomplete.is_empty())
    }

    /// Deletes replicas that the metadata does not have any more.
    fn remove(&mut self, before: &Image, image: &Image) {
        let me = self.replicas.me().0;
        let is_assigned = |(topic, number): &Key| {
            let partition = image.topics.by_id(topic).and_then(|one| one.partitions.get(number));
            partition.is_some_and(|partition| is_on(partition, me))
        };
        self.failed.retain(|id| image.topics.by_id(id).is_some());
        self.incomplete.retain(is_assigned);
        for ((topic, number), _) in self.unserved.extract_if(|key, _| !is_assigned(key)) {
            if let Some(topic) = before.topics.by_id(&topic) {
                self.logs.unassign(&topic.name, number);
            }
        }
        for replica in self.replicas.all() {
            if !is_assigned(&(replica.topic_id, replica.number)) {
                self.close(&replica);
                self.logs.delete(&replica.dir, replica.log.name());
            }
        }
    }

    fn close(&self, replica: &Replica) {
        self.fetchers.forget(&replica.topic_id, replica.number);
        replica.leave();
        self.replicas.remove(replica);
    }

    fn apply_topic(
        &mut self,
        image: &Image,
        topic: &Topic,
        defaults: &Defaults,
        may_open: &dyn Fn() -> bool,
    ) -> (loglane::Result<()>, bool) {
        let me = self.replicas.me().0;
        let mut here = topic.partitions.iter().filter(|(_, one)| is_on(one, me)).peekable();
        if here.peek().is_none() {
            return (Ok(()), true);
        }
        let own = image.policies.of_topic(&topic.name);
        let is_tiered = own.get(TIERED).is_some_and(|on| on.trim().eq_ignore_ascii_case("true"));
        let min_isr = min_in_sync(defaults, own);
        let (mut result, mut is_complete) = (Ok(()), true);
        let (mut open, mut used) = (Vec::new(), HashSet::default());
        for (number, partition) in here {
            if is_tiered {
                self.refuse_tiered(topic, *number);
                used.extend(self.logs.dirs_of(&topic.name, *number).iter().map(|dir| dir.id));
                continue;
            }
            if self.replicas.get(&topic.id, *number).is_none() && !may_open() {
                is_complete = false;
                continue;
            }
            match self.open(image, topic, *number, partition) {
                Ok(replica) => {
                    used.insert(replica.dir.id);
                    open.push((replica, partition));
                }
                Err(error) => result = Err(error),
            }
        }
        let settings = defaults.to_store(own);
        let is_used = |dir: &&Arc<Dir>| used.contains(&dir.id);
        for dir in self.replicas.dirs.iter().filter(is_used) {
            result = result.and(bring_in_line(&dir.engine, defaults, &topic.name, &settings));
        }
        for (replica, partition) in open {
            result = result.and(self.give_role(&replica, partition, min_isr, me));
        }
        (result, is_complete)
    }

    /// A leader without the remote store would report its local start as the log start, and the next leader would delete the remote
    /// segments below it.
    fn refuse_tiered(&mut self, topic: &Topic, number: i32) {
        if self.unserved.insert((topic.id, number), Unserved::Tiered) == Some(Unserved::Tiered) {
            return;
        }
        if let Some(replica) = self.replicas.get(&topic.id, number) {
            self.close(&replica);
        }
        let partition = format_args!("{}-{number}", topic.name.as_str());
        tracing::error!(%partition, "the topic has {TIERED}=true, and tiered storage is not supported; this broker neither leads nor follows it. Reassign the replica to a Java broker");
    }

    fn give_role(
        &mut self,
        replica: &Arc<Replica>,
        partition: &Partition,
        min_isr: usize,
        me: BrokerId,
    ) -> loglane::Result<()> {
        let (place, epoch) = ((&replica.topic_id, replica.number), partition.leader_epoch);
        let is_incomplete = replica.health().is_incomplete();
        let is_misplaced = partition.directory_of(me).is_some_and(|dir| dir != replica.dir.id);
        if is_incomplete || is_misplaced || self.watch.is_full(&replica.dir.id) {
            self.watch.add((replica.topic_id, replica.number));
        }
        if partition.leader == me && !is_incomplete {
            self.fetchers.forget(place.0, place.1);
            return replica.lead(Assignment {
                epoch,
                partition_epoch: partition.partition_epoch,
                replicas: partition.replicas.clone(),
                isr: partition.isr.clone(),
                min_isr,
                lag_max: self.replicas.lag_max,
            });
        }
        if replica.follow(epoch) {
            match partition.leader {
                leader if leader.0 < 0 || leader == me => self.fetchers.forget(place.0, place.1),
                leader => self.fetchers.follow(replica, leader, epoch),
            }
        }
        Ok(())
    }

    /// A replica with its log, which is made if it is missing.
    fn open(
        &mut self,
        image: &Image,
        topic: &Topic,
        number: i32,
        partition: &Partition,
    ) -> loglane::Result<Arc<Replica>> {
        let key = (topic.id, number);
        if let Some(known) = self.replicas.get(&topic.id, number) {
            return Ok(known);
        }
        let now = ReplicaMetadata::of(image, topic, partition, self.replicas.me().0);
        let is_corrupt = self.unserved.get(&key) == Some(&Unserved::Corrupt);
        if is_corrupt && now.is_withdrawn() && now.leader == Leader::Other {
            self.logs.discard(&topic.name, number, "the log does not open, and is copied again");
        }
        let mut is_old_format = false;
        let opened = self.logs.open(topic, number.unsigned_abs(), now.directory);
        let opened = opened.and_then(|(dir, log)| {
            log.open_log()?;
            is_old_format = log.first_damage().is_none();
            // What a follower says it has must be on disk.
            log.flush().map(|_| (dir, log))
        });
        let (dir, log) = opened.inspect_err(|error| {
            let is_corrupt = matches!(error, Error::Format { .. } | Error::Damaged { .. });
            let why =
                if is_corrupt && !is_old_format { Unserved::Corrupt } else { Unserved::Failed };
            self.unserved.insert(key, why);
        })?;
        self.unserved.remove(&key);
        self.logs.count(&dir);
        // An offline replica was being repaired when the broker stopped, or was on a disk that is gone.
        let mut health = Health::new(self.incomplete.remove(&key) || now.is_offline);
        let damage = log.first_damage().map(|damage| damage.offset);
        health.update(damage, self.watch.is_full(&dir.id), &now);
        if !health.is_healthy() {
            self.watch.add(key);
        }
        let (name, context) = (topic.name.clone(), &self.replicas.context);
        let replica = Arc::new(Replica::new(name, topic.id, number, log, dir, context));
        *replica.health() = health;
        Ok(super::insert(&mut self.replicas.all.write(), replica))
    }
}

fn is_on(partition: &Partition, broker: BrokerId) -> bool {
    partition.replicas.contains(&broker)
}
