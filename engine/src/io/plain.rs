//! The disk of the operating system, and the choice between its two kinds of lane.
//!
//! Names are looked up as `names.rs` says. Reads, page-cache writes and directory syncs are inline calls in both backends;
//! only lanes differ (`ring` or `pool`).
//!
//! ```text
//! choice ─┬─ Plain ────────────────────────────────▶ pool lanes
//!         ├─ Auto ──── LOGLANE_BACKEND? ─ probe ─┬─▶ ring lanes
//!         │                                      └─▶ pool lanes, with the reason
//!         └─ IoUring ────────────────────── probe ─┬─▶ ring lanes
//!                                                  └─▶ error, with the reason
//! ```

#![forbid(unsafe_code)]

use super::limit;
use super::mmap_policy::{MappingOptions, MmapConstraints, MmapPolicy};
use super::mmap_read::MmapReads;
use super::names::Names;
use super::pool::{Pool, PoolLane};
use super::ring::{self, RingLane};
use super::syncfs::FileSystem;
use super::transfer;
use super::window::{Mapping, Window};
use super::{
    Backend, BackendChoice, BackendKind, DirEntry, Disk, File, FileId, FileRef, FileStat, Lane,
    MountId, OpenMode,
};
use rustix::io::{Errno, ReadWriteFlags, retry_on_intr};
use std::fs;
use std::io;
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::Path;
use std::sync::{Arc, OnceLock};

/// Overrides [`BackendChoice::Auto`]: `auto`, `io_uring` or `plain`.
const BACKEND_VARIABLE: &str = "LOGLANE_BACKEND";

/// A file system of the operating system.
#[derive(Debug)]
pub(super) struct StdDisk {
    names: Names,
    backend: Backend,
    /// The host insisted on the backend: a lane that cannot have it is an error.
    required: bool,
    /// Has no threads until a plain lane has work.
    pool: Arc<Pool>,
    /// What one call can sync.
    all: Option<FileSystem>,
    /// What is mapped.
    mmap_policy: MmapPolicy,
}

/// Picks a backend; see [`super::open`].
pub(super) fn open(
    dir: &Path,
    names: Names,
    choice: BackendChoice,
    mapping: MappingOptions,
) -> io::Result<Arc<dyn Disk>> {
    let variable = std::env::var_os(BACKEND_VARIABLE);
    let variable = variable.as_ref().map(|value| value.to_string_lossy());
    let (backend, required) = choose(choice, variable.as_deref(), || ring::probe(dir))?;
    tracing::debug!(backend = backend.kind.name(), reason = backend.reason, "picked a backend");
    let (pool, all, mmap_policy) =
        (Arc::new(Pool::new()), FileSystem::of(dir), MmapPolicy::new(dir, mapping));
    Ok(Arc::new(StdDisk { names, backend, required, pool, all, mmap_policy }))
}

/// The choice itself, and whether it was the host's own.
fn choose(
    choice: BackendChoice,
    variable: Option<&str>,
    probe: impl FnOnce() -> Result<(), String>,
) -> io::Result<(Backend, bool)> {
    let (choice, because) = match (choice, variable) {
        (BackendChoice::Auto, Some("io_uring")) => {
            (BackendChoice::IoUring, format!("{BACKEND_VARIABLE}=io_uring asks for it"))
        }
        (BackendChoice::Auto, Some("plain")) => {
            (BackendChoice::Plain, format!("{BACKEND_VARIABLE}=plain asks for it"))
        }
        (BackendChoice::Auto, None | Some("auto" | "")) => (choice, String::new()),
        (BackendChoice::Auto, Some(other)) => (
            choice,
            format!(
                "; {BACKEND_VARIABLE}={other:?} was ignored: it is none of auto, io_uring, plain"
            ),
        ),
        (asked, _) => (asked, "the host asks for it".into()),
    };
    let backend = |kind, reason| Backend { kind, reason };
    match choice {
        BackendChoice::Plain => Ok((backend(BackendKind::Plain, because), true)),
        BackendChoice::IoUring => match probe() {
            Ok(()) => Ok((backend(BackendKind::IoUring, because), true)),
            Err(refusal) => Err(io::Error::new(
                io::ErrorKind::Unsupported,
                format!("{because}, and io_uring is not usable: {refusal}"),
            )),
        },
        BackendChoice::Auto => Ok(match probe() {
            Ok(()) => {
                (backend(BackendKind::IoUring, format!("the kernel offers it{because}")), false)
            }
            Err(refusal) => {
                let reason = format!("io_uring is not usable: {refusal}{because}");
                (backend(BackendKind::Plain, reason), false)
            }
        }),
    }
}

