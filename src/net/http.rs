//! HTTP requests, with `ureq`. Redirects are never followed, since they could take credentials to another server.
//!
//! `ureq`'s own TLS can't take a finished configuration of `rustls`. So [`TlsConnector`] adds TLS to its connections,
//! and HTTP servers get the same checks and messages as brokers.

use std::fmt;
use std::io::{self, Read, Write};
use std::sync::Arc;
use std::time::Instant;

use rustls::{ClientConfig, ClientConnection, StreamOwned};
use ureq::http::Uri;
use ureq::unversioned::resolver::DefaultResolver;
use ureq::unversioned::transport::{
    Buffers, ConnectProxyConnector, ConnectionDetails, Connector, Either, LazyBuffers, NextTimeout,
    TcpConnector, Transport, TransportAdapter,
};
use ureq::{Agent, Proxy, ProxyProtocol};

use super::proxy::ProxySetting;
use super::secret::Secret;
use super::socket::remaining;
use super::{sys, tls};

/// The largest answer. Tokens have a few kilobytes.
const MAX_ANSWER_BYTES: u64 = 1024 * 1024;

/// An `http` or `https` URL, and the way to its server.
pub(crate) struct Endpoint {
    uri: Uri,
    tls: Option<Arc<ClientConfig>>,
    proxy: Option<ProxySetting>,
}

/// A request has got no answer that can be used.
#[derive(Debug)]
pub(crate) enum HttpError {
    /// The connection has failed, or the time is over.
    Io(io::Error),
    /// Repeating the request wouldn't help.
    Lasting(&'static str),
}

impl Endpoint {
    /// Parses a URL without its scheme. `None` if it has no host, a bad port, credentials or blanks.
    pub(crate) fn new(rest: &str, tls: Option<Arc<ClientConfig>>) -> Option<Self> {
        let scheme = if tls.is_some() { "https" } else { "http" };
        let uri: Uri = format!("{scheme}://{rest}").parse().ok().filter(|_| !rest.contains('@'))?;
        let host = uri.host().filter(|host| !host.is_empty())?;
        let has_sound_port = uri.port().is_some() || uri.authority()? == host;
        let proxy = ProxySetting::for_host(scheme, host, |name| std::env::var(name).ok());
        has_sound_port.then_some(Self { uri, tls, proxy })
    }

    /// Sends a form. Returns the status and the body of the answer.
    pub(crate) fn post(
        &self,
        authorization: &Secret,
        form: &str,
        deadline: Instant,
    ) -> Result<(u16, Vec<u8>), HttpError> {
        let request = self.agent(deadline)?.post(&self.uri).header("Authorization", authorization.reveal());
        let mut answer = request.content_type("application/x-www-form-urlencoded").send(form)?;
        let body = answer.body_mut().with_config().limit(MAX_ANSWER_BYTES).read_to_vec()?;
        Ok((answer.status().as_u16(), body))
    }

    fn agent(&self, deadline: Instant) -> Result<Agent, HttpError> {
        let parse = |setting: &ProxySetting| {
            let proxy =
                Proxy::new(setting.url.reveal()).ok().filter(|proxy| proxy.protocol() == ProxyProtocol::Http);
            proxy.ok_or(HttpError::Lasting("expected a proxy of the form http://HOST:PORT"))
        };
        let config = Agent::config_builder()
            .proxy(self.proxy.as_ref().map(parse).transpose()?)
            .timeout_global(Some(remaining(deadline).map_err(HttpError::Io)?))
            .max_redirects(0)
            .http_status_as_error(false)
            .user_agent("topicfs")
            .accept("application/json");
        let connector = ConnectProxyConnector::default()
            .chain(TcpConnector::default())
            .chain(TlsConnector(self.tls.clone()));
        sys::prepare_look_up();
        Ok(Agent::with_parts(config.build(), ().chain(connector), DefaultResolver::default()))
    }
}

/// Leaves out the query and other parameters, which may contain a key.
impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.uri.to_string().split(['?', ';']).next().unwrap_or_default())?;
        self.proxy.as_ref().map_or(Ok(()), |proxy| write!(f, " through {}", proxy.variable))
    }
}

impl fmt::Debug for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// Drops the library's texts, since they may quote the URL or the answer.
impl From<ureq::Error> for HttpError {
    fn from(error: ureq::Error) -> Self {
        use ureq::Error;
        match error {
            Error::Io(error) if error.kind() == io::ErrorKind::UnexpectedEof => {
                Self::Io(io::Error::other("the answer is cut off"))
            }
            Error::Io(error) => Self::Io(error),
            Error::Timeout(_) => Self::Io(io::ErrorKind::TimedOut.into()),
            // This text has only the status of the proxy's answer.
            Error::ConnectProxyFailed(status) => Self::Io(io::Error::other(status)),
            Error::HostNotFound => Self::Io(io::Error::other("the name has no address")),
            Error::BodyExceedsLimit(_) => Self::Lasting("the answer is larger than 1 MiB"),
            Error::LargeResponseHeader(..) => Self::Lasting("the headers of the answer are too large"),
            _ => Self::Lasting("the answer is not HTTP"),
        }
    }
}

/// Adds TLS to connections to `https` URLs.
#[derive(Debug)]
struct TlsConnector(Option<Arc<ClientConfig>>);

impl<In: Transport> Connector<In> for TlsConnector {
    type Out = Either<In, TlsTransport>;

    fn connect(
        &self,
        details: &ConnectionDetails<'_>,
        plain: Option<In>,
    ) -> Result<Option<Self::Out>, ureq::Error> {
        let Some(plain) = plain else { return Ok(None) };
        let Some(config) = self.0.as_ref().filter(|_| details.needs_tls()) else {
            return Ok(Some(Either::A(plain)));
        };
        let mut socket = TransportAdapter::new(plain.boxed(), details.current_time.clone());
        socket.set_timeout(details.timeout);
        let stream = tls::handshake(socket, details.uri.host().unwrap_or_default(), config)?;
        let buffers =
            LazyBuffers::new(details.config.input_buffer_size(), details.config.output_buffer_size());
        Ok(Some(Either::B(TlsTransport { stream, buffers })))
    }
}

struct TlsTransport {
    stream: StreamOwned<ClientConnection, TransportAdapter>,
    buffers: LazyBuffers,
}

impl Transport for TlsTransport {
    fn buffers(&mut self) -> &mut dyn Buffers {
        &mut self.buffers
    }

    fn transmit_output(&mut self, len: usize, timeout: NextTimeout) -> Result<(), ureq::Error> {
        self.stream.sock.set_timeout(timeout);
        self.stream.write_all(&self.buffers.output()[..len])?;
        Ok(self.stream.flush()?)
    }

    fn await_input(&mut self, timeout: NextTimeout) -> Result<bool, ureq::Error> {
        self.stream.sock.set_timeout(timeout);
        let len = self.stream.read(self.buffers.input_append_buf())?;
        self.buffers.input_appended(len);
        Ok(len > 0)
    }

    fn is_open(&mut self) -> bool {
        self.stream.sock.get_mut().is_open()
    }

    fn is_tls(&self) -> bool {
        true
    }
}

/// Leaves out the buffers, which contain credentials.
impl fmt::Debug for TlsTransport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("TlsTransport")
    }
}
