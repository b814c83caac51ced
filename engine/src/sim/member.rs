//! Lives in which the directory is that of a broker in a cluster.

#![forbid(unsafe_code)]

use crate::Engine;
use std::time::Duration;

/// Starts a directory as a broker does. No crash may cost it its epoch, and the scrubber finds nothing.
pub(super) fn join(engine: &Engine) -> Result<(), String> {
    const EPOCH: i64 = 7;
    let failed = |error| format!("join: {error}");
    if engine.membership().is_none() {
        return engine.join_cluster("cluster", 1, EPOCH).map_err(failed);
    }
    let all = engine.partitions().map_err(failed)?;
    engine.scrub_for(Duration::MAX).map_err(failed)?;
    match engine.previous_broker_epoch().map_err(failed)? {
        Some(EPOCH) => Ok(()),
        other => {
            let damaged: Vec<_> = all.iter().flat_map(|log| log.damaged_ranges()).collect();
            Err(format!("the epoch is {other:?}: {:?}, {damaged:?}", engine.membership()))
        }
    }
}
