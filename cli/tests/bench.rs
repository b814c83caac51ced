//! `loglane bench`: what it says of the place that it measures, and what it leaves there.
#![allow(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    reason = "a test that meets the unexpected should panic"
)]

mod rig;
#[path = "../../engine/src/skip.rs"]
mod skip;

use rig::{fails, ok, produce, run, start, stderr, until};
use rustix::process::Signal;
use serde_json::Value;
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

/// All names below a directory, with the bytes of the files.
fn tree(dir: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut found = BTreeMap::new();
    for path in fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path()) {
        found.extend(if path.is_dir() { tree(&path) } else { BTreeMap::new() });
        found.insert(path.clone(), fs::read(&path).unwrap_or_default());
    }
    found
}

/// True once a measurement has made a partition below a directory.
fn has_begun(dir: &Path) -> bool {
    let mut paths = fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path());
    paths.any(|path| path.ends_with("partition.metadata") || has_begun(&path))
}

/// Runs a script with mounts of its own in an empty directory. `$0` is the program. `None` if `mounts` fails on this machine.
fn with_mounts(mounts: &str, script: &str) -> Option<Output> {
    let dir = tempfile::tempdir().unwrap();
    let script = format!("mkdir m && {mounts} && echo mounted >&2 && {script}");
    let mut command = Command::new("unshare");
    command.args(if rustix::process::geteuid().is_root() { ["-m"] } else { ["-rm"] });
    command.args(["sh", "-c", &script, env!("CARGO_BIN_EXE_loglane")]).current_dir(dir.path());
    let output = command.env_remove("LOGLANE_DIR").output().ok();
    let output = output.filter(|output| stderr(output).contains("mounted\n"));
    if output.is_none() {
        skip::skipped(&format!("cannot {mounts}"));
    }
    output
}

