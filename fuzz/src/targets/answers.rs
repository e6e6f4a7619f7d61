//! The answers of brokers. An input is a byte that chooses the message, one that chooses its version, and the message.

// The client's decoder is private, so its file is compiled here too.
#[path = "../../../src/client/decode.rs"]
mod decode;

use std::fmt::Debug;

use bytes::{Buf, BufMut, Bytes, TryGetError};
use kafka_protocol::messages::*;
use kafka_protocol::protocol::buf::ByteBuf;
use kafka_protocol::protocol::{Decodable, Message};

use crate::memory;

/// Room for a few nested arrays of the greatest length that a short answer may claim.
const MEMORY: usize = 8 << 20;

/// The check of a message, and the function that makes its seeds.
type Kind = (fn(u8, &[u8]), fn() -> Vec<Vec<u8>>);

const fn kind<T: Decodable + Message + PartialEq + Debug>() -> Kind {
    (check_message::<T>, seeds_of::<T>)
}

/// Everything that the client decodes.
const KINDS: [Kind; 21] = [
    kind::<ResponseHeader>(),
    kind::<ApiVersionsResponse>(),
    kind::<ConsumerGroupDescribeResponse>(),
    kind::<CreateTopicsResponse>(),
    kind::<DescribeConfigsResponse>(),
    kind::<DescribeGroupsResponse>(),
    kind::<DescribeLogDirsResponse>(),
    kind::<DescribeProducersResponse>(),
    kind::<DescribeTransactionsResponse>(),
    kind::<FetchResponse>(),
    kind::<InitProducerIdResponse>(),
    kind::<ListGroupsResponse>(),
    kind::<ListOffsetsResponse>(),
    kind::<ListTransactionsResponse>(),
    kind::<MetadataResponse>(),
    kind::<OffsetFetchResponse>(),
    kind::<OffsetForLeaderEpochResponse>(),
    kind::<ProduceResponse>(),
    kind::<SaslAuthenticateResponse>(),
    kind::<SaslHandshakeResponse>(),
    kind::<ShareGroupDescribeResponse>(),
];

/// Checks that an answer takes little memory, and that an accepted one is what the library alone makes of it.
pub fn check(data: &[u8]) {
    if let [kind, version, message @ ..] = data {
        KINDS[usize::from(*kind) % KINDS.len()].0(*version, message);
    }
}

/// Returns a valid input for each message and version.
pub fn seeds() -> Vec<Vec<u8>> {
    let of_kind =
        |(number, kind): (u8, &Kind)| kind.1().into_iter().map(move |seed| [vec![number], seed].concat());
    (0..).zip(&KINDS).flat_map(of_kind).collect()
}

fn check_message<T: Decodable + Message + PartialEq + Debug>(version: u8, message: &[u8]) {
    let version = i16::from(version) % (T::VERSIONS.max + 1);
    let mut bytes = Bytes::copy_from_slice(message);
    let Ok(decoded) = memory::bounded(MEMORY, || decode::decode::<T>(&mut bytes, version)) else { return };
    // No broker writes true as a byte from 128 on, or has a tag above the decoder's limit. The decoder changes both.
    if !message.is_ascii() && ["true", "8192: b"].iter().any(|sign| format!("{decoded:?}").contains(sign)) {
        return;
    }
    let mut rest = message;
    assert_eq!(T::decode(&mut rest, version).expect("the library accepts it too"), decoded);
    assert_eq!(rest, bytes);
}

fn seeds_of<T: Decodable + Message + PartialEq + Debug>() -> Vec<Vec<u8>> {
    let seed = |version: i16| {
        let mut invented = Invented(Vec::new());
        let expected = T::decode(&mut invented, version).expect("the invented message is valid");
        assert_eq!(decode::decode(&mut Bytes::from(invented.0.clone()), version), Ok(expected));
        [vec![version as u8], invented.0].concat()
    };
    (T::VERSIONS.min..=T::VERSIONS.max).map(seed).collect()
}

/// Invents the bytes that a decoder reads, and keeps them. Every array and string gets one element.
struct Invented(Vec<u8>);

impl Buf for Invented {
    fn remaining(&self) -> usize {
        usize::MAX
    }

    fn chunk(&self) -> &[u8] {
        &[0; 16]
    }

    fn advance(&mut self, count: usize) {
        self.0.put_bytes(0, count);
    }

    /// Variable-length numbers count elements from 1 on.
    fn try_get_u8(&mut self) -> Result<u8, TryGetError> {
        self.0.put_u8(2);
        Ok(2)
    }

    fn try_get_i16(&mut self) -> Result<i16, TryGetError> {
        self.0.put_i16(1);
        Ok(1)
    }

    fn try_get_i32(&mut self) -> Result<i32, TryGetError> {
        self.0.put_i32(1);
        Ok(1)
    }
}

impl ByteBuf for Invented {
    fn peek_bytes(&mut self, range: std::ops::Range<usize>) -> Bytes {
        vec![0; range.len()].into()
    }

    fn get_bytes(&mut self, size: usize) -> Bytes {
        self.advance(size);
        vec![0; size].into()
    }
}
