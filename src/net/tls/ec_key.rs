//! Completes elliptic-curve keys that Java has written.
//!
//! The TLS library wants the public key inside the private one (RFC 5915), where it is optional. Java leaves it
//! out, but the certificate beside the key has it:
//!
//! ```text
//! key in PKCS8      SEQUENCE { version, algorithm, OCTET STRING { SEQUENCE { 1, number, [1] { point } } } }
//! in a certificate  SEQUENCE { algorithm, point }
//! ```

use super::der::{OCTET_STRING, SEQUENCE, content, element, encode};

const BIT_STRING: u8 = 0x03;
/// `[1]`, the optional public key.
const PUBLIC_KEY: u8 = 0xa1;

/// Returns the key with the public key of `certificate`. Returns `None` if it has one already, if it is of
/// another kind, or if the certificate belongs to another kind of key.
pub(super) fn with_public_key(key: &[u8], certificate: &[u8]) -> Option<Vec<u8>> {
    let (fields, _) = content(key, SEQUENCE)?;
    let (version, rest) = element(fields)?;
    let (algorithm, rest) = element(rest)?;
    let (own, _) = content(content(rest, OCTET_STRING)?.0, SEQUENCE)?;
    let (own_version, rest) = element(own)?;
    let (number, mut rest) = element(rest)?;
    if number.first() != Some(&OCTET_STRING) {
        return None;
    }
    while let Some((optional, others)) = element(rest) {
        if optional.first() == Some(&PUBLIC_KEY) {
            return None;
        }
        rest = others;
    }
    let start = memchr::memmem::find(certificate, algorithm)?.checked_add(algorithm.len())?;
    let (point, _) = element(certificate.get(start..)?)?;
    if point.first() != Some(&BIT_STRING) {
        return None;
    }
    let own = [own_version, number, &encode(PUBLIC_KEY, point)?].concat();
    let own = encode(OCTET_STRING, &encode(SEQUENCE, &own)?)?;
    encode(SEQUENCE, &[version, algorithm, &own].concat())
}
