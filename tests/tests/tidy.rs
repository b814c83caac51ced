//! What no lint sees: module docs, the arrows between modules, where unsafe code may be, names that
//! say nothing, leftovers, and documents that agree with the code. Each rule has a planted violation.
#![allow(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    reason = "a test that meets the unexpected should panic"
)]

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

/// Files that may hold unsafe code, or are the root of a module that has such a file.
const MAY_BE_UNSAFE: [&str; 50] = [
    "cli/src/main.rs",
    "cli/src/allocator.rs",
    "engine/src/lib.rs",
    "engine/src/sync.rs",
    "engine/src/io/mod.rs",
    "engine/src/io/buffer.rs",
    "engine/src/io/ring/mod.rs",
    "engine/src/io/ring/tests.rs",
    "engine/src/io/writeback.rs",
    "engine/src/io/window.rs",
    "engine/src/io/mmap_read.rs",
    "engine/src/io/region.rs",
    "engine/src/io/exclusive.rs",
    "engine/src/io/sigbus.rs",
    "engine/src/io/prefetch.rs",
    "engine/src/shared_vec.rs",
    "engine/src/file_locks.rs",
    "engine/src/io/background.rs",
    "engine/src/io/fork.rs",
    "engine/src/io/lock.rs",
    "engine/src/shard/mod.rs",
    "ffi/src/lib.rs",
    "ffi/src/append.rs",
    "ffi/src/appender.rs",
    "ffi/src/verify.rs",
    "ffi/src/view.rs",
    "ffi/src/values.rs",
    "ffi/src/settings.rs",
    "ffi/src/retention.rs",
    "ffi/src/replica.rs",
    "ffi/src/queue/host.rs",
    "ffi/src/producers.rs",
    "ffi/src/list.rs",
    "ffi/src/look.rs",
    "ffi/src/member.rs",
    "ffi/src/unpack.rs",
    "ffi/src/inject.rs",
    "ffi/src/journal.rs",
    "ffi/src/lease.rs",
    "ffi/src/compaction.rs",
    "ffi/src/engine.rs",
    "ffi/src/fetch.rs",
    "ffi/src/operation.rs",
    "ffi/src/options.rs",
    "ffi/src/partition.rs",
    "ffi/src/queue/mod.rs",
    "ffi/src/record.rs",
    "ffi/src/version.rs",
    "ffi/src/batch.rs",
    "ffi/src/status.rs",
];

/// Modules of the engine and those they must not know.
const ARROWS: [(&str, &[&str]); 12] = [
    ("engine/src/format/", &["io", "segment", "log", "shard", "engine", "recovery", "checkpoint"]),
    (
        "engine/src/segment/",
        &[
            "producers",
            "log",
            "kv",
            "shard",
            "engine",
            "recovery",
            "partition",
            "view",
            "checkpointer",
            "deleter",
        ],
    ),
    (
        "engine/src/kv/",
        &[
            "log",
            "journal",
            "segment",
            "shard",
            "engine",
            "recovery",
            "partition",
            "view",
            "checkpointer",
            "deleter",
        ],
    ),
    ("engine/src/producers/", &["io", "log", "shard", "engine", "recovery", "partition", "view"]),
    (
        "engine/src/log/",
        &[
            "shard",
            "engine",
            "recovery",
            "compaction",
            "partition",
            "view",
            "checkpointer",
            "deleter",
            "retention",
            "scrub",
            "settings",
        ],
    ),
    (
        "engine/src/compaction/",
        &["shard", "engine", "recovery", "partition", "view", "checkpointer", "deleter"],
    ),
    ("engine/src/io/", &["segment", "log", "shard", "engine", "recovery", "format", "checkpoint"]),
    (
        "engine/src/shard/",
        &["engine", "recovery", "partition", "view", "checkpointer", "deleter", "retention"],
    ),
    (
        "engine/src/retention/",
        &[
            "engine",
            "recovery",
            "view",
            "checkpointer",
            "deleter",
            "shard",
            "journal",
            "partition",
            "registry",
        ],
    ),
    (
        "engine/src/scrub/",
        &["engine", "recovery", "view", "checkpointer", "deleter", "shard", "journal"],
    ),
    // What decides knows neither clock nor disk nor log.
    ("engine/src/retention/policy.rs", &["io", "log", "segment", "partition", "registry"]),
    (
        "engine/src/settings/",
        &["engine", "recovery", "view", "checkpointer", "deleter", "shard", "log", "segment"],
    ),
];

