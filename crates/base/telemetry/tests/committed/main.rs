//! Tests that the committed dashboards and documentation match the metrics registry.

mod dashboards;
mod reference;
