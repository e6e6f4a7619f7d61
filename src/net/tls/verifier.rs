//! Checks the server's certificate.
//!
//! The library `webpki` checks the chain. Java and OpenSSL also accept three kinds of certificates that it refuses, and
//! many private clusters have them:
//!
//! - A version 1 certificate, if its issuer is in the trust store. `webpki` checks that signature, too.
//! - A CA certificate, if it is in the trust store itself.
//! - A certificate that has the server's name only in its CN.

use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{CryptoProvider, WebPkiSupportedAlgorithms, verify_tls13_signature_with_raw_key};
use rustls::pki_types::{
    CertificateDer, ServerName, SignatureVerificationAlgorithm, SubjectPublicKeyInfoDer, UnixTime,
};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, DigitallySignedStruct, RootCertStore, SignatureScheme};
use webpki::RawPublicKeyEntity;
use x509_parser::prelude::{ASN1Time, FromDer, GeneralName, X509Certificate, X509Version};

use super::revocation;
use super::store::Store;
use crate::net::secret::SecretFile;

/// Brokers, registries, identity providers, buckets and AWS's token service have different settings for their trust stores.
/// `SSL_CERT_FILE` is the one that works for all of them.
const NO_CERTIFICATES: &str = "this system has no certificates to trust: install the package ca-certificates, \
                               or set SSL_CERT_FILE to a PEM file with the CA's certificate";

/// How much of the server's certificate is checked.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum Check {
    /// The signatures up to a trusted certificate, and the server's name.
    #[default]
    Name,
    /// Only the signatures (`ssl.endpoint.identification.algorithm=`).
    Signatures,
    /// Nothing (`enable.ssl.certificate.verification=false`).
    Nothing,
}

#[derive(Debug)]
pub(super) struct Verifier {
    check: Check,
    trusted: Vec<CertificateDer<'static>>,
    /// `trusted`, in the form that the library needs.
    roots: RootCertStore,
    revoked: Option<SecretFile>,
    algorithms: WebPkiSupportedAlgorithms,
}

impl Verifier {
    /// Without a store, the system's certificates are trusted.
    pub(super) fn new(
        check: Check,
        store: Option<&Store>,
        revoked: Option<SecretFile>,
        provider: &Arc<CryptoProvider>,
    ) -> Result<Self, String> {
        let (roots, algorithms) = (RootCertStore::empty(), provider.signature_verification_algorithms);
        let mut verifier = Self { check, trusted: Vec::new(), roots, revoked, algorithms };
        if check == Check::Nothing {
            return Ok(verifier);
        }
        verifier.revoked.as_ref().map(revocation::read).transpose()?;
        verifier.trusted = match store {
            Some(store) => store.contents()?.certificates,
            None => rustls_native_certs::load_native_certs().certs,
        };
        let (added, refused) = verifier.roots.add_parsable_certificates(verifier.trusted.iter().cloned());
        match store {
            _ if added > 0 => Ok(verifier),
            Some(store) => Err(format!("{}: none of its {refused} certificates can be used", store.name)),
            None => Err(NO_CERTIFICATES.to_owned()),
        }
    }