/// True if the kernel has no durable writes (before 4.7), or a sandbox refuses them: a write and a sync do the same.
pub(super) fn refuses_durable_writes(errno: Errno) -> bool {
    matches!(errno, Errno::OPNOTSUPP | Errno::NOSYS | Errno::INVAL)
}

/// A directory as something to sync.
pub(super) fn open_dir(dir: &Path) -> io::Result<FileRef> {
    let file = fs::OpenOptions::new().read(true).custom_flags(libc::O_DIRECTORY).open(dir)?;
    Ok(Arc::new(StdFile::new(file, None)))
}

/// What lanes are measured against: every write past the page cache, and durable.
#[cfg(test)]
pub(super) fn open_durable(path: &Path) -> io::Result<FileRef> {
    let flags = libc::O_DIRECT | libc::O_DSYNC;
    let file = fs::OpenOptions::new().write(true).custom_flags(flags).open(path)?;
    Ok(Arc::new(StdFile::new(file, None)))
}

impl StdDisk {
    fn lane_on(&self, ring: fn() -> io::Result<RingLane>) -> io::Result<Box<dyn Lane>> {
        if self.backend.kind == BackendKind::IoUring {
            match ring() {
                Ok(lane) => return Ok(Box::new(lane)),
                Err(e) if self.required => return Err(e),
                Err(e) => {
                    tracing::warn!("no ring for this shard, so it syncs through plain calls: {e}");
                }
            }
        }
        Ok(Box::new(PoolLane::new(Arc::clone(&self.pool))?))
    }
}

impl Disk for StdDisk {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<FileRef> {
        limit::refresh();
        Ok(Arc::new(StdFile::new(self.names.open(path, mode)?, Some(self.mmap_policy.constraints))))
    }

    fn create_dir(&self, path: &Path) -> io::Result<()> {
        self.names.create_dir(path)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.names.rename(from, to)
    }

    fn link(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.names.link(from, to)
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        self.names.remove_file(path)
    }

    fn remove_dir_all(&self, path: &Path) -> io::Result<()> {
        self.names.remove_dir_all(path)
    }

    fn remove_dir(&self, path: &Path) -> io::Result<()> {
        self.names.remove_dir(path)
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<DirEntry>> {
        self.names.list(dir)
    }

    fn stat(&self, path: &Path) -> io::Result<FileStat> {
        Ok(self.names.find(path)?.stat)
    }

    fn file_id(&self, path: &Path) -> io::Result<Option<FileId>> {
        Ok(Some(self.names.find(path)?.id))
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        self.names.sync_dir(dir)
    }

    fn sync_file_system(&self, dirs: &[&Path]) -> io::Result<bool> {
        let Some(all) = &self.all else { return Ok(false) };
        for dir in dirs {
            if !all.has(self.names.find(dir)?.device) {
                return Ok(false);
            }
        }
        all.sync().map(|()| true)
    }

    fn free_bytes(&self, dir: &Path) -> io::Result<u64> {
        self.names.free_bytes(dir)
    }

    fn mount_id(&self, dir: &Path) -> Option<MountId> {
        let boot = fs::read_to_string("/proc/sys/kernel/random/boot_id").ok()?;
        Some(MountId(format!("{} {}", boot.trim(), self.names.mount(dir)?)))
    }

    fn let_go(&self) {
        self.names.let_go();
    }

    fn lane(&self) -> io::Result<Box<dyn Lane>> {
        self.lane_on(RingLane::new)
    }

    fn shared_lane(&self) -> io::Result<Box<dyn Lane>> {
        self.lane_on(RingLane::shared)
    }

    fn offers_windows(&self) -> Result<u64, String> {
        self.mmap_policy.windows.clone()
    }

    fn offers_looks(&self) -> bool {
        self.mmap_policy.mmap_reads
    }

    fn backend(&self) -> &Backend {
        &self.backend
    }
}

/// A file with a descriptor.
#[derive(Debug)]
struct StdFile {
    file: fs::File,
    mmap_reads: OnceLock<Arc<MmapReads>>,
    /// `None` for a file that is never mapped.
    constraints: Option<MmapConstraints>,
}

impl StdFile {
    fn new(file: fs::File, constraints: Option<MmapConstraints>) -> StdFile {
        StdFile { file, mmap_reads: OnceLock::new(), constraints }
    }

