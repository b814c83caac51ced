//! A file of lines to which changes are appended one by one, since a directory may have 10,000 topics with settings of their own.
//!
//! ```text
//! small:   version 1   <lines>  crc                                            replaced whole by each change
//! large:   version 2   <lines>  crc   <lines of a change>  crc   <…>  crc      a change is appended and synced
//! ```
//!
//! Each checksum is that of all bytes before it. When the changes are as long as the lines before them, the file is
//! replaced whole; so a change costs the same however much is stored. A clean close leaves version 1. Version 4 is to
//! version 2 what version 3 is to version 1 (`text.rs`).
//!
//! A crash may leave a part of the last change, which nobody was told of: it is passed over. Anything else that does not
//! add up is an error.

#![forbid(unsafe_code)]

use super::text;
use crate::checkpoint;
use crate::error::{Error, Result};
use crate::io::{Disk, FileRef, OpenMode};
use crc_fast::{CrcAlgorithm, Digest};
use std::path::PathBuf;
use std::sync::Arc;

const VERSION_LINE: &str = "version 2\n";
const KEEPING_VERSION_LINE: &str = "version 4\n";

/// Up to this size a file is replaced whole: that takes as long as an append.
const SMALL_BYTES: usize = if cfg!(test) { 256 } else { 32 << 10 };

/// The lines of a file, and those of each change that was appended to it. None if it is not there. The writer goes on with it.
pub(crate) fn open(disk: Arc<dyn Disk>, path: PathBuf) -> Result<(Vec<Vec<String>>, AppendFile)> {
    let text = checkpoint::read_text(disk.as_ref(), &path)?;
    let has_grown = text.as_ref().is_some_and(|text| {
        text.starts_with(VERSION_LINE) || text.starts_with(KEEPING_VERSION_LINE)
    });
    let parsed = match &text {
        None => Ok(Vec::new()),
        Some(text) if has_grown => parse(text),
        Some(text) => text::parse(text).map(|lines| vec![lines]),
    };
    let blocks = parsed.map_err(|reason| text::bad(&path, reason))?;
    Ok((blocks, AppendFile { disk, path, appended: None, has_grown, is_unsure: false }))
}

/// The blocks of lines between checksums.
fn parse(text: &str) -> std::result::Result<Vec<Vec<String>>, &'static str> {
    let (mut blocks, mut block) = (Vec::new(), Vec::new());
    let (mut crc, mut end, mut position) = (Crc::new(), 0, 0);
    for line in text.split_inclusive('\n') {
        position += line.len();
        match line.strip_prefix("crc ") {
            Some(_) if line == crc.line() => {
                blocks.push(std::mem::take(&mut block));
                end = position;
            }
            Some(_) => break,
            // A space at the end of a line stands before an empty value.
            None if position > VERSION_LINE.len() => {
                block.push(line.trim_end_matches('\n').to_owned())
            }
            None => {}
        }
        crc.add(line);
    }
    let rest = text.get(end..).unwrap_or_default();
    match blocks.is_empty() || !is_torn(rest) {
        true => Err("a checksum in it is not that of the lines before"),
        false => Ok(blocks),
    }
}

/// True for what a crash may leave of one change: nothing, a beginning, or blocks of zeros in it.
fn is_torn(rest: &str) -> bool {
    let (before, last) = match rest.trim_end_matches('\n').rsplit_once('\n') {
        Some((before, last)) => (before, last),
        None => ("", rest),
    };
    let is_whole = rest.ends_with('\n') && last.starts_with("crc ") && !rest.contains('\0');
    !is_whole && !before.lines().any(|line| line.starts_with("crc "))
}

/// The checksum of all that was written so far.
#[derive(Clone, Debug)]
struct Crc(Digest);

impl Crc {
    fn new() -> Crc {
        Crc(Digest::new(CrcAlgorithm::Crc32Iscsi))
    }

    fn add(&mut self, text: &str) {
        self.0.update(text.as_bytes());
    }

    /// The line that says it.
    fn line(&self) -> String {
        format!("crc {:08x}\n", self.0.finalize())
    }

    /// Puts lines behind a text that was counted, and the checksum behind them.
    fn write(&mut self, lines: &[String], text: &mut String) {
        let from = text.len();
        for line in lines {
            text.push_str(line);
            text.push('\n');
        }
        self.add(text.get(from..).unwrap_or_default());
        let sum = self.line();
        self.add(&sum);
        text.push_str(&sum);
    }
}

