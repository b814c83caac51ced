//! The list of a log's segments that readers see, and the searches in it.
//!
//! A segment is found by its offset by binary search. For other questions the list keeps summaries of its sealed segments, each kind from
//! the first time that somebody asks: their largest timestamps, their aborted transactions, their sizes. Only readers take the locks of
//! these.

#![forbid(unsafe_code)]

use super::summaries::{Summaries, Summary, count_step};
use crate::error::Result;
use crate::memory;
use crate::producers::AbortedEntries;
use crate::segment::Segment;
use crate::shared_vec::SharedVec;
use crate::sync::{Mutex, MutexGuard};
use std::convert::Infallible;
use std::ops::{Deref, Range};
use std::sync::Arc;

/// So many segments are looked at one by one, which takes no lock: readers near the log end need no more.
const FEW: usize = 4;

/// Segments in offset order; the last one is active. Never empty.
pub(crate) struct SegmentList {
    segments: SharedVec<Arc<Segment>>,
    /// Number of the first one, counted since the list was made anew.
    first: usize,
    sealed: Arc<Sealed>,
}

/// Shared by lists that came from each other.
#[derive(Default)]
struct Sealed {
    newest: Mutex<SummaryCache<MaxTimestamp>>,
    aborted: Mutex<SummaryCache<Aborted>>,
    bytes: Mutex<SummaryCache<Bytes>>,
}

struct SummaryCache<T> {
    /// Number of the first segment here.
    first: usize,
    summaries: Summaries<T>,
}

impl<T> Default for SummaryCache<T> {
    fn default() -> SummaryCache<T> {
        SummaryCache { first: 0, summaries: Summaries::default() }
    }
}

/// The largest timestamp.
#[derive(Clone, Copy)]
struct MaxTimestamp(i64);

impl Summary for MaxTimestamp {
    const EMPTY: MaxTimestamp = MaxTimestamp(i64::MIN);

    fn merge(self, other: MaxTimestamp) -> MaxTimestamp {
        MaxTimestamp(self.0.max(other.0))
    }
}

#[derive(Clone, Copy)]
struct Bytes(u64);

impl Summary for Bytes {
    const EMPTY: Bytes = Bytes(0);

    fn merge(self, other: Bytes) -> Bytes {
        Bytes(self.0 + other.0)
    }
}

/// Of aborted transactions the lowest first offset, and the highest last stable offset.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Aborted {
    first: i64,
    stable: i64,
}

impl Summary for Aborted {
    const EMPTY: Aborted = Aborted { first: i64::MAX, stable: i64::MIN };

    fn merge(self, other: Aborted) -> Aborted {
        Aborted { first: self.first.min(other.first), stable: self.stable.max(other.stable) }
    }
}

impl Aborted {
    /// Of a transaction index that nobody has read yet: every search stops there.
    const UNREAD: Aborted = Aborted { first: i64::MIN, stable: i64::MAX };

    fn of(segment: &Segment) -> Aborted {
        if !segment.has_aborted_in_memory() {
            return Aborted::UNREAD;
        }
        let entries = AbortedEntries::of(segment);
        let each = entries.iter().flat_map(|entries| entries.from(0));
        each.map(|one| Aborted { first: one.first_offset, stable: one.last_stable_offset })
            .fold(Aborted::EMPTY, Aborted::merge)
    }
}

impl From<Vec<Arc<Segment>>> for SegmentList {
    fn from(segments: Vec<Arc<Segment>>) -> SegmentList {
        SegmentList { segments: segments.into(), first: 0, sealed: Arc::default() }
    }
}

impl Deref for SegmentList {
    type Target = [Arc<Segment>];

    fn deref(&self) -> &[Arc<Segment>] {
        &self.segments
    }
}

impl SegmentList {
    /// The list with one more at the end.
    pub(crate) fn with(&self, segment: Arc<Segment>) -> SegmentList {
        let (segments, sealed) = (self.segments.with(segment), Arc::clone(&self.sealed));
        SegmentList { segments, first: self.first, sealed }
    }

    /// The list without the first `count`.
    pub(crate) fn without_first(&self, count: usize) -> SegmentList {
        let (segments, sealed) = (self.segments.without_first(count), Arc::clone(&self.sealed));
        SegmentList { segments, first: self.first + count, sealed }
    }

    /// The place of this very segment.
    pub(super) fn place_of(&self, segment: &Arc<Segment>) -> Option<usize> {
        let at = self.partition_point(|one| {
            count_step();
            one.base_offset() < segment.base_offset()
        });
        self.get(at).is_some_and(|one| Arc::ptr_eq(one, segment)).then_some(at)
    }

