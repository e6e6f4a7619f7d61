//! Errors of requests to a cluster.

use std::fmt;
use std::io;
use std::time::Duration;

use kafka_protocol::error::ResponseError;

use crate::net::retry::{self, Failure};
use crate::net::tls;

/// The error code of an answer, displayed by Kafka's name: `OFFSET_OUT_OF_RANGE`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct ErrorCode(pub i16);

impl ErrorCode {
    pub(super) const UNKNOWN_TOPIC_OR_PARTITION: Self = Self(3);
    pub(super) const LEADER_NOT_AVAILABLE: Self = Self(5);
    #[cfg(feature = "internals")]
    pub(super) const NOT_LEADER_OR_FOLLOWER: Self = Self(6);
    pub(super) const BROKER_NOT_AVAILABLE: Self = Self(8);
    pub(super) const NOT_ENOUGH_REPLICAS: Self = Self(19);
    pub(super) const ILLEGAL_SASL_STATE: Self = Self(34);
    pub(crate) const GROUP_ID_NOT_FOUND: Self = Self(69);
    /// The client uses this code for a broker of another cluster.
    pub(crate) const INCONSISTENT_CLUSTER_ID: Self = Self(104);

    /// Returns `None` for 0, which means success.
    pub(super) const fn of(code: i16) -> Option<Self> {
        if code == 0 { None } else { Some(Self(code)) }
    }

    fn known(self) -> ResponseError {
        ResponseError::try_from_code(self.0).unwrap_or(ResponseError::Unknown(self.0))
    }

    fn is_passing(self) -> bool {
        matches!(
            self.known(),
            ResponseError::UnknownTopicOrPartition
                | ResponseError::LeaderNotAvailable
                | ResponseError::NotLeaderOrFollower
                | ResponseError::BrokerNotAvailable
                | ResponseError::ReplicaNotAvailable
                | ResponseError::NetworkException
                | ResponseError::CoordinatorLoadInProgress
                | ResponseError::CoordinatorNotAvailable
                | ResponseError::NotCoordinator
                | ResponseError::NotController
                | ResponseError::KafkaStorageError
                | ResponseError::FencedLeaderEpoch
                | ResponseError::UnknownLeaderEpoch
                | ResponseError::OffsetNotAvailable
                | ResponseError::UnknownTopicId
                | ResponseError::InconsistentTopicId
                | ResponseError::RequestTimedOut
                | ResponseError::NotEnoughReplicas
                | ResponseError::NotEnoughReplicasAfterAppend
                | ResponseError::ListenerNotFound
                | ResponseError::FetchSessionIdNotFound
                | ResponseError::InvalidFetchSessionEpoch
                | ResponseError::FetchSessionTopicIdError
                | ResponseError::UnstableOffsetCommit
                | ResponseError::ThrottlingQuotaExceeded
        )
    }

    /// Whether Java's consumer repeats this request after the error, although other requests fail with it.
    fn is_passing_in(self, api: &str) -> bool {
        self.known() == ResponseError::UnknownServerError
            && matches!(api, "Fetch" | "ListOffsets" | "OffsetForLeaderEpoch")
    }

    fn kind(self) -> ErrorKind {
        match self.known() {
            ResponseError::OffsetOutOfRange
            | ResponseError::UnknownTopicOrPartition
            | ResponseError::UnknownTopicId => ErrorKind::Gone,
            ResponseError::TopicAuthorizationFailed
            | ResponseError::GroupAuthorizationFailed
            | ResponseError::ClusterAuthorizationFailed
            | ResponseError::TransactionalIdAuthorizationFailed => ErrorKind::NotAuthorized,
            ResponseError::RequestTimedOut => ErrorKind::TimedOut,
            ResponseError::SaslAuthenticationFailed
            | ResponseError::UnsupportedSaslMechanism
            | ResponseError::IllegalSaslState => ErrorKind::Authentication,
            ResponseError::UnsupportedVersion => ErrorKind::Unsupported,
            _ => ErrorKind::Other,
        }
    }
}

