//! How many file mappings the engines of a process have, and how much address space these take.
//!
//! A process that has `vm.max_map_count` mappings, or has reached `RLIMIT_AS`, gets no thread and no memory (mmap(2), `ENOMEM`). Both limits
//! are the process's, so all its engines count in one [`Budget`], and each compares that with its own [`Limits`]. Reads and appends have half
//! of the limits each, so that neither takes all from the other.

#![forbid(unsafe_code)]

use super::mmap_read::MappedFiles;
use super::sigbus;
use super::window::page_bytes;
use rustix::process::{Resource, getrlimit};
use std::fs::read_to_string;
use std::sync::atomic::{AtomicU64, Ordering};

/// Whatever the settings say, mappings get only this part of `vm.max_map_count`,
const COUNT_PART: u64 = 4;
/// and only this part of the address space that the host has left under `RLIMIT_AS`.
const ADDRESS_PART: u64 = 8;

static OF_PROCESS: Budget = Budget::new();

/// The file mappings of all engines of this process.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct MappingStat {
    /// Mappings of segments that are read often.
    pub for_reads: u64,
    /// Mappings of the ends of segments that get many small appends.
    pub for_appends: u64,
    /// Address space of both kinds.
    pub bytes: u64,
    /// Mappings that were given up after a SIGBUS, since the process began.
    pub faults: u64,
}

/// Counts the file mappings of all engines of this process. The options `mappings_max` and `mapped_bytes_max` limit them.
#[must_use]
pub fn mapping_stat() -> MappingStat {
    MappingStat {
        for_reads: OF_PROCESS.reads.count.load(Ordering::Relaxed),
        for_appends: OF_PROCESS.writes.count.load(Ordering::Relaxed),
        bytes: OF_PROCESS.bytes(),
        faults: sigbus::faults(),
    }
}

/// What a mapping is for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Access {
    Read,
    Write,
}

/// What is mapped.
#[derive(Debug)]
struct Budget {
    reads: Used,
    writes: Used,
    files: MappedFiles,
}

#[derive(Debug)]
struct Used {
    count: AtomicU64,
    bytes: AtomicU64,
}

impl Budget {
    const fn new() -> Budget {
        const fn nothing() -> Used {
            Used { count: AtomicU64::new(0), bytes: AtomicU64::new(0) }
        }
        Budget { reads: nothing(), writes: nothing(), files: MappedFiles::new() }
    }

    fn bytes(&self) -> u64 {
        self.reads.bytes.load(Ordering::Relaxed) + self.writes.bytes.load(Ordering::Relaxed)
    }
}

/// Up to where an engine adds mappings to those of the process.
#[derive(Clone, Copy, Debug)]
pub(super) struct Limits {
    budget: &'static Budget,
    count: u64,
    bytes: u64,
}

impl Limits {
    /// The limits of the settings, as far as the kernel has room for them.
    pub(super) fn new(count: u32, bytes: u64) -> Limits {
        let of_kernel = first_number("/proc/sys/vm/max_map_count").unwrap_or(u64::MAX);
        Limits { budget: &OF_PROCESS, count: u64::from(count).min(of_kernel / COUNT_PART), bytes }
    }

    /// Limits on a budget of their own: tests run side by side.
    #[cfg(test)]
    pub(super) fn apart(count: u32, bytes: u64) -> Limits {
        Limits { budget: Box::leak(Box::new(Budget::new())), ..Limits::new(count, bytes) }
    }

    /// The files that are mapped for reads.
    pub(super) fn files(&self) -> &'static MappedFiles {
        &self.budget.files
    }

    /// True if a mapping of this length fits once there is no other.
    pub(super) fn allow(&self, bytes: usize) -> bool {
        self.count / 2 > 0 && bytes as u64 <= self.bytes_now() / 2
    }

    /// Takes room for one mapping. `None` if there is none.
    pub(super) fn take(&self, access: Access, bytes: usize) -> Option<Share> {
        let used = match access {
            Access::Read => &self.budget.reads,
            Access::Write => &self.budget.writes,
        };
        let add = |to: &AtomicU64, more: u64, most: u64| {
            let sum = |now: u64| now.checked_add(more).filter(|sum| *sum <= most);
            to.fetch_update(Ordering::Relaxed, Ordering::Relaxed, sum).ok()
        };
        add(&used.count, 1, self.count / 2)?;
        let mut share = Share { used, access, bytes: 0 };
        add(&used.bytes, bytes as u64, self.bytes_now() / 2)?;
        share.bytes = bytes;
        Some(share)
    }

    /// The limit of bytes. The host may change `RLIMIT_AS` and its own size at any time.
    fn bytes_now(&self) -> u64 {
        let Some(limit) = getrlimit(Resource::As).current else { return self.bytes };
        // The first number is the size of the address space in pages (proc_pid_statm(5)).
        let size = first_number("/proc/self/statm").map_or(limit, |pages| pages * page_bytes());
        let of_host = size.saturating_sub(self.budget.bytes());
        self.bytes.min(limit.saturating_sub(of_host) / ADDRESS_PART)
    }
}

fn first_number(path: &str) -> Option<u64> {
    read_to_string(path).ok()?.split_ascii_whitespace().next()?.parse().ok()
}

/// The room for one mapping, until it is dropped.
#[derive(Debug)]
pub(super) struct Share {
    used: &'static Used,
    access: Access,
    bytes: usize,
}

impl Share {
    pub(super) fn access(&self) -> Access {
        self.access
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }
}

impl Drop for Share {
    fn drop(&mut self) {
        self.used.bytes.fetch_sub(self.bytes as u64, Ordering::Relaxed);
        self.used.count.fetch_sub(1, Ordering::Relaxed);
    }
}

#[cfg(all(test, not(miri)))]
mod tests {
    use super::*;

    #[test]
    fn reads_and_appends_have_half_of_each_limit_and_give_it_back() {
        let limits = Limits::apart(4, 200);
        for _ in 0..2 {
            let first = limits.take(Access::Read, 60).unwrap();
            assert!(limits.take(Access::Read, 41).is_none(), "too many bytes");
            let second = limits.take(Access::Read, 30).unwrap();
            assert!(limits.take(Access::Read, 1).is_none(), "too many mappings");
            let append = limits.take(Access::Write, 100).unwrap();
            assert!(limits.take(Access::Write, 1).is_none());
            assert_eq!(limits.budget.bytes(), 190);
            drop((first, second, append));
        }
        assert!(limits.allow(100) && !limits.allow(101));
    }
}
