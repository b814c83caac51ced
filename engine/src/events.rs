//! Events for the host, such as damage or a full disk. A bounded ring in memory keeps the latest.
//!
//! What happens is noted where it happens, with a number that counts up; the oldest goes when the ring
//! is full. A reader remembers the number behind the last it has seen, and asks from there on: it is
//! told what there is, and how much went before it came. Noting takes a lock that is held for a push,
//! or by a reader for the copy of pointers; nothing that waits is done under it.

#![forbid(unsafe_code)]

use crate::io::Clock;
use crate::sync::Mutex;
use crate::topic::TopicPartition;
use std::collections::VecDeque;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

/// Events that are kept.
pub(crate) const EVENTS_MAX: usize = 1024;
/// Bytes of an event's text at most; the rest is cut.
const TEXT_BYTES_MAX: usize = 512;
/// A sync of a partition that takes longer is told.
pub(crate) const SLOW_SYNC: Duration = Duration::from_secs(1);

/// What happened. The number of each stays the same in all versions, for hosts in other languages.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
#[non_exhaustive]
#[repr(u16)]
pub enum EventKind {
    /// A partition takes no more appends until the directory is opened again.
    PartitionFailed = 1,
    /// A sync failed, and what it may have dropped is on disk in fresh files: appends go on.
    PartitionHealed = 2,
    /// The disk refused a sync.
    SyncFailed = 3,
    /// A sync took a second or longer.
    SyncSlow = 4,
    /// A journal failed: durable appends of its shard sync their segments from then on.
    JournalFailed = 5,
    /// Bytes of a segment are not what was written; what lies around them can be read.
    DamageFound = 6,
    /// A crash had left a torn tail, which was cut.
    TornTailCut = 7,
    /// What journals held was written to its partition again.
    Replayed = 8,
    /// Retention has deleted segments.
    RetentionDeleted = 9,
    /// A run of compaction has ended well.
    CompactionFinished = 10,
    /// A run of compaction met an error.
    CompactionFailed = 11,
    /// The disk is full: appends are refused.
    DiskFull = 12,
    /// There is space again: appends go on.
    DiskResumed = 13,
    /// Syncs go through plain calls, since io_uring cannot be used.
    PlainBackend = 14,
    /// A callback of the host panicked. The engine goes on.
    CallbackPanicked = 15,
    /// A log was truncated or reset. Groups that had read further go on at its new end.
    GroupsLowered = 16,
    /// The file system is read-only: a partition refuses appends until it can be written again.
    PartitionSuspended = 17,
}

impl EventKind {
    /// The kinds of version 0.1.0. This array keeps its length, which programs may name;
    /// [`EventKind::KNOWN`] has all kinds.
    pub const ALL: [EventKind; 14] = match EventKind::KNOWN.first_chunk() {
        Some(first) => *first,
        None => panic!("there are more kinds now"),
    };

    /// All kinds that this version knows, in the order of their numbers.
    pub const KNOWN: &[EventKind] = &[
        EventKind::PartitionFailed,
        EventKind::PartitionHealed,
        EventKind::SyncFailed,
        EventKind::SyncSlow,
        EventKind::JournalFailed,
        EventKind::DamageFound,
        EventKind::TornTailCut,
        EventKind::Replayed,
        EventKind::RetentionDeleted,
        EventKind::CompactionFinished,
        EventKind::CompactionFailed,
        EventKind::DiskFull,
        EventKind::DiskResumed,
        EventKind::PlainBackend,
        EventKind::CallbackPanicked,
        EventKind::GroupsLowered,
        EventKind::PartitionSuspended,
    ];

    /// Its number.
    #[must_use]
    pub fn code(self) -> u16 {
        self as u16
    }

    /// Its name, in lower case with underscores.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            EventKind::PartitionFailed => "partition_failed",
            EventKind::PartitionHealed => "partition_healed",
            EventKind::SyncFailed => "sync_failed",
            EventKind::SyncSlow => "sync_slow",
            EventKind::JournalFailed => "journal_failed",
            EventKind::DamageFound => "damage_found",
            EventKind::TornTailCut => "torn_tail_cut",
            EventKind::Replayed => "replayed",
            EventKind::RetentionDeleted => "retention_deleted",
            EventKind::CompactionFinished => "compaction_finished",
            EventKind::CompactionFailed => "compaction_failed",
            EventKind::DiskFull => "disk_full",
            EventKind::DiskResumed => "disk_resumed",
            EventKind::PlainBackend => "plain_backend",
            EventKind::CallbackPanicked => "callback_panicked",
            EventKind::GroupsLowered => "groups_lowered",
            EventKind::PartitionSuspended => "partition_suspended",
        }
    }
}

impl fmt::Display for EventKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// Something that happened in an open directory.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Event {
    /// Counts up from 0 with each event since the open.
    pub number: u64,
    /// When, Unix ms.
    pub time_ms: i64,
    /// Of which partition; `None`: of the directory.
    pub partition: Option<TopicPartition>,
    /// What.
    pub kind: EventKind,
    /// The details, for people. At most 512 bytes.
    pub text: String,
}

