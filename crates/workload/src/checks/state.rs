//! Checks a room's key-value state. Every change has its own revision, so the checks compare each operation with the
//! changes in revision order, and need no search for a linearization.
//!
//! Entries are linearizable if revisions agree with real time ([`order`](super::order)) and the checks of [`writes`],
//! [`reads`] and [`conditions`] hold. [`watchers`] and [`expiry`] check the other guarantees of `docs/state.md`.
//!
//! A room drops old changes, so the [`timeline`] can have ranges of revisions whose changes are not known. A check that
//! would need a change from such a range is skipped.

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

/// Formats an entry or a change for a violation message.
fn format_or_say_nothing(found: Option<impl Display>) -> String {
    found.map_or_else(|| "nothing".to_owned(), |found| found.to_string())
}