/// The writer of such a file.
pub(crate) struct AppendFile {
    disk: Arc<dyn Disk>,
    path: PathBuf,
    /// While changes are appended.
    appended: Option<Appended>,
    /// The file is in the form that earlier versions do not read.
    has_grown: bool,
    /// The last write failed: the file may say something else than what is in memory.
    is_unsure: bool,
}

struct Appended {
    file: FileRef,
    crc: Crc,
    end: usize,
    /// At this size the file is replaced whole.
    end_max: usize,
    /// The file has version 4.
    keeps_records: bool,
}

impl AppendFile {
    /// True if the file may say something else than what is in memory.
    pub(crate) fn is_unsure(&self) -> bool {
        self.is_unsure
    }

    /// Stores a change, durably. `all` are the lines that the file has with it.
    pub(crate) fn add(
        &mut self,
        change: &[String],
        all: impl FnOnce() -> Vec<String>,
    ) -> Result<()> {
        let was_unsure = std::mem::replace(&mut self.is_unsure, true);
        match self
            .appended
            .as_mut()
            .filter(|appended| !was_unsure && appended.end < appended.end_max)
            .filter(|appended| appended.keeps_records || !text::keeps_records(change))
        {
            Some(appended) => {
                appended.add(change).map_err(|e| Error::io("write", &self.path, e))?
            }
            None => self.replace(&all())?,
        }
        self.is_unsure = false;
        Ok(())
    }

    /// Stores all lines anew, in the form that every version reads.
    pub(crate) fn write_whole(&mut self, lines: &[String]) -> Result<()> {
        (self.is_unsure, self.appended) = (true, None);
        text::write(self.disk.as_ref(), &self.path, lines)?;
        (self.is_unsure, self.has_grown) = (false, false);
        Ok(())
    }

    /// True if the file is in the form that changes are appended to, which earlier versions do not read.
    pub(crate) fn has_grown(&self) -> bool {
        self.has_grown
    }

    fn replace(&mut self, lines: &[String]) -> Result<()> {
        let bytes: usize = lines.iter().map(|line| line.len() + 1).sum();
        if bytes <= SMALL_BYTES {
            return self.write_whole(lines);
        }
        (self.appended, self.has_grown) = (None, true);
        let keeps_records = text::keeps_records(lines);
        let version = if keeps_records { KEEPING_VERSION_LINE } else { VERSION_LINE };
        let (mut crc, mut text) = (Crc::new(), version.to_owned());
        crc.add(&text);
        crc.write(lines, &mut text);
        checkpoint::replace(self.disk.as_ref(), &self.path, &text)?;
        let file = self.disk.open(&self.path, OpenMode::ReadWrite);
        let file = file.map_err(|e| Error::io("open", &self.path, e))?;
        self.appended =
            Some(Appended { file, crc, end: text.len(), end_max: 2 * text.len(), keeps_records });
        Ok(())
    }
}

impl Appended {
    fn add(&mut self, change: &[String]) -> std::io::Result<()> {
        let (mut crc, mut text) = (self.crc.clone(), String::new());
        crc.write(change, &mut text);
        self.file.write_all_at(text.as_bytes(), self.end as u64)?;
        self.file.sync_data()?;
        (self.crc, self.end) = (crc, self.end + text.len());
        Ok(())
    }
}

#[cfg(all(test, not(loom)))]
mod tests {
    use super::*;
    use crate::io::BackendChoice;
    use std::fs;
    use std::path::Path;

    fn lines(number: usize) -> Vec<String> {
        vec![format!("topic t{number} -"), format!("set retention_ms {number}")]
    }

    /// A file with `count` changes of `lines`, and its path.
    fn grown(dir: &Path, count: usize) -> (AppendFile, PathBuf) {
        let disk = crate::io::open(dir, BackendChoice::Plain).unwrap();
        let path = dir.join("file");
        let (_, mut file) = open(disk, path.clone()).unwrap();
        for number in 0..count {
            file.add(&lines(number), || (0..=number).flat_map(lines).collect()).unwrap();
        }
        (file, path)
    }

