//! `loglane retain`: deletes now all records that are older or more than the settings of topics allow.

#![forbid(unsafe_code)]

use crate::failure::{Exit, Failure};
use crate::output::{Output, bytes_human};
use crate::{Global, dir_lock};
use clap::Args;
use loglane::Error;
use serde_json::json;

#[derive(Args)]
pub(crate) struct Retain {}

impl Retain {
    pub(crate) fn run(self, global: &Global, out: &mut Output) -> Result<Exit, Failure> {
        let dir = global.data_dir()?;
        if !dir.is_dir() {
            let what = format!("data directory {}", dir.display());
            return Err(Error::NotFound { what }.into());
        }
        let engine = dir_lock::open(&crate::config(dir), global)?;
        if !engine.was_clean() {
            // After a crash this recovers every partition, so that retention looks at all of them.
            engine.partitions()?;
        }
        let round = engine.apply_retention();
        engine.close()?;
        // The engine has already named all these partitions on stderr.
        if let Some((_, error)) = round.failed.into_iter().next() {
            return Err(error.into());
        }
        let d = round.deleted;
        let (segments, bytes) = (d.total().segments, d.total().bytes);
        if !global.quiet {
            out.item(
                || format!("deleted segments={segments} bytes={bytes} ({})", bytes_human(bytes)),
                || {
                    json!({
                        "segments": segments, "bytes": bytes,
                        "by_log_start": d.by_log_start.segments, "by_time": d.by_time.segments,
                        "by_bytes": d.by_bytes.segments, "by_records": d.by_records.segments,
                    })
                },
            )?;
        }
        Ok(Exit::Done)
    }
}
