//! Opens, stops and erases this node's replicas to match the cluster's table.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use conclave_cluster::membership::listed as listed_members;
use conclave_cluster::{ClusterTable, GroupState, Replica, TableWatch, retired};
use conclave_raft::{Group, InitializeGroupError, OpenReplicaError, PeerAddress, RaftNode};
use conclave_storage::EngineError;
use conclave_transport::{GrpcTransport, LocalIdentity};
use conclave_types::{GroupId, NodeUuid, ReplicaId};
use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;
use tracing::{error, warn};

use crate::group::{HostedGroup, reassigning};
use crate::node::registry;
use crate::serving::{Serving, Unopened};
use crate::shard::ShardParts;
use crate::workers::Blocking;

/// Time that a new group's other replicas wait for the preferred leader to initialize the Raft group. After this time
/// they initialize the group themselves.
const INITIALIZE_FALLBACK_DELAY: Duration = Duration::from_secs(3);

pub struct ReplicaManager {
    pub node: NodeUuid,
    /// Number of this host's store. A host that replaces a lost store gives the new store a higher number. The host
    /// opens only the replicas that the cluster table lists under this number.
    pub store: u32,
    pub parts: Arc<ShardParts>,
    pub raft: Arc<RaftNode>,
    pub transport: Arc<GrpcTransport>,
    pub identity: Arc<LocalIdentity>,
    pub serving: Arc<Serving>,
    /// Groups that this process has started to initialize.
    pub founding: Mutex<BTreeSet<GroupId>>,
    pub blocking: Blocking,
}

impl ReplicaManager {
    /// Opens every replica that this node's store records as its own, except those that were erased.
    pub async fn open_recorded_replicas(&self) -> Result<(), EngineError> {
        for (group, replica) in registry::hosted(&*self.parts.engine)? {
            if !retired::was_erased(&*self.parts.engine, group, replica)? {
                self.open(group, replica).await;
            }
        }
        Ok(())
    }

    /// Opens and stops replicas as the cluster table changes, until `keep` is cancelled. Cancellation does not
    /// interrupt the opening of a replica, because nothing would ever stop a half-opened replica.
    pub async fn follow(self, mut table: TableWatch, keep: CancellationToken) {
        while !keep.is_cancelled() {
            let present = table.borrow_and_update().clone();
            if let Some(present) = present
                && let Err(reason) = self.take(&present, &keep).await
            {
                error!(%reason, "a replica cannot be recorded or erased; new groups are not opened");
                return;
            }
            match keep.run_until_cancelled(table.changed()).await {
                Some(Ok(())) => {}
                Some(Err(_)) | None => return,
            }
        }
    }

    async fn take(&self, table: &ClusterTable, keep: &CancellationToken) -> Result<(), OpenReplicaError> {
        if let Err(reason) = self.identity.learn_cluster(table.cluster) {
            error!(?reason, "ignoring a table that belongs to another cluster");
            return Ok(());
        }
        self.transport.set_addresses(table.nodes.values().map(|node| (node.node, node.address.clone())));
        // This comes before any erasure, because an heir may need a shard that a deleted group has released.
        Box::pin(self.make_heirs(table)).await?;
        for (id, replica) in self.replicas_in_store() {
            if !keep.is_cancelled() && table.has_replica_left_group(id, replica) {
                self.retire(table, id, replica).await?;
            }
        }
        for (id, placement, listed) in table.groups_on_node(self.node) {
            if keep.is_cancelled() {
                return Ok(());
            }
            let Some(hosted) = self.host(id, listed).await? else { continue };
            let names = table.members(id).map(|(member, node)| (member.replica, node.address.as_str().into()));
            hosted.raft.set_listed_hosts(names.collect());
            // Initialize every group that is still being created. Do so even if the replica already
            // existed before this host restarted, because all hosts may have crashed before any of them initialized the
            // group.
            //
            // Skip active groups. An active group already has members, so a replica with an empty log only
            // needs to catch up.
            //
            // Several replicas may initialize the group, and all of them use the same members. The members come from
            // the group's row in the cluster table, which does not change while the group is being created.
            if placement.state == GroupState::Creating && self.founding.lock().insert(id) {
                let members = listed_members(table, id);
                let group = hosted.raft.clone();
                hosted.spawn_until_stopped(initialize_group(
                    group,
                    members,
                    placement.preferred_leader == listed.replica,
                ));
            }
        }
        Ok(())
    }

