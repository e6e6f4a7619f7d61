//! Decimals as exact text. Avro stores the digits as an integer in two's complement, and the schema has the scale.

use num_bigint::{BigInt, Sign};

use crate::decode::numbers::Numbers;

/// The largest scale. PostgreSQL's `numeric` has the same limit.
pub(super) const MAX_SCALE: u16 = 1000;
/// The longest integer that gets a text: more than 1,200 digits. The time of the conversion grows with the square.
const MAX_BYTES: usize = 512;

/// Appends a decimal as JSON. `None` if it has no bytes or is beyond the limits; then nothing is appended.
pub(super) fn push(unscaled: &[u8], scale: i64, numbers: Numbers, out: &mut Vec<u8>) -> Option<()> {
    let first = *unscaled
        .first()
        .filter(|_| unscaled.len() <= MAX_BYTES && scale.unsigned_abs() <= MAX_SCALE.into())?;
    let (mut small, large);
    let text = if unscaled.len() <= size_of::<i64>() {
        let sign = -i64::from(first >> 7);
        small = itoa::Buffer::new();
        small.format(unscaled.iter().fold(sign, |number, byte| number << 8 | i64::from(*byte)))
    } else {
        large = BigInt::from_signed_bytes_be(unscaled).to_string();
        &large
    };
    let (sign, digits) = text.as_bytes().split_at(usize::from(text.starts_with('-')));
    let places = usize::try_from(scale).unwrap_or(0);
    let (whole, fraction) = digits.split_at(digits.len().saturating_sub(places));
    numbers.push_quote(out);
    out.extend_from_slice(sign);
    out.extend_from_slice(if whole.is_empty() { b"0" } else { whole });
    if scale > 0 {
        out.push(b'.');
        out.resize(out.len() + places - fraction.len(), b'0');
        out.extend_from_slice(fraction);
    } else if scale < 0 {
        out.extend_from_slice(format!("E+{}", -scale).as_bytes());
    }
    numbers.push_quote(out);
    Some(())
}

/// The number `unscaled / 10^scale`.
pub(super) struct Decimal {
    unscaled: BigInt,
    pub(super) scale: i64,
}

impl Decimal {
    /// Parses a number as JSON writes it.
    pub(super) fn parse(text: &str) -> Option<Self> {
        let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
        let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
        let is_digits = |text: &str| text.bytes().all(|byte| byte.is_ascii_digit());
        let is_sound = is_digits(whole.strip_prefix('-').unwrap_or(whole)) && is_digits(fraction);
        let scale = i64::try_from(fraction.len()).ok()? - i64::from(exponent.parse::<i32>().ok()?);
        let is_small = text.len() <= 3 * MAX_BYTES && scale.unsigned_abs() <= MAX_SCALE.into();
        let digits = (is_sound && is_small).then(|| [whole, fraction].concat())?;
        Some(Self { unscaled: digits.parse().ok()?, scale })
    }

    /// Returns the same number with another scale. `None` if it would have to be rounded.
    pub(super) fn with_scale(self, scale: i64) -> Option<Self> {
        let factor = BigInt::from(10).pow(u32::try_from(scale.abs_diff(self.scale)).ok()?);
        if scale >= self.scale {
            return Some(Self { unscaled: self.unscaled * factor, scale });
        }
        (&self.unscaled % &factor == BigInt::ZERO).then(|| Self { unscaled: self.unscaled / factor, scale })
    }

    pub(super) fn digits(&self) -> usize {
        self.unscaled.magnitude().to_string().len()
    }

    pub(super) fn to_integer(&self) -> Option<i64> {
        i64::try_from(&self.unscaled).ok().filter(|_| self.scale == 0)
    }

    /// Returns the fewest bytes, or exactly `len` of them.
    pub(super) fn to_bytes(&self, len: Option<usize>) -> Option<Vec<u8>> {
        let bytes = self.unscaled.to_signed_bytes_be();
        let padding = len.map_or(Some(0), |len| len.checked_sub(bytes.len()).filter(|_| len <= MAX_BYTES))?;
        let sign = if self.unscaled.sign() == Sign::Minus { 0xff } else { 0 };
        Some([vec![sign; padding], bytes].concat())
    }
}
