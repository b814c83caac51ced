//! A channel like that of the standard library, on the broker's own locks, so that a simulation knows who waits for it.

#![forbid(unsafe_code)]

use super::{Condvar, Mutex};
use crate::runtime;
use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::mpsc::{RecvTimeoutError, SendError};
use std::time::{Duration, Instant};

struct Channel<T> {
    queue: Mutex<Queue<T>>,
    changed: Condvar,
}

struct Queue<T> {
    /// `None` when the receiver is gone.
    messages: Option<VecDeque<T>>,
    senders: usize,
}

pub(crate) struct Sender<T>(Arc<Channel<T>>);
pub(crate) struct Receiver<T>(Arc<Channel<T>>);

pub(crate) fn channel<T>() -> (Sender<T>, Receiver<T>) {
    let queue = Mutex::new(Queue { messages: Some(VecDeque::new()), senders: 1 });
    let channel = Arc::new(Channel { queue, changed: Condvar::default() });
    (Sender(Arc::clone(&channel)), Receiver(channel))
}

impl<T> Sender<T> {
    pub(crate) fn send(&self, message: T) -> Result<(), SendError<T>> {
        match &mut self.0.queue.lock().messages {
            Some(messages) => messages.push_back(message),
            None => return Err(SendError(message)),
        }
        self.0.changed.notify_one();
        Ok(())
    }
}

impl<T> Clone for Sender<T> {
    fn clone(&self) -> Sender<T> {
        self.0.queue.lock().senders += 1;
        Sender(Arc::clone(&self.0))
    }
}

impl<T> Drop for Sender<T> {
    fn drop(&mut self) {
        self.0.queue.lock().senders -= 1;
        self.0.changed.notify_one();
    }
}

impl<T> Receiver<T> {
    #[cfg(test)]
    pub(crate) fn recv(&self) -> Result<T, std::sync::mpsc::RecvError> {
        self.recv_until(None).map_err(|_| std::sync::mpsc::RecvError)
    }

    pub(crate) fn recv_timeout(&self, timeout: Duration) -> Result<T, RecvTimeoutError> {
        self.recv_until(runtime::now().checked_add(timeout))
    }

    /// The messages that are there now.
    pub(crate) fn try_iter(&self) -> impl Iterator<Item = T> + use<T> {
        self.0.queue.lock().messages.as_mut().map(std::mem::take).into_iter().flatten()
    }

    fn recv_until(&self, deadline: Option<Instant>) -> Result<T, RecvTimeoutError> {
        let mut queue = self.0.queue.lock();
        loop {
            if let Some(message) = queue.messages.as_mut().and_then(VecDeque::pop_front) {
                return Ok(message);
            }
            let left = deadline.map(|deadline| deadline.saturating_duration_since(runtime::now()));
            if queue.senders == 0 {
                return Err(RecvTimeoutError::Disconnected);
            } else if left == Some(Duration::ZERO) {
                return Err(RecvTimeoutError::Timeout);
            }
            queue = self.0.changed.wait_for(queue, left).0;
        }
    }
}

impl<T> Drop for Receiver<T> {
    fn drop(&mut self) {
        // What is dropped may send something itself.
        let left = self.0.queue.lock().messages.take();
        drop(left);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_come_in_order_until_one_side_is_gone() {
        let (sender, receiver) = channel();
        assert_eq!(receiver.recv_timeout(Duration::from_millis(1)), Err(RecvTimeoutError::Timeout));
        let other = sender.clone();
        let thread = std::thread::spawn(move || (0..100).try_for_each(|n| other.send(n)));
        drop(sender);
        assert!(std::iter::from_fn(|| receiver.recv().ok()).eq(0..100));
        thread.join().unwrap().unwrap();

        let (sender, receiver) = channel();
        let message = Arc::new(());
        sender.send(Arc::clone(&message)).unwrap();
        drop(receiver);
        assert_eq!(Arc::strong_count(&message), 1, "a request that nobody takes has to end");
        assert!(sender.send(message).is_err());
    }
}
