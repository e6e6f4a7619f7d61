//! The client's side of SCRAM (RFC 5802), as Kafka speaks it.
//!
//! No SASL library can send the extension that marks a delegation token. They also normalise passwords, which Kafka
//! doesn't do.

use std::num::NonZeroU32;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use ring::rand::{SecureRandom, SystemRandom};
use ring::{hmac, pbkdf2};

use crate::net::secret::Secret;

/// Kafka allows 4,096 to 16,384 iterations. Fewer would let a false broker guess the password faster.
const ITERATIONS: std::ops::RangeInclusive<u32> = 4096..=1_000_000;

pub(super) type Hash = (hmac::Algorithm, pbkdf2::Algorithm);
pub(super) const SHA_256: Hash = (hmac::HMAC_SHA256, pbkdf2::PBKDF2_HMAC_SHA256);
pub(super) const SHA_512: Hash = (hmac::HMAC_SHA512, pbkdf2::PBKDF2_HMAC_SHA512);

/// One login.
pub(super) struct Scram {
    hash: Hash,
    nonce: String,
    /// The first message, without its header.
    greeting: String,
}

/// The client's last message, and the answer of a broker that knows the password.
pub(super) struct Proof {
    pub(super) message: String,
    pub(super) expected: String,
}

impl Scram {
    /// `extensions` is empty, or begins with a comma. `None` if the system has no random numbers.
    pub(super) fn new(hash: Hash, username: &str, extensions: &str) -> Option<Self> {
        let mut random = [0; 24];
        SystemRandom::new().fill(&mut random).ok()?;
        Some(Self::with_nonce(hash, username, extensions, STANDARD.encode(random)))
    }

    fn with_nonce(hash: Hash, username: &str, extensions: &str, nonce: String) -> Self {
        let username = username.replace('=', "=3D").replace(',', "=2C");
        Self { hash, greeting: format!("n={username},r={nonce}{extensions}"), nonce }
    }

    pub(super) fn first_message(&self) -> String {
        format!("n,,{}", self.greeting)
    }

    /// Answers the broker's challenge. `None` if that is not sound.
    pub(super) fn prove(&self, challenge: &[u8], password: &Secret) -> Option<Proof> {
        let challenge = str::from_utf8(challenge).ok()?;
        let mut fields = challenge.split(',');
        let nonce = fields.next()?.strip_prefix("r=").filter(|nonce| nonce.starts_with(&self.nonce))?;
        let salt = STANDARD.decode(fields.next()?.strip_prefix("s=")?).ok()?;
        let iterations =
            fields.next()?.strip_prefix("i=")?.parse().ok().filter(|count| ITERATIONS.contains(count))?;
        let (mac, derivation) = self.hash;
        let sign = |key: &[u8], text: &str| hmac::sign(&hmac::Key::new(mac, key), text.as_bytes());
        let mut salted = vec![0; mac.digest_algorithm().output_len()];
        pbkdf2::derive(
            derivation,
            NonZeroU32::new(iterations)?,
            &salt,
            password.reveal().as_bytes(),
            &mut salted,
        );
        // `biws` is the header `n,,` in base64.
        let start = format!("c=biws,r={nonce}");
        let transcript = format!("{},{challenge},{start}", self.greeting);
        let client_key = sign(&salted, "Client Key");
        let signature =
            sign(ring::digest::digest(mac.digest_algorithm(), client_key.as_ref()).as_ref(), &transcript);
        let proof: Vec<u8> = client_key.as_ref().iter().zip(signature.as_ref()).map(|(a, b)| a ^ b).collect();
        Some(Proof {
            message: format!("{start},p={}", STANDARD.encode(proof)),
            expected: format!(
                "v={}",
                STANDARD.encode(sign(sign(&salted, "Server Key").as_ref(), &transcript))
            ),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_example_of_rfc_7677_holds_and_a_weak_challenge_is_refused() {
        let scram = Scram::with_nonce(SHA_256, "user", "", "rOprNGfwEbeRWgbNEkqO".to_owned());
        let nonce = "rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0";
        let prove = |nonce: &str, iterations: u32| {
            scram.prove(
                format!("r={nonce},s=W22ZaJ0SNY7soEsUEjb6gQ==,i={iterations}").as_bytes(),
                &Secret::new("pencil"),
            )
        };
        let proof = prove(nonce, 4096).unwrap();
        assert_eq!(proof.message, format!("c=biws,r={nonce},p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ="));
        assert_eq!(proof.expected, "v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=");
        assert!(
            prove(nonce, 1).is_none() && prove(nonce, u32::MAX).is_none() && prove("other", 4096).is_none()
        );
    }
}
