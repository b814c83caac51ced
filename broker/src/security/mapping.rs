//! Maps the subjects of certificates to principal names, by `ssl.principal.mapping.rules`. Kafka's class for this is `SslPrincipalMapper`.
//!
//! ```text
//! RULE:^CN=(.*?),.*$/$1/L,DEFAULT      CN=Alice,O=Example ─▶ alice      O=Example ─▶ O=Example
//! ```
//!
//! Patterns are those of Java's `Pattern`. What [`Regex`] does not know, or takes for something else, is refused.

#![forbid(unsafe_code)]

use regex_lite::{Captures, Regex};

/// The first rule that fits a name makes another one of it.
#[derive(Clone, Debug)]
pub(super) struct MappingRules(Vec<Rule>);

#[derive(Clone, Debug)]
enum Rule {
    /// The name stays as it is.
    Default,
    Replace(Replace),
}

#[derive(Clone, Debug)]
struct Replace {
    /// Fits the whole name.
    whole: Regex,
    /// What is replaced, as often as it is found.
    part: Regex,
    by: Vec<Piece>,
    case: Case,
}

#[derive(Clone, Debug)]
enum Piece {
    Text(String),
    /// What a group of the pattern has found.
    Group(usize),
}

#[derive(Clone, Copy, Debug)]
enum Case {
    AsItIs,
    Lower,
    Upper,
}

impl Default for MappingRules {
    fn default() -> MappingRules {
        MappingRules(vec![Rule::Default])
    }
}

impl MappingRules {
    pub(super) fn parse(text: &str) -> Result<MappingRules, String> {
        let mut rules = Vec::new();
        let mut rest = text.trim();
        while !rest.is_empty() {
            let (rule, behind) = Rule::parse(rest)?;
            rules.extend(rule);
            let behind = behind.trim_start();
            rest = match behind.strip_prefix(',') {
                Some(next) => next.trim_start(),
                None if behind.is_empty() => behind,
                None => return Err(format!("{behind:?} stands behind a rule")),
            };
        }
        match rules.is_empty() {
            true => Err("it has no rule, so nobody could connect; DEFAULT is one".to_owned()),
            false => Ok(MappingRules(rules)),
        }
    }

    /// The name by the first rule that fits, `None` if none does.
    pub(super) fn apply(&self, name: &str) -> Option<String> {
        self.0.iter().find_map(|rule| match rule {
            Rule::Default => Some(name.to_owned()),
            Rule::Replace(replace) => replace.apply(name),
        })
    }
}

impl Rule {
    /// The first rule of a text, or none between two commas, and what is behind it.
    fn parse(text: &str) -> Result<(Option<Rule>, &str), String> {
        if let Some(rest) = text.strip_prefix("DEFAULT") {
            return Ok((Some(Rule::Default), rest));
        }
        if text.starts_with(',') {
            return Ok((None, text));
        }
        let malformed =
            || format!("{text:?} does not begin with RULE:pattern/replacement/ or DEFAULT");
        let rest = text.strip_prefix("RULE:").ok_or_else(malformed)?;
        let (pattern, rest) = until_slash(rest).ok_or_else(malformed)?;
        let (replacement, rest) = until_slash(rest).ok_or_else(malformed)?;
        let (case, rest) = match (rest.strip_prefix('L'), rest.strip_prefix('U')) {
            (Some(rest), _) => (Case::Lower, rest),
            (_, Some(rest)) => (Case::Upper, rest),
            _ => (Case::AsItIs, rest),
        };
        Ok((Some(Rule::Replace(Replace::new(pattern, replacement, case)?)), rest))
    }
}

/// What is before the next slash, and behind it. One with a backslash before it does not count.
fn until_slash(text: &str) -> Option<(&str, &str)> {
    let mut is_escaped = false;
    let end = text.find(|character| {
        let ends = character == '/' && !is_escaped;
        is_escaped = character == '\\' && !is_escaped;
        ends
    })?;
    let (before, behind) = text.split_at(end);
    Some((before, behind.strip_prefix('/')?))
}