impl fmt::Display for ErrorCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let ResponseError::Unknown(code) = self.known() {
            return write!(f, "error {code}");
        }
        // The library has the names in Java's spelling of classes: `OffsetOutOfRange`.
        for (index, letter) in format!("{:?}", self.known()).chars().enumerate() {
            if letter.is_ascii_uppercase() && index > 0 {
                f.write_str("_")?;
            }
            write!(f, "{}", letter.to_ascii_uppercase())?;
        }
        Ok(())
    }
}

/// What callers have to tell apart.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum ErrorKind {
    /// The topic, the partition or the offset doesn't exist, or no longer.
    Gone,
    /// The user has no permission for the topic, the group or the cluster.
    NotAuthorized,
    /// There was no complete answer within the time limit.
    TimedOut,
    /// No connection could be made, or it was lost.
    Unreachable,
    /// The broker refuses the credentials, or its certificate isn't trusted.
    Authentication,
    /// The broker is too old or too new for the request.
    Unsupported,
    /// Anything else.
    Other,
}

/// A request to a cluster failed. The message names the broker and the request; it never contains a secret.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClientError {
    kind: ErrorKind,
    code: Option<ErrorCode>,
    /// `host:port`.
    broker: Option<Box<str>>,
    /// The name of the API, and what was asked about: `Fetch of orders-0`.
    request: Option<Box<str>>,
    reason: Box<str>,
    /// Whether the same request may succeed with new metadata or a moment later.
    is_passing: bool,
    /// Whether a broker may have carried out the request all the same.
    is_in_doubt: bool,
    /// Whether the time ran out without any answer, and the reason has no advice yet.
    is_unanswered: bool,
}

impl ClientError {
    pub(super) fn new(kind: ErrorKind, reason: impl Into<String>) -> Self {
        let is_passing = matches!(kind, ErrorKind::Unreachable | ErrorKind::TimedOut);
        let reason = reason.into().into();
        Self {
            kind,
            code: None,
            broker: None,
            request: None,
            reason,
            is_passing,
            is_in_doubt: false,
            is_unanswered: false,
        }
    }

    /// Creates the error of a wait that has ended without any answer.
    pub(super) fn unanswered(reason: &str) -> Self {
        Self { is_unanswered: true, ..Self::new(ErrorKind::TimedOut, reason) }
    }

    pub(super) fn of_code(code: ErrorCode) -> Self {
        let is_passing = code.is_passing();
        Self { code: Some(code), is_passing, ..Self::new(code.kind(), code.to_string()) }
    }

    /// Marks an error that stays the same however often the request is repeated.
    pub(super) const fn lasting(mut self) -> Self {
        self.is_passing = false;
        self
    }

    /// Marks an error after which a broker may have carried out the request all the same.
    pub(super) const fn in_doubt(mut self) -> Self {
        self.is_in_doubt = true;
        self
    }

    /// Whether a broker may have carried out the request all the same.
    pub(crate) const fn is_in_doubt(&self) -> bool {
        self.is_in_doubt
    }

    /// Adds an explanation to the name of the code.
    pub(crate) fn because(mut self, explanation: &str) -> Self {
        if !explanation.is_empty() {
            self.reason = format!("{}: {explanation}", self.reason).into();
        }
        self
    }

    /// Describes a failure to get credentials. One that passes reaches the caller only when the time is over.
    pub(super) fn of_issuer(issuer: &str, failure: &Failure<String>) -> Self {
        let kind = if failure.is_passing() { ErrorKind::TimedOut } else { ErrorKind::Authentication };
        Self {
            is_unanswered: failure.is_unanswered,
            ..Self::new(kind, format!("{issuer}: {}", failure.error))
        }
    }

    pub(super) fn of_io(error: &io::Error) -> Self {
        if let Some(explanation) = tls::explain(error) {
            return Self::new(ErrorKind::Authentication, format!("TLS: {explanation}"));
        }
        match error.kind() {
            io::ErrorKind::TimedOut | io::ErrorKind::WouldBlock => {
                Self::unanswered("there was no answer in time")
            }
            io::ErrorKind::UnexpectedEof => {
                Self::new(ErrorKind::Unreachable, "the broker closed the connection")
            }
            _ => Self::new(ErrorKind::Unreachable, error.to_string()),
        }
    }

