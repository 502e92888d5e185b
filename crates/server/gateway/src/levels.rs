//! Refuses methods that some host does not support yet during a rolling upgrade. Each method needs a minimum feature
//! level, which the gateway compares with the cluster's level.
//!
//! The gateway must make this check because a host with old software cannot refuse a new method cleanly. An old host
//! fails an unknown call without a Conclave error reason, and ends a session that sends an unknown frame. Upgraded
//! hosts make the same check as the gateway.

use conclave_cluster::{ClusterTable, LeaderHints, NodeState};
use conclave_proto::methods::Method;
use conclave_proto::status::ApiError;
use conclave_types::FeatureLevel;
use parking_lot::RwLock;

/// The feature levels of the cluster and its hosts during an upgrade. Holds `None` once the cluster has reached the
/// latest level.
#[derive(Debug, Default)]
pub struct Levels(RwLock<Option<Upgrading>>);

#[derive(Debug)]
struct Upgrading {
    cluster: FeatureLevel,
    /// The node id of each host, and the highest feature level that the host supports. Tenants read the id in errors,
    /// and must not learn the host's address.
    hosts: Vec<(String, FeatureLevel)>,
}

impl Levels {
    pub fn update(&self, table: &ClusterTable, hints: &LeaderHints) {
        *self.0.write() = (table.feature_level < FeatureLevel::LATEST).then(|| {
            let nodes = table.nodes.values().filter(|node| node.state != NodeState::Gone);
            let hosts = nodes.map(|node| (node.node.to_string(), hints.feature_level_of_host(&node.address))).collect();
            Upgrading { cluster: table.feature_level, hosts }
        });
    }

    /// True while the cluster has not enabled all features of this release. When this returns false, [`Self::check`]
    /// accepts every method.
    pub fn is_upgrading(&self) -> bool {
        self.0.read().is_some()
    }

    pub fn of_cluster(&self) -> FeatureLevel {
        self.0.read().as_ref().map_or(FeatureLevel::LATEST, |upgrading| upgrading.cluster)
    }

    pub fn check(&self, method: &Method) -> Result<(), ApiError> {
        match &*self.0.read() {
            Some(Upgrading { cluster, hosts }) if method.feature_level > *cluster => {
                let old = hosts.iter().filter(|(_, level)| *level < method.feature_level);
                let mut old: Vec<&str> = old.map(|(node, _)| node.as_str()).collect();
                old.sort_unstable();
                Err(ApiError::not_yet_available(method, &old))
            }
            _ => Ok(()),
        }
    }

    /// Refuses an encoded request whose condition an old host would ignore.
    pub fn check_condition(&self, method: &Method, request: &[u8]) -> Result<(), ApiError> {
        if method.has_condition(request) { self.check(&method.with_condition()) } else { Ok(()) }
    }
}

#[cfg(test)]
mod tests {
    use conclave_proto::methods::Call;
    use conclave_proto::v1::{ErrorReason, GetQueueRequest, RestoreDocumentRequest, UpdateQueueRequest};

    use super::*;

    #[test]
    fn method_above_the_feature_level_fails_and_lists_the_outdated_hosts() {
        let (old, new) = (FeatureLevel::FIRST, FeatureLevel(2));
        let hosts = [("c", old), ("b", new), ("a", old)].map(|(node, level)| (node.to_owned(), level));
        let levels = Levels(RwLock::new(Some(Upgrading { cluster: old, hosts: hosts.into() })));
        assert_eq!(levels.check(&GetQueueRequest::METHOD), Ok(()));

        let later = Method { feature_level: new, ..GetQueueRequest::METHOD };
        let error = levels.check(&later).expect_err("a refusal");
        assert_eq!(error.reason, ErrorReason::NotYetAvailable);
        assert_eq!([&error.metadata["method"], &error.metadata["old_hosts"]], ["GetQueue", "a,c"]);
        assert_eq!(Levels::default().check(&later), Ok(()));
    }

    #[test]
    fn condition_is_refused_while_a_host_would_ignore_it() {
        fn check<R: Call>(levels: &Levels, request: R) -> Result<(), ApiError> {
            levels.check_condition(&R::METHOD, &request.encode_to_vec())
        }
        let levels = Levels(RwLock::new(Some(Upgrading { cluster: FeatureLevel(4), hosts: Vec::new() })));
        let update = |etag: &str| UpdateQueueRequest { name: "q".into(), etag: etag.into(), ..Default::default() };
        assert_eq!([check(&levels, update("")), check(&Levels::default(), update("1"))], [Ok(()), Ok(())]);
        let error = check(&levels, update("1")).expect_err("a refusal");
        assert!(error.message.starts_with("UpdateQueue with a condition"), "{error:?}");
        let error = check(&levels, RestoreDocumentRequest { if_revision: 7, ..Default::default() });
        assert_eq!(error.expect_err("a refusal").reason, ErrorReason::NotYetAvailable);
    }
}
