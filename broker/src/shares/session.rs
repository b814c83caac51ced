//! Share sessions: the partitions that a worker reads at this broker. A session belongs to the connection that has opened it. When either ends,
//! the worker's records are released, so others need not wait until its locks are over.

#![forbid(unsafe_code)]

use super::{Key, Queue, Shares};
use crate::collections::HashMap;
use crate::sync::Mutex;
use crate::topics::Topic;
use loglane::Uuid;
use loglane_protocol::ResponseError as Code;
use loglane_protocol::StrBytes;
use std::collections::BTreeSet;
use std::sync::{Arc, Weak};

/// A topic's id, and the number of a partition.
type Place = (Uuid, i32);

/// All sessions, by their groups and workers.
#[derive(Default)]
pub(crate) struct Sessions(Mutex<HashMap<(StrBytes, StrBytes), Weak<Session>>>);

pub(crate) struct Session {
    pub(crate) group: StrBytes,
    pub(crate) worker: StrBytes,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// The epoch of the next request; `None` when the session is closed.
    epoch: Option<i32>,
    wanted: BTreeSet<Place>,
    /// The worker may have locks in all of these, also if it no longer wants their records.
    queues: HashMap<Place, Arc<Queue>>,
    /// The error codes of the partitions in the last response to a fetch.
    told: HashMap<Place, i16>,
}

impl Sessions {
    /// Opens a session. It takes the place of the worker's last one, and keeps its locks.
    pub(crate) fn open(
        &self,
        group: &str,
        worker: &str,
        sessions_max: usize,
    ) -> Result<Arc<Session>, Code> {
        let [group, worker] = [group, worker].map(|text| StrBytes::from_string(text.to_owned()));
        let (key, mut all) = ((group.clone(), worker.clone()), self.0.lock());
        if all.len() >= sessions_max.min(all.capacity()) {
            all.retain(|_, session| session.strong_count() > 0);
        }
        if all.len() >= sessions_max && !all.contains_key(&key) {
            return Err(Code::ShareSessionLimitReached);
        }
        let last = all.get(&key).and_then(Weak::upgrade);
        let queues =
            last.map(|last| std::mem::take(&mut *last.state.lock()).queues).unwrap_or_default();
        let session = Arc::new(Session {
            group,
            worker,
            state: Mutex::new(State { epoch: Some(1), queues, ..State::default() }),
        });
        all.insert(key, Arc::downgrade(&session));
        Ok(session)
    }

    /// Finds the session of a request with this epoch. The epoch −1 is that of its last request.
    pub(crate) fn find(
        &self,
        group: &StrBytes,
        worker: &StrBytes,
        epoch: i32,
    ) -> Result<Arc<Session>, Code> {
        let (key, mut all) = ((group.clone(), worker.clone()), self.0.lock());
        let session = if epoch == -1 { all.remove(&key) } else { all.get(&key).cloned() };
        drop(all);
        let session =
            session.and_then(|session| session.upgrade()).ok_or(Code::ShareSessionNotFound)?;
        match &mut session.state.lock().epoch {
            None => return Err(Code::ShareSessionNotFound),
            Some(next) if *next == epoch || epoch == -1 => *next = next.checked_add(1).unwrap_or(1),
            Some(_) => return Err(Code::InvalidShareSessionEpoch),
        }
        Ok(session)
    }
}

impl Session {
    /// Changes which partitions the worker reads, and returns them. Each request has another one first, so that none starves.
    pub(crate) fn want(
        &self,
        more: impl Iterator<Item = Place>,
        fewer: impl Iterator<Item = Place>,
    ) -> Vec<Place> {
        let mut state = self.state.lock();
        state.wanted.extend(more);
        for place in fewer {
            state.wanted.remove(&place);
            if state.queues.get(&place).is_some_and(|queue| !queue.is_alive()) {
                state.queues.remove(&place);
            }
        }
        let mut wanted: Vec<Place> = state.wanted.iter().copied().collect();
        let turn = state.epoch.unwrap_or(0).unsigned_abs() as usize % wanted.len().max(1);
        wanted.rotate_left(turn);
        wanted
    }

    /// The queue of a partition for this worker's group.
    pub(crate) fn queue(
        &self,
        shares: &Arc<Shares>,
        topic: &Arc<Topic>,
        number: i32,
    ) -> Arc<Queue> {
        let known = self.state.lock().queues.get(&(topic.id, number)).cloned();
        known.filter(|queue| queue.is_alive()).unwrap_or_else(|| {
            let queue =
                shares.queue(Key { group: self.group.clone(), topic: topic.id, number }, topic);
            self.state.lock().queues.insert((topic.id, number), Arc::clone(&queue));
            queue
        })
    }

    /// Whether the last response to a fetch had this error for the partition.
    pub(crate) fn has_told(&self, place: Place, code: Code) -> bool {
        self.state.lock().told.get(&place) == Some(&code.code())
    }

    pub(crate) fn set_told(&self, codes: impl Iterator<Item = (Place, i16)>) {
        self.state.lock().told = codes.filter(|(_, code)| *code != 0).collect();
    }

    pub(crate) fn is_open(&self) -> bool {
        self.state.lock().epoch.is_some()
    }

    pub(crate) fn close(&self) {
        let state = std::mem::take(&mut *self.state.lock());
        state.queues.values().for_each(|queue| queue.release(&self.worker));
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        self.close();
    }
}
