//! Memory-mapped windows on the ends of active segments. Frequent small appends are copied into them, and cost no system call.
//!
//! A thread makes them ahead, because to reserve and to bring in pages takes longer than a hundred appends. There is a budget
//! of memory for all logs together; a log that gets no window, or a file system that has none, is written by system calls.

#![forbid(unsafe_code)]

use crate::io::{Clock, Disk, FileRef, PAGE_BYTES, Window, file_bytes_max, start_thread};
use crate::sync::{Mutex, MutexGuard};
use std::collections::VecDeque;
use std::io;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::sync::{Arc, Weak};
use std::time::Duration;

/// The first window of a log; each next one is [`GROWTH`] times as large.
const FIRST_BYTES: u64 = if cfg!(test) { PAGE_BYTES } else { 64 << 10 };
const LARGEST_BYTES: u64 = if cfg!(test) { 4 * PAGE_BYTES } else { 4 << 20 };
const GROWTH: u64 = 4;
/// Windows of the largest size that are made ahead.
const AHEAD: usize = 2;
/// Larger writes go by a system call: it costs them less than new pages in a window.
const SMALL_BYTES: usize = 8 << 10;
/// Small writes after which a log gets its first window.
const SMALL_WRITES: u32 = if cfg!(test) { 2 } else { 4 };
/// Small writes after which a log tries again that was refused one.
const REFUSED_WRITES: u32 = 10_000;
/// A window that was not written to for so long is prepared again before it is: writeback may have come.
const AGE: Duration = Duration::from_millis(100);
/// Without windows the thread only waits for requests.
const SLEEP: Duration = Duration::from_secs(3600);
/// A segment has no byte past this.
const SEGMENT_BYTES_MAX: u64 = 1 << 31;
/// The most requests that wait for the thread. A log whose request does not fit tries again.
const ORDERS_MAX: usize = 4096;

/// Makes windows for the logs of an engine.
pub(crate) struct Windows {
    is_offered: AtomicBool,
    /// A thread makes them, not the caller.
    beside: bool,
    /// Bytes that may be mapped, and how many are left of them.
    bytes_max: u64,
    left: AtomicU64,
    /// How many windows there are, and are ordered.
    count: AtomicU64,
    /// Rises every [`AGE`].
    age: AtomicU32,
    clock: Arc<dyn Clock>,
    orders: Mutex<Option<SyncSender<MapRequest>>>,
}

struct MapRequest {
    file: FileRef,
    start: u64,
    length: u64,
    to: Arc<Slot>,
    /// To be unmapped, which takes a while too.
    used: Option<WindowGuard>,
}

/// Where an ordered window comes.
#[derive(Default)]
struct Slot {
    is_made: AtomicBool,
    made: Mutex<MapResult>,
}

#[derive(Default)]
enum MapResult {
    #[default]
    Ordered,
    Here(io::Result<WindowGuard>),
    /// Nobody wants it any more. The file must not grow from then on.
    Cancelled,
}

/// A window, and its part of the budget.
struct WindowGuard {
    window: Box<dyn Window>,
    start: u64,
    end: u64,
    age: u32,
    windows: Arc<Windows>,
}

impl WindowGuard {
    fn is_idle(&self) -> bool {
        self.windows.age.load(Ordering::Relaxed).wrapping_sub(self.age) >= IDLE_AGES
    }

    /// To be asked after a while without a write.
    fn can_write(&self, position: u64, length: u64) -> bool {
        let prepared = self.window.prepare(position, length);
        if let Err(error) = &prepared {
            tracing::warn!(%error, "a mapped segment cannot be written; system calls take over");
        }
        prepared.is_ok() && self.windows.is_offered.load(Ordering::Acquire)
    }
}

impl Drop for WindowGuard {
    fn drop(&mut self) {
        self.windows.give_back(self.end - self.start);
    }
}

