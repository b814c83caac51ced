//! Preallocates more journal files in the background.
//!
//! Filling files with zeros takes a while, so a thread does it. Until the first files exist, a durable append syncs its segment.

#![forbid(unsafe_code)]

use super::files::{JournalFiles, JournalFilesRequest, create_files};
use crate::error::{Error, Result};
use crate::io::{Clock, Disk, Waker, start_thread};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, TryRecvError, channel};
use std::time::Duration;

/// The backoff after more files could not be created.
const RETRY: Duration = Duration::from_secs(10);

/// Where the files of a lane come from.
#[derive(Clone)]
pub(crate) struct FileMaker {
    pub(crate) disk: Arc<dyn Disk>,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) dir: PathBuf,
    pub(crate) session: u64,
    /// Bytes of the first files; later ones are as large.
    pub(crate) file_bytes: u64,
    /// A thread makes them, not the caller.
    pub(crate) beside: bool,
}

/// Files that a journal asked for.
pub(super) struct Growth {
    maker: FileMaker,
    lane_number: u32,
    coming: Option<Receiver<Result<JournalFiles>>>,
    /// Nobody wants the files any more.
    has_ended: Arc<AtomicBool>,
    not_before: Duration,
}

impl Growth {
    pub(super) fn new(maker: FileMaker, lane_number: u32) -> Growth {
        let has_ended = Arc::default();
        Growth { maker, lane_number, coming: None, has_ended, not_before: Duration::ZERO }
    }

    /// True while files are being made.
    pub(super) fn is_under_way(&self) -> bool {
        self.coming.is_some()
    }

    /// Has files made, unless some are on their way or the last try failed a short while ago. `waker` is called when they are there.
    pub(super) fn order(&mut self, order: JournalFilesRequest, waker: Arc<Waker>) {
        if self.is_under_way() || self.maker.clock.monotonic() < self.not_before {
            return;
        }
        let (ready, coming) = channel();
        let (maker, lane) = (self.maker.clone(), self.lane_number);
        let has_ended = Arc::clone(&self.has_ended);
        let make = move || {
            let FileMaker { disk, dir, session, file_bytes, .. } = maker;
            let goes_on = || !has_ended.load(Ordering::Relaxed);
            let place = (dir.as_path(), session, lane);
            let _ = ready.send(create_files(disk.as_ref(), place, order, file_bytes, &goes_on));
            waker.wake();
        };
        if self.maker.beside {
            // If the thread cannot be started, the closed channel reports that.
            drop(start_thread("loglane-journal", make));
        } else {
            make();
        }
        self.coming = Some(coming);
    }

    /// Takes files that are ready.
    pub(super) fn take(&mut self) -> Option<Result<JournalFiles>> {
        let made = match self.coming.as_ref()?.try_recv() {
            Err(TryRecvError::Empty) => return None,
            Ok(made) => made,
            Err(TryRecvError::Disconnected) => Err(Error::Busy {
                partition: "the thread that makes journal files".into(),
                queued: 0,
            }),
        };
        self.coming = None;
        if made.is_err() {
            self.not_before = self.maker.clock.monotonic() + RETRY;
        }
        Some(made)
    }

    /// Stops the preallocation and waits for its thread, so that no file appears in the directory after another process has opened it.
    pub(super) fn end(&mut self) {
        self.has_ended.store(true, Ordering::Relaxed);
        if let Some(coming) = self.coming.take() {
            drop(coming.recv());
        }
        self.has_ended.store(false, Ordering::Relaxed);
    }
}
