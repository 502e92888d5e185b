//! Turns a failed TLS handshake of an outgoing connection into an error message with cause and remedy.

use std::io;

use rustls::{AlertDescription, CertificateError, Error};

use crate::{Destination, TLS_REQUIRED};

const HANDSHAKE_FAILED: &str = "the TLS handshake failed";

/// True if a call's error message reports a failed TLS handshake, or plain text on a TLS port. This function matches
/// the text because gRPC does not preserve the type of a connection's error.
pub fn is_tls_failure(message: &str) -> bool {
    message.contains(HANDSHAKE_FAILED) || message.contains(TLS_REQUIRED)
}

/// Returns the TLS error that caused `error`, or `None` if the connection itself failed.
pub(crate) fn underlying_tls_error(error: &io::Error) -> Option<&Error> {
    error.get_ref()?.downcast_ref()
}

pub(crate) fn explain_failed_handshake(error: &io::Error, destination: Destination) -> io::Error {
    const USE_HTTP: &str = "use an address that starts with http://";
    let (ca_setting, identity_settings, use_plain_text) = match destination {
        Destination::Gateway => ("--tls-ca", "--tls-cert and --tls-key", USE_HTTP),
        Destination::Host => (
            "--node-tls-ca",
            "--node-tls-cert and --node-tls-key",
            "give --node-tls-mode accept until every host has a certificate",
        ),
        Destination::Collector => (
            "OTEL_EXPORTER_OTLP_CERTIFICATE",
            "OTEL_EXPORTER_OTLP_CLIENT_CERTIFICATE and OTEL_EXPORTER_OTLP_CLIENT_KEY",
            USE_HTTP,
        ),
    };
    let explanation = match underlying_tls_error(error) {
        Some(Error::InvalidCertificate(problem)) => explain_server_certificate(problem, ca_setting),
        Some(Error::AlertReceived(alert)) => explain_alert(*alert, identity_settings),
        Some(Error::InvalidMessage(_)) => format!("the server does not use TLS on this port: {use_plain_text}"),
        Some(other) => other.to_string(),
        None => format!("the server closed the connection ({error}); if it does not use TLS, {use_plain_text}"),
    };
    io::Error::new(error.kind(), format!("{HANDSHAKE_FAILED}: {explanation}"))
}

fn explain_server_certificate(problem: &CertificateError, setting: &str) -> String {
    match problem {
        // `BadSignature` also indicates an unknown CA: it occurs if a trusted CA has the same name as the server's CA,
        // but a different key.
        CertificateError::UnknownIssuer | CertificateError::BadSignature => {
            format!("the server's certificate is signed by an unknown CA: give that CA's certificate with {setting}")
        }
        CertificateError::Expired | CertificateError::ExpiredContext { .. } => {
            "the server's certificate has expired: renew the certificate, or correct this machine's clock".to_owned()
        }
        CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. } => {
            format!("{problem}: connect by a name in the server's certificate, or issue one for this name")
        }
        _ => format!("the server's certificate is invalid ({problem}): issue a new server certificate from a CA"),
    }
}

fn explain_alert(alert: AlertDescription, settings: &str) -> String {
    let cause = match alert {
        AlertDescription::CertificateRequired => "the server requires a client certificate",
        AlertDescription::CertificateExpired => "the client certificate has expired or is not valid yet",
        AlertDescription::UnknownCA | AlertDescription::DecryptError => {
            "the client certificate is signed by a CA that the server does not trust"
        }
        AlertDescription::BadCertificate
        | AlertDescription::UnsupportedCertificate
        | AlertDescription::CertificateUnknown => "the server does not accept the client certificate",
        _ => return format!("the server sent the alert {alert:?}: look at the server's log"),
    };
    format!("{cause}: give a valid certificate with {settings}")
}