fn objects(output: &Output) -> Vec<Value> {
    ok(output).lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

#[test]
fn without_arguments_it_measures_three_things_also_on_a_small_disk_and_warns_of_memory() {
    let script = "TMPDIR=m \"$0\" bench --seconds 0 --json && ls -A m";
    let Some(output) = with_mounts("mount -t tmpfs -o size=80m none m", script) else { return };
    let (figures, said) = (objects(&output), stderr(&output));
    let kinds: Vec<_> =
        figures.iter().map(|one| (one["bench"].as_str().unwrap(), one["class"].as_str())).collect();
    assert_eq!(kinds, [("append", Some("written")), ("append", Some("durable")), ("fetch", None)]);
    for one in figures {
        assert!(
            one["bytes_per_s"].as_f64() > Some(0.0)
                && one["limit_bytes_per_s"].as_f64() > Some(0.0),
            "{one}"
        );
        assert!(one["file_system"] == "tmpfs" && one["in_memory"] == true, "{one}");
    }
    assert!(
        said.contains("warning: m is in memory (tmpfs)") && said.contains("0 B reached a disk"),
        "{said}"
    );
}

#[test]
fn memory_is_seen_below_an_overlay_and_a_loop_device() {
    let tmpfs = "mkdir t && mount -t tmpfs none t";
    let overlay = "mkdir t/l t/u t/w && mount -t overlay -o lowerdir=$PWD/t/l,upperdir=$PWD/t/u,workdir=$PWD/t/w none m";
    let image = "truncate -s 100M t/image && mkfs.ext4 -q t/image && mount -o loop t/image m";
    for (mounts, layers) in [
        ("mount -t ramfs none m".to_owned(), "(ramfs)"),
        (format!("{tmpfs} && {overlay}"), "(overlay over tmpfs)"),
        (format!("{tmpfs} && {image}"), " over tmpfs)"),
    ] {
        let script =
            "\"$0\" --dir m --json --quiet bench durable-fanout --partitions 2 --seconds 0";
        let Some(output) = with_mounts(&mounts, script) else { continue };
        assert_eq!(objects(&output)[0]["in_memory"], true, "{mounts}");
        assert!(stderr(&output).contains(layers), "{}", stderr(&output));
    }
}

#[test]
fn it_says_how_much_of_the_appends_has_reached_the_device() {
    let mounts = "truncate -s 100M image && mkfs.ext4 -q image && mount -o loop image m";
    let script = "\"$0\" --dir m --json bench append --class durable --seconds 0";
    let Some(output) = with_mounts(mounts, script) else { return };
    let (figures, said) = (objects(&output).remove(0), stderr(&output));
    let device = figures["device"].as_str().unwrap();
    assert!(
        device.starts_with("/dev/loop") && said.contains(&format!("ext4 on {device}")),
        "{said}"
    );
    let [bytes, written] =
        ["bytes", "device_written_bytes"].map(|key| figures[key].as_u64().unwrap());
    assert!(0 < bytes && bytes <= written && written < 20 * bytes + (64 << 20), "{figures}");
}

#[test]
fn it_does_not_fill_a_disk() {
    for (size, arguments, says) in [
        ("40m", "", "has 40.00 MiB free, and this needs 64.00 MiB"),
        ("80m", "restart --bytes 1G", "has 80.00 MiB free, and this needs 1.01 GiB"),
        // It deletes nothing while it runs. The supervisor stops it, or the engine does when it sees that the disk is full.
        ("80m", "paced --record-bytes 64K --seconds 600", "error: "),
    ] {
        let script =
            format!("{{ \"$0\" --dir m bench {arguments}; code=$?; ls -A m; exit $code; }}");
        let Some(output) = with_mounts(&format!("mount -t tmpfs -o size={size} none m"), &script)
        else {
            return;
        };
        fails(&output, 1, &[says]);
        assert_eq!(String::from_utf8_lossy(&output.stdout), "", "{arguments}");
    }
}

#[test]
fn no_measurement_leaves_a_file_or_a_process_after_signals() {
    let measurements = [
        "--seconds 600",
        "append --seconds 600",
        "durable-fanout --seconds 600",
        "restart --bytes 64M --rounds 100000",
        "dormant",
        "compaction --bytes 8M --rounds 100000",
        "copy-in --bytes 8M --rounds 1000",
        "fetch --seconds 600",
        "paced --seconds 600",
        "tail --old-bytes 8M --seconds 600",
    ];
    let signals = [(Signal::INT, 130), (Signal::TERM, 143)];
    for (arguments, (signal, code)) in measurements.into_iter().zip(signals.into_iter().cycle()) {
        let dir = tempfile::tempdir().unwrap();
        let words: Vec<&str> = ["bench"].into_iter().chain(arguments.split(' ')).collect();
        let bench = start(&dir.path().join("not/there"), &words);
        until(arguments, || has_begun(dir.path()));
        // People press Ctrl-C again if the program does not end at once.
        bench.signal(signal);
        bench.signal(signal);
        // Each process of the measurement has the pipes, so this waits for all of them.
        fails(&bench.ended(), code, &[]);
        assert!(tree(dir.path()).is_empty(), "{arguments}");
    }
}

#[test]
fn a_data_directory_is_as_it_was_after_a_closed_pipe_an_error_and_a_refusal() {
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join("data");
    ok(&produce(&data, &["--topic", "bench"], "a record of a user\n"));
    let before = tree(dir.path());

    let mut bench = start(&data, &["bench", "fetch", "--seconds", "0", "--log-bytes", "1M"]);
    drop(bench.0.stdout.take());
    assert!(bench.0.wait().unwrap().success());
    fails(&run(&data, &["bench", "append", "--shards", "0"]), 1, &["shards"]);
    let keep = ["bench", "dormant", "--partitions", "2", "--keep", data.to_str().unwrap()];
    fails(&run(&data, &keep), 2, &["was not made by this command"]);
    assert!(tree(dir.path()) == before);
}

#[test]
fn a_kept_directory_is_taken_again_and_nothing_beside_it_is_touched() {
    let dir = tempfile::tempdir().unwrap();
    let (kept, neighbour) = (dir.path().join("kept"), dir.path().join("kept.making"));
    fs::create_dir(&neighbour).unwrap();
    let make =
        ["bench", "dormant", "--partitions", "3", "--only-make", "--keep", kept.to_str().unwrap()];
    ok(&run(dir.path(), &make));
    ok(&run(dir.path(), &make));
    // Version 0.1.0 made no mark.
    fs::remove_file(kept.join("loglane-bench")).unwrap();
    ok(&run(dir.path(), &make));
    assert!(kept.join("bench-2").is_dir() && neighbour.is_dir());
    assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 2);
}

#[test]
fn paced_appends_come_at_the_rate_that_is_asked_for_or_at_parts_of_the_peak() {
    let dir = tempfile::tempdir().unwrap();
    let paced = |flag, values| {
        let words =
            ["bench", "paced", flag, values, "--record-bytes", "10", "--seconds", "0", "--json"];
        objects(&run(dir.path(), &words))
    };
    let figures = paced("--rates", "100,2000");
    assert_eq!(
        figures.iter().map(|one| &one["appends_per_s"]).collect::<Vec<_>>(),
        [100.0, 2000.0]
    );
    for key in ["p50_us", "bare_p50_us"] {
        assert!(figures[1][key].as_f64().unwrap() > 0.0, "{key}: {figures:?}");
    }
    assert!(figures[1]["stolen_ms"].is_u64() && figures[1]["bare_cores"].is_f64(), "{figures:?}");
    assert_eq!(paced("--loads", "3")[0]["load_percent"], 3);
}
