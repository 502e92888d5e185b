//! Renders the Helm chart with the real `helm`. Checks the output against the committed manifests, the Kubernetes
//! schemas and the `conclave` binary.
//!
//! `CONCLAVE_REWRITE=1 cargo xtask test golden_manifests` regenerates `helm/golden`. Nothing here runs in a Kubernetes
//! cluster; `cargo xtask kube` does that.

mod binary;
mod containers;
mod defaults;
mod installed;
mod kit;
mod manifest;
mod monitoring;
mod network;
mod packaging;
mod rendering;
mod restore;
mod scaling;
mod tls;
mod upgrade;
mod values;
