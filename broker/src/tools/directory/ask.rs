//! How the program asks a running broker to change groups: through a socket in the data directory, which nobody but the
//! broker's own user and root can use. Whoever may write the directory needs no other password.
//!
//! ```text
//! <dir>/loglane-broker    a request and its answer, one JSON object each, then the connection ends
//! ```

#![forbid(unsafe_code)]

use loglane::TopicPartition;
use serde::{Deserialize, Serialize};
use std::fs::File;
use std::io::{self, Read, Write};
use std::net::Shutdown;
use std::os::fd::AsRawFd;
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::{Path, PathBuf};
use std::time::Duration;

const SOCKET: &str = "loglane-broker";
/// The longest path that every system takes for a socket.
const PATH_MAX: usize = 100;
/// How long the program waits for an answer. A commit waits for the disk, and for the groups to be loaded.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);

/// What the program asks for.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Request {
    /// Whether a group has members.
    Look { group: String },
    /// Topic, partition and the next offset.
    Commit { group: String, offsets: Vec<(String, u32, i64)> },
    /// The same for a share group, which begins anew there.
    ResetShare { group: String, offsets: Vec<(String, u32, i64)> },
    /// Without a topic the whole group.
    Delete { group: String, topic: Option<String> },
}

/// What the broker answers.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct Response {
    /// `None` if it is done.
    pub(crate) refusal: Option<Refusal>,
    /// Where clients reach the broker.
    pub(crate) address: String,
}

/// Why a running broker did not do it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Refusal {
    /// The group has members: they would go on where they are.
    HasMembers,
    /// There is no such group.
    NoSuchGroup,
    /// Anything else, in a sentence.
    Other(String),
}

/// A broker that has the directory.
#[derive(Debug)]
pub struct RunningBroker {
    dir: PathBuf,
    address: String,
}

impl RunningBroker {
    /// Finds the broker that has a directory. `None` if there is none, or if it cannot be asked.
    #[must_use]
    pub fn find(dir: &Path, group: &str) -> Option<(RunningBroker, Option<Refusal>)> {
        let response = ask(dir, &Request::Look { group: group.to_owned() }).ok()?;
        let broker = RunningBroker { dir: dir.to_owned(), address: response.address };
        Some((broker, response.refusal))
    }

    /// Where Kafka's clients reach it.
    #[must_use]
    pub fn address(&self) -> &str {
        &self.address
    }

    /// Commits how far a group has read. On disk when it returns.
    ///
    /// # Errors
    /// The broker has gone.
    pub fn commit(
        &self,
        group: &str,
        offsets: impl IntoIterator<Item = (TopicPartition, i64)>,
    ) -> io::Result<Option<Refusal>> {
        let request = Request::Commit { group: group.to_owned(), offsets: listed(offsets) };
        Ok(ask(&self.dir, &request)?.refusal)
    }

    /// Has a share group begin anew at these offsets.
    ///
    /// # Errors
    /// As [`RunningBroker::commit`].
    pub fn reset_share(
        &self,
        group: &str,
        offsets: impl IntoIterator<Item = (TopicPartition, i64)>,
    ) -> io::Result<Option<Refusal>> {
        let request = Request::ResetShare { group: group.to_owned(), offsets: listed(offsets) };
        Ok(ask(&self.dir, &request)?.refusal)
    }

    /// Deletes a group, or its places in a topic.
    ///
    /// # Errors
    /// As [`RunningBroker::commit`].
    pub fn delete(&self, group: &str, topic: Option<&str>) -> io::Result<Option<Refusal>> {
        let (group, topic) = (group.to_owned(), topic.map(str::to_owned));
        Ok(ask(&self.dir, &Request::Delete { group, topic })?.refusal)
    }
}

fn listed(offsets: impl IntoIterator<Item = (TopicPartition, i64)>) -> Vec<(String, u32, i64)> {
    let offsets = offsets.into_iter();
    offsets.map(|(name, offset)| (name.topic().to_owned(), name.partition(), offset)).collect()
}

fn ask(dir: &Path, request: &Request) -> io::Result<Response> {
    let mut broker = at_socket(dir, |path| UnixStream::connect(path))?;
    broker.set_read_timeout(Some(REQUEST_TIMEOUT))?;
    broker.set_write_timeout(Some(REQUEST_TIMEOUT))?;
    broker.write_all(&serde_json::to_vec(request)?)?;
    broker.shutdown(Shutdown::Write)?;
    let mut response = Vec::new();
    broker.read_to_end(&mut response)?;
    Ok(serde_json::from_slice(&response)?)
}

/// Listens in a directory that this process has locked: a socket that is there is a dead broker's.
pub(crate) fn listen(dir: &Path) -> io::Result<UnixListener> {
    at_socket(dir, |path| {
        match std::fs::remove_file(path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => {}
        }
        UnixListener::bind(path)
    })
}

pub(crate) fn end(dir: &Path) {
    // One that stays answers nobody.
    let _ = std::fs::remove_file(dir.join(SOCKET));
}

/// Does something with the path of the socket. One that is too long goes by a descriptor of the directory.
fn at_socket<T>(dir: &Path, act: impl FnOnce(&Path) -> io::Result<T>) -> io::Result<T> {
    let path = dir.join(SOCKET);
    if path.as_os_str().len() <= PATH_MAX {
        return act(&path);
    }
    let dir = File::open(dir)?;
    act(&PathBuf::from(format!("/proc/self/fd/{}/{SOCKET}", dir.as_raw_fd())))
}
