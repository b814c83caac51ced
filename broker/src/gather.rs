//! Collects several results for one response, such as those of several partitions.

#![forbid(unsafe_code)]

use crate::sync::Mutex;
use std::sync::Arc;

type Done<T> = Box<dyn FnOnce(Vec<T>) + Send>;

/// Waits for a number of results. Each of them has its place in the answer.
pub(crate) struct Gather<T> {
    state: Mutex<GatherState<T>>,
}

struct GatherState<T> {
    results: Vec<Option<T>>,
    left: usize,
    done: Option<Done<T>>,
}

impl<T: Send + 'static> Gather<T> {
    /// Calls `done` with the results in the order of their places. If `count` is 0, it does so at once.
    pub(crate) fn new(count: usize, done: impl FnOnce(Vec<T>) + Send + 'static) -> Arc<Gather<T>> {
        let results = std::iter::repeat_with(|| None).take(count).collect();
        let state = GatherState { results, left: count, done: Some(Box::new(done)) };
        let gather = Arc::new(Gather { state: Mutex::new(state) });
        gather.finish_if_all();
        gather
    }

    pub(crate) fn set(&self, place: usize, result: T) {
        let mut state = self.state.lock();
        if let Some(empty @ None) = state.results.get_mut(place) {
            *empty = Some(result);
            state.left -= 1;
        }
        drop(state);
        self.finish_if_all();
    }

    fn finish_if_all(&self) {
        let mut state = self.state.lock();
        if state.left > 0 {
            return;
        }
        let results = std::mem::take(&mut state.results).into_iter().flatten().collect();
        let done = state.done.take();
        drop(state);
        if let Some(done) = done {
            done(results);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::mpsc::channel;

    #[test]
    fn results_come_in_the_order_of_their_places_when_the_last_is_there() {
        let (sender, done) = channel();
        let gather = Gather::new(2, move |results| sender.send(results).unwrap());
        gather.set(1, "b");
        gather.set(1, "again");
        assert!(done.try_recv().is_err());
        gather.set(0, "a");
        assert_eq!(done.try_recv().unwrap(), ["a", "b"]);
        let (sender, done) = channel();
        Gather::<i32>::new(0, move |results| sender.send(results).unwrap());
        assert!(done.try_recv().unwrap().is_empty());
    }
}
