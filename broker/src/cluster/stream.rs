//! The bytes of a connection to another node, in plain text or with TLS (Kafka's `TransportLayer`). No call waits long without asking its
//! [`Interrupt`].

#![forbid(unsafe_code)]

use crate::runtime::{Interrupt, Socket};
use rustls::pki_types::ServerName;
use rustls::{ClientConfig, ClientConnection, StreamOwned};
use std::io::{self, ErrorKind, Read, Write};
use std::sync::Arc;

pub(super) enum Stream {
    Plain(Box<dyn Socket>),
    Tls(Box<StreamOwned<ClientConnection, Box<dyn Socket>>>),
}

impl Stream {
    /// Agrees on keys, if there are to be any.
    pub(super) fn new(
        mut socket: Box<dyn Socket>,
        host: &str,
        tls: Option<&Arc<ClientConfig>>,
        interrupt: Interrupt<'_>,
    ) -> io::Result<Stream> {
        let Some(config) = tls else { return Ok(Stream::Plain(socket)) };
        let name = ServerName::try_from(host.to_owned()).map_err(io::Error::other)?;
        let mut session =
            ClientConnection::new(Arc::clone(config), name).map_err(io::Error::other)?;
        while session.is_handshaking() {
            retry_until_ready(interrupt, || session.complete_io(&mut socket))?;
        }
        Ok(Stream::Tls(Box::new(StreamOwned::new(session, socket))))
    }

    /// Sends all of it.
    pub(super) fn send(&mut self, mut bytes: &[u8], interrupt: Interrupt<'_>) -> io::Result<()> {
        let stream: &mut dyn Write = match self {
            Stream::Plain(socket) => socket,
            Stream::Tls(tls) => tls,
        };
        while !bytes.is_empty() {
            let sent = retry_until_ready(interrupt, || stream.write(bytes))?;
            bytes = bytes.get(sent..).unwrap_or_default();
            if !bytes.is_empty() {
                interrupt()?;
            }
        }
        retry_until_ready(interrupt, || stream.flush())
    }

    /// Waits for at least one byte. Returns 0 if the node has closed the connection.
    pub(super) fn read(&mut self, into: &mut [u8], interrupt: Interrupt<'_>) -> io::Result<usize> {
        retry_until_ready(interrupt, || match self {
            Stream::Plain(socket) => socket.read(into),
            Stream::Tls(tls) => tls.read(into),
        })
    }
}

/// Repeats a call while the socket is not ready for it.
fn retry_until_ready<T>(
    interrupt: Interrupt<'_>,
    mut call: impl FnMut() -> io::Result<T>,
) -> io::Result<T> {
    let pauses = [ErrorKind::WouldBlock, ErrorKind::TimedOut, ErrorKind::Interrupted];
    loop {
        match call() {
            Err(error) if pauses.contains(&error.kind()) => interrupt()?,
            result => return result,
        }
    }
}
