//! HTTP requests, with `ureq`. Redirects are never followed, since they could take credentials to another server.
//!
//! `ureq`'s own TLS can't take a finished configuration of `rustls`. So [`TlsConnector`] adds TLS to its connections,
//! and HTTP servers get the same checks and messages as brokers. [`RouteConnector`] opens them, with the same tunnels.

use std::fmt;
use std::io::{self, Read, Write};
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use rustls::{ClientConfig, ClientConnection, StreamOwned};
use ureq::config::Config;
use ureq::http::{Request, Response, Uri, header};
use ureq::unversioned::resolver::{ResolvedSocketAddrs, Resolver};
use ureq::unversioned::transport::{
    Buffers, ConnectProxyConnector, ConnectionDetails, Connector, Either, LazyBuffers, NextTimeout,
    Transport, TransportAdapter,
};
use ureq::{Agent, Body, Proxy, ProxyProtocol};

use super::proxy::ProxySetting;
use super::retry::{Contact, Failure};
use super::route::Route;
use super::secret::Secret;
use super::socket::Socket;
use super::tls;

/// The largest answer with credentials, and its error. Tokens have a few kilobytes.
const TOKEN_LIMIT: Limit = (1 << 20, "the answer is larger than 1 MiB");
/// The largest answer with a document, such as a schema.
pub(crate) const DOCUMENT_LIMIT: Limit = (16 << 20, "the answer is larger than 16 MiB");
/// The largest answer with many documents, from a server that knows no pages.
pub(crate) const LISTING_LIMIT: Limit = (512 << 20, "the listing is larger than 512 MiB");

/// The most connections that a [`Session`] keeps open while it doesn't use them.
const KEPT_CONNECTIONS: usize = 32;

/// A wrong `Retry-After` must not keep a mount from its server for days.
const LONGEST_RETRY_AFTER: Duration = Duration::from_secs(3600);