impl Windows {
    pub(crate) fn new(disk: &dyn Disk, clock: &Arc<dyn Clock>, beside: bool) -> Arc<Windows> {
        let bytes_max = disk.offers_windows().unwrap_or(0);
        Arc::new(Windows {
            is_offered: AtomicBool::new(bytes_max >= FIRST_BYTES),
            bytes_max,
            beside,
            left: AtomicU64::new(bytes_max),
            count: AtomicU64::new(0),
            age: AtomicU32::new(0),
            clock: Arc::clone(clock),
            orders: Mutex::new(None),
        })
    }

    /// From now on all logs are written by system calls: the file system may have stopped writing, and a mapped page would fault
    /// then.
    pub(crate) fn close(&self) {
        self.is_offered.store(false, Ordering::Release);
        self.age.fetch_add(1, Ordering::Release);
    }

    /// Bytes of a window that leave enough for the other logs.
    fn fair_bytes(&self) -> u64 {
        let each = self.bytes_max / 2 / (self.count.load(Ordering::Relaxed) + 1);
        (each / PAGE_BYTES * PAGE_BYTES).clamp(FIRST_BYTES, LARGEST_BYTES)
    }

    fn give_back(&self, bytes: u64) {
        self.left.fetch_add(bytes, Ordering::Relaxed);
        self.count.fetch_sub(1, Ordering::Relaxed);
    }

    /// Has a window made. `None` if there is no room for it now.
    fn order(
        self: &Arc<Self>,
        file: &FileRef,
        start: u64,
        length: u64,
        used: Option<WindowGuard>,
    ) -> Option<Arc<Slot>> {
        let take = |left: u64| left.checked_sub(length);
        if start + length > SEGMENT_BYTES_MAX.min(file_bytes_max())
            || self.left.fetch_update(Ordering::Relaxed, Ordering::Relaxed, take).is_err()
        {
            return None;
        }
        self.count.fetch_add(1, Ordering::Relaxed);
        let to = Arc::<Slot>::default();
        let order = MapRequest { file: Arc::clone(file), start, length, to: Arc::clone(&to), used };
        if !self.beside {
            self.age.fetch_add(1, Ordering::Relaxed);
            self.make(order);
        } else if self.hand_over(order).is_err() {
            self.give_back(length);
            return None;
        }
        Some(to)
    }

    fn hand_over(self: &Arc<Self>, order: MapRequest) -> Result<(), ()> {
        let mut orders = self.orders.lock();
        if orders.is_none() {
            let (sender, receiver) = sync_channel::<MapRequest>(ORDERS_MAX);
            let windows = Arc::downgrade(self);
            let run = move || run(&receiver, &windows);
            start_thread("loglane-windows", run).map_err(drop)?;
            *orders = Some(sender);
        }
        orders.as_ref().ok_or(())?.try_send(order).map_err(drop)
    }

    fn make(self: &Arc<Self>, order: MapRequest) {
        let MapRequest { file, start, length, to, used } = order;
        let mut made = to.made();
        // Under the lock: whoever cancels the order waits until the file grows no more.
        if matches!(*made, MapResult::Cancelled) {
            self.give_back(length);
        } else {
            let held = |window| WindowGuard {
                window,
                start,
                end: start + length,
                age: self.age.load(Ordering::Relaxed),
                windows: Arc::clone(self),
            };
            let window = file.window(start, length);
            if window.is_err() {
                self.give_back(length);
            }
            *made = MapResult::Here(window.map(held));
            to.is_made.store(true, Ordering::Release);
        }
        drop(made);
        drop(used);
    }
}

