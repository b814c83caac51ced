//! `loglane serve` as a process: it says where it listens, ends cleanly, and is not open to others by accident.
#![allow(clippy::unwrap_used, reason = "a test that meets the unexpected should panic")]

mod rig;

use rig::{fails, feed, ok, run, start};
use rustix::process::Signal;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};

#[test]
fn workers_of_a_share_group_print_each_record_once() {
    let dir = tempfile::tempdir().unwrap();
    ok(&feed(dir.path(), &["produce", "--topic", "t"], rig::numbers(0..100).as_bytes()));
    let work = |count| {
        run(
            dir.path(),
            &[
                "consume",
                "--topic",
                "t",
                "--share-group",
                "jobs",
                "--follow",
                "--from-beginning",
                "--max-records",
                count,
            ],
        )
    };
    let alone = work("1");
    assert!(!alone.status.success() && rig::stderr(&alone).contains("start `loglane serve`"));
    let small = [
        "--set",
        "offsets.topic.num.partitions=1",
        "--set",
        "share.coordinator.state.topic.num.partitions=1",
    ];
    let mut serve =
        start(dir.path(), &[&["serve", "--listen", "127.0.0.1:0"][..], &small].concat());
    let mut stdout = BufReader::new(serve.0.stdout.take().unwrap());
    stdout.read_line(&mut String::new()).unwrap();
    assert_eq!(ok(&work("30")), rig::numbers(0..30));
    assert_eq!(ok(&work("70")), rig::numbers(30..100));
}

#[test]
fn it_serves_until_a_signal_and_leaves_a_directory_that_needs_no_recovery() {
    let dir = tempfile::tempdir().unwrap();
    let mut serve = start(dir.path(), &["serve", "--listen", "127.0.0.1:0"]);
    let mut line = String::new();
    let mut stdout = BufReader::new(serve.0.stdout.take().unwrap());
    stdout.read_line(&mut line).unwrap();
    let address = line.split([' ', ',']).nth(2).unwrap();
    // Metadata, version 1, of a topic t, which is made.
    let request = b"\0\0\0\x11\0\x03\0\x01\0\0\0\x07\xff\xff\0\0\0\x01\0\x01t";
    let mut client = TcpStream::connect(address).unwrap();
    client.write_all(request).unwrap();
    let mut head = [0; 8];
    client.read_exact(&mut head).unwrap();
    assert_eq!(head.last(), Some(&7), "the answer to this request");
    serve.signal(Signal::TERM);
    assert_eq!(serve.0.wait().unwrap().code(), Some(0));
    assert!(dir.path().join(".kafka_cleanshutdown").exists());
    assert!(ok(&run(dir.path(), &["topics", "list"])).contains('t'));
}

#[test]
fn it_waits_for_the_process_that_has_the_directory_and_listens_when_that_has_ended() {
    let dir = tempfile::tempdir().unwrap();
    let other = loglane::Engine::open(loglane::Config::new(dir.path())).unwrap();
    // The other one may be a broker on the same address.
    let listens = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listens.local_addr().unwrap().to_string();
    fails(&run(dir.path(), &["serve", "--listen", &address, "--wait", "0s"]), 1, &["in use"]);
    let mut serve = start(dir.path(), &["serve", "--listen", &address, "--wait", "1h"]);
    let mut line = String::new();
    BufReader::new(serve.0.stderr.take().unwrap()).read_line(&mut line).unwrap();
    assert!(line.contains("another process has") && line.contains("waiting"), "{line}");
    drop(listens);
    other.close().unwrap();
    line.clear();
    BufReader::new(serve.0.stdout.take().unwrap()).read_line(&mut line).unwrap();
    assert!(line.contains(&address), "{line}");
}

#[test]
fn what_it_cannot_do_it_says_with_the_way_out() {
    let dir = tempfile::tempdir().unwrap();
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = taken.local_addr().unwrap().to_string();
    fails(&run(dir.path(), &["serve", "--listen", &address]), 1, &[&address, "--listen"]);
    let open = ["serve", "--listen", "0.0.0.0:0"];
    fails(&run(dir.path(), &open), 2, &["other machines", "--insecure"]);
    fails(&run(dir.path(), &[&open[..], &["--insecure"]].concat()), 2, &["--advertise"]);
    fails(&run(dir.path(), &["serve", "--advertise", "here"]), 2, &["localhost:9092"]);
}

