//! The program `loglane`. Each command has its own file, and uses the engine through its public calls.
//!
//! Results go to stdout, and everything else to stderr. If the reader of stdout closes the pipe, the program ends
//! without a message.

#![deny(unsafe_code)]

#[cfg(target_env = "gnu")]
mod allocator;
mod arguments;
mod backup;
mod bench;
mod compact;
mod consume;
mod descriptors;
mod dir_lock;
mod doctor;
mod dump;
mod explain;
mod failure;
mod groups;
mod import;
mod kafka;
mod listener;
mod locks;
mod log;
mod output;
mod partitioner;
mod produce;
mod progress;
mod recover;
mod retain;
mod serve;
mod settings;
mod stop;
mod times;
mod topics;
mod users;
mod verify;

use clap::{Args, Parser, Subcommand};
use failure::{Exit, Failure};
use loglane::Config;
use output::Output;
use std::io::Write;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

const EXIT_CODES: &str = "\
Exit codes:
  0  done
  1  the command failed; stderr says why and what to do
  2  wrong usage
  3  damage was found (dump, verify, consume)
  130, 143  interrupted by Ctrl-C, or by SIGTERM (produce, import, bench); stderr says what was stored

Environment:
  LOGLANE_DIR      the data directory, when --dir is not given
  LOGLANE_BACKEND  auto, io_uring or plain: how the engine talks to the disk
  LOGLANE_MAPPED   auto, on or off: whether small appends and reads go through mapped files, or by system calls
  RUST_LOG         log lines on stderr, e.g. debug; default warn, and info for what serve does";

/// Partitioned append-only logs in Kafka's own file format: write, read, inspect and check them.
#[derive(Parser)]
#[command(name = "loglane", version, after_help = EXIT_CODES, max_term_width = 100)]
struct Cli {
    #[command(flatten)]
    global: Global,
    #[command(subcommand)]
    command: Command,
}

#[derive(Args)]
struct Global {
    /// The data directory: a Kafka log directory
    #[arg(long, global = true, env = "LOGLANE_DIR", value_name = "DIR")]
    dir: Option<PathBuf>,
    /// Print JSON: one object a line for each item
    #[arg(long, global = true)]
    json: bool,
    /// Print nothing but results: no summary, no progress
    #[arg(short, long, global = true)]
    quiet: bool,
    /// How long a command that writes waits for another process that has the directory, e.g. 10m
    #[arg(long, global = true, value_name = "TIME", default_value = "5s", value_parser = arguments::duration)]
    wait: Duration,
}

#[derive(Subcommand)]
enum Command {
    /// Run a broker for Kafka's clients that acknowledges a record when it is on disk
    #[command(after_help = EXIT_CODES)]
    Serve(serve::Serve),
    /// Add, list and delete the users of `loglane serve`; works while it runs
    #[command(subcommand, after_help = EXIT_CODES)]
    Users(users::Users),
    /// Create, list, describe, alter and delete topics
    #[command(subcommand, after_help = EXIT_CODES)]
    Topics(topics::Topics),
    /// Append a record for each line of stdin
    #[command(after_help = EXIT_CODES)]
    Produce(produce::Produce),
    /// Append the batches of a segment file or of a stream as they are
    #[command(after_help = EXIT_CODES)]
    Import(import::Import),
    /// Print records; works while another process writes
    #[command(after_help = EXIT_CODES)]
    Consume(consume::Consume),
    /// List, describe, reset and delete consumer groups
    #[command(subcommand, after_help = EXIT_CODES)]
    Groups(groups::Groups),
    /// Show the content of a log's files, as Kafka's DumpLogSegments does
    #[command(after_help = EXIT_CODES)]
    Dump(dump::Dump),
    /// Check every byte of a data directory; changes nothing
    #[command(after_help = EXIT_CODES)]
    Verify(verify::Verify),
    /// Say why each segment of a partition is still there, and when it will be deleted; works while another process
    /// writes
    #[command(after_help = EXIT_CODES)]
    Explain(explain::Explain),
    /// Delete records now that are older or more than the settings of topics allow
    #[command(after_help = EXIT_CODES)]
    Retain(retain::Retain),
    /// Copy the data directory whole, also while another process writes to it
    #[command(after_help = EXIT_CODES)]
    Backup(backup::Backup),
    /// Recover a directory after a crash, so that Apache Kafka can open it
    #[command(after_help = EXIT_CODES)]
    Recover(recover::Recover),
    /// Compact a topic now: keep the newest record of each key
    #[command(after_help = EXIT_CODES)]
    Compact(compact::Compact),
    /// Hand topics over to Apache Kafka
    #[command(subcommand, after_help = EXIT_CODES)]
    Kafka(kafka::Kafka),
    /// Look at machine, file system and directory, and say what could be better
    #[command(after_help = EXIT_CODES)]
    Doctor(doctor::Doctor),
    /// Measure the engine beside the bare limit of the machine
    ///
    /// Without a command it measures append, durable append and fetch, in less than a minute. It works in a new directory in --dir,
    /// or in the temporary directory, and removes that at the end.
    #[command(after_help = EXIT_CODES)]
    Bench(bench::Bench),
}

