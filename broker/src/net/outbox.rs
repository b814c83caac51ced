//! The queue of messages from other threads to an event loop. They wake the loop only if it sleeps. In Kafka this is the response queue of
//! a `Processor`.

#![forbid(unsafe_code)]

use super::connection_quotas::ConnectionPermit;
use super::traffic::Traffic;
use super::{Response, ResponseMemory};
use crate::endpoint::Endpoint;
use crate::sync::{Mutex, MutexGuard};
use rustix::event::{EventfdFlags, eventfd};
use std::any::Any;
use std::net::TcpStream;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// One thing for an event loop to do.
pub(crate) enum Mail {
    /// The answer to a request; `None` if the client expects none.
    Response { connection: u64, sequence: u64, response: Option<Response> },
    /// Ends a connection, since one of its requests cannot be answered.
    HangUp { connection: u64 },
    /// Throttles a client that has exceeded its quota: its next requests wait for this time.
    Pause { connection: u64, time: Duration },
    /// The throttle time is over.
    Resume { connection: u64 },
    /// Work that runs on the loop's thread.
    Task(Box<dyn FnOnce() + Send>),
    /// A client that another loop has accepted, with the listener to which it connected.
    Client(TcpStream, Arc<Endpoint>, ConnectionPermit),
    /// A connection that moves here from another loop. Only the loops know its type.
    Moved(Box<dyn Any + Send>),
    /// Clients can be accepted again.
    Accept,
}

/// The way to an event loop from any thread.
pub(crate) struct Outbox {
    /// `None` when the loop has ended.
    mail: Mutex<Option<Vec<Mail>>>,
    /// The loop sleeps, or is about to.
    sleeps: AtomicBool,
    waker: OwnedFd,
    /// Counts what the loop has done.
    pub(crate) traffic: Traffic,
    /// The answers of all loops that clients have not read yet.
    pub(super) response_memory: Arc<ResponseMemory>,
}

impl Outbox {
    pub(crate) fn new(response_memory: &Arc<ResponseMemory>) -> std::io::Result<Outbox> {
        let waker = eventfd(0, EventfdFlags::CLOEXEC | EventfdFlags::NONBLOCK)?;
        let (mail, sleeps) = (Mutex::new(Some(Vec::new())), AtomicBool::new(false));
        let (traffic, response_memory) = (Traffic::default(), Arc::clone(response_memory));
        Ok(Outbox { mail, sleeps, waker, traffic, response_memory })
    }

    /// Sends a message to the loop. After the loop has ended this drops the message, such as the socket of a client that nobody will serve.
    pub(crate) fn post(&self, mail: Mail) {
        let mut all = self.lock();
        let Some(open) = all.as_mut() else {
            // What is dropped may post something itself.
            drop(all);
            return drop(mail);
        };
        open.push(mail);
        drop(all);
        self.wake();
    }

    /// The loop has ended.
    pub(super) fn close(&self) {
        let left = self.lock().take();
        drop(left);
    }

    fn lock(&self) -> MutexGuard<'_, Option<Vec<Mail>>> {
        self.mail.lock()
    }

    /// Wakes the event loop.
    pub(crate) fn wake(&self) {
        if self.sleeps.swap(false, Ordering::SeqCst) {
            // This fails only if the loop was woken 2^64 times without reading the descriptor.
            let _ = rustix::io::write(&self.waker, &1_u64.to_ne_bytes());
        }
    }

    /// Runs a task on the loop's thread.
    pub(crate) fn run(&self, task: impl FnOnce() + Send + 'static) {
        self.post(Mail::Task(Box::new(task)));
    }

    /// Takes all mail, in order.
    pub(super) fn take(&self, into: &mut Vec<Mail>) {
        if let Some(mail) = self.lock().as_mut() {
            into.append(mail);
        }
    }

    /// Notes that the loop is about to sleep. False if it must not sleep, since there is mail.
    pub(super) fn may_sleep(&self) -> bool {
        // The flag is set before the mail is checked. A thread that posts does both in the opposite order, so one of the two sees the
        // other.
        self.sleeps.store(true, Ordering::SeqCst);
        let is_empty = self.lock().as_ref().is_none_or(Vec::is_empty);
        if !is_empty {
            self.sleeps.store(false, Ordering::SeqCst);
        }
        is_empty
    }

    /// The loop is awake, whatever woke it.
    pub(super) fn is_awake(&self) {
        self.sleeps.store(false, Ordering::SeqCst);
    }

    /// Empties the descriptor after epoll has reported it. A thread that wakes the loop may write long after the loop awoke for another
    /// reason, so the loop must not do this earlier.
    pub(super) fn drain(&self) {
        let _ = rustix::io::read(&self.waker, &mut [0; 8]);
    }

    /// The descriptor that is readable when somebody has woken the loop.
    pub(super) fn fd(&self) -> BorrowedFd<'_> {
        self.waker.as_fd()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rustix::event::{PollFd, PollFlags, Timespec, poll};

    fn is_readable(outbox: &Outbox) -> bool {
        let fd = outbox.fd();
        let now = Timespec { tv_sec: 0, tv_nsec: 0 };
        poll(&mut [PollFd::new(&fd, PollFlags::IN)], Some(&now)).unwrap() > 0
    }

    #[test]
    fn what_comes_for_a_loop_that_has_ended_is_let_go() {
        let outbox = Outbox::new(&ResponseMemory::new(0)).unwrap();
        let (before, let_go) = std::sync::mpsc::channel::<()>();
        let after = before.clone();
        outbox.run(move || drop(before));
        outbox.close();
        outbox.run(move || drop(after));
        assert_eq!(let_go.try_recv(), Err(std::sync::mpsc::TryRecvError::Disconnected));
    }

    #[test]
    fn a_wake_that_is_written_late_wakes_once() {
        let outbox = Outbox::new(&ResponseMemory::new(0)).unwrap();
        assert!(outbox.may_sleep());
        // Whoever wakes has taken the flag, and the loop awakes for another reason before the write.
        assert!(outbox.sleeps.swap(false, Ordering::SeqCst));
        outbox.is_awake();
        rustix::io::write(&outbox.waker, &1_u64.to_ne_bytes()).unwrap();
        assert!(outbox.may_sleep() && is_readable(&outbox));
        outbox.is_awake();
        outbox.drain();
        assert!(outbox.may_sleep() && !is_readable(&outbox));
        outbox.post(Mail::HangUp { connection: 1 });
        assert!(is_readable(&outbox) && !outbox.may_sleep());
    }
}
