//! One connection to a broker. The broker answers its requests in their order.
//!
//! A new connection may lead to another cluster, and one that was idle may be dead. So both begin with a check: a
//! `Metadata` request for no topics. Requests that only read follow it at once, so that it costs no round trip.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use kafka_protocol::messages::{
    ApiVersionsRequest, ApiVersionsResponse, FetchRequest, MetadataRequest, ProduceRequest,
    SaslAuthenticateRequest, SaslHandshakeRequest,
};
use kafka_protocol::protocol::StrBytes;
use rustls::ClientConfig;

use super::api::{Api, writes};
use super::context::Context;
use super::error::{ClientError, ErrorCode, ErrorKind};
use super::frames::{Frames, Ticket, decoded};
use super::login::exchange::exchange;
use super::time_limit::TimeLimit;
use crate::net::rate::Priority;
use crate::net::socket::{host_and_port, uptime};
use crate::net::stream::Stream;

/// How many bytes of requests may be without an answer, unless they are one request. A broker reads nothing while it
/// sends an answer, so they have to fit into the buffers of the two sockets. Otherwise both sides would wait. For
/// batches it is enough that their answers fit.
const MAX_QUEUED: usize = 64 * 1024;

/// A connection that was idle for so long is checked again.
const CHECK_AFTER: Duration = Duration::from_secs(1);

/// An idle connection counts as dead if its check takes longer than this, and four times as long as connecting took.
const CHECK_PATIENCE: Duration = Duration::from_secs(2);

/// Brokers close a connection that authenticates again more often.
const REAUTHENTICATION_INTERVAL: Duration = Duration::from_secs(1);

/// Brokers close a connection that is unused for so long, also if they have muted it.
const LONGEST_MUTE: Duration = Duration::from_secs(600);

/// The code of an `ApiVersions` answer in version 0 to a client that speaks a newer one.
const UNSUPPORTED_VERSION: i16 = 35;
/// The version of `Fetch` that came with Kafka 3.1.
const FETCH_OF_3_1: i16 = 13;

#[derive(Debug)]
pub(super) struct Connection {
    frames: Frames,
    context: Arc<Context>,
    /// The name of the broker, which some logins sign.
    host: String,
    state: State,
    /// How long connecting took.
    setup: Duration,
    /// The first and last version of each API that the broker knows.
    versions: HashMap<i16, (i16, i16)>,
    /// The broker reads no request from this connection before this time.
    muted_until: Option<Instant>,
    /// The [`uptime`] at which the client has to authenticate again (KIP-368). The broker closes the connection if it
    /// sends another request later.
    authenticate_at: Option<Duration>,
    reauthenticated: Option<Instant>,
    /// The [`uptime`] at which the last answer arrived.
    used: Duration,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    /// The broker hasn't named its cluster yet.
    New,
    /// The broker hasn't answered since the connection was idle.
    Idle,
    /// The client is logging in again.
    Renewing,
    Checked,
}

/// An answer, and how long the broker wants the client to wait.
#[derive(Debug)]
pub(super) struct Answer<T> {
    pub(super) message: T,
    /// In bytes.
    pub(super) len: usize,
    pub(super) throttle: Duration,
}

impl Connection {
    pub(super) fn open(address: &str, context: Arc<Context>, deadline: Instant) -> Result<Self, ClientError> {
        let tls = context.settings.security.tls.clone();
        let mut connection = Self::greet(address, tls.as_ref(), context, deadline)?;
        connection.authenticate(deadline)?;
        Ok(connection)
    }

