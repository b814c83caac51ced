//! Splits the bytes of a socket into size-delimited requests. Between two requests a connection holds no buffer. Kafka's class for this is
//! `NetworkReceive`.

#![forbid(unsafe_code)]

use super::Memory;
use super::request_memory::Buffer;
use std::collections::VecDeque;
use std::io::{self, Read};
use std::sync::Arc;

/// If more than this is left of a request, the socket is read directly into the request's memory.
const DIRECT_BYTES: usize = 4 << 10;

/// The bytes that were read from a connection.
#[derive(Default)]
pub(super) struct Input {
    /// Whole requests that were not started yet.
    pub(super) frames: VecDeque<Buffer>,
    partial: Partial,
    /// How many bytes the client has sent so far.
    received: u64,
}

/// The request that is being read.
enum Partial {
    /// Some of the four bytes of its size.
    Size { bytes: [u8; 4], have: usize },
    /// Its bytes so far, and bytes that were read already but have no memory of their own yet (`rest`).
    Body { size: usize, have: usize, buffer: Buffer, rest: Vec<u8> },
}

impl Default for Partial {
    fn default() -> Partial {
        Partial::Size { bytes: [0; 4], have: 0 }
    }
}

/// The limits of a connection's requests.
#[derive(Clone, Copy)]
pub(super) struct ReadLimits<'a> {
    pub(super) memory: &'a Arc<Memory>,
    /// The largest request.
    pub(super) size_max: usize,
    /// No request of the connection is in flight.
    pub(super) is_alone: bool,
}

/// The outcome of a read.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum ReadOutcome {
    /// Bytes, and there may be more.
    More,
    /// No bytes: the socket is empty now.
    Nothing,
    /// There is no memory for the next request yet.
    NoMemory,
    /// The client has closed.
    End,
}

impl Input {
    /// Reads once. `scratch` is memory that is free again after the call.
    pub(super) fn read(
        &mut self,
        socket: &mut impl Read,
        scratch: &mut [u8],
        limits: ReadLimits<'_>,
    ) -> io::Result<ReadOutcome> {
        if let Partial::Body { size, have, buffer, rest } = &mut self.partial {
            if *have == buffer.len() && !buffer.grow(*size, limits.is_alone) {
                return Ok(ReadOutcome::NoMemory);
            }
            if !rest.is_empty() {
                let rest = std::mem::take(rest);
                self.feed(&rest, limits)?;
                return Ok(ReadOutcome::More);
            }
            if buffer.len() - *have > DIRECT_BYTES {
                let wanted = buffer.bytes_mut().get_mut(*have..).unwrap_or_default();
                let wanted_bytes = wanted.len();
                let read = match outcome(socket.read(wanted))? {
                    Ok(read) => read,
                    Err(got) => return Ok(got),
                };
                *have += read;
                self.received += read as u64;
                self.end_if_whole();
                return Ok(if read < wanted_bytes {
                    ReadOutcome::Nothing
                } else {
                    ReadOutcome::More
                });
            }
        }
        let read = match outcome(socket.read(scratch))? {
            Ok(read) => read,
            Err(got) => return Ok(got),
        };
        self.received += read as u64;
        self.feed(scratch.get(..read).unwrap_or_default(), limits)?;
        // A stream that fills only a part of the memory is empty now.
        Ok(if read < scratch.len() { ReadOutcome::Nothing } else { ReadOutcome::More })
    }

    /// Whether bytes wait for memory that were read already.
    pub(super) fn has_rest(&self) -> bool {
        matches!(&self.partial, Partial::Body { rest, .. } if !rest.is_empty())
    }

    /// How many bytes are left of the request that is being read; 0 between two requests.
    pub(super) fn missing(&self) -> usize {
        match &self.partial {
            Partial::Size { .. } => 0,
            Partial::Body { size, have, .. } => size - have,
        }
    }

    /// How many bytes can be read before another request begins that needs memory.
    pub(super) fn before_next(&self) -> usize {
        match &self.partial {
            Partial::Size { have, .. } => 3_usize.saturating_sub(*have),
            Partial::Body { .. } => 0,
        }
    }

    /// Memory of the request that is being read.
    pub(super) fn held_bytes(&self) -> usize {
        match &self.partial {
            Partial::Size { .. } => 0,
            Partial::Body { buffer, rest, .. } => buffer.len() + rest.len(),
        }
    }

    /// All bytes that the client has sent so far.
    pub(super) fn received(&self) -> u64 {
        self.received
    }

    fn feed(&mut self, mut bytes: &[u8], limits: ReadLimits<'_>) -> io::Result<()> {
        while !bytes.is_empty() {
            match &mut self.partial {
                Partial::Size { bytes: size, have } => {
                    let (counts, rest) = bytes.split_at(bytes.len().min(4 - *have));
                    size.get_mut(*have..*have + counts.len())
                        .unwrap_or_default()
                        .copy_from_slice(counts);
                    *have += counts.len();
                    bytes = rest;
                    if *have == 4 {
                        let size = checked(i32::from_be_bytes(*size), limits.size_max)?;
                        let (buffer, rest) = (limits.memory.buffer(), Vec::new());
                        self.partial = Partial::Body { size, have: 0, buffer, rest };
                    }
                }
                Partial::Body { size, have, buffer, rest } => {
                    let is_alone = limits.is_alone && self.frames.is_empty();
                    if *have == buffer.len() && !buffer.grow(*size, is_alone) {
                        rest.extend_from_slice(bytes);
                        return Ok(());
                    }
                    let wanted = buffer.bytes_mut().get_mut(*have..).unwrap_or_default();
                    let (counts, left) = bytes.split_at(bytes.len().min(wanted.len()));
                    wanted.get_mut(..counts.len()).unwrap_or_default().copy_from_slice(counts);
                    *have += counts.len();
                    bytes = left;
                    self.end_if_whole();
                }
            }
        }
        Ok(())
    }

