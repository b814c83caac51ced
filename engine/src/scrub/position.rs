//! Stores the position of the scrubber, so that it resumes there after a restart.
//!
//! ```text
//! loglane-scrub    "version 1\n" "started " Unix ms "\n"
//!                  "at " topic " " partition " " base offset "\n"      while a round is not finished
//! ```
//!
//! Nothing depends on the file. A corrupt one is ignored, and the round starts from the beginning.

#![forbid(unsafe_code)]

use crate::checkpoint;
use crate::error::Result;
use crate::io::{Disk, OpenMode};
use crate::topic::TopicPartition;
use std::path::Path;

const SCRUB_FILE: &str = "loglane-scrub";

/// More than the file can have.
const BYTES_MAX: usize = 1024;

/// The next segment to check.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct ScrubPosition {
    pub(super) partition: TopicPartition,
    /// Its base offset; the first segment at or above it, if it is gone.
    pub(super) offset: i64,
}

/// The content of the file.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(super) struct ScrubCheckpoint {
    /// When the last round began, Unix ms.
    pub(super) started_ms: Option<i64>,
    /// Where it is; `None` if it is finished.
    pub(super) at: Option<ScrubPosition>,
}

pub(super) fn read(disk: &dyn Disk, dir: &Path) -> ScrubCheckpoint {
    let file = disk.open(&dir.join(SCRUB_FILE), OpenMode::Read);
    let text = file.and_then(|file| {
        let mut bytes = vec![0; BYTES_MAX];
        let read = file.read_up_to(&mut bytes, 0)?;
        bytes.truncate(read);
        Ok(bytes)
    });
    let text = text.ok().and_then(|bytes| String::from_utf8(bytes).ok());
    text.and_then(|text| parse(&text)).unwrap_or_default()
}

pub(super) fn write(disk: &dyn Disk, dir: &Path, kept: &ScrubCheckpoint) -> Result<()> {
    checkpoint::replace(disk, &dir.join(SCRUB_FILE), &text(kept))
}

fn text(kept: &ScrubCheckpoint) -> String {
    let mut text = "version 1\n".to_owned();
    if let Some(started) = kept.started_ms {
        text.push_str(&format!("started {started}\n"));
    }
    if let Some(ScrubPosition { partition, offset }) = &kept.at {
        let (topic, partition_index) = (partition.topic(), partition.partition());
        text.push_str(&format!("at {topic} {partition_index} {offset}\n"));
    }
    text
}

fn parse(text: &str) -> Option<ScrubCheckpoint> {
    let mut lines = text.strip_suffix('\n')?.split('\n');
    (lines.next()? == "version 1").then_some(())?;
    let mut kept = ScrubCheckpoint::default();
    for line in lines {
        if let Some(started) = line.strip_prefix("started ") {
            kept.started_ms = Some(started.parse().ok()?);
        } else {
            let mut words = line.strip_prefix("at ")?.split(' ');
            let partition = TopicPartition::new(words.next()?, words.next()?.parse().ok()?).ok()?;
            let offset = words.next()?.parse().ok()?;
            words.next().is_none().then_some(())?;
            kept.at = Some(ScrubPosition { partition, offset });
        }
    }
    Some(kept)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_place_is_read_as_it_was_written_and_anything_else_is_none() {
        let partition = TopicPartition::new("some-topic.1", 7).unwrap();
        let at = Some(ScrubPosition { partition, offset: 12_345 });
        for kept in [
            ScrubCheckpoint::default(),
            ScrubCheckpoint { started_ms: Some(5), at: None },
            ScrubCheckpoint { started_ms: Some(1_700_000_000_000), at },
        ] {
            assert_eq!(parse(&text(&kept)), Some(kept));
        }
        for text in
            ["", "version 2\n", "version 1", "version 1\nat t 1\n", "version 1\nat t 1 2 3\n"]
        {
            assert_eq!(parse(text), None, "{text:?}");
        }
    }
}
