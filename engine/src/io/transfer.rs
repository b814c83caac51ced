//! Bytes into a file: from another file by `copy_file_range`, or by reads and writes where the kernel refuses that; from a
//! socket or a pipe by reads and writes. And reads that leave the page cache as it was.

#![forbid(unsafe_code)]

use super::{COPY_BYTES, File, FileRef};
use rustix::event::{PollFd, PollFlags, poll};
use rustix::fs::{Advice, FileType};
use rustix::io::{Errno, ReadWriteFlags, retry_on_intr};
use std::io;
use std::num::NonZeroU64;
use std::os::fd::{AsFd, BorrowedFd};
use std::sync::Arc;

/// What the kernel says when it cannot copy between two files by itself: other file systems before
/// Linux 5.19, files without a size, file systems without the call.
const REFUSED: [Errno; 5] =
    [Errno::XDEV, Errno::INVAL, Errno::NOSYS, Errno::OPNOTSUPP, Errno::PERM];

/// Copies between two files through a buffer.
///
/// # Errors
/// `UnexpectedEof` if the source ends early; then what was there may have been copied.
pub(super) fn copy_through_memory(
    to: &(impl File + ?Sized),
    from: &dyn File,
    from_position: u64,
    position: u64,
    length: u64,
) -> io::Result<()> {
    let mut done = 0;
    let mut buffer = vec![0; usize::try_from(length.min(COPY_BYTES)).unwrap_or_default()];
    while done < length {
        let most = usize::try_from(length - done).unwrap_or(usize::MAX).min(buffer.len());
        let part = buffer.get_mut(..most).unwrap_or_default();
        from.read_exact_at(part, from_position + done)?;
        to.write_all_at(part, position + done)?;
        done += part.len() as u64;
    }
    Ok(())
}

/// Copies by the kernel alone; gives how far that came before it ended or was refused.
pub(super) fn copy_in_kernel(
    to: BorrowedFd<'_>,
    from: BorrowedFd<'_>,
    from_position: u64,
    position: u64,
    length: u64,
) -> io::Result<u64> {
    let (mut from_at, mut to_at) = (from_position, position);
    while from_at - from_position < length {
        let most = usize::try_from(length - (from_at - from_position)).unwrap_or(usize::MAX);
        match rustix::fs::copy_file_range(from, Some(&mut from_at), to, Some(&mut to_at), most) {
            // The end, or a file that says nothing of its size: a read tells which.
            Ok(0) => break,
            Ok(_) | Err(Errno::INTR) => {}
            Err(errno) if REFUSED.contains(&errno) => break,
            Err(errno) => return Err(errno.into()),
        }
    }
    Ok(from_at - from_position)
}

/// Takes up to `length` bytes of a socket or pipe to the beginning of a file. Waits for them, also if the descriptor is
/// non-blocking. Returns how many came: fewer if the stream ends.
///
/// # Errors
/// After one, nothing is known of how many bytes have left the stream.
pub(crate) fn receive(to: &dyn File, from: BorrowedFd<'_>, length: u64) -> io::Result<u64> {
    let mut done = 0;
    let mut buffer = vec![0; usize::try_from(length.min(COPY_BYTES)).unwrap_or_default()];
    while done < length {
        let most = usize::try_from(length - done).unwrap_or(usize::MAX).min(buffer.len());
        let part = buffer.get_mut(..most).unwrap_or_default();
        match retry_on_intr(|| rustix::io::read(from, &mut *part)) {
            Ok(0) => break,
            Ok(n) => {
                to.write_all_at(part.get(..n).unwrap_or_default(), done)?;
                done += n as u64;
            }
            Err(Errno::AGAIN) => wait_readable(from)?,
            Err(errno) => return Err(errno.into()),
        }
    }
    Ok(done)
}

fn wait_readable(fd: BorrowedFd<'_>) -> io::Result<()> {
    let mut fds = [PollFd::new(&fd, PollFlags::IN)];
    retry_on_intr(|| poll(&mut fds, None))?;
    Ok(())
}

/// A descriptor of the host's, as far as copies need it.
#[derive(Debug)]
pub(crate) struct BorrowedFile<'fd>(pub(crate) BorrowedFd<'fd>);