impl Replace {
    fn new(pattern: &str, replacement: &str, case: Case) -> Result<Replace, String> {
        if let Some(part) = differs(pattern) {
            return Err(format!("{part:?} in the pattern {pattern:?} is not served"));
        }
        let regex = |pattern: &str| {
            let known = Regex::new(pattern);
            known.map_err(|why| format!("the pattern {pattern:?} is not served: {why}"))
        };
        let (part, whole) = (regex(pattern)?, regex(&format!(r"\A(?:{pattern})\z"))?);
        let by = pieces(replacement, &part)?;
        Ok(Replace { whole, part, by, case })
    }

    fn apply(&self, name: &str) -> Option<String> {
        if !self.whole.is_match(name) {
            return None;
        }
        let (mut made, mut copied, mut from) = (String::new(), 0, 0);
        // As Java does it: behind a part that was found, an empty one may be found as well.
        while let Some((found, part)) = self.part.captures_at(name, from).and_then(|found| {
            let part = found.get(0)?;
            Some((found, part))
        }) {
            made.push_str(name.get(copied..part.start()).unwrap_or_default());
            self.by.iter().for_each(|piece| piece.write(&found, &mut made));
            copied = part.end();
            let next = name.get(copied..).and_then(|rest| rest.chars().next());
            from = match (part.is_empty(), next) {
                (false, _) => copied,
                (true, Some(next)) => copied + next.len_utf8(),
                (true, None) => break,
            };
        }
        made.push_str(name.get(copied..).unwrap_or_default());
        Some(match self.case {
            Case::AsItIs => made,
            Case::Lower => made.to_lowercase(),
            Case::Upper => made.to_uppercase(),
        })
    }
}

impl Piece {
    fn write(&self, found: &Captures<'_>, to: &mut String) {
        to.push_str(match self {
            Piece::Text(text) => text,
            // A group that took no part is empty.
            Piece::Group(group) => found.get(*group).map_or("", |group| group.as_str()),
        });
    }
}

/// The parts of a replacement: `$1` and `${name}` are groups, and a backslash takes the meaning from what is behind it.
fn pieces(replacement: &str, pattern: &Regex) -> Result<Vec<Piece>, String> {
    let (groups, mut pieces) = (pattern.captures_len() - 1, Vec::new());
    let wrong =
        || format!("the replacement {replacement:?} names a group that its pattern does not have");
    let mut rest = replacement.chars().peekable();
    let mut text = String::new();
    while let Some(character) = rest.next() {
        let group = match (character, rest.peek()) {
            ('\\', _) => {
                text.extend(rest.next());
                continue;
            }
            ('$', Some('{')) => {
                let name: String =
                    rest.by_ref().skip(1).take_while(|letter| *letter != '}').collect();
                pattern.capture_names().position(|known| known == Some(&name)).ok_or_else(wrong)?
            }
            ('$', Some(digit)) => {
                let mut group = digit.to_digit(10).ok_or_else(wrong)? as usize;
                if group > groups && groups > 0 {
                    // Kafka takes it for text.
                    text.push('$');
                    continue;
                }
                if group > groups {
                    return Err(wrong());
                }
                rest.next();
                // More digits belong to the number as long as there is such a group.
                while let Some(digit) = rest.peek().and_then(|digit| digit.to_digit(10)) {
                    let longer = group * 10 + digit as usize;
                    if longer > groups {
                        break;
                    }
                    group = longer;
                    rest.next();
                }
                group
            }
            ('$', None) => return Err(wrong()),
            (other, _) => {
                text.push(other);
                continue;
            }
        };
        pieces.extend([Piece::Text(std::mem::take(&mut text)), Piece::Group(group)]);
    }
    pieces.push(Piece::Text(text));
    Ok(pieces)
}

