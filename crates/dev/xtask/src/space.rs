//! Checks the free space on the target directory's disk before a build.
//!
//! Build output accumulates unnoticed, and a full disk shows up as a compiler crash an hour later. If space is low,
//! incremental compilation caches are deleted. If it is still too low, the task fails before it builds anything.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, bail};

/// Free disk space above which no build caches are deleted. A cold build with all tests takes about half this space.
const ENOUGH_BYTES: u64 = 40 << 30;
/// Minimum free space. With less, even a mostly cached build may fail.
const LEAST_BYTES: u64 = 8 << 30;

/// Deletes the incremental compilation caches of the target directory if disk space is low. Fails if too little
/// space is free afterwards.
pub fn make(target: &Path) -> Result<()> {
    if available_bytes(target)? >= ENOUGH_BYTES {
        return Ok(());
    }
    for remembered in incremental_caches(target) {
        println!("little room on the disk: removing {}", remembered.display());
        fs::remove_dir_all(&remembered).with_context(|| remembered.display().to_string())?;
    }
    let left = available_bytes(target)?;
    if left < LEAST_BYTES {
        bail!("{} GiB are free where {} lies, and a build needs {}", left >> 30, target.display(), LEAST_BYTES >> 30);
    }
    Ok(())
}

/// Returns the incremental compilation cache folders of a target directory.
fn incremental_caches(target: &Path) -> Vec<PathBuf> {
    let profiles = fs::read_dir(target).into_iter().flatten().flatten();
    profiles.map(|profile| profile.path().join("incremental")).filter(|folder| folder.is_dir()).collect()
}

fn available_bytes(path: &Path) -> Result<u64> {
    let output = Command::new("df").args(["--output=avail", "--block-size=1"]).arg(path).output();
    let output = output.context("cannot run df")?;
    let text = String::from_utf8_lossy(&output.stdout);
    text.lines().nth(1).and_then(|line| line.trim().parse().ok()).context("cannot read what df wrote")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_incremental_cache_folders_are_selected_for_deletion() {
        let target = std::env::temp_dir().join(format!("conclave-space-{}", std::process::id()));
        for folder in ["release/incremental", "release/deps", "simulation/incremental"] {
            fs::create_dir_all(target.join(folder)).expect("a folder");
        }
        let mut found = incremental_caches(&target);
        found.sort();
        assert_eq!(found, [target.join("release/incremental"), target.join("simulation/incremental")]);
        assert!(available_bytes(&target).expect("a number") > 0);
        fs::remove_dir_all(&target).expect("removed");
    }
}