/// Makes what is ordered, and counts the age of windows while there are any.
fn run(orders: &Receiver<MapRequest>, windows: &Weak<Windows>) {
    let (mut wait, mut aged) = (AGE, Duration::ZERO);
    loop {
        let order = orders.recv_timeout(wait);
        let Some(windows) = windows.upgrade() else { return };
        match order {
            Ok(order) => windows.make(order),
            Err(RecvTimeoutError::Timeout) => {}
            Err(RecvTimeoutError::Disconnected) => return,
        }
        let now = windows.clock.monotonic();
        if now.saturating_sub(aged) >= AGE {
            aged = now;
            windows.age.fetch_add(1, Ordering::Relaxed);
        }
        let is_used = windows.left.load(Ordering::Relaxed) < windows.bytes_max;
        wait = if is_used { AGE } else { SLEEP };
    }
}

impl Slot {
    fn made(&self) -> MutexGuard<'_, MapResult> {
        self.made.lock()
    }
}

/// The end of an active segment's file, as far as it is in memory.
#[derive(Default)]
pub(crate) struct MappedEnd {
    now: Option<WindowGuard>,
    /// Those behind it, in order.
    next: VecDeque<Arc<Slot>>,
    /// Where the last of them ends.
    ordered_to: u64,
    /// The one before it, to be unmapped.
    used: Option<WindowGuard>,
    /// Small writes in a row that went by a system call.
    small: u32,
    /// How many of them it takes until a window is ordered.
    blocking: u32,
    /// Bytes of the last window that was ordered.
    length: u64,
    /// The file may be longer than the log: reserved space follows it.
    is_longer: bool,
    /// Such space was cut off.
    was_cut: bool,
}

impl MappedEnd {
    /// Of a file that may have reserved space behind the log.
    pub(crate) fn of_file(is_longer: bool) -> MappedEnd {
        let mut end = MappedEnd::default();
        end.is_longer = is_longer;
        end
    }

