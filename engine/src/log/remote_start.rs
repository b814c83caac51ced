//! Keeps the log start offset of a log with tiered storage. Kafka copies segments to a remote store and deletes them here, so such a log
//! begins below its first local segment.
//!
//! Two small files say what the remote store has of it: `log-start-offset-checkpoint` where it begins, and
//! `leader-epoch-checkpoint` which leaders wrote it. Kafka deletes the remote segments that these do not cover. So
//! whoever opens such a directory leaves both as they are, below the first segment.

#![forbid(unsafe_code)]

use std::sync::atomic::{AtomicI64, Ordering};

const NONE: i64 = -1;

/// The log start that the checkpoint stated at the open, if the log's segments begin there or later.
#[derive(Debug)]
pub(crate) struct RemoteStart(AtomicI64);

impl RemoteStart {
    /// `first` is the base offset of the first segment.
    pub(crate) fn new(stated: Option<i64>, first: i64) -> RemoteStart {
        RemoteStart(stated.filter(|start| *start <= first).unwrap_or(NONE).into())
    }

    pub(crate) fn get(&self) -> Option<i64> {
        Some(self.0.load(Ordering::Acquire)).filter(|start| *start != NONE)
    }

    /// Leader epochs are kept from here on.
    pub(crate) fn epochs_from(&self, log_start: i64) -> i64 {
        self.get().map_or(log_start, |stated| stated.min(log_start))
    }

    /// Records below were deleted on demand, or the log begins anew: elsewhere, too, they are not part of it.
    pub(crate) fn moves_to(&self, start: i64) {
        if self.get().is_some() {
            self.0.store(start, Ordering::Release);
        }
    }
}
