//! Decides whether a starting host founds a cluster or joins one.
//!
//! `conclave host` and `conclave doctor` both use this module, so they reach the same decision. Nothing here writes to
//! the data folder.

use std::time::Duration;

use conclave_cluster::{ClusterTable, DataFolder, FolderError, MetaClient, Origin, arrival};

use crate::config::{Bootstrap, HostConfig};

/// Time for which a new host keeps asking other hosts for the cluster table before it continues its startup without
/// one. Does not apply to the hosts that create the cluster.
const JOIN_PATIENCE: Duration = Duration::from_secs(30);

/// Reason why a host cannot start with its configuration and its data folder.
#[derive(Debug, thiserror::Error)]
pub enum OriginError {
    #[error(
        "this host is {own}, which is not in cluster.initial_hosts, and none of those hosts has a cluster to join yet: \
         list every founding host by the address that it advertises, or start this host once the cluster runs"
    )]
    NoClusterToJoin { own: String },
    #[error(
        "this host is {own}, which is not in cluster.initial_hosts, but its data folder is that of a founding host: \
         start it with its earlier address and list, or omit cluster.initial_hosts"
    )]
    FounderNotListed { own: String },
    #[error(transparent)]
    Folder(#[from] FolderError),
}

/// Asks the other configured hosts for their cluster table. Returns `None` if none of them has a table.
pub async fn find_cluster(config: &HostConfig, client: &MetaClient) -> Option<ClusterTable> {
    let others = config.bootstrap.other_hosts(&config.own_address().to_string());
    arrival::find_cluster(client, &others).await
}

/// Like [`find_cluster`], but a joining host keeps asking the other hosts for up to [`JOIN_PATIENCE`]. One of the
/// cluster's initial hosts asks only once, because no cluster exists yet when those hosts first start.
pub async fn wait_for_cluster(config: &HostConfig, client: &MetaClient) -> Option<ClusterTable> {
    let own = config.own_address().to_string();
    let is_founder = config.bootstrap.initial_hosts.iter().any(|host| host.to_string() == own);
    let was_founder =
        matches!(open_data_folder_if_used(config), Ok(Some(folder)) if *folder.origin() != Origin::Joined);
    // Without an `advertise` setting, a host is known by its listen address. If that address is a DNS name, it may
    // resolve to the address of one of the initial hosts. This host would then be a founder of the cluster.
    let may_be_founder = !config.bootstrap.initial_hosts.is_empty()
        && config.advertise.is_none()
        && own.parse::<std::net::SocketAddr>().is_err();
    match is_founder || was_founder || may_be_founder {
        true => find_cluster(config, client).await,
        false => arrival::wait_for_cluster(client, &config.bootstrap.other_hosts(&own), JOIN_PATIENCE).await,
    }
}

/// Opens the data folder if a host has used it before.
pub fn open_data_folder_if_used(config: &HostConfig) -> Result<Option<DataFolder>, FolderError> {
    match DataFolder::open_existing_node_folder(&config.data, &config.cluster.token) {
        Ok(folder) => Ok(Some(folder)),
        Err(FolderError::Unknown { .. }) => Ok(None),
        Err(error) => Err(error),
    }
}

/// Decides whether the host at the address `own` founded its cluster or joined it later. `used` is the result of
/// [`open_data_folder_if_used`]. The data folder records this origin too, and [`DataFolder::open`] fails if the
/// recorded origin differs from the returned one.
pub fn choose(
    config: &HostConfig,
    own: &str,
    used: Option<&DataFolder>,
    is_cluster_found: bool,
) -> Result<Origin, OriginError> {
    // After a recovery, `initial_hosts` may still list the founders of the former cluster.
    if let Some(recovered) = used.filter(|folder| folder.is_recovered()) {
        return Ok(recovered.origin().clone());
    }
    let Bootstrap { initial_hosts, join } = &config.bootstrap;
    let initial_hosts: Vec<String> = initial_hosts.iter().map(ToString::to_string).collect();
    let recorded = used.map(DataFolder::origin);
    if initial_hosts.iter().any(|host| host == own) {
        // A host that is listed in `initial_hosts` did not necessarily help to create the cluster. It may have joined
        // later at the address of an initial host, and may now run with that host's configuration.
        let has_joined = used.is_some_and(|folder| *folder.origin() == Origin::Joined && folder.cluster().is_some());
        return Ok(if has_joined { Origin::Joined } else { Origin::founder(initial_hosts, own)? });
    }
    match recorded {
        Some(Origin::Founder { .. }) if !initial_hosts.is_empty() => {
            Err(OriginError::FounderNotListed { own: own.to_owned() })
        }
        Some(origin) => Ok(origin.clone()),
        None if is_cluster_found || !join.is_empty() => Ok(Origin::Joined),
        None if initial_hosts.is_empty() => Err(FolderError::Unknown { path: config.data.clone() }.into()),
        None => Err(OriginError::NoClusterToJoin { own: own.to_owned() }),
    }
}

