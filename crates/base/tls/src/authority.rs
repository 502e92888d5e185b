//! A certificate authority (CA) for development clusters and tests. Its private key exists only in memory.

use std::fmt;
use std::ops::Range;
use std::time::{SystemTime, UNIX_EPOCH};

use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, DnType, ExtendedKeyUsagePurpose, IsCa, KeyPair,
    KeyUsagePurpose, date_time_ymd,
};

use crate::TlsError;

pub struct Authority {
    issuer: CertifiedIssuer<'static, KeyPair>,
}

/// A certificate that is valid for both server and client authentication, and its private key.
#[derive(Clone)]
pub struct Issued {
    pub certificate_pem: String,
    pub key_pem: String,
}

impl Authority {
    /// Creates a CA with a new key. `name` becomes the common name of the CA's certificate.
    pub fn new(name: &str) -> Result<Authority, TlsError> {
        let mut params = CertificateParams::default();
        params.distinguished_name.push(DnType::CommonName, name);
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).map_err(creation_error)?;
        Ok(Authority { issuer: CertifiedIssuer::self_signed(params, key).map_err(creation_error)? })
    }

    pub fn certificate_pem(&self) -> String {
        self.issuer.pem()
    }

    /// Issues a certificate that is valid for `names`, which are DNS names or IP addresses.
    pub fn issue(&self, names: &[&str]) -> Result<Issued, TlsError> {
        self.sign(certificate_params(names)?)
    }

    /// Like [`Authority::issue`], but the certificate expired in the year 2000.
    pub fn issue_expired(&self, names: &[&str]) -> Result<Issued, TlsError> {
        let mut params = certificate_params(names)?;
        params.not_after = date_time_ymd(2000, 1, 1);
        self.sign(params)
    }

    /// Like [`Authority::issue`], but the certificate is valid only during `validity`.
    pub fn issue_valid_during(&self, names: &[&str], validity: Range<SystemTime>) -> Result<Issued, TlsError> {
        let mut params = certificate_params(names)?;
        let date = |time: SystemTime| date_time_ymd(1970, 1, 1) + time.duration_since(UNIX_EPOCH).unwrap_or_default();
        params.not_before = date(validity.start);
        params.not_after = date(validity.end);
        self.sign(params)
    }

    fn sign(&self, params: CertificateParams) -> Result<Issued, TlsError> {
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).map_err(creation_error)?;
        let certificate = params.signed_by(&key, &self.issuer).map_err(creation_error)?;
        Ok(Issued { certificate_pem: certificate.pem(), key_pem: key.serialize_pem() })
    }
}

fn certificate_params(names: &[&str]) -> Result<CertificateParams, TlsError> {
    let names: Vec<String> = names.iter().map(|name| (*name).to_owned()).collect();
    let mut params = CertificateParams::new(names).map_err(creation_error)?;
    // OpenSSL treats a certificate as self-signed if its subject equals its issuer. The CA may have the same common
    // name, so add an organizational unit to make the subject differ.
    params.distinguished_name.push(DnType::CommonName, "Conclave");
    params.distinguished_name.push(DnType::OrganizationalUnitName, "development");
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
    // Python's default verification requires this extension.
    params.use_authority_key_identifier_extension = true;
    Ok(params)
}

fn creation_error(error: rcgen::Error) -> TlsError {
    TlsError::Create(error.to_string())
}

impl fmt::Debug for Authority {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Authority").finish_non_exhaustive()
    }
}

impl fmt::Debug for Issued {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Issued").field("certificate_pem", &self.certificate_pem).finish_non_exhaustive()
    }
}
