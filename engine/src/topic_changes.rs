//! Topics that are being made, grown or deleted: `loglane-topics` in the data directory.
//!
//! A topic is many folders, and a crash may come between them. So the directory says what is about to happen before the
//! first folder changes:
//!
//! ```text
//! make, grow   intent written, synced ─▶ folders made, synced ─▶ intent cleared, synced ─▶ the topic is there
//! delete       intent written, synced ─▶ folders renamed, synced ─▶ intent cleared ─▶ their files removed
//! ```
//!
//! An open after a crash that finds an intent removes what was made, and finishes a deletion ([`finish`]). Processes that
//! only read pass over the partitions of an intent. One folder alone needs none: it is there, or not.
//!
//! The file has a sector for each change that is under way. It goes at a clean close: then another program, such as Apache
//! Kafka, may go on with the directory.

#![forbid(unsafe_code)]

use crate::checkpoint;
use crate::error::{Error, Result};
use crate::folders;
use crate::format::crc32c;
use crate::io::{DirEntry, Disk, EntryKind, FileRef, OpenMode};
use crate::planted::{Bug, planted};
use crate::sync::{Condvar, Mutex, MutexGuard};
use crate::topic::TopicPartition;
use std::collections::BTreeSet;
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use uuid::Uuid;

/// The file's name in the data directory. A new one is made as `loglane-topics.tmp`.
pub(crate) const TOPICS_FILE: &str = "loglane-topics";
/// Of an intent. Integers are little-endian: nobody but this engine reads them.
const MAGIC: &[u8; 8] = b"LGLTOP01";
/// Bytes of an intent: one sector, which does not tear; and one that does is told by its CRC.
const BYTES: usize = 512;
/// Where the topic's name begins.
const NAME_AT: usize = 44;
/// Where the number of changes so far stands: 8 bytes. It stays when an intent is cleared, so that a process that only reads
/// finds out that a topic came or went meanwhile.
const COUNT_AT: usize = BYTES - 8;
/// How often a reader lists the partitions again because topics came or went.
const ATTEMPTS_MAX: usize = 20;
/// So many changes are never under way at once.
const FILE_BYTES_MAX: usize = 1 << 20;

/// What is about to happen to partitions of a topic.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Kind {
    /// They are made: all of them, or none.
    Make,
    /// They are deleted.
    Delete,
}

/// A change of a topic that a crash may interrupt.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Intent {
    pub(crate) kind: Kind,
    pub(crate) topic: String,
    /// Topics that Kafka made before version 2.8 have none.
    pub(crate) id: Option<Uuid>,
    pub(crate) partitions: Range<u32>,
}

impl Intent {
    fn encode(&self, count: u64) -> [u8; BYTES] {
        let kind: u32 = match self.kind {
            Kind::Make => 1,
            Kind::Delete => 2,
        };
        let mut bytes = Vec::with_capacity(BYTES);
        bytes.extend_from_slice(MAGIC);
        bytes.extend_from_slice(&[0; 4]);
        bytes.extend_from_slice(&kind.to_le_bytes());
        bytes.extend_from_slice(self.id.unwrap_or_default().as_bytes());
        bytes.extend_from_slice(&self.partitions.start.to_le_bytes());
        bytes.extend_from_slice(&self.partitions.end.to_le_bytes());
        bytes.extend_from_slice(&u32::try_from(self.topic.len()).unwrap_or(u32::MAX).to_le_bytes());
        bytes.extend_from_slice(self.topic.as_bytes());
        bytes.resize(COUNT_AT, 0);
        bytes.extend_from_slice(&count.to_le_bytes());
        let crc = crc32c(bytes.get(12..).unwrap_or_default()).to_le_bytes();
        let mut sector = [0; BYTES];
        sector.copy_from_slice(&bytes);
        if let Some(place) = sector.get_mut(8..12) {
            place.copy_from_slice(&crc);
        }
        sector
    }

    /// `None` if these bytes are no intent: it was cleared, or never whole.
    fn decode(sector: &[u8]) -> Option<Intent> {
        let sector = sector.get(..BYTES)?;
        let u32_at = |at: usize| Some(u32::from_le_bytes(*sector.get(at..)?.first_chunk::<4>()?));
        if sector.get(..8)? != MAGIC || u32_at(8)? != crc32c(sector.get(12..)?) {
            return None;
        }
        let kind = match u32_at(12)? {
            1 => Kind::Make,
            2 => Kind::Delete,
            _ => return None,
        };
        let id = Uuid::from_slice(sector.get(16..32)?).ok().filter(|id| !id.is_nil());
        let name_bytes = usize::try_from(u32_at(40)?).ok()?;
        let name_end = NAME_AT.checked_add(name_bytes).filter(|end| *end <= COUNT_AT)?;
        let topic = std::str::from_utf8(sector.get(NAME_AT..name_end)?).ok()?.to_owned();
        Some(Intent { kind, topic, id, partitions: u32_at(32)?..u32_at(36)? })
    }

