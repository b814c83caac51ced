//! A connection to a broker, with or without TLS. Unlike the stream of rustls, it reads while its writes are blocked.

use crate::client::Client;
use rustls::ClientConnection;
use std::io::{self, ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpStream};

pub(crate) struct Socket {
    pub(crate) tcp: TcpStream,
    tls: Option<ClientConnection>,
}

impl Socket {
    pub(crate) fn connect(address: SocketAddr, is_encrypted: bool) -> Socket {
        let socket = if is_encrypted {
            let mut stream = crate::tls::connect(address, None).socket;
            stream.conn.complete_io(&mut stream.sock).unwrap();
            Socket { tcp: stream.sock, tls: Some(stream.conn) }
        } else {
            Socket { tcp: Client::connect(address).socket, tls: None }
        };
        // Kafka's Java client sets this too.
        socket.tcp.set_nodelay(true).unwrap();
        socket
    }

    /// True if a read that did not fill its buffer has taken all that has come.
    pub(crate) fn has_exact_reads(&self) -> bool {
        self.tls.is_none()
    }
}

impl Read for Socket {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let Some(tls) = &mut self.tls else { return self.tcp.read(buffer) };
        loop {
            match tls.reader().read(buffer) {
                Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                read => return read,
            }
            tls.read_tls(&mut self.tcp)?;
            tls.process_new_packets().map_err(io::Error::other)?;
        }
    }
}

impl Write for Socket {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.flush()?;
        let Some(tls) = &mut self.tls else { return self.tcp.write(bytes) };
        let taken = tls.writer().write(bytes)?;
        match self.flush() {
            Err(error) if error.kind() != ErrorKind::WouldBlock => Err(error),
            _ => Ok(taken),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        while let Some(tls) = self.tls.as_mut().filter(|tls| tls.wants_write()) {
            tls.write_tls(&mut self.tcp)?;
        }
        Ok(())
    }
}
