//! Splits lines of the input into key and value, and handles the line ends of Windows and of old Macs.

#![forbid(unsafe_code)]

use super::input::UTF8_MARK;
use crate::failure::Failure;
use memchr::memchr;
use memchr::memmem::Finder;

/// The rules by which a line becomes a record.
pub(super) struct LineFormat<'a> {
    separator: Option<Finder<'a>>,
    /// A key or value of this text is null.
    null_marker: Option<&'a [u8]>,
    /// True if every byte of a line is kept.
    binary: bool,
    /// True if the first line had the end of a Windows line. `None` before the first line.
    of_windows: Option<bool>,
}

/// Key and value.
pub(super) type Parts<'l> = (Option<&'l [u8]>, Option<&'l [u8]>);

impl<'a> LineFormat<'a> {
    pub(super) fn new(
        separator: Option<&'a str>,
        null_marker: Option<&'a str>,
        binary: bool,
    ) -> LineFormat<'a> {
        let separator = separator.map(|s| Finder::new(s.as_bytes()));
        LineFormat {
            separator,
            null_marker: null_marker.map(str::as_bytes),
            binary,
            of_windows: None,
        }
    }

    /// Removes a byte-order mark, which files have that were made from several others, and a carriage return before the
    /// newline. Both belong to the file and not to the line. Binary data may also end with a carriage return, which
    /// stays.
    pub(super) fn trim<'l>(&mut self, line: &'l [u8]) -> &'l [u8] {
        if self.binary {
            return line;
        }
        let line = line.strip_prefix(UTF8_MARK).unwrap_or(line);
        let stripped = line.strip_suffix(b"\r");
        let of_windows =
            *self.of_windows.get_or_insert(stripped.is_some_and(|line| memchr(0, line).is_none()));
        stripped.filter(|line| of_windows || is_text(line)).unwrap_or(line)
    }

    /// The key and the value of a trimmed line. `None` for an empty line if lines have keys.
    pub(super) fn parts<'l>(
        &self,
        line: &'l [u8],
        number: u64,
    ) -> Result<Option<Parts<'l>>, Failure> {
        let some = |bytes: &'l [u8]| Some(bytes).filter(|bytes| self.null_marker != Some(*bytes));
        let Some(separator) = &self.separator else {
            return Ok(Some((None, some(line))));
        };
        let parts = separator.find(line).and_then(|at| {
            let (key, rest) = line.split_at_checked(at)?;
            Some((some(key), some(rest.get(separator.needle().len()..)?)))
        });
        if parts.is_none() && line.iter().all(u8::is_ascii_whitespace) {
            return Ok(None);
        }
        parts.map(Some).ok_or_else(|| {
            let separator = String::from_utf8_lossy(separator.needle()).escape_debug().to_string();
            let what = format!("line {number} has no key separator, \"{separator}\"");
            Failure::new(what, "mend the line, or choose what it has with --key-separator")
        })
    }
}

/// True if a line is text: UTF-8 without control characters other than tabs and escape sequences.
fn is_text(line: &[u8]) -> bool {
    let control = |byte: &u8| *byte < 32 && !matches!(byte, b'\t' | 0x1b | 0x0c);
    !line.iter().any(control) && str::from_utf8(line).is_ok()
}

/// The lines of a text from an old Mac, which has no newlines: each line ends with a carriage return.
pub(super) fn of_old_mac(text: &[u8]) -> Option<impl Iterator<Item = &[u8]>> {
    let ends = memchr(b'\r', text.strip_suffix(b"\r").unwrap_or(text)).is_some();
    let is_one = ends && memchr(0, text).is_none();
    is_one.then(|| text.strip_suffix(b"\r").unwrap_or(text).split(|byte| *byte == b'\r'))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn trimmed(lines: &[&[u8]]) -> Vec<Vec<u8>> {
        let mut form = LineFormat::new(None, None, false);
        lines.iter().map(|line| form.trim(line).to_vec()).collect()
    }

    #[test]
    fn a_carriage_return_is_an_end_of_line_in_text_and_a_byte_elsewhere() {
        assert_eq!(
            trimmed(&[b"a\r", b"\x01b\xff\r", b"\r", b"c"]),
            [&b"a"[..], b"\x01b\xff", b"", b"c"]
        );
        // The input was made from two files.
        assert_eq!(trimmed(&[b"a", b"\xef\xbb\xbfb\r"]), [b"a", b"b"]);
        // Binary data.
        let data: [&[u8]; 3] = [b"\x00\x01\r", b"\x08\x96\r", b"\xffz\r"];
        assert_eq!(trimmed(&data), data);
        let mut binary = LineFormat::new(None, None, true);
        assert_eq!(binary.trim(b"\xef\xbb\xbfa\r"), b"\xef\xbb\xbfa\r");
    }

    #[test]
    fn parts_are_split_at_the_first_separator_and_may_be_null() {
        let form = LineFormat::new(Some("=>"), Some("NULL"), false);
        let parts = |line: &'static str| form.parts(line.as_bytes(), 7).unwrap();
        assert_eq!(parts("a=>b=>c"), Some((Some(&b"a"[..]), Some(&b"b=>c"[..]))));
        assert_eq!(parts("a=>NULL"), Some((Some(&b"a"[..]), None)));
        assert_eq!(parts("NULL=>"), Some((None, Some(&b""[..]))));
        assert_eq!((parts(""), parts(" \t")), (None, None));
        assert!(form.parts(b"a=b", 7).is_err());
    }

    #[test]
    fn a_file_of_an_old_mac_has_lines() {
        let lines = |text: &'static [u8]| of_old_mac(text).map(|lines| lines.collect::<Vec<_>>());
        assert_eq!(lines(b"a\rb\r"), Some(vec![&b"a"[..], b"b"]));
        assert_eq!(lines(b"a\r"), None);
        assert_eq!(lines(b"a\0\rb"), None);
    }
}