type Limit = (u64, &'static str);

/// An `http` or `https` URL, and the way to its server.
pub(crate) struct Endpoint {
    uri: Uri,
    tls: Option<Arc<ClientConfig>>,
    proxy: Option<ProxySetting>,
    route: Route,
}

/// Sends many requests to one server, from any number of threads.
#[derive(Debug)]
pub(super) struct Session {
    agent: Agent,
    patience: Duration,
}

#[derive(Debug, Clone, Copy)]
enum TimeLimit {
    /// For a connection that serves one request.
    Deadline(Instant),
    /// For each read and write. A large answer on a slow link may take any time.
    Patience(Duration),
}

/// A request has got no answer that can be used.
#[derive(Debug)]
pub(crate) enum HttpError {
    /// The connection has failed, or the time is over.
    Io(io::Error),
    /// Repeating the request wouldn't help.
    Lasting(&'static str),
}

/// Returns the least pause after which the request of an answer may be repeated. `None` if the answer is final.
pub(crate) fn retry_after<B>(answer: &Response<B>) -> Option<Duration> {
    let until_date = |text: &str| {
        let date = jiff::fmt::rfc2822::DateTimeParser::new().parse_timestamp(text).ok()?;
        SystemTime::try_from(date).ok()?.duration_since(SystemTime::now()).ok()
    };
    let text = answer.headers().get(header::RETRY_AFTER).and_then(|value| value.to_str().ok());
    let demanded =
        text.and_then(|text| text.parse().ok().map(Duration::from_secs).or_else(|| until_date(text)));
    // Proxies have codes of their own from 520 on.
    let is_passing = matches!(answer.status().as_u16(), 408 | 429 | 500 | 502..=504 | 520..);
    is_passing.then(|| demanded.unwrap_or_default().min(LONGEST_RETRY_AFTER))
}

/// Describes an answer that is no success by its status.
pub(crate) fn refusal<B>(answer: &Response<B>) -> Failure<String> {
    let retry_after = retry_after(answer);
    let mut error = format!("HTTP status {}", answer.status().as_u16());
    if let Some(seconds @ 1..) = retry_after.map(|pause| pause.as_secs()) {
        error += &format!(" with Retry-After: {seconds}");
    }
    Failure::new(error, retry_after)
}

impl HttpError {
    pub(crate) fn judge(self, contact: Contact) -> Failure<String> {
        use io::ErrorKind::{ConnectionReset, Other, TimedOut};
        match self {
            Self::Lasting(cause) => Failure::lasting(cause.to_owned()),
            Self::Io(error) => match (tls::explain(&error), error.kind()) {
                (Some(cause), _) => Failure::lasting(format!("TLS: {cause}")),
                (None, TimedOut) => Failure::unanswered("there was no answer in time".to_owned()),
                (None, ConnectionReset | Other) => Failure::passing(error.to_string()),
                (None, _) => contact.judge(error.to_string()),
            },
        }
    }
}

impl Endpoint {
    /// Parses a URL without its scheme. `None` if it has no host, a bad port, credentials or blanks.
    pub(crate) fn new(rest: &str, tls: Option<Arc<ClientConfig>>, route: Route) -> Option<Self> {
        let scheme = if tls.is_some() { "https" } else { "http" };
        let uri: Uri = format!("{scheme}://{rest}").parse().ok().filter(|_| !rest.contains('@'))?;
        let host = uri.host().filter(|host| !host.is_empty())?;
        let has_sound_port = uri.port().is_some() || uri.authority()? == host;
        has_sound_port.then(|| Self::of(uri, tls, route))
    }

    /// A tunnel replaces the proxy of the environment.
    pub(super) fn of(uri: Uri, tls: Option<Arc<ClientConfig>>, route: Route) -> Self {
        let (scheme, host) = (uri.scheme_str().unwrap_or_default(), uri.host().unwrap_or_default());
        let proxy = ProxySetting::for_host(scheme, host, |name| std::env::var(name).ok());
        Self { proxy: proxy.filter(|_| !route.has_tunnel()), uri, tls, route }
    }

    /// Sends a form.
    pub(crate) fn post(
        &self,
        authorization: &Secret,
        form: &str,
        deadline: Instant,
    ) -> Result<Response<Vec<u8>>, HttpError> {
        let request = Request::post(&self.uri)
            .header(header::AUTHORIZATION, authorization.reveal())
            .header(header::CONTENT_TYPE, "application/x-www-form-urlencoded")
            .header(header::ACCEPT, "application/json");
        self.send(request.body(form.into()).map_err(ureq::Error::from)?, deadline)
    }

    /// Sends a request for a path below this URL.
    pub(crate) fn request(
        &self,
        method: &str,
        path: &str,
        headers: &[(&str, Secret)],
        json: Option<&str>,
        limit: Limit,
        deadline: Instant,
    ) -> Result<Response<Vec<u8>>, HttpError> {
        let url = format!("{}/{path}", self.uri.to_string().trim_end_matches('/'));
        let request = Request::builder().method(method).uri(url);
        let request =
            if json.is_some() { request.header(header::CONTENT_TYPE, "application/json") } else { request };
        let request =
            headers.iter().fold(request, |request, (name, value)| request.header(*name, value.reveal()));
        let request = request.header(header::ACCEPT, "*/*").body(json.unwrap_or_default().into());
        let request = request.map_err(|_| {
            HttpError::Lasting("the URL or the credentials have a character that HTTP doesn't allow")
        })?;
        self.send_within(request, limit, deadline)
    }

    /// Identifies the server: its URL, and the tunnel or redirect through which it is reached.
    pub(crate) fn identity(&self) -> String {
        format!("{} {}", self.uri, self.route.identity())
    }

    /// Returns a client that keeps its connections. A request fails if the server is silent for `patience`.
    pub(super) fn session(&self, patience: Duration) -> Result<Session, &'static str> {
        self.agent(TimeLimit::Patience(patience)).map(|agent| Session { agent, patience })
    }

    /// Sends a request for this URL.
    pub(super) fn send(
        &self,
        request: Request<Vec<u8>>,
        deadline: Instant,
    ) -> Result<Response<Vec<u8>>, HttpError> {
        self.send_within(request, TOKEN_LIMIT, deadline)
    }

    fn send_within(
        &self,
        request: Request<Vec<u8>>,
        (limit, too_large): Limit,
        deadline: Instant,
    ) -> Result<Response<Vec<u8>>, HttpError> {
        let agent = self.agent(TimeLimit::Deadline(deadline)).map_err(HttpError::Lasting)?;
        let answer = if matches!(request.method().as_str(), "GET" | "DELETE") {
            agent.run(request.map(drop))
        } else {
            agent.run(request)
        };
        let (head, mut body) = answer?.into_parts();
        match body.with_config().limit(limit).read_to_vec() {
            Err(ureq::Error::BodyExceedsLimit(_)) => Err(HttpError::Lasting(too_large)),
            body => Ok(Response::from_parts(head, body?)),
        }
    }

    fn agent(&self, limit: TimeLimit) -> Result<Agent, &'static str> {
        let parse = |setting: &ProxySetting| {
            tunnelling_proxy(setting.url.reveal()).ok_or("expected a proxy of the form http://HOST:PORT")
        };
        let config = Agent::config_builder()
            .proxy(self.proxy.as_ref().map(parse).transpose()?)
            .max_redirects(0)
            .max_idle_connections(KEPT_CONNECTIONS)
            .max_idle_connections_per_host(KEPT_CONNECTIONS)
            .http_status_as_error(false)
            .user_agent("topicfs");
        let connector = ConnectProxyConnector::default()
            .chain(RouteConnector { route: self.route.clone(), limit })
            .chain(TlsConnector(self.tls.clone()));
        Ok(Agent::with_parts(config.build(), ().chain(connector), NoResolver))
    }
}

