//! Reads, parses and checks a certificate chain, its private key and the trusted CA certificates.

use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::sync::{Arc, LazyLock};

use conclave_types::text::clean_pem;
use rustls::RootCertStore;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::pem::{self, PemObject};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, UnixTime};
use rustls::sign::CertifiedKey;
use webpki::{EndEntityCert, KeyUsage};

use crate::names::{is_valid_for, split_address};
use crate::{Expiry, FileKind, FileProblem, TlsError};

/// Maximum size of a PEM file. A bundle of all public CAs has about a quarter of a mebibyte.
const MAX_FILE_BYTES: u64 = 4 << 20;

#[expect(deprecated, reason = "Cargo.toml says why TLS uses ring")]
pub(crate) static PROVIDER: LazyLock<Arc<CryptoProvider>> =
    LazyLock::new(|| Arc::new(rustls::crypto::ring::default_provider()));

/// The system's CA certificates. Loaded once, because loading them reads more than a hundred files.
static SYSTEM_ROOTS: LazyLock<Arc<RootCertStore>> = LazyLock::new(|| {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    Arc::new(roots)
});

/// The files from which one side of a connection loads its credentials.
#[derive(Debug, Clone)]
pub(crate) struct Files {
    pub trust: Trust,
    pub cert_and_key: Option<(PathBuf, PathBuf)>,
    pub requirements: Requirements,
}

/// Source of the CA certificates against which the other side's certificate is verified.
#[derive(Debug, Clone)]
pub(crate) enum Trust {
    /// The other side needs no certificate.
    None,
    System,
    File(PathBuf),
}

/// Conditions that this side's own certificate must meet when it is loaded.
#[derive(Debug, Clone)]
pub(crate) enum Requirements {
    None,
    /// The certificate must be currently valid and must allow client authentication.
    Client,
    /// The certificate must be valid at the current time, and must allow use by a server.
    Server,
    /// The certificate must be currently valid, must allow use by both a client and a server, and must match `address`
    /// (`host:port`).
    Host {
        address: String,
    },
}

/// The bytes of the files at one moment. Empty for a file that is not configured.
#[derive(Clone, Default, PartialEq, Eq)]
pub(crate) struct Contents {
    ca: Vec<u8>,
    cert: Vec<u8>,
    key: Vec<u8>,
}

#[derive(Clone)]
pub(crate) struct Credentials {
    /// CA certificates for verifying the other side. Empty if the other side needs no certificate.
    pub roots: Arc<RootCertStore>,
    pub identity: Option<Arc<CertifiedKey>>,
    pub expiries: Vec<Expiry>,
    /// Reason why `roots` rejects `identity`. Only the certificates of nodes are checked.
    pub own_ca_rejection: Option<TlsError>,
}

impl Files {
    pub fn is_empty(&self) -> bool {
        self.cert_and_key.is_none() && !matches!(self.trust, Trust::File(_))
    }

    pub fn read(&self) -> Result<Contents, TlsError> {
        let mut contents = Contents::default();
        if let Some((cert, key)) = &self.cert_and_key {
            contents.cert = read(cert).map_err(error_mapper_for_file(FileKind::Certificate, cert))?;
            contents.key = read(key).map_err(error_mapper_for_file(FileKind::Key, key))?;
        }
        if let Trust::File(ca) = &self.trust {
            contents.ca = read(ca).map_err(error_mapper_for_file(FileKind::Ca, ca))?;
        }
        Ok(contents)
    }

    pub fn parse(&self, contents: &Contents) -> Result<Credentials, TlsError> {
        let identity = self.cert_and_key.as_ref().map(|(cert, key)| self.parse_identity(contents, cert, key));
        let identity = identity.transpose()?;
        let own_chain = self.cert_and_key.as_ref().zip(identity.as_ref());
        let own_chain = own_chain.map(|((path, _), identity)| (path, identity.cert.as_slice()));
        let mut expiries =
            Vec::from_iter(own_chain.and_then(|(path, chain)| Expiry::earliest(FileKind::Certificate, path, chain)));
        let roots = match &self.trust {
            Trust::None => Arc::new(RootCertStore::empty()),
            Trust::System if SYSTEM_ROOTS.is_empty() => return Err(TlsError::NoSystemRoots),
            Trust::System => SYSTEM_ROOTS.clone(),
            Trust::File(ca) => {
                let certificates = parse_certificates(&contents.ca).map_err(error_mapper_for_file(FileKind::Ca, ca))?;
                // A client's CA file may be a bundle of all public CAs, of which one is always about to expire.
                if !matches!(self.requirements, Requirements::None) {
                    expiries.extend(Expiry::earliest(FileKind::Ca, ca, &certificates));
                }
                Arc::new(root_store(certificates).map_err(error_mapper_for_file(FileKind::Ca, ca))?)
            }
        };
        let own_ca_rejection = own_chain.and_then(|(path, chain)| {
            self.own_ca_rejection(chain, &roots).map(error_mapper_for_file(FileKind::Certificate, path))
        });
        Ok(Credentials { roots, identity, expiries, own_ca_rejection })
    }