    /// Connects and learns the broker's versions, without a login.
    pub(super) fn greet(
        address: &str,
        tls: Option<&Arc<ClientConfig>>,
        context: Arc<Context>,
        deadline: Instant,
    ) -> Result<Self, ClientError> {
        let began = Instant::now();
        let stream = context.connect(address, deadline).and_then(|socket| Stream::over(socket, address, tls));
        let stream = stream.map_err(|error| ClientError::of_io(&error))?;
        let mut connection = Self {
            frames: Frames::new(stream, &context.settings.client_id),
            context,
            host: host_and_port(address).map_or(address, |(host, _)| host).to_owned(),
            state: State::New,
            setup: Duration::ZERO,
            versions: HashMap::new(),
            muted_until: None,
            authenticate_at: None,
            reauthenticated: None,
            used: uptime(),
        };
        let asked = Instant::now();
        connection.learn_versions()?;
        connection.context.note_round_trip(asked.elapsed());
        connection.setup = began.elapsed();
        Ok(connection)
    }

    /// Returns the mechanisms that the listener offers, or `None` if it has no SASL. The broker closes the connection.
    pub(super) fn sasl_mechanisms(mut self) -> Result<Option<Vec<String>>, ClientError> {
        let answer = self.exchange_known(&SaslHandshakeRequest::default())?;
        let has_sasl = ErrorCode(answer.error_code) != ErrorCode::ILLEGAL_SASL_STATE;
        Ok(has_sasl.then(|| answer.mechanisms.iter().map(ToString::to_string).collect()))
    }

    /// Says who the client is, if the settings have credentials.
    fn authenticate(&mut self, deadline: Instant) -> Result<(), ClientError> {
        let context = self.context.clone();
        let Some(credentials) = &context.settings.security.sasl else { return Ok(()) };
        let mechanism = StrBytes::from_static_str(credentials.mechanism());
        let handshake = self.exchange_known(&SaslHandshakeRequest::default().with_mechanism(mechanism))?;
        if let Some(code) = ErrorCode::of(handshake.error_code) {
            let offered: Vec<_> = handshake.mechanisms.iter().map(StrBytes::as_str).collect();
            let error =
                ClientError::of_code(code).because(&format!("the broker offers {}", offered.join(", ")));
            return Err(error.in_request(SaslHandshakeRequest::NAME, None));
        }
        let mut lifetime_ms = 0;
        exchange(credentials, &self.host.clone(), deadline, |message| {
            let request = SaslAuthenticateRequest::default().with_auth_bytes(message.into());
            let answer = self.exchange_known(&request).map_err(|error| (error, String::new()))?;
            if let Some(code) = ErrorCode::of(answer.error_code) {
                return Err((
                    ClientError::of_code(code),
                    answer.error_message.unwrap_or_default().to_string(),
                ));
            }
            lifetime_ms = answer.session_lifetime_ms;
            Ok(answer.auth_bytes)
        })
        .map_err(|error| error.in_request(SaslAuthenticateRequest::NAME, None))?;
        // Java's client authenticates again after 85 to 95 % of the time.
        let lifetime = u64::try_from(lifetime_ms).ok().filter(|ms| *ms > 0).map(Duration::from_millis);
        self.authenticate_at = lifetime.and_then(|lifetime| uptime().checked_add(lifetime.mul_f64(0.85)));
        Ok(())
    }

    /// Authenticates again if the session is about to end. A token that expires soon gives short sessions, so this may
    /// have to wait.
    fn prolong_session(&mut self, limit: &TimeLimit) -> Result<(), ClientError> {
        if self.authenticate_at.is_none_or(|time| time > uptime()) {
            return Ok(());
        }
        if let Some(last) = self.reauthenticated {
            std::thread::sleep(REAUTHENTICATION_INTERVAL.saturating_sub(last.elapsed()));
        }
        let state = std::mem::replace(&mut self.state, State::Renewing);
        self.authenticate(limit.end())?;
        (self.state, self.reauthenticated) = (state, Some(Instant::now()));
        Ok(())
    }

    /// How long the broker will read nothing from this connection, to throttle the client.
    pub(super) fn muted_for(&self) -> Duration {
        self.muted_until.map_or(Duration::ZERO, |until| until.saturating_duration_since(Instant::now()))
    }

    /// The [`uptime`] at which the last answer arrived.
    pub(super) const fn used(&self) -> Duration {
        self.used
    }

