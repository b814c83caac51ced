//! Pins, which keep retention from deleting the records from an offset on. Each has an owner, a reason and an expiry.
//!
//! ```text
//! loglane-pins     next <id of the next pin>
//!                  pin <id> <topic> <partition> <topic id or -> <offset> <made, ms> <expires, ms or -> <owner> <reason>
//! ```
//!
//! A large file grows by a line for each change (`settings/append_file.rs`): `next` and `pin` as above, the latter also for a pin that has
//! moved, and `released <id> <topic> <partition>`.
//!
//! Pins outlive restarts: whoever holds one is often away just then. An expired one holds nothing from
//! that moment on; its line goes with the next round of retention. A pin of a topic that was deleted
//! and made again has another topic id and says nothing.
//!
//! A new pin is in memory before it is on disk, and then asks the shard for the log start: a round of
//! retention that had looked before the pin was there has ended by then. A pin that is released leaves the
//! disk first.

#![forbid(unsafe_code)]

use crate::checkpoint::{parse_topic_id, topic_id_text};
use crate::error::{Error, Result};
use crate::io::Disk;
use crate::offset::Offset;
use crate::settings::append_file::{self, AppendFile};
use crate::settings::text;
use crate::sync::{Mutex, MutexGuard};
use crate::topic::TopicPartition;
use std::collections::BTreeMap;
use std::fmt;
use std::path::Path;
use std::sync::Arc;
use uuid::Uuid;

/// The file, beside Kafka's checkpoints.
pub(crate) const PINS_FILE: &str = "loglane-pins";

/// Longest owner, in bytes.
const OWNER_BYTES_MAX: usize = 256;
/// Longest reason, in bytes.
const REASON_BYTES_MAX: usize = 1024;
/// Most pins of a directory: each round of retention looks at them all.
const PINS_MAX: usize = 65_536;

/// The number of a pin; never given twice in a directory.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct PinId(pub u64);

impl fmt::Display for PinId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// Keeps the records of a partition from an offset on.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Pin {
    /// What to release it by.
    pub id: PinId,
    /// Who needs the records; for people.
    pub owner: String,
    /// What for; for people.
    pub reason: String,
    /// Records at and above it stay.
    pub offset: Offset,
    /// When it was made, Unix ms.
    pub created_ms: i64,
    /// From this time on (Unix ms) it holds nothing. `None`: until it is released.
    pub expires_ms: Option<i64>,
}

impl Pin {
    /// True while it holds records.
    pub(crate) fn is_live(&self, now_ms: i64) -> bool {
        self.expires_ms.is_none_or(|expires| now_ms < expires)
    }
}

/// The pins of a data directory.
pub(crate) struct Pins {
    board: Mutex<PinTable>,
    /// Held while a change is written; always taken before `board`.
    file: Mutex<AppendFile>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
struct PinTable {
    next: u64,
    /// How many there are.
    count: usize,
    pins: BTreeMap<TopicPartition, Vec<StoredPin>>,
}

/// One thing that changes.
#[derive(Clone)]
enum Change {
    /// A pin is new, or has moved.
    Put(TopicPartition, StoredPin),
    Release(TopicPartition, PinId),
}

#[derive(Clone, PartialEq, Eq, Debug)]
struct StoredPin {
    topic_id: Option<Uuid>,
    pin: Pin,
}

/// Which partition: a name may be given again, with another id.
#[derive(Clone, Copy)]
pub(crate) struct TopicIdPartition<'a> {
    pub(crate) name: &'a TopicPartition,
    pub(crate) topic_id: Option<Uuid>,
}

impl Pins {
    /// Reads what is stored.
    pub(crate) fn open(disk: Arc<dyn Disk>, dir: &Path) -> Result<Pins> {
        let path = dir.join(PINS_FILE);
        let (blocks, file) = append_file::open(disk, path.clone())?;
        let board = parse(blocks.iter().flatten()).map_err(|reason| text::bad(&path, reason))?;
        Ok(Pins { board: Mutex::new(board), file: Mutex::new(file) })
    }

