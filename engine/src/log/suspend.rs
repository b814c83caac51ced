//! Suspends appends while the file system is read-only, and resumes them when it is writable again.
//!
//! The first write, roll or sync that fails for this reason suspends the log. What the log did last may be half done then: the file has
//! bytes behind the log end, the next segment lacks files, and syncs have succeeded without writing. So the log tries now and then to write
//! all past its recovery point to fresh files, as after a failed sync. If the page cache has lost some of it, the log takes no appends
//! until the directory is opened again.

#![forbid(unsafe_code)]

use super::Log;
use crate::error::{Error, Result};
use crate::events::EventKind;
use crate::segment::Segment;
use std::io;
use std::sync::Arc;
use std::time::Duration;

/// How often a suspended log tries to go on.
const RETRY_BACKOFF: Duration = Duration::from_millis(50);

/// What a suspended log has to do before it goes on.
pub(super) struct Suspended {
    what: String,
    next_try: Duration,
    /// Sealed segments that no sync has covered.
    sealed: Vec<Arc<Segment>>,
    /// The base offset of a segment that may have some of its files.
    half_made: Option<i64>,
}

impl Suspended {
    /// The error of appends meanwhile.
    pub(super) fn error(&self) -> Error {
        let reason = "its file system is read-only; appends go on when it can be written again";
        Error::ReadOnly { what: self.what.clone(), reason: reason.into() }
    }
}

impl Log {
    /// Refuses appends until [`Log::resume`] has written `sealed` and the active segment anew.
    pub(super) fn suspend(&mut self, mut sealed: Vec<Arc<Segment>>, half_made: Option<i64>) {
        self.lookahead = None;
        // A write to a mapped page would end the process.
        self.shared.open_files.close_windows();
        let next_try = self.clock.monotonic() + RETRY_BACKOFF;
        let before = self.suspended.take();
        if before.is_none() {
            let text =
                "the file system is read-only: appends are refused until it can be written again";
            tracing::error!(partition = %self.shared.name, "{text}");
            self.shared.space.events.note_of(
                &self.shared.name,
                EventKind::PartitionSuspended,
                text,
            );
        }
        let (earlier, earlier_half) =
            before.map_or((Vec::new(), None), |before| (before.sealed, before.half_made));
        sealed.splice(0..0, earlier);
        let what = self.shared.name.to_string();
        let half_made = half_made.or(earlier_half);
        self.suspended = Some(Box::new(Suspended { what, next_try, sealed, half_made }));
    }

    /// True while appends are refused because the file system was read-only.
    #[inline]
    pub(crate) fn is_suspended(&self) -> bool {
        self.suspended.is_some()
    }

    /// What a failed write has left behind the log end could not be cut away.
    pub(super) fn on_not_cut(&mut self, error: &io::Error) {
        if error.kind() == io::ErrorKind::ReadOnlyFilesystem {
            return self.suspend(Vec::new(), None);
        }
        tracing::error!(partition = %self.shared.name, %error, "cannot truncate the segment after a failed write");
        self.fail("write");
    }

    /// Has a suspended log go on if the file system is writable again; appends resume. `void_session` is given if the journal has failed: a
    /// cut in a file of that session then undoes what the journal has of a failed write.
    pub(crate) fn resume(&mut self, void_session: Option<u64>) {
        let is_busy = self.is_syncing() || self.copy_in.is_some() || self.failed.is_some();
        let now = self.clock.monotonic();
        let Some(suspended) = self.suspended.as_mut().filter(|s| !is_busy && s.next_try <= now)
        else {
            return;
        };
        suspended.next_try = now + RETRY_BACKOFF;
        let half_made = suspended.half_made;
        if self.check_fs_health().is_err() {
            return;
        }
        // The next open must not believe the page cache if this one ends meanwhile.
        self.doubt();
        match self.write_suspended(half_made, void_session) {
            Ok(()) => {
                self.suspended = None;
                tracing::info!(partition = %self.shared.name, "the file system is writable again; appends resume");
            }
            Err(
                Error::ReadOnly { .. } | Error::NoSpace { .. } | Error::TooManyOpenFiles { .. },
            ) => {}
            Err(error) => {
                tracing::error!(partition = %self.shared.name, %error, "appends stop");
                self.suspended = None;
                self.fail("sync");
            }
        }
    }

    fn write_suspended(&mut self, half_made: Option<i64>, void_session: Option<u64>) -> Result<()> {
        if let Some(base_offset) = half_made {
            self.remove_segment(base_offset)?;
        }
        if let Some(session) = void_session {
            self.undo_in_file(session)?;
        }
        if self.active.bytes == 0 {
            let file = self.active_file()?;
            file.set_len(0).map_err(|e| Error::io("cut", self.active.segment.path(), e))?;
        }
        let mut sealed = match &mut self.suspended {
            Some(suspended) => std::mem::take(&mut suspended.sealed),
            None => Vec::new(),
        };
        self.sync.take_unsynced(&mut sealed);
        let written = self.write_anew_with(&sealed);
        if written.is_err()
            && let Some(suspended) = &mut self.suspended
        {
            suspended.sealed = sealed;
        }
        written
    }
}
