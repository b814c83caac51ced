//! `loglane kafka split` and `merge`: the steps on the files by which a node that is a broker and a controller becomes two processes, and one again.
//!
//! ```text
//! DIR/__cluster_metadata-0/   ◀─▶   DIR/controller/__cluster_metadata-0/, with copies of meta.properties and bootstrap.checkpoint
//! ```
//!
//! One rename moves the metadata log, so it is never in two places. Either command can be run again after a crash.

#![forbid(unsafe_code)]

use super::{METADATA_LOG, bootstrap};
use crate::dir_lock;
use crate::failure::{Exit, Failure};
use crate::output::Output;
use clap::Args;
use loglane_broker::CombinedNode;
use serde_json::json;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

/// It is within the broker's directory, so that it is on the same file system and the same volume.
const FOLDER: &str = "controller";
const SETTINGS: &str = "controller.properties";
const COPIES: [&str; 2] = ["meta.properties", bootstrap::NAME];
/// A file with this text takes the place of the metadata log. With its old settings Kafka would otherwise vote with an empty log.
const PLACEHOLDER: &str =
    "The metadata log is in the folder `controller`. `loglane kafka merge` brings it back.\n";

#[derive(Args)]
pub(crate) struct Combined {
    /// The server.properties of the node, which has process.roles=broker,controller
    #[arg(long, value_name = "FILE")]
    config: PathBuf,
}

impl Combined {
    pub(super) fn split(self, out: &mut Output) -> Result<Exit, Failure> {
        let (node, home) = self.stopped_node()?;
        let [old, new] = [&node.metadata_dir, &home].map(|dir| dir.join(METADATA_LOG));
        if !old.is_dir() && !new.is_dir() {
            return Err(Failure::new(
                format!("there is no {}", old.display()),
                "name the file of a node that has run",
            ));
        }
        let settings = home.join(SETTINGS);
        let steps = || {
            let is_shared = home != node.metadata_dir;
            if is_shared && old.is_dir() {
                fs::create_dir_all(&home)?;
                for name in COPIES.into_iter().filter(|name| node.metadata_dir.join(name).exists())
                {
                    let from = node.metadata_dir.join(name);
                    write_like(&from, &home.join(name), &fs::read(&from)?)?;
                }
                sync(&[&home, &node.metadata_dir])?;
                fs::rename(&old, &new)?;
            }
            if is_shared {
                write_like(&home.join("meta.properties"), &old, PLACEHOLDER.as_bytes())?;
            }
            write_like(&self.config, &settings, &node.controller_file(&home))?;
            sync(&[&home, &node.metadata_dir])
        };
        steps().map_err(|error| failed(&node, &error))?;
        let (controller, broker) = (settings.display(), self.config.display());
        out.item(
            || format!("Start the controller, and then the broker:\n  kafka-server-start.sh {controller}\n  loglane serve --config {broker} --set process.roles=broker"),
            || json!({ "controller_config": settings }),
        )?;
        Ok(Exit::Done)
    }

    pub(super) fn merge(self, out: &mut Output) -> Result<Exit, Failure> {
        let (node, home) = self.stopped_node()?;
        if let Some(dir) = node.dirs.iter().find(|dir| !dir.join(".kafka_cleanshutdown").exists()) {
            let what = format!(
                "{} was not closed, so its latest records may be in the journal only",
                dir.display()
            );
            return Err(Failure::new(
                what,
                format!("run `loglane recover --dir {}` first", dir.display()),
            ));
        }
        let [old, new] = [&node.metadata_dir, &home].map(|dir| dir.join(METADATA_LOG));
        let steps = || {
            remove(&home.join(SETTINGS))?;
            if home == node.metadata_dir || !home.exists() {
                return Ok(());
            }
            if new.is_dir() {
                remove(&old)?;
                fs::rename(&new, &old)?;
                sync(&[&home, &node.metadata_dir])?;
            }
            COPIES.into_iter().chain([".lock"]).try_for_each(|name| remove(&home.join(name)))?;
            fs::remove_dir(&home)?;
            sync(&[&node.metadata_dir])
        };
        steps().map_err(|error| failed(&node, &error))?;
        let config = &self.config;
        out.item(
            || format!("Start the node:\n  kafka-server-start.sh {}", config.display()),
            || json!({ "config": config }),
        )?;
        Ok(Exit::Done)
    }

    /// The node, and the directory of its controller when that runs alone.
    fn stopped_node(&self) -> Result<(CombinedNode, PathBuf), Failure> {
        let path = self.config.display();
        let wrong = |why: String| {
            Failure::usage(
                format!("{path}: {why}"),
                "name the node's server.properties with --config",
            )
        };
        let file = fs::read(&self.config).map_err(|error| wrong(error.to_string()))?;
        let node = CombinedNode::read(&file).map_err(|error| wrong(error.to_string()))?;
        let real = |dir: &PathBuf| {
            dir.canonicalize().map_err(|error| wrong(format!("{}: {error}", dir.display())))
        };
        let dirs: Vec<PathBuf> = node.dirs.iter().map(real).collect::<Result<_, _>>()?;
        let home = match dirs.contains(&real(&node.metadata_dir)?) {
            true => node.metadata_dir.join(FOLDER),
            false => node.metadata_dir.clone(),
        };
        if let Some(dir) = node.dirs.iter().chain([&home]).find(|dir| dir_lock::is_taken(dir)) {
            return Err(Failure::new(
                format!("{} is in use", dir.display()),
                "stop the broker and the controller of this node first",
            ));
        }
        let owner = node.metadata_dir.metadata().map_err(|error| failed(&node, &error))?.uid();
        if owner != rustix::process::geteuid().as_raw() {
            let what = format!(
                "{} belongs to the user {owner}, who could not use files that another user makes",
                node.metadata_dir.display()
            );
            return Err(Failure::new(what, "run this as the user of the node"));
        }
        Ok((node, home))
    }
}

fn failed(node: &CombinedNode, error: &io::Error) -> Failure {
    Failure::new(
        format!("cannot change {}: {error}", node.metadata_dir.display()),
        "mend that, and run the command again",
    )
}

/// Writes a file that only those can read who can read `model`, which may have passwords.
fn write_like(model: &Path, path: &Path, bytes: &[u8]) -> io::Result<()> {
    remove(path)?;
    let mut file = loglane::io::create_new(path, model.metadata()?.permissions().mode() & 0o606)?;
    file.write_all(bytes)?;
    Ok(rustix::fs::fsync(&file)?)
}

/// It fails for a directory, so it never removes a metadata log.
fn remove(file: &Path) -> io::Result<()> {
    match fs::remove_file(file) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        removed => removed,
    }
}

fn sync(dirs: &[&PathBuf]) -> io::Result<()> {
    dirs.iter().try_for_each(|dir| Ok(rustix::fs::fsync(File::open(dir)?)?))
}
