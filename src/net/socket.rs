//! A TCP connection whose reads and writes end at a deadline, or when the other side is silent for too long.

use std::io::{self, Read, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::time::{Duration, Instant};

use super::rate::{DOWNLOADS, Direction, Rate, UPLOADS};
use super::ssh::{Forwarder, Ssh};
use super::sys;
use crate::threads::progress::{self, Input};

/// A socket's timeout doesn't count the time that the machine sleeps, so a long wait looks at the clock this often.
const CLOCK_INTERVAL: Duration = Duration::from_secs(1);

/// A TCP connection with a time limit for the request that uses it.
#[derive(Debug)]
pub(crate) struct Socket {
    stream: TcpStream,
    limit: Limit,
    /// The process at the other end of `stream`, if the connection goes through `ssh`.
    forwarder: Option<Forwarder>,
    pub(super) rate: Rate,
}

#[derive(Debug, Clone, Copy)]
enum Limit {
    /// For all reads and writes together.
    Deadline(Instant),
    /// For each read or write.
    Patience(Duration),
}

impl Socket {
    /// Connects to the first address of `host:port` that answers. The time is shared between the addresses, so
    /// that one which is dropped by a firewall leaves time for the others.
    ///
    /// Resolving the name takes as long as the system's resolver lets it, which is 10 s by default.
    pub(super) fn connect(address: &str, deadline: Instant) -> io::Result<Self> {
        sys::prepare_look_up();
        let addresses: Vec<_> = address.to_socket_addrs()?.collect();
        let mut failure = io::Error::new(io::ErrorKind::NotFound, "the host name resolves to no address");
        for (index, address) in addresses.iter().enumerate() {
            let left = u32::try_from(addresses.len().saturating_sub(index)).unwrap_or(u32::MAX);
            match TcpStream::connect_timeout(address, remaining(deadline)? / left) {
                Ok(stream) => {
                    // Requests are written in one piece, so waiting for more data only costs time.
                    stream.set_nodelay(true)?;
                    return Ok(Self::new(stream, deadline, None));
                }
                Err(error) => failure = error,
            }
        }
        Err(failure)
    }

    /// Connects to `host:port` through `ssh`.
    pub(super) fn through(ssh: &Ssh, address: &str, deadline: Instant) -> io::Result<Self> {
        let (socket, forwarder) = ssh.connect(address, deadline)?;
        // The calls that this type makes work on a Unix socket too.
        Ok(Self::new(socket.into(), deadline, Some(forwarder)))
    }

    fn new(stream: TcpStream, deadline: Instant, forwarder: Option<Forwarder>) -> Self {
        Self { stream, limit: Limit::Deadline(deadline), forwarder, rate: Rate::default() }
    }

    /// Replaces the deadline: from now on, each read or write may wait so long.
    pub(super) const fn set_patience(&mut self, patience: Duration) {
        self.limit = Limit::Patience(patience);
    }

    /// Repeats a read or a write until it moves bytes, or the time is over.
    fn wait(
        &self,
        set_timeout: fn(&TcpStream, Option<Duration>) -> io::Result<()>,
        mut transfer: impl FnMut(&TcpStream) -> io::Result<usize>,
    ) -> io::Result<usize> {
        let mut left = match self.limit {
            Limit::Deadline(deadline) => remaining(deadline)?,
            Limit::Patience(patience) => patience,
        };
        let end = uptime().saturating_add(left);
        while !left.is_zero() {
            set_timeout(&self.stream, Some(left.min(CLOCK_INTERVAL)))?;
            match transfer(&self.stream) {
                // The system reports a timeout of the socket as `WouldBlock`.
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    left = end.saturating_sub(uptime());
                }
                // The process may have been stopped while bytes arrived, so it reads once more.
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {
                    left = end.saturating_sub(uptime()).max(Duration::from_millis(1));
                }
                result @ (Ok(0) | Err(_)) => {
                    return self.forwarder.as_ref().and_then(Forwarder::failure).map_or(result, Err);
                }
                result => return result,
            }
        }
        Err(io::ErrorKind::TimedOut.into())
    }

    /// Waits as long as the rate demands after a transfer. That time doesn't count against the deadline.
    fn keep_rate(&mut self, direction: &Direction, len: usize) {
        let pause = self.rate.pause(direction, len);
        if let Limit::Deadline(deadline) = &mut self.limit {
            *deadline += pause;
        }
    }

    /// Whether an idle connection is still open. A broker closes connections that were idle for long, and
    /// never sends anything that wasn't requested.
    pub(super) fn is_open(&self) -> bool {
        let mut byte = [0];
        let peeked = self.stream.set_nonblocking(true).and_then(|()| self.stream.peek(&mut byte));
        let is_silent = matches!(peeked, Err(error) if error.kind() == io::ErrorKind::WouldBlock);
        self.stream.set_nonblocking(false).is_ok() && is_silent
    }
}

/// Splits `host:port` or `[::1]:port`. `None` if the text has another form.
pub(crate) fn host_and_port(address: &str) -> Option<(&str, u16)> {
    let (host, port) = address.rsplit_once(':')?;
    let is_ipv6 = host.starts_with('[') && host.ends_with(']');
    let is_host =
        !host.is_empty() && !host.contains(['/', ' ', '=', '@']) && (is_ipv6 || !host.contains(':'));
    is_host.then_some((host, port.parse().ok()?))
}

/// The time until `deadline`.
///
/// # Errors
/// `TimedOut` if it is over.
pub(super) fn remaining(deadline: Instant) -> io::Result<Duration> {
    match deadline.saturating_duration_since(Instant::now()) {
        Duration::ZERO => Err(io::ErrorKind::TimedOut.into()),
        remaining => Ok(remaining),
    }
}

/// The time since the machine has started. Unlike [`Instant`], it goes on while the machine sleeps.
pub(crate) fn uptime() -> Duration {
    rustix::time::clock_gettime(rustix::time::ClockId::Boottime).try_into().unwrap_or_default()
}

impl Read for Socket {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let slice = self.rate.slice(buffer.len());
        let len = self.wait(TcpStream::set_read_timeout, |mut stream| stream.read(&mut buffer[..slice]))?;
        progress::count_input(Input::Network, len);
        self.keep_rate(&DOWNLOADS, len);
        Ok(len)
    }
}

impl Write for Socket {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let slice = self.rate.slice(bytes.len());
        let len = self.wait(TcpStream::set_write_timeout, |mut stream| stream.write(&bytes[..slice]))?;
        self.keep_rate(&UPLOADS, len);
        Ok(len)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.stream.flush()
    }
}
