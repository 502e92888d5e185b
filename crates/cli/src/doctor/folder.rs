//! Checks that the host can start in its data folder with the given configuration.
//!
//! The check reuses the host's startup code, but writes nothing. A host stores an identity file in its data folder on
//! its first start. If that file does not exist yet, the check only verifies that the folder has no unrelated files.

use std::fs;
use std::path::Path;

use conclave_cluster::{DataFolder, FolderError, Origin};

use super::finding::Finding;
use crate::config::{Address, Bootstrap, HostConfig};

/// Files and folders that are ignored when checking that a data folder is empty. The file system creates `lost+found`,
/// and an interrupted first start of the host can leave `conclave-identity.new`.
const IGNORED_ENTRIES: [&str; 2] = ["lost+found", "conclave-identity.new"];

/// Checks the data folder. If a host has used the folder before, also returns the addresses of the cluster's other
/// initial hosts, as recorded in the folder.
pub fn look(config: &HostConfig) -> (Finding, Option<Vec<String>>) {
    let path = config.data.display();
    match open(config) {
        Ok(None) => (Finding::ok("data folder", format!("{path} is free for a new host")), None),
        Ok(Some(folder)) => {
            let others = match folder.origin() {
                Origin::Founder { hosts, position } => {
                    let others = hosts.iter().enumerate().filter(|(index, _)| index != position);
                    others.map(|(_, host)| host.clone()).collect()
                }
                Origin::Joined => Vec::new(),
            };
            (known(&path.to_string(), folder.condemned()), Some(others))
        }
        // The error message already says what was expected and how to fix the problem, so the finding needs no advice
        // of its own.
        Err(error) => (Finding::problem("data folder", error.to_string(), "the host does not start in it"), None),
    }
}

fn known(path: &str, condemned: Option<String>) -> Finding {
    match condemned {
        None => Finding::ok("data folder", format!("{path} is that of this host")),
        Some(reason) => {
            let remedy = "nothing: the next start begins an empty store, which its peers fill";
            Finding::warning("data folder", format!("the store in {path} was condemned ({reason})"), remedy)
        }
    }
}

/// Opens the data folder; returns `None` if no host has ever started in it.
fn open(config: &HostConfig) -> Result<Option<DataFolder>, FolderError> {
    let (path, token) = (config.data.as_path(), &config.cluster.token);
    let folder = match DataFolder::open_existing_node_folder(path, token) {
        Err(FolderError::Unknown { .. }) if config.bootstrap != Bootstrap::Known => {
            return check_folder_is_unused(path).map(|()| None);
        }
        known => known?,
    };
    let origin = match &config.bootstrap {
        Bootstrap::Known => return Ok(Some(folder)),
        Bootstrap::Join { .. } => Origin::Joined,
        Bootstrap::Found { hosts } => {
            let own = config.advertise.as_ref().unwrap_or(&config.listen);
            Origin::founder(hosts.iter().map(Address::to_string).collect(), &own.to_string())?
        }
    };
    // The folder already has an identity file, so `open` only compares that file with the configuration and writes
    // nothing.
    DataFolder::open(path, token, origin).map(Some)
}

fn check_folder_is_unused(path: &Path) -> Result<(), FolderError> {
    let Ok(entries) = fs::read_dir(path) else { return Ok(()) };
    let mut names = entries.flatten().map(|entry| entry.file_name().to_string_lossy().into_owned());
    match names.find(|name| !IGNORED_ENTRIES.contains(&name.as_str())) {
        Some(found) => Err(FolderError::Foreign { path: path.to_owned(), found }),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::super::finding::Verdict;
    use super::*;
    use crate::config::load_host;
    use crate::flags::HostFlags;

    fn config(data: &Path, token: &str, founders: Option<&str>) -> HostConfig {
        let data = data.to_str().expect("a path").to_owned();
        let flags = HostFlags { data: Some(data), initial_hosts: founders.map(str::to_owned), ..HostFlags::default() };
        let environment = [("CONCLAVE_CLUSTER_TOKEN".to_owned(), token.to_owned())];
        load_host(&flags, &environment).expect("a configuration")
    }

    const TOKEN: &str = "the token of the tests";
    const FOUNDERS: &str = "127.0.0.1:7100,127.0.0.1:7101";

    #[test]
    fn missing_data_folder_passes_and_is_not_created() {
        let root = tempfile::tempdir().expect("a folder");
        let data = root.path().join("data");
        let (found, known) = look(&config(&data, TOKEN, Some(FOUNDERS)));
        assert_eq!((found.verdict, known), (Verdict::Ok, None));
        assert!(!data.exists());
        let (found, _) = look(&config(&data, TOKEN, None));
        assert_eq!(found.verdict, Verdict::Problem);
        assert!(found.found.contains("--initial-hosts"), "{found:?}");
    }

    #[test]
    fn data_folder_with_unrelated_files_is_reported() {
        let root = tempfile::tempdir().expect("a folder");
        fs::write(root.path().join("letters.txt"), "dear").expect("a file");
        let (found, _) = look(&config(root.path(), TOKEN, Some(FOUNDERS)));
        assert_eq!(found.verdict, Verdict::Problem);
        assert!(found.found.contains("letters.txt"), "{found:?}");
    }

    #[test]
    fn used_data_folder_passes_only_with_a_matching_configuration() {
        let root = tempfile::tempdir().expect("a folder");
        let hosts = FOUNDERS.split(',').map(str::to_owned).collect();
        let origin = Origin::founder(hosts, "127.0.0.1:7100").expect("a founder");
        DataFolder::open(root.path(), &TOKEN.parse().expect("a token"), origin).expect("a host's folder");
        for founders in [Some(FOUNDERS), None] {
            let (found, known) = look(&config(root.path(), TOKEN, founders));
            assert_eq!(found.verdict, Verdict::Ok, "{found:?}");
            assert_eq!(known, Some(vec!["127.0.0.1:7101".to_owned()]));
        }
        let (found, _) = look(&config(root.path(), "the token of others", Some(FOUNDERS)));
        assert!(found.found.contains("another token"), "{found:?}");
        let (found, _) = look(&config(root.path(), TOKEN, Some("127.0.0.1:7100,127.0.0.1:7999")));
        assert!(found.found.contains("was started as host 1"), "{found:?}");
    }
}
