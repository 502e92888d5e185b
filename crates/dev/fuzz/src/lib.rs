//! A fuzzer for Conclave's parsers. Every malformed input must be either rejected or accepted without harm.
//!
//! [`target`] defines the fuzz targets and their invariants. The targets cover updates, whole documents, state vectors,
//! y-protocols messages, the editor side of a session, session frames, and log entries. An input is recorded
//! ([`corpus`]), generated ([`grammar`]), or a mutation of a recorded or generated input ([`mutate`]). One random seed
//! determines all inputs. A process cannot catch its own stack overflow or out-of-memory error. The inputs therefore
//! run in a [`worker`] process, and a [`supervisor`] reports which input crashed the worker.
//!
//! This fuzzer is a few hundred lines and has no coverage guidance; it keeps mutating inputs that passed all checks. We
//! use no fuzzing crate, for these reasons:
//! - `cargo-fuzz` and the mutating engines of the bolero crate need a nightly compiler and a manually installed tool.
//! - Without those engines, bolero under `cargo test` only replays corpus files and tries random bytes. Random bytes
//!   are rarely valid updates.
//! - bolero runs in one process, so it cannot report which input overflowed the stack.
//! - bolero adds about twenty dependencies.
//!
//! `cargo test -p conclave-fuzz` runs the same inputs every time; `cargo xtask long fuzz` runs new inputs for minutes.
//! The fuzzer prints each failing input as a line to add to `corpus/regressions.txt`. That file's inputs run first.
//! `cargo run -p conclave-fuzz -- <that line>` replays a single failing input.

pub mod corpus;
pub mod grammar;
pub mod input;
pub mod mutate;
pub mod random;
pub mod report;
pub mod supervisor;
pub mod target;
pub mod worker;
