//! Share sessions: the partitions that a consumer reads at this broker (Kafka's `ShareSession` and `ShareSessionCache`). A session belongs to the
//! connection that has opened it. When either ends, the consumer's records are released, so others need not wait until its locks expire.

#![forbid(unsafe_code)]

use super::{SharePartition, SharePartitionKey, Shares};
use crate::collections::HashMap;
use crate::sync::Mutex;
use crate::topics::Topic;
use loglane::Uuid;
use loglane_protocol::ResponseError as Code;
use loglane_protocol::StrBytes;
use std::collections::BTreeSet;
use std::sync::{Arc, Weak};

/// A topic's id, and the number of a partition.
type TopicIdPartition = (Uuid, i32);

/// All sessions, by their groups and consumers.
#[derive(Default)]
pub(crate) struct Sessions(Mutex<HashMap<(StrBytes, StrBytes), Weak<Session>>>);

pub(crate) struct Session {
    pub(crate) group: StrBytes,
    pub(crate) member_id: StrBytes,
    state: Mutex<SessionState>,
}

#[derive(Default)]
struct SessionState {
    /// The epoch of the next request; `None` when the session is closed.
    epoch: Option<i32>,
    wanted: BTreeSet<TopicIdPartition>,
    /// The consumer may have locks in all of these, also if it no longer wants their records.
    share_partitions: HashMap<TopicIdPartition, Arc<SharePartition>>,
    /// The error codes of the partitions in the last response to a fetch.
    reported: HashMap<TopicIdPartition, i16>,
}

impl Sessions {
    /// Opens a session. It takes the place of the consumer's last one, and keeps its locks.
    pub(crate) fn open(
        &self,
        group: &str,
        member_id: &str,
        sessions_max: usize,
    ) -> Result<Arc<Session>, Code> {
        let [group, member_id] =
            [group, member_id].map(|text| StrBytes::from_string(text.to_owned()));
        let (key, mut all) = ((group.clone(), member_id.clone()), self.0.lock());
        if all.len() >= sessions_max.min(all.capacity()) {
            all.retain(|_, session| session.strong_count() > 0);
        }
        if all.len() >= sessions_max && !all.contains_key(&key) {
            return Err(Code::ShareSessionLimitReached);
        }
        let last = all.get(&key).and_then(Weak::upgrade);
        let share_partitions = last
            .map(|last| std::mem::take(&mut *last.state.lock()).share_partitions)
            .unwrap_or_default();
        let session = Arc::new(Session {
            group,
            member_id,
            state: Mutex::new(SessionState {
                epoch: Some(1),
                share_partitions,
                ..SessionState::default()
            }),
        });
        all.insert(key, Arc::downgrade(&session));
        Ok(session)
    }

    /// Finds the session of a request with this epoch. The epoch −1 is that of its last request.
    pub(crate) fn find(
        &self,
        group: &StrBytes,
        member_id: &StrBytes,
        epoch: i32,
    ) -> Result<Arc<Session>, Code> {
        let (key, mut all) = ((group.clone(), member_id.clone()), self.0.lock());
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
    /// Changes which partitions the consumer reads, and returns them. Each request has another one first, so that none starves.
    pub(crate) fn want(
        &self,
        more: impl Iterator<Item = TopicIdPartition>,
        fewer: impl Iterator<Item = TopicIdPartition>,
    ) -> Vec<TopicIdPartition> {
        let mut state = self.state.lock();
        state.wanted.extend(more);
        for place in fewer {
            state.wanted.remove(&place);
            if state
                .share_partitions
                .get(&place)
                .is_some_and(|share_partition| !share_partition.is_alive())
            {
                state.share_partitions.remove(&place);
            }
        }
        let mut wanted: Vec<TopicIdPartition> = state.wanted.iter().copied().collect();
        let rotation = state.epoch.unwrap_or(0).unsigned_abs() as usize % wanted.len().max(1);
        wanted.rotate_left(rotation);
        wanted
    }

    /// The share partition for this consumer's group.
    pub(crate) fn share_partition(
        &self,
        shares: &Arc<Shares>,
        topic: &Arc<Topic>,
        partition: i32,
    ) -> Arc<SharePartition> {
        let known = self.state.lock().share_partitions.get(&(topic.id, partition)).cloned();
        known.filter(|share_partition| share_partition.is_alive()).unwrap_or_else(|| {
            let share_partition = shares.share_partition(
                SharePartitionKey { group: self.group.clone(), topic: topic.id, partition },
                topic,
            );
            self.state
                .lock()
                .share_partitions
                .insert((topic.id, partition), Arc::clone(&share_partition));
            share_partition
        })
    }

    /// Whether the last response to a fetch had this error for the partition.
    pub(crate) fn was_reported(&self, place: TopicIdPartition, code: Code) -> bool {
        self.state.lock().reported.get(&place) == Some(&code.code())
    }

    pub(crate) fn set_reported(&self, codes: impl Iterator<Item = (TopicIdPartition, i16)>) {
        self.state.lock().reported = codes.filter(|(_, code)| *code != 0).collect();
    }

    pub(crate) fn is_open(&self) -> bool {
        self.state.lock().epoch.is_some()
    }

    pub(crate) fn close(&self) {
        let state = std::mem::take(&mut *self.state.lock());
        state
            .share_partitions
            .values()
            .for_each(|share_partition| share_partition.release(&self.member_id));
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        self.close();
    }
}
