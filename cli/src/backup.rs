//! `loglane backup`: a whole copy of the data directory, also while another process writes to it.

#![forbid(unsafe_code)]

use crate::Global;
use crate::failure::{Exit, Failure};
use crate::output::{Output, bytes_human};
use crate::progress::Progress;
use crate::turns;
use crate::verify::log_bytes;
use clap::Args;
use loglane::{Branched, Error, View};
use serde_json::json;
use std::path::PathBuf;

/// Copy the data directory whole, also while `loglane serve` or another program writes to it. Segments that do not change any
/// more are hard links on the same file system, and take no space there.
#[derive(Args)]
pub(crate) struct Backup {
    /// Where the copy goes: a folder that is missing or empty, outside of the data directory
    #[arg(value_name = "TO")]
    to: PathBuf,
}

impl Backup {
    pub(crate) fn run(self, global: &Global, out: &mut Output) -> Result<Exit, Failure> {
        let dir = global.data_dir()?;
        if !dir.is_dir() {
            let what = format!("{} is not a directory", dir.display());
            return Err(Failure::new(what, "name a data directory by --dir"));
        }
        // The engine keeps other processes out, and recovers the directory if it had crashed.
        let engine = match turns::is_taken(&dir) {
            true => None,
            false => match turns::open_unchanged(&crate::config(&dir), global) {
                Err(Failure::Engine(Error::ReadOnly { .. } | Error::Locked { .. })) => None,
                opened => Some(opened?),
            },
        };
        let view = View::open_only(&dir, |_| false)?;
        let partitions = loglane::inspect::directory(&dir)?.partitions;
        let total = partitions.iter().map(|(_, folder)| log_bytes(folder)).sum();
        let mut progress = Progress::bytes(Some(total), "copied", global.quiet);
        let made = view.back_up(&self.to, |bytes| progress.add(bytes)).map_err(failure)?;
        progress.finish();
        if let Some(engine) = engine {
            engine.close()?;
        }
        let Branched { partitions, linked_bytes, copied_bytes } = made;
        if !global.quiet {
            out.item(
                || {
                    format!(
                        "copied {partitions} partitions to {}: {} as hard links, {} as new files",
                        self.to.display(),
                        bytes_human(linked_bytes),
                        bytes_human(copied_bytes)
                    )
                },
                || {
                    json!({ "to": self.to, "partitions": partitions, "linked_bytes": linked_bytes,
                        "copied_bytes": copied_bytes })
                },
            )?;
        }
        Ok(Exit::Done)
    }
}

fn failure(error: Error) -> Failure {
    match error {
        Error::AlreadyExists { .. } => {
            Failure::new(error.to_string(), "name a folder that is missing or empty")
        }
        other => other.into(),
    }
}