    /// The place of the first sealed segment from `from` on that has a record of `timestamp` or later; else that of the active
    /// one. `newest` gives the largest timestamp of a segment. It is asked again for a sealed one only after retention has
    /// deleted many.
    pub(super) fn first_since(
        &self,
        from: usize,
        timestamp: i64,
        newest: impl Fn(&Arc<Segment>) -> Result<i64>,
    ) -> Result<usize> {
        let (known, gone) = self.learn(&self.sealed.newest, |one| newest(one).map(MaxTimestamp))?;
        let among = gone + from..gone + self.sealed_count();
        let found = known.summaries.find(among, |newest| newest.0 >= timestamp);
        Ok(found.map_or(self.sealed_count().max(from), |at| at - gone))
    }

    /// The largest timestamp of all segments.
    pub(super) fn newest(&self, newest: impl Fn(&Arc<Segment>) -> Result<i64>) -> Result<i64> {
        let active = self.last().map_or(Ok(i64::MIN), &newest)?;
        let (known, gone) = self.learn(&self.sealed.newest, |one| newest(one).map(MaxTimestamp))?;
        Ok(known.summaries.sum(gone..gone + self.sealed_count()).0.max(active))
    }

    /// The next place from `from` on at which a search for aborted transactions below the offset `to` has to look. The segments
    /// between have none, and none that ends the search.
    pub(super) fn next_with_aborted(&self, from: usize, to: i64) -> usize {
        if from + FEW >= self.len() {
            return from;
        }
        let of = |segment: &Arc<Segment>| Ok::<_, Infallible>(Aborted::of(segment));
        let Ok((mut known, gone)) = self.learn(&self.sealed.aborted, of);
        let mut among = gone + from..gone + self.sealed_count();
        let matters = |aborted: Aborted| aborted.first < to || aborted.stable >= to;
        while let Some(at) = known.summaries.find(among.clone(), matters) {
            // Somebody may have read its index since.
            let was_unread = known.summaries.get(at) == Some(Aborted::UNREAD);
            let now = self.get(at - gone).filter(|_| was_unread).map(|one| Aborted::of(one));
            let Some(now) = now.filter(|now| *now != Aborted::UNREAD) else { return at - gone };
            known.summaries.put(at, vec![now]);
            among.start = at;
        }
        self.sealed_count()
    }

    /// Bytes of the sealed segments at these places.
    pub(super) fn bytes(&self, among: Range<usize>) -> u64 {
        let of = |segment: &Arc<Segment>| Bytes(segment.tail().bytes.into());
        if among.len() <= FEW {
            return self.get(among).unwrap_or_default().iter().map(|one| of(one).0).sum();
        }
        let Ok((known, gone)) = self.learn(&self.sealed.bytes, |one| Ok::<_, Infallible>(of(one)));
        known.summaries.sum(gone + among.start..gone + among.end).0
    }

    fn sealed_count(&self) -> usize {
        self.len().saturating_sub(1)
    }

    /// Asks for what is not known of the sealed segments. Also gives how many of the summaries are of segments that are gone.
    fn learn<'k, T: Summary, E>(
        &self,
        known: &'k Mutex<SummaryCache<T>>,
        of: impl Fn(&Arc<Segment>) -> std::result::Result<T, E>,
    ) -> std::result::Result<(MutexGuard<'k, SummaryCache<T>>, usize), E> {
        let mut known = known.lock();
        // Retention has taken most of what is known, or this list is from before that.
        if self.first.checked_sub(known.first).is_none_or(|gone| gone > known.summaries.len() / 2) {
            *known = SummaryCache { first: self.first, summaries: Summaries::default() };
        }
        let (gone, count) = (self.first - known.first, known.summaries.len());
        let unknown = self.get(count - gone..self.sealed_count()).unwrap_or_default();
        if !unknown.is_empty() {
            let each = unknown.iter().inspect(|_| count_step()).map(of);
            known.summaries.put(count, each.collect::<std::result::Result<_, E>>()?);
        }
        Ok((known, gone))
    }

    /// Bytes of memory beside the segments.
    pub(crate) fn memory_bytes(&self) -> u64 {
        let Sealed { newest, aborted, bytes } = &*self.sealed;
        let mut sum = self.segments.memory_bytes() + memory::arc::<Sealed>();
        sum += newest.lock().summaries.memory_bytes();
        sum += aborted.lock().summaries.memory_bytes();
        sum + bytes.lock().summaries.memory_bytes()
    }
}

#[cfg(all(test, not(loom)))]
mod tests;
