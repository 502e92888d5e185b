//! Checks this host's readiness periodically and serves the result at `/ready`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use conclave_cluster::{ClusterTable, Replica};
use conclave_raft::{Group, GroupStatus, Leadership, PeerAddress};
use conclave_transport::PeerClocks;
use conclave_types::{Clock, GroupId, NodeUuid, ReplicaId};
use http::StatusCode;
use tokio::sync::watch;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use tonic::service::Routes;
use tracing::info;

use super::{HostReadinessFacts, MetAt, ReplicaReadinessFacts, decide, disk_problem};
use crate::node::admin::Admin;

/// HTTP path of the readiness endpoint.
const PATH: &str = "/ready";
/// Interval between readiness checks.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Time without a message after which a peer host counts as unreachable. Even an idle peer is heard sooner, because a
/// leader and its followers exchange clock readings every second.
const HEARD_WITHIN: Duration = Duration::from_secs(5);

/// Adds the readiness endpoint to `routes`. It returns 200 if the host is ready, otherwise 503 with the reason.
pub fn add_readiness_endpoint(mut routes: Routes, missing: watch::Receiver<Option<String>>) -> Routes {
    let page = axum::routing::get(move || async move {
        let missing = missing.borrow().clone();
        answer(missing)
    });
    let router = routes.axum_router_mut();
    *router = std::mem::take(router).route(PATH, page);
    routes
}

fn answer(missing: Option<String>) -> (StatusCode, String) {
    match missing {
        None => (StatusCode::OK, "ready\n".to_owned()),
        Some(missing) => (StatusCode::SERVICE_UNAVAILABLE, missing + "\n"),
    }
}

/// The sources of information from which a host determines whether it is ready to serve.
pub struct Observer {
    pub admin: Arc<Admin>,
    /// Records when each peer host last sent a message.
    pub clocks: Arc<PeerClocks>,
    pub clock: Arc<dyn Clock>,
}

impl Observer {
    /// Checks readiness periodically until the host stops. Sends each result to `missing`: the reason why the host is
    /// not ready, or `None` if the host is ready.
    pub async fn run(self, missing: watch::Sender<Option<String>>, keep: CancellationToken) {
        let mut met_at = MetAt::new();
        loop {
            // The disk comes first, because the other facts need the store, which may wait for it.
            let found = disk_problem(self.admin.disk_health.condition()).or_else(|| {
                let (present, found) = decide(&self.view(), &met_at, self.clock.monotonic());
                met_at = present;
                found
            });
            let before = missing.send_replace(found.clone());
            match found {
                None if before.is_some() => info!("this host is ready"),
                Some(missing) if before.is_none() => info!(missing, "this host is not ready any more"),
                _ => {}
            }
            if keep.run_until_cancelled(sleep(CHECK_INTERVAL)).await.is_none() {
                return;
            }
        }
    }

    fn view(&self) -> HostReadinessFacts {
        let Admin { node, store, serving, engine, .. } = &*self.admin;
        let table = serving.table.borrow().clone();
        let listing = table.filter(|table| table.node(*node).is_some_and(|known| known.store == *store));
        HostReadinessFacts {
            replicas: listing.map(|table| self.replicas(&table)),
            takes_writes: engine.pressure() < 1.0,
        }
    }

    fn replicas(&self, table: &ClusterTable) -> BTreeMap<(GroupId, ReplicaId), Option<ReplicaReadinessFacts>> {
        let Admin { node, store, serving, cluster, .. } = &*self.admin;
        let open = serving.groups.read().clone();
        let heard = self.recently_heard_nodes();
        // The cluster table lists each replica with its id and the number of its store. An open replica counts only if
        // both match on this host. A replica that is still listed under a store that this host has lost counts as
        // missing.
        let view = |group: GroupId, listed: Replica, found: Option<&Group>| {
            // Report a replica that is still moving to this host as caught up, so that it does not make the host
            // unready. Its group has its full number of voters without it. Nor does any room need an empty group.
            let is_empty = group.is_shared() && table.shards_of(group).is_empty();
            if is_empty || table.moves.running.get(&group).is_some_and(|running| running.to == Some(*node)) {
                return ((group, listed.replica), Some(ReplicaReadinessFacts::CAUGHT_UP));
            }
            let found = found.filter(|found| listed.store == *store && found.replica() == listed.replica);
            let status =
                |found: &Group| GroupStatus { committed: found.last_commit_index_from_leader(), ..found.status() };
            ((group, listed.replica), found.map(|found| replica_readiness_facts(&status(found), &heard)))
        };
        let metadata = table.metadata_replica_on_node(*node);
        let metadata = metadata.map(|listed| view(GroupId::META, listed, cluster.meta_group().as_ref()));
        let shards = table
            .groups_on_node(*node)
            .map(|(id, _, listed)| view(id, listed, open.get(&id).map(|hosted| &hosted.raft)));
        metadata.into_iter().chain(shards).collect()
    }