    #[test]
    fn a_setting_that_keeps_records_gives_the_file_a_version_that_earlier_programs_refuse() {
        for (count, versions) in [(1, ["version 1", "version 3"]), (20, ["version 2", "version 4"])]
        {
            let dir = tempfile::tempdir().unwrap();
            let (mut file, path) = grown(dir.path(), count);
            assert!(fs::read_to_string(&path).unwrap().starts_with(versions[0]));
            let change = ["topic u -", "set cleanup_policy none", "set empty "].map(str::to_owned);
            let all: Vec<String> = (0..count).flat_map(lines).chain(change.clone()).collect();
            file.add(&change, || all.clone()).unwrap();
            assert!(fs::read_to_string(&path).unwrap().starts_with(versions[1]));
            assert_eq!(read_all(&path).unwrap(), all);
        }
    }

    fn read_all(path: &Path) -> Result<Vec<String>> {
        let disk = crate::io::open(path.parent().unwrap(), BackendChoice::Plain).unwrap();
        Ok(open(disk, path.to_owned())?.0.concat())
    }

    #[test]
    fn every_change_is_read_again_and_a_clean_close_leaves_the_first_version() {
        for (count, is_large) in [(1, false), (2, false), (20, true), (60, true)] {
            let dir = tempfile::tempdir().unwrap();
            let (mut file, path) = grown(dir.path(), count);
            assert_eq!(read_all(&path).unwrap(), (0..count).flat_map(lines).collect::<Vec<_>>());
            assert_eq!(file.has_grown(), is_large, "{count}");
            // After a crash the next close has to know it, also without another change.
            let (_, after_a_crash) = open(Arc::clone(&file.disk), path.clone()).unwrap();
            assert_eq!(after_a_crash.has_grown(), is_large, "{count}");
            file.write_whole(&lines(1)).unwrap();
            assert_eq!(fs::read_to_string(&path).unwrap(), text::compose(&lines(1)));
        }
    }

    #[test]
    fn a_large_file_is_seldom_replaced_whole() {
        let dir = tempfile::tempdir().unwrap();
        let (mut file, _) = grown(dir.path(), 20);
        let mut replaced = 0;
        for number in 20..120 {
            file.add(&lines(number), || {
                replaced += 1;
                (0..=number).flat_map(lines).collect()
            })
            .unwrap();
        }
        assert!((1..=4).contains(&replaced), "{replaced} times for 100 changes");
    }

    #[test]
    fn what_a_crash_leaves_of_the_last_change_is_passed_over() {
        let dir = tempfile::tempdir().unwrap();
        let (mut file, path) = grown(dir.path(), 20);
        assert!(file.has_grown());
        let whole = fs::read(&path).unwrap();
        file.add(&lines(20), || unreachable!("it is appended")).unwrap();
        let longer = fs::read(&path).unwrap();
        let expected = read_all(&path).unwrap();
        let before = expected.get(..expected.len() - 2).unwrap();
        for end in whole.len()..longer.len() {
            fs::write(&path, &longer[..end]).unwrap();
            assert_eq!(read_all(&path).unwrap(), before, "cut at {end}");
            let mut holed = longer.clone();
            holed[end] = 0;
            fs::write(&path, holed).unwrap();
            assert_eq!(read_all(&path).unwrap(), before, "a zero at {end}");
        }
    }

    #[test]
    fn damage_is_an_error_wherever_it_is() {
        let dir = tempfile::tempdir().unwrap();
        let (_, path) = grown(dir.path(), 20);
        let whole = fs::read(&path).unwrap();
        // A last line that is none looks like the end of a change that a crash has cut.
        for at in 0..whole.len() - "\ncrc 01234567\n".len() {
            let mut damaged = whole.clone();
            damaged[at] ^= 1;
            fs::write(&path, damaged).unwrap();
            assert!(read_all(&path).is_err(), "a changed bit at {at}");
        }
    }

    #[test]
    fn a_change_that_failed_has_the_next_one_write_everything() {
        let dir = tempfile::tempdir().unwrap();
        let (mut file, path) = grown(dir.path(), 20);
        file.appended.as_mut().unwrap().file = file.disk.open(&path, OpenMode::Read).unwrap();
        file.add(&lines(20), Vec::new).unwrap_err();
        assert!(file.is_unsure());
        file.add(&lines(21), || (0..30).flat_map(lines).collect()).unwrap();
        assert!(!file.is_unsure());
        assert_eq!(read_all(&path).unwrap(), (0..30).flat_map(lines).collect::<Vec<_>>());
    }
}
