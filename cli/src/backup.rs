//! `loglane backup`: a whole copy of the data directory, also while another process writes to it.

#![forbid(unsafe_code)]

use crate::Global;
use crate::dir_lock;
use crate::failure::{Exit, Failure};
use crate::output::{Output, bytes_human};
use crate::progress::Progress;
use crate::verify::log_bytes;
use clap::Args;
use loglane::{Branched, Error, View};
use serde_json::json;
use std::path::PathBuf;

/// Copy the data directory as it is at one instant, also while `loglane serve` or another program writes to it. Segments that do not change any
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
        let partitions = loglane::inspect::directory(&dir)?.partitions;
        let total = partitions.iter().map(|(_, folder)| log_bytes(folder)).sum();
        let back_up = || {
            let mut progress = Progress::bytes(Some(total), "copied", global.quiet);
            View::open_only(&dir, |_| false)?.back_up(&self.to, |bytes| progress.add(bytes))
        };
        let made = match back_up() {
            // Short commands open and close the directory all the time. They wait while this one has its turn.
            Err(busy @ Error::Busy { .. }) => {
                let Ok(engine) = dir_lock::open_unchanged(&crate::config(&dir), global) else {
                    return Err(failure(busy));
                };
                back_up().and_then(|made| engine.close().map(|()| made))
            }
            made => made,
        };
        let made = made.map_err(failure)?;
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
        Error::Busy { partition, .. } => Failure::new(
            format!("{partition} was truncated or deleted again and again while it was copied"),
            "try again when there is less of that",
        ),
        Error::Timeout { .. } => Failure::new(
            "the process that writes to the directory has given no snapshot for two minutes",
            "look into its log: it needs some free space for that, and a host that runs the engine has to poll it",
        ),
        other => other.into(),
    }
}
