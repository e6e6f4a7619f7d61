//! One HTTP request: the POST to an identity provider.
//!
//! The request uses [`Stream`], so it ends at the same deadline as the request to the broker. Redirects and proxies
//! are not supported.

use std::fmt;
use std::io::{Read, Write};
use std::sync::Arc;
use std::time::Instant;

use httparse::Status;
use rustls::ClientConfig;

use super::error::{ClientError, ErrorKind};
use super::security::Secret;
use super::stream::Stream;

/// The largest answer. Tokens have a few kilobytes.
const MAX_ANSWER_BYTES: usize = 1024 * 1024;
const MAX_HEADERS: usize = 100;

/// An `http` or `https` URL.
pub(super) struct Endpoint {
    /// `host` or `host:port`, as in the URL.
    authority: String,
    /// The path and the query.
    target: String,
    tls: Option<Arc<ClientConfig>>,
}

impl Endpoint {
    /// Parses a URL without its scheme. `None` if it has no host, or has credentials or blanks.
    pub(super) fn new(rest: &str, tls: Option<Arc<ClientConfig>>) -> Option<Self> {
        let (authority, path) = rest.split_at(rest.find(['/', '?']).unwrap_or(rest.len()));
        let is_sound =
            !authority.is_empty() && !rest.contains('@') && rest.bytes().all(|byte| byte.is_ascii_graphic());
        let target = format!("/{}", path.strip_prefix('/').unwrap_or(path));
        is_sound.then(|| Self { authority: authority.to_owned(), target, tls })
    }

    /// Sends a form. Returns the status and the body of the answer.
    pub(super) fn post(
        &self,
        authorization: &Secret,
        form: &str,
        deadline: Instant,
    ) -> Result<(u16, Vec<u8>), ClientError> {
        let Self { authority, target, tls } = self;
        let has_port = authority.contains(':') && !authority.ends_with(']');
        let port = if tls.is_some() { ":443" } else { ":80" };
        let address = format!("{authority}{}", if has_port { "" } else { port });
        let mut stream = Stream::connect(&address, tls.as_ref(), deadline)?;
        let request = format!(
            "POST {target} HTTP/1.1\r\nHost: {authority}\r\nUser-Agent: topicfs\r\nAuthorization: {}\r\n\
             Accept: application/json\r\nContent-Type: application/x-www-form-urlencoded\r\n\
             Content-Length: {}\r\nConnection: close\r\n\r\n{form}",
            authorization.reveal(),
            form.len()
        );
        let sent = stream.write_all(request.as_bytes()).and_then(|()| stream.flush());
        sent.map_err(|error| ClientError::of_io(&error))?;
        let (mut bytes, mut len) = (vec![0; MAX_ANSWER_BYTES], 0);
        while len < MAX_ANSWER_BYTES {
            let read = stream.read(&mut bytes[len..]).map_err(|error| ClientError::of_io(&error))?;
            len += read;
            match parse(&bytes[..len])? {
                Some(Answer { status, body, is_whole: true }) => return Ok((status, body)),
                // An answer without a length ends with the connection.
                Some(Answer { status, body, .. }) if read == 0 => return Ok((status, body)),
                None if read == 0 => {
                    return Err(ClientError::new(ErrorKind::Unreachable, "the answer is cut off"));
                }
                _ => {}
            }
        }
        Err(ClientError::new(ErrorKind::Other, "the answer is larger than 1 MiB"))
    }
}

/// Leaves out the query and other parameters, which may contain a key.
impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let scheme = if self.tls.is_some() { "https" } else { "http" };
        write!(
            f,
            "{scheme}://{}{}",
            self.authority,
            self.target.split(['?', '#', ';']).next().unwrap_or_default()
        )
    }
}

impl fmt::Debug for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

struct Answer {
    status: u16,
    body: Vec<u8>,
    /// False if the headers don't say where the body ends.
    is_whole: bool,
}

/// Returns `None` while bytes are known to be missing.
fn parse(bytes: &[u8]) -> Result<Option<Answer>, ClientError> {
    let mut headers = [httparse::EMPTY_HEADER; MAX_HEADERS];
    let mut head = httparse::Response::new(&mut headers);
    let Status::Complete(head_len) = head.parse(bytes).map_err(malformed)? else { return Ok(None) };
    let header = |name: &str| {
        let found = head.headers.iter().find(|header| header.name.eq_ignore_ascii_case(name))?;
        std::str::from_utf8(found.value).ok()
    };
    let rest = bytes.get(head_len..).unwrap_or_default();
    let (body, is_whole) = match (header("Transfer-Encoding"), header("Content-Length")) {
        (Some(_), _) => (joined_chunks(rest)?, true),
        (None, Some(len)) => (rest.get(..len.parse().map_err(malformed)?).map(<[u8]>::to_vec), true),
        (None, None) => (Some(rest.to_vec()), false),
    };
    Ok(body.map(|body| Answer { status: head.code.unwrap_or(0), body, is_whole }))
}

/// Returns `None` until the last chunk has arrived.
fn joined_chunks(mut bytes: &[u8]) -> Result<Option<Vec<u8>>, ClientError> {
    let mut body = Vec::new();
    while let Status::Complete((start, len)) = httparse::parse_chunk_size(bytes).map_err(malformed)? {
        if len == 0 {
            return Ok(Some(body));
        }
        let split = bytes.get(start..).and_then(|rest| rest.split_at_checked(usize::try_from(len).ok()?));
        let Some((chunk, rest)) = split else { break };
        body.extend_from_slice(chunk);
        bytes = rest.get("\r\n".len()..).unwrap_or_default();
    }
    Ok(None)
}

/// Drops the parser's error, since the answer may contain a token.
fn malformed<E>(_: E) -> ClientError {
    ClientError::new(ErrorKind::Other, "the answer is not HTTP")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_answer_is_whole_only_with_all_of_its_body() {
        for (text, unread) in [
            ("HTTP/1.1 200 OK\r\ncontent-length: 12\r\n\r\nhello, world", 0),
            (
                "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2;a=b\r\nhe\r\nA\r\nllo, world\r\n0\r\n\r\n",
                2,
            ),
        ] {
            for len in 0..text.len() - unread {
                assert!(parse(&text.as_bytes()[..len]).unwrap().is_none(), "{:?}", &text[..len]);
            }
            let answer = parse(text.as_bytes()).unwrap().unwrap();
            assert_eq!((answer.status, &answer.body[..], answer.is_whole), (200, &b"hello, world"[..], true));
        }
        assert!(!parse(b"HTTP/1.0 200 OK\r\n\r\nhello").unwrap().unwrap().is_whole);
        assert!(parse(b"SSH-2.0\r\n").is_err());
    }
}
