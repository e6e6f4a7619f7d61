//! The logical types of Avro, Connect and Debezium. A value that has no text in its logical type is shown as its underlying value.

use serde_json::Value;

use crate::decode::decimal::{self, Decimal};
use crate::decode::json::{parse_uuid, push_text, uuid_text};
use crate::decode::numbers::Numbers;
use crate::decode::style::{AvroJson, Style};
use crate::decode::time::{self, Digits};
use crate::decode::varint;

/// Debezium's record of a scale and the digits, for a column that has no scale of its own.
pub(super) const VARIABLE_SCALE_DECIMAL: &str = "io.debezium.data.VariableScaleDecimal";

/// The logical type that an Avro schema gives to a type.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Annotation {
    pub(super) logical: Logical,
    /// Whether only `connect.name` tells it. Then it needs the option `readable`.
    pub(super) is_of_connect: bool,
}

impl Annotation {
    /// `own` is the logical type by Avro's specification, which wins.
    pub(super) fn new(own: Option<Logical>, json: &Value) -> Option<Self> {
        let of_connect = || {
            Logical::of_connect(json["connect.name"].as_str()?, json["connect.parameters"]["scale"].as_str())
        };
        Some(Self { logical: own.or_else(of_connect)?, is_of_connect: own.is_none() })
    }

    /// Returns the logical type if this style shows it.
    #[inline]
    pub(super) fn in_style(self, style: Style) -> Option<Logical> {
        (style.avro_json == AvroJson::Plain && (style.is_readable || !self.is_of_connect))
            .then_some(self.logical)
    }
}

/// `uuid` on a string is missing, since it changes nothing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Logical {
    Decimal {
        precision: u32,
        scale: u16,
    },
    /// Each value has a scale of its own.
    BigDecimal,
    Uuid,
    Duration,
    Date,
    Time(Digits),
    Timestamp(Digits),
    LocalTimestamp(Digits),
}

impl Logical {
    pub(super) fn of_int(json: &Value) -> Option<Self> {
        match json["logicalType"].as_str()? {
            "date" => Some(Self::Date),
            "time-millis" => Some(Self::Time(Digits::Millis)),
            _ => None,
        }
    }

    pub(super) fn of_long(json: &Value) -> Option<Self> {
        let (kind, unit) = json["logicalType"].as_str()?.rsplit_once('-')?;
        let units = [("millis", Digits::Millis), ("micros", Digits::Micros), ("nanos", Digits::Nanos)];
        let (_, digits) = units.into_iter().find(|(name, _)| *name == unit)?;
        match kind {
            "time" if digits == Digits::Micros => Some(Self::Time(digits)),
            "timestamp" => Some(Self::Timestamp(digits)),
            "local-timestamp" => Some(Self::LocalTimestamp(digits)),
            _ => None,
        }
    }

    /// `len` is the size of a `fixed`.
    pub(super) fn of_bytes(json: &Value, len: Option<usize>) -> Option<Self> {
        match (json["logicalType"].as_str()?, len) {
            ("decimal", _) => {
                let precision = u32::try_from(json["precision"].as_u64()?).ok()?;
                let scale = u16::try_from(json.get("scale").map_or(Some(0), Value::as_u64)?).ok()?;
                let is_valid = precision >= u32::from(scale).max(1) && scale <= decimal::MAX_SCALE;
                is_valid.then_some(Self::Decimal { precision, scale })
            }
            ("big-decimal", None) => Some(Self::BigDecimal),
            ("uuid", Some(16)) => Some(Self::Uuid),
            ("duration", Some(12)) => Some(Self::Duration),
            _ => None,
        }
    }

    /// Returns the type for the name of a schema of Connect. `scale` is the parameter of a decimal.
    pub(super) fn of_connect(name: &str, scale: Option<&str>) -> Option<Self> {
        let own = name.strip_prefix("org.apache.kafka.connect.data.");
        Some(match (own, name.strip_prefix("io.debezium.time.")) {
            (Some("Decimal"), _) => {
                let scale = scale?.parse().ok().filter(|scale| *scale <= decimal::MAX_SCALE)?;
                Self::Decimal { precision: u32::MAX, scale }
            }
            (Some("Date"), _) | (_, Some("Date")) => Self::Date,
            (Some("Time"), _) | (_, Some("Time")) => Self::Time(Digits::Millis),
            (Some("Timestamp"), _) => Self::Timestamp(Digits::Millis),
            (_, Some("MicroTime")) => Self::Time(Digits::Micros),
            (_, Some("NanoTime")) => Self::Time(Digits::Nanos),
            // These are for columns without a timezone.
            (_, Some("Timestamp")) => Self::LocalTimestamp(Digits::Millis),
            (_, Some("MicroTimestamp")) => Self::LocalTimestamp(Digits::Micros),
            (_, Some("NanoTimestamp")) => Self::LocalTimestamp(Digits::Nanos),
            _ => return None,
        })
    }

