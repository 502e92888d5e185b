//! Test code shared by several crates: conformance suites for trait implementations, and an engine with injectable
//! faults.
//!
//! This crate must not depend on the implementations that it tests. Instead, each suite receives a function that opens
//! the implementation under test. No production code depends on this crate. Start with
//! [`engine_suite`](mod@engine_suite).

pub mod engine_suite;
pub mod faulty_engine;
