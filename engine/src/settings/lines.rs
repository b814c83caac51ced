//! What is stored of topics' settings, and the same as lines of text.
//!
//! ```text
//! topic <name> <topic id, or - without one>
//! set created_retention_ms <value>  Loglane created the topic
//! set <setting> <value>             of the topic
//! partition <number>
//! set <setting> <value>             of that partition alone
//! forget <name>                     in a change that was appended: nothing is stored of the topic any more
//! ```

#![forbid(unsafe_code)]

use crate::checkpoint::{parse_topic_id, topic_id_text};
use crate::config::PartitionSettings;
use crate::config::change::{Values, limit_text};
use crate::config::partition_keys as keys;
use crate::topic::TopicPartition;
use std::collections::BTreeMap;
use uuid::Uuid;

pub(super) type Topics = BTreeMap<String, TopicSettings>;

/// How long records stay in a topic that Loglane created, where no setting of it says so. A version that does
/// not know this name keeps it, as any setting.
const CREATED: &str = "created_retention_ms";

/// What is stored of a topic because Loglane created it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Created {
    pub(super) retention_ms: Option<u64>,
}

/// What is stored of one topic.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(super) struct TopicSettings {
    pub(super) id: Option<Uuid>,
    pub(super) created: Option<Created>,
    pub(super) values: Values,
    pub(super) partitions: BTreeMap<u32, Values>,
}

impl TopicSettings {
    pub(super) fn says_nothing(&self) -> bool {
        self.created.is_none() && self.values.is_empty() && self.partitions.is_empty()
    }
}

/// All that is stored.
pub(super) fn compose(topics: &Topics) -> Vec<String> {
    let mut lines = Vec::new();
    topics.iter().for_each(|(name, stored)| compose_one(name, stored, &mut lines));
    lines
}

/// A change: what is stored of one topic from now on.
pub(super) fn compose_change(name: &str, stored: Option<&TopicSettings>) -> Vec<String> {
    let Some(stored) = stored else { return vec![format!("forget {name}")] };
    let mut lines = Vec::new();
    compose_one(name, stored, &mut lines);
    lines
}

fn compose_one(name: &str, stored: &TopicSettings, lines: &mut Vec<String>) {
    let set = |lines: &mut Vec<String>, values: &Values| {
        lines.extend(values.iter().map(|(name, value)| format!("set {name} {value}")));
    };
    let id = stored.id.map_or("-".into(), topic_id_text);
    lines.push(format!("topic {name} {id}"));
    if let Some(Created { retention_ms }) = stored.created {
        lines.push(format!("set {CREATED} {}", limit_text(retention_ms)));
    }
    set(lines, &stored.values);
    for (partition_index, own) in &stored.partitions {
        lines.push(format!("partition {partition_index}"));
        set(lines, own);
    }
}

/// Reads the lines of a file, and those of each change that was appended to it.
pub(super) fn parse(blocks: &[Vec<String>]) -> Result<Topics, String> {
    let Some((first, changes)) = blocks.split_first() else { return Ok(Topics::new()) };
    let mut topics = parse_block(first)?;
    for change in changes {
        match change.as_slice() {
            [line] if line.starts_with("forget ") => {
                topics.remove(line.trim_start_matches("forget "));
            }
            lines => topics.extend(parse_block(lines)?),
        }
    }
    Ok(topics)
}

fn parse_block(lines: &[String]) -> Result<Topics, String> {
    let mut topics = Topics::new();
    let mut at: Option<(String, Option<u32>)> = None;
    for line in lines {
        parse_line(line, &mut topics, &mut at).ok_or_else(|| {
            let shown: String = line.chars().take(80).collect();
            format!("line {shown:?} is malformed or out of order")
        })?;
    }
    Ok(topics)
}