/// The same for the broker.
const ARROWS_OF_BROKER: [(&str, &[&str]); 11] = [
    // Sockets have a handler, which knows the rest.
    (
        "broker/src/net/",
        &[
            "api",
            "broker",
            "context",
            "coordinator",
            "groups",
            "monitor",
            "server",
            "topics",
            "transactions",
        ],
    ),
    // Rules of access are about a user and a host.
    (
        "broker/src/security/",
        &["api", "broker", "configs", "context", "endpoint", "groups", "monitor", "net", "topics"],
    ),
    ("broker/src/configs/", &["api", "broker", "context", "endpoint", "groups", "net", "topics"]),
    (
        "broker/src/cluster/",
        &["api", "broker", "context", "coordinator", "groups", "monitor", "server", "transactions"],
    ),
    (
        "broker/src/topics.rs",
        &["api", "broker", "context", "controller", "coordinator", "groups", "net"],
    ),
    (
        "broker/src/controller/",
        &["api", "broker", "context", "coordinator", "groups", "transactions"],
    ),
    ("broker/src/coordinator/", &["api", "broker", "groups", "monitor", "net", "transactions"]),
    ("broker/src/groups/", &["api", "broker", "monitor", "server", "transactions"]),
    ("broker/src/transactions/", &["api", "broker", "monitor", "net", "server"]),
    ("broker/src/shares/", &["api", "broker", "groups", "monitor", "server"]),
    ("broker/src/api/", &["monitor", "server", "tools"]),
];

const FILE_LINES_MAX: usize = 800;

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap().to_owned()
}

fn sources() -> Vec<(String, String)> {
    let mut found = Vec::new();
    let mut dirs: Vec<PathBuf> =
        ["engine/src", "ffi/src", "cli/src", "broker/src", "tests/src", "examples/demo/src"]
            .iter()
            .map(|d| root().join(d))
            .collect();
    while let Some(dir) = dirs.pop() {
        for entry in fs::read_dir(dir).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() {
                dirs.push(path);
            } else if path.extension().is_some_and(|e| e == "rs") {
                let name = path.strip_prefix(root()).unwrap().to_str().unwrap().to_owned();
                found.push((name, fs::read_to_string(&path).unwrap()));
            }
        }
    }
    found
}

/// A file up to its module of tests.
fn without_tests(text: &str) -> &str {
    let starts = ["mod tests {", "mod loom_tests {"].iter().filter_map(|start| text.find(start));
    &text[..starts.min().unwrap_or(text.len())]
}

/// The modules of its own crate that a file names, by `crate::log::…` or by `crate::{log::…, io::…}`.
fn modules(code: &str) -> BTreeSet<&str> {
    let name = |text: &'_ str| text.find(|c: char| !c.is_alphanumeric() && c != '_');
    let mut found = BTreeSet::new();
    for after in code.split("crate::").skip(1) {
        let Some(list) = after.strip_prefix('{') else {
            found.insert(&after[..name(after).unwrap_or(after.len())]);
            continue;
        };
        let (mut depth, mut begins) = (0, true);
        for (at, c) in list.char_indices() {
            match c {
                '{' => depth += 1,
                '}' if depth == 0 => break,
                '}' => depth -= 1,
                ',' if depth == 0 => begins = true,
                _ if begins && c.is_alphanumeric() => {
                    found.insert(&list[at..at + name(&list[at..]).unwrap_or(list.len() - at)]);
                    begins = false;
                }
                _ => {}
            }
        }
    }
    found
}

/// What is wrong with one source file.
fn violations(name: &str, text: &str) -> Vec<String> {
    let mut found = Vec::new();
    let mut say = |what: String| found.push(format!("{name}: {what}"));
    if !text.starts_with("//!") {
        say("does not begin with module docs".into());
    }
    let stem = Path::new(name).file_stem().unwrap().to_str().unwrap();
    if ["util", "utils", "common", "types", "manager", "helpers", "misc"].contains(&stem) {
        say("a name that says nothing".into());
    }
    if text.lines().count() > FILE_LINES_MAX {
        say(format!("over {FILE_LINES_MAX} lines: look for the second idea"));
    }
    let forbids = text.contains("#![forbid(unsafe_code)]");
    let library = ["engine/", "ffi/", "broker/"].iter().any(|crate_| name.starts_with(crate_));
    if library && !forbids && !MAY_BE_UNSAFE.contains(&name) {
        say("does not forbid unsafe code".into());
    }
    let arrows = ARROWS.iter().chain(&ARROWS_OF_BROKER);
    for (module, others) in arrows.filter(|(module, _)| name.starts_with(module)) {
        // Tests at the foot of a file, or in one of their own, may use what they like.
        let known = if stem == "tests" { BTreeSet::new() } else { modules(without_tests(text)) };
        for other in others.iter().filter(|other| known.contains(**other)) {
            say(format!("{module} must not know {other}"));
        }
    }
    for (i, line) in text.lines().enumerate() {
        let line = line.trim();
        if ["TODO", "FIXME", "XXX", "todo!(", "unimplemented!(", "dbg!("]
            .iter()
            .any(|w| line.contains(w))
        {
            say(format!("line {}: a leftover", i + 1));
        }
        if line.starts_with("matches!(") && line.ends_with(");") {
            say(format!("line {}: asserts nothing", i + 1));
        }
    }
    found
}

