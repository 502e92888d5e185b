//! Reads and writes the objects of an S3-compatible store.
//!
//! This crate is the only user of `object_store`, and must not know what an object means. Start at [`Objects`].

mod bucket;
mod error;
mod objects;
mod settings;
mod transport;
mod trust;
mod xml;

pub use error::ObjectError;
pub use objects::Objects;
pub use objects::locks::{LockState, ObjectLock};
pub use objects::versions::{Version, VersionMarker, VersionPage};
pub use settings::{OpenError, StoreUrl};
