//! The mark of a directory that holds the replicas of a broker in an Apache Kafka cluster.
//!
//! ```text
//! loglane-member    "version 1\n" "cluster <id>\n" "node <id>\n" "broker-epoch <n>\n" "suspect\n" "left\n" "file <number> <made>\n"
//! ```
//!
//! Replicas must stay the same as those of other brokers, so only the broker opens a marked directory for writing. The mark also
//! has the epoch of the broker's last registration. A broker that names this epoch when it registers again says that it has lost
//! nothing, and stays an eligible leader (KIP-966). Kafka knows the epoch only after a clean shutdown. Here it outlives a crash,
//! because a replica acknowledges only what is on disk.
//!
//! The file names itself as the session file does (`session.rs`), so that a copy of the directory knows that it is one.

#![forbid(unsafe_code)]

use crate::checkpoint;
use crate::error::{Error, Result};
use crate::io::Disk;
use crate::session::signature;
use std::io::ErrorKind;
use std::path::Path;

/// The file's name in the data directory.
const MEMBER_FILE: &str = "loglane-member";
/// The base offset of each log's first segment, in the form of Kafka's offset checkpoints. A log that begins later has lost
/// segments, and its followers must not take that for retention.
pub(crate) const FIRST_SEGMENTS: &str = "loglane-first-segments";

/// Whose replicas a directory holds; see [`crate::Engine::membership`].
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Membership {
    /// The id of the cluster. It is empty if the mark is damaged.
    pub cluster_id: String,
    /// The `node.id` of the broker. It is −1 if the mark is damaged.
    pub node_id: i32,
    /// True if any log may lack records that the broker has acknowledged, without showing damage: this is a copy of the directory
    /// that the broker has used, or its journal was damaged in a power cut. It stays true until the broker joins again.
    pub may_lack_records: bool,
    /// True if the directory was taken out of its cluster ([`crate::EngineOptions::leave_cluster`]). Its logs may differ from the
    /// replicas of other brokers.
    pub has_left: bool,
    /// The epoch of the last registration; −1 if records may have been lost since.
    pub(crate) broker_epoch: i64,
}

impl Membership {
    pub(crate) fn new(cluster_id: &str, node_id: i32, broker_epoch: i64) -> Membership {
        let cluster_id = cluster_id.to_owned();
        Membership { cluster_id, node_id, may_lack_records: false, has_left: false, broker_epoch }
    }

    /// Reads the mark. One that does not parse is still a mark, which promises nothing.
    pub(crate) fn read(disk: &dyn Disk, dir: &Path) -> Result<Option<Membership>> {
        let path = dir.join(MEMBER_FILE);
        let text = match checkpoint::read_text(disk, &path) {
            Ok(None) => return Ok(None),
            Ok(Some(text)) => text,
            Err(Error::Format { .. }) => String::new(),
            Err(error) => return Err(error),
        };
        let id = disk.file_id(&path).map_err(|e| Error::io("stat", &path, e))?;
        let mut mark = parse(&text).unwrap_or(Membership::new("", -1, -1));
        mark.may_lack_records |= mark.cluster_id.is_empty() || !text.ends_with(&signature(id));
        Ok(Some(mark))
    }

    pub(crate) fn write(&self, disk: &dyn Disk, dir: &Path) -> Result<()> {
        let Membership { cluster_id, node_id, broker_epoch, .. } = self;
        let mut text = format!(
            "version 1\ncluster {cluster_id}\nnode {node_id}\nbroker-epoch {broker_epoch}\n"
        );
        if self.may_lack_records {
            text.push_str("suspect\n");
        }
        if self.has_left {
            text.push_str("left\n");
        }
        checkpoint::replace_signed(disk, &dir.join(MEMBER_FILE), |id| text + &signature(id))
    }

    /// Stores another epoch. On a full disk the old one stays: the controllers refuse it once the broker has registered again.
    pub(crate) fn store_epoch(&mut self, disk: &dyn Disk, dir: &Path, epoch: i64) -> Result<()> {
        if std::mem::replace(&mut self.broker_epoch, epoch) == epoch {
            return Ok(());
        }
        unless_full(self.write(disk, dir))
    }
}

/// A broker has to start on a full disk too, to delete records there.
pub(crate) fn unless_full(written: Result<()>) -> Result<()> {
    match written {
        Err(error @ Error::NoSpace { .. }) => {
            tracing::warn!(%error, "the broker epoch is not stored");
            Ok(())
        }
        written => written,
    }
}

