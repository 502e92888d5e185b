//! Adjusts the modification times of source files, so that several git checkouts can share one cargo target directory.
//!
//! Cargo identifies a workspace crate by its path relative to the workspace, so all checkouts share the crate's
//! artifacts. Cargo rebuilds a crate only if a source file is newer than those artifacts. If another checkout has just
//! built the crate, this checkout's sources are older than the artifacts. Cargo would then skip the build, even if the
//! sources differ.
//!
//! A file named `checkout` in the target directory records which checkout built the artifacts, with the hash and
//! modification time of each source file. If a source file still has the recorded hash, this module sets its
//! modification time to the recorded one, so cargo reuses the artifacts. Every other source file gets the current time,
//! so cargo rebuilds its crate.
//!
//! Running cargo directly, without `cargo xtask`, makes the record out of date. In that case all source files get the
//! current time.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use anyhow::{Context, Result};

const NOTE: &str = "checkout";
/// The workspace folders that contain compiled sources.
const SOURCES: [&str; 4] = ["crates", "tests", "bench", "proto"];

/// Content hash and modification time of each source file.
type Known = BTreeMap<String, (u64, SystemTime)>;

/// Lets several checkouts share the build folder `target`. Sets the modification times of this checkout's source files,
/// so that cargo rebuilds the files that differ from those last built there. Does nothing if this checkout was the last
/// to use `target`.
pub fn claim(root: &Path, target: &Path) -> Result<()> {
    let note = fs::read_to_string(target.join(NOTE)).unwrap_or_default();
    if note.lines().next() == Some(&root.display().to_string()) {
        return Ok(());
    }
    let known = if is_built_sources_record_current(target) { parse(&note) } else { Known::new() };
    let now = SystemTime::now();
    for file in sources(root)? {
        let same = known.get(&name(root, &file)).filter(|(held, _)| hash(&file).is_ok_and(|hash| hash == *held));
        let time = same.map_or(now, |(_, since)| *since);
        File::open(&file)?.set_modified(time).with_context(|| file.display().to_string())?;
    }
    remember(root, target)
}

/// Records the hash and modification time of each source file after a build. The next checkout that uses the target
/// directory compares its own sources with this record.
pub fn remember(root: &Path, target: &Path) -> Result<()> {
    fs::create_dir_all(target)?;
    let mut note = format!("{}\n", root.display());
    for file in sources(root)? {
        let since = fs::metadata(&file)?.modified()?.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        note.push_str(&format!("{} {} {}\n", since.as_nanos(), hash(&file)?, name(root, &file)));
    }
    fs::write(target.join(NOTE), note).with_context(|| target.display().to_string())
}

fn parse(note: &str) -> Known {
    let known = |line: &str| {
        let mut parts = line.splitn(3, ' ');
        let since = Duration::from_nanos(parts.next()?.parse().ok()?);
        let held = parts.next()?.parse().ok()?;
        Some((parts.next()?.to_owned(), (held, SystemTime::UNIX_EPOCH + since)))
    };
    note.lines().skip(1).filter_map(known).collect()
}

/// True if the file in `target` that records the built sources is up to date. The file is up to date if no workspace
/// crate has been built since the file was written.
fn is_built_sources_record_current(target: &Path) -> bool {
    let modified = |path: &Path| fs::metadata(path).and_then(|meta| meta.modified()).ok();
    let Some(noted) = modified(&target.join(NOTE)) else { return false };
    let entries = |folder: &Path| fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path());
    let fingerprints = entries(target).flat_map(|profile| entries(&profile.join(".fingerprint")).collect::<Vec<_>>());
    let ours = |path: &PathBuf| path.file_name().is_some_and(|name| name.to_string_lossy().starts_with("conclave"));
    let mut files = fingerprints.filter(ours).flat_map(|folder| entries(&folder).collect::<Vec<_>>());
    files.all(|file| modified(&file).is_some_and(|built| built <= noted))
}