    /// Copies bytes to the end of the log, one part after the other. False if that is not in memory: then a system call writes them.
    #[inline]
    pub(crate) fn write<'a>(
        &mut self,
        parts: impl IntoIterator<Item = &'a [u8]>,
        position: u32,
        length: usize,
    ) -> bool {
        let (mut position, length) = (u64::from(position), length as u64);
        let Some(now) = self.now.as_mut().filter(|now| position + length <= now.end) else {
            return false;
        };
        let age = now.windows.age.load(Ordering::Relaxed);
        if now.age != age {
            now.age = age;
            if !now.can_write(position, length) {
                self.forget();
                return false;
            }
        }
        let is_written = parts.into_iter().all(|part| {
            let at = position;
            position += part.len() as u64;
            now.window.write(part, at)
        });
        if !is_written {
            // A page has faulted, or this thread would not survive that. Neither is likely to be over soon.
            self.forget();
            self.blocking = REFUSED_WRITES;
        }
        is_written
    }

    /// A system call has written `length` bytes, up to `end`. Has a window made, or takes it, if such writes are small.
    pub(crate) fn written(
        &mut self,
        windows: &Arc<Windows>,
        file: &FileRef,
        end: u32,
        length: usize,
        segment_bytes: u32,
    ) {
        if !windows.is_offered.load(Ordering::Relaxed) {
            return;
        }
        if length > SMALL_BYTES {
            self.small = 0;
            return;
        }
        self.small += 1;
        let end = u64::from(end);
        self.turn(end);
        if self.next.is_empty() && self.now.as_ref().is_none_or(|now| now.end <= end) {
            // None covers what comes.
            if self.small < SMALL_WRITES.max(self.blocking) {
                return;
            }
            (self.length, self.ordered_to) = (FIRST_BYTES / GROWTH, end / PAGE_BYTES * PAGE_BYTES);
        }
        self.order(windows, file, segment_bytes);
    }

    /// Takes the window that `end` lies in, if it is made.
    fn turn(&mut self, end: u64) {
        while let Some(slot) = self.next.pop_front_if(|next| next.is_made.load(Ordering::Acquire)) {
            match std::mem::replace(&mut *slot.made(), MapResult::Cancelled) {
                MapResult::Here(Ok(held)) if end < held.end => {
                    self.blocking = 0;
                    self.used = self.now.replace(held);
                    return;
                }
                MapResult::Here(Err(error)) => {
                    tracing::debug!(%error, "cannot map the end of a segment");
                    self.forget();
                    self.blocking = REFUSED_WRITES;
                }
                // It came too late: system calls have passed it.
                _ => {}
            }
        }
    }

    /// Has the next windows made: more of them ahead where they are used up fast.
    fn order(&mut self, windows: &Arc<Windows>, file: &FileRef, segment_bytes: u32) {
        // The segment ends there, so the file does too.
        let last = u64::from(segment_bytes) / PAGE_BYTES * PAGE_BYTES;
        let ahead = if self.length < LARGEST_BYTES { 1 } else { AHEAD };
        while self.next.len() < ahead && self.ordered_to < last {
            // Where many logs want windows, each gets small ones.
            let length = (self.length * GROWTH).min(windows.fair_bytes());
            self.length = length.min(last - self.ordered_to);
            let (start, used) = (self.ordered_to, self.used.take());
            let Some(slot) = windows.order(file, start, self.length, used) else {
                // The one that it has goes on.
                (self.small, self.blocking) = (0, REFUSED_WRITES);
                return;
            };
            self.next.push_back(slot);
            self.ordered_to = start + self.length;
            self.is_longer = true;
        }
    }

    /// Drops the windows and the orders of more: the file grows no longer. True if it may be longer than the log.
    pub(crate) fn forget(&mut self) -> bool {
        for next in self.next.drain(..) {
            *next.made() = MapResult::Cancelled;
        }
        (self.now, self.used, self.small) = (None, None, 0);
        self.is_longer
    }

    /// True if the end of the file is in memory.
    pub(crate) fn is_mapped(&self) -> bool {
        self.now.is_some()
    }

    /// The file may have reserved space behind the log from now on.
    pub(crate) fn is_grown(&mut self) {
        self.is_longer = true;
    }

    /// The file ends where the log does now.
    pub(crate) fn is_cut(&mut self) {
        (self.is_longer, self.was_cut) = (false, true);
    }

    /// True if reserved space was cut off, which a power cut may bring back.
    pub(crate) fn was_cut(&self) -> bool {
        self.was_cut
    }

    /// True if it was not written to for a while, or if its first window has waited as long for a write.
    pub(crate) fn is_idle(&self) -> bool {
        match (&self.now, self.next.front()) {
            (Some(now), _) => now.is_idle(),
            (None, Some(first)) if first.is_made.load(Ordering::Acquire) => {
                matches!(&*first.made(), MapResult::Here(Ok(held)) if held.is_idle())
            }
            (None, _) => false,
        }
    }
}

impl Drop for MappedEnd {
    fn drop(&mut self) {
        self.forget();
    }
}

/// A window that was not written to for so many ages is given back.
const IDLE_AGES: u32 = 20;

#[cfg(all(test, not(loom), not(miri)))]
mod tests {
    use super::*;
    use crate::io::{BackendChoice, OpenMode, SystemClock};

    #[test]
    fn a_window_that_no_append_came_for_becomes_idle() {
        let dir = tempfile::tempdir().unwrap();
        let disk = crate::io::open(dir.path(), BackendChoice::Plain).unwrap();
        if let Err(reason) = disk.offers_windows() {
            return crate::skip::skipped(&reason);
        }
        let clock: Arc<dyn Clock> = Arc::new(SystemClock::new());
        let windows = Windows::new(disk.as_ref(), &clock, false);
        let file = disk.open(&dir.path().join("log"), OpenMode::CreateNew).unwrap();
        let mut end = MappedEnd::default();
        for written in 1..=SMALL_WRITES {
            end.written(&windows, &file, written, 1, 1 << 20);
        }
        assert_eq!(windows.count.load(Ordering::Relaxed), 1);
        assert!(!end.is_mapped() && !end.is_idle());
        windows.age.fetch_add(IDLE_AGES, Ordering::Relaxed);
        assert!(end.is_idle());
    }
}