/// What [`crate::Engine::events`] found.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct EventsRead {
    /// In order of their numbers.
    pub events: Vec<Arc<Event>>,
    /// Events at or above the number asked for that are not kept any more.
    pub dropped: u64,
    /// The number of the event that comes next: where to go on.
    pub next: u64,
}

/// The ring.
#[derive(Debug)]
pub(crate) struct Events {
    clock: Arc<dyn Clock>,
    ring: Mutex<Ring>,
}

#[derive(Debug, Default)]
struct Ring {
    events: VecDeque<Arc<Event>>,
    next: u64,
}

impl Events {
    pub(crate) fn new(clock: Arc<dyn Clock>) -> Events {
        Events { clock, ring: Mutex::default() }
    }

    /// Notes what happened to the directory.
    pub(crate) fn note(&self, kind: EventKind, text: impl fmt::Display) {
        self.push(None, kind, text.to_string());
    }

    /// Notes what happened to a partition.
    pub(crate) fn note_of(&self, of: &TopicPartition, kind: EventKind, text: impl fmt::Display) {
        self.push(Some(of.clone()), kind, text.to_string());
    }

    /// Notes what happened in an earlier engine on the directory.
    pub(crate) fn take_over(&self, told: &[Arc<Event>]) {
        for event in told {
            self.push(event.partition.clone(), event.kind, event.text.clone());
        }
    }

    fn push(&self, partition: Option<TopicPartition>, kind: EventKind, mut text: String) {
        text.truncate(text.floor_char_boundary(TEXT_BYTES_MAX));
        let time_ms = self.clock.now_ms();
        let mut ring = self.ring.lock();
        let event = Arc::new(Event { number: ring.next, time_ms, partition, kind, text });
        ring.next += 1;
        let oldest = match ring.events.len() >= EVENTS_MAX {
            true => ring.events.pop_front(),
            false => None,
        };
        ring.events.push_back(event);
        drop(ring);
        // Its memory is given back outside of the lock.
        drop(oldest);
    }

    /// What is kept of the events from number `from` on.
    pub(crate) fn read(&self, from: u64) -> EventsRead {
        let ring = self.ring.lock();
        let oldest = ring.events.front().map_or(ring.next, |event| event.number);
        let skip = usize::try_from(from.saturating_sub(oldest)).unwrap_or(usize::MAX);
        let events = ring.events.iter().skip(skip).cloned().collect();
        EventsRead { events, dropped: oldest.saturating_sub(from), next: ring.next }
    }

    /// Bytes of memory it holds.
    pub(crate) fn memory_bytes(&self) -> usize {
        let ring = self.ring.lock();
        let texts: usize = ring.events.iter().map(|event| event.text.capacity()).sum();
        // Each is behind a pointer with two counts.
        let each = size_of::<Event>() + 2 * size_of::<usize>();
        ring.events.capacity() * size_of::<Arc<Event>>() + ring.events.len() * each + texts
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::io::SystemClock;

    fn ring() -> Events {
        Events::new(Arc::new(SystemClock::new()))
    }

    #[test]
    fn a_reader_that_goes_on_where_it_stopped_sees_each_event_once() {
        let events = ring();
        let name = TopicPartition::new("t", 3).unwrap();
        events.note(EventKind::DiskFull, "first");
        let read = events.read(0);
        assert_eq!((read.events.len(), read.dropped, read.next), (1, 0, 1));
        assert_eq!(events.read(read.next).events, []);
        events.note_of(&name, EventKind::SyncFailed, "second");
        let read = events.read(read.next);
        assert_eq!((read.events.len(), read.dropped, read.next), (1, 0, 2));
        let event = &read.events[0];
        assert_eq!(
            (event.number, event.kind, event.text.as_str()),
            (1, EventKind::SyncFailed, "second")
        );
        assert_eq!(event.partition.as_ref(), Some(&name));
    }

    #[test]
    fn a_ring_that_is_full_drops_the_oldest_and_says_how_many_went() {
        let events = ring();
        let total = EVENTS_MAX as u64 + 10;
        for i in 0..total {
            events.note(EventKind::SyncSlow, i);
        }
        let read = events.read(0);
        assert_eq!((read.events.len(), read.dropped, read.next), (EVENTS_MAX, 10, total));
        assert_eq!(read.events[0].text, "10");
        let read = events.read(4);
        assert_eq!((read.events.len(), read.dropped), (EVENTS_MAX, 6));
        let read = events.read(total - 1);
        assert_eq!((read.events.len(), read.dropped), (1, 0));
        // A number from another open of the directory.
        assert_eq!(events.read(u64::MAX), EventsRead { next: total, ..EventsRead::default() });
    }

    #[test]
    fn texts_are_cut_between_characters_and_kinds_have_numbers_of_their_own() {
        let events = ring();
        events.note(EventKind::DamageFound, "ä".repeat(1_000));
        assert_eq!(events.read(0).events[0].text, "ä".repeat(256));
        for (i, kind) in EventKind::KNOWN.iter().enumerate() {
            assert_eq!(usize::from(kind.code()), i + 1, "{kind}");
        }
        assert!(EventKind::KNOWN.starts_with(&EventKind::ALL));
    }
}
