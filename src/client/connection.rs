//! One connection to a broker. The broker answers its requests in their order.
//!
//! A request and its answer are frames: a length of 4 bytes, a header, and the message. The answer's header
//! repeats the request's correlation id.

use std::collections::{HashMap, VecDeque};
use std::io::{Read, Write};
use std::time::{Duration, Instant};

use bytes::{Buf, Bytes, BytesMut};
use kafka_protocol::messages::{
    ApiVersionsRequest, ApiVersionsResponse, RequestHeader, ResponseHeader, SaslAuthenticateRequest,
    SaslHandshakeRequest,
};
use kafka_protocol::protocol::{Decodable, Encodable, HeaderVersion, StrBytes};

use super::api::Api;
use super::error::{ClientError, ErrorCode, ErrorKind};
use super::sasl;
use super::settings::Settings;
use super::stream::Stream;

/// The largest answer that is accepted. An answer is larger than requested only if a single batch is.
const MAX_FRAME: usize = 256 * 1024 * 1024;

/// How much memory is reserved for an answer before any of it has arrived.
const RESERVED: usize = 1024 * 1024;

/// How many bytes of requests may wait behind the one that the broker is answering. A broker reads nothing while it
/// sends an answer, so they have to fit into the buffers of the two sockets. Otherwise both sides would wait.
const MAX_QUEUED: usize = 64 * 1024;

/// Brokers close connections after 10 minutes without a request, and load balancers after 6.
const MAX_IDLE_TIME: Duration = Duration::from_secs(300);

/// The first bytes of a TLS alert. A listener with TLS answers with one if it is spoken to without.
const TLS_ALERT: [u8; 2] = [0x15, 0x03];

/// The code of an `ApiVersions` answer in version 0 to a client that speaks a newer one.
const UNSUPPORTED_VERSION: i16 = 35;

#[derive(Debug)]
pub(super) struct Connection {
    stream: Stream,
    client_id: StrBytes,
    correlation_id: i32,
    /// The first and last version of each API that the broker knows.
    versions: HashMap<i16, (i16, i16)>,
    /// The broker reads no request from this connection before this time.
    muted_until: Option<Instant>,
    /// When the client has to authenticate again (KIP-368). The broker closes the connection if it sends
    /// another request later.
    authenticate_at: Option<Instant>,
    /// When the last answer arrived.
    used: Instant,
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
    pub(super) fn open(address: &str, settings: &Settings, deadline: Instant) -> Result<Self, ClientError> {
        let mut connection = Self {
            stream: Stream::connect(address, settings.security.tls.as_ref(), deadline)?,
            client_id: StrBytes::from_string(settings.client_id.clone()),
            correlation_id: 0,
            versions: HashMap::new(),
            muted_until: None,
            authenticate_at: None,
            used: Instant::now(),
        };
        connection.learn_versions()?;
        connection.authenticate(settings, deadline)?;
        Ok(connection)
    }