    /// Whether the broker hasn't closed an idle connection.
    pub(super) fn is_open(&self) -> bool {
        self.frames.stream.is_open()
    }

    /// Whether [`Self::ask_all`] has failed in the check of an idle connection. No request that writes was sent then.
    pub(super) fn has_died_idle(&self) -> bool {
        self.state == State::Idle
    }

    /// Whether [`Self::ask_all`] has failed in a second login, before it sent a request. A broker refuses that login if
    /// the principal has changed, but accepts it on a new connection.
    pub(super) fn has_failed_to_renew(&self) -> bool {
        self.state == State::Renewing
    }

    /// Sends requests and waits for their answers. Calls `heard` whenever bytes of them arrive. The broker may be silent
    /// for as long as `limit` has left now, again after each byte.
    ///
    /// After an error the connection can't be used any more, unless the error is of the kind `Unsupported`.
    pub(super) fn ask_all<R: Api>(
        &mut self,
        requests: &[R],
        limit: &TimeLimit,
        heard: &dyn Fn(),
    ) -> Result<Vec<Answer<R::Answer>>, ClientError> {
        let versions = requests.iter().map(|request| self.version_of(request));
        let versions = versions.collect::<Result<Vec<_>, _>>()?;
        let has_records = matches!(R::KEY, FetchRequest::KEY | ProduceRequest::KEY);
        self.frames.stream.set_priority(if has_records { Priority::Bulk } else { Priority::Urgent });
        let patience = limit.remaining();
        let asked = Instant::now();
        let mut check = self.begin_check(R::KEY, patience, limit)?;
        if writes(R::KEY) {
            self.end_check(check.take())?;
        }
        let mut answers = Vec::with_capacity(requests.len());
        let mut open: VecDeque<(Ticket, usize)> = VecDeque::new();
        for (request, version) in requests.iter().zip(versions) {
            let (frame, ticket) = self.frames.encode(request, version)?;
            let len = request.answer_len().unwrap_or(ticket.len);
            while open.iter().map(|(_, len)| len).sum::<usize>() + len > MAX_QUEUED {
                self.end_check(check.take())?;
                let Some((oldest, _)) = open.pop_front() else { break };
                answers.push(self.answer::<R>(oldest, patience, heard).map_err(ClientError::in_doubt)?);
            }
            if check.is_none() {
                self.frames.stream.set_patience(patience + self.muted_for());
            }
            let sending = Instant::now();
            self.frames.send(&frame).map_err(ClientError::in_doubt)?;
            self.context.excuse_if_limited(limit, sending);
            open.push_back((ticket, len));
        }
        self.end_check(check)?;
        for (ticket, _) in open {
            answers.push(self.answer::<R>(ticket, patience, heard).map_err(ClientError::in_doubt)?);
        }
        if !answers.is_empty() {
            self.context.note_round_trip(asked.elapsed());
        }
        Ok(answers)
    }

    /// Prepares the connection for requests, and sends its check if it needs one.
    fn begin_check(
        &mut self,
        api_key: i16,
        patience: Duration,
        limit: &TimeLimit,
    ) -> Result<Option<(Ticket, Duration)>, ClientError> {
        if self.state == State::Checked && uptime().saturating_sub(self.used) >= CHECK_AFTER {
            self.state = State::Idle;
        }
        let patience = match self.state {
            State::Idle => patience.min(CHECK_PATIENCE.max(self.setup * 4)),
            State::New | State::Renewing | State::Checked => patience,
        };
        self.frames.stream.set_patience(patience);
        self.prolong_session(limit)?;
        // Every answer to `Metadata` names the cluster.
        if self.state == State::Checked || self.state == State::New && api_key == MetadataRequest::KEY {
            return Ok(None);
        }
        let request =
            MetadataRequest::default().with_topics(Some(Vec::new())).with_allow_auto_topic_creation(false);
        let (frame, ticket) = self.frames.encode(&request, self.version_of(&request)?)?;
        self.frames.send(&frame)?;
        Ok(Some((ticket, patience)))
    }