    /// True if the folder of this name goes with the intent. One of another topic of that name, made since, does not.
    fn has(&self, disk: &dyn Disk, folder: &Path, name: &TopicPartition) -> Result<bool> {
        if name.topic() != self.topic || !self.partitions.contains(&name.partition()) {
            return Ok(false);
        }
        match checkpoint::read_topic_id(disk, folder) {
            // A power cut may leave what was not synced yet.
            Err(Error::Format { .. }) => Ok(true),
            // Before the id a new partition has nothing.
            Ok(None) => Ok(self.id.is_none() || !folders::holds_a_log(disk, folder)),
            id => Ok(id? == self.id),
        }
    }
}

/// The bytes of the file; none if there is no file.
fn read(disk: &dyn Disk, dir: &Path) -> Result<Vec<u8>> {
    let path = dir.join(TOPICS_FILE);
    let file = match disk.open(&path, OpenMode::Read) {
        Err(e) if e.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        opened => opened.map_err(|e| Error::io("open", &path, e))?,
    };
    let length = file.len().map_err(|e| Error::io("stat", &path, e))?;
    let mut bytes = vec![0; usize::try_from(length).unwrap_or_default().min(FILE_BYTES_MAX)];
    let read = file.read_up_to(&mut bytes, 0).map_err(|e| Error::io("read", &path, e))?;
    bytes.truncate(read);
    Ok(bytes)
}

/// Changes that are under way, or that a crash has interrupted.
fn intents(bytes: &[u8]) -> Vec<Intent> {
    bytes.chunks(BYTES).filter_map(Intent::decode).collect()
}

/// Partitions that are being made or deleted, or that the next open after a crash removes.
pub(crate) struct TransientPartitions(Vec<Intent>);

impl TransientPartitions {
    /// True if a partition is not there yet, or not any more, though its folder is.
    pub(crate) fn has(&self, disk: &dyn Disk, folder: &Path, name: &TopicPartition) -> bool {
        // What cannot be read is told by who opens it.
        self.try_has(disk, folder, name).unwrap_or(false)
    }

    /// As [`TransientPartitions::has`], for a caller that must not take a partition for whole that cannot be read.
    pub(crate) fn try_has(
        &self,
        disk: &dyn Disk,
        folder: &Path,
        name: &TopicPartition,
    ) -> Result<bool> {
        self.0.iter().try_fold(false, |found, intent| Ok(found || intent.has(disk, folder, name)?))
    }
}

/// Lists a directory for a read-only view, and tells which partitions of the list do not count. No topic came or went meanwhile.
///
/// # Errors
/// Those of `list`; [`Error::Io`].
pub(crate) fn passing<T>(
    disk: &dyn Disk,
    dir: &Path,
    list: impl Fn() -> Result<T>,
) -> Result<(T, TransientPartitions)> {
    let mut before = read(disk, dir)?;
    for _ in 0..ATTEMPTS_MAX {
        let listed = list()?;
        let after = read(disk, dir)?;
        if before == after {
            return Ok((listed, TransientPartitions(intents(&after))));
        }
        before = after;
    }
    Ok((list()?, TransientPartitions(intents(&before))))
}

/// Brings changes that a crash has interrupted to an end, and removes the file. Gives the changes.
///
/// # Errors
/// [`Error::Io`]; then the next open goes on.
pub(crate) fn finish(disk: &dyn Disk, dir: &Path) -> Result<Vec<Intent>> {
    let path = dir.join(TOPICS_FILE);
    let file = match disk.open(&path, OpenMode::ReadWrite) {
        Err(e) if e.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        opened => opened.map_err(|e| Error::io("open", &path, e))?,
    };
    let intents = intents(&read(disk, dir)?);
    if !intents.is_empty() {
        // They may be in the page cache only: their writer may have died before the disk had them.
        file.sync_data().map_err(|e| Error::io("sync", &path, e))?;
        sync(disk, dir)?;
        for entry in disk.list(dir).map_err(|e| Error::io("list", dir, e))? {
            remove_if_passing(disk, dir, &entry, &intents)?;
        }
        sync(disk, dir)?;
    }
    // Also one without an intent: the page cache may have cleared it, and the disk not.
    remove(disk, dir)?;
    Ok(intents)
}