#[test]
fn the_tree_is_tidy() {
    let found: Vec<String> =
        sources().iter().flat_map(|(name, text)| violations(name, text)).collect();
    assert!(found.is_empty(), "\n{}", found.join("\n"));
}

/// The top-level modules of a crate that know each other in a circle, by what their files name.
fn circles<'t>(files: &'t [(String, String)], lib: &'t str) -> BTreeSet<&'t str> {
    // What the crate's root exports is its module's.
    let mut homes = BTreeMap::new();
    for export in lib.split("pub use ").skip(1) {
        let Some((home, names)) = export.split(';').next().unwrap().split_once("::") else {
            continue;
        };
        for name in names.split(|c: char| !c.is_alphanumeric()).filter(|name| !name.is_empty()) {
            homes.insert(name, home);
        }
    }
    let mut known: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for (name, text) in files {
        let top = name.split(['/', '.']).next().unwrap();
        let names = modules(text).into_iter().map(|name| *homes.get(name).unwrap_or(&name));
        known.entry(top).or_default().extend(names.filter(|name| *name != top));
    }
    in_circles(known)
}

/// What remains of a graph when all that leads to no circle is taken away.
fn in_circles<'t>(mut known: BTreeMap<&'t str, BTreeSet<&'t str>>) -> BTreeSet<&'t str> {
    loop {
        let ends: Vec<&str> = known
            .iter()
            .filter(|(_, others)| !others.iter().any(|other| known.contains_key(other)))
            .map(|(top, _)| *top)
            .collect();
        if ends.is_empty() {
            return known.into_keys().collect();
        }
        ends.iter().for_each(|top| drop(known.remove(top)));
    }
}

/// The code of a crate without its tests, and the root of the crate. `for_tests` are modules that are left out.
fn code_of(crate_: &str, for_tests: &[&str]) -> (Vec<(String, String)>, String) {
    let of_crate = |(name, text): (String, String)| {
        let name = name.strip_prefix(crate_)?.strip_prefix("/src/")?.to_owned();
        let is_test =
            name.contains("tests") || name.contains("/sim/") || name.ends_with("suite.rs");
        let top = name.split(['/', '.']).next().unwrap();
        let is_left_out = top == "lib" || for_tests.contains(&top);
        let code = without_tests(&text).lines().filter(|line| !line.trim().starts_with("//"));
        (!is_test && !is_left_out).then(|| (name, code.collect::<Vec<_>>().join("\n")))
    };
    let files: Vec<(String, String)> = sources().into_iter().filter_map(of_crate).collect();
    assert!(!files.is_empty(), "{crate_} has no code");
    (files, fs::read_to_string(root().join(crate_).join("src/lib.rs")).unwrap())
}

#[test]
fn modules_of_the_broker_know_each_other_one_way() {
    let (mut files, lib) = code_of("broker", &[]);
    assert_eq!(circles(&files, &lib), BTreeSet::new());
    files.push(("net/planted.rs".to_owned(), "use crate::{api::find, Server};".to_owned()));
    let found = circles(&files, &lib);
    assert!(["api", "net", "server"].iter().all(|top| found.contains(top)), "{found:?}");
}

