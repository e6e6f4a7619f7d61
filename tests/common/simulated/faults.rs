//! Passing faults of brokers and of the network. None of them changes a log.

use kafka_protocol::error::ResponseError;
use kafka_protocol::messages::ApiKey;

use crate::common::model::Numbers;

/// The errors that Java's consumer retries in answers to any request for a partition.
const RETRIED: [ResponseError; 4] = [
    ResponseError::NotLeaderOrFollower,
    ResponseError::FencedLeaderEpoch,
    ResponseError::UnknownLeaderEpoch,
    ResponseError::KafkaStorageError,
];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fault {
    /// A quota mutes the connection for so many milliseconds. A throttled fetch has no partitions.
    Throttle(ApiKey, u16),
    /// A busy broker answers after so many milliseconds.
    Delay(ApiKey, u16),
    /// One partition of an answer has this error.
    Error(ApiKey, ResponseError),
    /// The connection ends in the middle of an answer.
    CutConnection(ApiKey),
    /// A fetch returns no batches, although there are some.
    EmptyAnswer,
    Damage(Damage),
    RefusedSession,
    EvictedSession,
    /// `Metadata` names the leaders from before the last elections.
    OldMetadata,
    /// `Metadata` names no leader for one partition.
    NoLeader,
}

/// The part of a batch in which a bit flips on the way to the client.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Damage {
    UnderChecksum,
    Length,
    /// Only in logs without gaps. In others, a client can't tell it from compaction.
    BaseOffset,
}

impl Fault {
    pub fn random(numbers: &mut Numbers) -> Self {
        let apis = [ApiKey::Fetch, ApiKey::Fetch, ApiKey::ListOffsets, ApiKey::OffsetForLeaderEpoch];
        let api = apis[numbers.below(apis.len())];
        match numbers.below(14) {
            0 => Self::Throttle(api, 1 + numbers.below(80) as u16),
            1..=3 => Self::Error(api, retried_error(api, numbers)),
            4 => Self::CutConnection(api),
            5 => Self::CutConnection([ApiKey::Metadata, ApiKey::ApiVersions][numbers.below(2)]),
            6 | 7 => Self::EmptyAnswer,
            8 => Self::Damage(Damage::UnderChecksum),
            9 => Self::Damage(Damage::Length),
            10 => Self::Damage(Damage::BaseOffset),
            11 => [Self::RefusedSession, Self::EvictedSession][numbers.below(2)],
            12 => Self::OldMetadata,
            _ => Self::NoLeader,
        }
    }
}

fn retried_error(api: ApiKey, numbers: &mut Numbers) -> ResponseError {
    use ResponseError::{LeaderNotAvailable, OffsetNotAvailable, RequestTimedOut, UnknownServerError};
    let own: &[_] = match api {
        ApiKey::Fetch => &[OffsetNotAvailable, UnknownServerError],
        ApiKey::ListOffsets => &[OffsetNotAvailable, LeaderNotAvailable, RequestTimedOut],
        _ => &[LeaderNotAvailable],
    };
    let errors = [&RETRIED, own].concat();
    errors[numbers.below(errors.len())]
}

impl Damage {
    /// Flips one bit of a batch. `index` is the batch's place among those of its partition in the answer.
    pub(super) fn apply(self, batch: &mut [u8], index: usize, numbers: &mut Numbers) {
        let positions = match self {
            Self::UnderChecksum => 17..batch.len(),
            Self::Length => 8..12,
            // The first batch may begin before the requested offset, so a small shift of it would look right.
            Self::BaseOffset if index == 0 => 0..5,
            Self::BaseOffset => [0..8, 7..8][numbers.below(2)].clone(),
        };
        batch[positions.start + numbers.below(positions.len())] ^= 1 << numbers.below(8);
    }
}