#[test]
fn users_are_made_with_a_password_from_stdin_and_open_the_way_to_other_machines() {
    let dir = tempfile::tempdir().unwrap();
    let add = |name: &str, password: &[u8]| feed(dir.path(), &["users", "add", name], password);
    assert_eq!(ok(&add("al\nice", b"secret\n")), "added al\\nice\n");
    assert_eq!(ok(&add("al\nice", b"other\n")), "changed al\\nice\n");
    fails(&add("bob", b"\n"), 1, &["password"]);
    assert_eq!(ok(&run(dir.path(), &["users", "list"])), "al\\nice\n");
    fails(&run(dir.path(), &["users", "delete", "bob"]), 1, &["bob", "loglane users list"]);
    let file = std::fs::read_to_string(dir.path().join("loglane-users.json")).unwrap();
    assert!(!file.contains("secret") && !file.contains("other"));
    // It gets as far as the address, which is missing.
    fails(&run(dir.path(), &["serve", "--sasl", "--listen", "0.0.0.0:0"]), 2, &["--advertise"]);
    let tls = ["serve", "--tls-cert", "none.pem", "--listen", "127.0.0.1:0"];
    fails(&run(dir.path(), &tls), 1, &["none.pem", "--tls-key"]);
}

#[test]
fn variables_hold_with_a_flag_and_sighup_does_not_end_it() {
    let dir = tempfile::tempdir().unwrap();
    let with_variables = |args: &[&str]| {
        let mut command = rig::loglane(dir.path());
        command.args(args).env("CLUSTER_ID", "TheClusterAAAAAAAAAAAA");
        command.env("KAFKA_LISTENERS", "PLAINTEXT://127.0.0.1:0").env("KAFKA_CFG_NODE_ID", "7");
        command
    };
    let unread = with_variables(&["serve", "--check"]).output().unwrap();
    assert!(
        ok(&unread).contains("broker 1.") && rig::stderr(&unread).contains("KAFKA_CFG_NODE_ID")
    );
    assert!(
        ok(&with_variables(&["serve", "--check", "--from-env"]).output().unwrap())
            .contains("broker 7.")
    );
    assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 0);

    let mut serve = with_variables(&["serve", "--from-env"]);
    let piped = std::process::Stdio::piped;
    let mut serve =
        rig::Killed(serve.env_remove("RUST_LOG").stdout(piped()).stderr(piped()).spawn().unwrap());
    BufReader::new(serve.0.stdout.as_mut().unwrap()).read_line(&mut String::new()).unwrap();
    let id = std::fs::read_to_string(dir.path().join("loglane-cluster.properties")).unwrap();
    assert_eq!(id, "cluster.id=TheClusterAAAAAAAAAAAA\n");
    serve.signal(Signal::HUP);
    let mut log = BufReader::new(serve.0.stderr.take().unwrap()).lines();
    assert!(log.any(|line| line.unwrap().contains("reloading certificates")));
    serve.signal(Signal::TERM);
    assert_eq!(serve.0.wait().unwrap().code(), Some(0));
}

#[test]
fn a_combined_node_is_split_and_merged_with_its_metadata_log_in_one_place() {
    let home = tempfile::tempdir().unwrap();
    let (dir, config) = (home.path().join("data"), home.path().join("server.properties"));
    std::fs::create_dir_all(dir.join("__cluster_metadata-0")).unwrap();
    for name in ["__cluster_metadata-0/quorum-state", "meta.properties"] {
        std::fs::write(dir.join(name), name).unwrap();
    }
    let file = format!(
        "# a comment \\\nprocess.roles=broker,controller\r\nlisteners=A://:1,\\\n  C://:2\nadvertised.listeners=A://a:1\n\
         controller.listener.names=C\nlog.dirs={}",
        dir.display()
    );
    std::fs::write(&config, file).unwrap();
    let kafka = |command| run(&dir, &["kafka", command, "--config", config.to_str().unwrap()]);
    for _ in 0..2 {
        assert!(ok(&kafka("split")).contains("controller/controller.properties"));
    }
    let written = std::fs::read_to_string(dir.join("controller/controller.properties")).unwrap();
    let settings: Vec<&str> = written.lines().filter(|line| line.contains('=')).collect();
    let of_dir = format!("log.dirs={}/controller", dir.display());
    assert_eq!(
        settings,
        ["controller.listener.names=C", "process.roles=controller", &of_dir, "listeners=C://:2"]
    );
    assert!(
        dir.join("controller/__cluster_metadata-0/quorum-state").exists()
            && dir.join("__cluster_metadata-0").is_file()
    );

    fails(&kafka("merge"), 1, &["loglane recover"]);
    std::fs::write(dir.join(".kafka_cleanshutdown"), "").unwrap();
    for _ in 0..2 {
        ok(&kafka("merge"));
    }
    assert!(
        dir.join("__cluster_metadata-0/quorum-state").exists() && !dir.join("controller").exists()
    );
}
