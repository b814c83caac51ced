//! Decides whether appends and reads may use memory-mapped files here, and how much they may map.

#![forbid(unsafe_code)]

use super::Switch;
use super::budget::Limits;
use super::memory::memory_bytes;
use super::sigbus::{self, GUARDS_MAX};
use super::syncfs::version;
use super::window::{self, PAGE_BYTES};
use std::fs::File;
use std::io;
use std::path::Path;

/// The first kernel that brings pages in for writing, and says so if it cannot (`MADV_POPULATE_WRITE`).
const POPULATES: (u32, u32) = (5, 14);
/// Types of file systems (statfs(2)). On these, a page whose blocks are reserved can be written as long as nothing goes wrong. Btrfs gives it
/// new blocks at each writeback, and others were not looked at.
const EXT4: u64 = 0xef53;
const XFS: u64 = 0x5846_5342;
const TMPFS: u64 = 0x0102_1994;

/// Overrides [`Switch::Auto`]: `off` or `on`.
const MAPPED_VARIABLE: &str = "LOGLANE_MAPPED";
/// Most memory for windows, and the part of all memory that they get.
const WINDOW_BYTES_MAX: u64 = 256 << 20;
const WINDOW_PART: u64 = 32;

/// The settings of an engine for mapped files.
#[derive(Clone, Copy, Debug)]
pub(crate) struct MappingOptions {
    /// `On` maps small appends and reads on ext4, XFS and tmpfs, and `Off` maps nothing and installs no handler.
    ///
    /// `Auto` maps no appends on XFS. There the first store after each writeback faults once the file system has shut down
    /// (`xfs_buffered_write_iomap_begin` in fs/xfs/xfs_iomap.c), or is full while a copy shares the block. The handler of SIGBUS survives that,
    /// but a host can take it away, and so events as ordinary as these should not depend on it.
    pub(crate) choice: Switch,
    pub(crate) count_max: u32,
    pub(crate) bytes_max: u64,
}

impl MappingOptions {
    /// An eighth of the kernel's default for `vm.max_map_count`, and a quarter of the smallest address space of arm64, which has 39 bits.
    pub(crate) const DEFAULT: MappingOptions =
        MappingOptions { choice: Switch::Auto, count_max: 8192, bytes_max: 128 << 30 };
    /// The largest `count_max`.
    pub(crate) const COUNT_MAX: u32 = GUARDS_MAX;
}

/// What is mapped in a directory.
#[derive(Debug)]
pub(super) struct MmapPolicy {
    /// Bytes that may be mapped for appends, or why they are not.
    pub(super) windows: Result<u64, String>,
    /// True if files are mapped for reads.
    pub(super) mmap_reads: bool,
    pub(super) constraints: MmapConstraints,
}

/// What each mapping of a file has to meet.
#[derive(Clone, Copy, Debug)]
pub(super) struct MmapConstraints {
    pub(super) limits: Limits,
    /// The type of file system that the offer was made for.
    file_system: Option<u64>,
}

impl MmapPolicy {
    pub(super) fn new(dir: &Path, options: MappingOptions) -> MmapPolicy {
        let file_system = rustix::fs::statfs(dir).map(|found| type_of(&found));
        let variable = std::env::var(MAPPED_VARIABLE).ok();
        let choice = choose(options.choice, variable.as_deref());
        let mmap_reads =
            choice.and_then(|choice| {
                check_kernel()?;
                match file_system.map_err(|e| e.to_string())? {
                    EXT4 | XFS | TMPFS => Ok(choice),
                    _ => Err("only ext4, XFS and tmpfs are known to keep a reserved page writable"
                        .into()),
                }
            });
        let windows = mmap_reads.clone().and_then(|choice| match (choice, file_system) {
            (Switch::Auto, Ok(XFS)) => Err(
                "XFS raises SIGBUS for mapped appends when it stops or fills up; the option mapped=on maps them anyway"
                    .into(),
            ),
            _ => Ok((memory_bytes() / WINDOW_PART).min(WINDOW_BYTES_MAX)),
        });
        let limits = Limits::new(options.count_max, options.bytes_max);
        let constraints = MmapConstraints { limits, file_system: file_system.ok() };
        MmapPolicy { windows, mmap_reads: mmap_reads.is_ok(), constraints }
    }
}

impl MmapConstraints {
    /// Says why this thread should not map a file, apart from the budget.
    pub(super) fn check(&self, file: &File) -> io::Result<()> {
        // The folder of a partition may be a link to another disk.
        if Some(type_of(&rustix::fs::fstatfs(file)?)) != self.file_system {
            return Err(io::Error::other("the file is on another file system than its directory"));
        }
        match sigbus::protects_this_thread(sigbus::milliseconds()) {
            true => Ok(()),
            false => Err(io::Error::other("the host blocks SIGBUS, or has replaced its handler")),
        }
    }

    /// For files in a directory, on a budget of their own. `None` where nothing is mapped; then the test is skipped.
    #[cfg(test)]
    pub(super) fn apart(dir: &Path, count_max: u32, bytes_max: u64) -> Option<MmapConstraints> {
        let mmap_policy =
            MmapPolicy::new(dir, MappingOptions { choice: Switch::On, ..MappingOptions::DEFAULT });
        mmap_policy.windows.inspect_err(|reason| crate::skip::skipped(reason)).ok()?;
        Some(MmapConstraints {
            limits: Limits::apart(count_max, bytes_max),
            ..mmap_policy.constraints
        })
    }
}

/// True on ext4 and XFS.
pub(super) fn writes_in_place(file: &File) -> bool {
    rustix::fs::fstatfs(file).is_ok_and(|found| matches!(type_of(&found), EXT4 | XFS))
}

fn type_of(found: &rustix::fs::StatFs) -> u64 {
    found.f_type as u64 & 0xffff_ffff
}

/// The choice that holds, or who has turned mappings off.
fn choose(choice: Switch, variable: Option<&str>) -> Result<Switch, String> {
    match (choice, variable) {
        (Switch::Off, _) => Err("the option mapped=off asks for it".into()),
        (Switch::Auto, Some("off")) => Err(format!("{MAPPED_VARIABLE}=off asks for it")),
        (Switch::Auto, Some("on")) => Ok(Switch::On),
        _ => Ok(choice),
    }
}

fn check_kernel() -> Result<(), String> {
    let release = rustix::system::uname().release().to_string_lossy().into_owned();
    if version(&release).is_none_or(|version| version < POPULATES) {
        return Err(format!(
            "the kernel is {release}, and 5.14 is the first that can do it safely"
        ));
    }
    match window::page_bytes() {
        PAGE_BYTES => Ok(()),
        page => Err(format!("pages have {page} bytes here, and only those of 4096 were tried")),
    }
}

#[cfg(test)]
mod tests {
    use super::Switch::{Auto, Off, On};
    use super::*;

    #[test]
    fn the_variable_overrides_auto_only() {
        assert_eq!(choose(Auto, None), Ok(Auto));
        assert_eq!(choose(Auto, Some("on")), Ok(On));
        assert!(choose(Auto, Some("off")).unwrap_err().contains("LOGLANE_MAPPED=off"));
        assert_eq!(choose(On, Some("off")), Ok(On));
        assert!(choose(Off, Some("on")).unwrap_err().contains("mapped=off"));
    }
}
