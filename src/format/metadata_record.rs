//! The records of `__cluster_metadata` (KIP-500, KIP-746) that describe topics and configs.
//!
//! A value begins with three unsigned varints: the frame version, the type, and the type's version. A struct
//! in Kafka's flexible wire format follows. The types read here only have version 0. Tagged fields and fields
//! of later versions are ignored. The early-access KRaft of Kafka 2.8 had frame version 0, strings with an
//! i16 length, and no tagged fields.
//!
//! | type | record | fields |
//! |---|---|---|
//! | 2 | Topic | name, uuid |
//! | 4 | Config | i8 type of the resource, its name, the config's name, nullable value |
//! | 9 | RemoveTopic | uuid |
//! | 23, 24, 25 | BeginTransaction, EndTransaction, AbortTransaction (KIP-868) | |

use crate::format::cursor::Cursor;
use crate::format::error::RecordFault;
use crate::format::uuid::Uuid;

/// A parsed metadata record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MetadataRecord<'a> {
    /// A topic was created.
    Topic {
        /// The topic's name.
        name: &'a str,
        /// The topic's id.
        id: Uuid,
    },
    /// A topic was deleted, together with its configs.
    RemoveTopic {
        /// The topic's id.
        id: Uuid,
    },
    /// A config was set or removed.
    Config {
        /// The topic or broker that the config belongs to.
        resource: Resource<'a>,
        /// The config's name, such as `segment.bytes`.
        name: &'a str,
        /// The new value. `None` if the config was removed.
        value: Option<&'a str>,
    },
    /// The following records only take effect with the end of the transaction (KIP-868).
    BeginTransaction,
    /// The records since the beginning of the transaction take effect.
    EndTransaction,
    /// The records since the beginning of the transaction are void.
    AbortTransaction,
    /// A record of another type, which is given by its number.
    Other(u32),
}

/// The owner of a config.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Resource<'a> {
    /// A topic, by its name.
    Topic(&'a str),
    /// A broker, by its id. The name is empty for the default of all brokers.
    Broker(&'a str),
    /// A client, a group, or a type of a later release, by the number of the type.
    Other(i8),
}

/// The reason why a metadata record can't be read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum MetadataFault {
    /// The frame version belongs to a later release.
    #[error("frame version {got}, known are 0 and 1")]
    Frame {
        /// The stored version.
        got: u32,
    },
    /// A name or a value is not UTF-8.
    #[error("a name or value is not UTF-8")]
    Utf8,
    /// The bytes of the record are malformed.
    #[error(transparent)]
    Record(#[from] RecordFault),
}

impl<'a> MetadataRecord<'a> {
    /// Parses the value of a record.
    ///
    /// # Errors
    /// If the value is malformed. A record of an unknown type is not an error.
    pub fn parse(value: &'a [u8]) -> Result<Self, MetadataFault> {
        let mut rest = Cursor::new(value);
        let mut fields = match rest.unsigned()? {
            0 => Fields { is_flexible: false, rest },
            1 => Fields { is_flexible: true, rest },
            got => return Err(MetadataFault::Frame { got }),
        };
        let (kind, _version) = (fields.rest.unsigned()?, fields.rest.unsigned()?);
        let record = match kind {
            2 => Self::Topic { name: fields.text()?, id: fields.rest.uuid()? },
            4 => {
                let kind = fields.rest.u8()?.cast_signed();
                let resource = Resource::new(kind, fields.text()?);
                Self::Config { resource, name: fields.text()?, value: fields.nullable_text()? }
            }
            9 => Self::RemoveTopic { id: fields.rest.uuid()? },
            23 => Self::BeginTransaction,
            24 => Self::EndTransaction,
            25 => Self::AbortTransaction,
            other => return Ok(Self::Other(other)),
        };
        fields.end()?;
        Ok(record)
    }
}

impl<'a> Resource<'a> {
    const fn new(kind: i8, name: &'a str) -> Self {
        match kind {
            2 => Self::Topic(name),
            4 => Self::Broker(name),
            other => Self::Other(other),
        }
    }
}

/// The fields of a record that are not read yet.
struct Fields<'a> {
    is_flexible: bool,
    rest: Cursor<'a>,
}

