//! A partition's directory as it was listed at one moment, which recovery may change in memory.
//!
//! A view opens a log as the engine would after a crash: it finishes truncations and clean-ups, writes
//! again what only journals have, and cuts torn tails. All of that happens here and never on disk.
//!
//! A writer may replace a file under its name at any time. Each log is therefore remembered by its
//! [`FileId`], and a name that leads to another file by now is an error ([`is_passing`]): whoever gets
//! it looks at the directory again.

#![forbid(unsafe_code)]

use super::changed::ChangedFile;
use crate::error::{Error, Result};
use crate::io::{
    Backend, DirEntry, Disk, EntryKind, File, FileId, FileRef, FileStat, Lane, MountId, OpenMode,
};
use crate::planted::{Bug, planted};
use crate::presence::present;
use crate::segment::names;
use crate::sync::{Mutex, MutexGuard};
use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::UNIX_EPOCH;

/// One directory with changes in memory; everything around it can be read only.
#[derive(Debug)]
pub(crate) struct Overlay {
    under: Arc<dyn Disk>,
    dir: PathBuf,
    /// Logs, and those that are to take the place of others, as they were listed.
    listed: BTreeSet<String>,
    names: Mutex<BTreeMap<String, Node>>,
}

#[derive(Clone, Debug)]
enum Node {
    /// A file on disk.
    Plain {
        /// Its name there.
        name: String,
        /// Which file it was when it was first looked at; of logs only.
        id: Option<FileId>,
    },
    Changed(Arc<ChangedFile>),
}

/// True if the error says that a file went, or was replaced, while it was looked for.
pub(crate) fn is_passing(error: &Error) -> bool {
    let kinds = [ErrorKind::NotFound, ErrorKind::StaleNetworkFileHandle, ErrorKind::UnexpectedEof];
    matches!(error, Error::Io { source, .. } if kinds.contains(&source.kind()))
}

impl Overlay {
    /// A directory as it is listed now.
    pub(super) fn new(under: &Arc<dyn Disk>, dir: &Path) -> Result<Overlay> {
        let (mut listed, mut names) = (BTreeSet::new(), BTreeMap::new());
        for name in list(under.as_ref(), dir)? {
            if planted(Bug::SwapPassedOver) && name.ends_with(names::SWAP) {
                continue;
            }
            if is_log(&name) {
                listed.insert(name.clone());
            }
            names.insert(name.clone(), Node::Plain { name, id: None });
        }
        // A listing is not of one moment, so it may have the newest log and lack its marker.
        if let Some(base) =
            listed.iter().rev().find_map(|name| names::base_offset(name, names::LOG))
        {
            let name = format!("{base:020}{}", names::RECYCLED);
            if present(under.as_ref(), &dir.join(&name))?.is_some() {
                names.insert(name.clone(), Node::Plain { name, id: None });
            }
        }
        let names = Mutex::new(names);
        Ok(Overlay { under: Arc::clone(under), dir: dir.to_owned(), listed, names })
    }

    /// True if the logs that were listed are still there, each the file that was looked at. The oldest may be
    /// gone, and new ones may have come behind them.
    pub(super) fn is_current(&self) -> Result<bool> {
        let now: BTreeSet<String> =
            list(self.under.as_ref(), &self.dir)?.into_iter().filter(|name| is_log(name)).collect();
        // Twenty digits each, so their order is that of their offsets.
        let (first, newest) = (now.first(), self.listed.last());
        let is_kept = |name: &&String| Some(*name) >= first || name.ends_with(names::SWAP);
        if self.listed.iter().filter(is_kept).any(|name| !now.contains(name)) {
            return Ok(false);
        }
        let is_new = |name: &String| Some(name) > newest && !name.ends_with(names::SWAP);
        if now.iter().any(|name| !self.listed.contains(name) && !is_new(name)) {
            return Ok(false);
        }
        for node in self.names().values() {
            let Node::Plain { name, id: id @ Some(_) } = node else { continue };
            if !now.contains(name) {
                continue;
            }
            match self.under.file_id(&self.dir.join(name)) {
                Ok(found) if found == *id => {}
                Ok(_) => return Ok(false),
                Err(e) if e.kind() == ErrorKind::NotFound => return Ok(false),
                Err(e) => return Err(Error::io("stat", self.dir.join(name), e)),
            }
        }
        Ok(true)
    }

    /// Lets a log grow again that was only shortened, because its last batch was not whole yet. False if
    /// it has bytes that its file on disk lacks.
    pub(super) fn follow(&self, path: &Path) -> io::Result<bool> {
        let Some(name) = self.inside(path) else { return Ok(false) };
        let mut names = self.names();
        match names.get(name) {
            Some(Node::Plain { .. }) => Ok(true),
            Some(Node::Changed(file)) if file.is_prefix() => {
                let id = file.id()?;
                names.insert(name.to_owned(), Node::Plain { name: name.to_owned(), id });
                Ok(true)
            }
            _ => Ok(false),
        }
    }

    /// The file on disk that a log is, and which one that was when it was looked at. `None` if it was changed in memory.
    pub(crate) fn unchanged(&self, path: &Path) -> Option<(PathBuf, FileId)> {
        match self.names().get(self.inside(path)?)? {
            Node::Plain { name, id } => Some((self.dir.join(name), (*id)?)),
            Node::Changed(_) => None,
        }
    }

    /// A log that the writer has begun since.
    pub(super) fn add(&self, path: &Path) {
        if let Some(name) = self.inside(path) {
            let node = Node::Plain { name: name.to_owned(), id: None };
            self.names().entry(name.to_owned()).or_insert(node);
        }
    }

