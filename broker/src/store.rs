//! Small state in one file of the data directory: written whole or not at all, and readable by its owner alone.
//!
//! Processes may change it beside each other. A lock on the directory makes them take turns, and whoever looks sees a file that
//! another one has written.

#![forbid(unsafe_code)]

use crate::file::{read, replace};
use crate::sync::RwLock;
use rustix::fs::{FlockOperation, flock};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::fs::File;
use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

pub(crate) struct Store<T> {
    /// `None` if the controllers of a cluster decide what it has: then there is no file.
    path: Option<PathBuf>,
    cached: RwLock<Cached<T>>,
}

struct Cached<T> {
    stamp: Stamp,
    value: Arc<T>,
}

/// Which file was read: number, time of its last change, and size. `None` if there was none.
pub(crate) type Stamp = Option<(u64, i64, i64, u64)>;

impl<T: Clone + Default + Serialize + DeserializeOwned> Store<T> {
    /// Without a directory it is in memory only, and has what [`Store::replace`] is given.
    pub(crate) fn open<'a>(dir: impl Into<Option<&'a Path>>, name: &str) -> io::Result<Store<T>> {
        let cached = RwLock::new(Cached { stamp: None, value: Arc::default() });
        let store = Store { path: dir.into().map(|dir| dir.join(name)), cached };
        store.reload().map(|_| store)
    }

    pub(crate) fn replace(&self, value: T) {
        self.cache(None, value);
    }

    /// As it was last read.
    pub(crate) fn cached(&self) -> Arc<T> {
        Arc::clone(&self.cached.read().value)
    }

    /// As it is now.
    pub(crate) fn reload(&self) -> io::Result<Arc<T>> {
        let Some(path) = &self.path else { return Ok(self.cached()) };
        let stamp = stamp(path)?;
        let cached = self.cached.read();
        if cached.stamp == stamp {
            return Ok(Arc::clone(&cached.value));
        }
        drop(cached);
        Ok(self.cache(stamp, read_json(path)?))
    }

    /// Changes it. If the change is refused, nothing is written.
    pub(crate) fn change<R, E: From<io::Error>>(
        &self,
        change: impl FnOnce(&mut T) -> Result<R, E>,
    ) -> Result<R, E> {
        let Some(path) = &self.path else {
            let why = "the controllers of the cluster decide this";
            return Err(io::Error::new(ErrorKind::Unsupported, why).into());
        };
        let dir = File::open(path.parent().unwrap_or(Path::new(".")))?;
        // The lock ends with the descriptor.
        flock(&dir, FlockOperation::LockExclusive).map_err(io::Error::from)?;
        let mut value = T::clone(&*self.reload()?);
        let result = change(&mut value)?;
        let mut text = serde_json::to_vec_pretty(&value).map_err(io::Error::from)?;
        text.push(b'\n');
        replace(path, &text, 0o600)?;
        let stamp = stamp(path)?;
        self.cache(stamp, value);
        Ok(result)
    }

    fn cache(&self, stamp: Stamp, value: T) -> Arc<T> {
        let value = Arc::new(value);
        let cached = Cached { stamp, value: Arc::clone(&value) };
        *self.cached.write() = cached;
        value
    }
}

/// What a file has, or the default if there is no file.
pub(crate) fn read_json<T: Default + DeserializeOwned>(path: &Path) -> io::Result<T> {
    match read(path) {
        Ok(text) => serde_json::from_slice(&text).map_err(|error| {
            let reason = format!("cannot read {}: {error}", path.display());
            io::Error::new(ErrorKind::InvalidData, reason)
        }),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(T::default()),
        Err(error) => Err(error),
    }
}

pub(crate) fn stamp(path: &Path) -> io::Result<Stamp> {
    match std::fs::metadata(path) {
        Ok(file) => Ok(Some((file.ino(), file.ctime(), file.ctime_nsec(), file.size()))),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;

    type Numbers = Store<BTreeMap<String, u32>>;

    #[test]
    fn changes_of_several_at_once_are_all_kept_and_seen() {
        let dir = tempfile::tempdir().unwrap();
        let open = || Numbers::open(dir.path(), "numbers.json").unwrap();
        let seen = open();
        std::thread::scope(|scope| {
            for writer in 0..4 {
                scope.spawn(move || {
                    let store = open();
                    for number in 0..10 {
                        let name = format!("{writer}\n\"{number}");
                        let add = |all: &mut BTreeMap<_, _>| Ok(all.insert(name, number));
                        store.change::<_, io::Error>(add).unwrap();
                    }
                });
            }
        });
        assert_eq!(seen.reload().unwrap().len(), 40);
        assert_eq!(seen.reload().unwrap().get("3\n\"9"), Some(&9));
        let mode = std::fs::metadata(dir.path().join("numbers.json")).unwrap().mode();
        assert_eq!(mode & 0o777, 0o600);
        let refused = seen.change(|all| {
            all.clear();
            Err::<(), _>(io::Error::other("no"))
        });
        assert!(refused.is_err());
        assert_eq!(open().cached().len(), 40, "a refused change is not written");
    }

    #[test]
    fn what_the_controllers_decide_is_held_and_not_changed_here() {
        let store = Numbers::open(None, "").unwrap();
        store.replace(BTreeMap::from([("a".to_owned(), 1)]));
        assert!(store.change::<_, io::Error>(|all| Ok(all.insert("b".into(), 2))).is_err());
        assert_eq!(store.reload().unwrap().len(), 1);
    }

    #[test]
    fn a_file_that_is_damaged_is_an_error_and_is_not_written_over() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("numbers.json");
        let store = Numbers::open(dir.path(), "numbers.json").unwrap();
        std::fs::write(&path, "{\"a\": 1").unwrap();
        assert!(store.change::<_, io::Error>(|all| Ok(all.insert("b".into(), 2))).is_err());
        assert_eq!(std::fs::read_to_string(&path).unwrap(), "{\"a\": 1");
        assert!(Numbers::open(dir.path(), "numbers.json").is_err());
    }
}