/// Parses the URL of an HTTP proxy. Plain HTTP goes through `CONNECT` too, so that the proxy can't change a signed request.
fn tunnelling_proxy(url: &str) -> Option<Proxy> {
    let parsed = Proxy::new(url).ok().filter(|proxy| proxy.protocol() == ProxyProtocol::Http)?;
    let mut proxy = Proxy::builder(ProxyProtocol::Http).host(parsed.host()).port(parsed.port());
    if let Some(user) = parsed.username() {
        proxy = proxy.username(user).password(parsed.password().unwrap_or_default());
    }
    proxy.force_tunnel(true).build().ok()
}

impl Session {
    /// Returns as soon as the headers of the answer have arrived. The server may be silent for `extra_time` longer than usual.
    pub(super) fn send(
        &self,
        request: Request<impl ureq::AsSendBody>,
        extra_time: Duration,
    ) -> Result<Response<Body>, HttpError> {
        let patience = self.patience.saturating_add(extra_time);
        Ok(self.agent.run(self.agent.configure_request(request).timeout_per_read(Some(patience)).build())?)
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
            // This text has only the status of the proxy's answer.
            Error::ConnectProxyFailed(status) => {
                Self::Io(io::Error::new(io::ErrorKind::ConnectionRefused, status))
            }
            Error::LargeResponseHeader(..) => Self::Lasting("the headers of the answer are too large"),
            _ => Self::Lasting("the answer is not HTTP"),
        }
    }
}

/// Leaves host names to [`RouteConnector`], since they may resolve only behind a tunnel.
#[derive(Debug)]
struct NoResolver;

impl Resolver for NoResolver {
    fn resolve(&self, _: &Uri, _: &Config, _: NextTimeout) -> Result<ResolvedSocketAddrs, ureq::Error> {
        Ok(self.empty())
    }
}

/// Opens the connection to the server or to its HTTP proxy. The socket keeps the time limit.
#[derive(Debug)]
struct RouteConnector {
    route: Route,
    limit: TimeLimit,
}

impl<In: Transport> Connector<In> for RouteConnector {
    type Out = Either<In, Box<dyn Transport>>;

    fn connect(
        &self,
        details: &ConnectionDetails<'_>,
        proxied: Option<In>,
    ) -> Result<Option<Self::Out>, ureq::Error> {
        if let Some(proxied) = proxied {
            return Ok(Some(Either::A(proxied)));
        }
        let port = details.uri.port_u16().unwrap_or(if details.needs_tls() { 443 } else { 80 });
        let address = format!("{}:{port}", details.uri.host().unwrap_or_default());
        let socket = match self.limit {
            TimeLimit::Deadline(deadline) => self.route.connect(&address, deadline)?,
            TimeLimit::Patience(patience) => {
                let mut socket = self.route.connect(&address, Instant::now() + patience)?;
                socket.set_patience(patience);
                socket
            }
        };
        Ok(Some(Either::B(Buffered::new(socket, details).boxed())))
    }
}

