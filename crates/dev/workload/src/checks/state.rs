//! Checks a room's key-value state. The checks need not search for a linearization, because every change has its own
//! revision, which gives the order. They compare each operation with the changes in that order.
//!
//! The key-value entries are linearizable if the order of revisions agrees with real time ([`order`](super::order)),
//! and if the checks in [`writes`], [`reads`] and [`conditions`] pass. [`watchers`] and [`expiry`] check the other
//! guarantees of `docs/state.md`.
//!
//! A room deletes old changes, so the [`timeline`] can have ranges of revisions whose changes are unknown. A check is
//! skipped if it needs one of these unknown changes.

mod bounds;
#[cfg(test)]
mod builder;
pub mod conditions;
pub mod expiry;
pub mod reads;
mod timeline;
pub mod watchers;
pub mod writes;

use std::fmt::Display;

/// Formats an entry or a change for a violation message. Returns the word "nothing" for `None`.
fn format_optional_value(found: Option<impl Display>) -> String {
    found.map_or_else(|| "nothing".to_owned(), |found| found.to_string())
}
