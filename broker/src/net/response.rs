//! A response on its way to the socket: encoded bytes, and between them leases of records that go out by sendfile. Kafka's class for this
//! is `MultiRecordsSend`.

#![forbid(unsafe_code)]

use super::response_memory::ResponseReservation;
use super::stream::{Stream, Tls};
use bytes::{BufMut, BytesMut};
use loglane::Lease;
use loglane_protocol::{Gaps, WithRecords};
use rustix::io::Errno;
use rustix::net::{SendFlags, send};
use std::error::Error;
use std::io;
use std::net::TcpStream;

/// Records up to this size are copied into the response: one call sends all of it.
const COPIED_BYTES: u64 = 32 << 10;
/// No more records are copied once the response has this size, since slow clients would fill the memory.
const COPIED_BYTES_MAX: usize = 1 << 20;
/// Most bytes that one call of sendfile is asked for, so that other connections get their turn.
const SENT_BYTES: u64 = 1 << 20;

/// Small responses that are ready together leave in one write, up to this size. Each write wakes the client.
const JOINED_BYTES_MAX: usize = 8 << 10;

/// What is read and encrypted at once: four records of TLS.
const ENCRYPTED_BYTES: usize = 64 << 10;

/// A response with its size and header.
pub(crate) struct Response {
    bytes: BytesMut,
    /// Leases, each with the position in `bytes` that it comes before.
    leases: Vec<(usize, Lease)>,
    /// Bytes and leases that are sent, and how much of the next lease.
    sent: usize,
    next: usize,
    sent_of_lease: u64,
    /// The connection ends when this is sent.
    pub(super) is_last: bool,
    /// Counts its memory, if that is worth it.
    pub(super) load: Option<ResponseReservation>,
}

/// The records of a response that is being encoded.
struct Leases<'a> {
    left: std::vec::IntoIter<Option<Lease>>,
    /// Those that are not copied.
    sent: &'a mut Vec<(usize, Lease)>,
    copied: loglane::Result<()>,
}

impl Gaps for Leases<'_> {
    fn next_length(&mut self) -> usize {
        let next = self.left.as_slice().first().and_then(Option::as_ref);
        usize::try_from(next.map_or(0, Lease::bytes)).unwrap_or(usize::MAX)
    }

    fn fill(&mut self, bytes: &mut BytesMut) {
        let (at, length) = (bytes.len(), self.next_length());
        let Some(lease) = self.left.next().flatten().filter(|_| length > 0) else { return };
        if lease.bytes() > COPIED_BYTES || at > COPIED_BYTES_MAX {
            return self.sent.push((at, lease));
        }
        bytes.resize(at + length, 0);
        if let Err(error) = lease.copy(0, bytes.get_mut(at..).unwrap_or_default()) {
            self.copied = Err(error);
        }
    }
}

impl Response {
    pub(super) fn new(correlation_id: i32, header_version: i16) -> Response {
        let mut bytes = BytesMut::with_capacity(256);
        bytes.put_i32(0); // its size, when it is known
        bytes.put_i32(correlation_id);
        if header_version >= 1 {
            bytes.put_u8(0); // no tagged fields
        }
        Response::of(bytes)
    }

    /// Bytes with their size and no header.
    pub(super) fn bare(message: &[u8]) -> Response {
        let mut bytes = BytesMut::with_capacity(4 + message.len());
        bytes.put_i32(0);
        bytes.put_slice(message);
        Response::of(bytes)
    }

    fn of(bytes: BytesMut) -> Response {
        let (leases, load) = (Vec::new(), None);
        Response { bytes, leases, sent: 0, next: 0, sent_of_lease: 0, is_last: false, load }
    }

    /// Where the message is to be written.
    pub(super) fn bytes(&mut self) -> &mut BytesMut {
        &mut self.bytes
    }

    /// Writes a fetch response. `leases` has the records of each of its partitions.
    pub(super) fn put_fetched(
        &mut self,
        message: &impl WithRecords,
        version: i16,
        leases: Vec<Option<Lease>>,
    ) -> Result<(), Box<dyn Error>> {
        let mut gaps = Leases { left: leases.into_iter(), sent: &mut self.leases, copied: Ok(()) };
        message.encode_with_gaps(&mut self.bytes, version, &mut gaps)?;
        Ok(gaps.copied?)
    }

    /// The length of the response, with its size field.
    pub(super) fn len(&self) -> u64 {
        let records: u64 = self.leases.iter().map(|(_, lease)| lease.bytes()).sum();
        self.bytes.len() as u64 + records
    }

