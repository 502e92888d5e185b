//! Tests of the MCP endpoint on real processes with two gateways: bad input, limits, and failures.
//!
//! Each test runs several check functions on one shared cluster. Each check has its own meshwork (team of agents).

/// Runs the checks one after the other, and fails with the errors of all checks that failed.
macro_rules! run_checks {
    ($fixture:expr, [$($check:ident),+ $(,)?]) => {{
        let outcomes = [$((stringify!($check), conclave_tests::claims::within(Box::pin($check($fixture))).await)),+];
        $fixture.finish(outcomes)
    }};
}

mod bad_input;
mod claims;
mod content;
mod edge;
mod failures;
mod fixture;
mod keys;
mod limits;
mod pages;
mod people;
mod removal;
mod repeats;
mod teamwork;
mod waits;
mod windows;
