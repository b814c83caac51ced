//! Collects several results for one response, such as those of several partitions (Kafka: `FutureUtils.combineFutures`).

#![forbid(unsafe_code)]

use crate::sync::Mutex;
use std::sync::Arc;

/// Takes the result for one item.
pub(crate) struct Slot<T> {
    all: Arc<Mutex<Gathering<T>>>,
    index: usize,
}

struct Gathering<T> {
    results: Vec<Option<T>>,
    left: usize,
    done: Option<Box<dyn FnOnce(Vec<T>) + Send>>,
}

/// Pairs each item with a slot. When all slots are set, `done` gets the results in the order of the items: at once if there are none.
pub(crate) fn gather<I, T>(
    items: impl IntoIterator<Item = I>,
    done: impl FnOnce(Vec<T>) + Send + 'static,
) -> Vec<(I, Slot<T>)> {
    let items = Vec::from_iter(items);
    if items.is_empty() {
        done(Vec::new());
        return Vec::new();
    }
    let (results, left) = (items.iter().map(|_| None).collect(), items.len());
    let all = Arc::new(Mutex::new(Gathering { results, left, done: Some(Box::new(done)) }));
    items.into_iter().zip((0..).map(|index| Slot { all: Arc::clone(&all), index })).collect()
}

impl<T> Slot<T> {
    pub(crate) fn set(self, result: T) {
        let mut all = self.all.lock();
        if let Some(empty) = all.results.get_mut(self.index) {
            *empty = Some(result);
        }
        all.left -= 1;
        if all.left == 0 {
            let (results, done) = (std::mem::take(&mut all.results), all.done.take());
            drop(all);
            if let Some(done) = done {
                done(results.into_iter().flatten().collect());
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::mpsc::channel;

    #[test]
    fn results_come_in_the_order_of_their_items_when_the_last_is_there() {
        let (sender, done) = channel();
        let mut slots = gather(["a", "b"], move |results| sender.send(results).unwrap());
        while let Some((item, slot)) = slots.pop() {
            assert!(done.try_recv().is_err());
            slot.set(item);
        }
        assert_eq!(done.try_recv().unwrap(), ["a", "b"]);
        let (sender, done) = channel::<Vec<i32>>();
        gather([0; 0], move |results| sender.send(results).unwrap());
        assert!(done.try_recv().unwrap().is_empty());
    }
}