    /// Its bytes that are in memory.
    pub(super) fn memory_bytes(&self) -> usize {
        self.bytes.len()
    }

    /// How many of its bytes are sent.
    pub(super) fn sent(&self) -> u64 {
        let leases = self.leases.iter().take(self.next);
        let records: u64 = leases.map(|(_, lease)| lease.bytes()).sum();
        self.sent as u64 + records + self.sent_of_lease
    }

    /// Writes its size. Nothing is added after this.
    pub(super) fn seal(&mut self) {
        // Fetches are limited to far less.
        let size = i32::try_from(self.len() - 4).unwrap_or(i32::MAX);
        if let Some(head) = self.bytes.get_mut(..4) {
            head.copy_from_slice(&size.to_be_bytes());
        }
    }

    /// Whether one write may send it together with the next response.
    pub(super) fn may_join(&self, next: &Response) -> bool {
        let is_plain = |one: &Response| one.leases.is_empty() && one.load.is_none() && !one.is_last;
        is_plain(self) && is_plain(next) && self.bytes.len() + next.bytes.len() <= JOINED_BYTES_MAX
    }

    /// Appends the next response to a sealed one.
    pub(super) fn join(&mut self, mut next: Response) {
        next.seal();
        self.bytes.extend_from_slice(&next.bytes);
    }

    /// Sends what the client takes now. True when all is sent.
    pub(super) fn send(&mut self, to: &mut Stream) -> io::Result<bool> {
        match to {
            Stream::Plain(socket) => self.send_plain(socket),
            Stream::Tls(tls) => self.send_encrypted(tls),
        }
    }

    /// Records are read in pieces, since their bytes change on the way.
    fn send_encrypted(&mut self, to: &mut Tls) -> io::Result<bool> {
        let mut piece = Vec::new();
        while to.flush()? {
            let lease = self.leases.get(self.next);
            let end = lease.map_or(self.bytes.len(), |(position, _)| *position);
            if self.sent < end {
                self.sent += to.encrypt(self.bytes.get(self.sent..end).unwrap_or_default())?;
            } else if let Some((_, lease)) = lease {
                piece.resize(ENCRYPTED_BYTES, 0);
                let read = lease.copy(self.sent_of_lease, &mut piece).map_err(io::Error::other)?;
                let counts = to.encrypt(piece.get(..read).unwrap_or_default())?;
                self.sent_of_lease += counts as u64;
                if self.sent_of_lease == lease.bytes() {
                    (self.next, self.sent_of_lease) = (self.next + 1, 0);
                } else if counts == 0 {
                    return Err(io::Error::other(
                        "the records are shorter than the size in the response",
                    ));
                }
            } else {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// All of it, as a socket would get it.
    #[cfg(test)]
    pub(super) fn into_bytes(mut self) -> loglane::Result<bytes::Bytes> {
        self.seal();
        let (mut all, mut from) = (Vec::new(), 0);
        for (position, lease) in &self.leases {
            all.extend_from_slice(&self.bytes[std::mem::replace(&mut from, *position)..*position]);
            let mut records = vec![0; lease.bytes() as usize];
            lease.copy(0, &mut records)?;
            all.append(&mut records);
        }
        all.extend_from_slice(&self.bytes[from..]);
        Ok(all.into())
    }

    fn send_plain(&mut self, to: &TcpStream) -> io::Result<bool> {
        loop {
            let lease = self.leases.get(self.next);
            let end = lease.map_or(self.bytes.len(), |(position, _)| *position);
            if self.sent < end {
                let rest = self.bytes.get(self.sent..end).unwrap_or_default();
                let more = if lease.is_some() { SendFlags::MORE } else { SendFlags::empty() };
                match send(to, rest, more | SendFlags::NOSIGNAL) {
                    Ok(sent) => self.sent += sent,
                    Err(Errno::AGAIN) => return Ok(false),
                    Err(Errno::INTR) => {}
                    Err(error) => return Err(error.into()),
                }
            } else if let Some((_, lease)) = lease {
                let sent = lease.send_part(to, self.sent_of_lease, SENT_BYTES);
                let sent = sent.map_err(io::Error::other)?;
                self.sent_of_lease += sent;
                if self.sent_of_lease == lease.bytes() {
                    (self.next, self.sent_of_lease) = (self.next + 1, 0);
                } else if sent == 0 {
                    return Ok(false);
                }
            } else {
                return Ok(true);
            }
        }
    }
}