    /// Leaves the file in the form that every version reads.
    pub(crate) fn close(&self) -> Result<()> {
        let mut file = self.file();
        if !file.has_grown() && !file.is_unsure() {
            return Ok(());
        }
        file.write_whole(&compose(&self.board()))
    }

    fn file(&self) -> MutexGuard<'_, AppendFile> {
        self.file.lock()
    }

    fn board(&self) -> MutexGuard<'_, PinTable> {
        self.board.lock()
    }

    /// The lowest offset that is pinned.
    pub(crate) fn floor(&self, place: TopicIdPartition<'_>, now_ms: i64) -> Option<i64> {
        let board = self.board();
        let live = board.of(place).filter(|pin| pin.is_live(now_ms));
        live.map(|pin| pin.offset.0).min()
    }

    /// The live pins of a partition, oldest first.
    pub(crate) fn list(&self, place: TopicIdPartition<'_>, now_ms: i64) -> Vec<Pin> {
        let board = self.board();
        board.of(place).filter(|pin| pin.is_live(now_ms)).cloned().collect()
    }

    /// Adds a pin (its id is given here) that holds at once, asks `check` whether its offset can still
    /// be held, and makes it durable. On an error there is no pin.
    pub(crate) fn add(
        &self,
        place: TopicIdPartition<'_>,
        mut pin: Pin,
        check: impl FnOnce() -> Result<()>,
    ) -> Result<Pin> {
        check_text("pin owner", &pin.owner, OWNER_BYTES_MAX)?;
        check_text("pin reason", &pin.reason, REASON_BYTES_MAX)?;
        let mut file = self.file();
        let lines = {
            let mut board = self.board();
            if board.count >= PINS_MAX {
                let reason = format!("a directory has at most {PINS_MAX}");
                return Err(Error::Config { key: "pins", reason });
            }
            pin.id = PinId(board.next);
            board.next += 1;
            let placed = StoredPin { topic_id: place.topic_id, pin: pin.clone() };
            let change = Change::Put(place.name.clone(), placed);
            let lines = [format!("next {}", board.next), change.line()];
            board.apply(change);
            lines
        };
        let added = check().and_then(|()| file.add(&lines, || compose(&self.board())));
        if let Err(error) = added {
            self.board().apply(Change::Release(place.name.clone(), pin.id));
            return Err(error);
        }
        Ok(pin)
    }

    /// Moves a live pin up, and its expiry to any time. It never moves down: what is below may be gone.
    pub(crate) fn advance(
        &self,
        place: TopicIdPartition<'_>,
        id: PinId,
        offset: Offset,
        expires_ms: Option<i64>,
        now_ms: i64,
    ) -> Result<Pin> {
        let mut file = self.file();
        let found = self.board().of(place).find(|pin| pin.id == id && pin.is_live(now_ms)).cloned();
        let mut pin = found.ok_or_else(|| not_found(place, id))?;
        if pin.offset >= offset && pin.expires_ms == expires_ms && !file.is_unsure() {
            return Ok(pin);
        }
        (pin.offset, pin.expires_ms) = (pin.offset.max(offset), expires_ms);
        let placed = StoredPin { topic_id: place.topic_id, pin: pin.clone() };
        self.change(&mut file, &[Change::Put(place.name.clone(), placed)])?;
        Ok(pin)
    }

    /// Releases a pin. It is removed from the disk first, so that a crash can only keep too much, never too little.
    pub(crate) fn release(&self, place: TopicIdPartition<'_>, id: PinId) -> Result<()> {
        let mut file = self.file();
        if !self.board().of(place).any(|pin| pin.id == id) {
            return Err(not_found(place, id));
        }
        self.change(&mut file, &[Change::Release(place.name.clone(), id)])
    }

    /// Drops what has expired.
    pub(crate) fn drop_expired(&self, now_ms: i64) -> Result<()> {
        self.release_all(|board| ids(board.pins.iter(), |pin| !pin.is_live(now_ms)))
    }

    /// Drops the pins of a topic that was deleted.
    pub(crate) fn forget(&self, topic: &str) -> Result<()> {
        self.release_all(|board| {
            let from = board.pins.range(TopicPartition::first_of(topic)..);
            ids(from.take_while(|(name, _)| name.topic() == topic), |_| true)
        })
    }

    /// Drops the pins of a partition that is to be deleted.
    pub(crate) fn forget_partition(&self, name: &TopicPartition) -> Result<()> {
        self.release_all(|board| ids(board.pins.get_key_value(name).into_iter(), |_| true))
    }

    fn release_all(&self, find: impl FnOnce(&PinTable) -> Vec<Change>) -> Result<()> {
        let mut file = self.file();
        let changes = find(&self.board());
        if changes.is_empty() { Ok(()) } else { self.change(&mut file, &changes) }
    }

    /// Makes changes after which less is held: on disk first, then in memory.
    fn change(&self, file: &mut AppendFile, changes: &[Change]) -> Result<()> {
        let lines: Vec<String> = changes.iter().map(Change::line).collect();
        let all = || {
            let mut after = self.board().clone();
            changes.iter().cloned().for_each(|change| after.apply(change));
            compose(&after)
        };
        file.add(&lines, all)?;
        let mut board = self.board();
        changes.iter().cloned().for_each(|change| board.apply(change));
        Ok(())
    }
}