impl BorrowedFile<'_> {
    /// True for a regular file: one that can be read from any position.
    pub(crate) fn is_regular(&self) -> io::Result<bool> {
        let stat = rustix::fs::fstat(self.0)?;
        Ok(FileType::from_raw_mode(stat.st_mode) == FileType::RegularFile)
    }
}

fn unsupported<T>() -> io::Result<T> {
    Err(io::ErrorKind::Unsupported.into())
}

impl File for BorrowedFile<'_> {
    fn read_at(&self, buf: &mut [u8], position: u64) -> io::Result<usize> {
        Ok(rustix::io::pread(self.0, buf, position)?)
    }

    fn write_at(&self, buf: &[u8], position: u64) -> io::Result<usize> {
        Ok(rustix::io::pwrite(self.0, buf, position)?)
    }

    fn len(&self) -> io::Result<u64> {
        Ok(u64::try_from(rustix::fs::fstat(self.0)?.st_size).unwrap_or(0))
    }

    fn set_len(&self, _: u64) -> io::Result<()> {
        unsupported()
    }

    fn sync_data(&self) -> io::Result<()> {
        unsupported()
    }

    fn write_durable_at(&self, _: &[u8], _: u64) -> io::Result<usize> {
        unsupported()
    }

    fn write_back(&self, _: u64, _: u64) -> io::Result<()> {
        unsupported()
    }

    fn set_modified(&self, _: std::time::SystemTime) -> io::Result<()> {
        unsupported()
    }

    fn allocate(&self, _: u64) -> io::Result<()> {
        unsupported()
    }

    fn fd(&self) -> Option<BorrowedFd<'_>> {
        Some(self.0.as_fd())
    }
}

/// The same file, read by [`File::read_passing_at`].
pub(crate) fn passing(file: &FileRef) -> FileRef {
    Arc::new(UncachedFile(Arc::clone(file)))
}

/// A file of which no page stays in memory for us.
#[derive(Debug)]
struct UncachedFile(FileRef);

impl File for UncachedFile {
    fn read_at(&self, buf: &mut [u8], position: u64) -> io::Result<usize> {
        self.0.read_passing_at(buf, position)
    }

    fn write_at(&self, _: &[u8], _: u64) -> io::Result<usize> {
        unsupported()
    }

    fn len(&self) -> io::Result<u64> {
        self.0.len()
    }

    fn set_len(&self, _: u64) -> io::Result<()> {
        unsupported()
    }

    fn sync_data(&self) -> io::Result<()> {
        unsupported()
    }

    fn write_durable_at(&self, _: &[u8], _: u64) -> io::Result<usize> {
        unsupported()
    }

    fn write_back(&self, _: u64, _: u64) -> io::Result<()> {
        unsupported()
    }

    fn set_modified(&self, _: std::time::SystemTime) -> io::Result<()> {
        unsupported()
    }

    fn allocate(&self, _: u64) -> io::Result<()> {
        unsupported()
    }

    fn fd(&self) -> Option<BorrowedFd<'_>> {
        self.0.fd()
    }
}

/// RWF_DONTCACHE of linux/fs.h, which rustix has no name for.
const DROP_WHAT_IT_BRINGS: ReadWriteFlags = ReadWriteFlags::from_bits_retain(0x80);

/// Reads, and lets go of the pages that only this read has brought in. The kernel does it itself where it knows
/// RWF_DONTCACHE (since Linux 6.14) and the file system does too.
pub(super) fn read_passing_at(
    fd: BorrowedFd<'_>,
    buf: &mut [u8],
    position: u64,
) -> io::Result<usize> {
    let read = retry_on_intr(|| {
        let mut parts = [io::IoSliceMut::new(&mut *buf)];
        rustix::io::preadv2(fd, &mut parts, position, DROP_WHAT_IT_BRINGS)
    });
    match read {
        Err(Errno::OPNOTSUPP | Errno::INVAL | Errno::NOSYS) => read_and_drop(fd, buf, position),
        read => Ok(read?),
    }
}

