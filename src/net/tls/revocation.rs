//! Lists of revoked certificates (`ssl.crl.location`). As in librdkafka, they apply to the server's own certificate.
//!
//! The TLS library refuses lists of version 1, which `openssl ca` writes by default. The file is trusted like the trust
//! store, so the signatures of its lists are not checked.

use rustls::CertificateError;
use x509_parser::prelude::{ASN1Time, CertificateRevocationList, FromDer, X509Certificate};

use super::pem;
use crate::net::secret::SecretFile;

/// Reads the lists in a file of PEM or DER.
pub(super) fn read(file: &SecretFile) -> Result<Vec<Vec<u8>>, String> {
    let bytes = file.read()?;
    let lists: Vec<_> = if pem::is_pem(&bytes) {
        let sections = pem::sections(&bytes).map_err(|reason| format!("{file}: {reason}"))?;
        sections
            .into_iter()
            .filter(|section| section.label == "X509 CRL")
            .map(|section| section.der)
            .collect()
    } else {
        vec![bytes]
    };
    if lists.is_empty() || lists.iter().any(|list| CertificateRevocationList::from_der(list).is_err()) {
        return Err(format!("{file}: this is not a valid certificate revocation list"));
    }
    Ok(lists)
}

/// Checks that the certificate's issuer has a current list, and hasn't revoked it. The file is read each time, since
/// a mount outlives a list.
pub(super) fn check(
    file: &SecretFile,
    certificate: &X509Certificate<'_>,
    now: ASN1Time,
) -> Result<(), rustls::Error> {
    let lists = read(file).map_err(rustls::Error::General)?;
    let parsed = lists.iter().filter_map(|list| Some(CertificateRevocationList::from_der(list).ok()?.1));
    let mut result = Err(CertificateError::UnknownRevocationStatus.into());
    for list in parsed.filter(|list| list.issuer().as_raw() == certificate.issuer().as_raw()) {
        if list.iter_revoked_certificates().any(|revoked| *revoked.serial() == certificate.serial) {
            return Err(CertificateError::Revoked.into());
        }
        if list.next_update().is_none_or(|end| now <= end) {
            result = Ok(());
        }
    }
    result
}
