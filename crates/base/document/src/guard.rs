//! Catches panics in calls into yrs.

use std::panic::{AssertUnwindSafe, catch_unwind};

/// A panic in yrs, with its message.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("yrs panicked: {0}")]
pub struct Panicked(pub String);

/// Runs `work` and catches a panic. After a panic, the caller must discard the data that `work` borrowed.
pub fn catch<T>(work: impl FnOnce() -> T) -> Result<T, Panicked> {
    catch_unwind(AssertUnwindSafe(work)).map_err(|payload| {
        let message = payload.downcast_ref::<&str>().map(|text| (*text).to_owned());
        Panicked(message.or_else(|| payload.downcast_ref::<String>().cloned()).unwrap_or_default())
    })
}
