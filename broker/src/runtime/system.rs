//! The runtime of a real broker: Linux.

#![forbid(unsafe_code)]

use super::{Files, Interrupt, JoinHandle, Runtime, SOCKET_TIMEOUT, Socket, Thread};
use loglane::Uuid;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::fs::fsync;
use rustix::io::Errno;
use rustix::net::{AddressFamily, SocketFlags, SocketType, connect, socket_with};
use std::fs::File;
use std::io::{self, ErrorKind, Write};
use std::net::{SocketAddr, TcpStream, ToSocketAddrs};
use std::path::Path;
use std::thread;
use std::time::Instant;

pub(crate) struct System;

impl Runtime for System {
    #[inline]
    fn now(&self) -> Instant {
        Instant::now()
    }

    fn random_id(&self) -> Uuid {
        Uuid::new_v4()
    }

    fn spawn(&self, name: &str, run: Box<dyn FnOnce() + Send>) -> io::Result<JoinHandle> {
        Ok(Box::new(thread::Builder::new().name(name.to_owned()).spawn(run)?))
    }

    fn connect<'a>(
        &self,
        host: &str,
        port: u16,
        attempt: &dyn Fn() -> Box<dyn Fn() -> io::Result<()> + 'a>,
    ) -> io::Result<Box<dyn Socket>> {
        let mut failure = io::Error::new(ErrorKind::NotFound, format!("{host} has no address"));
        for address in (host, port).to_socket_addrs()? {
            match connected(&address, &attempt()) {
                Ok(socket) => return Ok(Box::new(socket)),
                Err(error) => failure = error,
            }
        }
        Err(failure)
    }

    fn files(&self) -> &dyn Files {
        self
    }
}

impl Socket for TcpStream {}

/// Connects a socket whose reads and writes give up after a short time.
fn connected(address: &SocketAddr, interrupt: Interrupt<'_>) -> io::Result<TcpStream> {
    let family = if address.is_ipv4() { AddressFamily::INET } else { AddressFamily::INET6 };
    let flags = SocketFlags::CLOEXEC | SocketFlags::NONBLOCK;
    let socket = TcpStream::from(socket_with(family, SocketType::STREAM, flags, None)?);
    match connect(&socket, address) {
        Ok(()) | Err(Errno::INPROGRESS) => {}
        Err(error) => return Err(error.into()),
    }
    let pause = Timespec::try_from(SOCKET_TIMEOUT).map_err(io::Error::other)?;
    loop {
        match poll(&mut [PollFd::new(&socket, PollFlags::OUT)], Some(&pause)) {
            Ok(0) | Err(Errno::INTR) => interrupt()?,
            Ok(_) => break,
            Err(error) => return Err(error.into()),
        }
    }
    socket.take_error()?.map_or(Ok(()), Err)?;
    socket.set_nonblocking(false)?;
    socket.set_nodelay(true)?;
    socket.set_read_timeout(Some(SOCKET_TIMEOUT))?;
    socket.set_write_timeout(Some(SOCKET_TIMEOUT))?;
    Ok(socket)
}

impl Thread for thread::JoinHandle<()> {
    fn join(self: Box<Self>) {
        // The last owner of something that joins its threads may be one of them.
        if self.thread().id() != thread::current().id() {
            // If it panicked, the server knows already.
            let _ = thread::JoinHandle::join(*self);
        }
    }

    fn is_finished(&self) -> bool {
        thread::JoinHandle::is_finished(self)
    }
}

impl Files for System {
    fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        std::fs::read(path)
    }

    fn replace(&self, path: &Path, bytes: &[u8], mode: u32) -> io::Result<()> {
        let new = path.with_extension("tmp");
        // What a crash has left may have another mode.
        match std::fs::remove_file(&new) {
            Err(error) if error.kind() != ErrorKind::NotFound => return Err(error),
            _ => {}
        }
        let mut file = loglane::io::create_new(&new, mode)?;
        file.write_all(bytes)?;
        fsync(&file)?;
        std::fs::rename(&new, path)?;
        sync_parent(path)
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        path.try_exists()
    }

    fn set_marker(&self, path: &Path, is_set: bool) -> io::Result<()> {
        let changed = match is_set {
            true => loglane::io::open_or_create(path).map(drop),
            false => std::fs::remove_file(path),
        };
        match changed {
            Err(error) if !is_set && error.kind() == ErrorKind::NotFound => Ok(()),
            changed => changed.and_then(|()| sync_parent(path)),
        }
    }

    fn remove_dir_all(&self, path: &Path) -> io::Result<()> {
        std::fs::remove_dir_all(path)
    }
}

fn sync_parent(path: &Path) -> io::Result<()> {
    let dir = path.parent().filter(|dir| !dir.as_os_str().is_empty());
    Ok(fsync(File::open(dir.unwrap_or(Path::new(".")))?)?)
}
