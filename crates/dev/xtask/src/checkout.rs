//! Adjusts the modification times of source files, so that several git checkouts can share one cargo target directory.
//!
//! Cargo identifies a workspace crate by its path relative to the workspace, so all checkouts share the crate's
//! artifacts. Cargo rebuilds a crate only if a source file is newer than those artifacts. If another checkout has just
//! built the crate, this checkout's sources are older than the artifacts. Cargo would then skip the build, even if the
//! sources differ.
//!
//! A file named `built-sources` in the target directory records which checkout built the artifacts, with the hash and
//! modification time of each source file. If a source file still has the recorded hash, this module sets its
//! modification time to the recorded one, so cargo reuses the artifacts. Every other source file gets the current time,
//! so cargo rebuilds its crate.
//!
//! Running cargo directly, without `cargo xtask`, makes artifacts from sources that the record does not describe. This
//! module deletes the fingerprints of those artifacts, so cargo rebuilds them.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use anyhow::{Context, Result};

/// Environment variable that names the checkout when cargo-nextest starts this program.
pub const ROOT_VARIABLE: &str = "CONCLAVE_CHECKOUT";
const NOTE: &str = "built-sources";
/// The workspace folders that contain compiled sources.
const SOURCES: [&str; 4] = ["crates", "tests", "bench", "proto"];

/// Content hash and modification time of each source file.
type Known = BTreeMap<String, (u64, SystemTime)>;

/// Returns the top folder of the checkout in which `cargo xtask` runs. The path is read at run time, because this
/// program may have been compiled in another checkout.
pub fn root() -> Result<PathBuf> {
    if let Some(root) = std::env::var_os(ROOT_VARIABLE) {
        return Ok(root.into());
    }
    let package = std::env::var_os("CARGO_MANIFEST_DIR").context("start this program with `cargo xtask`")?;
    Path::new(&package).join("../../..").canonicalize().context("cannot find the workspace")
}

/// Lets several checkouts share the build folder `target`. Afterwards cargo rebuilds every crate whose artifacts may
/// come from sources other than those in `root`.
pub fn claim(root: &Path, target: &Path) -> Result<()> {
    let note = fs::read_to_string(target.join(NOTE)).unwrap_or_default();
    let noted = modified(&target.join(NOTE)).unwrap_or(SystemTime::UNIX_EPOCH);
    delete_fingerprints_newer_than(noted, target)?;
    let was_last_user = note.lines().next() == Some(&root.display().to_string());
    let (known, now) = (parse(&note), SystemTime::now());
    for file in sources(root)? {
        let same = known.get(&name(root, &file)).filter(|(held, _)| hash(&file).is_ok_and(|hash| hash == *held));
        let time = match same {
            Some(_) if was_last_user => continue,
            Some((_, since)) => *since,
            // The file is newer than all artifacts, so cargo notices the change by itself.
            None if modified(&file).is_some_and(|changed| changed > noted) => continue,
            None => now,
        };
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
    // Replace the record in one step. Another xtask that read half of it would rebuild everything.
    let next = target.join(format!("{NOTE}.{}", std::process::id()));
    fs::write(&next, note)
        .and_then(|()| fs::rename(&next, target.join(NOTE)))
        .with_context(|| next.display().to_string())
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

fn modified(path: &Path) -> Option<SystemTime> {
    fs::metadata(path).and_then(|meta| meta.modified()).ok()
}

/// Makes cargo rebuild the workspace's artifacts that were built after `noted`. Cargo keeps a fingerprint of each
/// artifact, and rebuilds an artifact whose fingerprint is missing.
fn delete_fingerprints_newer_than(noted: SystemTime, target: &Path) -> Result<()> {
    let entries = |folder: &Path| fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path());
    let packages = entries(target).flat_map(|profile| entries(&profile.join("build")).collect::<Vec<_>>());
    let ours = |path: &PathBuf| path.file_name().is_some_and(|name| name.to_string_lossy().starts_with("conclave"));
    let artifacts = packages.filter(ours).flat_map(|package| entries(&package).collect::<Vec<_>>());
    let files = artifacts.flat_map(|artifact| entries(&artifact.join("fingerprint")).collect::<Vec<_>>());
    for file in files.filter(|file| modified(file).is_some_and(|built| built > noted)) {
        fs::remove_file(&file).with_context(|| file.display().to_string())?;
    }
    Ok(())
}

/// Lists all files in the source folders. Files of every type count, because a crate may embed any file at compile
/// time. Also lists the folders, because cargo compares their times when a build script watches a folder.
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
        found.push(folder);
    }
    Ok(found)
}

