//! The ids of this broker, its cluster and its directory, from `meta.properties` (Kafka: `MetaProperties`).

#![forbid(unsafe_code)]

use crate::error::Error;
use crate::file::{read, replace};
use crate::properties::parse;
use crate::runtime;
use loglane::{Uuid, parse_topic_id, topic_id_text};
use std::io::ErrorKind;
use std::path::Path;

const FILE: &str = "meta.properties";
/// What makes the file.
const FORMAT: &str = "format the directory: kafka-storage.sh format --cluster-id ID --config FILE, with the id of the cluster";
/// Kafka gives ids below this one a meaning.
const RESERVED: u128 = 100;

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Node {
    pub(crate) id: i32,
    /// The id of the cluster.
    pub(crate) cluster: String,
    /// The id of the data directory.
    pub(crate) directory: Uuid,
}

impl Node {
    /// The same cluster for a reader of the metadata log that is no replica. Controllers keep no state for one, and never count it as a voter
    /// (Kafka: `LeaderState.updateReplicaState`).
    pub(crate) fn anonymous(&self) -> Node {
        Node { id: -1, cluster: self.cluster.clone(), directory: Uuid::nil() }
    }

    /// Reads the file. If it is from a Kafka that gave directories no ids, the directory gets one.
    pub(crate) fn read(dir: &Path, id: i32) -> Result<Node, Error> {
        let mut node = Node::peek(dir, id)?;
        if node.directory.is_nil() {
            let path = dir.join(FILE);
            node.directory = runtime::random_id();
            let mut text = read(&path)?;
            text.extend(format!("\ndirectory.id={}\n", topic_id_text(node.directory)).bytes());
            replace(&path, &text, 0o666)?;
        }
        Ok(node)
    }

    /// Reads the file, and changes nothing. The id of the directory is nil if it has none.
    pub(crate) fn peek(dir: &Path, id: i32) -> Result<Node, Error> {
        let path = dir.join(FILE);
        let wrong =
            |why: &str, help: &str| Error::cluster(format!("{}: {why}", path.display()), help);
        let text = match read(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => {
                return Err(wrong("there is no such file", FORMAT));
            }
            read => read?,
        };
        let known = parse(&text).map_err(|why| wrong(&why, FORMAT))?;
        let find = |name| known.iter().find(|(key, _)| key == name).map(|(_, value)| value.trim());
        let cluster = find("cluster.id").filter(|id| !id.is_empty());
        let cluster = cluster.ok_or_else(|| wrong("there is no cluster.id", FORMAT))?.to_owned();
        // Before version 1 the node was called a broker.
        let of_node = find("node.id").or_else(|| find("broker.id"));
        if let Some(other) = of_node.filter(|other| *other != id.to_string()) {
            let why = format!("the directory belongs to node {other}, not to node {id}");
            return Err(wrong(&why, "set its node.id, or name another directory in log.dirs"));
        }
        if let Some(directory) = find("directory.id") {
            let directory = parse_topic_id(directory).filter(|id| id.as_u128() >= RESERVED);
            let directory = directory.ok_or_else(|| wrong("directory.id is no id", FORMAT))?;
            return Ok(Node { id, cluster, directory });
        }
        Ok(Node { id, cluster, directory: Uuid::nil() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Result<Node, String> {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join(FILE), text).unwrap();
        let node = Node::read(dir.path(), 3).map_err(|error| error.to_string())?;
        assert_eq!(Node::read(dir.path(), 3).unwrap(), node, "it has the same ids again");
        Ok(node)
    }

    #[test]
    fn a_formatted_directory_says_which_node_it_is_of() {
        let node =
            read("version=1\nnode.id=3\ncluster.id=c\ndirectory.id=BrokerAAAAAAAAAAAAAAAA\n")
                .unwrap();
        assert_eq!((node.id, node.cluster.as_str()), (3, "c"));
        assert_eq!(topic_id_text(node.directory), "BrokerAAAAAAAAAAAAAAAA");
        assert!(!read("version=0\nbroker.id=3\ncluster.id=c").unwrap().directory.is_nil());
        for (text, says) in [
            ("node.id=4\ncluster.id=c", "node 4"),
            ("node.id=3", "no cluster.id"),
            ("cluster.id=c\ndirectory.id=AAAAAAAAAAAAAAAAAAAAAQ", "directory.id"),
        ] {
            let why = read(text).unwrap_err();
            assert!(why.contains(says), "{why}");
        }
        let empty = Node::read(tempfile::tempdir().unwrap().path(), 3).unwrap_err().to_string();
        assert!(empty.contains("kafka-storage.sh format"), "{empty}");
    }
}
