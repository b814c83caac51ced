//! The broker's locks and channels. They have no poison: a panic of a thread ends the broker ([`crate::threads`]), and until then the others
//! need what is behind the lock to let go of their clients. In a simulation they wait through its [`Scheduler`].

#![forbid(unsafe_code)]
#![allow(clippy::disallowed_methods, reason = "this is the one place that may use the real locks")]

mod channel;

pub(crate) use channel::{Receiver, Sender, channel};

use crate::runtime::{self, Scheduler};
use std::ops::{Deref, DerefMut};
use std::sync::{self, PoisonError, TryLockError, TryLockResult};
use std::time::Duration;

#[inline]
fn scheduled<T>(call: impl FnOnce(&dyn Scheduler) -> T) -> Option<T> {
    runtime::with(|runtime| runtime.scheduler().map(call))
}

/// Takes a lock by `lock`. In a simulation that would block all threads, so there it tries until the holder has let go.
#[inline]
fn acquire<G>(try_lock: impl Fn() -> TryLockResult<G>, lock: impl FnOnce() -> G) -> Guard<G> {
    let taken = scheduled(|scheduler| {
        scheduler.before_lock();
        let guard = loop {
            match try_lock() {
                Ok(guard) => break guard,
                Err(TryLockError::Poisoned(poisoned)) => break poisoned.into_inner(),
                Err(TryLockError::WouldBlock) => scheduler.wait(0, Some(Duration::from_millis(1))),
            };
        };
        scheduler.count_lock(1);
        guard
    });
    Guard { guard: taken.unwrap_or_else(lock), _counted: Counted }
}

/// A lock that is held.
pub(crate) struct Guard<G> {
    guard: G,
    _counted: Counted,
}

struct Counted;

impl Drop for Counted {
    #[inline]
    fn drop(&mut self) {
        scheduled(|scheduler| scheduler.count_lock(-1));
    }
}

impl<G: Deref> Deref for Guard<G> {
    type Target = G::Target;

    fn deref(&self) -> &G::Target {
        &self.guard
    }
}

impl<G: DerefMut> DerefMut for Guard<G> {
    fn deref_mut(&mut self) -> &mut G::Target {
        &mut self.guard
    }
}

pub(crate) type RwLockReadGuard<'a, T> = Guard<sync::RwLockReadGuard<'a, T>>;
pub(crate) type RwLockWriteGuard<'a, T> = Guard<sync::RwLockWriteGuard<'a, T>>;

/// A [`Mutex`] that is held. It knows the mutex, so that a [`Condvar`] can take it again.
pub(crate) struct MutexGuard<'a, T>(Guard<sync::MutexGuard<'a, T>>, &'a Mutex<T>);

impl<T> Deref for MutexGuard<'_, T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.0
    }
}

impl<T> DerefMut for MutexGuard<'_, T> {
    fn deref_mut(&mut self) -> &mut T {
        &mut self.0
    }
}

/// A lock of one holder.
#[derive(Debug, Default)]
pub(crate) struct Mutex<T>(sync::Mutex<T>);

impl<T> Mutex<T> {
    pub(crate) const fn new(value: T) -> Mutex<T> {
        Mutex(sync::Mutex::new(value))
    }

    /// Waits until the lock is free, and takes it.
    pub(crate) fn lock(&self) -> MutexGuard<'_, T> {
        let lock = || self.0.lock().unwrap_or_else(PoisonError::into_inner);
        MutexGuard(acquire(|| self.0.try_lock(), lock), self)
    }
}

/// A lock of many readers or one writer.
#[derive(Debug, Default)]
pub(crate) struct RwLock<T>(sync::RwLock<T>);

impl<T> RwLock<T> {
    pub(crate) const fn new(value: T) -> RwLock<T> {
        RwLock(sync::RwLock::new(value))
    }

    pub(crate) fn read(&self) -> RwLockReadGuard<'_, T> {
        acquire(|| self.0.try_read(), || self.0.read().unwrap_or_else(PoisonError::into_inner))
    }

    pub(crate) fn write(&self) -> RwLockWriteGuard<'_, T> {
        acquire(|| self.0.try_write(), || self.0.write().unwrap_or_else(PoisonError::into_inner))
    }
}

/// Lets the holder of a [`Mutex`] wait until another thread has changed what is behind it.
#[derive(Debug, Default)]
pub(crate) struct Condvar(sync::Condvar);

impl Condvar {
    pub(crate) fn wait<'a, T>(&self, guard: MutexGuard<'a, T>) -> MutexGuard<'a, T> {
        self.wait_for(guard, None).0
    }

    /// Waits for `timeout` at most. True if all of it has passed.
    pub(crate) fn wait_timeout<'a, T>(
        &self,
        guard: MutexGuard<'a, T>,
        timeout: Duration,
    ) -> (MutexGuard<'a, T>, bool) {
        self.wait_for(guard, Some(timeout))
    }

    fn wait_for<'a, T>(
        &self,
        MutexGuard(held, mutex): MutexGuard<'a, T>,
        timeout: Option<Duration>,
    ) -> (MutexGuard<'a, T>, bool) {
        if scheduled(|_| ()).is_some() {
            drop(held);
            let has_timed_out = scheduled(|scheduler| scheduler.wait(self.key(), timeout));
            return (mutex.lock(), has_timed_out == Some(true));
        }
        let Guard { guard, _counted } = held;
        let (guard, has_timed_out) = match timeout {
            None => (self.0.wait(guard).unwrap_or_else(PoisonError::into_inner), false),
            Some(timeout) => {
                let waited = self.0.wait_timeout(guard, timeout);
                let (guard, result) = waited.unwrap_or_else(PoisonError::into_inner);
                (guard, result.timed_out())
            }
        };
        (MutexGuard(Guard { guard, _counted }, mutex), has_timed_out)
    }

    /// Wakes one waiting thread, or more.
    pub(crate) fn notify_one(&self) {
        scheduled(|scheduler| scheduler.notify(self.key())).unwrap_or_else(|| self.0.notify_one());
    }

    pub(crate) fn notify_all(&self) {
        scheduled(|scheduler| scheduler.notify(self.key())).unwrap_or_else(|| self.0.notify_all());
    }

    fn key(&self) -> usize {
        std::ptr::from_ref(self).addr()
    }
}