/// Takes one line in; `at` is the topic, or the partition, that `set` lines belong to.
fn parse_line(
    line: &str,
    topics: &mut Topics,
    at: &mut Option<(String, Option<u32>)>,
) -> Option<()> {
    let words: Vec<&str> = line.split(' ').collect();
    match words.as_slice() {
        ["topic", name, id] => {
            TopicPartition::new(name, 0).ok()?;
            let id = match *id {
                "-" => None,
                id => Some(parse_topic_id(id)?),
            };
            let stored = TopicSettings { id, ..TopicSettings::default() };
            *at = Some(((*name).to_owned(), None));
            topics.insert((*name).to_owned(), stored).is_none().then_some(())
        }
        ["partition", partition_index] => {
            let (topic, partition) = at.as_mut()?;
            let partition_index = partition_index.parse().ok()?;
            *partition = Some(partition_index);
            let stored = topics.get_mut(topic)?;
            stored.partitions.insert(partition_index, Values::new()).is_none().then_some(())
        }
        ["set", name, value] => {
            let (topic, partition) = at.as_ref()?;
            let stored = topics.get_mut(topic)?;
            if *name == CREATED && partition.is_none() {
                let created = Created { retention_ms: keys::limit(value).ok()? };
                return stored.created.replace(created).is_none().then_some(());
            }
            let values = match partition {
                None => &mut stored.values,
                Some(partition_index) => stored.partitions.get_mut(partition_index)?,
            };
            let known = keys::find(name);
            let is_good = |key: &keys::Key| {
                let mut config = PartitionSettings::default();
                (key.set)(&mut config, value).is_ok() && config.check().is_ok()
            };
            let is_good = known.is_none_or(is_good);
            let is_new = values.insert((*name).to_owned(), (*value).to_owned()).is_none();
            (is_good && is_new).then_some(())
        }
        _ => None,
    }
}

#[cfg(all(test, not(loom)))]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #![proptest_config(ProptestConfig { failure_persistence: None, ..Default::default() })]

        #[test]
        fn any_lines_are_read_or_refused_and_what_is_read_is_written_again(
            lines in proptest::collection::vec(
                "topic (t|u) (-|AAAAAAAAAAAAAAAAAAAABw)|partition [0-2]|set (created_retention_ms|retention_ms|segment_bytes|x) (none|5|2048)",
                0..12)
        ) {
            if let Ok(topics) = parse(&[lines]) {
                prop_assert_eq!(parse(&[compose(&topics)]), Ok(topics));
            }
        }
    }

    #[test]
    fn lines_out_of_order_or_without_sense_are_refused_and_unknown_settings_kept() {
        let bad = [
            "set segment_bytes 4096",
            "partition 1",
            "topic t",
            "topic ../t -",
            "topic t x",
            "topic t -\ntopic t -",
            "topic t -\nset segment_bytes 1",
            "topic t -\nset retention_ms 1\nset retention_ms 1",
            "topic t -\nset created_retention_ms x",
            "topic t -\nset created_retention_ms 1\nset created_retention_ms 1",
            "topic t -\npartition x",
            "hello",
            "",
        ];
        for text in bad {
            let lines: Vec<String> = text.split('\n').map(str::to_owned).collect();
            assert!(parse(&[lines]).is_err(), "{text:?}");
        }
        let lines = ["topic t -".to_owned(), "set of_tomorrow 5".to_owned()];
        assert_eq!(compose(&parse(&[lines.to_vec()]).unwrap()), lines);
    }

    #[test]
    fn a_change_takes_the_place_of_what_was_stored_of_its_topic_and_of_no_other() {
        let text = |lines: &str| lines.split('\n').map(str::to_owned).collect::<Vec<_>>();
        let whole = text("topic a -\nset segment_bytes 4096\ntopic b -\nset segment_bytes 4096");
        let changes = [text("topic a -\nset retention_ms 5"), text("forget b"), text("forget c")];
        let topics = parse(&[&[whole], &changes[..]].concat()).unwrap();
        assert_eq!(compose(&topics), changes[0]);
        let stored = topics.get("a");
        assert_eq!(compose_change("a", stored), changes[0]);
        assert_eq!(compose_change("b", None), changes[1]);
    }
}