    /// Reads all of `buf` from a mapping, if there is one.
    #[inline]
    fn read_mapped(&self, buf: &mut [u8], position: u64) -> bool {
        let mapped = self.mmap_reads.get().zip(self.constraints.as_ref());
        mapped.is_some_and(|(mmap_reads, constraints)| {
            mmap_reads.read((&self.file, constraints), buf, position)
        })
    }
}

impl File for StdFile {
    fn read_at(&self, buf: &mut [u8], position: u64) -> io::Result<usize> {
        match self.read_mapped(buf, position) {
            true => Ok(buf.len()),
            false => FileExt::read_at(&self.file, buf, position),
        }
    }

    fn read_cached_at(&self, buf: &mut [u8], position: u64) -> io::Result<()> {
        if self.read_mapped(buf, position) {
            return Ok(());
        }
        let wanted = buf.len();
        let mut parts = [io::IoSliceMut::new(&mut *buf)];
        match rustix::io::preadv2(&self.file, &mut parts, position, ReadWriteFlags::NOWAIT) {
            Ok(read) if read == wanted => Ok(()),
            Ok(_) | Err(Errno::AGAIN) => Err(io::ErrorKind::WouldBlock.into()),
            // The file system cannot tell.
            Err(_) => self.read_exact_at(buf, position),
        }
    }

    fn write_at(&self, buf: &[u8], position: u64) -> io::Result<usize> {
        limit::check(position + buf.len() as u64)?;
        FileExt::write_at(&self.file, buf, position)
    }

    fn len(&self) -> io::Result<u64> {
        Ok(self.file.metadata()?.len())
    }

    fn id(&self) -> io::Result<Option<FileId>> {
        Ok(Some(super::names::id_of(&self.file)?))
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        if len > limit::file_bytes_max() && len > self.len()? {
            limit::check(len)?;
        }
        self.file.set_len(len)
    }

    fn sync_data(&self) -> io::Result<()> {
        // A failed sync is never repeated, since the kernel forgets the error it has reported. An
        // interrupted one has reported nothing yet.
        Ok(retry_on_intr(|| rustix::fs::fdatasync(&self.file))?)
    }

    fn write_durable_at(&self, buf: &[u8], position: u64) -> io::Result<usize> {
        limit::check(position + buf.len() as u64)?;
        let flags = ReadWriteFlags::DSYNC;
        match rustix::io::pwritev2(&self.file, &[io::IoSlice::new(buf)], position, flags) {
            Ok(written) => Ok(written),
            Err(errno) if refuses_durable_writes(errno) => {
                let written = FileExt::write_at(&self.file, buf, position)?;
                self.sync_data()?;
                Ok(written)
            }
            Err(errno) => Err(errno.into()),
        }
    }

    fn write_back(&self, position: u64, length: u64) -> io::Result<()> {
        super::writeback::start(self.file.as_fd(), position, length)
    }

    fn set_modified(&self, time: std::time::SystemTime) -> io::Result<()> {
        self.file.set_modified(time)
    }

    fn allocate(&self, len: u64) -> io::Result<()> {
        limit::check(len)?;
        let flags = rustix::fs::FallocateFlags::empty();
        Ok(retry_on_intr(|| rustix::fs::fallocate(&self.file, flags, 0, len))?)
    }

