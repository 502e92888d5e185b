//! Runs the simulation in the CPU time that the other tests leave unused.
//!
//! The other test suites spend much of their time waiting for leases and timeouts, while the simulation only computes.
//! The simulation's clock is virtual, so a lack of CPU time cannot change its results.

use std::path::Path;
use std::process::Command;

use anyhow::Result;

use crate::scale::small_or_full;
use crate::steps::Steps;

/// Runs the program `sweep` for some seeds, the determinism check, and the scenarios with lease expiries,
/// growth and copied disks.
pub fn run(sweep: &Path, mut steps: Steps) -> Result<Steps> {
    for (name, arguments) in [
        // Even seeds send large items, and multiples of four fill disks.
        ("seeds", &["--seeds", small_or_full("2..5", "0..12")][..]),
        ("seeds, each twice", &["--twice", "--seeds", small_or_full("50..52", "50..54")]),
        ("leases that end", &["--expiries", small_or_full("1000", "2000")]),
        ("a cluster that grows", &["--grow", "--twice", "--seeds", "0..2"]),
        // Even and odd seeds reset the disk in different ways.
        ("a clone and a reset disk", &["--copies", "--seeds", "2..5"]),
    ] {
        let mut command = Command::new(sweep);
        command.args(arguments);
        steps.counted(name, command)?;
    }
    Ok(steps)
}
