//! Threads that serve the few connections of a listener beside the event loops: those of the monitor, and of the program's commands.

#![forbid(unsafe_code)]

use crate::runtime::JoinHandle;
use crate::threads::Threads;
use rustix::event::{EventfdFlags, PollFd, PollFlags, Timespec, eventfd, poll};
use std::io::{self, ErrorKind};
use std::os::fd::{AsFd, OwnedFd};
use std::sync::Arc;
use std::time::Duration;

/// Serves until it is dropped.
pub(crate) struct Service {
    /// Readable when the threads are to end.
    end: Arc<OwnedFd>,
    threads: Vec<JoinHandle>,
}

impl Service {
    /// Each thread calls `accept` when a client may be waiting at a non-blocking listener, and after `interval` at the latest.
    pub(crate) fn start<L: AsFd + Send + Sync + 'static>(
        (threads, name, count): (&Threads, &'static str, usize),
        listener: L,
        interval: Option<Duration>,
        accept: impl Fn(&L) -> io::Result<()> + Send + Sync + 'static,
    ) -> io::Result<Service> {
        let end = Arc::new(eventfd(0, EventfdFlags::CLOEXEC | EventfdFlags::NONBLOCK)?);
        let shared = Arc::new((listener, Arc::clone(&end), accept));
        let timeout = interval.and_then(|interval| Timespec::try_from(interval).ok());
        let mut service = Service { end, threads: Vec::new() };
        for shared in std::iter::repeat_n(shared, count) {
            service.threads.push(threads.start(name, move || {
                let (listener, end, accept) = &*shared;
                loop {
                    let mut fds = [PollFd::new(end, PollFlags::IN), PollFd::new(listener, PollFlags::IN)];
                    let polled = poll(&mut fds, timeout.as_ref()).map_err(io::Error::from);
                    if !fds[0].revents().is_empty() {
                        return;
                    }
                    if let Err(error) = polled.and_then(|_| accept(listener))
                        && !matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::Interrupted)
                    {
                        tracing::warn!(%error, thread = name, "cannot accept a connection; retrying");
                        std::thread::sleep(Duration::from_millis(100));
                    }
                }
            })?);
        }
        Ok(service)
    }
}

impl Drop for Service {
    fn drop(&mut self) {
        // It is written to once, so it has room.
        let _ = rustix::io::write(&*self.end, &1_u64.to_ne_bytes());
        self.threads.drain(..).for_each(|thread| thread.join());
    }
}