/// The release of some pins.
fn ids<'b>(
    pins: impl Iterator<Item = (&'b TopicPartition, &'b Vec<StoredPin>)>,
    is_it: impl Fn(&Pin) -> bool,
) -> Vec<Change> {
    let pins = pins.flat_map(|(name, placed)| placed.iter().map(move |placed| (name, &placed.pin)));
    let found = pins.filter(|(_, pin)| is_it(pin));
    found.map(|(name, pin)| Change::Release(name.clone(), pin.id)).collect()
}

impl Change {
    fn line(&self) -> String {
        match self {
            Change::Put(name, StoredPin { topic_id, pin }) => format!(
                "pin {} {} {} {} {} {} {} {} {}",
                pin.id,
                name.topic(),
                name.partition(),
                topic_id.map_or("-".into(), topic_id_text),
                pin.offset,
                pin.created_ms,
                pin.expires_ms.map_or("-".into(), |ms| ms.to_string()),
                text::to_word(&pin.owner),
                text::to_word(&pin.reason),
            ),
            Change::Release(name, id) => {
                format!("released {id} {} {}", name.topic(), name.partition())
            }
        }
    }

    fn parse(line: &str) -> Option<Change> {
        let words: Vec<&str> = line.split(' ').collect();
        if let ["released", id, topic, partition] = words.as_slice() {
            let name = TopicPartition::new(topic, partition.parse().ok()?).ok()?;
            return Some(Change::Release(name, PinId(id.parse().ok()?)));
        }
        parse_pin(&words).map(|(name, placed)| Change::Put(name, placed))
    }
}

impl PinTable {
    fn of<'b>(&'b self, place: TopicIdPartition<'b>) -> impl Iterator<Item = &'b Pin> {
        let placed = self.pins.get(place.name).into_iter().flatten();
        placed.filter(move |p| p.topic_id == place.topic_id).map(|placed| &placed.pin)
    }

    fn apply(&mut self, change: Change) {
        match change {
            Change::Put(name, placed) => {
                self.next = self.next.max(placed.pin.id.0.saturating_add(1));
                let all = self.pins.entry(name).or_default();
                match all.iter_mut().find(|known| known.pin.id == placed.pin.id) {
                    Some(known) => *known = placed,
                    None => {
                        all.push(placed);
                        self.count += 1;
                    }
                }
            }
            Change::Release(name, id) => {
                let Some(placed) = self.pins.get_mut(&name) else { return };
                self.count -= placed.len();
                placed.retain(|placed| placed.pin.id != id);
                self.count += placed.len();
                if placed.is_empty() {
                    self.pins.remove(&name);
                }
            }
        }
    }
}