    /// Says who the client is, if the settings have credentials.
    fn authenticate(&mut self, settings: &Settings, deadline: Instant) -> Result<(), ClientError> {
        let Some(credentials) = &settings.security.sasl else { return Ok(()) };
        let mechanism = StrBytes::from_static_str(credentials.mechanism());
        let handshake = self.exchange_known(&SaslHandshakeRequest::default().with_mechanism(mechanism))?;
        if let Some(code) = ErrorCode::of(handshake.error_code) {
            let offered: Vec<_> = handshake.mechanisms.iter().map(StrBytes::as_str).collect();
            let error =
                ClientError::of_code(code).because(&format!("the broker offers {}", offered.join(", ")));
            return Err(error.in_request(SaslHandshakeRequest::NAME, None));
        }
        let mut lifetime_ms = 0;
        sasl::exchange(credentials, deadline, |message| {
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
        self.authenticate_at =
            lifetime.and_then(|lifetime| Instant::now().checked_add(lifetime.mul_f64(0.85)));
        Ok(())
    }

    /// Whether the broker reads nothing from this connection at the moment, to throttle the client.
    pub(super) fn is_muted(&self) -> bool {
        self.muted_until.is_some_and(|until| until > Instant::now())
    }

    /// Whether an idle connection can still be used.
    pub(super) fn is_open(&self) -> bool {
        self.used.elapsed() < MAX_IDLE_TIME && self.stream.is_open()
    }

    /// Sends requests and waits for their answers. Calls `heard` whenever bytes of them arrive. After an error the
    /// connection can't be used any more, unless the error is of the kind `Unsupported`.
    pub(super) fn ask_all<R: Api>(
        &mut self,
        requests: &[R],
        settings: &Settings,
        deadline: Instant,
        heard: &dyn Fn(),
    ) -> Result<Vec<Answer<R::Answer>>, ClientError> {
        let mut version = R::NEWEST;
        for request in requests {
            version = self.version_of(request)?;
        }
        self.stream.set_deadline(deadline);
        if self.authenticate_at.is_some_and(|time| time <= Instant::now()) {
            self.authenticate(settings, deadline)?;
        }
        let mut answers = Vec::with_capacity(requests.len());
        // The correlation id and the size of each request without an answer.
        let mut open: VecDeque<(i32, usize)> = VecDeque::new();
        for request in requests {
            let frame = self.frame(request, version)?;
            while open.iter().skip(1).map(|(_, len)| len).sum::<usize>() + frame.len() > MAX_QUEUED
                && let Some((id, _)) = open.pop_front()
            {
                answers.push(self.answer::<R>(id, version, heard)?);
            }
            self.send(&frame)?;
            open.push_back((self.correlation_id, frame.len()));
        }
        for (id, _) in open {
            answers.push(self.answer::<R>(id, version, heard)?);
        }
        Ok(answers)
    }

    /// Reads the next answer, and notes the pause that it demands.
    fn answer<R: Api>(
        &mut self,
        id: i32,
        version: i16,
        heard: &dyn Fn(),
    ) -> Result<Answer<R::Answer>, ClientError> {
        let mut body = self.receive::<R>(id, version, heard)?;
        let len = body.len();
        let message = R::Answer::decode(&mut body, version).map_err(|error| malformed(&error))?;
        self.used = Instant::now();
        let throttle_ms = if version < R::THROTTLED_FROM { 0 } else { R::throttle_ms(&message) };
        let throttle = Duration::from_millis(u64::try_from(throttle_ms).unwrap_or(0));
        if !throttle.is_zero() {
            self.muted_until = Instant::now().checked_add(throttle);
        }
        Ok(Answer { message, len, throttle })
    }

    /// Sends a request in the newest version, without regard to throttling.
    fn exchange_known<R: Api>(&mut self, request: &R) -> Result<R::Answer, ClientError> {
        let exchanged = self.version_of(request).and_then(|version| {
            let mut body = self.exchange(request, version)?;
            R::Answer::decode(&mut body, version).map_err(|error| malformed(&error))
        });
        exchanged.map_err(|error| error.in_request(R::NAME, None))
    }

    fn version_of<R: Api>(&self, request: &R) -> Result<i16, ClientError> {
        let unknown = || ClientError::new(ErrorKind::Unsupported, "the broker doesn't know this request");
        let (oldest, newest) = self.versions.get(&R::KEY).copied().ok_or_else(unknown)?;
        let version = newest.min(R::NEWEST);
        if version >= oldest.max(request.oldest()) {
            return Ok(version);
        }
        let needed = request.oldest();
        let reason = format!("needs version {needed} to {}, the broker has {oldest} to {newest}", R::NEWEST);
        Err(ClientError::new(ErrorKind::Unsupported, reason))
    }

    fn learn_versions(&mut self) -> Result<(), ClientError> {
        let name = |error: ClientError| error.in_request(ApiVersionsRequest::NAME, None);
        let request = ApiVersionsRequest::default()
            .with_client_software_name(StrBytes::from_static_str("topicfs"))
            .with_client_software_version(StrBytes::from_static_str(env!("CARGO_PKG_VERSION")));
        let mut version = ApiVersionsRequest::NEWEST;
        let mut body = self.exchange(&request, version).map_err(name)?;
        // A broker that doesn't know the version answers in version 0, which begins with the error as well.
        if body.get(..2) == Some(&UNSUPPORTED_VERSION.to_be_bytes()) {
            version = 0;
            body = self.exchange(&ApiVersionsRequest::default(), version).map_err(name)?;
        }
        let answer =
            ApiVersionsResponse::decode(&mut body, version).map_err(|error| name(malformed(&error)))?;
        if let Some(code) = ErrorCode::of(answer.error_code) {
            return Err(name(ClientError::of_code(code)));
        }
        let versions = answer.api_keys.iter().map(|api| (api.api_key, (api.min_version, api.max_version)));
        self.versions = versions.collect();
        Ok(())
    }

    /// Sends a request and returns the answer without its header.
    fn exchange<R: Api>(&mut self, request: &R, version: i16) -> Result<Bytes, ClientError> {
        let frame = self.frame(request, version)?;
        self.send(&frame)?;
        self.receive::<R>(self.correlation_id, version, &|| ())
    }

    fn send(&mut self, frame: &[u8]) -> Result<(), ClientError> {
        let sent = self.stream.write_all(frame).and_then(|()| self.stream.flush());
        sent.map_err(|error| ClientError::of_io(&error))
    }

    /// Returns the next answer without its header. It must have the correlation id `expected`.
    fn receive<R: Api>(
        &mut self,
        expected: i32,
        version: i16,
        heard: &dyn Fn(),
    ) -> Result<Bytes, ClientError> {
        let mut answer = self.read_frame(heard)?;
        let header = ResponseHeader::decode(&mut answer, R::Answer::header_version(version))
            .map_err(|error| malformed(&error))?;
        if header.correlation_id != expected {
            let got = header.correlation_id;
            let reason = format!("the answer has correlation id {got} instead of {expected}");
            return Err(ClientError::new(ErrorKind::Other, reason));
        }
        Ok(answer)
    }

    /// Encodes a request with the next correlation id.
    fn frame<R: Api>(&mut self, request: &R, version: i16) -> Result<BytesMut, ClientError> {
        self.correlation_id = self.correlation_id.wrapping_add(1);
        let header = RequestHeader::default()
            .with_request_api_key(R::KEY)
            .with_request_api_version(version)
            .with_correlation_id(self.correlation_id)
            .with_client_id(Some(self.client_id.clone()));
        let mut frame = BytesMut::zeroed(4);
        let encoded = header
            .encode(&mut frame, R::header_version(version))
            .and_then(|()| request.encode(&mut frame, version));
        encoded.map_err(|error| ClientError::new(ErrorKind::Other, format!("can't be encoded: {error}")))?;
        let len = u32::try_from(frame.len().saturating_sub(4)).unwrap_or(u32::MAX);
        if let Some(start) = frame.first_chunk_mut() {
            *start = len.to_be_bytes();
        }
        Ok(frame)
    }

    fn read_frame(&mut self, heard: &dyn Fn()) -> Result<Bytes, ClientError> {
        let mut start = [0; 4];
        self.stream.read_exact(&mut start).map_err(|error| ClientError::of_io(&error))?;
        if start.starts_with(&TLS_ALERT) {
            let reason = "the listener expects TLS (security.protocol=SSL or SASL_SSL)";
            return Err(ClientError::new(ErrorKind::Authentication, reason));
        }
        let len = (&start[..]).get_u32();
        let len = usize::try_from(len).ok().filter(|len| *len <= MAX_FRAME).ok_or_else(|| {
            let reason =
                format!("this is no Kafka broker, or its answer has {len} bytes ({MAX_FRAME} at most)");
            ClientError::new(ErrorKind::Other, reason)
        })?;
        let mut frame = Vec::new();
        while frame.len() < len {
            if frame.len() == frame.capacity() {
                frame.reserve_exact((len - frame.len()).min(RESERVED.max(frame.len())));
            }
            match self.stream.read_more(&mut frame) {
                Ok(0) => return Err(ClientError::of_io(&std::io::ErrorKind::UnexpectedEof.into())),
                Ok(_) => heard(),
                Err(error) => return Err(ClientError::of_io(&error)),
            }
        }
        frame.truncate(len);
        Ok(frame.into())
    }
}

fn malformed(error: &impl std::fmt::Display) -> ClientError {
    ClientError::new(ErrorKind::Other, format!("the answer can't be decoded: {error}"))
}
