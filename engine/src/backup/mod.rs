//! Backups and branches: a copy of a data directory as it was at one instant, made while it is written to.
//!
//! ```text
//! snapshot ─▶ copy each log up to its end in the snapshot ─▶ next snapshot ─▶ was a log rewritten meanwhile? ─▶ no: done
//!                 ▲                                                                │ yes
//!                 └──────────── copy what differs from the next snapshot ◀─────────┘
//! ```
//!
//! The writer holds nothing back for a backup. If it truncates, compacts or deletes records before they are copied, another
//! round follows. That round copies only the difference, so it is short and rarely disturbed again.
//!
//! | file | what |
//! |---|---|
//! | `rounds.rs` | the loop above, also for a directory whose writer gives no snapshots |
//! | `log.rs` | the copy of one partition |
//! | `target.rs` | the directory that is made: its other files, and the mark that it is incomplete |
//! | `access.rs` | owners and modes |

#![forbid(unsafe_code)]

mod access;
mod log;
mod rounds;
mod target;

pub(crate) use rounds::{SnapshotResponse, Snapshots};

use crate::engine::Engine;
use crate::error::{Error, Result};
use crate::file_locks::dir_of;
use crate::io::{self, BackendChoice, Disk};
use crate::snapshot::Requester;
use crate::view::{Source, View};
use access::Access;
use std::io::ErrorKind;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};
use target::Target;

/// Segment files that a branch keeps open.
const OPEN_FILES: usize = 8;
/// The pause between two looks for the writer's answer.
const POLL: Duration = Duration::from_millis(2);

/// What a branch is made of.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Branched {
    /// Partitions in it.
    pub partitions: usize,
    /// Bytes that it shares with the directory it was made from.
    pub linked_bytes: u64,
    /// Bytes that were copied.
    pub copied_bytes: u64,
}

/// Whether a branch survives a power cut when the call returns.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum BranchSync {
    /// Yes: a plain Kafka log directory, closed cleanly and on disk.
    #[default]
    Durable,
    /// Not yet: opened as after a kill, and from then on as safe as any directory.
    Later,
}

/// What kind of copy is made.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Kind {
    /// All that the directory has.
    Backup,
    /// Partitions with their values and settings. Offsets of groups, pins and the host's own files belong to the original.
    Branch(BranchSync),
}

impl Engine {
    /// Makes a copy of the directory in `to`, which must be empty or missing, while it is written to: sealed segments by hard
    /// links where the file system has them, the rest by copying. The branch has the partitions, their values and their settings
    /// as they were at one instant during the call, and the owners and modes of the original. It has no offsets of groups and no
    /// pins; [`View::back_up`] copies those too. The branch is a directory of its own, to be opened and written to. If the call
    /// is interrupted, the branch does not open.
    ///
    /// # Errors
    /// [`Error::AlreadyExists`] if `to` has something in it, [`Error::Config`] if it lies in this directory,
    /// [`Error::NoSpace`], [`Error::Busy`] if a partition is truncated or deleted over and over meanwhile, [`Error::Io`],
    /// [`Error::Closed`].
    pub fn branch(&self, to: impl AsRef<Path>, sync: BranchSync) -> Result<Branched> {
        self.check_may_snapshot()?;
        let (disk, clock) = self.disk_and_clock();
        let source =
            Source::new(self.dir().to_owned(), disk, clock, OPEN_FILES, Box::new(|| true))?;
        let snapshots = |_| self.snapshot().map(SnapshotResponse::Snapshot);
        copy_to_folder(&source, &snapshots, to.as_ref(), Kind::Branch(sync), &mut |_| ())
    }
}

