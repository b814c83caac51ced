//! A shard's mailbox: a bounded, lock-free queue with many senders and one receiver.
//!
//! No wake-up is lost. The receiver announces that it will sleep, and *then* checks the queue once more. A sender queues its value, and
//! *then* checks whether the receiver sleeps. With a full fence between the two steps on both sides, at least one of them sees the other.
//!
//! A value that nobody will take is dropped, which answers whoever waits for it: the receiver empties the queue when it
//! goes, and a sender that comes later does so itself.

#![forbid(unsafe_code)]

use crate::sync::{AtomicBool, AtomicU64, Ordering, fence};
#[cfg(not(loom))]
use crossbeam_queue::ArrayQueue as Queue;
#[cfg(loom)]
use model::Queue;
use std::sync::Arc;

/// Why a value could not be queued; it comes back.
pub(crate) struct Full<T>(pub(crate) T);

struct Shared<T> {
    queue: Queue<T>,
    sleeping: AtomicBool,
    /// A value of less weight does not wake the receiver.
    weight_min: AtomicU64,
    /// The receiver is gone.
    closed: AtomicBool,
}

impl<T> Shared<T> {
    fn empty(&self) {
        while let Some(value) = self.queue.pop() {
            drop(value);
        }
    }
}

/// The filling side; any number of clones.
pub(crate) struct Sender<T> {
    shared: Arc<Shared<T>>,
}

impl<T> Clone for Sender<T> {
    fn clone(&self) -> Sender<T> {
        Sender { shared: Arc::clone(&self.shared) }
    }
}

/// The emptying side; one.
pub(crate) struct Receiver<T> {
    shared: Arc<Shared<T>>,
}

impl<T> Drop for Receiver<T> {
    fn drop(&mut self) {
        self.shared.closed.store(true, Ordering::Relaxed);
        fence(Ordering::SeqCst);
        self.shared.empty();
    }
}

/// A mailbox of `capacity` values.
pub(crate) fn mailbox<T: Send>(capacity: usize) -> (Sender<T>, Receiver<T>) {
    let (sleeping, closed) = (AtomicBool::new(false), AtomicBool::new(false));
    let shared = Arc::new(Shared {
        queue: Queue::new(capacity),
        sleeping,
        weight_min: AtomicU64::new(0),
        closed,
    });
    (Sender { shared: Arc::clone(&shared) }, Receiver { shared })
}

impl<T: Send> Sender<T> {
    /// Queues a value. True if the receiver sleeps and must be woken.
    pub(crate) fn send(&self, value: T) -> Result<bool, Full<T>> {
        self.send_weighing(value, u64::MAX)
    }

    /// As [`Sender::send`], for a value that can wait until the receiver wakes anyway ([`Receiver::ignore_below`]).
    pub(crate) fn send_weighing(&self, value: T, weight: u64) -> Result<bool, Full<T>> {
        self.shared.queue.push(value).map_err(Full)?;
        let must_wake = self.must_wake(weight, true);
        if self.shared.closed.load(Ordering::Relaxed) {
            self.shared.empty();
        }
        Ok(must_wake)
    }

    /// Whether the receiver sleeps, to be asked after a value was queued. `fenced` is false only in the test that
    /// shows what the fence is for.
    #[inline]
    fn must_wake(&self, weight: u64, fenced: bool) -> bool {
        if fenced {
            fence(Ordering::SeqCst);
        }
        let sleeping = &self.shared.sleeping;
        sleeping.load(Ordering::Relaxed)
            && weight >= self.shared.weight_min.load(Ordering::Relaxed)
            && sleeping.swap(false, Ordering::AcqRel)
    }

    /// Suppresses wake-ups, because this thread will run the receiver for what it sends now. A receiver that goes to sleep meanwhile
    /// enables them again.
    pub(crate) fn suppress_wakeup(&self) {
        self.shared.sleeping.store(false, Ordering::Relaxed);
    }

    /// Values it holds at most.
    pub(crate) fn capacity(&self) -> usize {
        self.shared.queue.capacity()
    }
}

impl<T: Send> Receiver<T> {
    /// Takes the oldest value.
    pub(crate) fn take(&mut self) -> Option<T> {
        self.shared.queue.pop()
    }

    /// True if nothing was sent that is not taken. A value that a sender is about to queue counts as sent: others may
    /// wait behind it.
    pub(crate) fn is_empty(&self) -> bool {
        self.shared.queue.is_empty()
    }

    /// Values of less weight do not end the next sleep, which something else is sure to end. It is called before
    /// [`Receiver::prepare_sleep`], whose fence it shares.
    pub(crate) fn ignore_below(&self, weight: u64) {
        self.shared.weight_min.store(weight, Ordering::Relaxed);
    }

    /// Says that the receiver will sleep. False if a value came in meanwhile: then do not.
    pub(crate) fn prepare_sleep(&self) -> bool {
        // A sender that is told to wake the receiver sees what it did before, such as where it sleeps.
        self.shared.sleeping.store(true, Ordering::Release);
        fence(Ordering::SeqCst);
        let is_empty = self.is_empty();
        if !is_empty {
            self.awake();
        }
        is_empty
    }

    /// Says that the receiver is awake, so that nobody pays for waking it.
    pub(crate) fn awake(&self) {
        self.shared.sleeping.store(false, Ordering::Relaxed);
    }