    fn end_check(&mut self, check: Option<(Ticket, Duration)>) -> Result<(), ClientError> {
        let Some((ticket, patience)) = check else { return Ok(()) };
        self.answer::<MetadataRequest>(ticket, patience, &|| ()).map(drop)
    }

    /// Reads the next answer, and notes the pause that it demands.
    fn answer<R: Api>(
        &mut self,
        ticket: Ticket,
        patience: Duration,
        heard: &dyn Fn(),
    ) -> Result<Answer<R::Answer>, ClientError> {
        self.frames.stream.set_patience(patience + self.muted_for());
        let mut body = self.frames.receive::<R>(ticket, heard)?;
        let len = body.len();
        let message = decoded(&mut body, ticket.version)?;
        if let Some(id) = R::cluster_id(&message) {
            self.context.check_cluster_id(id)?;
        }
        (self.state, self.used) = (State::Checked, uptime());
        let throttle_ms = if ticket.version < R::THROTTLED_FROM { 0 } else { R::throttle_ms(&message) };
        let throttle = Duration::from_millis(u64::try_from(throttle_ms).unwrap_or(0)).min(LONGEST_MUTE);
        self.muted_until = Some(Instant::now() + throttle);
        Ok(Answer { message, len, throttle })
    }

    /// Sends a request in the newest version, without regard to throttling.
    fn exchange_known<R: Api>(&mut self, request: &R) -> Result<R::Answer, ClientError> {
        let exchanged = self
            .version_of(request)
            .and_then(|version| decoded(&mut self.frames.exchange(request, version)?, version));
        exchanged.map_err(|error| error.in_request(R::NAME, None))
    }

    fn version_of<R: Api>(&self, request: &R) -> Result<i16, ClientError> {
        // Every broker supports `Metadata`.
        let cause = match R::KEY {
            MetadataRequest::KEY => "this looks like a KRaft controller; use a broker's listener",
            _ => "the broker doesn't support this request",
        };
        let unknown = || ClientError::new(ErrorKind::Unsupported, cause);
        let (oldest, newest) = self.versions.get(&R::KEY).copied().ok_or_else(unknown)?;
        let (first, last) = request.versions().into_inner();
        let version = newest.min(last);
        if version >= oldest.max(first) {
            return Ok(version);
        }
        let reason = format!(
            "topicfs needs API version {first} to {last}, but the broker supports {oldest} to {newest}"
        );
        Err(ClientError::new(ErrorKind::Unsupported, reason))
    }

    fn learn_versions(&mut self) -> Result<(), ClientError> {
        let name = |error: ClientError| error.in_request(ApiVersionsRequest::NAME, None);
        let request = ApiVersionsRequest::default()
            .with_client_software_name(StrBytes::from_static_str("topicfs"))
            .with_client_software_version(StrBytes::from_static_str(env!("CARGO_PKG_VERSION")));
        let mut version = ApiVersionsRequest::NEWEST;
        let mut body = self.frames.exchange(&request, version).map_err(name)?;
        // A broker that doesn't know the version answers in version 0, which begins with the error as well.
        if body.get(..2) == Some(&UNSUPPORTED_VERSION.to_be_bytes()) {
            version = 0;
            body = self.frames.exchange(&ApiVersionsRequest::default(), version).map_err(name)?;
        }
        let answer: ApiVersionsResponse = decoded(&mut body, version).map_err(name)?;
        if let Some(code) = ErrorCode::of(answer.error_code) {
            return Err(name(ClientError::of_code(code)));
        }
        let versions = answer.api_keys.iter().map(|api| (api.api_key, (api.min_version, api.max_version)));
        self.versions = versions.collect();
        let is_old = self.versions.get(&FetchRequest::KEY).is_some_and(|(_, newest)| *newest < FETCH_OF_3_1);
        self.context.has_old_cleaner.fetch_or(is_old, Ordering::Relaxed);
        Ok(())
    }
}