/// The same on other systems: a first try takes what is in the page cache and nothing else (RWF_NOWAIT), the rest is
/// read without read-ahead and dropped behind (POSIX_FADV_RANDOM and DONTNEED). Now and then it stays: the try makes
/// the kernel read ahead, and a disk that is fast enough has that there before the try looks. Where the kernel cannot
/// tell, all stays.
fn read_and_drop(fd: BorrowedFd<'_>, buf: &mut [u8], position: u64) -> io::Result<usize> {
    let resident = {
        let mut parts = [io::IoSliceMut::new(buf)];
        match rustix::io::preadv2(fd, &mut parts, position, ReadWriteFlags::NOWAIT) {
            Ok(n) => n,
            Err(Errno::AGAIN) => 0,
            // No such flag here, or no such page cache: an ordinary read.
            Err(_) => return Ok(retry_on_intr(|| rustix::io::pread(fd, &mut *buf, position))?),
        }
    };
    if resident == buf.len() {
        return Ok(resident);
    }
    let rest = buf.get_mut(resident..).unwrap_or_default();
    let at = position + resident as u64;
    // Hints: without them more stays in the page cache, no more than that.
    let _ = rustix::fs::fadvise(fd, 0, None, Advice::Random);
    let read = retry_on_intr(|| rustix::io::pread(fd, &mut *rest, at))?;
    let _ = rustix::fs::fadvise(fd, at, NonZeroU64::new(read as u64), Advice::DontNeed);
    Ok(resident + read)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Write;
    use std::process::Command;
    use tempfile::NamedTempFile;

    const PAGE: usize = 4096;

    type Read = fn(BorrowedFd<'_>, &mut [u8], u64) -> io::Result<usize>;

    /// Pages of the file that are in the page cache; `None` if that cannot be told here. Asked by fincore (util-linux): a
    /// read with RWF_NOWAIT would bring some in.
    fn resident_pages(file: &NamedTempFile) -> Option<usize> {
        let words = ["--raw", "--noheadings", "--output", "PAGES"];
        let told = Command::new("fincore").args(words).arg(file.path()).output().ok()?;
        String::from_utf8(told.stdout).ok()?.trim().parse().ok()
    }

    #[test]
    fn a_passing_read_drops_what_it_brought_and_keeps_what_was_there() {
        // In the build's folder, which is on a disk.
        const PAGES: usize = 256;
        let bytes: Vec<u8> = (0..=250).cycle().take(PAGES * PAGE).collect();
        let written_and_dropped = || {
            let mut file = NamedTempFile::new_in(env!("CARGO_MANIFEST_DIR")).unwrap();
            file.write_all(&bytes).unwrap();
            rustix::fs::fdatasync(&file).unwrap();
            rustix::fs::fadvise(&file, 0, None, Advice::DontNeed).unwrap();
            file
        };
        let read_all = |file: &NamedTempFile, read: Read| {
            let mut got = vec![0; bytes.len()];
            let mut at = 0;
            while at < got.len() {
                at += read(file.as_fd(), &mut got[at..], at as u64).unwrap();
            }
            assert!(got == bytes);
        };
        // The kernel may keep a few pages that something else holds for a moment.
        let few = PAGES / 8;
        let file = written_and_dropped();
        if resident_pages(&file).is_none_or(|pages| pages > few) {
            println!(
                "not run: this file system keeps its pages, or fincore is missing (Debian: util-linux-extra)"
            );
            return;
        }
        let mut byte = [0];
        let mut parts = [io::IoSliceMut::new(&mut byte)];
        let is_known = rustix::io::preadv2(&file, &mut parts, 0, DROP_WHAT_IT_BRINGS).is_ok();

        // What the kernel drops is gone each time; `read_and_drop` leaves it now and then.
        for (read, always) in [(read_passing_at as Read, is_known), (read_and_drop, false)] {
            let left = (0..30).map(|_| {
                let file = written_and_dropped();
                read_all(&file, read);
                resident_pages(&file).unwrap()
            });
            let left = if always { left.max() } else { left.min() }.unwrap();
            assert!(
                left <= few,
                "{left} of {PAGES} pages that only this read brought are still there"
            );

            let file = written_and_dropped();
            rustix::io::pread(&file, &mut vec![0; bytes.len()], 0).unwrap();
            read_all(&file, read);
            let left = resident_pages(&file).unwrap();
            assert!(
                left >= PAGES - few,
                "{left} of {PAGES} pages that were there before this read are left"
            );
        }
    }
}
