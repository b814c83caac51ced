//! The syntax of Java's properties files, in which Kafka has its settings (Kafka: `Utils.loadProps`).
//!
//! Java reads them as Latin-1. Here a file that is valid UTF-8 is read as such, which is what its author saw.

#![forbid(unsafe_code)]

use std::borrow::Cow;

/// Names and values in the order of the file. Of two with one name the later holds.
pub(crate) fn parse(file: &[u8]) -> Result<Vec<(String, String)>, String> {
    let text = decoded(file);
    let mut found = Vec::new();
    let mut lines = natural_lines(&text);
    while let Some((number, line)) = lines.next() {
        if line.is_empty() || line.starts_with(['#', '!']) {
            continue;
        }
        let mut whole = String::new();
        let mut part = line;
        while let Some(before) = continued(part) {
            whole.push_str(before);
            part = lines.next().map_or("", |(_, next)| next);
        }
        whole.push_str(part);
        let (name, value) = split(&whole);
        let unescaped = |text| unescaped(text).map_err(|why| format!("line {number}: {why}"));
        found.push((unescaped(name)?, unescaped(value)?));
    }
    Ok(found)
}

pub(super) fn decoded(file: &[u8]) -> Cow<'_, str> {
    let file = file.strip_prefix(b"\xef\xbb\xbf").unwrap_or(file);
    match std::str::from_utf8(file) {
        Ok(text) => text.into(),
        // Each byte of Latin-1 is the character of its number.
        Err(_) => file.iter().map(|byte| char::from(*byte)).collect::<String>().into(),
    }
}

/// Lines with their numbers, without the space before them.
fn natural_lines(text: &str) -> impl Iterator<Item = (usize, &str)> {
    // A line that ends with CR and LF is followed by none.
    let lines = text.split('\n').map(|line| line.strip_suffix('\r').unwrap_or(line));
    let lines = lines.enumerate();
    let lines = lines.flat_map(|(at, line)| line.split('\r').map(move |line| (at + 1, line)));
    lines.map(|(number, line)| (number, line.trim_start_matches(is_space)))
}

fn is_space(character: char) -> bool {
    matches!(character, ' ' | '\t' | '\x0c')
}

/// The line without its last backslash if the next line belongs to it.
fn continued(line: &str) -> Option<&str> {
    let backslashes = line.len() - line.trim_end_matches('\\').len();
    (backslashes % 2 == 1).then(|| line.strip_suffix('\\')).flatten()
}

/// Name and value, which `=`, `:` or space is between.
fn split(line: &str) -> (&str, &str) {
    let mut is_escaped = false;
    let end = line.find(|character: char| {
        let ends = !is_escaped && (is_space(character) || matches!(character, '=' | ':'));
        is_escaped = character == '\\' && !is_escaped;
        ends
    });
    let (name, rest) = line.split_at(end.unwrap_or(line.len()));
    let rest = rest.trim_start_matches(is_space);
    let value = rest.strip_prefix(['=', ':']).unwrap_or(rest);
    (name, value.trim_start_matches(is_space))
}

fn unescaped(text: &str) -> Result<String, String> {
    let mut characters = text.chars();
    // An escape is a unit of UTF-16, two of which may be one character.
    let mut units: Vec<u16> = Vec::with_capacity(text.len());
    while let Some(character) = characters.next() {
        let plain = match character {
            '\\' => match characters.next() {
                Some('u') => {
                    let digits: String = characters.by_ref().take(4).collect();
                    let is_whole = digits.len() == 4 && !digits.starts_with('+');
                    let unit = u16::from_str_radix(&digits, 16).ok().filter(|_| is_whole);
                    units.push(unit.ok_or("\\u is followed by four hexadecimal digits")?);
                    continue;
                }
                Some('t') => '\t',
                Some('n') => '\n',
                Some('r') => '\r',
                Some('f') => '\x0c',
                Some(other) => other,
                None => break,
            },
            other => other,
        };
        units.extend_from_slice(plain.encode_utf16(&mut [0; 2]));
    }
    Ok(String::from_utf16_lossy(&units))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(file: impl AsRef<[u8]>) -> Vec<(String, String)> {
        parse(file.as_ref()).unwrap()
    }

    fn pairs(pairs: &[(&str, &str)]) -> Vec<(String, String)> {
        pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
    }

    #[test]
    fn it_reads_what_java_reads() {
        // What java.util.Properties of JDK 25 makes of each.
        let files: [(&str, &[(&str, &str)]); 11] = [
            ("a=1\r\nb : 2\rc 3\n\n  d\t=\t4 ", &[("a", "1"), ("b", "2"), ("c", "3"), ("d", "4 ")]),
            ("# a=1\\\nb=2\n ! C:\\users\nc", &[("b", "2"), ("c", "")]),
            ("a=1,\\\n   2,\\\r\n\t3\nb=4", &[("a", "1,2,3"), ("b", "4")]),
            ("a=1\\\n#2", &[("a", "1#2")]),
            ("a=1\\\n\nb=2", &[("a", "1"), ("b", "2")]),
            ("a=1\\\\\nb=2\\", &[("a", "1\\"), ("b", "2")]),
            ("a\\=b\\ c\\:d=e=f:g", &[("a=b c:d", "e=f:g")]),
            ("dir=C:\\data\\new", &[("dir", "C:data\new")]),
            ("a=\\u00e4\\ud83d\\ude00\\t|", &[("a", "ä😀\t|")]),
            ("=1", &[("", "1")]),
            ("a==1", &[("a", "=1")]),
        ];
        for (file, expected) in files {
            assert_eq!(parsed(file), pairs(expected), "{file:?}");
        }
        assert!(parse(b"a=1\nb=\\u12").unwrap_err().starts_with("line 2: "));
    }

    #[test]
    fn a_file_is_utf_8_with_or_without_a_mark_or_else_latin_1() {
        assert_eq!(parsed("\u{feff}a=ö"), pairs(&[("a", "ö")]));
        assert_eq!(parsed("a=ö"), pairs(&[("a", "ö")]));
        assert_eq!(parsed(b"a=\xf6"), pairs(&[("a", "ö")]));
    }
}
