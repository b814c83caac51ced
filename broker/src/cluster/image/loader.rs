//! Makes images of the records that the metadata log hands on (Kafka: `MetadataLoader`).

#![forbid(unsafe_code)]

use super::Image;
use super::Policies;
use crate::cluster::{Fault, MetadataListener};
use crate::sync::{Condvar, Mutex};
use arc_swap::ArcSwap;
use bytes::Bytes;
use loglane_protocol::messages::MetadataRecord;
use std::sync::Arc;
use std::time::Duration;

/// The feature whose level is in control records.
const KRAFT_VERSION: &str = "kraft.version";

/// The image that requests are answered from.
#[derive(Default)]
pub(crate) struct Published {
    image: ArcSwap<Image>,
    /// Held by whoever waits for the next one, until that comes.
    waiting: Mutex<()>,
    changed: Condvar,
}

impl Published {
    /// The latest image. Whoever answers a request loads it once, so that the answer is of one moment.
    pub(crate) fn load(&self) -> Arc<Image> {
        self.image.load_full()
    }

    /// Reads the latest image for a moment. This takes no lock, and writes to no memory that threads share.
    pub(crate) fn read<T>(&self, read: impl FnOnce(&Image) -> T) -> T {
        read(&self.image.load())
    }

    /// Publishes a changed copy of the latest image. A single broker has no metadata log, and changes its image in this way.
    pub(crate) fn change(&self, change: impl FnOnce(&mut Image)) {
        let _one_at_a_time = self.waiting.lock();
        let mut image = self.read(Image::clone);
        change(&mut image);
        self.image.store(Arc::new(image));
    }

    /// Waits for an image with more than this offset, for this time at most. Gives the latest one.
    pub(crate) fn wait_beyond(&self, end_offset: i64, time: Duration) -> Arc<Image> {
        let waiting = self.waiting.lock();
        let image = self.load();
        if image.end_offset > end_offset {
            return image;
        }
        drop(self.changed.wait_timeout(waiting, time));
        self.load()
    }

    fn store(&self, image: Image) {
        self.image.store(Arc::new(image));
        drop(self.waiting.lock());
        self.changed.notify_all();
    }
}

/// An empty image, and who fills it. `told` gets what administrators have set, before requests see an image with it.
pub(crate) fn new<F: Fn(&Policies) + Send + 'static>(told: F) -> (Arc<Published>, Loader<F>) {
    let published = Arc::new(Published::default());
    let (log, snapshot) = (Building::default(), None);
    (Arc::clone(&published), Loader { log, snapshot, published, told })
}

pub(crate) struct Loader<F> {
    log: Building,
    /// A snapshot that is on its way.
    snapshot: Option<Building>,
    published: Arc<Published>,
    told: F,
}

/// An image that records are added to.
#[derive(Default)]
pub(crate) struct Building {
    image: Image,
    /// While a transaction is open: the image without it.
    before: Option<Image>,
}

impl Building {
    /// An open transaction takes effect as a whole, or not at all.
    pub(crate) fn committed(&self) -> &Image {
        self.before.as_ref().unwrap_or(&self.image)
    }

    pub(crate) fn add(&mut self, record: MetadataRecord) -> Result<(), Fault> {
        use MetadataRecord as M;
        let misplaced = |what| Fault(format!("the metadata log {what}"));
        match (&record, &self.before) {
            (M::BeginTransaction(_), None) => self.before = Some(self.image.clone()),
            (M::BeginTransaction(_), Some(_)) => {
                return Err(misplaced("begins a transaction within another one"));
            }
            (M::EndTransaction(_), Some(_)) => self.before = None,
            (M::AbortTransaction(_), Some(_)) => {
                self.image = self.before.take().unwrap_or_default();
            }
            (M::EndTransaction(_) | M::AbortTransaction(_), None) => {
                return Err(misplaced("ends a transaction that has not begun"));
            }
            _ => self.image.apply(record)?,
        }
        Ok(())
    }
}

impl<F> Loader<F> {
    fn building(&mut self) -> &mut Building {
        self.snapshot.as_mut().unwrap_or(&mut self.log)
    }
}

impl<F: Fn(&Policies) + Send> MetadataListener for Loader<F> {
    fn begin_snapshot(&mut self) {
        self.snapshot = Some(Building::default());
    }

    fn give_up_snapshot(&mut self) {
        self.snapshot = None;
    }

    fn end_snapshot(&mut self, end_offset: i64, _epoch: i32) -> Result<(), Fault> {
        if let Some(mut snapshot) = self.snapshot.take() {
            snapshot.image.topics.version += self.log.image.topics.version + 1;
            self.log = snapshot;
            self.log.image.end_offset = end_offset;
        }
        Ok(())
    }

    fn records(&mut self, values: &[Bytes], end_offset: i64, _epoch: i32) -> Result<(), Fault> {
        let building = self.building();
        for value in values {
            let record = MetadataRecord::decode(value.clone()).map_err(|error| {
                Fault(format!(
                    "the metadata log has a record before offset {end_offset} that this version of Loglane does not know: {error}"
                ))
            })?;
            building.add(record)?;
        }
        building.image.end_offset = end_offset;
        Ok(())
    }

    fn kraft_version(&mut self, level: i16) {
        self.building().image.set_feature(KRAFT_VERSION, level);
    }

    fn has_controller(&self, id: i32) -> bool {
        self.log.image.controllers.contains(&id)
    }

    fn publish(&mut self) {
        let image = self.log.committed();
        if !Arc::ptr_eq(&image.policies, &self.published.load().policies) {
            (self.told)(&image.policies);
        }
        self.published.store(image.clone());
    }
}
