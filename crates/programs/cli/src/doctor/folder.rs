//! Checks that the host can start in its data folder with the given configuration.
//!
//! The check reuses the host's startup code, but writes nothing. A host stores an identity file in its data folder on
//! its first start. If that file does not exist yet, the check only verifies that the folder has no unrelated files.

use std::fs;
use std::path::Path;

use conclave_cluster::{ClusterTable, DataFolder, FolderError, Origin};

use super::finding::Finding;
use crate::config::HostConfig;
use crate::origin::{self, OriginError};

/// Files and folders that are ignored when checking that a data folder is empty. The file system creates `lost+found`,
/// and an interrupted first start of the host can leave `conclave-identity.new`.
const IGNORED_ENTRIES: [&str; 2] = ["lost+found", "conclave-identity.new"];

/// Result of checking the data folder.
pub struct FolderCheck {
    pub finding: Finding,
    /// True if a host has used the folder before.
    pub is_used: bool,
    /// The way in which the host would enter its cluster: as an initial host, or by joining. `None` if the host would
    /// not start.
    pub origin: Option<Origin>,
}

/// Checks the data folder. For a new folder, `cluster` is the cluster table that was fetched from the other hosts, or
/// `None` if there is no such table.
pub fn look(config: &HostConfig, cluster: Option<&ClusterTable>) -> FolderCheck {
    let used = origin::open_data_folder_if_used(config);
    let is_used = !matches!(used, Ok(None));
    let checked = used.map_err(OriginError::from).and_then(|used| check(config, used.as_ref(), cluster));
    match checked {
        Ok((finding, origin)) => FolderCheck { finding, is_used, origin: Some(origin) },
        // The error message already says what was expected and how to fix the problem, so the finding needs no advice
        // of its own.
        Err(error) => {
            let finding = Finding::problem("data folder", error.to_string(), "the host does not start in it");
            FolderCheck { finding, is_used, origin: None }
        }
    }
}

fn check(
    config: &HostConfig,
    used: Option<&DataFolder>,
    cluster: Option<&ClusterTable>,
) -> Result<(Finding, Origin), OriginError> {
    let path = config.data.display().to_string();
    let own = config.own_address().to_string();
    let origin = origin::choose(config, &own, used, cluster.is_some())?;
    if used.is_some() {
        // The folder already has an identity file, so `open` only compares that file with the configuration and writes
        // nothing.
        let folder = DataFolder::open(&config.data, &config.cluster.token, origin.clone())?;
        return Ok((known(&path, folder.condemned()), origin));
    }
    check_folder_is_unused(&config.data)?;
    let found = match cluster.is_some_and(|table| table.nodes_not_removed().any(|node| node.address == own)) {
        true => format!("{path} is free for a new host, which replaces the cluster's host at {own}"),
        false => format!("{path} is free for a new host"),
    };
    Ok((Finding::ok("data folder", found), origin))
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
    use crate::config::options;
    use crate::flags::HostFlags;
    use crate::verbs::node::tests::cluster_table_with_hosts;

    fn config(data: &Path, token: &str, founders: Option<&str>) -> HostConfig {
        let mut flags = HostFlags::default().with(&options::HOST_DATA, data.display());
        if let Some(founders) = founders {
            flags = flags.with(&options::CLUSTER_INITIAL_HOSTS, founders);
        }
        let environment = [("CONCLAVE_CLUSTER_TOKEN".to_owned(), token.to_owned())];
        load_host(&flags, &environment).expect("a configuration")
    }

    const TOKEN: &str = "the token of the tests";
    const FOUNDERS: &str = "127.0.0.1:7100,127.0.0.1:7101";

    #[test]
    fn missing_data_folder_passes_and_is_not_created() {
        let root = tempfile::tempdir().expect("a folder");
        let data = root.path().join("data");
        let folder = look(&config(&data, TOKEN, Some(FOUNDERS)), None);
        assert_eq!((folder.finding.verdict, folder.is_used), (Verdict::Ok, false));
        assert!(!data.exists());
        let found = look(&config(&data, TOKEN, None), None).finding;
        assert_eq!(found.verdict, Verdict::Problem);
        assert!(found.found.contains("--initial-hosts"), "{found:?}");
    }

    #[test]
    fn new_host_not_listed_in_initial_hosts_passes_only_if_the_cluster_already_exists() {
        let root = tempfile::tempdir().expect("a folder");
        let config = config(root.path(), TOKEN, Some("a:1,b:1,c:1"));
        let found = look(&config, None).finding;
        assert_eq!(found.verdict, Verdict::Problem);
        assert!(found.found.contains("not in cluster.initial_hosts"), "{found:?}");
        let folder = look(&config, Some(&cluster_table_with_hosts(&["a:1", "b:1", "c:1"])));
        assert_eq!((folder.finding.verdict, folder.origin), (Verdict::Ok, Some(Origin::Joined)));
        let found = look(&config, Some(&cluster_table_with_hosts(&["a:1", "b:1", "127.0.0.1:7100"]))).finding;
        assert!(found.found.ends_with("replaces the cluster's host at 127.0.0.1:7100"), "{found:?}");
    }

    #[test]
    fn data_folder_with_unrelated_files_is_reported() {
        let root = tempfile::tempdir().expect("a folder");
        fs::write(root.path().join("letters.txt"), "dear").expect("a file");
        let found = look(&config(root.path(), TOKEN, Some(FOUNDERS)), None).finding;
        assert_eq!(found.verdict, Verdict::Problem);
        assert!(found.found.contains("letters.txt"), "{found:?}");
    }

    #[test]
    fn existing_data_folder_passes_the_check_only_if_the_token_and_initial_hosts_match() {
        let root = tempfile::tempdir().expect("a folder");
        let hosts = FOUNDERS.split(',').map(str::to_owned).collect();
        let origin = Origin::founder(hosts, "127.0.0.1:7100").expect("a founder");
        DataFolder::open(root.path(), &TOKEN.parse().expect("a token"), origin.clone()).expect("a host's folder");
        for founders in [Some(FOUNDERS), None] {
            let folder = look(&config(root.path(), TOKEN, founders), None);
            assert_eq!(folder.finding.verdict, Verdict::Ok, "{:?}", folder.finding);
            assert_eq!((folder.is_used, folder.origin.as_ref()), (true, Some(&origin)));
        }
        let found = look(&config(root.path(), "the token of others", Some(FOUNDERS)), None).finding;
        assert!(found.found.contains("another token"), "{found:?}");
        let found = look(&config(root.path(), TOKEN, Some("127.0.0.1:7100,127.0.0.1:7999")), None).finding;
        assert!(found.found.contains("was started as host 1"), "{found:?}");
    }
}
