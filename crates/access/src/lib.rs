//! Turns every kind of credential into claims, and manages the credentials of projects.
//!
//! `conclave-auth` knows the formats, and the cluster table lists what each project accepts. This crate combines the
//! two. It calls no host: the gateway proposes the planned changes and looks up room keys.
//!
//! Start with [`Verifier`], then [`Identity`] (the result, and whether it still holds) and [`manage`].

mod cache;
mod identity;
pub mod manage;
pub mod measure;
mod signing_keys;
#[cfg(test)]
mod tests;
mod verifier;

pub use identity::{Credential, Identity};
pub use signing_keys::{operator_token, signing_key_for_operator};
pub use verifier::{Verified, Verifier};
