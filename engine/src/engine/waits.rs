//! Waits for records and offsets that can be cancelled.

#![forbid(unsafe_code)]

use super::Engine;
use crate::error::Result;
use crate::log::Isolation;
use crate::longpoll::{Disarm, Woken};
use crate::offset::Offset;
use crate::partition::{Partition, Reached, Watched};
use crate::shard::Pending;
use std::time::Duration;

impl Engine {
    /// As [`Engine::long_poll`]; the [`Disarm`] ends it before its time.
    ///
    /// # Errors
    /// As [`Engine::long_poll`].
    pub fn arm_long_poll(
        &self,
        interests: &[(Partition, Offset)],
        bytes_min: u64,
        timeout: Duration,
        isolation: Isolation,
    ) -> Result<(Pending<Woken>, Disarm)> {
        self.core.polls.arm(interests, bytes_min, timeout, isolation)
    }

    /// Tells when an offset of a partition has reached `target`, whoever brings that about, or when
    /// `timeout` has passed; it causes no flush. The [`Disarm`] ends it before its time.
    ///
    /// # Errors
    /// [`crate::Error::Closed`]; through the [`Pending`], also [`crate::Error::PartitionFailed`], and
    /// what a sync met if it waits for the durable offset.
    pub fn wait_for(
        &self,
        partition: &Partition,
        watched: Watched,
        target: Offset,
        timeout: Duration,
    ) -> Result<(Pending<Reached>, Disarm)> {
        self.core.polls.wait_for(partition, watched, target, timeout)
    }
}
