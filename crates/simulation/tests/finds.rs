//! Regression tests that rerun the seeds with which the simulation found bugs.
//!
//! If the way plans are derived from seeds changes, a test may need a new seed. Each test was seen to fail with its bug
//! reintroduced.

use std::process::Command;

/// Runs a seed and panics with its findings, if there are any.
fn assert_seed_passes(seed: u64) {
    let seed = seed.to_string();
    let output = Command::new(env!("CARGO_BIN_EXE_conclave-simulation")).args(["--seed", &seed]).output();
    let output = output.expect("the simulation is built with its tests");
    let said = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success(), "seed {seed}: {said}\n{}", String::from_utf8_lossy(&output.stderr));
    assert!(said.contains("\"finding\":\"nothing\""), "seed {seed}: {said}");
}

/// Covers two bugs:
/// - When a session was permanently rejected, it reported a frame in flight as rejected, although an earlier host had
///   accepted that frame.
/// - The host that rejected the session had heard from no other host. It therefore trusted its own wall clock, which
///   was two hours off.
#[test]
fn rejected_session_reports_frames_in_flight_as_unknown() {
    assert_seed_passes(15);
}

/// Covers a bug in which an etag of a deleted room matched a new room with the same name.
#[test]
fn etag_of_a_deleted_room_does_not_match_a_recreated_room() {
    assert_seed_passes(1);
}

/// Covers a bug in which, with only two hosts up, one host's clock was taken as correct although it was two hours slow.
/// As leader, that host used a time several seconds in the past. Under the next leader, a lease then expired early.
#[test]
fn slow_clock_on_one_host_does_not_expire_leases_early() {
    assert_seed_passes(1793);
}
