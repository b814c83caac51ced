//! How requests get a replica (Kafka: `HostedPartition`). If its log is open, they get it at once. If the log is parked, or a single broker has not used it
//! since its start, another thread opens it first. So no event loop waits for the disk or recovers a partition.

#![forbid(unsafe_code)]

use super::opening::place;
use super::{Replica, Replicas, Slots};
use crate::cluster::Dir;
use crate::cluster::image::Topic;
use crate::error::code_of;
use crate::gather::gather;
use loglane_protocol::ResponseError as Code;
use std::io;
use std::path::Path;
use std::sync::Arc;

/// The replicas that this broker has of one topic, at a moment.
pub(crate) struct Hosted<'a> {
    replicas: &'a Replicas,
    topic: &'a Topic,
    slots: Option<Arc<Slots>>,
}

impl Hosted<'_> {
    /// A replica that is in use. Its log may be parked.
    pub(crate) fn get(&self, number: i32) -> Option<&Arc<Replica>> {
        self.slots.as_ref()?.get(usize::try_from(number).ok()?)?.as_ref()
    }

    /// A replica whose log is open, or `None` if the log has to be opened first.
    pub(crate) fn if_open(&self, number: i32) -> Result<Option<&Arc<Replica>>, Code> {
        match self.get(number) {
            Some(replica) => Ok(Some(replica).filter(|replica| !replica.log.is_parked())),
            None if !self.topic.has(number) => Err(Code::UnknownTopicOrPartition),
            None if self.replicas.is_sole => Ok(None),
            None => Err(Code::NotLeaderOrFollower),
        }
    }

    /// The same as [`Hosted::if_open`], but also `None` while earlier requests wait for the replica.
    pub(crate) fn if_ready(&self, number: i32) -> Result<Option<&Arc<Replica>>, Code> {
        Ok(self.if_open(number)?.filter(|_| !self.replicas.openings.has(self.topic, number)))
    }

    /// The directory of a replica, whether it is in use or not. `None` if this broker has none.
    pub(crate) fn dir_of(&self, number: i32) -> Option<&Arc<Dir>> {
        let unused = || self.replicas.dirs.first().filter(|_| self.if_open(number).is_ok());
        self.get(number).map(|replica| &replica.dir).or_else(unused)
    }

    /// The size of a replica in bytes. No log is opened for this, but an event loop must not call it.
    pub(crate) fn size_of(&self, number: i32) -> u64 {
        let of_files = |dir: &Arc<Dir>| {
            let name = format!("{}-{number}", self.topic.name.as_str());
            size_of_segments(&dir.engine.dir().join(name)).ok()
        };
        match self.get(number) {
            Some(replica) => replica.log.stat().bytes,
            None => self.dir_of(number).and_then(of_files).unwrap_or_default(),
        }
    }
}

fn size_of_segments(partition: &Path) -> io::Result<u64> {
    let mut size = 0;
    for entry in std::fs::read_dir(partition)? {
        let entry = entry?;
        if entry.path().extension().is_some_and(|ending| ending == "log") {
            size += entry.metadata()?.len();
        }
    }
    Ok(size)
}

impl Replicas {
    pub(crate) fn of<'a>(&'a self, topic: &'a Topic) -> Hosted<'a> {
        Hosted { replicas: self, topic, slots: self.all.read().get(&topic.key).cloned() }
    }

    /// Returns a replica, and makes it first if it is that of a single broker and has not been used. An event loop must not call this, and
    /// uses [`Replicas::with_open`].
    pub(crate) fn find(&self, topic: &Topic, number: i32) -> Result<Arc<Replica>, Code> {
        let hosted = self.of(topic);
        if let Some(replica) = hosted.get(number) {
            return Ok(Arc::clone(replica));
        }
        hosted.if_open(number)?;
        let dir = Arc::clone(hosted.dir_of(number).ok_or(Code::NotLeaderOrFollower)?);
        drop(hosted);
        // The engine finds partitions by name, and there may be another topic of this name by now.
        let exists = || {
            let named =
                self.context.image.read(|image| Some(image.topics.by_name(&topic.name)?.key));
            (named == Some(topic.key)).then_some(()).ok_or(Code::UnknownTopicOrPartition)
        };
        exists()?;
        let replica = Replica::open_sole(topic, number, dir, &self.context);
        let replica = Arc::new(replica.map_err(|error| code_of(&error))?);
        // A topic leaves the image before its replicas are forgotten.
        let mut all = self.all.write();
        exists()?;
        Ok(super::insert(&mut all, replica))
    }

    /// Calls `then` with a replica whose log is open: at once, or on another thread when it has been opened. `then` must not wait.
    pub(crate) fn with_open(
        self: &Arc<Replicas>,
        topic: &Arc<Topic>,
        number: i32,
        then: impl FnOnce(Result<Arc<Replica>, Code>) + Send + 'static,
    ) {
        let ready = self.of(topic).if_ready(number).map(Option::<&_>::cloned);
        if let Some(ready) = ready.transpose() {
            return then(ready);
        }
        if self.openings.add(place(topic, number), Box::new(then)) {
            let (replicas, topic) = (Arc::clone(self), Arc::clone(topic));
            self.disk.run(move || replicas.open_for_all(&topic, number));
        }
    }

    /// Opens the log of a replica, and runs the tasks that wait for it.
    fn open_for_all(&self, topic: &Topic, number: i32) {
        let opened = self.find(topic, number).and_then(|replica| {
            replica.log.open_log().map_err(|error| code_of(&error))?;
            Ok(replica)
        });
        let place = place(topic, number);
        loop {
            let waiting = self.openings.take(&place);
            if waiting.is_empty() {
                return;
            }
            waiting.into_iter().for_each(|then| then(opened.clone()));
        }
    }

    /// The partitions among these whose logs have to be opened first.
    pub(crate) fn closed<'n>(
        &self,
        asked: impl Iterator<Item = (&'n str, impl Iterator<Item = i32>)>,
    ) -> Vec<(Arc<Topic>, i32)> {
        let (image, mut closed) = (self.context.image.load(), Vec::new());
        for (name, numbers) in asked {
            let Some(topic) = image.topics.by_name(name) else { continue };
            let hosted = self.of(topic);
            let numbers = numbers.filter(|number| matches!(hosted.if_ready(*number), Ok(None)));
            closed.extend(numbers.map(|number| (Arc::clone(topic), number)));
        }
        closed
    }

    /// Calls `then` when each of these partitions is open or could not be opened. If there are none, it does so at once.
    pub(crate) fn when_open(
        self: &Arc<Replicas>,
        partitions: Vec<(Arc<Topic>, i32)>,
        then: impl FnOnce() + Send + 'static,
    ) {
        for ((topic, number), slot) in gather(partitions, move |_| then()) {
            self.with_open(&topic, number, move |_| slot.set(()));
        }
    }

    /// Drops all tasks that wait for a log. The broker stops, and no longer opens any.
    pub(crate) fn stop_opening(&self) {
        self.openings.end();
    }
}