    fn names(&self) -> MutexGuard<'_, BTreeMap<String, Node>> {
        self.names.lock()
    }

    /// The name of a path in this directory.
    fn inside<'p>(&self, path: &'p Path) -> Option<&'p str> {
        path.file_name()?.to_str().filter(|_| path.parent() == Some(&self.dir))
    }

    /// Opens a file on disk, and makes sure that it is the one that was seen.
    fn open_plain(&self, node: &mut Node) -> io::Result<FileRef> {
        let Node::Plain { name, id } = node else { return Err(ErrorKind::NotFound.into()) };
        let file = self.under.open(&self.dir.join(&*name), OpenMode::Read)?;
        if is_log(name) {
            let found = file.id()?;
            if id.is_some() && *id != found {
                return Err(ErrorKind::StaleNetworkFileHandle.into());
            }
            *id = found;
        }
        Ok(file)
    }

    /// Makes sure that an index belongs to the log that was seen: compaction replaces both.
    fn check_log_of(&self, names: &BTreeMap<String, Node>, index: &str) -> io::Result<()> {
        let indexes = [names::INDEX, names::TIME_INDEX, names::TXN_INDEX];
        let Some(base) = indexes.iter().find_map(|s| names::base_offset(index, s)) else {
            return Ok(());
        };
        let log = names::path(&self.dir, base, names::LOG);
        let node = self.inside(&log).and_then(|name| names.get(name));
        if let Some(Node::Plain { name, id: id @ Some(_) }) = node
            && self.under.file_id(&self.dir.join(name))? != *id
        {
            return Err(ErrorKind::StaleNetworkFileHandle.into());
        }
        Ok(())
    }

    fn refuse<T>() -> io::Result<T> {
        Err(ErrorKind::ReadOnlyFilesystem.into())
    }
}

/// Names of the files in a directory.
fn list(disk: &dyn Disk, dir: &Path) -> Result<Vec<String>> {
    let entries = disk.list(dir).map_err(|e| Error::io("list", dir, e))?;
    let files = entries.into_iter().filter(|entry| entry.kind == EntryKind::File);
    Ok(files.map(|entry| entry.name).collect())
}

/// Logs keep their files from the roll to a deletion or a compaction.
fn is_log(name: &str) -> bool {
    names::base_offset(name.strip_suffix(names::SWAP).unwrap_or(name), names::LOG).is_some()
}

impl Disk for Overlay {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<FileRef> {
        let Some(name) = self.inside(path) else {
            return if mode == OpenMode::Read {
                self.under.open(path, mode)
            } else {
                Overlay::refuse()
            };
        };
        let mut names = self.names();
        let creates = matches!(mode, OpenMode::CreateNew | OpenMode::CreateOrTruncate);
        let file = match names.get_mut(name) {
            Some(_) if mode == OpenMode::CreateNew => return Err(ErrorKind::AlreadyExists.into()),
            None if !creates => return Err(ErrorKind::NotFound.into()),
            None => Arc::new(ChangedFile::new()),
            Some(_) if creates => Arc::new(ChangedFile::new()),
            Some(Node::Changed(file)) => return Ok(Arc::clone(file) as FileRef),
            Some(node) if mode == OpenMode::Read => {
                let file = self.open_plain(node)?;
                self.check_log_of(&names, name)?;
                return Ok(file);
            }
            Some(node) => Arc::new(ChangedFile::over(self.open_plain(node)?)?),
        };
        names.insert(name.to_owned(), Node::Changed(Arc::clone(&file)));
        Ok(file)
    }

    fn create_dir(&self, _: &Path) -> io::Result<()> {
        Overlay::refuse()
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        let (Some(from), Some(to)) = (self.inside(from), self.inside(to)) else {
            return Overlay::refuse();
        };
        let mut names = self.names();
        let node = names.remove(from).ok_or(ErrorKind::NotFound)?;
        names.insert(to.to_owned(), node);
        Ok(())
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        let Some(name) = self.inside(path) else { return Overlay::refuse() };
        self.names().remove(name).map(drop).ok_or_else(|| ErrorKind::NotFound.into())
    }

    fn remove_dir_all(&self, _: &Path) -> io::Result<()> {
        Overlay::refuse()
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<DirEntry>> {
        if dir != self.dir {
            return self.under.list(dir);
        }
        let entry = |name: &String| DirEntry { name: name.clone(), kind: EntryKind::File };
        Ok(self.names().keys().map(entry).collect())
    }

    fn stat(&self, path: &Path) -> io::Result<FileStat> {
        let Some(name) = self.inside(path) else { return self.under.stat(path) };
        match self.names().get_mut(name).ok_or(ErrorKind::NotFound)? {
            Node::Changed(file) => {
                // Retention asks for its age too.
                let modified = self.under.stat(path).map_or(UNIX_EPOCH, |stat| stat.modified);
                Ok(FileStat { len: file.len()?, modified, links: 1 })
            }
            Node::Plain { name, id } => {
                let path = self.dir.join(&*name);
                if is_log(name) {
                    let found = self.under.file_id(&path)?;
                    if id.is_some() && *id != found {
                        return Err(ErrorKind::StaleNetworkFileHandle.into());
                    }
                    *id = found;
                }
                // A branch's link does not matter: nothing is changed on disk.
                Ok(FileStat { links: 1, ..self.under.stat(&path)? })
            }
        }
    }

    fn sync_dir(&self, _: &Path) -> io::Result<()> {
        Ok(())
    }

    fn free_bytes(&self, dir: &Path) -> io::Result<u64> {
        self.under.free_bytes(dir)
    }

    fn mount_id(&self, dir: &Path) -> Option<MountId> {
        self.under.mount_id(dir)
    }

    fn lane(&self) -> io::Result<Box<dyn Lane>> {
        Overlay::refuse()
    }

    fn backend(&self) -> &Backend {
        self.under.backend()
    }
}
