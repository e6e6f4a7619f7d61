//! The way to a server. Only the socket goes this way: TLS and logins keep the name of the server.

use std::fmt;
use std::io;
use std::time::{Duration, Instant};

use super::socket::{Socket, host_and_port};
use super::socks::Socks;
use super::ssh::Ssh;

/// The time that a person gets to type a password. `sshd` has the same limit.
const LOGIN_TIME: Duration = Duration::from_secs(120);

/// By default, each address is reached directly.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Route {
    /// Redirects apply before the tunnel. The last matching redirect counts.
    pub(crate) redirects: Vec<Redirect>,
    pub(crate) proxy: Option<Socks>,
    pub(crate) ssh: Option<Ssh>,
    /// The bytes per second in each direction, see [`rate`](super::rate).
    pub(crate) max_rate: Option<u64>,
}

/// `ADVERTISED=REACHABLE`. Either both have a port, or neither: then all ports of the host are redirected.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Redirect {
    from: String,
    to: String,
}

impl Route {
    /// Connects to `host:port`.
    pub(crate) fn connect(&self, address: &str, deadline: Instant) -> io::Result<Socket> {
        let target = self.target(address);
        let connected = match (&self.ssh, &self.proxy) {
            (Some(ssh), _) => Socket::through(ssh, &target, deadline),
            (None, Some(proxy)) => proxy.connect(&target, deadline),
            (None, None) => Socket::connect(&target, deadline),
        };
        let mut socket = connected.map_err(|error| match target == address {
            true => error,
            false => io::Error::new(error.kind(), format!("connect_to {target}: {error}")),
        })?;
        socket.rate.bytes_per_second = self.max_rate;
        Ok(socket)
    }

    /// Returns the address to which connections for `address` go.
    pub(crate) fn target(&self, address: &str) -> String {
        let redirected = self.redirects.iter().rev().find_map(|redirect| redirect.apply(address));
        redirected.unwrap_or_else(|| address.to_owned())
    }

    /// Logs in to the tunnel, which may ask the user for a password. Starts no thread.
    pub(crate) fn log_in(&self) -> io::Result<()> {
        self.ssh.as_ref().map_or(Ok(()), |ssh| ssh.log_in(Instant::now() + LOGIN_TIME).map(drop))
    }

    /// Tells routes apart that may lead to different servers. It has no password.
    pub(super) fn identity(&self) -> String {
        let Self { redirects, proxy, ssh, max_rate: _ } = self;
        format!(
            "{redirects:?} {:?} {:?}",
            proxy.as_ref().map(ToString::to_string),
            ssh.as_ref().map(Ssh::destination)
        )
    }

    pub(super) const fn has_tunnel(&self) -> bool {
        self.proxy.is_some() || self.ssh.is_some()
    }
}

impl Redirect {
    pub(crate) fn new(text: &str) -> Result<Self, &'static str> {
        let is_address = |side: &str| host_and_port(side).is_some();
        let is_host = |side: &str| is_address(&format!("{side}:1"));
        match text.split_once('=') {
            Some((from, to)) if is_address(from) && is_address(to) || is_host(from) && is_host(to) => {
                Ok(Self { from: from.to_owned(), to: to.to_owned() })
            }
            _ => Err("expected ADVERTISED=REACHABLE, both as HOST:PORT or both as HOST"),
        }
    }

    fn apply(&self, address: &str) -> Option<String> {
        if self.from.eq_ignore_ascii_case(address) {
            return Some(self.to.clone());
        }
        let (host, port) = host_and_port(address)?;
        self.from.eq_ignore_ascii_case(host).then(|| format!("{}:{port}", self.to))
    }
}

impl fmt::Display for Redirect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}={}", self.from, self.to)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_or_a_whole_host_is_redirected() {
        let redirects =
            ["Kafka=[::1]", "kafka:9093=localhost:19093"].map(|text| Redirect::new(text).unwrap());
        let route = Route { redirects: redirects.into(), ..Route::default() };
        let targets = ["kafka:9092", "kafka:9093", "kafka-2:9093"].map(|address| route.target(address));
        assert_eq!(targets, ["[::1]:9092", "localhost:19093", "kafka-2:9093"]);
        for wrong in ["kafka:9092", "a:1=b", "a=b:1", "a:1=", "a:x=b:1", "a:1=b:2=c:3"] {
            assert!(Redirect::new(wrong).is_err(), "{wrong}");
        }
    }
}
