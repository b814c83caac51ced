//! Calls into the host's code from threads that do the engine's work.
//!
//! A host's callback often runs on a shard's thread, or on a caller's thread that runs a shard. If a
//! panic left it there, the shard would end with it. If it waited for its engine, the engine would wait
//! for itself. So every call into the host's code goes through [`EngineId::run`], which catches a panic
//! and reports it as an event, and every call that waits for the engine asks [`EngineId::check`] first.
//! Code that the host's own call runs, and that the engine may wait for, goes through [`EngineId::within`].

#![forbid(unsafe_code)]

use crate::error::{Error, Result};
use crate::events::{EventKind, Events};
use crate::io::{is_this_process, this_process};
use crate::sync::Mutex;
use std::any::Any;
use std::cell::RefCell;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Weak};

thread_local! {
    /// The engines whose callbacks this thread is in, the innermost last.
    static WITHIN: RefCell<Vec<EngineId>> = const { RefCell::new(Vec::new()) };
}

/// The event ring of each open engine. It is read only after a panic, so that a pending reply can carry a number instead of a reference
/// count that all threads would contend for.
static OPEN: Mutex<Vec<(EngineId, Weak<Events>)>> = Mutex::new(Vec::new());

/// One open engine, and in the upper half of the number the process that opened it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct EngineId(u64);

impl EngineId {
    /// A number for an engine that is being opened, and whose events these are.
    pub(crate) fn new(events: &Arc<Events>) -> EngineId {
        static NEXT: AtomicU32 = AtomicU32::new(1);
        let number = NEXT.fetch_add(1, Ordering::Relaxed);
        let id = EngineId(u64::from(this_process()) << 32 | u64::from(number));
        let mut open = OPEN.lock();
        open.retain(|(_, events)| events.strong_count() > 0);
        open.push((id, Arc::downgrade(events)));
        id
    }

    /// Runs a piece of the host's code, and names it in the event that a panic becomes. True if it
    /// returned.
    pub(crate) fn run(self, what: &str, call: impl FnOnce()) -> bool {
        let result = catch_unwind(AssertUnwindSafe(|| self.within(call)));
        let Err(panic) = result else { return true };
        self.tell(&format!("{what} panicked: {}", message(panic.as_ref())));
        // The panic's own value is the host's too, and may panic when it is dropped.
        if let Err(again) = catch_unwind(AssertUnwindSafe(|| drop(panic))) {
            std::mem::forget(again);
        }
        false
    }

    /// Runs a piece of the host's code for which the engine may have to wait. Its panic goes to the caller.
    pub(crate) fn within<T>(self, call: impl FnOnce() -> T) -> T {
        struct Leave;
        impl Drop for Leave {
            fn drop(&mut self) {
                let _ = WITHIN.try_with(|within| within.borrow_mut().pop());
            }
        }
        let _ = WITHIN.try_with(|within| within.borrow_mut().push(self));
        let _leave = Leave;
        call()
    }

    /// Reports what a callback did.
    pub(crate) fn tell(self, text: &str) {
        tracing::error!("{text}");
        let open = OPEN.lock();
        let events =
            open.iter().find(|(id, _)| *id == self).and_then(|(_, events)| events.upgrade());
        drop(open);
        if let Some(events) = events {
            events.note(EventKind::CallbackPanicked, text);
        }
    }

    /// An error in a fork of the process that opened the engine: its threads are not here, and its files are the parent's.
    #[inline]
    pub(crate) fn check_process(self) -> Result<()> {
        if self.is_forked() { Err(Error::Forked) } else { Ok(()) }
    }

    /// True in a fork of the process that opened the engine.
    #[inline]
    pub(crate) fn is_forked(self) -> bool {
        !is_this_process((self.0 >> 32) as u32)
    }

    /// An error if this thread is in a callback of the engine, or in a forked process. `what` would wait for the engine.
    pub(crate) fn check(self, what: &'static str) -> Result<()> {
        self.check_process()?;
        if self.is_within() { Err(Error::InCallback { what }) } else { Ok(()) }
    }

    /// True if this thread is in a callback of the engine.
    pub(crate) fn is_within(self) -> bool {
        WITHIN.try_with(|within| within.borrow().contains(&self)).unwrap_or(false)
    }
}

/// True if this thread is in a callback of any engine.
#[cfg(feature = "fault-injection")]
pub(crate) fn is_within_any() -> bool {
    WITHIN.with_borrow(|within| !within.is_empty())
}

/// What a panic says.
fn message(panic: &(dyn Any + Send)) -> &str {
    match panic.downcast_ref::<&str>() {
        Some(text) => text,
        None => panic.downcast_ref::<String>().map_or("it gave no reason", String::as_str),
    }
}

#[cfg(all(test, not(loom)))]
mod tests {
    use super::*;
    use crate::io::SystemClock;

    #[test]
    fn a_panic_is_an_event_of_its_engine_and_the_thread_is_in_no_callback_after_it() {
        let events = || Arc::new(Events::new(Arc::new(SystemClock::new())));
        let (ours, theirs) = (events(), events());
        let (id, other) = (EngineId::new(&ours), EngineId::new(&theirs));
        let mut seen = None;
        assert!(!id.run("a test", || {
            seen = Some((id.check("it").is_err(), other.check("it").is_ok()));
            other.run("another", || assert!(id.is_within() && other.is_within()));
            panic!("planned {}", 1);
        }));
        assert_eq!(seen, Some((true, true)));
        assert!(!id.is_within() && !other.is_within());
        let noted = ours.read(0).events;
        assert_eq!(noted.len(), 1);
        assert_eq!(noted[0].kind, EventKind::CallbackPanicked);
        assert_eq!(noted[0].text, "a test panicked: planned 1");
        assert_eq!(theirs.read(0).next, 0);
    }
}