/// The APIs that have more than one handler, and the files of `api/` that ask which kind of broker they are in.
fn second_brokers(files: &[(String, String)]) -> Vec<String> {
    const KINDS: [&str; 6] = [
        "::ClusterBroker",
        ".membership",
        "are_sole",
        "LocalController",
        "RemoteController",
        "cluster::Member",
    ];
    let (mut found, mut handled) = (Vec::new(), BTreeSet::new());
    for (name, text) in files {
        let code: String = text.split_whitespace().collect();
        // A handler is listed as `api!(Name`, `unsupported!(Name`, `Api::new(ApiKey::Name` or `…>(ApiKey::Name`.
        let forms = ["api!(", "unsupported!(", "Api::new(ApiKey::", ">(ApiKey::"];
        for after in forms.iter().flat_map(|form| code.split(form).skip(1)) {
            let api: String = after.chars().take_while(char::is_ascii_alphanumeric).collect();
            if api.starts_with(char::is_uppercase) && !handled.insert(api.clone()) {
                found.push(format!("{name}: {api} has a second handler"));
            }
        }
        let field = ["broker.member", "context.member", "on.member"];
        let has_field = field.iter().flat_map(|field| code.split(field).skip(1));
        let asks = KINDS.iter().any(|kind| code.contains(kind))
            || has_field.into_iter().any(|after| !after.starts_with(['_', 's']));
        if name.starts_with("api/") && asks {
            found.push(format!("{name}: asks which kind of broker this is"));
        }
    }
    assert!(handled.len() > 60, "the handlers were not found: {handled:?}");
    found
}

#[test]
fn a_single_broker_and_a_member_have_the_same_handlers() {
    let (files, _) = code_of("broker", &[]);
    assert_eq!(second_brokers(&files), Vec::<String>::new());
    for (planted, expected) in [
        ("api!(\n    Fetch, other)", "Fetch has a second handler"),
        ("if broker\n    .member.is_some() {}", "which kind"),
        ("broker.options.membership.iter()", "which kind"),
        ("broker.replicas.are_sole()", "which kind"),
    ] {
        let planted = [("api/planted.rs".to_owned(), planted.to_owned())];
        let found = second_brokers(&[&files[..], &planted].concat());
        assert!(matches!(&*found, [one] if one.contains(expected)), "{expected}: {found:?}");
    }
}

/// The paths that a `use` names, with its braces multiplied out.
fn used_paths(tree: &str) -> Vec<String> {
    let Some((head, list)) = tree.split_once('{') else {
        return vec![tree.split(" as ").next().unwrap().trim().to_owned()];
    };
    let mut depth = 0;
    let parts = list.trim_end().strip_suffix('}').unwrap().split(|c| {
        depth += i32::from(c == '{') - i32::from(c == '}');
        c == ',' && depth == 0
    });
    let paths = parts.flat_map(used_paths).filter(|path| !path.is_empty());
    paths.map(|path| format!("{}{path}", head.trim())).collect()
}

/// The files below a folder that import each other in a circle. A name that a `mod.rs` only passes on counts for the file that has it.
fn files_in_circles(files: &[(String, String)], folder: &str) -> BTreeSet<String> {
    let module =
        |name: &str| name.trim_end_matches(".rs").trim_end_matches("/mod").replace('/', "::");
    let files = files.iter().filter(|(name, _)| name.starts_with(folder));
    let files: BTreeMap<String, &str> = files.map(|(name, text)| (module(name), &**text)).collect();
    let (mut passed_on, mut imports) = (BTreeMap::new(), Vec::new());
    for (from, text) in &files {
        for statement in text.split(';') {
            let Some((before, tree)) = statement.rsplit_once("use ") else { continue };
            let before = before.rsplit('\n').next().unwrap().trim();
            if !before.is_empty() && !before.starts_with("pub") {
                continue;
            }
            for path in used_paths(tree) {
                let path = match path.split_once("::") {
                    Some(("crate", rest)) => rest.to_owned(),
                    Some(("super", rest)) => {
                        format!("{}::{rest}", from.rsplit_once("::").unwrap().0)
                    }
                    _ => format!("{from}::{path}"),
                };
                passed_on
                    .insert(format!("{from}::{}", path.rsplit("::").next().unwrap()), path.clone());
                imports.extend(before.is_empty().then_some((from, path)));
            }
        }
    }
    let mut known: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for (from, mut path) in imports {
        while let Some(home) = passed_on.get(&path).filter(|home| **home != path) {
            path.clone_from(home);
        }
        let has_it = |file: &&String| format!("{path}::").starts_with(&format!("{file}::"));
        let to = files.keys().rfind(has_it).filter(|to| *to != from);
        known.entry(from).or_default().extend(to.map(String::as_str));
    }
    in_circles(known).into_iter().map(str::to_owned).collect()
}

