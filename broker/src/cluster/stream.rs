//! The bytes of a connection to another node: as they are, or encrypted. No call waits long without asking its [`Patience`].

#![forbid(unsafe_code)]

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::Errno;
use rustix::net::{AddressFamily, SocketFlags, SocketType, connect, socket_with};
use rustls::pki_types::ServerName;
use rustls::{ClientConfig, ClientConnection, StreamOwned};
use std::io::{self, ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::sync::Arc;
use std::time::Duration;

/// A thread that waits for a socket asks this often whether it should go on.
const LOOK_EVERY: Duration = Duration::from_millis(100);

/// Returns an error when a thread is to wait no longer.
pub(super) type Patience<'a> = &'a dyn Fn() -> io::Result<()>;

pub(super) enum Stream {
    Plain(TcpStream),
    Tls(Box<StreamOwned<ClientConnection, TcpStream>>),
}

/// Connects a socket whose reads and writes give up after a short time.
pub(super) fn connected(address: &SocketAddr, patience: Patience<'_>) -> io::Result<TcpStream> {
    let family = if address.is_ipv4() { AddressFamily::INET } else { AddressFamily::INET6 };
    let flags = SocketFlags::CLOEXEC | SocketFlags::NONBLOCK;
    let socket = TcpStream::from(socket_with(family, SocketType::STREAM, flags, None)?);
    match connect(&socket, address) {
        Ok(()) | Err(Errno::INPROGRESS) => {}
        Err(error) => return Err(error.into()),
    }
    let pause = Timespec::try_from(LOOK_EVERY).map_err(io::Error::other)?;
    loop {
        match poll(&mut [PollFd::new(&socket, PollFlags::OUT)], Some(&pause)) {
            Ok(0) | Err(Errno::INTR) => patience()?,
            Ok(_) => break,
            Err(error) => return Err(error.into()),
        }
    }
    socket.take_error()?.map_or(Ok(()), Err)?;
    socket.set_nonblocking(false)?;
    socket.set_nodelay(true)?;
    socket.set_read_timeout(Some(LOOK_EVERY))?;
    socket.set_write_timeout(Some(LOOK_EVERY))?;
    Ok(socket)
}

impl Stream {
    /// Agrees on keys, if there are to be any.
    pub(super) fn new(
        mut socket: TcpStream,
        host: &str,
        tls: Option<&Arc<ClientConfig>>,
        patience: Patience<'_>,
    ) -> io::Result<Stream> {
        let Some(config) = tls else { return Ok(Stream::Plain(socket)) };
        let name = ServerName::try_from(host.to_owned()).map_err(io::Error::other)?;
        let mut session =
            ClientConnection::new(Arc::clone(config), name).map_err(io::Error::other)?;
        while session.is_handshaking() {
            patiently(patience, || session.complete_io(&mut socket))?;
        }
        Ok(Stream::Tls(Box::new(StreamOwned::new(session, socket))))
    }

    /// Sends all of it.
    pub(super) fn send(&mut self, mut bytes: &[u8], patience: Patience<'_>) -> io::Result<()> {
        let stream: &mut dyn Write = match self {
            Stream::Plain(socket) => socket,
            Stream::Tls(tls) => tls,
        };
        while !bytes.is_empty() {
            let sent = patiently(patience, || stream.write(bytes))?;
            bytes = bytes.get(sent..).unwrap_or_default();
            if !bytes.is_empty() {
                patience()?;
            }
        }
        patiently(patience, || stream.flush())
    }

    /// Waits for at least one byte. Returns 0 if the node has closed the connection.
    pub(super) fn read(&mut self, into: &mut [u8], patience: Patience<'_>) -> io::Result<usize> {
        patiently(patience, || match self {
            Stream::Plain(socket) => socket.read(into),
            Stream::Tls(tls) => tls.read(into),
        })
    }
}

/// Repeats a call while the socket is not ready for it.
fn patiently<T>(patience: Patience<'_>, mut call: impl FnMut() -> io::Result<T>) -> io::Result<T> {
    let pauses = [ErrorKind::WouldBlock, ErrorKind::TimedOut, ErrorKind::Interrupted];
    loop {
        match call() {
            Err(error) if pauses.contains(&error.kind()) => patience()?,
            result => return result,
        }
    }
}
