//! JKS, the format of Java's key stores before Java 9. Numbers are big-endian.
//!
//! ```text
//! store        FE ED FE ED, version 2 (4), count (4), entries, checksum (20)
//! entry        tag (4), alias (text), time (8), then a key for tag 1 or a certificate for tag 2
//! key          length (4), EncryptedPrivateKeyInfo, count (4), certificates
//! certificate  "X.509" (text), length (4), DER
//! text         length (2), bytes
//! ```
//!
//! Certificates are not encrypted. As in Java, the store's checksum is checked only if there is a password.

use bytes::Buf;
use ring::digest::{SHA1_FOR_LEGACY_USE_ONLY, SHA1_OUTPUT_LEN, digest};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer};

use super::der::{OCTET_STRING, SEQUENCE, content, element};
use super::store::Contents;

pub(super) const MAGIC: [u8; 4] = [0xfe, 0xed, 0xfe, 0xed];
const VERSION: u32 = 2;
const KEY_TAG: u32 = 1;
const CERTIFICATE_TAG: u32 = 2;
const DAMAGED: &str = "the JKS store is corrupt or truncated";

pub(super) fn parse(
    bytes: &[u8],
    store_password: Option<&str>,
    key_password: Option<&str>,
) -> Result<Contents, &'static str> {
    let (body, checksum) = bytes.split_last_chunk::<SHA1_OUTPUT_LEN>().ok_or(DAMAGED)?;
    let contents = entries(body, key_password).ok_or(DAMAGED)?;
    if store_password
        .is_some_and(|password| sha1(password, &[b"Mighty Aphrodite", body].concat()) != checksum)
    {
        return Err("the password is wrong, or the JKS store is corrupt");
    }
    Ok(contents)
}

fn entries(body: &[u8], key_password: Option<&str>) -> Option<Contents> {
    let rest = &mut body.strip_prefix(&MAGIC)?.strip_prefix(&VERSION.to_be_bytes())?;
    let mut contents = Contents::default();
    for _ in 0..rest.try_get_u32().ok()? {
        let (tag, _alias, _time) = (rest.try_get_u32().ok()?, field(rest, 2)?, rest.try_get_u64().ok()?);
        let count = match tag {
            KEY_TAG => {
                let protected = field(rest, 4)?;
                contents.key.get_or_insert_with(|| key(protected, key_password));
                rest.try_get_u32().ok()?
            }
            CERTIFICATE_TAG => 1,
            _ => return None,
        };
        for _ in 0..count {
            let (_type, der) = (field(rest, 2)?, field(rest, 4)?);
            contents.certificates.push(CertificateDer::from(der.to_vec()));
        }
    }
    rest.is_empty().then_some(contents)
}

/// Takes a length of `width` bytes, and then as many bytes as it says.
fn field<'a>(rest: &mut &'a [u8], width: usize) -> Option<&'a [u8]> {
    let len = usize::try_from(rest.try_get_uint(width).ok()?).ok()?;
    rest.split_off(..len)
}

/// Decrypts a key. Each block of the key stream is the hash of the password and the block before it.
fn key(protected: &[u8], password: Option<&str>) -> Result<PrivateKeyDer<'static>, &'static str> {
    let password = password.ok_or("its key is encrypted: set ssl.keystore.password")?;
    let (salt, encrypted, checksum) = key_parts(protected).ok_or(DAMAGED)?;
    let blocks = std::iter::successors(Some(sha1(password, salt)), |block| Some(sha1(password, block)));
    let key: Vec<u8> = encrypted.iter().zip(blocks.flatten()).map(|(byte, mask)| byte ^ mask).collect();
    if sha1(password, &key) != checksum {
        return Err("the password of its key is wrong: set ssl.key.password");
    }
    Ok(PrivatePkcs8KeyDer::from(key).into())
}

/// Returns the salt, the encrypted bytes and the checksum.
fn key_parts(protected: &[u8]) -> Option<(&[u8], &[u8], &[u8])> {
    let (_algorithm, rest) = element(content(protected, SEQUENCE)?.0)?;
    let (salt, rest) = content(rest, OCTET_STRING)?.0.split_at_checked(SHA1_OUTPUT_LEN)?;
    let (encrypted, checksum) = rest.split_last_chunk::<SHA1_OUTPUT_LEN>()?;
    Some((salt, encrypted, checksum))
}

/// Hashes the password in UTF-16, followed by `bytes`.
fn sha1(password: &str, bytes: &[u8]) -> Vec<u8> {
    let input: Vec<u8> =
        password.encode_utf16().flat_map(u16::to_be_bytes).chain(bytes.iter().copied()).collect();
    digest(&SHA1_FOR_LEGACY_USE_ONLY, &input).as_ref().to_vec()
}
