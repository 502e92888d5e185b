//! Reads and writes the objects of an S3-compatible store.
//!
//! This crate is the only user of `object_store`, and must not know what an object means. Start at [`Objects`].

mod objects;
mod settings;
mod transport;

pub use objects::{ObjectError, Objects};
pub use settings::{OpenError, StoreUrl};
