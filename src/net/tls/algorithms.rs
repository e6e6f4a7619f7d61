//! The versions of TLS and the cipher suites that a connection may use.
//!
//! Each suite belongs to one version, and the library offers only the versions that have a suite.

use rustls::crypto::{CryptoProvider, ring};
use rustls::{AlertDescription, ProtocolVersion, SupportedCipherSuite};

/// By default, TLS 1.2 and 1.3 with the suites that have forward secrecy and authenticated encryption.
pub(crate) struct Algorithms {
    pub(super) provider: CryptoProvider,
}

impl Default for Algorithms {
    #[expect(deprecated, reason = "the other provider is larger, and needs CMake and a C compiler")]
    fn default() -> Self {
        Self { provider: ring::default_provider() }
    }
}

impl Algorithms {
    /// Allows only the versions in a list such as `TLSv1.2,TLSv1.3`.
    pub(crate) fn keep_versions(&mut self, list: &str) -> Result<(), &'static str> {
        let name = |suite: SupportedCipherSuite| if is_tls13(suite) { "TLSv1.3" } else { "TLSv1.2" };
        self.keep(|suite| names(list).any(|listed| listed.eq_ignore_ascii_case(name(suite))))
            .ok_or("only TLSv1.2 and TLSv1.3 are supported")
    }

    /// Allows only the suites in a list of Java's names or of OpenSSL's.
    pub(crate) fn keep_suites(&mut self, list: &str) -> Result<(), &'static str> {
        let is_name = |name: &str| {
            name.contains(['_', '-']) && !name.starts_with('-') && !name.contains(['!', '+', '@'])
        };
        if !names(list).all(is_name) {
            return Err(
                "OpenSSL's rules such as HIGH or !aNULL are not supported; list the names of the suites",
            );
        }
        // For librdkafka, the list concerns only TLS 1.2.
        let is_openssl = !list.contains('_');
        let is_listed = |suite: SupportedCipherSuite| {
            suite.suite().as_str().is_some_and(|own| names(list).any(|name| letters(name) == letters(own)))
        };
        self.keep(|suite| is_listed(suite) || is_openssl && is_tls13(suite)).ok_or(
            "none of these is supported; the enabled versions of TLS have AES-GCM and ChaCha20, with ECDHE",
        )
    }

    /// Returns `None` if no suite is left.
    fn keep(&mut self, is_allowed: impl Fn(SupportedCipherSuite) -> bool) -> Option<()> {
        self.provider.cipher_suites.retain(|suite| is_allowed(*suite));
        (!self.provider.cipher_suites.is_empty()).then_some(())
    }
}

/// Names the settings to look at if the two sides have no algorithm in common.
pub(super) const fn hint(error: &rustls::Error) -> Option<&'static str> {
    match error {
        rustls::Error::AlertReceived(AlertDescription::ProtocolVersion)
        | rustls::Error::PeerIncompatible(_) => {
            Some("The server has no version of TLS that ssl.enabled.protocols and ssl.cipher.suites allow")
        }
        rustls::Error::AlertReceived(AlertDescription::HandshakeFailure) => Some(
            "The server may need a client certificate, or a cipher suite that ssl.cipher.suites doesn't allow",
        ),
        _ => None,
    }
}

fn is_tls13(suite: SupportedCipherSuite) -> bool {
    suite.version().version == ProtocolVersion::TLSv1_3
}

fn names(list: &str) -> impl Iterator<Item = &str> {
    list.split([',', ':', ' ']).filter(|name| !name.is_empty())
}

/// Reduces the name of a suite to the parts that Java, OpenSSL and the library spell alike.
fn letters(name: &str) -> String {
    let name = name.to_ascii_uppercase().replace("POLY1305_SHA256", "POLY1305");
    name.split(['_', '-']).filter(|part| !["TLS", "TLS13", "WITH"].contains(part)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn kept(list: &str) -> Result<Vec<&'static str>, &'static str> {
        let mut algorithms = Algorithms::default();
        algorithms.keep_suites(list)?;
        Ok(algorithms.provider.cipher_suites.iter().filter_map(|suite| suite.suite().as_str()).collect())
    }

    #[test]
    fn suites_have_the_names_of_java_or_of_openssl() {
        let chacha = "TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256";
        let java = kept(&format!("TLS_AES_128_GCM_SHA256, {chacha},TLS_RSA_WITH_AES_128_CBC_SHA"));
        assert_eq!(java.unwrap(), ["TLS13_AES_128_GCM_SHA256", chacha]);
        let openssl = kept("ECDHE-RSA-CHACHA20-POLY1305:ECDHE-ECDSA-AES256-GCM-SHA384").unwrap();
        assert_eq!(openssl[3..], ["TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384", chacha]);
        for refused in ["HIGH", "ECDHE-RSA-AES128-GCM-SHA256:!aNULL", "TLS_RSA_WITH_AES_128_CBC_SHA"] {
            assert!(kept(refused).is_err(), "{refused}");
        }
    }
}
