//! The settings of a node of Apache Kafka that is a broker and a controller, and those by which it goes on as a controller alone.

#![forbid(unsafe_code)]

use super::listeners::{self, list};
use super::{Given, text};
use crate::error::Error;
use std::path::{Path, PathBuf};

/// A controller's file has other values for these.
const REPLACED: [&str; 6] = [
    "advertised.listeners",
    "listeners",
    "log.dir",
    "log.dirs",
    "metadata.log.dir",
    "process.roles",
];

/// A node with `process.roles=broker,controller`.
pub struct CombinedNode {
    /// The directories of the broker.
    pub dirs: Vec<PathBuf>,
    /// The directory that has the metadata log. It may be one of them.
    pub metadata_dir: PathBuf,
    file: Vec<u8>,
    given: Given,
}

impl CombinedNode {
    /// Reads its `server.properties`.
    ///
    /// # Errors
    /// [`Error::Setting`] if the file is not that of such a node.
    pub fn read(file: &[u8]) -> Result<CombinedNode, Error> {
        let given: Given = text::parse(file).map_err(Error::Setting)?.into_iter().collect();
        let refuse = |why: &str| Err(Error::Setting(why.to_owned()));
        let mut roles: Vec<&str> =
            list(given.get("process.roles").map_or("", String::as_str)).collect();
        roles.sort_unstable();
        if roles != ["broker", "controller"] {
            return refuse("the file has no process.roles=broker,controller");
        }
        if let Some(name) =
            REPLACED.iter().find(|name| given.get(**name).is_some_and(|value| value.contains("${")))
        {
            return refuse(&format!(
                "{name} asks a config provider for its value; write the value itself"
            ));
        }
        let dirs: Vec<PathBuf> = listeners::dirs(&given).collect();
        let Some(first) = dirs.first() else { return refuse("the file has no log.dirs") };
        let metadata_dir =
            given.get("metadata.log.dir").map_or_else(|| first.clone(), |dir| dir.trim().into());
        Ok(CombinedNode { dirs, metadata_dir, file: file.to_vec(), given })
    }

    /// The same file for the controller alone, with this directory. All other lines keep their bytes.
    #[must_use]
    pub fn controller_file(&self, dir: &Path) -> Vec<u8> {
        let (mut file, mut entry) = (Vec::new(), Vec::new());
        let mut lines = self.file.split_inclusive(|byte| *byte == b'\n').peekable();
        while let Some(line) = lines.next() {
            let is_comment =
                entry.is_empty() && matches!(line.trim_ascii_start().first(), Some(b'#' | b'!'));
            let backslashes = line
                .iter()
                .rev()
                .skip_while(|byte| b"\r\n".contains(byte))
                .take_while(|byte| **byte == b'\\');
            let goes_on = !is_comment && backslashes.count() % 2 == 1 && lines.peek().is_some();
            entry.extend_from_slice(line);
            if !goes_on {
                let names = text::parse(&entry).unwrap_or_default();
                let entry = std::mem::take(&mut entry);
                if !names.iter().any(|(name, _)| REPLACED.contains(&name.as_str())) {
                    file.extend(entry);
                }
            }
        }
        let dir = dir.display().to_string().replace('\\', "\\\\");
        file.extend(format!("\n\n# Written by `loglane kafka split`.\nprocess.roles=controller\nlog.dirs={dir}\n").bytes());
        let text = |name| self.given.get(name).map_or("", String::as_str);
        let is_of_controllers = |entry: &&str| {
            let own = entry.split_once("://").map_or("", |(name, _)| name);
            list(text("controller.listener.names")).any(|name| name.eq_ignore_ascii_case(own))
        };
        for name in ["listeners", "advertised.listeners"] {
            let entries: Vec<&str> = list(text(name)).filter(is_of_controllers).collect();
            if !entries.is_empty() {
                file.extend(format!("{name}={}\n", entries.join(",")).bytes());
            }
        }
        file
    }
}
