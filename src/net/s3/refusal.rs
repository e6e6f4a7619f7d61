//! Explains an answer that is no success. The server's own text is never shown, since it may quote a token.

use std::io::{self, ErrorKind, Read};
use std::time::Duration;

use serde::Deserialize;
use ureq::Body;
use ureq::http::{Method, Response, StatusCode};

use crate::net::aws::Credentials;
use crate::net::http;

const MAX_ERROR_BYTES: u64 = 64 * 1024;
const COLD: &str = "InvalidObjectState";

#[derive(Debug, thiserror::Error)]
#[error(
    "the object is in cold storage: restore it first, as with `aws s3api restore-object` (HTTP 403 {COLD})"
)]
pub(crate) struct InColdStorage;

/// The purpose of a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Action {
    List,
    Read,
    Create,
    Delete,
}

impl Action {
    pub(super) const fn method(self) -> Method {
        match self {
            Self::List | Self::Read => Method::GET,
            Self::Create => Method::PUT,
            Self::Delete => Method::DELETE,
        }
    }
}

/// An answer that is no success.
#[derive(Debug)]
pub(super) struct Refusal {
    status: StatusCode,
    /// Such as `AccessDenied`; empty if the answer has none.
    code: String,
    /// The bucket's region, if the request was refused for another one.
    pub(super) region: Option<String>,
    /// Whether the missing right is the one for the object's key in KMS. The code is the usual one then.
    is_about_kms: bool,
    /// See [`http::retry_after`].
    pub(super) retry_after: Option<Duration>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct Document {
    code: String,
    message: String,
    region: Option<String>,
}

impl Refusal {
    pub(super) fn of(answer: Response<Body>) -> Self {
        let retry_after = http::retry_after(&answer);
        let (head, body) = answer.into_parts();
        let mut bytes = Vec::new();
        // Without the document, the status still tells much.
        let _ = body.into_reader().take(MAX_ERROR_BYTES).read_to_end(&mut bytes);
        let document: Document = quick_xml::de::from_reader(&bytes[..]).unwrap_or_default();
        let is_word =
            |text: &str| text.len() <= 64 && text.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'-');
        let in_header = head.headers.get("x-amz-bucket-region").and_then(|value| value.to_str().ok());
        let region =
            in_header.map(str::to_owned).or(document.region).filter(|name| !name.is_empty() && is_word(name));
        let is_misplaced = head.status.is_redirection() || head.status == StatusCode::BAD_REQUEST;
        let has_passing_code =
            ["RequestTimeout", "ConditionalRequestConflict"].contains(&document.code.as_str());
        Self {
            retry_after: retry_after.or(has_passing_code.then_some(Duration::ZERO)),
            status: head.status,
            code: Some(document.code).filter(|code| is_word(code)).unwrap_or_default(),
            region: region.filter(|_| is_misplaced),
            is_about_kms: document.message.contains("kms:Decrypt"),
        }
    }

    /// Whether other credentials may help.
    pub(super) fn is_about_credentials(&self) -> bool {
        self.status == StatusCode::FORBIDDEN && self.code != COLD || self.code.contains("Token")
    }

    /// `credentials` is `None` for an anonymous request.
    pub(super) fn explain(&self, action: Action, credentials: Option<&Credentials>) -> io::Error {
        use ErrorKind::{Other, PermissionDenied};
        let (kind, cause) = match (self.code.as_str(), self.status.as_u16(), action) {
            ("NoSuchBucket", ..) => (Other, "there is no such bucket"),
            (_, 404 | 412 | 416, Action::Read) => return replaced(),
            (_, 412, Action::Create) => (ErrorKind::AlreadyExists, "the object exists"),
            (_, 404, Action::Delete) => (ErrorKind::NotFound, "there is no such object"),
            (_, 501, Action::Create) | ("NotImplemented", _, Action::Create) => {
                (ErrorKind::Unsupported, "the server doesn't support this encryption or conditional writes")
            }
            (_, 507, _) => (ErrorKind::StorageFull, "the server has no space left"),
            (code, ..) if code.ends_with("QuotaExceeded") => {
                (ErrorKind::QuotaExceeded, "the bucket has reached its quota")
            }
            ("ExpiredToken" | "TokenRefreshRequired", ..) => {
                (PermissionDenied, "the credentials have expired: log in again, as with `aws sso login`")
            }
            ("InvalidToken" | "InvalidTokenId", ..) => {
                (PermissionDenied, "the session token is wrong or has expired")
            }
            ("InvalidAccessKeyId", ..) => {
                (PermissionDenied, "the access key is unknown to this server, or has expired")
            }
            ("SignatureDoesNotMatch", ..) => {
                (PermissionDenied, "the secret key doesn't match the access key")
            }
            ("RequestTimeTooSkewed", ..) => (Other, "the clock of this machine is too far from the server's"),
            (COLD, ..) => return io::Error::other(InColdStorage),
            _ if self.is_about_kms => {
                (PermissionDenied, "the user lacks the permission kms:Decrypt for the object's key")
            }
            (_, 401 | 403, _) if credentials.is_none() => {
                (PermissionDenied, "the bucket allows no anonymous access")
            }
            (_, 401 | 403, Action::List) => (
                PermissionDenied,
                "the user lacks the permission s3:ListBucket for this prefix, or the bucket needs -o s3.requester_pays",
            ),
            (_, 401 | 403, Action::Read) => (PermissionDenied, "the user lacks the permission s3:GetObject"),
            (_, 401 | 403, Action::Create) => (
                PermissionDenied,
                "the user lacks the permission s3:PutObject, or the bucket demands another encryption",
            ),
            (_, 401 | 403, Action::Delete) => {
                (PermissionDenied, "the user lacks the permission s3:DeleteObject")
            }
            (_, 300..=399, _) => {
                (Other, "the server redirects to another one: check s3.region and s3.endpoint")
            }
            _ if self.retry_after > Some(Duration::ZERO) => (Other, "the server throttles requests"),
            _ => (Other, "the server has refused the request"),
        };
        let separator = if self.code.is_empty() { "" } else { " " };
        io::Error::new(kind, format!("{cause} (HTTP {}{separator}{})", self.status.as_u16(), self.code))
    }
}

/// The bytes of an object or an archive have changed since they were listed.
#[derive(Debug, Clone, Copy, thiserror::Error)]
#[error("{0}")]
pub(crate) struct Replaced(pub(crate) &'static str);

impl Replaced {
    /// Returns the cause of an error that was made from one.
    pub(crate) fn cause_of(error: &io::Error) -> Option<Self> {
        error.get_ref()?.downcast_ref().copied()
    }
}

pub(super) fn replaced() -> io::Error {
    io::Error::other(Replaced("the object was replaced or deleted since it was listed"))
}
