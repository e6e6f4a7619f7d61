//! Names the encryptions of keys that OpenSSL can write and topicfs can't read. The library's errors look like a wrong password.

use memchr::memmem;

/// Joins the parts of a message, which has to be a constant.
macro_rules! unsupported {
    ($name:literal) => {
        concat!(
            "it is encrypted with ",
            $name,
            ", which is not supported. Encrypt it again with AES-256-CBC, the default of OpenSSL 3"
        )
    };
}

pub(super) const UNKNOWN: &str = unsupported!("an unknown cipher");
const CAMELLIA: &str = unsupported!("Camellia");
const ARIA: &str = unsupported!("ARIA");
const SEED: &str = unsupported!("SEED");
const IDEA: &str = unsupported!("IDEA");
const SM4: &str = unsupported!("SM4");
const RC2: &str = unsupported!("RC2");
const RC4: &str = unsupported!("RC4");
const CAST: &str = unsupported!("CAST5");
const BLOWFISH: &str = unsupported!("Blowfish");
const AES_MODE: &str = unsupported!("AES in another mode than CBC");
const DES_KIND: &str = unsupported!("DES with two keys, or in another mode than CBC");

/// Object identifiers in DER without their last byte, the values of that byte, and the message. No values stand for any.
const BY_OID: [(&[u8], &[u8], &str); 16] = [
    (b"\x06\x0b\x2a\x83\x08\x8c\x9a\x4b\x3d\x01\x01\x01", &[], CAMELLIA),
    (b"\x06\x09\x2a\x83\x1a\x8c\x9a\x6e\x01\x01", &[], ARIA),
    (b"\x06\x08\x2a\x83\x1a\x8c\x9a\x44\x01", &[], SEED),
    (b"\x06\x0b\x2b\x06\x01\x04\x01\x81\x3c\x07\x01\x01", &[], IDEA),
    (b"\x06\x08\x2a\x81\x1c\xcf\x55\x01\x68", &[], SM4),
    (b"\x06\x09\x2a\x86\x48\x86\xf6\x7d\x07\x42", &[], CAST),
    (b"\x06\x09\x2b\x06\x01\x04\x01\x97\x55\x01", &[], BLOWFISH),
    (b"\x06\x08\x2a\x86\x48\x86\xf7\x0d\x03", &[2], RC2),
    (b"\x06\x09\x60\x86\x48\x01\x65\x03\x04\x01", &[1, 3, 4, 21, 23, 24, 41, 43, 44], AES_MODE),
    (b"\x06\x08\x2a\x86\x48\x86\xf7\x0d\x02", &[6], unsupported!("hmacWithMD5")),
    (
        b"\x06\x08\x2a\x86\x48\x86\xf7\x0d\x02",
        &[12, 13],
        unsupported!("hmacWithSHA512-224 or hmacWithSHA512-256"),
    ),
    (
        b"\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x05",
        &[1, 3, 10],
        unsupported!("DES by PKCS #5 1.5, as in PBE-MD5-DES"),
    ),
    (b"\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x05", &[4, 6, 11], RC2),
    (b"\x06\x0a\x2a\x86\x48\x86\xf7\x0d\x01\x0c\x01", &[1, 2], RC4),
    (b"\x06\x0a\x2a\x86\x48\x86\xf7\x0d\x01\x0c\x01", &[4], DES_KIND),
    (b"\x06\x0a\x2a\x86\x48\x86\xf7\x0d\x01\x0c\x01", &[5], RC2),
];

/// The beginnings of the names in a header `DEK-Info`.
const BY_NAME: [(&str, &str); 10] = [
    ("CAMELLIA", CAMELLIA),
    ("ARIA", ARIA),
    ("SEED", SEED),
    ("IDEA", IDEA),
    ("SM4", SM4),
    ("RC2", RC2),
    ("CAST", CAST),
    ("BF", BLOWFISH),
    ("AES", AES_MODE),
    ("DES", DES_KIND),
];

/// Returns the message for an encrypted key or a PKCS12 store that names such an encryption.
pub(super) fn unsupported_in(der: &[u8]) -> Option<&'static str> {
    let is_used = |oid: &[u8], ends: &[u8]| {
        memmem::find_iter(der, oid)
            .filter_map(|at| der.get(at + oid.len()))
            .any(|end| ends.is_empty() || ends.contains(end))
    };
    BY_OID.iter().find(|(oid, ends, _)| is_used(oid, ends)).map(|(.., message)| *message)
}

/// Returns the message for a cipher in a header `DEK-Info`.
pub(super) fn unsupported_name(name: &str) -> &'static str {
    BY_NAME.iter().find(|(start, _)| name.starts_with(start)).map_or(UNKNOWN, |(_, message)| message)
}