    /// Returns the other hosts that sent a message recently.
    fn recently_heard_nodes(&self) -> BTreeSet<NodeUuid> {
        let now = self.clock.monotonic();
        let readings = self.clocks.readings().into_iter();
        readings.filter(|(_, at)| now.saturating_sub(at.heard) < HEARD_WITHIN).map(|(node, _)| node).collect()
    }
}

fn replica_readiness_facts(status: &GroupStatus, heard: &BTreeSet<NodeUuid>) -> ReplicaReadinessFacts {
    let is_heard = |peer: &PeerAddress| peer.node.is_some_and(|node| heard.contains(&node));
    let voters = status.voters.iter();
    let present = voters.filter(|(id, peer)| **id == status.replica || is_heard(peer)).count();
    let hears_majority = match &status.leadership {
        // A follower needs contact only with its leader, because only the leader sends it entries. Followers need not
        // be connected to each other.
        Leadership::Follower { leader: Some((_, peer)), .. } => is_heard(peer),
        Leadership::Follower { leader: None, .. } | Leadership::Leader { .. } | Leadership::Stopped => {
            2 * present > status.voters.len()
        }
    };
    let entries_behind = status.committed.map(|committed| committed.saturating_sub(status.applied.unwrap_or_default()));
    ReplicaReadinessFacts {
        has_stopped: status.fatal.is_some(),
        has_vote: status.voters.contains_key(&status.replica) && !status.changing,
        hears_majority,
        entries_behind,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(number: u64) -> NodeUuid {
        NodeUuid([number as u8; 16])
    }

    /// Builds the status of replica 1 in a group with these voters. Replica n is on node n.
    fn status(voters: &[u64]) -> GroupStatus {
        let member = |id: &u64| (ReplicaId(*id), PeerAddress { node: Some(node(*id)), address: String::new() });
        GroupStatus {
            group: GroupId(1),
            replica: ReplicaId(1),
            leadership: Leadership::Follower { term: 1, leader: None },
            term: 1,
            last: Some(90),
            committed: Some(80),
            applied: Some(50),
            purged: None,
            changing: false,
            voters: voters.iter().map(member).collect(),
            learners: BTreeMap::new(),
            matched: BTreeMap::new(),
            fatal: None,
        }
    }

    fn heard(nodes: &[u64]) -> BTreeSet<NodeUuid> {
        nodes.iter().map(|number| node(*number)).collect()
    }

    #[test]
    fn follower_without_a_leader_reports_that_it_is_a_voter_and_how_far_it_lags() {
        let expected = ReplicaReadinessFacts {
            has_stopped: false,
            has_vote: true,
            hears_majority: true,
            entries_behind: Some(30),
        };
        assert_eq!(replica_readiness_facts(&status(&[1, 2, 3]), &heard(&[3])), expected);
    }

    #[test]
    fn majority_is_reachable_if_this_host_plus_the_voters_it_recently_heard_from_exceed_half() {
        let cases: [(&[u64], &[u64], bool); 6] = [
            (&[1], &[], true),
            (&[1, 2], &[], false),
            (&[1, 2], &[2], true),
            (&[1, 2, 3], &[], false),
            (&[1, 2, 3], &[9], false),
            (&[1, 2, 3, 4], &[3], false),
        ];
        for (voters, nodes, hears_majority) in cases {
            assert_eq!(
                replica_readiness_facts(&status(voters), &heard(nodes)).hears_majority,
                hears_majority,
                "{voters:?}"
            );
        }
    }

    #[test]
    fn follower_counts_as_connected_only_if_its_leader_is_reachable() {
        let leader = Some((ReplicaId(3), PeerAddress { node: Some(node(3)), address: String::new() }));
        let leadership = Leadership::Follower { term: 1, leader };
        let follower = GroupStatus { leadership, ..status(&[1, 2, 3, 4, 5]) };
        assert!(
            replica_readiness_facts(&follower, &heard(&[3])).hears_majority,
            "the other followers are not connected to it"
        );
        assert!(!replica_readiness_facts(&follower, &heard(&[2, 4, 5])).hears_majority, "no entries come");
    }

    #[test]
    fn replica_counts_as_non_voting_if_it_is_a_learner_or_its_group_is_changing_members() {
        assert!(!replica_readiness_facts(&status(&[2, 3]), &heard(&[])).has_vote);
        let changing = GroupStatus { changing: true, ..status(&[1, 2, 3]) };
        assert!(!replica_readiness_facts(&changing, &heard(&[])).has_vote);
    }

    #[test]
    fn ready_endpoint_returns_503_with_the_reason_when_not_ready() {
        assert_eq!(answer(None), (StatusCode::OK, "ready\n".to_owned()));
        let expected = (StatusCode::SERVICE_UNAVAILABLE, "replicas behind: shard 3\n".to_owned());
        assert_eq!(answer(Some("replicas behind: shard 3".to_owned())), expected);
    }
}