#[cfg(test)]
mod tests {
    use conclave_types::ClusterUuid;
    use tempfile::TempDir;

    use super::*;
    use crate::config::{load_host, options};
    use crate::flags::HostFlags;

    const TOKEN: &str = "the token of the tests";
    const FOUNDERS: Option<&str> = Some("a:1,b:1");
    const JOIN: Option<&str> = Some("j:1");

    fn founder() -> Origin {
        Origin::founder(vec!["a:1".to_owned(), "b:1".to_owned()], "a:1").unwrap()
    }

    /// Returns the `Origin` that `choose` picks for the host at the address `own`, or the error message.
    fn chosen(
        data: &TempDir,
        own: &str,
        initial_hosts: Option<&str>,
        join: Option<&str>,
        is_cluster_found: bool,
    ) -> Result<Origin, String> {
        let mut flags = HostFlags::default().with(&options::HOST_DATA, data.path().display());
        for (spec, value) in [(&options::CLUSTER_INITIAL_HOSTS, initial_hosts), (&options::HOST_JOIN, join)] {
            if let Some(value) = value {
                flags = flags.with(spec, value);
            }
        }
        let config = load_host(&flags, &[("CONCLAVE_CLUSTER_TOKEN".to_owned(), TOKEN.to_owned())]).unwrap();
        let used = open_data_folder_if_used(&config).unwrap();
        choose(&config, own, used.as_ref(), is_cluster_found).map_err(|error| error.to_string())
    }

    #[test]
    fn new_host_that_is_listed_in_the_initial_hosts_helps_to_create_the_cluster() {
        let data = TempDir::new().unwrap();
        for (join, is_cluster_found) in [(None, false), (None, true), (JOIN, false)] {
            assert_eq!(chosen(&data, "a:1", FOUNDERS, join, is_cluster_found), Ok(founder()));
        }
    }

    #[test]
    fn host_not_listed_in_initial_hosts_joins_only_if_it_finds_a_cluster_or_has_a_join_address() {
        let data = TempDir::new().unwrap();
        assert_eq!(chosen(&data, "c:1", FOUNDERS, None, true), Ok(Origin::Joined));
        assert_eq!(chosen(&data, "c:1", FOUNDERS, JOIN, false), Ok(Origin::Joined));
        assert_eq!(chosen(&data, "c:1", None, JOIN, false), Ok(Origin::Joined));
        let error = chosen(&data, "c:1", FOUNDERS, None, false).unwrap_err();
        assert!(error.starts_with("this host is c:1, which is not in cluster.initial_hosts"), "{error}");
        assert!(error.contains("none of those hosts has a cluster to join yet"), "{error}");
        let error = chosen(&data, "c:1", None, None, false).unwrap_err();
        assert!(error.contains("knows no cluster yet"), "{error}");
    }

    #[test]
    fn restarted_founder_is_refused_only_if_initial_hosts_is_set_and_lacks_its_address() {
        let data = TempDir::new().unwrap();
        DataFolder::open(data.path(), &TOKEN.parse().unwrap(), founder()).unwrap();
        assert_eq!(chosen(&data, "a:1", None, JOIN, false), Ok(founder()));
        assert_eq!(chosen(&data, "moved:1", None, None, false), Ok(founder()));
        let error = chosen(&data, "moved:1", FOUNDERS, JOIN, true).unwrap_err();
        assert!(error.ends_with("or omit cluster.initial_hosts"), "{error}");
    }

    #[test]
    fn host_that_joined_a_cluster_ignores_the_list_of_initial_hosts_on_restart() {
        let data = TempDir::new().unwrap();
        let folder = DataFolder::open(data.path(), &TOKEN.parse().unwrap(), Origin::Joined).unwrap();
        assert_eq!(chosen(&data, "a:1", FOUNDERS, None, false), Ok(founder()), "it has not reached a cluster yet");
        folder.learn_cluster(ClusterUuid([9; 16])).unwrap();
        for (own, initial_hosts) in [("c:1", None), ("c:1", FOUNDERS), ("a:1", FOUNDERS)] {
            assert_eq!(chosen(&data, own, initial_hosts, None, false), Ok(Origin::Joined), "{own}");
        }
    }
}
