//! The bytes of a connection, with or without TLS.

use std::io::{self, Read, Write};
use std::sync::Arc;
use std::time::{Duration, Instant};

use rustls::pki_types::ServerName;
use rustls::{ClientConfig, ClientConnection, StreamOwned};

use super::error::{ClientError, ErrorKind};
use super::socket::Socket;

#[derive(Debug)]
pub(super) enum Stream {
    Plain(Socket),
    Tls(Box<StreamOwned<ClientConnection, Socket>>),
}

impl Stream {
    /// Connects to `host:port`, and makes the handshake if `tls` is set.
    pub(super) fn connect(
        address: &str,
        tls: Option<&Arc<ClientConfig>>,
        deadline: Instant,
    ) -> Result<Self, ClientError> {
        let mut socket = Socket::connect(address, deadline).map_err(|error| ClientError::of_io(&error))?;
        let Some(config) = tls else { return Ok(Self::Plain(socket)) };
        let fail = |error: &dyn std::fmt::Display| {
            ClientError::new(ErrorKind::Authentication, format!("TLS: {error}"))
        };
        let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
        let host = host.trim_start_matches('[').trim_end_matches(']').to_owned();
        let name = ServerName::try_from(host).map_err(|error| fail(&error))?;
        let mut session = ClientConnection::new(Arc::clone(config), name).map_err(|error| fail(&error))?;
        // Without this the handshake would fail in the first request, and the broker's reason would be lost.
        while session.is_handshaking() {
            session.complete_io(&mut socket).map_err(|error| ClientError::of_io(&error))?;
        }
        Ok(Self::Tls(Box::new(StreamOwned::new(session, socket))))
    }

    /// Replaces the deadline: from now on, each read or write may wait so long.
    pub(super) fn set_patience(&mut self, patience: Duration) {
        match self {
            Self::Plain(socket) => socket.set_patience(patience),
            Self::Tls(stream) => stream.sock.set_patience(patience),
        }
    }

    /// Whether an idle connection is still open.
    pub(super) fn is_open(&self) -> bool {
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
