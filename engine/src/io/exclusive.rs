//! Finds out whether a deleted file can be overwritten without anybody seeing the new bytes in the place of the old ones.
//!
//! Two kinds of readers outlive a lease of the engine: descriptors, also those of other processes, and pages that sendfile or splice have
//! queued in a socket or a pipe.

use super::window::page_bytes;
use rustix::fs::{Advice, fadvise};
use rustix::mm::{MapFlags, ProtFlags, mmap, munmap};
use std::fs::File;
use std::io;
use std::os::fd::AsRawFd;

/// `F_SETSIG` of fcntl(2), which the crate `libc` lacks for some targets.
const SET_SIGNAL: libc::c_int = 10;
/// Bytes whose pages one call asks about.
const CHUNK_BYTES: usize = 64 << 20;

/// Drops a synced file from the page cache. True if this is its only descriptor, and none of its pages was in use.
pub(super) fn evict_unshared(file: &File) -> io::Result<bool> {
    if !is_only_descriptor(file)? {
        return Ok(false);
    }
    // A page with a further reference stays in the cache (`mapping_evict_folio` in mm/truncate.c).
    fadvise(file, 0, None, Advice::DontNeed)?;
    let length = file.metadata()?.len();
    for from in (0..length).step_by(CHUNK_BYTES) {
        if has_cached_pages(file, from)? {
            return Ok(false);
        }
    }
    Ok(true)
}

/// The kernel grants a write lease only if no other descriptor or mapping has the file open (fcntl(2), "Leases").
fn is_only_descriptor(file: &File) -> io::Result<bool> {
    let control = |command, argument: libc::c_int| {
        // SAFETY: the descriptor is open, and these commands take a number.
        match unsafe { libc::fcntl(file.as_raw_fd(), command, argument) } {
            -1 => Err(io::Error::last_os_error()),
            _ => Ok(()),
        }
    };
    // An open by somebody else during the lease sends a signal. SIGIO would end the process, and this one is ignored by default.
    control(SET_SIGNAL, libc::SIGURG)?;
    match control(libc::F_SETLEASE, libc::F_WRLCK) {
        Err(error) if error.kind() == io::ErrorKind::WouldBlock => Ok(false),
        leased => leased.and_then(|()| control(libc::F_SETLEASE, libc::F_UNLCK)).map(|()| true),
    }
}

/// Asks by a mapping that cannot be accessed, so it needs no guard against SIGBUS.
fn has_cached_pages(file: &File, from: u64) -> io::Result<bool> {
    let page = usize::try_from(page_bytes()).map_err(io::Error::other)?;
    let mut pages = vec![0; CHUNK_BYTES.div_ceil(page)];
    let (nowhere, no_access) = (std::ptr::null_mut(), ProtFlags::empty());
    // SAFETY: the kernel picks an address that nothing else has.
    let start = unsafe { mmap(nowhere, CHUNK_BYTES, no_access, MapFlags::SHARED, file, from) }?;
    // SAFETY: the range is mapped, and `pages` has a byte for each of its pages.
    let asked = match unsafe { libc::mincore(start, CHUNK_BYTES, pages.as_mut_ptr()) } {
        -1 => Err(io::Error::last_os_error()),
        _ => Ok(()),
    };
    // SAFETY: it was mapped above, and nothing points into it.
    unsafe { munmap(start, CHUNK_BYTES) }?;
    asked.map(|()| pages.iter().any(|page| page & 1 == 1))
}

#[cfg(all(test, not(miri)))]
mod tests {
    use super::*;
    use std::io::{Read, Write};
    use std::os::unix::net::UnixStream;

    #[test]
    fn a_file_is_shared_by_another_descriptor_and_by_a_page_in_a_socket() {
        // In the build's folder, which is on a disk.
        let dir = tempfile::tempdir_in(env!("CARGO_MANIFEST_DIR")).unwrap();
        let path = dir.path().join("file");
        let mut file = File::options().read(true).write(true).create_new(true).open(&path).unwrap();
        if !crate::io::mmap_policy::writes_in_place(&file) {
            return crate::skip::skipped("only files of ext4 and XFS are recycled");
        }
        file.write_all(&[7; 20_000]).unwrap();
        rustix::fs::fdatasync(&file).unwrap();

        let other = File::open(&path).unwrap();
        assert!(!evict_unshared(&file).unwrap(), "another descriptor");
        let (sender, mut receiver) = UnixStream::pair().unwrap();
        let sent = rustix::fs::sendfile(&sender, &other, Some(&mut 8192), 100).unwrap();
        drop(other);
        assert!(!evict_unshared(&file).unwrap(), "a page in a socket");

        receiver.read_exact(&mut vec![0; sent]).unwrap();
        // A child that another test forks has the descriptors of this process until it runs its program.
        let is_free = (0..500).any(|_| {
            std::thread::sleep(std::time::Duration::from_millis(10));
            evict_unshared(&file).unwrap()
        });
        assert!(is_free);
    }
}