    /// Verifies a node's certificate as a host with the same CA file would. Returns the reason if that fails.
    fn own_ca_rejection(&self, chain: &[CertificateDer<'_>], roots: &RootCertStore) -> Option<FileProblem> {
        let (Requirements::Client | Requirements::Host { .. }, Trust::File(ca)) = (&self.requirements, &self.trust)
        else {
            return None;
        };
        let (own, intermediates) = chain.split_first()?;
        let own = EndEntityCert::try_from(own).ok()?;
        let algorithms = PROVIDER.signature_verification_algorithms.all;
        let usage = KeyUsage::client_auth();
        let error =
            own.verify_for_usage(algorithms, &roots.roots, intermediates, UnixTime::now(), usage, None, None).err()?;
        let reason = match error {
            webpki::Error::UnknownIssuer => "unknown issuer".to_owned(),
            webpki::Error::InvalidSignatureForPublicKey => "the CA of that name has another key".to_owned(),
            other => other.to_string(),
        };
        Some(FileProblem::RejectedByOwnCa { ca: ca.clone(), reason })
    }

    fn parse_identity(&self, contents: &Contents, cert: &Path, key: &Path) -> Result<Arc<CertifiedKey>, TlsError> {
        let chain = parse_certificates(&contents.cert).map_err(error_mapper_for_file(FileKind::Certificate, cert))?;
        self.requirements.check(&chain[0]).map_err(error_mapper_for_file(FileKind::Certificate, cert))?;
        let private_key = parse_key(&contents.key).map_err(error_mapper_for_file(FileKind::Key, key))?;
        let identity = CertifiedKey::from_der(chain, private_key, &PROVIDER).map_err(|error| match error {
            rustls::Error::InconsistentKeys(_) => FileProblem::KeyMismatch { certificate: cert.to_owned() },
            _ => FileProblem::UnsupportedKey,
        });
        identity.map(Arc::new).map_err(error_mapper_for_file(FileKind::Key, key))
    }
}

impl Requirements {
    fn check(&self, certificate: &CertificateDer<'_>) -> Result<(), FileProblem> {
        let parsed = EndEntityCert::try_from(certificate).map_err(malformed)?;
        let check_client = || check_dates_and_usage(&parsed, KeyUsage::client_auth(), "client authentication");
        let check_server = || check_dates_and_usage(&parsed, KeyUsage::server_auth(), "server authentication");
        match self {
            Requirements::None => Ok(()),
            Requirements::Client => check_client(),
            Requirements::Server => check_server(),
            Requirements::Host { address } if is_valid_for(certificate, address) => check_server().and(check_client()),
            Requirements::Host { address } => Err(FileProblem::WrongName { name: split_address(address).0.to_owned() }),
        }
    }
}

/// Checks the properties of a certificate that do not depend on its issuer. The peer checks the issuer during the TLS
/// handshake.
fn check_dates_and_usage(
    certificate: &EndEntityCert<'_>,
    usage: KeyUsage,
    usage_name: &'static str,
) -> Result<(), FileProblem> {
    // Verification always fails here, because no CA certificates are given. But webpki checks dates and usage before it
    // looks for an issuer, so the error still reveals those problems.
    match certificate.verify_for_usage(&[], &[], &[], UnixTime::now(), usage, None, None) {
        Err(webpki::Error::CertExpired { .. }) => Err(FileProblem::Expired),
        Err(webpki::Error::CertNotValidYet { .. }) => Err(FileProblem::NotValidYet),
        Err(webpki::Error::RequiredEkuNotFoundContext(_)) => Err(FileProblem::UsageMissing { usage: usage_name }),
        _ => Ok(()),
    }
}

fn read(path: &Path) -> Result<Vec<u8>, FileProblem> {
    let mut bytes = Vec::new();
    let length = File::open(path)
        .and_then(|file| file.take(MAX_FILE_BYTES + 1).read_to_end(&mut bytes))
        .map_err(|error| FileProblem::Unreadable(error.to_string()))?;
    if length as u64 > MAX_FILE_BYTES { Err(FileProblem::TooLarge { max_bytes: MAX_FILE_BYTES }) } else { Ok(bytes) }
}

/// Parses one or more certificates.
fn parse_certificates(pem: &[u8]) -> Result<Vec<CertificateDer<'static>>, FileProblem> {
    let certificates: Vec<_> = CertificateDer::pem_slice_iter(clean_pem(pem).as_bytes())
        .collect::<Result<_, _>>()
        .map_err(|_| FileProblem::NotPem)?;
    if certificates.is_empty() { Err(FileProblem::NoCertificate) } else { Ok(certificates) }
}

fn root_store(certificates: Vec<CertificateDer<'_>>) -> Result<RootCertStore, FileProblem> {
    let mut roots = RootCertStore::empty();
    for certificate in certificates {
        roots.add(certificate).map_err(malformed)?;
    }
    Ok(roots)
}

fn parse_key(pem: &[u8]) -> Result<PrivateKeyDer<'static>, FileProblem> {
    let text = clean_pem(pem);
    // The first string marks an encrypted PKCS#8 key. The second marks an encrypted PKCS#1 or SEC1 key.
    if text.contains("BEGIN ENCRYPTED PRIVATE KEY") || text.contains("Proc-Type: 4,ENCRYPTED") {
        return Err(FileProblem::EncryptedKey);
    }
    PrivateKeyDer::from_pem_slice(text.as_bytes()).map_err(|error| match error {
        pem::Error::NoItemsFound => FileProblem::NoKey,
        _ => FileProblem::NotPem,
    })
}

fn malformed(error: impl ToString) -> FileProblem {
    FileProblem::MalformedCertificate(error.to_string())
}

fn error_mapper_for_file(kind: FileKind, path: &Path) -> impl FnOnce(FileProblem) -> TlsError {
    move |problem| TlsError::File { kind, path: path.to_owned(), problem }
}