/// Adds TLS to connections to `https` URLs.
#[derive(Debug)]
struct TlsConnector(Option<Arc<ClientConfig>>);

impl<In: Transport> Connector<In> for TlsConnector {
    type Out = Either<In, Box<dyn Transport>>;

    fn connect(
        &self,
        details: &ConnectionDetails<'_>,
        plain: Option<In>,
    ) -> Result<Option<Self::Out>, ureq::Error> {
        let Some(plain) = plain else { return Ok(None) };
        let Some(config) = self.0.as_ref().filter(|_| details.needs_tls()) else {
            return Ok(Some(Either::A(plain)));
        };
        let socket = TransportAdapter::new(plain.boxed(), details.current_time.clone());
        let stream = tls::handshake(socket, details.uri.host().unwrap_or_default(), config)?;
        Ok(Some(Either::B(Buffered::new(stream, details).boxed())))
    }
}

/// A connection with or without TLS.
trait Stream: Read + Write + Send + Sync + 'static {
    /// Whether it can serve another request.
    fn is_usable(&mut self) -> bool;

    /// Takes over the patience of the current request, for reads and writes.
    fn obey(&mut self, timeout: NextTimeout);
}

impl Stream for Socket {
    fn is_usable(&mut self) -> bool {
        self.is_open()
    }

    fn obey(&mut self, timeout: NextTimeout) {
        if let Some(patience) = timeout.per_read {
            self.set_patience(*patience);
        }
    }
}

impl Stream for StreamOwned<ClientConnection, TransportAdapter> {
    fn is_usable(&mut self) -> bool {
        self.sock.get_mut().is_open()
    }

    fn obey(&mut self, timeout: NextTimeout) {
        self.sock.set_timeout(timeout);
    }
}

/// A stream in the form that `ureq` needs.
struct Buffered<S> {
    stream: S,
    buffers: LazyBuffers,
    is_tls: bool,
    /// A server may answer before it has read the body, and then stop reading (RFC 9112, section 9.5). So the rest of the
    /// request is dropped, and this error counts only if no answer has come.
    write_error: Option<io::ErrorKind>,
}

impl<S> Buffered<S> {
    fn new(stream: S, details: &ConnectionDetails<'_>) -> Self {
        let buffers =
            LazyBuffers::new(details.config.input_buffer_size(), details.config.output_buffer_size());
        // `TlsConnector` always follows `RouteConnector`.
        Self { stream, buffers, is_tls: details.needs_tls(), write_error: None }
    }
}

impl<S: Stream> Transport for Buffered<S> {
    fn buffers(&mut self) -> &mut dyn Buffers {
        &mut self.buffers
    }

    fn transmit_output(&mut self, len: usize, timeout: NextTimeout) -> Result<(), ureq::Error> {
        self.stream.obey(timeout);
        if self.write_error.is_some() {
            return Ok(());
        }
        match self.stream.write_all(&self.buffers.output()[..len]).and_then(|()| self.stream.flush()) {
            Err(error) if !self.is_open() => self.write_error = Some(error.kind()),
            written => written?,
        }
        Ok(())
    }

    fn await_input(&mut self, timeout: NextTimeout) -> Result<bool, ureq::Error> {
        self.stream.obey(timeout);
        let len = match (self.stream.read(self.buffers.input_append_buf()), self.write_error) {
            (Ok(0) | Err(_), Some(kind)) => return Err(io::Error::from(kind).into()),
            (read, _) => read?,
        };
        self.buffers.input_appended(len);
        Ok(len > 0)
    }

    fn is_open(&mut self) -> bool {
        self.write_error.is_none() && self.stream.is_usable()
    }

    fn is_tls(&self) -> bool {
        self.is_tls
    }
}

/// Leaves out the buffers, which contain credentials.
impl<S> fmt::Debug for Buffered<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Buffered")
    }
}
