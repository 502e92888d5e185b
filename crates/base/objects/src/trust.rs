//! Decides which authorities may sign the certificate of a store, and explains a refusal.

use std::error::Error;
use std::io;
use std::sync::Arc;

use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use rustls::{CertificateError, RootCertStore};

/// Names a PEM file of authorities that are trusted besides the system's, and only for the store.
const BUNDLE: &str = "AWS_CA_BUNDLE";
/// Part of every explanation. It marks the error, whose type the library does not keep.
pub const SUBJECT: &str = "the store's certificate";

#[derive(Clone)]
pub struct Trust {
    pub roots: Arc<RootCertStore>,
    /// What to do about a certificate that no trusted authority signed.
    remedy: String,
}

impl Trust {
    /// An unusable bundle is no error, because the variable may be meant for other programs. A refusal names it.
    pub fn new(environment: &[(String, String)]) -> Trust {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
        let bundle = environment.iter().find(|(name, _)| name == BUNDLE).map(|(_, path)| path.trim());
        let remedy = match bundle.filter(|path| !path.is_empty()).map(|path| (path, add(&mut roots, path))) {
            None => format!("set {BUNDLE} to a PEM file with the certificate of the store's CA"),
            Some((path, Ok(()))) => format!("add the certificate of the store's CA to {path}, which {BUNDLE} names"),
            Some((path, Err(cause))) => format!("{BUNDLE} names {path}, which cannot be used: {cause}"),
        };
        Trust { roots: Arc::new(roots), remedy }
    }

    /// Returns the cause and the remedy, if `error` comes from a refused certificate.
    pub fn explain(&self, error: &(dyn Error + 'static)) -> Option<String> {
        let refusal = std::iter::successors(Some(error), |&error| cause(error)).find_map(|error| error.downcast_ref());
        let Some(rustls::Error::InvalidCertificate(reason)) = refusal else { return None };
        Some(match reason {
            CertificateError::UnknownIssuer | CertificateError::BadSignature => {
                format!("no trusted CA signed {SUBJECT}: {}", self.remedy)
            }
            _ => format!("{SUBJECT} is refused ({reason}): renew it, or correct AWS_ENDPOINT_URL"),
        })
    }
}

fn add(roots: &mut RootCertStore, path: &str) -> Result<(), String> {
    let certificates = CertificateDer::pem_file_iter(path).and_then(Iterator::collect::<Result<Vec<_>, _>>);
    match roots.add_parsable_certificates(certificates.map_err(|error| error.to_string())?) {
        (0, _) => Err("it holds no certificate in the format PEM".to_owned()),
        _ => Ok(()),
    }
}

/// Like [`Error::source`], which skips the error that an [`io::Error`] wraps.
fn cause<'a>(error: &'a (dyn Error + 'static)) -> Option<&'a (dyn Error + 'static)> {
    match error.downcast_ref::<io::Error>().and_then(io::Error::get_ref) {
        Some(wrapped) => Some(wrapped),
        None => error.source(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn explained(bundle: &str, reason: CertificateError) -> String {
        let error = io::Error::other(io::Error::other(rustls::Error::InvalidCertificate(reason)));
        Trust::new(&[(BUNDLE.into(), bundle.into())]).explain(&error).unwrap()
    }

    #[test]
    fn refusal_names_the_variable_or_the_fault_of_its_file() {
        assert!(explained("", CertificateError::UnknownIssuer).contains("set AWS_CA_BUNDLE to a PEM file"));
        assert!(explained("/missing.pem", CertificateError::UnknownIssuer).contains("/missing.pem, which cannot be"));
        assert!(explained("/dev/null", CertificateError::UnknownIssuer).contains("holds no certificate"));
        assert!(explained("", CertificateError::NotValidForName).contains("correct AWS_ENDPOINT_URL"));
    }

    #[test]
    fn other_errors_get_no_explanation() {
        assert_eq!(Trust::new(&[]).explain(&io::Error::from(io::ErrorKind::ConnectionRefused)), None);
    }
}