fn name(root: &Path, file: &Path) -> String {
    file.strip_prefix(root).unwrap_or(file).display().to_string()
}

/// Hashes the content of a file, or the names in a folder.
fn hash(source: &Path) -> Result<u64> {
    let mut hasher = DefaultHasher::new();
    if source.is_dir() {
        let names = fs::read_dir(source)?.map(|entry| Ok(entry?.file_name()));
        names.collect::<Result<BTreeSet<_>>>()?.hash(&mut hasher);
    } else {
        fs::read(source).with_context(|| source.display().to_string())?.hash(&mut hasher);
    }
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

        fn fingerprint(&self, package: &str, built: SystemTime) -> PathBuf {
            let folder = self.0.join("target/release/build").join(package).join("1/fingerprint");
            fs::create_dir_all(&folder).expect("a folder");
            let file = folder.join("lib");
            File::create(&file).and_then(|file| file.set_modified(built)).expect("a fingerprint");
            file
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

    /// Cargo does not rebuild a crate when only the path of the checkout has changed.
    #[test]
    fn no_source_compiles_the_path_of_its_checkout_into_a_program() {
        let pattern = concat!("env!(\"CARGO_", "MANIFEST_");
        let mut files = sources(&root().unwrap()).unwrap();
        files.retain(|file| file.extension().is_some_and(|extension| extension == "rs"));
        assert!(files.iter().any(|file| file.ends_with("xtask/src/checkout.rs")));
        files.retain(|file| fs::read_to_string(file).unwrap().contains(pattern));
        assert!(files.is_empty(), "read the variable when the program runs, as `checkout::root` does: {files:?}");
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
        folders.claim("ours");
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
    fn folder_gets_the_mtime_of_the_built_folder_only_if_it_holds_the_same_names() {
        let folders = Folders::new("folder");
        let (ours, theirs) = (folders.0.join("ours/crates"), folders.0.join("theirs/crates"));
        let (removed, _) = (folders.write("ours", "same"), folders.write("theirs", "same"));
        folders.claim("ours");
        let built = backdate_file(&ours);
        remember(&folders.0.join("ours"), &folders.0.join("target")).expect("noted");
        folders.claim("theirs");
        assert_eq!(modification_time(&theirs), built);
        fs::remove_file(removed).expect("removed");
        backdate_file(&ours);
        folders.claim("ours");
        assert!(modification_time(&ours) > built, "it was built with another file in it");
    }

    #[test]
    fn file_that_was_replaced_by_an_older_copy_gets_the_current_time() {
        let folders = Folders::new("restored");
        let ours = folders.write("ours", "broken");
        folders.claim("ours");
        folders.write("ours", "restored");
        let long_ago = backdate_file(&ours);
        folders.claim("ours");
        assert!(modification_time(&ours) > long_ago);
    }

    #[test]
    fn only_workspace_crates_that_cargo_built_outside_xtask_lose_their_fingerprints() {
        for next_user in ["ours", "theirs"] {
            let folders = Folders::new("unnoted");
            let later = SystemTime::now() + Duration::from_secs(60);
            let recorded = folders.fingerprint("conclave-host", SystemTime::UNIX_EPOCH);
            folders.claim("ours");
            let (unrecorded, library) =
                (folders.fingerprint("conclave-room", later), folders.fingerprint("tokio", later));
            folders.claim(next_user);
            assert_eq!([recorded.exists(), unrecorded.exists(), library.exists()], [true, false, true], "{next_user}");
        }
    }
}
