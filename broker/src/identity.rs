//! Which cluster a directory belongs to (Kafka: `MetaProperties`).
//!
//! Kafka writes it into `meta.properties`. A directory that has none keeps the id in a file of ours: `kafka-storage.sh format`, by
//! which Apache Kafka takes a directory over, wants to write `meta.properties` itself.

#![forbid(unsafe_code)]

use crate::file::{exists, read, replace};
use crate::properties;
use crate::runtime;
use loglane::topic_id_text;
use std::io::{self, ErrorKind};
use std::path::Path;

const KAFKAS: &str = "meta.properties";
const OURS: &str = "loglane-cluster.properties";

/// Gives a directory the ids of its cluster and, for a member, of its node, unless it has them.
pub(crate) fn format(dir: &Path, cluster: &str, member: Option<i32>) -> io::Result<()> {
    if cluster.contains(|sign: char| !sign.is_ascii_graphic() || sign == '\\') {
        return Err(io::Error::new(
            ErrorKind::InvalidInput,
            format!("{cluster:?} is no id of a cluster"),
        ));
    }
    if exists(&dir.join(KAFKAS))? || member.is_none() && exists(&dir.join(OURS))? {
        return Ok(());
    }
    let directory = topic_id_text(runtime::random_id());
    let (name, text) = match member {
        Some(node) => (
            KAFKAS,
            format!("version=1\ncluster.id={cluster}\nnode.id={node}\ndirectory.id={directory}\n"),
        ),
        None => (OURS, format!("cluster.id={cluster}\n")),
    };
    tracing::info!(dir = %dir.display(), cluster, "formatting the directory");
    replace(&dir.join(name), text.as_bytes(), 0o666)
}

/// The cluster's id. A directory that has none gets one, and keeps it.
pub(crate) fn cluster_id(dir: &Path) -> io::Result<String> {
    for name in [KAFKAS, OURS] {
        match read(&dir.join(name)) {
            Ok(text) => return in_properties(&text, &dir.join(name)),
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            Err(error) => return Err(error),
        }
    }
    // Kafka's tools take an id that begins with a dash for an option.
    let ids = std::iter::repeat_with(|| topic_id_text(runtime::random_id()));
    let id = ids.into_iter().find(|id| !id.starts_with('-')).unwrap_or_default();
    let text = format!("cluster.id={id}\n");
    replace(&dir.join(OURS), text.as_bytes(), 0o666)?;
    Ok(id)
}

fn in_properties(text: &[u8], path: &Path) -> io::Result<String> {
    let wrong =
        |why: &str| io::Error::new(ErrorKind::InvalidData, format!("{}: {why}", path.display()));
    let mut lines = properties::parse(text).map_err(|why| wrong(&why))?.into_iter();
    let id = lines.find(|(key, _)| key == "cluster.id").map(|(_, id)| id.trim().to_owned());
    id.filter(|id| !id.is_empty()).ok_or_else(|| wrong("there is no cluster.id"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_directory_keeps_the_cluster_that_it_belongs_to() {
        let dir = tempfile::tempdir().unwrap();
        let made = cluster_id(dir.path()).unwrap();
        assert_eq!(made.len(), 22);
        assert_eq!(cluster_id(dir.path()).unwrap(), made);
        assert!(!dir.path().join(KAFKAS).exists(), "Kafka's tool could not format the directory");
        let text = "#\r\ncluster.id = MkU3OEVBNTcwNTJENDM2Qg\r\nnode.id=7\r\n";
        std::fs::write(dir.path().join(KAFKAS), text).unwrap();
        assert_eq!(cluster_id(dir.path()).unwrap(), "MkU3OEVBNTcwNTJENDM2Qg");
        std::fs::write(dir.path().join(KAFKAS), "version=1\n").unwrap();
        assert!(cluster_id(dir.path()).is_err());
    }
}
