//! `loglane kafka leave`: takes the directory of a cluster's broker out of its cluster.

#![forbid(unsafe_code)]

use crate::Global;
use crate::dir_lock::{self, WaitPolicy};
use crate::failure::{Exit, Failure};
use crate::output::Output;
use clap::Args;
use loglane::EngineOptions;
use serde_json::json;
use std::path::PathBuf;

/// The logs of a broker in a cluster are replicas, and only that broker writes to them. After this command every command and program
/// can. The directory keeps its records, also those that the cluster has not committed, and it cannot join that cluster again.
///
/// To keep the broker, run this on a copy: loglane backup TO, and then loglane kafka leave TO.
#[derive(Args)]
pub(crate) struct Leave {
    /// The data directory; default: --dir
    #[arg(value_name = "DIR")]
    path: Option<PathBuf>,
}

impl Leave {
    pub(super) fn run(self, global: &Global, out: &mut Output) -> Result<Exit, Failure> {
        let dir = self.path.map_or_else(|| global.data_dir(), Ok)?;
        if !dir.is_dir() {
            let what = format!("{} is not a directory", dir.display());
            return Err(Failure::new(what, "name a data directory by --dir"));
        }
        let options = EngineOptions::from(crate::config(&dir));
        let options = options.cluster_member(true).leave_cluster(true);
        let engine = dir_lock::open_with(&dir, &options, &WaitPolicy::of(global))?;
        let cluster = engine.membership().map(|mark| mark.cluster_id);
        engine.close()?;
        out.item(
            || match &cluster {
                Some(cluster) => format!("{} has left the cluster {cluster}", dir.display()),
                None => format!("{} is in no cluster; nothing to do", dir.display()),
            },
            || json!({ "dir": dir, "left_cluster": cluster }),
        )?;
        Ok(Exit::Done)
    }
}