fn check_text(key: &'static str, text: &str, bytes_max: usize) -> Result<()> {
    if text.len() > bytes_max {
        let reason = format!("{} bytes are over the limit of {bytes_max}", text.len());
        return Err(Error::Config { key, reason });
    }
    Ok(())
}

fn not_found(place: TopicIdPartition<'_>, id: PinId) -> Error {
    Error::NotFound { what: format!("pin {id} of {}", place.name) }
}

fn compose(board: &PinTable) -> Vec<String> {
    // The number stays when the last pin goes: an id in somebody's hands must never mean another.
    let mut lines = vec![format!("next {}", board.next)];
    for (name, placed) in &board.pins {
        let pins = placed.iter().map(|placed| Change::Put(name.clone(), placed.clone()).line());
        lines.extend(pins);
    }
    lines
}

fn parse<'l>(lines: impl IntoIterator<Item = &'l String>) -> std::result::Result<PinTable, String> {
    let mut board = PinTable { next: 1, count: 0, pins: BTreeMap::new() };
    for line in lines {
        let next = line.strip_prefix("next ").and_then(|next| next.parse().ok());
        match (next, Change::parse(line)) {
            (Some(next), _) => board.next = next,
            (None, Some(change)) => board.apply(change),
            (None, None) => {
                let shown: String = line.chars().take(80).collect();
                return Err(format!("line {shown:?} is malformed"));
            }
        }
    }
    Ok(board)
}

fn parse_pin(words: &[&str]) -> Option<(TopicPartition, StoredPin)> {
    let ["pin", id, topic, partition, topic_id, offset, created, expires, owner, reason] = words
    else {
        return None;
    };
    let name = TopicPartition::new(topic, partition.parse().ok()?).ok()?;
    let topic_id = match *topic_id {
        "-" => None,
        id => Some(parse_topic_id(id)?),
    };
    let expires_ms = match *expires {
        "-" => None,
        ms => Some(ms.parse().ok()?),
    };
    let pin = Pin {
        id: PinId(id.parse().ok()?),
        owner: text::from_word(owner)?,
        reason: text::from_word(reason)?,
        offset: Offset(offset.parse().ok()?),
        created_ms: created.parse().ok()?,
        expires_ms,
    };
    Some((name, StoredPin { topic_id, pin }))
}

#[cfg(all(test, not(loom)))]
mod tests {
    use super::*;
    use crate::io::BackendChoice;
    use proptest::prelude::*;

    fn pins(dir: &Path) -> Pins {
        Pins::open(crate::io::open(dir, BackendChoice::Plain).unwrap(), dir).unwrap()
    }

    fn pin(offset: i64, expires_ms: Option<i64>) -> Pin {
        Pin {
            id: PinId(0),
            owner: "nightly backup".into(),
            reason: String::new(),
            offset: Offset(offset),
            created_ms: 5,
            expires_ms,
        }
    }

    #[test]
    fn pins_come_back_after_a_restart_and_ids_are_never_given_twice() {
        let dir = tempfile::tempdir().unwrap();
        let name = "a-b-3".parse().unwrap();
        let place = TopicIdPartition { name: &name, topic_id: Some(Uuid::from_u128(9)) };
        let first = pins(dir.path()).add(place, pin(7, None), || Ok(())).unwrap();
        let second = pins(dir.path()).add(place, pin(4, Some(100)), || Ok(())).unwrap();
        assert!(second.id > first.id);
        let reopened = pins(dir.path());
        assert_eq!(reopened.list(place, 99), [first.clone(), second.clone()]);
        assert_eq!(reopened.floor(place, 99), Some(4));
        assert_eq!(reopened.floor(place, 100), Some(7), "the lower one has expired");
        let other = TopicIdPartition { name: &name, topic_id: None };
        assert_eq!(reopened.floor(other, 0), None, "a topic of the same name");
        assert!(reopened.release(other, first.id).is_err());
        reopened.release(place, first.id).unwrap();
        reopened.release(place, first.id).unwrap_err();
        reopened.drop_expired(100).unwrap();
        let last = pins(dir.path());
        assert_eq!(last.list(place, 0), []);
        assert!(last.add(place, pin(0, None), || Ok(())).unwrap().id > second.id);
    }