impl Global {
    /// The data directory, which most commands need.
    fn data_dir(&self) -> Result<PathBuf, Failure> {
        self.dir.clone().ok_or_else(|| {
            let what = "no data directory was given";
            Failure::usage(what, "name it with --dir DIR, or set LOGLANE_DIR")
        })
    }
}

/// The configuration with which commands open a directory. Retention and compaction are off, so that a command deletes
/// only what the user asks for.
fn config(dir: impl Into<PathBuf>) -> Config {
    let mut config = Config::new(dir);
    config.retention_check_interval_ms = 0;
    config.compaction_interval_ms = 0;
    config
}

fn main() -> ExitCode {
    let cli = Cli::parse();
    #[cfg(target_env = "gnu")]
    if let Command::Serve(_) = cli.command {
        allocator::keep_little();
    }
    let levels = log::start(match cli.command {
        // A service reports what it does only in its log.
        Command::Serve(_) => "warn,loglane_broker=info,loglane::serve=info",
        _ => "warn",
    });
    descriptors::raise_limit();
    let mut out = Output::new(cli.global.json);
    let global = &cli.global;
    let result = match cli.command {
        Command::Serve(command) => command.run(global, &mut out, Some(Arc::new(levels))),
        Command::Users(command) => command.run(global, &mut out),
        Command::Topics(command) => command.run(global, &mut out),
        Command::Produce(command) => command.run(global, &mut out),
        Command::Import(command) => command.run(global, &mut out),
        Command::Consume(command) => command.run(global, &mut out),
        Command::Groups(command) => command.run(global, &mut out),
        Command::Dump(command) => command.run(global, &mut out),
        Command::Verify(command) => command.run(global, &mut out),
        Command::Explain(command) => command.run(global, &mut out),
        Command::Retain(command) => command.run(global, &mut out),
        Command::Backup(command) => command.run(global, &mut out),
        Command::Recover(command) => command.run(global, &mut out),
        Command::Compact(command) => command.run(global, &mut out),
        Command::Kafka(command) => command.run(global, &mut out),
        Command::Doctor(command) => command.run(global, &mut out),
        Command::Bench(command) => command.run(global, &mut out),
    };
    // Results from before a failure are printed before the message of the failure.
    let flushed = out.flush().map_err(Failure::from);
    match result.and_then(|exit| flushed.map(|()| exit)) {
        Ok(exit) => exit.code(),
        Err(failure) => failure.report(),
    }
}

/// The exit status of a command that looks for damage.
fn exit_for(damaged: bool) -> Exit {
    if damaged { Exit::Damage } else { Exit::Done }
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_arguments_are_consistent() {
        use clap::CommandFactory;
        super::Cli::command().debug_assert();
    }
}