#[test]
fn the_files_of_the_cluster_import_each_other_one_way() {
    let (mut files, _) = code_of("broker", &[]);
    assert_eq!(files_in_circles(&files, "cluster/"), BTreeSet::new());
    // Both modules between pass `Replica` on, and its file uses the directories.
    let (_, dirs) = files.iter_mut().find(|(name, _)| name == "cluster/dirs.rs").unwrap();
    dirs.insert_str(0, "use super::{Image, Replica};\n");
    let found = files_in_circles(&files, "cluster/");
    assert!(
        found.contains("cluster::dirs") && found.contains("cluster::replicas::replica"),
        "{found:?}"
    );
}

#[test]
fn modules_of_the_engine_know_each_other_one_way() {
    let (files, lib) = code_of("engine", &["sim", "planted", "skip", "sync"]);
    assert_eq!(circles(&files, &lib), BTreeSet::new());
    let planted = [("a.rs", "crate::B"), ("b/mod.rs", "crate::a"), ("c.rs", "crate::a")];
    let planted = planted.map(|(name, text)| (name.to_owned(), text.to_owned()));
    assert_eq!(circles(&planted, "pub use b::{B, C};"), BTreeSet::from(["a", "b", "c"]));
}

#[test]
fn every_rule_catches_what_it_is_for() {
    let good = "//! Docs.\n#![forbid(unsafe_code)]\n";
    assert!(violations("engine/src/log/new.rs", good).is_empty());
    let planted = [
        ("engine/src/log/new.rs", "#![forbid(unsafe_code)]\n".to_owned(), "module docs"),
        ("engine/src/log/utils.rs", good.to_owned(), "says nothing"),
        ("engine/src/log/new.rs", good.to_owned() + &"\n".repeat(801), "second idea"),
        ("engine/src/log/new.rs", "//! Docs.\n".to_owned(), "forbid unsafe"),
        (
            "engine/src/log/new.rs",
            format!("{good}use crate::shard::Slot;\n"),
            "must not know shard",
        ),
        ("engine/src/format/new.rs", format!("{good}use crate::io::File;\n"), "must not know io"),
        (
            "engine/src/log/new.rs",
            format!("{good}use crate::{{error::Error, io::{{Disk, Clock}}, shard::Slot}};\n"),
            "must not know shard",
        ),
        (
            "engine/src/log/new.rs",
            format!("{good}#[cfg(test)]\nuse crate::a;\nuse crate::shard;\n"),
            "must not know shard",
        ),
        (
            "broker/src/net/new.rs",
            format!("{good}use crate::{{Error, api::Request}};\n"),
            "must not know api",
        ),
        (
            "broker/src/security/new.rs",
            format!("{good}use crate::net::Client;\n"),
            "must not know net",
        ),
        (
            "broker/src/groups/new.rs",
            format!("{good}use crate::broker::Broker;\n"),
            "must not know broker",
        ),
        ("cli/src/new.rs", format!("{good}// {}: later\n", "TO".to_owned() + "DO"), "leftover"),
        ("cli/src/new.rs", format!("{good}matches!(a, b);\n"), "asserts nothing"),
    ];
    for (name, text, expected) in planted {
        let found = violations(name, &text);
        assert!(found.iter().any(|v| v.contains(expected)), "{expected}: {found:?}");
    }
}

/// The Rust in a page, without indentation.
fn rust_of(page: &str) -> Vec<String> {
    let page = fs::read_to_string(root().join(page)).unwrap();
    let blocks = page.split("```rust\n").skip(1).map(|rest| rest.split("```").next().unwrap());
    blocks.map(unindented).collect()
}

fn unindented(code: &str) -> String {
    let lines = code.lines().map(str::trim).filter(|line| !line.is_empty());
    lines.map(|line| format!("{line}\n")).collect()
}

#[test]
fn pages_show_the_programs_that_are_tested() {
    for (page, program, blocks) in [("README.md", "hello", 1), ("docs/START.md", "start", 6)] {
        let path = root().join("engine/examples").join(program).with_extension("rs");
        let program = unindented(&fs::read_to_string(path).unwrap());
        let shown = rust_of(page);
        assert_eq!(shown.len(), blocks, "{page}");
        for block in shown {
            // Its last lines may go on differently in the program.
            let known = block.trim_end_matches("}\n");
            assert!(program.contains(known), "{page} shows what no test runs:\n{block}");
        }
    }
}

#[test]
fn the_header_has_every_code_of_the_one_table() {
    let header = fs::read_to_string(root().join("include/loglane.h")).unwrap();
    for (code, name, _) in loglane::CODES {
        let line = format!("#define LOGLANE_{name} {code}\n");
        assert!(header.contains(&line), "{line} is missing");
    }
}