    /// Adds the broker's address, unless the error has one.
    pub(super) fn at_broker(mut self, address: &str) -> Self {
        self.broker.get_or_insert_with(|| address.into());
        self
    }

    /// Adds the name of the request and its subject, unless the error has them. The request decides whether some
    /// codes pass.
    pub(super) fn in_request(mut self, api: &str, subject: Option<&dyn fmt::Display>) -> Self {
        self.is_passing |= self.code.is_some_and(|code| code.is_passing_in(api));
        self.request.get_or_insert_with(|| match subject {
            Some(subject) => format!("{api} of {subject}").into(),
            None => api.into(),
        });
        self
    }

    /// Adds a sentence that says what may help.
    pub(crate) fn with_advice(mut self, advice: &str) -> Self {
        self.reason = format!("{}. {advice}", self.reason).into();
        self.is_unanswered = false;
        self
    }

    /// Names the time limit and its option, if waiting longer may help.
    pub(super) fn with_timeout_advice(mut self, timeout: Duration) -> Self {
        if std::mem::take(&mut self.is_unanswered) {
            self.reason = retry::timeout_advice(&self.reason, timeout).into();
        }
        self
    }

    /// Whether a longer time limit may help. Other errors have a cause that waiting doesn't cure, or have advice already.
    pub(crate) const fn is_unanswered(&self) -> bool {
        self.is_unanswered
    }

    /// The message without the broker and the request.
    pub(crate) fn reason(&self) -> &str {
        &self.reason
    }

    /// What to do about the error.
    pub const fn kind(&self) -> ErrorKind {
        self.kind
    }

    /// Kafka's error code, if the error comes from an answer.
    pub const fn code(&self) -> Option<ErrorCode> {
        self.code
    }

    /// The address of the broker that was asked, as `host:port`.
    pub fn broker(&self) -> Option<&str> {
        self.broker.as_deref()
    }

    /// Whether the same request may succeed with new metadata or a moment later.
    pub const fn is_passing(&self) -> bool {
        self.is_passing
    }
}

impl fmt::Display for ClientError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(broker) = &self.broker {
            write!(f, "broker {broker}: ")?;
        }
        if let Some(request) = &self.request {
            write!(f, "{request}: ")?;
        }
        f.write_str(&self.reason)
    }
}

impl std::error::Error for ClientError {}

/// Turns the error code of an answer into a result.
pub(super) fn check(code: i16) -> Result<(), ClientError> {
    ErrorCode::of(code).map_or(Ok(()), |code| Err(ClientError::of_code(code)))
}

/// Like [`check`], for answers that explain their error.
pub(super) fn check_explained(code: i16, explanation: Option<&str>) -> Result<(), ClientError> {
    check(code).map_err(|error| error.because(explanation.unwrap_or_default()))
}

pub(super) fn unanswered() -> ClientError {
    ClientError::new(ErrorKind::Other, "the answer is empty")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn codes_have_kafkas_names() {
        for (code, name) in [(1, "OFFSET_OUT_OF_RANGE"), (-1, "UNKNOWN_SERVER_ERROR"), (9999, "error 9999")] {
            assert_eq!(ErrorCode(code).to_string(), name);
        }
    }

    #[test]
    fn the_request_decides_whether_an_unknown_error_passes() {
        let passes = |code, api| ClientError::of_code(ErrorCode(code)).in_request(api, None).is_passing();
        assert!(passes(-1, "Fetch") && passes(-1, "ListOffsets") && passes(7, "ListOffsets"));
        assert!(!passes(-1, "Produce") && !passes(29, "Fetch") && !passes(1, "Fetch"));
    }

    #[test]
    fn messages_name_broker_and_request() {
        let error = ClientError::of_code(ErrorCode(29)).in_request("Fetch", Some(&"orders-0"));
        let error = error.at_broker("kafka:9092").at_broker("other:9092");
        assert_eq!(error.to_string(), "broker kafka:9092: Fetch of orders-0: TOPIC_AUTHORIZATION_FAILED");
        assert_eq!((error.kind(), error.code()), (ErrorKind::NotAuthorized, Some(ErrorCode(29))));
    }
}
