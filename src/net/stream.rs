//! The bytes of a connection, with or without TLS.

use std::io::{self, Read, Write};
use std::sync::Arc;
use std::time::Duration;

use rustls::{ClientConfig, ClientConnection, StreamOwned};

use super::rate::Priority;
use super::socket::{Socket, host_and_port};
use super::tls::handshake;

#[derive(Debug)]
pub(crate) enum Stream {
    Plain(Socket),
    Tls(Box<StreamOwned<ClientConnection, Socket>>),
}

impl Stream {
    /// Makes the handshake with the server at `host:port`, if `tls` is set.
    pub(crate) fn over(socket: Socket, address: &str, tls: Option<&Arc<ClientConfig>>) -> io::Result<Self> {
        let Some(config) = tls else { return Ok(Self::Plain(socket)) };
        let host = host_and_port(address).map_or(address, |(host, _)| host);
        Ok(Self::Tls(Box::new(handshake(socket, host, config)?)))
    }

    /// Replaces the deadline: from now on, each read or write may wait so long.
    pub(crate) fn set_patience(&mut self, patience: Duration) {
        self.socket().set_patience(patience);
    }

    /// Says which transfers the next ones wait for, if the rate is limited.
    pub(crate) fn set_priority(&mut self, priority: Priority) {
        self.socket().rate.priority = priority;
    }

    fn socket(&mut self) -> &mut Socket {
        match self {
            Self::Plain(socket) => socket,
            Self::Tls(stream) => &mut stream.sock,
        }
    }

    /// Whether an idle connection is still open.
    pub(crate) fn is_open(&self) -> bool {
        match self {
            Self::Plain(socket) => socket.is_open(),
            Self::Tls(stream) => stream.sock.is_open(),
        }
    }
}

impl Read for Stream {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        match self {
            Self::Plain(socket) => socket.read(buffer),
            Self::Tls(stream) => stream.read(buffer),
        }
    }
}

impl Write for Stream {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match self {
            Self::Plain(socket) => socket.write(bytes),
            Self::Tls(stream) => stream.write(bytes),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        match self {
            Self::Plain(socket) => socket.flush(),
            Self::Tls(stream) => stream.flush(),
        }
    }
}