    /// Appends the text of an `int` or `long` as a JSON string. `None` if it has none; then nothing is appended.
    pub(super) fn push_number(self, number: i64, out: &mut Vec<u8>) -> Option<()> {
        match self {
            Self::Date => time::push_date(number, out),
            Self::Time(digits) => time::push_time(number, digits, out),
            Self::Timestamp(digits) => time::push_timestamp(number, digits, b"Z", out),
            Self::LocalTimestamp(digits) => time::push_timestamp(number, digits, b"", out),
            _ => None,
        }
    }

    /// Like [`Self::push_number`], for `bytes` and `fixed`.
    pub(super) fn push_bytes(self, mut bytes: &[u8], numbers: Numbers, out: &mut Vec<u8>) -> Option<()> {
        match self {
            Self::Decimal { scale, .. } => return decimal::push(bytes, scale.into(), numbers, out),
            Self::BigDecimal => {
                let unscaled = varint::take_bytes(&mut bytes).ok()?;
                let scale = varint::take_signed(&mut bytes).ok().filter(|_| bytes.is_empty())?;
                return decimal::push(unscaled, scale, numbers, out);
            }
            Self::Uuid => push_text(&uuid_text(u128::from_be_bytes(bytes.try_into().ok()?)), out),
            Self::Duration => push_text(&time::duration_text(bytes)?, out),
            _ => return None,
        }
        Some(())
    }

    /// Reads the text of [`Self::push_number`].
    pub(super) fn parse_number(self, text: &str) -> Option<i64> {
        match self {
            Self::Date => time::parse_date(text),
            Self::Time(digits) => time::parse_time(text, digits),
            Self::Timestamp(digits) => time::parse_timestamp(text, digits),
            Self::LocalTimestamp(digits) => time::parse_local_timestamp(text, digits),
            _ => None,
        }
    }

    /// Reads the text of [`Self::push_bytes`]. Nothing is rounded. `len` is the size of a `fixed`.
    pub(super) fn parse_bytes(self, text: &str, len: Option<usize>) -> Option<Vec<u8>> {
        match self {
            Self::Decimal { precision, scale } => {
                let decimal = Decimal::parse(text)?.with_scale(scale.into())?;
                decimal.to_bytes(len).filter(|_| decimal.digits() <= precision as usize)
            }
            Self::BigDecimal => {
                let (decimal, mut out) = (Decimal::parse(text)?, Vec::new());
                varint::push_bytes(&decimal.to_bytes(None)?, &mut out);
                varint::push_signed(decimal.scale, &mut out);
                Some(out)
            }
            Self::Uuid => Some(parse_uuid(text)?.to_be_bytes().into()),
            Self::Duration => time::parse_duration(text),
            _ => None,
        }
    }

    /// Describes the text for a message.
    pub(super) fn expected(self) -> String {
        let like =
            |example: &str, digits: Digits, zone| format!("{example}.{}{zone}", "0".repeat(digits as usize));
        let example = match self {
            Self::Decimal { precision: u32::MAX, scale } => {
                return format!("a decimal with {scale} digits after the point");
            }
            Self::Decimal { precision, scale } => {
                return format!("a decimal of at most {precision} digits, {scale} of them after the point");
            }
            Self::BigDecimal => return "a decimal".to_owned(),
            Self::Uuid => return "a UUID".to_owned(),
            Self::Duration => "P1M2DT3.000S".to_owned(),
            Self::Date => "2026-12-25".to_owned(),
            Self::Time(digits) => like("10:00:00", digits, ""),
            Self::Timestamp(digits) => like("2026-12-25T10:00:00", digits, "Z"),
            Self::LocalTimestamp(digits) => like("2026-12-25T10:00:00", digits, ""),
        };
        format!("a string like \"{example}\"")
    }
}
