//! docs/REFERENCE.md says what the code says of its settings, errors and events. `make header` writes it anew.
#![allow(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    reason = "a test that meets the unexpected should panic"
)]

use loglane::{CODES, Config, Engine, EngineOptions, EventKind};
use std::collections::BTreeMap;
use std::fmt::Write;
use std::fs;
use std::path::{Path, PathBuf};

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap().to_owned()
}

/// The doc comments of the fields or variants of a type, by their names.
fn documented(file: &str, item: &str) -> BTreeMap<String, String> {
    let source = fs::read_to_string(root().join("engine/src").join(file)).unwrap();
    let body = source.split_once(&format!("{item} {{\n")).unwrap_or_else(|| panic!("{item}")).1;
    let body = body.split_once("\n}").unwrap().0;
    let (mut found, mut docs) = (BTreeMap::new(), String::new());
    // Fields of variants are deeper.
    for line in body.lines().filter(|line| !line.starts_with("        ")) {
        let line = line.trim();
        if let Some(text) = line.strip_prefix("///") {
            docs.push_str(text);
        } else if !line.starts_with('#') && !line.starts_with('}') {
            let line = line.trim_start_matches("pub").trim_start_matches("(crate)").trim_start();
            let name: String =
                line.chars().take_while(|c| c.is_alphanumeric() || *c == '_').collect();
            found.insert(name, plain(&std::mem::take(&mut docs)));
        }
    }
    found
}

/// Without the links of Rust's documentation, and as a cell of a table.
fn plain(docs: &str) -> String {
    let mut text = docs.trim().replace("[`", "`").replace("`]", "`").replace('|', "\\|");
    text = text.replace("crate::", "");
    text
}

/// Those that are stored under Kafka's names.
fn settings_of_kafka() -> String {
    let dir = tempfile::tempdir().unwrap();
    let engine = Engine::open(Config::new(dir.path())).unwrap();
    let partition = engine.create_topic("t", 1).unwrap().remove(0);
    let names = partition.settings().into_iter().map(|(name, _)| name);
    let names: Vec<String> =
        names.filter(|name| !name.contains('_')).map(|name| format!("`{name}`")).collect();
    names.join(", ")
}

/// What the broker has of Kafka's settings, and its metrics.
fn of_serve(out: &mut String) {
    out.push_str(
        "\n## Settings of `loglane serve`\n\n`--config server.properties` and `--set NAME=VALUE` take them. \
         The arguments `--listen`, `--advertise` and `--dir` replace `listeners`, `advertised.listeners` and `log.dirs`. \
         Kafka's names for other units of time, such as `log.retention.hours`, work too.\n\n\
         | setting | default | |\n|---|---|---|\n",
    );
    for (name, default, docs) in loglane_broker::settings() {
        writeln!(out, "| `{name}` | {default} | {docs} |").unwrap();
    }
    out.push_str("\n## Metrics of `loglane serve`\n\n| metric | type | |\n|---|---|---|\n");
    for (name, kind, docs) in loglane_broker::metrics() {
        writeln!(out, "| `{name}` | {kind} | {docs} |").unwrap();
    }
}

fn reference() -> String {
    let mut out = String::from(
        "# Settings, errors and events\n\n`make header` writes this page from the code.\n\n\
         ## Settings of a data directory\n\n\
         Rust sets them as fields of `Config` or with `EngineOptions::set`, C, Go and Java by these names.\n\n\
         | setting | default | |\n|---|---|---|\n",
    );
    let mut docs = documented("config.rs", "pub struct Config");
    docs.extend(documented("config/options.rs", "pub(crate) struct MoreOptions"));
    for (name, default) in EngineOptions::new("").settings() {
        let default = if name == "shards" { "one for each core".into() } else { default };
        writeln!(out, "| `{name}` | {default} | {} |", docs[name]).unwrap();
    }
    out.push_str(
        "\n## Settings of topics and partitions\n\n\
         `loglane topics alter TOPIC --set NAME=VALUE` stores them, and so do `SettingsChange` and its like in other \
         languages. Each can also be set for a whole directory, for topics where nothing else is stored. Kafka's names, \
         in brackets, work too.\n\n| setting | |\n|---|---|\n",
    );
    let mut docs = documented("config.rs", "pub struct PartitionConfig");
    docs.extend(documented("config/partition.rs", "pub(crate) struct PartitionSettings"));
    // These fields are no settings.
    docs.retain(|name, _| !["awaits_defaults", "config", "has_no_policy"].contains(&name.as_str()));
    let kept = docs.remove("kept").unwrap();
    for (name, docs) in docs {
        writeln!(out, "| `{name}` | {docs} |").unwrap();
    }
    writeln!(out, "\n{kept} They are {}.", settings_of_kafka()).unwrap();
    of_serve(&mut out);
    out.push_str(
        "\n## Errors\n\nThe numbers are the same in all languages and versions. Each message names the file, the offset or \
         the setting.\n\n| number | name | |\n|---|---|---|\n",
    );
    for (code, name, meaning) in CODES {
        writeln!(out, "| {code} | `{name}` | {meaning} |").unwrap();
    }
    out.push_str(
        "\n## Events\n\n`Engine::events` gives the latest 1,024. [OPERATIONS.md](OPERATIONS.md#events) says what to do.\n\n\
         | number | name | |\n|---|---|---|\n",
    );
    let docs = documented("events.rs", "pub enum EventKind");
    for kind in EventKind::KNOWN {
        writeln!(out, "| {} | `{kind}` | {} |", kind.code(), docs[&format!("{kind:?}")]).unwrap();
    }
    out
}

#[test]
fn the_reference_page_says_what_the_code_says() {
    let page = root().join("docs/REFERENCE.md");
    let expected = reference();
    if std::env::var_os("UPDATE_HEADER").is_some() {
        fs::write(&page, &expected).unwrap();
    }
    let found = fs::read_to_string(&page).unwrap_or_default();
    assert!(found == expected, "docs/REFERENCE.md is not what the code says: make header");
}

/// All sources of a language below a folder.
fn sources(folder: &str, ending: &str) -> String {
    let mut text = String::new();
    let mut folders = vec![root().join(folder)];
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(folder).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() {
                folders.push(path);
            } else if path.to_string_lossy().ends_with(ending) {
                text.push_str(&fs::read_to_string(path).unwrap());
            }
        }
    }
    text
}

#[test]
fn the_overview_names_calls_that_exist() {
    let languages = [
        sources("engine/src", ".rs"),
        sources("include", ".h"),
        sources("bindings/go", ".go"),
        sources("bindings/java/loglane/src/main/java", ".java"),
    ];
    let page = fs::read_to_string(root().join("docs/API.md")).unwrap();
    let mut names = 0;
    for row in page.lines().filter(|line| line.starts_with("| ") && line.contains('`')) {
        let cells: Vec<&str> = row.split('|').skip(2).collect();
        for (cell, known) in cells.iter().zip(&languages) {
            for name in cell.split('`').skip(1).step_by(2) {
                let name = name.rsplit([':', '.']).next().unwrap();
                assert!(known.contains(name), "there is no {name}: {row}");
                names += 1;
            }
        }
    }
    assert!(names > 100, "only {names} names");
}

#[test]
fn the_operators_page_knows_every_event() {
    let page = fs::read_to_string(root().join("docs/OPERATIONS.md")).unwrap();
    for kind in EventKind::KNOWN {
        assert!(page.contains(&format!("`{kind}`")), "docs/OPERATIONS.md lacks {kind}");
    }
}
