//! Reads standard input, and converts it to UTF-8 text or leaves it byte for byte.
//!
//! A byte-order mark at the start says whether the input is UTF-16 or UTF-8. `lines.rs` splits lines into their parts.

#![forbid(unsafe_code)]

use crate::failure::Failure;
use encoding_rs::{Decoder, DecoderResult, Encoding, UTF_8, UTF_16BE, UTF_16LE};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::fs::{FileType, fstat};
use rustix::io::Errno;
use std::io;
use std::time::Duration;

/// The size of one read of stdin.
pub(super) const READ_BYTES: usize = 256 << 10;

/// Marks at the start of a text, longer ones first.
const MARKS: [(&[u8], Mark); 5] = [
    (&[0xff, 0xfe, 0, 0], Mark::Unknown("UTF-32")),
    (&[0, 0, 0xfe, 0xff], Mark::Unknown("UTF-32")),
    (UTF8_MARK, Mark::Of(UTF_8)),
    (&[0xff, 0xfe], Mark::Of(UTF_16LE)),
    (&[0xfe, 0xff], Mark::Of(UTF_16BE)),
];
pub(super) const UTF8_MARK: &[u8] = &[0xef, 0xbb, 0xbf];

#[derive(Clone, Copy)]
enum Mark {
    Of(&'static Encoding),
    Unknown(&'static str),
}

/// The encoding of the input, as far as it is known.
enum InputEncoding {
    /// There are not enough bytes yet to tell.
    Unknown,
    /// Bytes that stay as they are: UTF-8, or binary data.
    Plain,
    Encoded(Box<Decoder>, &'static str),
}

pub(super) struct Input {
    form: InputEncoding,
    /// Encoded bytes of the last read.
    raw: Vec<u8>,
    /// The number of bytes that were read.
    read: u64,
}

impl Input {
    /// `encoding` is the one that the user has named.
    pub(super) fn new(binary: bool, encoding: Option<&'static Encoding>) -> Input {
        let form = match encoding {
            _ if binary => InputEncoding::Plain,
            None => InputEncoding::Unknown,
            Some(encoding) => encoded(encoding),
        };
        Input { form, raw: Vec::new(), read: 0 }
    }

    /// Reads once, and appends the result to `text`. Returns the number of bytes that were read, which is 0 at the end.
    pub(super) fn read(&mut self, text: &mut Vec<u8>) -> Result<usize, Failure> {
        if let InputEncoding::Encoded(decoder, name) = &mut self.form {
            self.raw.resize(READ_BYTES, 0);
            let read = read_stdin(&mut self.raw)?;
            let raw = self.raw.get(..read).unwrap_or_default();
            decode(decoder, name, raw, text, self.read)?;
            self.read += read as u64;
            return Ok(read);
        }
        let held = text.len();
        text.resize(held + READ_BYTES, 0);
        let read = read_stdin(text.get_mut(held..).unwrap_or_default());
        text.truncate(held + *read.as_ref().unwrap_or(&0));
        let read = read?;
        self.read += read as u64;
        if matches!(self.form, InputEncoding::Unknown) {
            self.detect_encoding(text, read == 0)?;
        }
        Ok(read)
    }

    /// False while the first bytes may be a part of a byte-order mark.
    pub(super) fn is_known(&self) -> bool {
        !matches!(self.form, InputEncoding::Unknown)
    }

    /// Finds the encoding by the first bytes, which are all that `text` has.
    fn detect_encoding(&mut self, text: &mut Vec<u8>, is_all: bool) -> Result<(), Failure> {
        let may_be_one =
            |(mark, _): &(&[u8], Mark)| mark.len() > text.len() && mark.starts_with(text);
        if !is_all && MARKS.iter().any(may_be_one) {
            return Ok(());
        }
        self.form = InputEncoding::Plain;
        match MARKS.iter().find(|(mark, _)| text.starts_with(mark)) {
            Some((_, Mark::Unknown(name))) => Err(other_encoding(name)),
            Some((mark, Mark::Of(encoding))) if *encoding == UTF_8 => {
                text.drain(..mark.len());
                Ok(())
            }
            Some((mark, Mark::Of(encoding))) => {
                self.form = encoded(encoding);
                let raw = text.split_off(mark.len());
                text.clear();
                if let InputEncoding::Encoded(decoder, name) = &mut self.form {
                    decode(decoder, name, &raw, text, mark.len() as u64)?;
                }
                Ok(())
            }
            None => match unmarked_utf16(text) {
                Some(name) => Err(other_encoding(name)),
                None => Ok(()),
            },
        }
    }
}

fn encoded(encoding: &'static Encoding) -> InputEncoding {
    match encoding == UTF_8 {
        true => InputEncoding::Unknown,
        false => InputEncoding::Encoded(
            Box::new(encoding.new_decoder_with_bom_removal()),
            encoding.name(),
        ),
    }
}

/// Decodes a part of the input. `at` is its position.
fn decode(
    decoder: &mut Decoder,
    name: &str,
    raw: &[u8],
    text: &mut Vec<u8>,
    at: u64,
) -> Result<(), Failure> {
    let last = raw.is_empty();
    let needed = decoder.max_utf8_buffer_length_without_replacement(raw.len());
    let held = text.len();
    text.resize(held + needed.unwrap_or(raw.len() * 4), 0);
    let to = text.get_mut(held..).unwrap_or_default();
    let (result, read, written) = decoder.decode_to_utf8_without_replacement(raw, to, last);
    text.truncate(held + written);
    match result {
        DecoderResult::InputEmpty => Ok(()),
        DecoderResult::OutputFull => unreachable!("there is room for all of it"),
        DecoderResult::Malformed(..) => {
            let what = format!("the input is not {name} at byte {}", at + read as u64);
            Err(Failure::new(
                what,
                "name another encoding with --encoding, or keep bytes with --binary",
            ))
        }
    }
}

/// Recognises UTF-16 without a byte-order mark, because every other byte is 0.
fn unmarked_utf16(text: &[u8]) -> Option<&'static str> {
    let (pairs, _) = text.get(..text.len().min(64))?.as_chunks::<2>();
    let is_text = |byte: u8| matches!(byte, b'\t' | b'\r' | b'\n' | 32..127 | 0xa0..);
    let all = |text_at: usize| {
        let zero_at = 1 - text_at;
        let fits = |pair: &[u8; 2]| {
            pair.get(zero_at) == Some(&0) && pair.get(text_at).is_some_and(|byte| is_text(*byte))
        };
        pairs.len() >= 4 && pairs.iter().all(fits)
    };
    if all(0) {
        return Some("UTF-16LE");
    }
    all(1).then_some("UTF-16BE")
}

fn other_encoding(name: &str) -> Failure {
    let next = match name.starts_with("UTF-16") {
        true => format!(
            "say so with --encoding {}; or, if these bytes are meant, --binary",
            name.to_lowercase()
        ),
        false => {
            "convert it with iconv -t UTF-8; or, if these bytes are meant, use --binary".into()
        }
    };
    Failure::new(format!("the input looks like {name} text"), next)
}

/// The encoding of a name that people use, e.g. `windows-1252`, `latin1`, `utf-16le`.
pub(super) fn encoding(name: &str) -> Result<&'static Encoding, String> {
    Encoding::for_label(name.as_bytes()).ok_or_else(|| {
        "is no encoding; for example utf-16le, windows-1252, shift_jis, gb18030".into()
    })
}

/// True if stdin is a regular file.
pub(super) fn is_file() -> bool {
    let kind = fstat(rustix::stdio::stdin()).map(|stat| FileType::from_raw_mode(stat.st_mode));
    kind == Ok(FileType::RegularFile)
}

/// True if stdin has bytes, or its end, within the time. A signal ends the wait.
pub(super) fn input_within(timeout: Duration) -> Result<bool, Failure> {
    let stdin = rustix::stdio::stdin();
    let mut fds = [PollFd::new(&stdin, PollFlags::IN)];
    let timeout = Timespec::try_from(timeout).ok();
    match poll(&mut fds, timeout.as_ref()) {
        Ok(ready) => Ok(ready > 0),
        Err(Errno::INTR) => Ok(false),
        Err(e) => Err(stdin_failure(e)),
    }
}

fn read_stdin(buffer: &mut [u8]) -> Result<usize, Failure> {
    loop {
        match rustix::io::read(rustix::stdio::stdin(), &mut *buffer) {
            Ok(read) => return Ok(read),
            Err(Errno::INTR) => {}
            Err(e) => return Err(stdin_failure(e)),
        }
    }
}

fn stdin_failure(error: Errno) -> Failure {
    let next = match error {
        Errno::ISDIR => "give a file: produce < FILE",
        _ => "check where the input comes from",
    };
    Failure::new(format!("cannot read stdin: {}", io::Error::from(error)), next)
}
