//! What the directories say of the broker's last run, before it registers again (Kafka: `CleanShutdownFileHandler`).

#![forbid(unsafe_code)]

use super::{Dir, Node, Shutdown};
use crate::error::Error;
use crate::file;
use crate::planted::{Bug, planted};
use crate::runtime;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

/// A start checks stored records for this long, so that a replica with damage does not join an ISR. The controllers make a
/// restarted broker wait longer anyway. The scrubber checks the rest in the background.
const SCRUB_TIME: Duration = Duration::from_secs(2);
/// An empty file in the first directory. It is there while replicas may lack committed records and the metadata does not say so yet.
const INCOMPLETE_FILE: &str = "loglane-incomplete";

#[derive(Clone)]
pub(crate) struct LastRun {
    /// The epoch of the last registration, if no directory has lost a record since.
    pub(super) broker_epoch: Option<i64>,
    /// Any log may lack records that the broker has acknowledged, though it shows no damage.
    pub(super) is_suspect: bool,
    dir: PathBuf,
}

impl LastRun {
    /// Recovers all logs. If the start is given up meanwhile, the result promises nothing.
    ///
    /// # Errors
    /// [`Error::Cluster`] for a directory that has left this cluster.
    pub(super) fn recover(
        dirs: &[Arc<Dir>],
        node: &Node,
        end: &Shutdown,
    ) -> Result<LastRun, Error> {
        let dir = dirs.first().map(|dir| dir.engine.dir().to_owned()).unwrap_or_default();
        let mut run = LastRun { broker_epoch: None, is_suspect: false, dir };
        let (mut epochs, mut is_suspect) = (Vec::new(), false);
        for Dir { engine, .. } in dirs.iter().map(Arc::as_ref) {
            let path = engine.dir().display();
            let mark = engine.membership();
            if mark.as_ref().is_some_and(|mark| mark.has_left && mark.cluster_id == node.cluster) {
                return Err(Error::cluster(
                    format!(
                        "{path} has left this cluster, so its logs may differ from the other replicas"
                    ),
                    "move it away and format an empty directory; the broker copies its replicas again",
                ));
            }
            if mark.is_some_and(|mark| mark.may_lack_records && !mark.has_left) {
                tracing::warn!(dir = %path, "the directory is a copy or has a damaged journal, and may lack acknowledged records");
                is_suspect = true;
            }
            for name in engine.partition_names() {
                if end.is_set() {
                    return Ok(run);
                }
                // The replica reports the error when it gets its role.
                let _ = engine.partition(name.topic(), name.partition());
            }
            engine.scrub_for(SCRUB_TIME / u32::try_from(dirs.len()).unwrap_or(u32::MAX))?;
            epochs.push(engine.previous_broker_epoch()?);
        }
        run.is_suspect = is_suspect || file::exists(&run.dir.join(INCOMPLETE_FILE))?;
        // The directory forgets this when the broker has registered.
        run.note_incomplete(run.is_suspect)?;
        let first = epochs.first().copied().flatten();
        run.broker_epoch = first.filter(|_| epochs.iter().all(|epoch| *epoch == first));
        run.broker_epoch.take_if(|_| planted(Bug::WipedBrokerLeads));
        Ok(run)
    }

    /// Notes on disk whether replicas lack records without the metadata saying so. The next start would not see that in their logs.
    pub(super) fn note_incomplete(&self, are_some: bool) -> io::Result<()> {
        runtime::files(|files| files.set_marker(&self.dir.join(INCOMPLETE_FILE), are_some))
    }
}
