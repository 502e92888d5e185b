//! Compares the names in a certificate with `host:port` addresses.

use conclave_network::CallerCertificate;
use rustls::pki_types::{CertificateDer, ServerName};
use webpki::EndEntityCert;

/// Splits an address into its host, without the brackets of an IPv6 address, and its port, if it has one.
pub(crate) fn split_address(address: &str) -> (&str, Option<&str>) {
    let (host, port) = match address.rsplit_once(':') {
        Some((host, port)) if !address.ends_with(']') => (host, Some(port)),
        _ => (address, None),
    };
    (host.trim_start_matches('[').trim_end_matches(']'), port)
}

/// True if a subject alternative name of `certificate` matches the host part of `address`.
pub(crate) fn is_valid_for(certificate: &CertificateDer<'_>, address: &str) -> bool {
    let Ok(name) = ServerName::try_from(split_address(address).0) else { return false };
    EndEntityCert::try_from(certificate).is_ok_and(|parsed| parsed.verify_is_valid_for_subject_name(&name).is_ok())
}

/// A client certificate that the handshake has verified against the CA.
pub(crate) struct VerifiedCertificate(pub CertificateDer<'static>);

impl CallerCertificate for VerifiedCertificate {
    fn is_valid_for(&self, address: &str) -> bool {
        is_valid_for(&self.0, address)
    }
}
