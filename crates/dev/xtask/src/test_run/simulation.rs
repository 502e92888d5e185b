//! Runs the simulation in the CPU time that the other tests leave unused.
//!
//! The other test suites spend much of their time waiting for leases and timeouts, while the simulation only computes.
//! The simulation's clock is virtual, so a lack of CPU time cannot change its results.

use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result};

use crate::long_run::commit;
use crate::scale::small_or_full;
use crate::steps::Steps;

pub fn run_slow_network(sweep: &Path, steps: &mut Steps) -> Result<()> {
    let mut command = Command::new(sweep);
    command.args(["--slow", "--seeds", small_or_full("0..3", "0..9")]);
    steps.counted("a slow network", command)
}

/// Runs the program `sweep` for some seeds, the determinism check, and the scenarios with reassignments, lease
/// expiries, growth and copied disks.
pub fn run(sweep: &Path, root: &Path, steps: &mut Steps) -> Result<()> {
    for (name, arguments) in [
        // Even seeds send large items, and multiples of four fill disks.
        ("seeds", &["--regroup", "--seeds", small_or_full("3..5", "0..12")][..]),
        ("mishaps of reassignments", &["--protocol", "--seeds", small_or_full("0..2", "0..100")]),
        ("seeds, each twice", &["--twice", "--seeds", small_or_full("50..51", "50..54")]),
        ("leases that end", &["--expiries", small_or_full("1000", "2000")]),
        (
            "a cluster that grows",
            small_or_full(&["--grow", "--seeds", "0..2"][..], &["--grow", "--twice", "--seeds", "0..2"]),
        ),
        // Odd seeds repair the metadata group.
        ("repairs", &["--repair", "--seeds", small_or_full("0..2", "0..24")]),
        // Even and odd seeds reset the disk in different ways.
        ("a clone and a reset disk", &["--copies", "--seeds", "2..5"]),
    ] {
        let mut command = Command::new(sweep);
        command.args(arguments);
        steps.counted(name, command)?;
    }
    // A new seed may find an old bug, which must not keep an unrelated change from passing CI.
    if small_or_full(true, false) {
        steps.leave_to_full_form(
            "simulation: bad disks, the planted bugs of reassignments and repairs, and the seed of the commit",
        );
        return Ok(());
    }
    let mut command = Command::new(sweep);
    command.args(["--protocol", "--seconds", "30", "--mutations"]);
    steps.counted("planted bugs of reassignments", command)?;
    let mut command = Command::new(sweep);
    command.args(["--repair", "--mutations"]);
    steps.counted("planted bugs of repairs", command)?;
    let mut command = Command::new(sweep);
    command.args(["--disks", "--seeds", "0..8"]);
    steps.counted("hung and slow disks", command)?;
    let mut command = Command::new(sweep);
    command.args(["--full-disk", "--seeds", "0..6"]);
    steps.counted("a full disk", command)?;
    let seed = seed_of(&commit(root)?)?;
    let mut command = Command::new(sweep);
    command.args(["--seeds", &format!("{seed}..{}", seed + 1)]);
    steps.counted(&format!("seed {seed}, from the commit"), command)
}

/// Reads the first seven digits of a commit's hash as a number.
fn seed_of(commit: &str) -> Result<u64> {
    let seed = commit.get(..7).and_then(|digits| u64::from_str_radix(digits, 16).ok());
    seed.with_context(|| format!("`{commit}` is not the hash of a commit"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seed_follows_from_the_hash_however_it_is_abbreviated() {
        assert_eq!(
            ["1641e12", "1641e12e", "9601a63"].map(|hash| seed_of(hash).unwrap()),
            [0x1641e12, 0x1641e12, 0x9601a63]
        );
        assert!(seed_of("unknown").is_err());
    }
}
