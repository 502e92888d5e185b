//! Metrics, traces and logs of hosts and gateways. Wraps OpenTelemetry for the other crates.
//!
//! Every metric is defined in the registry, [`metrics`]. Components update [`instruments`], or report values on request
//! as a [`Source`]. The same [`figures`] (metric values) feed the Prometheus [`page`] and the OTLP export. [`trace`]
//! propagates a call's trace context and names its spans. [`start()`] starts logs, traces and metrics according to
//! [`settings`].
//!
//! Nothing here blocks on a collector, and nothing is sent unless one is configured. This crate must not know what its
//! metrics mean, nor depend on any other Conclave crate.

mod export;
pub mod figures;
pub mod instruments;
mod logs;
pub mod metric;
pub mod metrics;
mod otlp;
pub mod page;
pub mod process;
pub mod settings;
mod start;
mod start_times;
pub mod trace;

pub use figures::{Figures, Source};
pub use settings::{Collector, Identity, IgnoredVariable, LogFormat, Settings};
pub use start::{StartError, Telemetry, start};
