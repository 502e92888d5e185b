//! Metrics, traces and logs of hosts and gateways. Wraps OpenTelemetry for the other crates.
//!
//! - [`metrics`] is the registry, which defines every metric.
//! - Components update the counters and histograms in [`instruments`]. A component can also implement [`Source`], to
//!   report its values when asked.
//! - [`figures`] holds the current metric values, for both the Prometheus [`page`] and the OTLP export.
//! - [`trace`] propagates a call's trace context and names its spans.
//! - [`start()`] starts logs, traces and metrics according to [`settings`].
//!
//! No code in this crate blocks on an OTLP collector. Nothing is exported unless a collector is configured. This crate
//! must not know what its metrics mean.

mod channel;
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
pub use start::{StartError, Telemetry, start, start_with_output};