    fn window(&self, position: u64, length: u64) -> io::Result<Box<dyn Window>> {
        let constraints = self.constraints.as_ref().ok_or(io::ErrorKind::Unsupported)?;
        Ok(Box::new(Mapping::new(&self.file, position, length, constraints)?))
    }

    #[allow(private_interfaces, reason = "as in the trait")]
    fn look_by(&self, mmap_reads: &Arc<MmapReads>) {
        let _ = self.mmap_reads.set(Arc::clone(mmap_reads));
    }

    fn look(&self, position: u64, length: usize, see: &mut dyn FnMut(&[u8])) -> bool {
        let mapped = self.mmap_reads.get().zip(self.constraints.as_ref());
        mapped.is_some_and(|(mmap_reads, constraints)| {
            mmap_reads.read_mapped((&self.file, constraints), position, length, see)
        })
    }

    fn has_cheap_reads(&self) -> bool {
        self.mmap_reads.get().is_some_and(|mmap_reads| mmap_reads.are_cheap())
    }

    fn copy_range(
        &self,
        from: &dyn File,
        from_position: u64,
        position: u64,
        length: u64,
    ) -> io::Result<()> {
        limit::check(position + length)?;
        let done = match from.fd() {
            Some(fd) => {
                transfer::copy_in_kernel(self.file.as_fd(), fd, from_position, position, length)?
            }
            None => 0,
        };
        let (from_at, at, rest) = (from_position + done, position + done, length - done);
        transfer::copy_through_memory(self, from, from_at, at, rest)
    }

    fn read_passing_at(&self, buf: &mut [u8], position: u64) -> io::Result<usize> {
        transfer::read_passing_at(self.file.as_fd(), buf, position)
    }

    fn writes_in_place(&self) -> bool {
        super::mmap_policy::writes_in_place(&self.file)
    }

    fn evict_unshared(&self) -> io::Result<bool> {
        super::exclusive::evict_unshared(&self.file)
    }

    fn fd(&self) -> Option<BorrowedFd<'_>> {
        Some(self.file.as_fd())
    }
}

#[cfg(test)]
mod tests {
    use super::super::{open as open_disk, suite};
    use super::*;

    #[test]
    fn the_plain_backend_does_what_every_disk_must() {
        let dir = tempfile::tempdir().unwrap();
        let disk = open_disk(dir.path(), BackendChoice::Plain).unwrap();
        assert_eq!(disk.backend().kind, BackendKind::Plain);
        suite::all(&disk, dir.path());
    }

    #[test]
    fn a_cached_read_of_an_evicted_page_would_block() {
        // In the build's folder, which is on a disk.
        let dir = tempfile::tempdir_in(env!("CARGO_MANIFEST_DIR")).unwrap();
        let path = dir.path().join("file");
        fs::write(&path, [7; 100]).unwrap();
        let bare = fs::File::open(&path).unwrap();
        rustix::fs::fdatasync(&bare).unwrap();
        // Such a read starts a read-ahead, and succeeds if the disk is done before the kernel looks again. So not each one blocks.
        let ever_blocks = |read: &dyn Fn() -> io::Result<()>| {
            (0..1000).any(|_| {
                bare.read_exact_at(&mut [0], 0).unwrap();
                rustix::fs::fadvise(&bare, 0, None, rustix::fs::Advice::DontNeed).unwrap();
                read().is_err_and(|error| error.kind() == io::ErrorKind::WouldBlock)
            })
        };
        let of_kernel = || {
            let mut byte = [0];
            let mut parts = [io::IoSliceMut::new(&mut byte)];
            Ok(rustix::io::preadv2(&bare, &mut parts, 0, ReadWriteFlags::NOWAIT).map(drop)?)
        };
        if !ever_blocks(&of_kernel) {
            return crate::skip::skipped("this file system keeps its pages in memory, or has none");
        }
        let disk = open_disk(dir.path(), BackendChoice::Plain).unwrap();
        let file = disk.open(&path, OpenMode::Read).unwrap();
        assert!(ever_blocks(&|| file.read_cached_at(&mut [0], 0)));
    }