/// Lists all files in the source folders. Files of every type count, because a crate may embed any file at compile
/// time.
fn sources(root: &Path) -> Result<Vec<PathBuf>> {
    let (mut found, mut folders) = (Vec::new(), SOURCES.map(|folder| root.join(folder)).to_vec());
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(&folder).with_context(|| folder.display().to_string())? {
            let path = entry?.path();
            match path.is_dir() {
                // Skip installed npm packages, which are not part of the checkout's source code.
                true if path.ends_with("node_modules") => {}
                true => folders.push(path),
                false => found.push(path),
            }
        }
    }
    Ok(found)
}

fn name(root: &Path, file: &Path) -> String {
    file.strip_prefix(root).unwrap_or(file).display().to_string()
}

fn hash(file: &Path) -> Result<u64> {
    let mut hasher = DefaultHasher::new();
    fs::read(file).with_context(|| file.display().to_string())?.hash(&mut hasher);
    Ok(hasher.finish())
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Folders(PathBuf);

    impl Folders {
        fn new(name: &str) -> Folders {
            let folders =
                Folders(std::env::temp_dir().join(format!("conclave-checkout-{name}-{}", std::process::id())));
            for root in ["ours", "theirs"] {
                SOURCES.iter().for_each(|sources| {
                    fs::create_dir_all(folders.0.join(root).join(sources)).expect("folders");
                });
            }
            folders
        }

        fn write(&self, root: &str, content: &str) -> PathBuf {
            let source = self.0.join(root).join("crates/lib.rs");
            fs::write(&source, content).expect("a source");
            source
        }

        fn claim(&self, root: &str) {
            claim(&self.0.join(root), &self.0.join("target")).expect("claimed");
        }
    }

    impl Drop for Folders {
        fn drop(&mut self) {
            let _ = fs::remove_dir_all(&self.0);
        }
    }

    fn modification_time(file: &Path) -> SystemTime {
        fs::metadata(file).and_then(|meta| meta.modified()).expect("a time")
    }

    fn backdate_file(file: &Path) -> SystemTime {
        let long_ago = SystemTime::UNIX_EPOCH + Duration::from_secs(1);
        File::open(file).and_then(|file| file.set_modified(long_ago)).expect("aged");
        long_ago
    }

    #[test]
    fn file_gets_the_mtime_of_an_identical_file_that_was_built_in_another_checkout() {
        let folders = Folders::new("same");
        let (ours, theirs) = (folders.write("ours", "same"), folders.write("theirs", "same"));
        let long_ago = backdate_file(&ours);
        folders.claim("ours");
        assert!(modification_time(&ours) > long_ago, "nobody built it yet");
        let built = backdate_file(&ours);
        remember(&folders.0.join("ours"), &folders.0.join("target")).expect("noted");
        folders.claim("theirs");
        assert_eq!(modification_time(&theirs), built);
        folders.write("ours", "other");
        backdate_file(&ours);
        folders.claim("ours");
        assert!(modification_time(&ours) > built, "it was never built");
    }

    #[test]
    fn sources_get_the_current_time_after_cargo_has_run_outside_xtask() {
        let folders = Folders::new("unnoted");
        let (ours, theirs) = (folders.write("ours", "same"), folders.write("theirs", "same"));
        folders.claim("ours");
        let built = backdate_file(&ours);
        remember(&folders.0.join("ours"), &folders.0.join("target")).expect("noted");
        let fingerprint = folders.0.join("target/release/.fingerprint/conclave-room-1");
        fs::create_dir_all(&fingerprint).expect("a folder");
        let file = fingerprint.join("dep-lib-conclave_room");
        fs::write(&file, "").expect("a file");
        let later = SystemTime::now() + Duration::from_secs(60);
        File::open(&file).and_then(|file| file.set_modified(later)).expect("a time");
        folders.claim("theirs");
        assert!(modification_time(&theirs) > built);
    }
}
