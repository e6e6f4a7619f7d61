//! The client's side of SOCKS 5 (RFC 1928), with a password if the proxy wants one (RFC 1929).
//!
//! The proxy gets host names as they are, since they often resolve only behind it. The blocking SOCKS crates have no
//! time limits, so this module speaks over our own [`Socket`].

use std::fmt;
use std::io::{self, Read, Write};
use std::net::IpAddr;
use std::time::Instant;

use super::secret::Secret;
use super::socket::{Socket, host_and_port};

const VERSION: u8 = 5;
const NO_LOGIN: u8 = 0;
const PASSWORD_LOGIN: u8 = 2;
const CONNECT: u8 = 1;
const IPV4: u8 = 1;
const NAME: u8 = 3;
const IPV6: u8 = 4;

/// A SOCKS proxy. `Display` writes its URL without the password.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Socks {
    /// `host:port`.
    address: String,
    login: Option<(String, Secret)>,
}

impl Socks {
    /// Parses `socks5://[USER:PASSWORD@]HOST:PORT`. curl's spelling `socks5h` means the same.
    pub(crate) fn new(url: &str) -> Result<Self, &'static str> {
        const EXPECTED: &str = "expected socks5://HOST:PORT, or socks5://USER:PASSWORD@HOST:PORT";
        let rest =
            url.strip_prefix("socks5://").or_else(|| url.strip_prefix("socks5h://")).ok_or(EXPECTED)?;
        let (login, address) = match rest.rsplit_once('@') {
            Some((login, address)) => (Some(login.split_once(':').ok_or(EXPECTED)?), address),
            None => (None, rest),
        };
        let address = address.trim_end_matches('/');
        host_and_port(address).ok_or(EXPECTED)?;
        let decoded =
            |text: &str| percent_encoding::percent_decode_str(text).decode_utf8_lossy().into_owned();
        let login = login.map(|(user, password)| (decoded(user), Secret::new(decoded(password))));
        Ok(Self { address: address.to_owned(), login })
    }

    /// Opens a connection to `host:port`.
    pub(super) fn connect(&self, address: &str, deadline: Instant) -> io::Result<Socket> {
        let connected = Socket::connect(&self.address, deadline).and_then(|mut socket| {
            self.log_in(&mut socket)?;
            request(&mut socket, address).map(|()| socket)
        });
        connected.map_err(|error| match error.kind() {
            io::ErrorKind::TimedOut => error,
            io::ErrorKind::UnexpectedEof => {
                io::Error::other(format!("proxy {self}: it has closed the connection"))
            }
            _ => io::Error::other(format!("proxy {self}: {error}")),
        })
    }

    fn log_in(&self, socket: &mut Socket) -> io::Result<()> {
        let methods: &[u8] = if self.login.is_some() { &[NO_LOGIN, PASSWORD_LOGIN] } else { &[NO_LOGIN] };
        socket.write_all(&[&[VERSION], &*with_length(methods)?].concat())?;
        match (read(socket)?, &self.login) {
            ([VERSION, NO_LOGIN], _) => Ok(()),
            ([VERSION, PASSWORD_LOGIN], Some((user, password))) => {
                let (user, password) =
                    (with_length(user.as_bytes())?, with_length(password.reveal().as_bytes())?);
                socket.write_all(&[vec![1], user, password].concat())?;
                match read(socket)? {
                    [_, 0] => Ok(()),
                    _ => Err(io::Error::other("it refuses the user or the password")),
                }
            }
            ([VERSION, _], _) => {
                Err(io::Error::other("it needs authentication: socks5://USER:PASSWORD@HOST:PORT"))
            }
            _ => Err(io::Error::other("it doesn't speak SOCKS 5")),
        }
    }
}

impl fmt::Display for Socks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let login = self.login.as_ref().map(|(user, _)| format!("{user}:***@")).unwrap_or_default();
        write!(f, "socks5://{login}{}", self.address)
    }
}

fn request(socket: &mut Socket, address: &str) -> io::Result<()> {
    let (host, port) = host_and_port(address).ok_or(io::ErrorKind::InvalidInput)?;
    let (kind, host) = match host.trim_matches(['[', ']']).parse() {
        Ok(IpAddr::V4(ip)) => (IPV4, ip.octets().to_vec()),
        Ok(IpAddr::V6(ip)) => (IPV6, ip.octets().to_vec()),
        Err(_) => (NAME, with_length(host.as_bytes())?),
    };
    socket.write_all(&[&[VERSION, CONNECT, 0, kind], &*host, &port.to_be_bytes()].concat())?;
    // The answer ends with the address and the port that the proxy has bound.
    let host_len = match read(socket)? {
        [_, 0, _, IPV4] => 4,
        [_, 0, _, IPV6] => 16,
        [_, 0, _, NAME] => read::<1>(socket)?[0].into(),
        [_, 2, ..] => return Err(io::Error::other("its rules forbid this address")),
        [_, 5, ..] => return Err(io::Error::other("the target address refused the connection")),
        [_, code, ..] => return Err(io::Error::other(format!("it can't reach this address (code {code})"))),
    };
    socket.read_exact(&mut vec![0; host_len + 2])
}

fn with_length(bytes: &[u8]) -> io::Result<Vec<u8>> {
    let len = u8::try_from(bytes.len())
        .map_err(|_| io::Error::other("a name or a password has more than 255 bytes"))?;
    Ok([&[len], bytes].concat())
}

fn read<const N: usize>(socket: &mut Socket) -> io::Result<[u8; N]> {
    let mut bytes = [0; N];
    socket.read_exact(&mut bytes).map(|()| bytes)
}
