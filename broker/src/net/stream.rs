//! The byte stream of a connection, in plaintext or with TLS. Kafka's classes for this are `TransportLayer` and `SslTransportLayer`.

#![forbid(unsafe_code)]

use rustls::{ServerConfig, ServerConnection};
use std::io::{self, ErrorKind, Read, Write};
use std::net::TcpStream;
use std::sync::Arc;

pub(super) enum Stream {
    Plain(TcpStream),
    Tls(Box<Tls>),
}

/// A connection with TLS. The session keeps what the socket has not taken yet.
pub(super) struct Tls {
    socket: TcpStream,
    session: ServerConnection,
}

impl Stream {
    pub(super) fn new(socket: TcpStream, tls: Option<Arc<ServerConfig>>) -> io::Result<Stream> {
        let Some(config) = tls else { return Ok(Stream::Plain(socket)) };
        let session = ServerConnection::new(config).map_err(io::Error::other)?;
        Ok(Stream::Tls(Box::new(Tls { socket, session })))
    }

    pub(super) fn socket(&self) -> &TcpStream {
        match self {
            Stream::Plain(socket) => socket,
            Stream::Tls(tls) => &tls.socket,
        }
    }

    /// Sends what is encrypted already. False if the socket does not take all of it now.
    pub(super) fn flush(&mut self) -> io::Result<bool> {
        match self {
            Stream::Plain(_) => Ok(true),
            Stream::Tls(tls) => tls.flush(),
        }
    }

    /// The certificate of the client, when it has shown one.
    pub(super) fn certificate(&self) -> Option<&[u8]> {
        let Stream::Tls(tls) = self else { return None };
        tls.session.peer_certificates()?.first().map(AsRef::as_ref)
    }

    /// Whether the TLS handshake is complete. It is true for plaintext.
    pub(super) fn is_agreed(&self) -> bool {
        !matches!(self, Stream::Tls(tls) if tls.session.is_handshaking())
    }
}

/// A read that gives less than it could has left nothing in the socket.
impl Read for Stream {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        match self {
            Stream::Plain(socket) => socket.read(into),
            Stream::Tls(tls) => tls.read(into),
        }
    }
}

impl Tls {
    /// Encrypts bytes to be sent, as many as the session takes.
    pub(super) fn encrypt(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.session.writer().write(bytes)
    }

    pub(super) fn flush(&mut self) -> io::Result<bool> {
        while self.session.wants_write() {
            match self.session.write_tls(&mut self.socket) {
                Ok(_) => {}
                Err(error) if error.kind() == ErrorKind::WouldBlock => return Ok(false),
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        Ok(true)
    }

    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        let mut filled = 0;
        while filled < into.len() {
            match self.session.reader().read(into.get_mut(filled..).unwrap_or_default()) {
                Ok(0) => break,
                Ok(read) => {
                    filled += read;
                    continue;
                }
                Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                // Many clients close without a `close_notify` alert.
                Err(error) if error.kind() == ErrorKind::UnexpectedEof => break,
                Err(error) => return Err(error),
            }
            match self.session.read_tls(&mut self.socket) {
                Ok(_) => self.decrypt()?,
                Err(error) if error.kind() == ErrorKind::WouldBlock && filled > 0 => break,
                Err(error) => return Err(error),
            }
        }
        Ok(filled)
    }

    fn decrypt(&mut self) -> io::Result<()> {
        let decrypted = self.session.process_new_packets();
        // The next messages of the handshake, or why it fails. What the socket does not take now goes out later.
        let flushed = self.flush();
        if let Err(error) = decrypted {
            let reason = match error {
                rustls::Error::InvalidMessage(_) if self.session.is_handshaking() => {
                    "the client does not speak TLS, which this listener has".to_owned()
                }
                error => format!("TLS failed: {error}"),
            };
            return Err(io::Error::new(ErrorKind::InvalidData, reason));
        }
        flushed.map(drop)
    }
}

impl Drop for Tls {
    fn drop(&mut self) {
        // Without `close_notify` a client could not tell the end from a truncation.
        self.session.send_close_notify();
        let _ = self.flush();
    }
}
