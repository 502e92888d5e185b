//! Regression tests that rerun the seeds with which the simulation found bugs.
//!
//! A seed determines the cluster and the faults of its run. If that mapping changes, a test may need a new seed to
//! trigger its bug. Each test was confirmed to fail when its bug was put back.

use std::process::Command;

/// Runs the simulation with `seed`, and panics if the run does not pass. For seeds that were found without files,
/// whose actors would change the schedule.
fn assert_seed_passes(seed: u64) {
    assert_seed_passes_with(seed, &["--no-files"]);
}

fn assert_seed_passes_with(seed: u64, flags: &[&str]) {
    if std::env::var_os("CONCLAVE_FULL").is_none() {
        return eprintln!("full form only: simulation: seed {seed}, which once found a bug");
    }
    let seed = seed.to_string();
    let output = Command::new(env!("CARGO_BIN_EXE_conclave-simulation")).args(["--seed", &seed]).args(flags).output();
    let output = output.expect("the simulation is built with its tests");
    let said = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success(), "seed {seed}: {said}\n{}", String::from_utf8_lossy(&output.stderr));
    assert!(said.contains("\"finding\":\"nothing\""), "seed {seed}: {said}");
}

/// Regression test for two bugs:
/// - A host permanently rejected a client's session. The client then reported an unanswered frame as rejected, although
///   another host had accepted that frame earlier.
/// - The rejecting host's wall clock was two hours off. The host trusted that clock, because it had no clock readings
///   from other hosts to compare with.
#[test]
fn unanswered_frames_have_an_unknown_outcome_when_a_host_rejects_their_session() {
    assert_seed_passes(15);
}

/// Covers a bug in which an etag of a deleted room matched a new room with the same name.
#[test]
fn etag_of_a_deleted_room_does_not_match_a_recreated_room() {
    assert_seed_passes(1);
}

/// Covers a bug that occurred with only two hosts up. One host's clock was two hours slow, but was accepted as correct.
/// While that host was leader, its log timestamps lagged several seconds behind, so it set a lease's deadline too
/// early. The lease then expired early once another host became leader.
#[test]
fn slow_clock_on_one_host_does_not_expire_leases_early() {
    assert_seed_passes(1793);
}

/// Covers a bug in which a new leader's fast clock formed a majority with the last reading of a silent host, whose
/// clock had been corrected meanwhile. The shard's time jumped two hours ahead.
#[test]
fn clocks_that_are_wrong_one_after_the_other_do_not_move_a_shards_time() {
    assert_seed_passes_with(6066, &[]);
}

/// Covers a bug in which a gateway's task never slept again once more than 128 writes of one bundle stream had been
/// abandoned.
#[test]
fn many_abandoned_writes_do_not_keep_a_gateway_busy() {
    assert_seed_passes_with(7279, &["--regroup"]);
}
