//! Counts the instructions of the hot functions under valgrind and compares them with their limits: `make instructions`.
//! No neighbour on the machine changes these numbers.
//!
//! Without an argument it runs itself under callgrind once for each function; with the name of one it prepares that one's
//! work and does it, and callgrind counts only in between.

#![allow(clippy::unwrap_used, reason = "a bench")]

use hot::Log;
use loglane::format::{BatchBuilder, Codec};
use std::hint::black_box;
use std::process::{Command, ExitCode};

/// The functions and how many instructions each may take on x86_64, about a tenth more than it took when it was last made
/// faster. Those of the kernel are not counted: a fetch looks at headers in memory, where a system call would take more.
const LIMITS: [(&str, u64); 4] =
    [("build", 30_000), ("read", 22_000), ("append", 6_700_000), ("fetch", 870_000)];

/// Callgrind counts while this runs: it is told so by its name.
#[inline(never)]
fn counted_by_callgrind(work: &mut dyn FnMut()) {
    work();
    // Without it the call could be the last thing done, and would be no call.
    black_box(());
}

fn work(name: &str) {
    match name {
        "build" => {
            let mut builder = BatchBuilder::new(Codec::None);
            let mut built = None;
            counted_by_callgrind(&mut || built = Some(hot::build(&mut builder).unwrap()));
            assert!(black_box(built).is_some());
        }
        "read" => {
            let batch = hot::batch().unwrap();
            let mut bytes = 0;
            counted_by_callgrind(&mut || bytes = hot::read(&batch));
            assert_eq!(bytes, 6_400);
        }
        "append" => {
            let log = Log::new().unwrap();
            counted_by_callgrind(&mut || log.append().unwrap());
        }
        "fetch" => {
            let log = Log::new().unwrap();
            let mut bytes = 0;
            counted_by_callgrind(&mut || bytes = log.fetch().unwrap());
            assert!(bytes > 0);
        }
        _ => panic!("there is no function {name}"),
    }
}

/// How many instructions callgrind counts for a function.
fn count(name: &str) -> Result<u64, String> {
    let output = Command::new("valgrind")
        .args(["--tool=callgrind", "--callgrind-out-file=/dev/null"])
        .arg("--toggle-collect=*counted_by_callgrind*")
        .arg(std::env::current_exe().unwrap())
        .arg(name)
        .output()
        .map_err(|error| format!("valgrind does not start: {error}"))?;
    let said = String::from_utf8_lossy(&output.stderr);
    if !output.status.success() {
        return Err(format!("{}\n{said}", output.status));
    }
    let counted = said.lines().find_map(|line| line.split_once("Collected : "));
    counted.and_then(|(_, number)| number.trim().parse().ok()).ok_or(format!("no count in\n{said}"))
}

fn main() -> ExitCode {
    if let Some(name) = std::env::args().nth(1) {
        work(&name);
        return ExitCode::SUCCESS;
    }
    let mut failed = 0;
    for (name, limit) in LIMITS {
        let verdict = match count(name) {
            Err(error) => error,
            Ok(count) if count > limit => format!("{count} of at most {limit}: TOO MANY"),
            Ok(count) if count < limit / 3 => {
                format!(
                    "{count}, a third of its limit of {limit}: is the work done? Then lower the limit"
                )
            }
            Ok(count) => {
                println!("{name:8} {count:>9} instructions, at most {limit}");
                continue;
            }
        };
        println!("{name:8} {verdict}");
        failed += 1;
    }
    println!("{} passed, {failed} failed", LIMITS.len() - failed);
    ExitCode::from(u8::from(failed > 0))
}