impl<'a> Fields<'a> {
    fn nullable_text(&mut self) -> Result<Option<&'a str>, MetadataFault> {
        let bytes = if self.is_flexible {
            self.rest.nullable_compact_bytes()
        } else {
            self.rest.nullable_short_bytes()
        };
        let text = |bytes| std::str::from_utf8(bytes).map_err(|_| MetadataFault::Utf8);
        bytes?.map(text).transpose()
    }

    fn text(&mut self) -> Result<&'a str, MetadataFault> {
        self.nullable_text()?.ok_or(MetadataFault::Record(RecordFault::Length))
    }

    fn end(&mut self) -> Result<(), RecordFault> {
        if self.is_flexible { self.rest.skip_tags() } else { Ok(()) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::format::testing::hex;

    /// Encodes a string as in a record: its length plus one, then its bytes.
    fn compact(text: &str) -> Vec<u8> {
        let len = u8::try_from(text.len() + 1).unwrap();
        [&[len][..], text.as_bytes()].concat()
    }

    fn config(kind: u8, value: Option<&str>) -> Vec<u8> {
        let value = value.map_or_else(|| vec![0], compact);
        [&[1, 4, 0, kind][..], &compact("ep"), &compact("retention.ms"), &value, &[0]].concat()
    }

    #[test]
    fn topics_are_created_and_removed() {
        let id = "000102030405060708090a0b0c0d0e0f";
        let uuid = Uuid(std::array::from_fn(|index| u8::try_from(index).unwrap()));
        let topic = hex(&format!("010200036570{id}00"));
        assert_eq!(MetadataRecord::parse(&topic), Ok(MetadataRecord::Topic { name: "ep", id: uuid }));
        let of_2_8 = hex(&format!("00020000026570{id}"));
        assert_eq!(MetadataRecord::parse(&of_2_8), MetadataRecord::parse(&topic));
        let removed = hex(&format!("010900{id}00"));
        assert_eq!(MetadataRecord::parse(&removed), Ok(MetadataRecord::RemoveTopic { id: uuid }));
    }

    #[test]
    fn configs_are_set_and_removed() {
        for (kind, resource) in
            [(2, Resource::Topic("ep")), (4, Resource::Broker("ep")), (16, Resource::Other(16))]
        {
            for value in [Some("60000"), Some(""), None] {
                let expected = MetadataRecord::Config { resource, name: "retention.ms", value };
                assert_eq!(MetadataRecord::parse(&config(kind, value)), Ok(expected));
            }
        }
        let of_2_8 = hex("00040002000265700001610001ff");
        assert_eq!(MetadataRecord::parse(&of_2_8), Err(MetadataFault::Utf8));
        let null = MetadataRecord::Config { resource: Resource::Topic("ep"), name: "a", value: None };
        assert_eq!(MetadataRecord::parse(&hex("0004000200026570000161ffff")), Ok(null));
        let mut wrong = config(2, Some("a"));
        *wrong.iter_mut().nth_back(1).unwrap() = 0xff;
        assert_eq!(MetadataRecord::parse(&wrong), Err(MetadataFault::Utf8));
    }

    #[test]
    fn tagged_fields_are_skipped() {
        let begin = [&[1, 23, 0, 1, 0, 3][..], &compact("ab")].concat();
        assert_eq!(MetadataRecord::parse(&begin), Ok(MetadataRecord::BeginTransaction));
        assert_eq!(MetadataRecord::parse(&[1, 24, 0, 0]), Ok(MetadataRecord::EndTransaction));
        assert_eq!(MetadataRecord::parse(&[1, 25, 0, 0]), Ok(MetadataRecord::AbortTransaction));
        assert_eq!(MetadataRecord::parse(&begin[..7]), Err(MetadataFault::Record(RecordFault::Cut)));
    }

    #[test]
    fn unknown_types_are_accepted_but_unknown_frames_are_errors() {
        assert_eq!(MetadataRecord::parse(&[1, 0x8c, 0x01, 9]), Ok(MetadataRecord::Other(140)));
        assert_eq!(MetadataRecord::parse(&[2, 2, 0]), Err(MetadataFault::Frame { got: 2 }));
        assert_eq!(MetadataRecord::parse(&[]), Err(MetadataFault::Record(RecordFault::Cut)));
    }

    #[test]
    fn truncated_records_are_errors() {
        let whole = config(2, Some("60000"));
        for len in 0..whole.len() {
            assert!(MetadataRecord::parse(&whole[..len]).is_err(), "{len} bytes");
        }
    }
}
