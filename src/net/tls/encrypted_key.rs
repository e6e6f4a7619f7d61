//! Decrypts PEM keys that have a password.

use cbc::cipher::block_padding::Pkcs7;
use cbc::cipher::{BlockCipherDecrypt, BlockModeDecrypt, KeyInit, KeyIvInit};
use md5::{Digest, Md5};
use p12_keystore::Pkcs12Archive;
use p12_keystore::error::Error;

use super::ciphers;
use super::der::{OCTET_STRING, SEQUENCE, content, element, encode};

const WRONG_PASSWORD: &str = "ssl.key.password is wrong, or the key is corrupt";
const TOO_SLOW: &str =
    "its encryption takes too many iterations or too much memory. Encrypt it again with openssl pkcs8 -topk8";

/// Decrypts an `ENCRYPTED PRIVATE KEY`.
///
/// Kafka's manual encrypts such keys with 3DES by the rules of PKCS12, which the `pkcs8` crate lacks. The library for
/// PKCS12 has these rules and the newer PBES2, but only for whole stores. So the key is put into a store.
pub(super) fn decrypt_pkcs8(encrypted: &[u8], password: &str) -> Result<Vec<u8>, &'static str> {
    let archive = Pkcs12Archive::from_pkcs12(&store_with(encrypted).ok_or(WRONG_PASSWORD)?, password);
    let archive = archive.map_err(|error| {
        ciphers::unsupported_in(encrypted).unwrap_or(match error {
            Error::UnsupportedEncryptionScheme => ciphers::UNKNOWN,
            Error::InvalidParameters => TOO_SLOW,
            _ if has_unknown_scheme(encrypted) => ciphers::UNKNOWN,
            _ => WRONG_PASSWORD,
        })
    })?;
    Ok(archive.keys.first().ok_or(WRONG_PASSWORD)?.key.as_der().to_vec())
}

/// Whether a key is encrypted by PBES2, with parameters that the library can't parse.
fn has_unknown_scheme(encrypted: &[u8]) -> bool {
    let scheme = content(encrypted, SEQUENCE)
        .and_then(|(parts, _)| element(parts))
        .map_or(&[][..], |(first, _)| first);
    memchr::memmem::find(scheme, pkcs5::pbes2::PBES2_OID.as_bytes()).is_some()
        && pkcs5::EncryptionScheme::try_from(scheme).is_err()
}

/// Builds a PKCS12 store (RFC 7292) with one encrypted key and no checksum.
fn store_with(key: &[u8]) -> Option<Vec<u8>> {
    const VERSION: &[u8] = b"\x02\x01\x03";
    const DATA_OID: &[u8] = b"\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x07\x01";
    const KEY_BAG_OID: &[u8] = b"\x06\x0b\x2a\x86\x48\x86\xf7\x0d\x01\x0c\x0a\x01\x02";
    const EXPLICIT: u8 = 0xa0;
    let typed = |oid: &[u8], value: &[u8]| encode(SEQUENCE, &[oid, &encode(EXPLICIT, value)?].concat());
    let list_of_one = |item: &[u8]| typed(DATA_OID, &encode(OCTET_STRING, &encode(SEQUENCE, item)?)?);
    let bags = list_of_one(&typed(KEY_BAG_OID, key)?)?;
    encode(SEQUENCE, &[VERSION, &list_of_one(&bags)?].concat())
}

/// Decrypts a key with the header `DEK-Info: CIPHER,IV`, as OpenSSL writes it before version 3.
pub(super) fn decrypt_traditional(
    header: &str,
    encrypted: &[u8],
    password: &str,
) -> Result<Vec<u8>, &'static str> {
    let (cipher, digits) = header.split_once(',').ok_or_else(|| ciphers::unsupported_name(header))?;
    let iv = hex::decode(digits).map_err(|_| WRONG_PASSWORD)?;
    // OpenSSL's EVP_BytesToKey with one round.
    let salted = [password.as_bytes(), iv.get(..8).ok_or(WRONG_PASSWORD)?].concat();
    let first = Md5::digest(&salted);
    let key = [first, Md5::new().chain_update(first).chain_update(&salted).finalize()].concat();
    let decrypted = match cipher {
        "AES-128-CBC" => cbc::<aes::Aes128>(&key, &iv, encrypted),
        "AES-192-CBC" => cbc::<aes::Aes192>(&key, &iv, encrypted),
        "AES-256-CBC" => cbc::<aes::Aes256>(&key, &iv, encrypted),
        "DES-EDE3-CBC" => cbc::<des::TdesEde3>(&key, &iv, encrypted),
        "DES-CBC" => cbc::<des::Des>(&key, &iv, encrypted),
        _ => return Err(ciphers::unsupported_name(cipher)),
    };
    // With a wrong password, the padding is still right once in 256 times.
    decrypted
        .filter(|der| content(der, SEQUENCE).is_some_and(|(_, rest)| rest.is_empty()))
        .ok_or(WRONG_PASSWORD)
}

fn cbc<C: BlockCipherDecrypt + KeyInit>(key: &[u8], iv: &[u8], encrypted: &[u8]) -> Option<Vec<u8>> {
    let decryptor = cbc::Decryptor::<C>::new_from_slices(key.get(..C::key_size())?, iv).ok()?;
    decryptor.decrypt_padded_vec::<Pkcs7>(encrypted).ok()
}