fn remove_if_passing(
    disk: &dyn Disk,
    dir: &Path,
    entry: &DirEntry,
    intents: &[Intent],
) -> Result<()> {
    let folder = dir.join(&entry.name);
    let name = TopicPartition::from_dir_name(&entry.name).filter(|_| entry.kind != EntryKind::File);
    let Some(name) = name else { return Ok(()) };
    for intent in intents {
        if intent.has(disk, &folder, &name)? {
            folders::remove(disk, &folder).map_err(|e| Error::io("remove", &folder, e))?;
            break;
        }
    }
    Ok(())
}

/// Removes the file, on disk.
///
/// # Errors
/// [`Error::Io`].
pub(crate) fn remove(disk: &dyn Disk, dir: &Path) -> Result<()> {
    let path = dir.join(TOPICS_FILE);
    // Of a file that was begun anew when the crash came. Nobody reads it.
    let _ = disk.remove_file(&path.with_extension("tmp"));
    match disk.remove_file(&path) {
        Err(e) if e.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => {
            removed.map_err(|e| Error::io("remove", path, e))?;
            sync(disk, dir)
        }
    }
}

fn sync(disk: &dyn Disk, dir: &Path) -> Result<()> {
    disk.sync_dir(dir).map_err(|e| Error::io("sync", dir, e))
}

/// The changes of topics that an engine makes: one at a time of each topic.
pub(crate) struct TopicChanges {
    disk: Arc<dyn Disk>,
    dir: PathBuf,
    state: Mutex<IntentLog>,
    ended: Condvar,
}

#[derive(Default)]
struct IntentLog {
    /// Topics that are being changed.
    topics: BTreeSet<String>,
    file: Option<FileRef>,
    /// What each sector of the file says.
    sectors: Vec<Option<Intent>>,
    /// Changes so far.
    count: u64,
    /// A write failed: the disk may have an intent that nobody has any more.
    is_unsure: bool,
}

impl TopicChanges {
    pub(crate) fn new(disk: &Arc<dyn Disk>, dir: &Path) -> TopicChanges {
        let (state, ended) = (Mutex::default(), Condvar::new());
        TopicChanges { disk: Arc::clone(disk), dir: dir.to_owned(), state, ended }
    }

    /// Begins to change a topic. Waits until another change of it is over.
    pub(crate) fn begin(&self, topic: &str) -> TopicChange<'_> {
        let is_taken = |state: &mut IntentLog| state.topics.contains(topic);
        let mut state = self.ended.wait_while(self.state(), is_taken);
        state.topics.insert(topic.to_owned());
        TopicChange { changes: self, topic: topic.to_owned(), sector: None }
    }

    /// Waits until no topic is being changed.
    pub(crate) fn wait(&self) {
        drop(self.ended.wait_while(self.state(), |state| !state.topics.is_empty()));
    }

    /// Ends what is left of changes that failed, and removes the file.
    ///
    /// # Errors
    /// As [`finish`].
    pub(crate) fn close(&self) -> Result<()> {
        self.state().file = None;
        finish(self.disk.as_ref(), &self.dir).map(drop)
    }

    fn state(&self) -> MutexGuard<'_, IntentLog> {
        self.state.lock()
    }
}

/// A change of one topic; others wait until it is dropped.
pub(crate) struct TopicChange<'a> {
    changes: &'a TopicChanges,
    topic: String,
    sector: Option<usize>,
}