    #[test]
    fn a_file_system_that_refuses_o_direct_takes_durable_writes() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().to_str().unwrap();
        let mount = ["mount", "-t", "ramfs", "ramfs", path];
        let run = |command: &[&str]| {
            let output = std::process::Command::new(command[0]).args(&command[1..]).output();
            output.is_ok_and(|output| output.status.success())
        };
        if !run(&mount) {
            crate::skip::skipped("only root can mount the file system that refuses O_DIRECT");
            return;
        }
        let direct = libc::O_DIRECT | libc::O_CREAT;
        let refused =
            fs::OpenOptions::new().write(true).custom_flags(direct).open(dir.path().join("probe"));
        for backend in [BackendChoice::Plain, BackendChoice::Auto] {
            let disk = open_disk(dir.path(), backend).unwrap();
            let root = dir.path().join(disk.backend().kind.name());
            disk.create_dir(&root).unwrap();
            suite::durable_writes(&disk, &root);
        }
        let free = open_disk(dir.path(), BackendChoice::Plain).unwrap().free_bytes(dir.path());
        assert!(run(&["umount", "-l", path]));
        assert!(free.unwrap() > 1 << 30, "ramfs has no size, so it is not full");
        assert_eq!(refused.unwrap_err().raw_os_error(), Some(libc::EINVAL));
    }

    #[test]
    fn auto_falls_back_with_a_reason_and_a_demand_fails_with_it() {
        let refuse = || Err("EPERM (a filter)".to_string());
        let (backend, required) = choose(BackendChoice::Auto, None, refuse).unwrap();
        assert_eq!((backend.kind, required), (BackendKind::Plain, false));
        assert!(backend.reason.contains("EPERM"), "{}", backend.reason);
        let e = choose(BackendChoice::IoUring, None, refuse).unwrap_err();
        assert!(e.to_string().contains("EPERM"), "{e}");
        let (backend, _) = choose(BackendChoice::Auto, None, || Ok(())).unwrap();
        assert_eq!(backend.kind, BackendKind::IoUring);
    }

    #[test]
    fn the_variable_overrides_auto_only_and_says_so() {
        let unasked = || unreachable!("plain needs no probe");
        let (backend, _) = choose(BackendChoice::Auto, Some("plain"), unasked).unwrap();
        assert_eq!(backend.kind, BackendKind::Plain);
        assert!(backend.reason.contains("LOGLANE_BACKEND=plain"));
        let e = choose(BackendChoice::Auto, Some("io_uring"), || Err("no".into())).unwrap_err();
        assert!(e.to_string().contains("LOGLANE_BACKEND=io_uring"), "{e}");
        let (backend, _) = choose(BackendChoice::IoUring, Some("plain"), || Ok(())).unwrap();
        assert_eq!(backend.kind, BackendKind::IoUring, "the host's own word counts more");
        let (backend, _) = choose(BackendChoice::Auto, Some("uring"), || Ok(())).unwrap();
        assert_eq!(backend.kind, BackendKind::IoUring);
        assert!(backend.reason.contains("\"uring\" was ignored"), "{}", backend.reason);
    }

    #[test]
    fn what_is_behind_a_link_outlives_the_link() {
        let (dir, elsewhere) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let disk = open_disk(dir.path(), BackendChoice::Plain).unwrap();
        let (link, mine) = (dir.path().join("link"), elsewhere.path().join("mine"));
        let links = || std::os::unix::fs::symlink(elsewhere.path(), &link).unwrap();
        fs::write(&mine, "kept").unwrap();
        links();
        let refused = disk.remove_dir(&link).unwrap_err();
        assert_eq!(refused.kind(), io::ErrorKind::DirectoryNotEmpty);
        disk.remove_dir_all(&link).unwrap();
        assert!(fs::symlink_metadata(&link).is_err());
        assert_eq!(fs::read(&mine).unwrap(), b"kept");
        links();
        fs::remove_file(&mine).unwrap();
        disk.remove_dir(&link).unwrap();
        assert!(fs::symlink_metadata(&link).is_err());
        assert!(elsewhere.path().exists());
    }

    #[test]
    fn a_missing_directory_still_opens() {
        let disk = open_disk(Path::new("/nonexistent/loglane"), BackendChoice::Auto).unwrap();
        disk.lane().unwrap();
    }
}
