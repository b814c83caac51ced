//! `loglane doctor`: looks at the machine, the file system and the directory, and says what could be better.

#![forbid(unsafe_code)]

use crate::failure::{Exit, Failure};
use crate::output::{Output, bytes_human};
use crate::{Global, dir_lock};
use clap::Args;
use loglane::inspect;
use loglane::io::{BackendChoice, Finding, Verdict, open, probe};
use loglane::{Config, Error};
use serde_json::json;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::time::Duration;

#[derive(Args)]
pub(crate) struct Doctor {
    /// The directory to look at; default: --dir
    #[arg(value_name = "DIR")]
    path: Option<PathBuf>,
    /// Open the directory, then every partition, park them again, and say what memory each takes. No
    /// other process may have it open; a crash is recovered from
    #[arg(long)]
    memory: bool,
}

impl Doctor {
    pub(crate) fn run(self, global: &Global, out: &mut Output) -> Result<Exit, Failure> {
        let dir = self.path.map_or_else(|| global.data_dir(), Ok)?;
        if self.memory {
            return memory(&dir, global, out);
        }
        let mut findings = probe(&dir).findings;
        findings.extend(backend(&dir));
        findings.extend(state(&dir));
        if out.json {
            for f in &findings {
                out.object(
                    &json!({ "name": f.name, "value": f.value, "verdict": f.verdict.name(),
                    "advice": f.advice }),
                )?;
            }
            return Ok(Exit::Done);
        }
        let width = |of: fn(&Finding) -> usize| findings.iter().map(of).max().unwrap_or(0);
        let (names, values) = (width(|f| f.name.len()), width(|f| f.value.len()).min(60));
        for f in &findings {
            let verdict = f.verdict.name();
            writeln!(out, "{verdict:8} {:names$}  {:values$}  {}", f.name, f.value, f.advice)?;
        }
        Ok(Exit::Done)
    }
}

/// Prints the memory of an engine by classes, three times: when the directory is open, when all partitions are open,
/// and when they are parked again.
fn memory(dir: &Path, global: &Global, out: &mut Output) -> Result<Exit, Failure> {
    // `Engine::open` would create a missing directory.
    if !dir.is_dir() {
        return Err(Error::NotFound { what: format!("data directory {}", dir.display()) }.into());
    }
    let engine = dir_lock::open_unchanged(&Config::new(dir), global)?;
    let dormant = engine.memory()?;
    let partitions = engine.partitions()?.len();
    let open = engine.memory()?;
    engine.park_idle(Duration::ZERO)?;
    let parked = engine.memory()?;
    engine.close()?;
    let classes = dormant.classes().into_iter().zip(open.classes()).zip(parked.classes());
    let rows = classes.map(|(((name, a), (_, b)), (_, c))| (name, [a, b, c]));
    let total = [("total", [dormant.total(), open.total(), parked.total()])];
    let row = |name: &str, columns: [String; 3]| {
        let [dormant, open, parked] = columns;
        format!("{name:12} {dormant:>12} {open:>12} {parked:>12}")
    };
    if !out.json {
        let head = ["dormant".to_owned(), format!("{partitions} open"), "parked".to_owned()];
        writeln!(out, "{}", row("", head))?;
    }
    for (name, bytes) in rows.chain(total) {
        let [dormant, open, parked] = bytes;
        let text = || row(name, bytes.map(bytes_human));
        let object = || {
            json!({ "class": name, "dormant_bytes": dormant, "open_bytes": open,
                "parked_bytes": parked })
        };
        out.item(text, object)?;
    }
    Ok(Exit::Done)
}

/// Says which backend an engine would use for this directory.
fn backend(dir: &Path) -> Vec<Finding> {
    let finding =
        |name, value: String, verdict, advice: String| Finding { name, value, verdict, advice };
    let disk = match open(dir, BackendChoice::Auto) {
        Ok(disk) => disk,
        Err(error) => {
            let advice = "Allow io_uring, or set LOGLANE_BACKEND to auto.".to_owned();
            return vec![finding("backend", error.to_string(), Verdict::Problem, advice)];
        }
    };
    let backend = disk.backend();
    let appends = match disk.offers_windows() {
        Ok(_) => {
            let advice = "They are copied into mapped files, without a system call.".to_owned();
            finding("small appends", "mapped".into(), Verdict::Ok, advice)
        }
        Err(reason) => {
            let advice = format!("Each takes a system call: {reason}.");
            finding("small appends", "written".into(), Verdict::Note, advice)
        }
    };
    vec![
        finding("backend", backend.kind.name().into(), Verdict::Ok, backend.reason.clone()),
        appends,
    ]
}

fn state(dir: &Path) -> Vec<Finding> {
    let Ok(found) = inspect::directory(dir) else { return Vec::new() };
    let finding = |name, value: String, advice: &str| Finding {
        name,
        value,
        verdict: Verdict::Ok,
        advice: advice.into(),
    };
    let writer = match found.writer_is_live {
        true => finding("writer", "live".into(), "Reading works; a second writer is refused."),
        false => finding("writer", "none".into(), "Nothing to do."),
    };
    let clean = match (found.is_clean, found.writer_is_live, found.partitions.is_empty()) {
        (true, _, _) => finding("closed", "cleanly".into(), "The next open needs no recovery."),
        (false, true, _) => finding("closed", "no, in use".into(), "Nothing to do."),
        (false, false, true) => finding("closed", "never used".into(), "Nothing to do."),
        (false, false, false) => Finding {
            verdict: Verdict::Note,
            ..finding("closed", "not cleanly".into(), "The next open recovers; nothing to do.")
        },
    };
    let count = found.partitions.len().to_string();
    let replay = format!(
        "{} at most: {} of journals, {} of segments",
        bytes_human(found.replay_bytes()),
        bytes_human(found.journal_bytes),
        bytes_human(found.unsynced_bytes)
    );
    let advice = "What a restart reads after a power cut; replay_bytes_max bounds it.";
    vec![
        writer,
        clean,
        finding("partitions", count, "Nothing to do."),
        finding("replay", replay, advice),
    ]
}
