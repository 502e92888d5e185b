//! A fuzzer for Conclave's parsers. Every malformed input must be either rejected or accepted without harm.
//!
//! [`target`] defines the fuzz targets and their invariants: updates, whole documents, state vectors, y-protocols
//! messages, the editor side of a session, session frames, and log entries. Inputs are real ones ([`corpus`]),
//! generated ones ([`grammar`]), and mutations of both ([`mutate`]), all derived from a seed. Stack overflows and
//! out-of-memory errors cannot be caught, so a [`worker`] process runs the inputs and a [`supervisor`] reports which
//! input crashed it.
//!
//! No fuzzing crate is used, because `cargo-fuzz` and bolero's mutating engines need a nightly compiler and a manually
//! installed tool. Without those engines, bolero under `cargo test` only replays corpus files and tries random bytes,
//! which are rarely valid updates. It also runs in one process, so a stack overflow does not reveal its input, and it
//! adds about twenty crates. This fuzzer is a few hundred lines. It has no coverage guidance; instead it keeps mutating
//! inputs that pass.
//!
//! `cargo test -p conclave-fuzz` runs the same inputs every time; `cargo xtask fuzz` runs new ones for minutes. Each
//! finding is printed as a line for `corpus/regressions.txt`, whose inputs run first. `cargo run -p conclave-fuzz --
//! <that line>` replays a single finding.

pub mod corpus;
pub mod grammar;
pub mod input;
pub mod mutate;
pub mod random;
pub mod report;
pub mod supervisor;
pub mod target;
pub mod worker;
