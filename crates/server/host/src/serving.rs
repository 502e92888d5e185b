//! The state that all gRPC services of a host share: the host's shards and the cluster table. Also verifies the signed
//! claims of each request.

mod known_claims;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use conclave_auth::{CLAIMS_HEADER, Claims, RootKey};
use conclave_cluster::{ClusterTable, ClusterToken, GroupState, TableRevision};
use conclave_proto::envelope::STREAM_HEADER;
use conclave_proto::v1::ErrorReason;
use conclave_telemetry::instruments::HostInstruments;
use conclave_types::{GroupId, ReplicaId, RoomName, ShardId, Slot};
use parking_lot::RwLock;
use tokio::sync::watch;
use tonic::metadata::MetadataMap;

use crate::cluster_time::{ClusterTime, MajorityTime};
use crate::faults::Fault;
use crate::group::HostedGroup;
use crate::secrets::{self, Secrets};
use crate::shard::{HeldShards, Shard};

pub struct Serving {
    pub groups: RwLock<BTreeMap<GroupId, Arc<HostedGroup>>>,
    pub shards: HeldShards,
    pub table: watch::Receiver<Option<Arc<ClusterTable>>>,
    pub time: ClusterTime,
    /// Notified whenever this host gains or loses the leadership of a group or a shard.
    pub leadership_changed: watch::Sender<()>,
    /// Replicas that this host failed to open, by group and with the reason. The replicas on other hosts keep these
    /// groups available.
    pub unopened: RwLock<BTreeMap<GroupId, Unopened>>,
    /// Number of Raft membership changes that this host has completed as a group's leader.
    pub rebuilds: AtomicU64,
    pub backup_pauses: crate::backup::Pauses,
    pub instruments: Arc<HostInstruments>,
    pub admission: Arc<conclave_admission::Admission>,
    pub memory: Arc<crate::memory::HostMemory>,
    pub disk_shares: Arc<crate::disk_shares::DiskShares>,
    pub pools: Arc<crate::pools::Pools>,
    pub room_watchers: Arc<crate::rooms::watchers::RoomWatchers>,
    pub token: ClusterToken,
    pub known_claims: known_claims::KnownClaims,
    /// Root key from which other secrets are derived, and the revision of the table from which it was computed.
    pub root_key: RwLock<Option<(TableRevision, RootKey)>>,
}

/// A replica that could not be opened.
#[derive(Debug, Clone)]
pub struct Unopened {
    pub replica: ReplicaId,
    pub reason: String,
}

impl Serving {
    pub fn secrets(&self) -> Result<Secrets, Fault> {
        let table = self.table.borrow().clone().ok_or_else(Fault::no_leader)?;
        let secret = table.secret.bytes().try_into().map_err(|_| Fault::internal("cluster secret"))?;
        Ok(Secrets::new(secret))
    }

    pub fn root_key(&self) -> Result<RootKey, Fault> {
        let table = self.table.borrow().clone().ok_or_else(Fault::no_leader)?;
        if let Some((_, key)) = self.root_key.read().as_ref().filter(|(revision, _)| *revision == table.revision) {
            return Ok(key.clone());
        }
        let key = self.token.keyring(&table);
        *self.root_key.write() = Some((table.revision, key.clone()));
        Ok(key)
    }

    /// Returns this host's replica of the room's shard, and the room's hash slot. Fails if this host has no such
    /// replica, or if the cluster table does not mark the shard as active.
    pub fn shard_of(&self, claims: &Claims, room: &RoomName) -> Result<(Arc<Shard>, Slot), Fault> {
        let slot = conclave_placement::slot(&claims.project, room);
        let count = self.shard_count()?;
        Ok((self.shard(conclave_placement::shard_of(slot, count))?, slot))
    }

    pub fn shard_count(&self) -> Result<u16, Fault> {
        Ok(self.table.borrow().as_ref().ok_or_else(Fault::no_leader)?.shard_count())
    }

    /// Returns this host's replica of a shard. Fails until the cluster table marks its group as active. A group that is
    /// still being created cannot safely serve requests, because a replica that lost its disk could initialize the Raft
    /// group a second time.
    pub fn shard(&self, id: ShardId) -> Result<Arc<Shard>, Fault> {
        let is_active =
            |table: &&ClusterTable| table.shard(id).is_some_and(|placed| placed.state == GroupState::Active);
        let group = self.table.borrow().as_deref().filter(is_active).ok_or_else(Fault::no_leader)?.group_of(id);
        let held = self.shards.read().get(&id).cloned();
        match held {
            Some(shard) => Ok(shard),
            // The shard is between two groups, or the replica waits for its snapshot.
            None if self.groups.read().contains_key(&group) => Err(Fault::not_leader(None, 0)),
            None if self.unopened.read().contains_key(&group) => Err(Fault::no_leader()),
            None => Err(Fault::stale_epoch()),
        }
    }

    /// Returns the time according to a majority of the hosts, if this host knows it.
    pub fn majority_time(&self) -> Option<MajorityTime> {
        let hosts = self.table.borrow().as_ref()?.nodes_not_removed().count();
        self.time.majority(hosts)
    }

    pub fn claims(&self, metadata: &MetadataMap) -> Result<Arc<Claims>, Fault> {
        let header = metadata.get_bin(CLAIMS_HEADER).ok_or_else(Fault::token_missing)?;
        let table = self.table.borrow().clone().ok_or_else(Fault::no_leader)?;
        let dated = self.known_claims.open(&self.token, &table, header)?;
        let verify = |now| dated.at(now).map_err(Fault::from);
        let [earlier, later] = self.time.middle();
        let opened = verify(earlier).or_else(|fault| match fault.reason {
            ErrorReason::ClockSkew => verify(later),
            _ => Err(fault),
        });
        opened.map_err(|fault| match fault.reason {
            ErrorReason::TokenExpired | ErrorReason::ClockSkew
                if !self.time.knows_clocks_of_majority_of_hosts(table.nodes_not_removed().count()) =>
            {
                Fault::no_leader()
            }
            ErrorReason::ClockSkew => {
                self.time.warn_of_gateway_clock(&fault.message);
                fault
            }
            _ => fault,
        })
    }

    /// Returns the name that the gateway gave a client's stream. The name stays the same when the stream moves to
    /// another host. Generates a name if the gateway sent none.
    pub fn read_or_generate_stream_name(&self, metadata: &MetadataMap) -> Result<String, Fault> {
        match metadata.get(STREAM_HEADER).and_then(|name| name.to_str().ok()) {
            Some(name) => Ok(name.to_owned()),
            None => Ok(secrets::line(self.secrets()?.new_session_id()?)),
        }
    }
}