impl TopicChange<'_> {
    pub(crate) fn topic(&self) -> &str {
        &self.topic
    }

    /// To be called before partitions are made: no intent that failed may take them away later.
    ///
    /// # Errors
    /// [`Error::NoSpace`], [`Error::Io`]: then nothing may be made.
    pub(crate) fn check(&self) -> Result<()> {
        let mut state = self.changes.state();
        if state.is_unsure { self.changes.begin_anew(&mut state) } else { Ok(()) }
    }

    /// Writes and syncs what is about to happen: from here on a restart takes it back, or finishes it.
    ///
    /// # Errors
    /// As [`TopicChange::check`].
    pub(crate) fn intend(
        &mut self,
        kind: Kind,
        id: Option<Uuid>,
        partitions: Range<u32>,
    ) -> Result<()> {
        let intent = Intent { kind, topic: self.topic.clone(), id, partitions };
        let mut state = self.changes.state();
        if state.is_unsure || state.file.is_none() {
            self.changes.begin_anew(&mut state)?;
        }
        let free = state.sectors.iter().position(Option::is_none);
        let sector = free.unwrap_or(state.sectors.len());
        state.count += 1;
        let bytes = intent.encode(state.count);
        self.changes.write(&mut state, sector, &bytes)?;
        let sectors = state.sectors.len().max(sector + 1);
        state.sectors.resize(sectors, None);
        if let Some(place) = state.sectors.get_mut(sector) {
            *place = Some(intent);
        }
        self.sector = Some(sector);
        Ok(())
    }

    /// Removes the folders that were made since [`TopicChange::intend`], and takes the intent back.
    ///
    /// # Errors
    /// [`Error::Io`]: then a restart does it.
    pub(crate) fn undo(&mut self) -> Result<()> {
        let TopicChanges { disk, dir, .. } = self.changes;
        let intent = self.sector.and_then(|at| self.changes.state().sectors.get(at).cloned());
        if let Some(intent) = intent.flatten() {
            for entry in disk.list(dir).map_err(|e| Error::io("list", dir, e))? {
                remove_if_passing(disk.as_ref(), dir, &entry, std::slice::from_ref(&intent))?;
            }
        }
        sync(disk.as_ref(), dir)?;
        self.end()
    }

    /// Takes the intent back, on disk: what it says has happened, or has been undone.
    ///
    /// # Errors
    /// [`Error::Io`]: a restart may carry the intent out once more.
    pub(crate) fn end(&mut self) -> Result<()> {
        let Some(sector) = self.sector.take() else { return Ok(()) };
        let mut state = self.changes.state();
        if let Some(place) = state.sectors.get_mut(sector) {
            *place = None;
        }
        let cleared = [&[0; COUNT_AT][..], &state.count.to_le_bytes()].concat();
        self.changes.write(&mut state, sector, &cleared)
    }
}

impl TopicChanges {
    /// Writes a sector, on disk when this returns.
    fn write(&self, state: &mut IntentLog, sector: usize, bytes: &[u8]) -> Result<()> {
        let Some(file) = &state.file else { return Ok(()) };
        let written = file.write_all_at(bytes, (sector * BYTES) as u64);
        let synced = written.and_then(|()| match planted(Bug::TopicIntentUnsynced) {
            true => Ok(()),
            false => file.sync_data(),
        });
        state.is_unsure |= synced.is_err();
        synced.map_err(|e| Error::io("write", self.dir.join(TOPICS_FILE), e))
    }

    /// Puts a file with the intents that stand in the place of the one before.
    fn begin_anew(&self, state: &mut IntentLog) -> Result<()> {
        let path = self.dir.join(TOPICS_FILE);
        let fresh = path.with_extension("tmp");
        let failed = |op: &'static str| {
            let path = path.clone();
            move |e: io::Error| Error::io(op, path, e)
        };
        let file = self.disk.open(&fresh, OpenMode::CreateOrTruncate).map_err(failed("create"))?;
        let encode = |intent: &Option<Intent>| match intent {
            Some(intent) => intent.encode(state.count),
            None => [0; BYTES],
        };
        let bytes: Vec<u8> = state.sectors.iter().flat_map(encode).collect();
        file.write_all_at(&bytes, 0).map_err(failed("write"))?;
        file.sync_data().map_err(failed("sync"))?;
        self.disk.rename(&fresh, &path).map_err(failed("rename to"))?;
        // Until its name is on disk the next change tries again.
        (state.file, state.is_unsure) = (Some(file), true);
        sync(self.disk.as_ref(), &self.dir)?;
        state.is_unsure = false;
        Ok(())
    }
}

impl Drop for TopicChange<'_> {
    fn drop(&mut self) {
        self.changes.state().topics.remove(&self.topic);
        self.changes.ended.notify_all();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn an_intent_comes_back_and_one_of_which_a_bit_is_wrong_is_none() {
        for (kind, id) in [(Kind::Make, Some(Uuid::from_u128(7))), (Kind::Delete, None)] {
            for topic in ["t".to_owned(), "x".repeat(249)] {
                let intent = Intent { kind, topic, id, partitions: 3..2000 };
                let sector = intent.encode(77);
                assert_eq!(Intent::decode(&sector), Some(intent));
                for bit in 0..BYTES * 8 {
                    let mut bad = sector;
                    bad[bit / 8] ^= 1 << (bit % 8);
                    assert_eq!(Intent::decode(&bad), None, "bit {bit}");
                }
                assert_eq!(Intent::decode(&sector[..BYTES - 1]), None);
            }
        }
        assert_eq!(Intent::decode(&[0; BYTES]), None, "cleared");
    }

    proptest! {
        #[test]
        fn no_bytes_make_the_decoder_panic(bytes in proptest::collection::vec(any::<u8>(), 0..600)) {
            let _ = Intent::decode(&bytes);
        }
    }
}
