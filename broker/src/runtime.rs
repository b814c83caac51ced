//! Time, threads, sockets, small files and random ids: what the broker takes from the system, behind one trait (Kafka: `Time`, `Scheduler`
//! and `KafkaClient`). A simulation puts its own [`Runtime`] in, so that a seed replays a run. `broker/clippy.toml` forbids the real ones elsewhere.

#![forbid(unsafe_code)]
#![allow(clippy::disallowed_methods, reason = "this is the one place that may use them")]

mod system;

pub(crate) use system::System;

use loglane::Uuid;
use std::io::{self, Read, Write};
use std::path::Path;
use std::time::{Duration, Instant};

/// Returns an error when a thread is to wait no longer.
pub(crate) type Interrupt<'a> = &'a dyn Fn() -> io::Result<()>;

/// A call that waits for a [`Socket`] gives up after this time, so that its thread can check its [`Interrupt`].
pub(crate) const SOCKET_TIMEOUT: Duration = Duration::from_millis(100);

/// The system that a broker runs on.
pub(crate) trait Runtime {
    /// The monotonic clock.
    fn now(&self) -> Instant;

    /// A random UUID.
    fn random_id(&self) -> Uuid;

    /// Starts a thread.
    fn spawn(&self, name: &str, run: Box<dyn FnOnce() + Send>) -> io::Result<JoinHandle>;

    /// Connects to another node. `attempt` gives the limit for each of its addresses.
    fn connect<'a>(
        &self,
        host: &str,
        port: u16,
        attempt: &dyn Fn() -> Box<dyn Fn() -> io::Result<()> + 'a>,
    ) -> io::Result<Box<dyn Socket>>;

    /// The files of the data directory that are not the engine's.
    fn files(&self) -> &dyn Files;

    /// Who decides which thread runs, if the kernel does not.
    fn scheduler(&self) -> Option<&dyn Scheduler> {
        None
    }
}

/// A connection to another node.
pub(crate) trait Socket: Read + Write + Send {}

/// A thread that was started.
pub(crate) trait Thread: Send + Sync {
    /// Waits for its end, unless it is the calling thread.
    fn join(self: Box<Self>);

    fn is_finished(&self) -> bool;
}

pub(crate) type JoinHandle = Box<dyn Thread>;

/// Small files. Each change is durable when its call returns, except for that of [`Files::remove_dir_all`].
pub(crate) trait Files {
    fn read(&self, path: &Path) -> io::Result<Vec<u8>>;

    /// Writes a file whole or not at all. `mode` says who may read a new file.
    fn replace(&self, path: &Path, bytes: &[u8], mode: u32) -> io::Result<()>;

    fn exists(&self, path: &Path) -> io::Result<bool>;

    /// Makes an empty file unless there is one, or removes it if there is one.
    fn set_marker(&self, path: &Path, is_set: bool) -> io::Result<()>;

    fn remove_dir_all(&self, path: &Path) -> io::Result<()>;
}

/// Runs threads one at a time. The locks of [`crate::sync`] tell it what they do.
pub(crate) trait Scheduler {
    /// The thread is about to take a lock, so this is a good moment to run another one.
    fn before_lock(&self);

    /// The thread has one lock more, or one less.
    fn count_lock(&self, change: i32);

    /// Runs other threads until somebody notifies `key`, or until the timeout. True if it has timed out.
    fn wait(&self, key: usize, timeout: Option<Duration>) -> bool;

    /// Wakes the threads that wait for `key`.
    fn notify(&self, key: usize);
}

/// Calls the runtime of this thread.
#[cfg(not(test))]
#[inline]
pub(crate) fn with<T>(call: impl FnOnce(&dyn Runtime) -> T) -> T {
    call(&System)
}

#[cfg(test)]
thread_local! {
    /// The runtime of the simulated process that runs on this thread now.
    pub(crate) static SIMULATED: std::cell::RefCell<Option<std::rc::Rc<dyn Runtime>>> = const { std::cell::RefCell::new(None) };
}

#[cfg(test)]
pub(crate) fn with<T>(call: impl FnOnce(&dyn Runtime) -> T) -> T {
    match SIMULATED.try_with(|runtime| runtime.borrow().clone()) {
        Ok(Some(runtime)) => call(&*runtime),
        _ => call(&System),
    }
}

pub(crate) fn now() -> Instant {
    with(|runtime| runtime.now())
}

/// The time that has passed since a moment.
pub(crate) fn since(moment: Instant) -> Duration {
    now().saturating_duration_since(moment)
}

pub(crate) fn random_id() -> Uuid {
    with(|runtime| runtime.random_id())
}

pub(crate) fn spawn(name: &str, run: impl FnOnce() + Send + 'static) -> io::Result<JoinHandle> {
    with(|runtime| runtime.spawn(name, Box::new(run)))
}

pub(crate) fn files<T>(call: impl FnOnce(&dyn Files) -> T) -> T {
    with(|runtime| call(runtime.files()))
}
