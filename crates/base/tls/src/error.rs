//! Errors of loading and creating certificates.

use std::fmt;
use std::path::PathBuf;

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TlsError {
    #[error("the {kind} file {} {problem}", path.display())]
    File { kind: FileKind, path: PathBuf, problem: FileProblem },
    #[error("the system has no CA certificates for TLS: install them, or name a CA file")]
    NoSystemRoots,
    #[error("cannot start the thread that reloads the TLS files: {0}")]
    ReloadThread(String),
    #[error("cannot create a certificate: {0}")]
    Create(String),
}

/// The purpose of a PEM file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FileKind {
    Certificate,
    Key,
    Ca,
}

impl fmt::Display for FileKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            FileKind::Certificate => "certificate",
            FileKind::Key => "key",
            FileKind::Ca => "CA",
        })
    }
}

/// Reason why a PEM file cannot be used. No variant quotes the file, because the file may hold a private key.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum FileProblem {
    #[error("cannot be read: {0}")]
    Unreadable(String),
    #[error("is larger than {max_bytes} bytes: name a PEM file")]
    TooLarge { max_bytes: u64 },
    #[error("is not valid PEM: check that the file is complete")]
    NotPem,
    #[error("holds no certificate: name a PEM file with a BEGIN CERTIFICATE line")]
    NoCertificate,
    #[error("holds a certificate that cannot be parsed ({0}): use an X.509 version 3 certificate")]
    MalformedCertificate(String),
    #[error("holds no private key: name a PEM file with a key in PKCS#8, PKCS#1 or SEC1 format")]
    NoKey,
    #[error("holds an encrypted key: remove the passphrase, for example with `openssl pkey`")]
    EncryptedKey,
    #[error("holds an unsupported key: use RSA with 2048 to 4096 bits, ECDSA with P-256 or P-384, or Ed25519")]
    UnsupportedKey,
    #[error("does not match the first certificate in {}: name the key of that certificate", certificate.display())]
    KeyMismatch { certificate: PathBuf },
    #[error("holds a certificate that has expired: renew the certificate")]
    Expired,
    #[error("holds a certificate that is not valid yet: check this machine's clock")]
    NotValidYet,
    #[error("holds a certificate that does not allow {usage}: issue one with that extended key usage")]
    UsageMissing { usage: &'static str },
    #[error(
        "holds a certificate that is not valid for {name}, the advertised address of this host: issue one with that \
         subject alternative name"
    )]
    WrongName { name: String },
    #[error(
        "holds a certificate that this node's own CA file {} rejects ({reason}): add the issuing CA to the CA files of \
         all nodes, and append any intermediate certificates to the certificate file",
        ca.display()
    )]
    RejectedByOwnCa { ca: PathBuf, reason: String },
}
