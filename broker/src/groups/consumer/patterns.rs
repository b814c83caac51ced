//! Subscriptions by regular expression (Kafka's `TopicRegexResolver`). They have RE2's syntax, and a topic matches with its whole name.

#![forbid(unsafe_code)]

use super::{Changes, ConsumerGroup, GroupContext, Matches, RecordKey};
use crate::security::{Access, Operation};
use crate::topics::Topics;
use loglane_protocol::StrBytes;
use regex_lite::{Regex, RegexBuilder};
use std::collections::BTreeSet;

/// Most bytes that one takes when it is ready to use: the time that it takes for a name grows with them.
const PATTERN_BYTES: usize = 256 << 10;

/// Names of topics that match, and that the client may know of. `None` if it is no regular expression, or a huge one.
pub(crate) fn matching(
    pattern: &str,
    topics: &Topics,
    access: &Access,
    now_ms: i64,
) -> Option<Matches> {
    let pattern = compile(pattern)?;
    let names = topics.all().into_iter().map(|topic| topic.name.0.clone());
    let names = names.filter(|name| pattern.is_match(name));
    Some(Matches {
        topics: names.filter(|name| access.topic(Operation::Describe, name).is_ok()).collect(),
        found_ms: now_ms,
    })
}

fn compile(pattern: &str) -> Option<Regex> {
    let build = |pattern: &str| RegexBuilder::new(pattern).size_limit(PATTERN_BYTES).build().ok();
    let pattern = without_quotes(pattern);
    // By itself first: what follows would close its brackets.
    build(&pattern)?;
    build(&format!("^(?:{pattern})$"))
}

/// RE2 takes what is between `\Q` and `\E` as it is, and Java's `Pattern.quote` writes these.
fn without_quotes(pattern: &str) -> String {
    let (mut plain, mut rest) = (String::with_capacity(pattern.len()), pattern);
    while let Some(at) = rest.find('\\') {
        let (head, escape) = rest.split_at(at);
        plain.push_str(head);
        if let Some(quoted) = escape.strip_prefix("\\Q") {
            let (quoted, after) = quoted.split_once("\\E").unwrap_or((quoted, ""));
            plain.push_str(&regex_lite::escape(quoted));
            rest = after;
        } else {
            // The character behind the backslash belongs to it, also if it is one too.
            let length = 1 + escape.chars().nth(1).map_or(0, char::len_utf8);
            let (escape, after) = escape.split_at(length);
            plain.push_str(escape);
            rest = after;
        }
    }
    plain + rest
}

impl ConsumerGroup {
    /// Regular expressions to look at again, since topics have changed. They are given once for each version of these.
    pub(in crate::groups) fn patterns_to_match(&mut self, topics_version: u64) -> Vec<StrBytes> {
        if self.patterns.is_empty() || self.matched_version == Some(topics_version) {
            return Vec::new();
        }
        self.matched_version = Some(topics_version);
        self.patterns.keys().cloned().collect()
    }

    /// What was found for them.
    pub(in crate::groups) fn matched(
        &mut self,
        found: Vec<(StrBytes, Matches)>,
        context: &GroupContext<'_>,
    ) -> Changes {
        let mut changes = Changes::new();
        let mut has_changed = false;
        for (pattern, matches) in found {
            if self.patterns.contains_key(&pattern) {
                has_changed |= self.put_matches(&pattern, matches, &mut changes);
            }
        }
        self.follow_topics(has_changed, context, &mut changes);
        changes
    }

    /// True if the topics are others than before.
    pub(super) fn put_matches(
        &mut self,
        pattern: &StrBytes,
        matches: Matches,
        changes: &mut Changes,
    ) -> bool {
        if self.patterns.get(pattern).is_some_and(|known| known.topics == matches.topics) {
            return false;
        }
        changes.push((RecordKey::Pattern(pattern.clone()), Some(matches.write())));
        self.patterns.insert(pattern.clone(), matches);
        true
    }

    /// Forgets those that no member uses any more.
    pub(super) fn drop_unused_patterns(&mut self, changes: &mut Changes) {
        if self.patterns.is_empty() {
            return;
        }
        let used = self.members.values().filter_map(|member| member.metadata.pattern.as_ref());
        let used: BTreeSet<_> = used.collect();
        self.patterns.retain(|pattern, _| {
            let is_used = used.contains(pattern);
            if !is_used {
                changes.push((RecordKey::Pattern(pattern.clone()), None));
            }
            is_used
        });
    }
}

#[cfg(test)]
mod tests {
    use super::compile;

    #[test]
    fn a_pattern_matches_whole_names_as_re2_does() {
        let is_match = |pattern: &str, name: &str| compile(pattern).unwrap().is_match(name);
        assert!(is_match("a|b", "b") && !is_match("a|b", "ab"));
        assert!(is_match("^orders[.].*", "orders.eu") && !is_match("orders", "orders.eu"));
        assert!(is_match(r"\Qa.b\E.*", "a.b-1") && !is_match(r"\Qa.b\E.*", "axb-1"));
        assert!(is_match(r"\\Qa\.[[:alpha:]]", r"\Qa.b"));
        for wrong in ["a)(b", "(", "[a", "*", r"a\", "(?:(?:a{1000}){1000}){1000}"] {
            assert!(compile(wrong).is_none(), "{wrong}");
        }
    }
}