    fn end_if_whole(&mut self) {
        if matches!(&self.partial, Partial::Body { size, have, .. } if have == size)
            && let Partial::Body { mut buffer, .. } = std::mem::take(&mut self.partial)
        {
            buffer.complete();
            self.frames.push_back(buffer);
        }
    }
}

fn outcome(read: io::Result<usize>) -> io::Result<Result<usize, ReadOutcome>> {
    match read {
        Ok(0) => Ok(Err(ReadOutcome::End)),
        Ok(read) => Ok(Ok(read)),
        Err(error) if error.kind() == io::ErrorKind::WouldBlock => Ok(Err(ReadOutcome::Nothing)),
        Err(error) if error.kind() == io::ErrorKind::Interrupted => Ok(Err(ReadOutcome::More)),
        Err(error) => Err(error),
    }
}

/// The size of a request, if it is valid. Most clients of another protocol, such as HTTP, fail here.
fn checked(size: i32, size_max: usize) -> io::Result<usize> {
    let found = usize::try_from(size).ok().filter(|size| (1..=size_max).contains(size));
    found.ok_or_else(|| {
        // A handshake of TLS begins with these bytes.
        let reason = match size.to_be_bytes() {
            [0x16, 3, ..] => "the client speaks TLS, which this listener does not have".to_owned(),
            _ => format!("a request of {size} bytes: the limit is {size_max}"),
        };
        io::Error::new(io::ErrorKind::InvalidData, reason)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn framed(requests: &[&[u8]]) -> Vec<u8> {
        let mut bytes = Vec::new();
        for request in requests {
            bytes.extend_from_slice(&u32::try_from(request.len()).unwrap().to_be_bytes());
            bytes.extend_from_slice(request);
        }
        bytes
    }

    fn limits(memory: &Arc<Memory>) -> ReadLimits<'_> {
        ReadLimits { memory, size_max: 1000, is_alone: false }
    }

    fn frames(input: &Input) -> Vec<&[u8]> {
        input.frames.iter().map(AsRef::as_ref).collect()
    }

    #[test]
    fn requests_come_out_whole_however_they_are_cut() {
        let requests: [&[u8]; 4] = [b"a", b"bcdef", &[7; 300], b"g"];
        let bytes = framed(&requests);
        for step in 1..bytes.len() {
            let (mut input, memory) = (Input::default(), Memory::new(1 << 20));
            for part in bytes.chunks(step) {
                input.feed(part, limits(&memory)).unwrap();
            }
            assert_eq!(frames(&input), requests, "by {step} bytes");
        }
    }

    #[test]
    fn a_size_that_no_request_has_is_refused() {
        let memory = Memory::new(1 << 20);
        for size in [0_i32, -1, 1001] {
            let fed = Input::default().feed(&size.to_be_bytes(), limits(&memory));
            assert_eq!(fed.unwrap_err().kind(), io::ErrorKind::InvalidData);
        }
        let limits = ReadLimits { size_max: 100 << 20, ..limits(&memory) };
        assert!(Input::default().feed(b"GET / HTTP/1.1", limits).is_err());
    }

    #[test]
    fn a_request_waits_for_memory_and_loses_nothing() {
        let (mut input, memory) = (Input::default(), Memory::new(10));
        let used = [memory.share(10), memory.share(0)];
        // One request may have more than there is, and this is another one.
        let mut exception = memory.buffer();
        assert!(exception.grow(8, false));
        let read = |input: &mut Input, mut bytes: &[u8]| {
            input.read(&mut bytes, &mut [0; 64], limits(&memory)).unwrap()
        };
        assert_eq!(read(&mut input, &framed(&[b"abcdefgh", b"ij"])), ReadOutcome::Nothing);
        assert!(input.has_rest() && input.frames.is_empty());
        assert_eq!(read(&mut input, b"more"), ReadOutcome::NoMemory);
        drop((used, exception));
        assert_eq!(read(&mut input, b"more"), ReadOutcome::More);
        assert_eq!(frames(&input), [&b"abcdefgh"[..], b"ij"]);
    }

    #[test]
    fn a_large_request_that_comes_while_memory_is_scarce_is_whole() {
        let memory = Memory::new(1 << 20);
        let _used = memory.share(600 << 10);
        let request: Vec<u8> = (0..300_000_u32).map(|at| (at % 251) as u8).collect();
        let bytes = framed(&[&request, b"next"]);
        let (mut input, mut left) = (Input::default(), &bytes[..]);
        let limits = ReadLimits { size_max: 1 << 20, ..limits(&memory) };
        while !left.is_empty() {
            input.read(&mut left, &mut [0; 5000], limits).unwrap();
        }
        assert_eq!(frames(&input), [&request[..], b"next"]);
        assert_eq!((input.received(), input.missing()), (bytes.len() as u64, 0));
    }
}