impl View {
    /// Makes a backup of the directory in `to`, which must be empty or missing, while another process writes to it: sealed
    /// segments by hard links where the file system has them, the rest by copying. The backup has everything that the directory
    /// had at one instant during the call, whichever partitions this view shows, and the owners and modes of the original. It is
    /// closed cleanly and on disk when this returns. If the call is interrupted, the backup does not open. `progress` is told how
    /// many bytes of segments came since its last call.
    ///
    /// The writer is asked for that instant. Apache Kafka and earlier versions do not answer. While one of them appends, each
    /// partition is copied as it is when its turn comes, and a warning is logged.
    ///
    /// # Errors
    /// As [`Engine::branch`]; [`Error::Timeout`] if the writer appends and does not answer for two minutes.
    pub fn back_up(&self, to: impl AsRef<Path>, mut progress: impl FnMut(u64)) -> Result<Branched> {
        let snapshots = |timeout| ask_writer(&self.source, timeout);
        copy_to_folder(&self.source, &snapshots, to.as_ref(), Kind::Backup, &mut progress)
    }
}

/// Asks the process that has the directory open for a snapshot.
fn ask_writer(source: &Source, timeout: Duration) -> Result<SnapshotResponse> {
    let Some(request) = Requester::ask(source.disk.as_ref(), &source.dir)? else {
        return Ok(SnapshotResponse::NoResponder);
    };
    let began = Instant::now();
    loop {
        match request.poll()? {
            Some(snapshot) => return Ok(SnapshotResponse::Snapshot(snapshot)),
            None if !request.has_writer()? => return Ok(SnapshotResponse::NoResponder),
            None if began.elapsed() > timeout => return Ok(SnapshotResponse::TimedOut),
            None => std::thread::sleep(POLL),
        }
    }
}

/// Makes the copy in a folder of the operating system.
fn copy_to_folder(
    source: &Source,
    snapshots: Snapshots<'_>,
    to: &Path,
    kind: Kind,
    progress: &mut dyn FnMut(u64),
) -> Result<Branched> {
    check_is_outside(&source.dir, to)?;
    let access = Access::prepare(&source.dir, to)?;
    let disk = match source.disk.sync_dir(dir_of(to)) {
        // Who may not list the folder above cannot sync the new name in it.
        Err(e) if e.kind() != ErrorKind::PermissionDenied => Err(Error::io("sync", dir_of(to), e)),
        _ => io::open_own(to, BackendChoice::Plain).map_err(|e| Error::io("open", to, e)),
    };
    let made = disk.and_then(|disk| {
        copy(source, snapshots, (disk, to), kind, progress, &|| access.copy_to_all())
    });
    if made.is_err() {
        access.restore();
    }
    made
}

/// Makes the copy in a folder that exists and is empty, or leaves it empty. `last_step` runs when all files are there.
pub(crate) fn copy(
    source: &Source,
    snapshots: Snapshots<'_>,
    (disk, to): (Arc<dyn Disk>, &Path),
    kind: Kind,
    progress: &mut dyn FnMut(u64),
    last_step: &dyn Fn() -> Result<()>,
) -> Result<Branched> {
    let mut target = Target::begin(source, disk, to, kind)?;
    let made = rounds::run(source, snapshots, &mut target, progress)
        .and_then(|snapshot| target.finish(&snapshot))
        .and_then(|()| last_step())
        .and_then(|()| target.commit());
    if made.is_err()
        && let Err(error) = target.abandon()
    {
        tracing::error!(dir = %to.display(), %error, "an incomplete backup cannot be removed");
    }
    made
}

/// Within the data directory a copy would be one of its folders: a partition perhaps, and at least one that Kafka does not
/// start with.
fn check_is_outside(dir: &Path, to: &Path) -> Result<()> {
    let home = dir.canonicalize().map_err(|e| Error::io("stat", dir, e))?;
    let absolute = std::path::absolute(to).map_err(|e| Error::io("stat", to, e))?;
    // Links may lead back; of what does not exist yet the folder that does tells.
    let there = absolute.ancestors().find_map(|folder| folder.canonicalize().ok());
    if there.is_some_and(|there| there.starts_with(&home)) {
        let reason =
            format!("{} lies in the data directory; name a folder outside of it", to.display());
        return Err(Error::Config { key: "to", reason });
    }
    Ok(())
}
