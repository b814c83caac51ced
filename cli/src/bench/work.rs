//! The work directory of a measurement, its limit of written bytes, and its reports.

#![forbid(unsafe_code)]

use super::device::Device;
use super::limit::failed;
use crate::failure::Failure;
use crate::output::Output;
use loglane::Config;
use serde_json::{Value, json};
use std::io::Write;
use std::path::{Path, PathBuf};

/// No measurement fits into less room than this.
pub(super) const ROOM_MIN: u64 = 32 << 20;
/// With this much room, append and fetch have their usual sizes.
pub(super) const ROOM_USUAL: u64 = 2 << 30;

/// The place of one run.
pub(super) struct Work {
    /// A new directory that only this run uses. The supervisor removes it.
    dir: PathBuf,
    pub(super) device: Device,
    /// The bytes that a measurement may use if it chooses its sizes itself: half of what is free.
    pub(super) room: u64,
    pub(super) quiet: bool,
}

impl Work {
    /// `measured` is where the files of the engine are.
    pub(super) fn new(dir: &Path, measured: &Path, quiet: bool) -> Result<Work, Failure> {
        let device = Device::of(measured);
        let room = free_bytes(measured, &device)? / 2;
        Ok(Work { dir: dir.to_owned(), device, room, quiet })
    }

    /// An empty directory, which is removed when it is dropped.
    pub(super) fn new_dir(&self) -> Result<tempfile::TempDir, Failure> {
        tempfile::tempdir_in(&self.dir).map_err(|e| failed("make a directory in", &self.dir, &e))
    }

    /// The configuration of an engine whose journals and reserve take less than a third of the room.
    pub(super) fn config(&self, dir: impl Into<PathBuf>) -> Config {
        let mut config = crate::config(dir);
        config.replay_bytes_max = config.replay_bytes_max.min(self.room);
        config.reserve_bytes = config.reserve_bytes.min(self.room / 32);
        config
    }

    /// Prints a result at once. The JSON object also says where it was measured.
    pub(super) fn report(
        &self,
        out: &mut Output,
        text: &str,
        mut figures: Value,
    ) -> Result<(), Failure> {
        if let Some(figures) = figures.as_object_mut() {
            figures.insert("device".into(), json!(self.device.name));
            figures.insert("file_system".into(), json!(self.device.file_system));
            figures.insert("in_memory".into(), json!(self.device.is_memory));
        }
        out.item(|| text.to_owned(), || figures)?;
        Ok(out.flush()?)
    }
}

/// The bytes that can still be written to a directory. Files in memory get at most half of the memory that is available.
pub(super) fn free_bytes(dir: &Path, device: &Device) -> Result<u64, Failure> {
    let stat = rustix::fs::statvfs(dir).map_err(|e| failed("look at", dir, &e.into()))?;
    // ramfs, and tmpfs without a size, have no blocks to count.
    let free =
        if stat.f_blocks == 0 { u64::MAX } else { stat.f_bavail.saturating_mul(stat.f_frsize) };
    let memory = device.is_memory.then(available_memory).flatten();
    Ok(memory.map_or(free, |memory| free.min(memory / 2)))
}

fn available_memory() -> Option<u64> {
    Some(number_in("/proc/meminfo", "MemAvailable:")? << 10)
}

/// The number behind a name in a file of /proc.
pub(super) fn number_in(file: &str, name: &str) -> Option<u64> {
    let text = std::fs::read_to_string(file).ok()?;
    text.lines().find_map(|line| line.strip_prefix(name))?.split_whitespace().next()?.parse().ok()
}