    fn check_chain(
        &self,
        der: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<(), rustls::Error> {
        let checked = ParsedCertificate::try_from(der).and_then(|parsed| {
            verify_server_cert_signed_by_trust_anchor(&parsed, &self.roots, others, now, self.algorithms.all)
        });
        let Err(error) = checked else { return Ok(()) };
        let certificate = parse(der)?;
        let is_trusted_ca = certificate.is_ca() && self.trusted.contains(der);
        let is_trusted_v1 = certificate.version() == X509Version::V1 && self.has_trusted_issuer(&certificate);
        if !is_trusted_ca && !is_trusted_v1 {
            return Err(error);
        }
        match time(now)? {
            now if now < certificate.validity().not_before => Err(CertificateError::NotValidYet.into()),
            now if now > certificate.validity().not_after => Err(CertificateError::Expired.into()),
            _ => Ok(()),
        }
    }

    fn has_trusted_issuer(&self, certificate: &X509Certificate<'_>) -> bool {
        let (signed, signature) =
            (certificate.tbs_certificate.as_ref(), certificate.signature_value.as_ref());
        self.trusted.iter().filter_map(|der| parse(der).ok()).any(|issuer| {
            has_issued(&issuer, certificate) && is_signed_by(&issuer, self.algorithms.all, signed, signature)
        })
    }

    /// Whether a CA of the chain may sign only certain names. The library applies such limits to `subjectAltName` alone.
    fn is_constrained(&self, der: &CertificateDer<'_>, others: &[CertificateDer<'_>]) -> bool {
        let shown: Vec<_> = others.iter().chain([der]).filter_map(|der| parse(der).ok()).collect();
        self.trusted.iter().chain(others).filter_map(|der| parse(der).ok()).any(|issuer| {
            issuer.name_constraints() != Ok(None) && shown.iter().any(|issued| has_issued(&issuer, issued))
        })
    }
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        der: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        if self.check == Check::Nothing {
            return Ok(ServerCertVerified::assertion());
        }
        self.check_chain(der, others, now)?;
        if let Some(file) = &self.revoked {
            revocation::check(file, &parse(der)?, time(now)?)?;
        }
        let alternative_names = match ParsedCertificate::try_from(der) {
            Ok(parsed) => verify_server_name(&parsed, name),
            Err(_) => Err(CertificateError::NotValidForName.into()),
        };
        match alternative_names {
            _ if self.check == Check::Signatures => {}
            Err(_) if has_common_name(&parse(der)?, name) && !self.is_constrained(der, others) => {}
            result => result?,
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        der: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        let found = self.algorithms.mapping.iter().find(|(scheme, _)| *scheme == signed.scheme);
        let algorithms = found.map_or(&[][..], |(_, algorithms)| algorithms);
        if !is_signed_by(&parse(der)?, algorithms, message, signed.signature()) {
            return Err(CertificateError::BadSignature.into());
        }
        Ok(HandshakeSignatureValid::assertion())
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        der: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls13_signature_with_raw_key(
            message,
            &parse(der)?.public_key().raw.into(),
            signed,
            &self.algorithms,
        )
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

/// Says what to do about a certificate that was refused.
pub(super) fn hint(error: &rustls::Error) -> Option<&'static str> {
    let rustls::Error::InvalidCertificate(cause) = error else { return None };
    Some(match cause {
        CertificateError::UnknownIssuer => {
            "The trust store lacks the issuer's certificate. Add it there, or, if you have configured no trust store, \
             set SSL_CERT_FILE to a PEM file with it"
        }
        CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. } => {
            "Through a tunnel, use the certificate's name with -o connect_to. For brokers, \
             ssl.endpoint.identification.algorithm=none skips this check"
        }
        CertificateError::Revoked => "It is listed in ssl.crl.location",
        CertificateError::UnknownRevocationStatus => "ssl.crl.location has no current list of its issuer",
        CertificateError::Other(other) => match other.0.downcast_ref()? {
            webpki::Error::UnsupportedCertVersion => {
                "A certificate of version 1 needs its direct issuer in the trust store, and a signature with SHA-2"
            }
            webpki::Error::CaUsedAsEndEntity => {
                "The server shows the certificate of a CA, which the trust store lacks"
            }
            _ => return None,
        },
        _ => return None,
    })
}

fn parse<'a>(der: &'a CertificateDer<'_>) -> Result<X509Certificate<'a>, CertificateError> {
    X509Certificate::from_der(der)
        .map(|(_, certificate)| certificate)
        .map_err(|_| CertificateError::BadEncoding)
}

fn time(now: UnixTime) -> Result<ASN1Time, rustls::Error> {
    let seconds = i64::try_from(now.as_secs()).ok();
    seconds
        .and_then(|seconds| ASN1Time::from_timestamp(seconds).ok())
        .ok_or(rustls::Error::FailedToGetCurrentTime)
}

fn has_issued(issuer: &X509Certificate<'_>, certificate: &X509Certificate<'_>) -> bool {
    issuer.subject().as_raw() == certificate.issuer().as_raw()
}

fn is_signed_by(
    signer: &X509Certificate<'_>,
    algorithms: &[&dyn SignatureVerificationAlgorithm],
    message: &[u8],
    signature: &[u8],
) -> bool {
    let key = SubjectPublicKeyInfoDer::from(signer.public_key().raw);
    RawPublicKeyEntity::try_from(&key).is_ok_and(|key| {
        algorithms.iter().any(|algorithm| key.verify_signature(*algorithm, message, signature).is_ok())
    })
}

/// Whether the CN names the server. By RFC 6125 it counts only for a host name, and only if the certificate has no other.
fn has_common_name(certificate: &X509Certificate<'_>, name: &ServerName<'_>) -> bool {
    let (ServerName::DnsName(host), Ok(alternatives)) = (name, certificate.subject_alternative_name()) else {
        return false;
    };
    let mut alternatives = alternatives.into_iter().flat_map(|names| &names.value.general_names);
    let common = certificate.subject().iter_common_name().last().and_then(|name| name.as_str().ok());
    !alternatives.any(|name| matches!(name, GeneralName::DNSName(_)))
        && common.is_some_and(|pattern| matches_host(pattern, host.as_ref()))
}

/// `*.` at the start of `pattern` stands for one label.
fn matches_host(pattern: &str, host: &str) -> bool {
    match (pattern.strip_prefix("*."), host.split_once('.')) {
        (Some(domain), Some((_, rest))) => domain.contains('.') && domain.eq_ignore_ascii_case(rest),
        _ => pattern.eq_ignore_ascii_case(host),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wildcard_stands_for_one_label() {
        assert!(matches_host("*.Kafka.test", "b1.kafka.test") && matches_host("Kafka", "kafka"));
        for (pattern, host) in
            [("*.kafka.test", "a.b.kafka.test"), ("*.kafka.test", "kafka.test"), ("*.test", "a.test")]
        {
            assert!(!matches_host(pattern, host), "{pattern} {host}");
        }
    }
}
