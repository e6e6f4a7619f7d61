//! The frames of a connection.
//!
//! A request and its answer are frames: a length of 4 bytes, a header, and the message. The answer's header
//! repeats the request's correlation id.

use std::io::{Read, Write};

use bytes::{Buf, Bytes, BytesMut};
use kafka_protocol::messages::{RequestHeader, ResponseHeader};
use kafka_protocol::protocol::{Decodable, Encodable, HeaderVersion, StrBytes};

use super::api::Api;
use super::buffers::{share_buffer, take_buffer};
use super::decode::decode;
use super::error::{ClientError, ErrorKind};
use crate::net::stream::Stream;

/// The largest answer that is accepted. An answer is larger than requested only if a single batch is.
const MAX_FRAME: usize = 256 * 1024 * 1024;

/// How much memory is reserved for an answer before any of it has arrived.
const RESERVED: usize = 1024 * 1024;

/// The first bytes of a TLS alert. A listener with TLS answers with one if it is spoken to without.
const TLS_ALERT: [u8; 2] = [0x15, 0x03];

#[derive(Debug)]
pub(super) struct Frames {
    pub(super) stream: Stream,
    client_id: StrBytes,
    correlation_id: i32,
}

/// A sent request. Its correlation id and version are needed to decode the answer.
#[derive(Debug, Clone, Copy)]
pub(super) struct Ticket {
    correlation_id: i32,
    pub(super) version: i16,
    /// The size of the request, in bytes.
    pub(super) len: usize,
}

impl Frames {
    pub(super) fn new(stream: Stream, client_id: &str) -> Self {
        Self { stream, client_id: StrBytes::from_string(client_id.to_owned()), correlation_id: 0 }
    }

    /// Sends a request and returns the answer without its header.
    pub(super) fn exchange<R: Api>(&mut self, request: &R, version: i16) -> Result<Bytes, ClientError> {
        let (frame, ticket) = self.encode(request, version)?;
        self.send(&frame)?;
        self.receive::<R>(ticket, &|| ())
    }

    /// Encodes a request with the next correlation id.
    pub(super) fn encode<R: Api>(
        &mut self,
        request: &R,
        version: i16,
    ) -> Result<(BytesMut, Ticket), ClientError> {
        self.correlation_id = self.correlation_id.wrapping_add(1);
        let header = RequestHeader::default()
            .with_request_api_key(R::KEY)
            .with_request_api_version(version)
            .with_correlation_id(self.correlation_id)
            .with_client_id(Some(self.client_id.clone()));
        // A buffer that grows would copy large batches again.
        let mut frame =
            BytesMut::with_capacity(request.compute_size(version).unwrap_or(0) + 64 + self.client_id.len());
        frame.resize(4, 0);
        let encoded = header
            .encode(&mut frame, R::header_version(version))
            .and_then(|()| request.encode(&mut frame, version));
        encoded.map_err(|error| ClientError::new(ErrorKind::Other, format!("can't be encoded: {error}")))?;
        let len = u32::try_from(frame.len().saturating_sub(4)).unwrap_or(u32::MAX);
        if let Some(start) = frame.first_chunk_mut() {
            *start = len.to_be_bytes();
        }
        let ticket = Ticket { correlation_id: self.correlation_id, version, len: frame.len() };
        Ok((frame, ticket))
    }

    pub(super) fn send(&mut self, frame: &[u8]) -> Result<(), ClientError> {
        let sent = self.stream.write_all(frame).and_then(|()| self.stream.flush());
        sent.map_err(|error| ClientError::of_io(&error))
    }

    /// Returns the next answer without its header. Calls `heard` whenever bytes of it arrive.
    pub(super) fn receive<R: Api>(&mut self, ticket: Ticket, heard: &dyn Fn()) -> Result<Bytes, ClientError> {
        let mut answer = self.read_frame(heard)?;
        let header: ResponseHeader = decoded(&mut answer, R::Answer::header_version(ticket.version))?;
        let (expected, got) = (ticket.correlation_id, header.correlation_id);
        if got != expected {
            let reason = format!("the answer has correlation id {got} instead of {expected}");
            return Err(ClientError::new(ErrorKind::Other, reason));
        }
        Ok(answer)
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
                format!("this is not a Kafka broker, or its answer is too large ({len} bytes; the limit is {MAX_FRAME}). Check the host and the port");
            ClientError::new(ErrorKind::Other, reason)
        })?;
        let (mut frame, mut received) = (take_buffer(len), 0);
        while received < len {
            if received == frame.len() {
                frame.resize(len.min(received + RESERVED.max(received)), 0);
            }
            let end = frame.len().min(len);
            match self.stream.read(&mut frame[received..end]) {
                Ok(0) => return Err(ClientError::of_io(&std::io::ErrorKind::UnexpectedEof.into())),
                Ok(read) => received += read,
                Err(error) => return Err(ClientError::of_io(&error)),
            }
            heard();
        }
        Ok(share_buffer(frame, len))
    }
}

/// Decodes a header or a message, and removes it from `bytes`.
pub(super) fn decoded<T: Decodable>(bytes: &mut Bytes, version: i16) -> Result<T, ClientError> {
    decode(bytes, version).map_err(|reason| {
        ClientError::new(ErrorKind::Other, format!("the answer can't be decoded: {reason}"))
    })
}
