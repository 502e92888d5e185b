//! A test workload that records every request and reply in a history, and the checker for that history.
//!
//! [`load`] uses only the public client API. The same workload can therefore run against real processes and against
//! simulated hosts. [`checks`] are pure functions. This crate must not know how faults are injected.

pub mod checks;
pub mod dice;
pub mod history;
pub mod load;
pub mod news;
pub mod patience;
mod wgl;