    #[test]
    fn many_pins_change_one_by_one_and_a_close_leaves_the_form_that_every_version_reads() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join(PINS_FILE);
        let (name, other) = ("t-0".parse().unwrap(), "u-0".parse().unwrap());
        let [place, other] = [&name, &other].map(|name| TopicIdPartition { name, topic_id: None });
        let first = pins(dir.path());
        let ids = (0..50).map(|at| {
            let place = if at % 2 == 0 { place } else { other };
            first.add(place, pin(at, None), || Ok(())).unwrap().id
        });
        let ids: Vec<PinId> = ids.collect();
        let size = || std::fs::metadata(&path).unwrap().len();
        let before = size();
        first.advance(place, ids[2], Offset(70), None, 0).unwrap();
        assert!(size() < before + 200, "the change is appended");
        first.release(place, ids[0]).unwrap();
        first.forget("u").unwrap();
        let expected = first.list(place, 0);
        assert_eq!((expected.len(), expected[0].offset), (24, Offset(70)));
        // After a crash, and after a close.
        let second = pins(dir.path());
        assert_eq!((second.list(place, 0), second.list(other, 0)), (expected.clone(), vec![]));
        second.close().unwrap();
        assert!(std::fs::read_to_string(&path).unwrap().starts_with("version 1\n"));
        let third = pins(dir.path());
        assert_eq!(third.list(place, 0), expected);
        assert!(third.add(place, pin(0, None), || Ok(())).unwrap().id > ids[49]);
    }

    #[test]
    fn a_pin_moves_up_only() {
        let dir = tempfile::tempdir().unwrap();
        let name = "t-0".parse().unwrap();
        let place = TopicIdPartition { name: &name, topic_id: None };
        let pins = pins(dir.path());
        let id = pins.add(place, pin(7, None), || Ok(())).unwrap().id;
        assert_eq!(pins.advance(place, id, Offset(9), Some(50), 0).unwrap().offset, Offset(9));
        assert_eq!(pins.advance(place, id, Offset(3), None, 49).unwrap().offset, Offset(9));
        assert_eq!(pins.floor(place, 60), Some(9), "renewed for ever");
        pins.advance(place, PinId(99), Offset(3), None, 0).unwrap_err();
        pins.advance(place, id, Offset(9), Some(50), 0).unwrap();
        pins.advance(place, id, Offset(9), None, 50).unwrap_err();
    }

    proptest! {
        #![proptest_config(ProptestConfig { failure_persistence: None, ..Default::default() })]

        #[test]
        fn any_lines_are_read_or_refused_and_what_is_read_is_written_again(
            lines in proptest::collection::vec(
                "(next|pin)( (t|0|1|7|-|-3|%|%20|a%|AAAAAAAAAAAAAAAAAAAABw)){0,10}", 0..5)
        ) {
            if let Ok(board) = parse(&lines) {
                prop_assert_eq!(parse(&compose(&board)), Ok(board));
            }
        }
    }

    #[test]
    fn a_pin_that_is_refused_leaves_nothing() {
        let dir = tempfile::tempdir().unwrap();
        let name = "t-0".parse().unwrap();
        let place = TopicIdPartition { name: &name, topic_id: None };
        let pins = pins(dir.path());
        let refused = || Err(Error::Closed { what: "t-0".into() });
        pins.add(place, pin(7, None), refused).unwrap_err();
        let long = Pin { owner: "x".repeat(OWNER_BYTES_MAX + 1), ..pin(7, None) };
        pins.add(place, long, || Ok(())).unwrap_err();
        assert_eq!(pins.floor(place, 0), None);
        assert!(!dir.path().join(PINS_FILE).exists());
    }
}