    /// Bytes of memory of its places.
    pub(super) fn memory_bytes(&self) -> u64 {
        (self.shared.queue.capacity() * (size_of::<T>() + size_of::<usize>())) as u64
    }
}

#[cfg(all(test, not(loom)))]
mod tests {
    use super::*;

    #[test]
    fn values_come_out_in_order_and_a_full_mailbox_gives_them_back() {
        let (sender, mut receiver) = mailbox::<u32>(4);
        for round in 0..10 {
            for i in 0..4 {
                assert!(!sender.send(round * 4 + i).ok().unwrap());
            }
            assert_eq!(sender.send(99).err().unwrap().0, 99);
            assert!(!receiver.is_empty());
            for i in 0..4 {
                assert_eq!(receiver.take(), Some(round * 4 + i));
            }
            assert_eq!(receiver.take(), None);
            assert!(receiver.is_empty());
        }
    }

    #[test]
    fn what_nobody_will_take_is_dropped_whenever_it_was_sent() {
        let (sender, receiver) = mailbox::<Arc<()>>(4);
        let value = Arc::new(());
        assert!(sender.send(Arc::clone(&value)).is_ok());
        assert_eq!(Arc::strong_count(&value), 2);
        drop(receiver);
        assert!(sender.send(Arc::clone(&value)).is_ok());
        assert_eq!(Arc::strong_count(&value), 1);
    }

    #[test]
    fn many_threads_lose_no_value_and_a_sleeper_is_woken() {
        const THREADS: u64 = 4;
        const EACH: u64 = 20_000;
        let (sender, mut receiver) = mailbox::<u64>(64);
        let sleeper = std::thread::current();
        let handles: Vec<_> = (0..THREADS)
            .map(|thread| {
                let (sender, sleeper) = (sender.clone(), sleeper.clone());
                std::thread::spawn(move || {
                    for i in 0..EACH {
                        let mut value = thread * EACH + i;
                        loop {
                            match sender.send(value) {
                                Ok(wake) => {
                                    if wake {
                                        sleeper.unpark();
                                    }
                                    break;
                                }
                                Err(Full(back)) => value = back,
                            }
                            std::thread::yield_now();
                        }
                    }
                })
            })
            .collect();
        let mut last = [None::<u64>; THREADS as usize];
        let mut count = 0;
        while count < THREADS * EACH {
            match receiver.take() {
                Some(value) => {
                    let from = &mut last[usize::try_from(value / EACH).unwrap()];
                    assert!(from.is_none_or(|before| before < value), "order within a thread");
                    *from = Some(value);
                    count += 1;
                }
                None if receiver.prepare_sleep() => std::thread::park(),
                None => {}
            }
        }
        for handle in handles {
            handle.join().unwrap();
        }
    }
}

/// Stands for the queue where loom explores the rule beside it. Like the real one it tells by an atomic alone whether it
/// is empty: a lock there would order the two sides, and hide that the fence is missing.
#[cfg(loom)]
mod model {
    use crate::sync::{AtomicUsize, Mutex, Ordering};
    use std::collections::VecDeque;

    pub(super) struct Queue<T> {
        values: Mutex<VecDeque<T>>,
        count: AtomicUsize,
        capacity: usize,
    }

    impl<T> Queue<T> {
        pub(super) fn new(capacity: usize) -> Queue<T> {
            let (values, count) = (Mutex::new(VecDeque::new()), AtomicUsize::new(0));
            Queue { values, count, capacity }
        }

        pub(super) fn capacity(&self) -> usize {
            self.capacity
        }

        pub(super) fn push(&self, value: T) -> Result<(), T> {
            let mut values = self.values.lock();
            if values.len() == self.capacity {
                return Err(value);
            }
            values.push_back(value);
            drop(values);
            self.count.fetch_add(1, Ordering::Release);
            Ok(())
        }

        pub(super) fn pop(&self) -> Option<T> {
            if self.is_empty() {
                return None;
            }
            self.count.fetch_sub(1, Ordering::Relaxed);
            self.values.lock().pop_front()
        }

        pub(super) fn is_empty(&self) -> bool {
            self.count.load(Ordering::Relaxed) == 0
        }
    }
}

#[cfg(all(test, loom))]
mod loom_tests {
    use super::*;

    /// A sender that does not wake and a receiver that sleeps over its value cannot both be.
    fn no_wake_up_is_lost(fenced: bool) {
        loom::model(move || {
            let (sender, mut receiver) = mailbox::<u64>(2);
            // An earlier sleep has ignored such a value.
            receiver.ignore_below(1);
            let woken = Arc::new(AtomicU64::new(0));
            let sees = Arc::clone(&woken);
            let thread = loom::thread::spawn(move || {
                assert!(sender.shared.queue.push(7).is_ok());
                if sender.must_wake(0, fenced) {
                    sees.store(1, Ordering::SeqCst);
                }
            });
            receiver.ignore_below(0);
            let sleeps = receiver.take().is_none() && receiver.prepare_sleep();
            thread.join().unwrap();
            if sleeps {
                assert_eq!(woken.load(Ordering::SeqCst), 1, "the receiver sleeps over a value");
            }
        });
    }

    #[test]
    fn loom_mailbox_loses_no_wake_up() {
        no_wake_up_is_lost(true);
    }

    #[test]
    #[should_panic(expected = "sleeps over a value")]
    fn loom_mailbox_twin_without_the_fence_is_caught() {
        no_wake_up_is_lost(false);
    }
}
