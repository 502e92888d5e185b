//! Renders the Helm chart with the real `helm`. Checks the output against the committed manifests, the Kubernetes
//! schemas and the `conclave` binary.
//!
//! `CONCLAVE_REWRITE=1 cargo xtask test golden_manifests` regenerates `helm/golden`. Nothing here runs in a Kubernetes
//! cluster; `cargo xtask kube` does that.

#[path = "chart/binary.rs"]
mod binary;
#[path = "chart/installed.rs"]
mod installed;
#[path = "chart/kit.rs"]
mod kit;
#[path = "chart/manifest.rs"]
mod manifest;
#[path = "chart/monitoring.rs"]
mod monitoring;
#[path = "chart/network.rs"]
mod network;
#[path = "chart/packaging.rs"]
mod packaging;
#[path = "chart/rendering.rs"]
mod rendering;
#[path = "chart/scaling.rs"]
mod scaling;
#[path = "chart/tls.rs"]
mod tls;
#[path = "chart/upgrade.rs"]
mod upgrade;
#[path = "chart/values.rs"]
mod values;
