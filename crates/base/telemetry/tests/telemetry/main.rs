//! Tests the export of telemetry, and that the committed dashboards and documentation match the metrics registry.
//!
//! Logging starts only once per process, so each test needs a process of its own, as cargo-nextest gives it.

mod dashboards;
mod hanging_collector;
mod no_collector;
mod reference;
mod sink;