/// A part of a pattern that means something else in Java: a possessive quantifier, `\<`, or a flag.
fn differs(pattern: &str) -> Option<&str> {
    let (mut is_escaped, mut in_class, mut before) = (false, false, ' ');
    for (at, character) in pattern.char_indices() {
        let differs = match character {
            '<' | '>' => is_escaped,
            '+' => !is_escaped && !in_class && matches!(before, '*' | '+' | '?' | '}'),
            '?' if !is_escaped && !in_class && before == '(' => {
                let flags = pattern.get(at + 1..).unwrap_or_default();
                let flags = flags.split([':', ')', '<', '=', '!']).next().unwrap_or_default();
                flags.contains(|flag| !matches!(flag, 'i' | 'm' | 's' | '-'))
            }
            _ => false,
        };
        if differs {
            return pattern.get(..at + character.len_utf8());
        }
        in_class = match character {
            '[' if !is_escaped => true,
            ']' if !is_escaped => false,
            _ => in_class,
        };
        // A sign that is escaped repeats nothing.
        before = if is_escaped { ' ' } else { character };
        is_escaped = character == '\\' && !is_escaped;
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    const ALICE: &str = "CN=Alice,OU=Admin,O=Ex,L=x,ST=y,C=DE";

    #[test]
    fn names_are_made_as_kafka_makes_them() {
        // What SslPrincipalMapper of Kafka 4.3.1 makes of each.
        for (rules, name, made) in [
            ("RULE:^.*?CN=(.*?)(,.*)?$/$1/,DEFAULT", ALICE, Some("Alice")),
            ("RULE:^.*?CN=(.*?)(,.*)?$/$1/,DEFAULT", "O=Ex", Some("O=Ex")),
            (
                "RULE:^CN=(.*?),OU=Users.*$/$1/, RULE:^CN=(.*?),OU=(.*?),.*$/$1@$2/L",
                ALICE,
                Some("alice@admin"),
            ),
            ("RULE:^.*[Cc][Nn]=([a-zA-Z0-9.]*).*$/$1/", "CN=Größe", Some("Gr")),
            ("RULE:CN=(.*?),.*/$1/U", "CN=Größe,O=x", Some("GRÖSSE")),
            ("RULE:CN=(.*?),.*/$1/U", "CN=a", None),
            ("RULE:(.*)/$1@x/", "O=Ex", Some("O=Ex@x@x")),
            ("RULE:.*?/-/", "CN=ß", Some("-C-N-=-ß-")),
            (r"RULE:^CN=(\w+),O=(\w+)$/$2$1$3$12\$1/ , ,DEFAULT", "CN=a,O=b", Some("ba$3a2$1")),
            (r"RULE:^CN=([^,]*),O=a\/b$/$1\/x/", "CN=a,O=a/b", Some("a/x")),
            ("RULE:^CN=(?<who>.*?),.*$/${who}!/L", ALICE, Some("alice!")),
            (" DEFAULT ", ALICE, Some(ALICE)),
        ] {
            let made_here = MappingRules::parse(rules).unwrap().apply(name);
            assert_eq!(made_here.as_deref(), made, "{rules} {name}");
        }
    }

    #[test]
    fn what_java_takes_for_something_else_is_refused() {
        for rules in [
            "",
            ",",
            "RULE:a/b",
            "RULE:a/b/X",
            "DEFAULTX",
            "RULE:a/$1/",
            "RULE:(?=a)a/b/",
            r"RULE:(a)\1/b/",
            "RULE:(.*+)a/b/",
            r"RULE:\<a/b/",
            "RULE:(?U)a/b/",
            r"RULE:\p{L}/b/",
            "RULE:(a)/${who}/",
        ] {
            assert!(MappingRules::parse(rules).is_err(), "{rules}");
        }
        assert!(MappingRules::parse(r"RULE:^[*+]+(?i:a)\++(?:b)?$/b/").is_ok());
    }
}
