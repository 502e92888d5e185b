//! Runs `conclave mesh …` as users and editors do, against real clusters.
//!
//! Each test starts one cluster and runs several checks on it. Each check uses a separate team of agents (meshwork).

mod bridge;
mod bridge_outages;
mod bridge_process;
mod editor_verbs;
mod keychain;
mod relay;
mod setup;
mod user;
mod verbs;
