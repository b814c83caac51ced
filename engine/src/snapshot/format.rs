//! A snapshot as bytes (docs/FORMAT.md, "Snapshots for other processes").
//!
//! ```text
//! history ENGINE SEQUENCE DELETED FORGOTTEN
//! rewritten PARTITION TRUNCATED COMPACTED COMPACTED-TO
//! log PARTITION [TOPIC-ID REMOTE-START START LAST-STABLE HIGH-WATERMARK END END-AT-OPEN]
//! files SETTINGS-BYTES STATE-BYTES
//! <the settings><the state><4 bytes: CRC-32C of all before>
//! ```

#![forbid(unsafe_code)]

use super::rewrites::{LogRewrites, RewriteHistory};
use super::{DirSnapshot, LogBounds};
use crate::checkpoint::{parse_topic_id, topic_id_text};
use crate::format::crc32c;
use std::fmt::Write as _;

/// Stands for a topic id or an offset that a log does not have.
const NONE: &str = "-";

impl DirSnapshot {
    pub(crate) fn encode(&self) -> Vec<u8> {
        let RewriteHistory { engine, sequence, deleted, forgotten, logs } = &self.history;
        let engine = topic_id_text(*engine);
        let mut text = format!("history {engine} {sequence} {deleted} {forgotten}\n");
        // Writing to a string cannot fail.
        for (name, LogRewrites { truncated, compacted, compacted_to }) in logs {
            let _ = writeln!(text, "rewritten {name} {truncated} {compacted} {compacted_to}");
        }
        for (name, bounds) in &self.logs {
            let _ = match bounds {
                None => writeln!(text, "log {name}"),
                Some(log) => {
                    let LogBounds { log_start, last_stable, high_watermark, log_end, .. } = log;
                    let id = log.topic_id.map_or_else(|| NONE.to_owned(), topic_id_text);
                    let stated =
                        log.remote_start.map_or_else(|| NONE.to_owned(), |at| at.to_string());
                    let offsets = format_args!("{log_start} {last_stable} {high_watermark}");
                    writeln!(
                        text,
                        "log {name} {id} {stated} {offsets} {log_end} {}",
                        log.end_at_open
                    )
                }
            };
        }
        let _ = writeln!(text, "files {} {}", self.settings.len(), self.state.len());
        let mut bytes = [text.as_bytes(), self.settings.as_bytes(), &self.state].concat();
        bytes.extend(crc32c(&bytes).to_le_bytes());
        bytes
    }

    /// `None` if the bytes are not a whole snapshot.
    pub(crate) fn decode(bytes: &[u8]) -> Option<DirSnapshot> {
        let (mut rest, crc) = bytes.split_last_chunk()?;
        if crc32c(rest) != u32::from_le_bytes(*crc) {
            return None;
        }
        let mut snapshot = DirSnapshot::default();
        loop {
            let (line, behind) = rest.split_at(rest.iter().position(|byte| *byte == b'\n')?);
            rest = behind.get(1..)?;
            let words: Vec<&str> = std::str::from_utf8(line).ok()?.split(' ').collect();
            if let ["files", settings_bytes, state_bytes] = words[..] {
                let (settings, state) = rest.split_at_checked(settings_bytes.parse().ok()?)?;
                snapshot.settings = String::from_utf8(settings.to_vec()).ok()?;
                snapshot.state = state.to_vec();
                return (state_bytes.parse() == Ok(state.len())).then_some(snapshot);
            }
            snapshot.take_line(&words)?;
        }
    }

    fn take_line(&mut self, words: &[&str]) -> Option<()> {
        match *words {
            ["history", engine, sequence, deleted, forgotten] => {
                self.history.engine = parse_topic_id(engine)?;
                self.history.sequence = sequence.parse().ok()?;
                self.history.deleted = deleted.parse().ok()?;
                self.history.forgotten = forgotten.parse().ok()?;
            }
            ["rewritten", name, truncated, compacted, compacted_to] => {
                let log = LogRewrites {
                    truncated: truncated.parse().ok()?,
                    compacted: compacted.parse().ok()?,
                    compacted_to: compacted_to.parse().ok()?,
                };
                self.history.logs.insert(name.parse().ok()?, log);
            }
            ["log", name] => drop(self.logs.insert(name.parse().ok()?, None)),
            ["log", name, id, stated, log_start, last_stable, high_watermark, log_end, at_open] => {
                let bounds = LogBounds {
                    topic_id: if id == NONE { None } else { Some(parse_topic_id(id)?) },
                    remote_start: if stated == NONE { None } else { Some(stated.parse().ok()?) },
                    log_start: log_start.parse().ok()?,
                    last_stable: last_stable.parse().ok()?,
                    high_watermark: high_watermark.parse().ok()?,
                    log_end: log_end.parse().ok()?,
                    end_at_open: at_open.parse().ok()?,
                };
                self.logs.insert(name.parse().ok()?, Some(bounds));
            }
            _ => return None,
        }
        Some(())
    }
}

#[cfg(all(test, not(loom)))]
mod tests {
    use super::super::Rewrites;
    use super::*;
    use crate::topic::TopicPartition;
    use proptest::prelude::*;
    use uuid::Uuid;

    fn example() -> DirSnapshot {
        let names = ["a-b-0", "t-1", "t-2"].map(|name| name.parse::<TopicPartition>().unwrap());
        let rewrites = Rewrites::default();
        rewrites.history();
        rewrites.on_truncation(&names[0]);
        rewrites.on_deletion(&names[0]);
        rewrites.on_compaction(&names[1], 40);
        rewrites.on_truncation(&names[1]);
        let bounds = |topic_id: Option<Uuid>| {
            Some(LogBounds {
                topic_id,
                remote_start: topic_id.map(|_| 0),
                log_start: 1,
                last_stable: 2,
                high_watermark: 3,
                log_end: 4,
                end_at_open: 0,
            })
        };
        let all = [None, bounds(None), bounds(Some(Uuid::from_u128(7)))];
        DirSnapshot {
            logs: names.into_iter().zip(all).collect(),
            settings: "version 1\nfiles 1 1\n".into(),
            state: vec![b'\n', 0xff, 0],
            history: rewrites.history(),
        }
    }

    #[test]
    fn a_snapshot_comes_back_and_a_part_of_one_is_none() {
        let snapshot = example();
        let bytes = snapshot.encode();
        assert_eq!(DirSnapshot::decode(&bytes), Some(snapshot));
        for length in 0..bytes.len() {
            assert_eq!(DirSnapshot::decode(&bytes[..length]), None, "{length} bytes");
        }
    }

    proptest! {
        #[test]
        fn what_is_decoded_from_changed_bytes_with_a_right_checksum_can_be_encoded(
            changes in proptest::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 1..4),
        ) {
            let mut bytes = example().encode();
            bytes.truncate(bytes.len() - 4);
            for (at, byte) in changes {
                *at.get_mut(&mut bytes) = byte;
            }
            bytes.extend(crc32c(&bytes).to_le_bytes());
            if let Some(decoded) = DirSnapshot::decode(&bytes) {
                prop_assert_eq!(DirSnapshot::decode(&decoded.encode()), Some(decoded));
            }
        }
    }
}
