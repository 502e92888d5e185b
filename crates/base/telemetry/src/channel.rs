//! Connects to an OTLP collector, with TLS if its address starts with `https://`.

use std::time::Duration;

use conclave_tls::{ClientTls, TlsError};
use tonic::transport::{Channel, Endpoint};

use crate::settings::Collector;

const CONNECT_WITHIN: Duration = Duration::from_secs(5);

#[derive(Debug, thiserror::Error)]
pub enum ChannelError {
    #[error("set both OTEL_EXPORTER_OTLP_CLIENT_CERTIFICATE and OTEL_EXPORTER_OTLP_CLIENT_KEY, or neither")]
    IncompleteIdentity,
    #[error(transparent)]
    Tls(#[from] TlsError),
}

/// Returns a channel that connects on first use and reconnects after a lost connection.
pub fn open(collector: &Collector) -> Result<Channel, ChannelError> {
    let endpoint = Endpoint::from(collector.address.clone()).connect_timeout(CONNECT_WITHIN).timeout(collector.timeout);
    let Some(files) = &collector.tls else { return Ok(endpoint.connect_lazy()) };
    if files.cert.is_some() != files.key.is_some() {
        return Err(ChannelError::IncompleteIdentity);
    }
    let tls = ClientTls::from_files(files.ca.as_deref(), files.cert.as_deref().zip(files.key.as_deref()))?;
    Ok(tls.network_to_collector().connect_lazy(&endpoint))
}
