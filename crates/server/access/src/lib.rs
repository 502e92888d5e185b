//! Turns every kind of credential into claims, and manages the credentials of projects.
//!
//! `conclave-auth` defines the credential formats, and the cluster table lists the credentials that each project
//! accepts. This crate combines the two, and never calls a host. The gateway makes those calls: it proposes the
//! credential changes that this crate plans, and it looks up room keys.
//!
//! Start reading at [`Verifier`]. Then read [`Identity`], which describes a verified credential and checks that it is
//! still valid, and [`manage`].

mod cache;
mod identity;
mod lives;
pub mod makers;
pub mod manage;
pub mod measure;
pub mod sign_in;
mod signing_keys;
mod system;
#[cfg(test)]
mod tests;
mod verifier;

pub use identity::{Credential, Identity};
pub use lives::{Bounds, issue_time};
pub use signing_keys::{console_token, operator_token, signing_key, signing_key_for_operator};
pub use verifier::{Verified, Verifier};
