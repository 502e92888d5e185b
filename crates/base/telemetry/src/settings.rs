//! Telemetry settings.
//!
//! A program first reads the settings from OpenTelemetry's environment variables ([`Settings::from_variables`]). It
//! then overrides individual fields from its own configuration.

mod environment;
mod variables;

use std::path::PathBuf;
use std::time::Duration;

pub use variables::IgnoredVariable;

#[derive(Debug, Clone, PartialEq)]
pub struct Settings {
    pub identity: Identity,
    /// Collector for traces. `None` disables their export.
    pub traces: Option<Collector>,
    /// Collector for metrics. `None` disables their export.
    pub metrics: Option<Collector>,
    /// Fraction of calls, from 0 to 1, for which this process starts a new trace. The fraction applies only to calls
    /// without trace context. For the other calls, the caller has already decided whether they are traced.
    pub sampled: f64,
    /// Interval between exports of metrics. Default 60 s.
    pub metric_interval: Duration,
    /// Log filter, in the syntax of `tracing`.
    pub log: String,
    pub log_format: LogFormat,
    /// Environment variables with invalid values. They are logged once logging has started.
    pub ignored: Vec<IgnoredVariable>,
}

/// Identifies the process that sends the telemetry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Identity {
    /// Service name, such as `conclave-host`.
    pub service: String,
    /// Id of this instance of the service.
    pub instance: String,
    /// Additional resource attributes set by the operator.
    pub attributes: Vec<(String, String)>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LogFormat {
    /// Human-readable text.
    Text,
    /// One JSON object per line.
    Json,
}

/// An OpenTelemetry collector that accepts OTLP over gRPC.
#[derive(Debug, Clone, PartialEq)]
pub struct Collector {
    pub address: http::Uri,
    /// `None` means plain text.
    pub tls: Option<CollectorTls>,
    /// Headers to send with every export, for example the collector's API key.
    pub headers: http::HeaderMap,
    /// Timeout of one export. Default 10 s.
    pub timeout: Duration,
}

/// The PEM files for TLS to a collector.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct CollectorTls {
    /// CA of the collector's certificate. `None` means the system's CAs.
    pub ca: Option<PathBuf>,
    /// Client certificate, for a collector that requires one.
    pub cert: Option<PathBuf>,
    pub key: Option<PathBuf>,
}

impl Identity {
    /// Returns the identity as OpenTelemetry resource attributes.
    pub(crate) fn pairs(&self) -> impl Iterator<Item = (&str, &str)> {
        let own = [("service.name", self.service.as_str()), ("service.instance.id", self.instance.as_str())];
        own.into_iter().chain(self.attributes.iter().map(|(key, value)| (key.as_str(), value.as_str())))
    }
}