    /// Returns this store's replicas, including those that could not be opened.
    pub(super) fn replicas_in_store(&self) -> Vec<(GroupId, ReplicaId)> {
        let mut held: Vec<_> =
            self.serving.groups.read().iter().map(|(id, group)| (*id, group.raft.replica())).collect();
        held.extend(self.serving.unopened.read().iter().map(|(id, unopened)| (*id, unopened.replica)));
        held
    }

    /// Stops a replica that has left its group, and erases its data. Erases nothing if the cluster table lists a newer
    /// store (RocksDB database) for this node. In that case the host is running on an outdated copy of its data folder,
    /// and will exit with an error when it tries to register with the cluster.
    async fn retire(&self, table: &ClusterTable, id: GroupId, replica: ReplicaId) -> Result<(), OpenReplicaError> {
        self.stop(id).await;
        match table.node(self.node).is_some_and(|node| node.store == self.store) {
            true => retired::erase(&self.raft, id, replica).await?,
            false => warn!(group = id.0, replica = replica.0, "this replica was replaced by another; it is stopped"),
        }
        Ok(self.raft.write_durably(registry::forgetting(id)).await?)
    }

    pub(super) async fn stop(&self, id: GroupId) {
        self.serving.unopened.write().remove(&id);
        let open = self.serving.groups.write().remove(&id);
        if let Some(group) = open {
            group.stop().await;
        }
    }

    /// Returns the replica that the cluster table lists for this node, and opens the replica if needed.
    ///
    /// Returns `None` if the table lists the replica under another store number than this node's current one. That
    /// happens, for example, just after the node has replaced a lost store. Also returns `None` if the table is out of
    /// date: this store already holds a newer replica of the group, or has erased the listed one.
    async fn host(&self, id: GroupId, listed: Replica) -> Result<Option<Arc<HostedGroup>>, EngineError> {
        if listed.store != self.store || self.serving.unopened.read().contains_key(&id) {
            return Ok(None);
        }
        let hosted = self.serving.groups.read().get(&id).cloned();
        match hosted {
            Some(hosted) => Ok(Some(hosted).filter(|hosted| hosted.raft.replica() == listed.replica)),
            None if retired::was_erased(&*self.parts.engine, id, listed.replica)? => Ok(None),
            None => {
                self.raft.write_durably(registry::recording(id, listed.replica)).await?;
                Ok(self.open(id, listed.replica).await)
            }
        }
    }

    async fn open(&self, id: GroupId, replica: ReplicaId) -> Option<Arc<HostedGroup>> {
        match HostedGroup::open(&self.raft, id, replica, self.parts.clone()).await {
            Ok(hosted) => {
                hosted.spawn_until_stopped(reassigning::run(hosted.raft.clone(), self.serving.table.clone()));
                self.serving.groups.write().insert(id, hosted.clone());
                // The replica may have become the leader before it was listed.
                self.serving.leadership_changed.send_replace(());
                Some(hosted)
            }
            Err(reason) => {
                error!(group = id.0, %reason, "a replica cannot be opened; its rooms are not served here");
                self.serving.unopened.write().insert(id, Unopened { replica, reason: reason.to_string() });
                None
            }
        }
    }
}

/// Initializes a new Raft group's membership. The group's preferred leader initializes the group at once, so that it
/// tends to win the first election and leaders are spread over the hosts. The other replicas initialize the group only
/// after a delay. All replicas use the same members, so it is safe for any replica to be first.
async fn initialize_group(group: Group, members: BTreeMap<ReplicaId, PeerAddress>, preferred: bool) {
    if !preferred {
        tokio::time::sleep(INITIALIZE_FALLBACK_DELAY).await;
    }
    let initialized = if group.is_initialized().await {
        // The replica may only have voted, for a candidate that is lost before it sends the members.
        tokio::time::sleep(INITIALIZE_FALLBACK_DELAY).await;
        group.initialize_after_vote(members).await
    } else {
        group.initialize(members).await
    };
    match initialized {
        Ok(()) | Err(InitializeGroupError::AlreadyInitialized) => {}
        Err(reason) => warn!(group = group.id().0, %reason, "cannot initialize a new group"),
    }
}