/// Refuses a marked directory for a program that is not its broker, or takes the directory out of its cluster.
pub(crate) fn admit(disk: &dyn Disk, dir: &Path, leaves: bool) -> Result<()> {
    let Some(mark) = Membership::read(disk, dir)?.filter(|mark| !mark.has_left) else {
        return Ok(());
    };
    if !leaves {
        let Membership { cluster_id, node_id, .. } = mark;
        return Err(Error::ClusterMember { path: dir.to_owned(), cluster_id, node_id });
    }
    // A Java broker must not name the old epoch either.
    if checkpoint::read_clean_shutdown(disk, dir)?.is_some() {
        checkpoint::write_clean_shutdown(disk, dir, -1)?;
    }
    forget_first_segments(disk, dir)?;
    Membership { has_left: true, broker_epoch: -1, ..mark }.write(disk, dir)
}

/// Removes the list of first segments, because segments may have been deleted since it was written.
pub(crate) fn forget_first_segments(disk: &dyn Disk, dir: &Path) -> Result<()> {
    let path = dir.join(FIRST_SEGMENTS);
    match disk.remove_file(&path) {
        Ok(()) => disk.sync_dir(dir).map_err(|e| Error::io("sync", dir, e)),
        Err(e) if e.kind() == ErrorKind::NotFound => Ok(()),
        Err(e) => Err(Error::io("remove", path, e)),
    }
}

/// `None` also for a line that is not known: it may be a `suspect` or a `left` with a bad byte.
fn parse(text: &str) -> Option<Membership> {
    let mut lines = text.strip_suffix('\n')?.split('\n').peekable();
    (lines.next()? == "version 1").then_some(())?;
    let mut value = |name: &str| lines.next()?.strip_prefix(name);
    let (cluster_id, node_id) = (value("cluster ")?, value("node ")?.parse().ok()?);
    let mut mark = Membership::new(cluster_id, node_id, value("broker-epoch ")?.parse().ok()?);
    mark.may_lack_records = lines.next_if_eq(&"suspect").is_some();
    mark.has_left = lines.next_if_eq(&"left").is_some();
    // The caller compares this line with the file.
    lines.next_if(|line| line.starts_with("file "));
    lines.next().is_none().then_some(mark)
}

#[cfg(all(test, not(loom)))]
mod tests {
    use super::*;
    use crate::io::BackendChoice;

    #[test]
    fn a_mark_that_is_cut_short_or_has_a_bad_byte_still_keeps_other_programs_out() {
        let dir = tempfile::tempdir().unwrap();
        let (disk, dir) = (crate::io::open(dir.path(), BackendChoice::Plain).unwrap(), dir.path());
        let mark = Membership::new("cluster", 3, 77);
        mark.write(disk.as_ref(), dir).unwrap();
        assert_eq!(Membership::read(disk.as_ref(), dir).unwrap(), Some(mark));
        let whole = std::fs::read(dir.join(MEMBER_FILE)).unwrap();
        for at in 0..whole.len() {
            let mut bad = whole.clone();
            bad[at] = 0xff;
            for bytes in [&whole[..at], &bad] {
                std::fs::write(dir.join(MEMBER_FILE), bytes).unwrap();
                assert!(
                    Membership::read(disk.as_ref(), dir).unwrap().unwrap().may_lack_records,
                    "{at}"
                );
                let refused = admit(disk.as_ref(), dir, false);
                assert!(matches!(refused, Err(Error::ClusterMember { .. })), "{at}");
            }
        }
    }

    #[test]
    fn a_mark_with_a_line_that_is_not_known_promises_nothing() {
        let dir = tempfile::tempdir().unwrap();
        let (disk, dir) = (crate::io::open(dir.path(), BackendChoice::Plain).unwrap(), dir.path());
        let mark = Membership {
            may_lack_records: true,
            has_left: true,
            ..Membership::new("cluster", 3, 77)
        };
        mark.write(disk.as_ref(), dir).unwrap();
        assert_eq!(Membership::read(disk.as_ref(), dir).unwrap(), Some(mark));
        let whole = std::fs::read_to_string(dir.join(MEMBER_FILE)).unwrap();
        let damaged = Membership { may_lack_records: true, ..Membership::new("", -1, -1) };
        for (line, other) in [("suspect", "suspecu"), ("left", "lefu"), ("left", "left\nfenced")] {
            // It stays the same file, so its last line still names it.
            std::fs::write(dir.join(MEMBER_FILE), whole.replace(line, other)).unwrap();
            assert_eq!(Membership::read(disk.as_ref(), dir).unwrap().unwrap(), damaged, "{other}");
        }
    }
}
