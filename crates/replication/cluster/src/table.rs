//! The cluster table: the whole state of the metadata group.
//!
//! Every `ClusterTable` is consistent, because [`ClusterTable::check`] runs whenever a table is decoded or a command
//! produces a new table.

mod difference;
pub(crate) mod grouping;
pub(crate) mod moves;
pub(crate) mod stored;
pub(crate) mod wire;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use conclave_proto::internal::v1::ApiKeyRecord;
use conclave_proto::v1::ApiKeyFormat;
use conclave_types::{ClusterUuid, FeatureLevel, GroupId, NodeUuid, ProjectId, ReplicaId};

use crate::access::Access;
pub use grouping::{GroupState, Grouping, Isolation, Placement};
pub use moves::{Move, Moves};

/// First replica id that the cluster table allocates. Lower ids are reserved for the initial metadata replicas, which
/// take their ids from their host's position in the list of initial hosts.
pub const FIRST_ALLOCATED_REPLICA: ReplicaId = ReplicaId(1_000);

/// Minimum length of a secret that signs participant tokens, in bytes. Equals the output size of SHA-256.
pub const MIN_KEY_BYTES: usize = 32;

/// Version of the cluster table. Starts at 1 and increases by 1 with every change.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TableRevision(pub u64);

impl TableRevision {
    pub fn next(self) -> TableRevision {
        TableRevision(self.0 + 1)
    }

    /// True if the metadata group was repaired between `earlier` and this revision. A repair skips more revisions than
    /// a table ever lags by.
    pub fn is_repaired_since(self, earlier: TableRevision) -> bool {
        self.0.saturating_sub(earlier.0) >= 1 << 24
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClusterTable {
    pub cluster: ClusterUuid,
    pub revision: TableRevision,
    /// Target number of replicas per shard.
    pub replication: usize,
    /// 32 random bytes, from which the cluster derives its keys together with the cluster token.
    pub secret: Secret,
    /// Feature level that every node supports. Commands that need a higher level are not proposed.
    pub feature_level: FeatureLevel,
    /// The next replica id to hand out.
    pub next_replica: ReplicaId,
    pub nodes: BTreeMap<NodeUuid, Node>,
    pub meta_replicas: Vec<Replica>,
    pub grouping: Grouping,
    pub projects: BTreeSet<ProjectId>,
    /// The built-in keys of a cluster from before release 0.5.0, which sign participant tokens. The table stores their
    /// secrets, whereas it does not store the secrets of API keys.
    pub token_keys: BTreeMap<KeyId, TokenKey>,
    pub access: Access,
    pub token_history: crate::token_history::TokenHistory,
    pub moves: Moves,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Node {
    pub node: NodeUuid,
    /// `host:port` of the node's internal listener.
    pub address: String,
    /// The node's zone. Empty if zones are not used.
    pub zone: String,
    pub state: NodeState,
    /// Number of the store (RocksDB database) that holds the node's replicas, starting at 1. The number rises when the
    /// node replaces a lost store with an empty one.
    pub store: u32,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NodeState {
    /// The node is registered, and possibly holds no replicas yet.
    Joining,
    Up,
    /// The node's replicas move to other nodes, and it is assigned no new ones.
    Draining,
    /// The node was removed. It holds no replicas and cannot register.
    Gone,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Replica {
    pub replica: ReplicaId,
    pub node: NodeUuid,
    /// Number of the store (RocksDB database) on `node` that holds this replica. If the node replaces that store, the
    /// replica is lost.
    pub store: u32,
}

/// A project's key for signing participant tokens.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TokenKey {
    pub kid: KeyId,
    pub project: ProjectId,
    /// At least [`MIN_KEY_BYTES`].
    pub secret: Secret,
    /// True if only [`TokenKey::plain_secret`] gives the secret that signs.
    pub is_encrypted: bool,
}

/// Secret bytes, hidden in `Debug` output.
#[derive(Clone, PartialEq, Eq)]
pub struct Secret(Arc<[u8]>);

impl Secret {
    pub fn new(bytes: impl Into<Arc<[u8]>>) -> Self {
        Secret(bytes.into())
    }

    /// 32 random bytes.
    pub fn random() -> Result<Self, getrandom::Error> {
        let mut bytes = [0; 32];
        getrandom::fill(&mut bytes)?;
        Ok(Secret::new(bytes))
    }

    pub fn bytes(&self) -> &[u8] {
        &self.0
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Secret({} bytes)", self.0.len())
    }
}

/// Id of a token signing key. A token names its signing key by this id. Has 1 to 63 characters of a-z, 0-9 and hyphen.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct KeyId(Arc<str>);

impl KeyId {
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for KeyId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl FromStr for KeyId {
    type Err = TableError;

    fn from_str(text: &str) -> Result<Self, TableError> {
        let allowed = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
        if (1..=63).contains(&text.len()) && text.bytes().all(allowed) {
            Ok(KeyId(text.into()))
        } else {
            Err(TableError::new("kid", "must be 1 to 63 characters of a-z, 0-9 and hyphen"))
        }
    }
}

/// Validation error of a table or command: the field and the rule that it breaks.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{field} {rule}")]
pub struct TableError {
    pub field: &'static str,
    pub rule: String,
}

impl TableError {
    pub(crate) fn new(field: &'static str, rule: impl Into<String>) -> Self {
        TableError { field, rule: rule.into() }
    }
}

impl ClusterTable {
    pub fn node(&self, node: NodeUuid) -> Option<&Node> {
        self.nodes.get(&node)
    }

    /// The replica of the metadata group that a node holds.
    pub fn metadata_replica_on_node(&self, node: NodeUuid) -> Option<Replica> {
        self.meta_replicas.iter().find(|replica| replica.node == node).copied()
    }

    /// Returns the replicas of a group, each with its node.
    pub fn members(&self, group: GroupId) -> impl Iterator<Item = (Replica, &Node)> {
        let replicas = match group {
            GroupId::META => self.meta_replicas.as_slice(),
            _ => self.placement(group).map(|placement| placement.replicas.as_slice()).unwrap_or_default(),
        };
        replicas.iter().filter_map(|replica| self.node(replica.node).map(|node| (*replica, node)))
    }

    pub fn token_key(&self, kid: &KeyId) -> Option<&TokenKey> {
        self.token_keys.get(kid)
    }

    /// Returns a project's built-in keys for signing tokens, converted to API key records. These records show no
    /// revocation or expiry time. If a key has either, its up-to-date record is in [`Access`].
    pub fn built_in_keys(&self, project: &ProjectId) -> impl Iterator<Item = ApiKeyRecord> {
        self.token_keys.values().filter(move |key| key.project == *project).map(|key| ApiKeyRecord {
            kid: key.kid.to_string(),
            format: ApiKeyFormat::BuiltIn.into(),
            ..Default::default()
        })
    }

    /// Checks the table's invariants.
    pub fn check(&self) -> Result<(), TableError> {
        if self.replication == 0 || self.replication > self.nodes.len() {
            let rule = format!("must be 1 to the number of nodes ({}), not {}", self.nodes.len(), self.replication);
            return Err(TableError::new("replication", rule));
        }
        if self.secret.bytes().len() != 32 {
            return Err(TableError::new("cluster_secret", "must have 32 bytes"));
        }
        if self.meta_replicas.is_empty() {
            return Err(TableError::new("meta_replicas", "must not be empty"));
        }
        self.check_replicas("meta_replicas", &self.meta_replicas)?;
        self.check_grouping()?;
        self.check_nodes()?;
        self.check_moves()?;
        self.token_keys.values().try_for_each(|key| self.check_token_signing_key(key))
    }

    fn check_nodes(&self) -> Result<(), TableError> {
        let mut addresses = BTreeSet::new();
        for node in self.nodes.values() {
            check_address(&node.address)?;
            if node.state != NodeState::Gone && !addresses.insert(&node.address) {
                return Err(TableError::new("nodes.address", format!("{} belongs to two nodes", node.address)));
            }
        }
        Ok(())
    }

    fn check_replicas(&self, field: &'static str, replicas: &[Replica]) -> Result<(), TableError> {
        let nodes: BTreeSet<_> = replicas.iter().map(|replica| replica.node).collect();
        if nodes.len() != replicas.len() {
            return Err(TableError::new(field, "must stand on different nodes"));
        }
        if let Some(stranger) = nodes.iter().find(|node| !self.nodes.contains_key(node)) {
            return Err(TableError::new(field, format!("name node {stranger}, which the table does not list")));
        }
        if replicas.iter().any(|replica| replica.replica.0 == 0 || replica.replica >= self.next_replica) {
            return Err(TableError::new(field, "have an id that was never handed out"));
        }
        let is_ahead = |replica: &Replica| self.node(replica.node).is_some_and(|node| replica.store > node.store);
        if replicas.iter().any(is_ahead) {
            return Err(TableError::new(field, "are in a store that their node does not have"));
        }
        Ok(())
    }

    fn check_token_signing_key(&self, key: &TokenKey) -> Result<(), TableError> {
        if key.secret.bytes().len() < MIN_KEY_BYTES {
            return Err(TableError::new("token_key.secret", format!("must have at least {MIN_KEY_BYTES} bytes")));
        }
        if !self.projects.contains(&key.project) {
            return Err(TableError::new("token_key.project", format!("{} does not exist", key.project)));
        }
        Ok(())
    }
}

/// Checks that `address` has the form `host:port`.
pub(crate) fn check_address(address: &str) -> Result<(), TableError> {
    let parts = address.rsplit_once(':').filter(|(host, _)| !host.is_empty() && !host.contains(['/', ' ']));
    match parts.and_then(|(_, port)| port.parse::<u16>().ok()) {
        Some(1..) => Ok(()),
        _ => Err(TableError::new("address", format!("must be host:port, not {address:?}"))),
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use std::ops::{Index, IndexMut};

    use conclave_types::Epoch;

    use super::*;

    /// Lets tests reach a placement by the number of a shard.
    impl Index<usize> for Grouping {
        type Output = Placement;

        fn index(&self, shard: usize) -> &Placement {
            &self.placements[&self.group_of[shard]]
        }
    }

    impl IndexMut<usize> for Grouping {
        fn index_mut(&mut self, shard: usize) -> &mut Placement {
            self.placements.get_mut(&self.group_of[shard]).unwrap()
        }
    }

    /// Returns a table with three nodes and four shards. Each shard has a replica on every node.
    pub(crate) fn sample() -> ClusterTable {
        let node = |byte: u8| NodeUuid([byte; 16]);
        let replicas = |first: u64| {
            (0..3)
                .map(|n| Replica { replica: ReplicaId(first + n), node: node(n as u8 + 1), store: 1 })
                .collect::<Vec<_>>()
        };
        let project: ProjectId = "demo".parse().unwrap();
        let kid: KeyId = "first".parse().unwrap();
        ClusterTable {
            cluster: ClusterUuid([9; 16]),
            revision: TableRevision(4),
            replication: 3,
            secret: Secret::new([5; 32]),
            feature_level: FeatureLevel::FIRST,
            next_replica: ReplicaId(1_012),
            nodes: (1..=3)
                .map(|n| {
                    let address = format!("host-{n}:7000");
                    (node(n), Node { node: node(n), address, zone: String::new(), state: NodeState::Up, store: 1 })
                })
                .collect(),
            meta_replicas: replicas(1),
            grouping: Grouping::single(
                (0..4)
                    .map(|shard| Placement {
                        epoch: Epoch(1),
                        state: GroupState::Creating,
                        replicas: replicas(1_000 + 3 * shard),
                        preferred_leader: ReplicaId(1_000 + 3 * shard),
                    })
                    .collect(),
            ),
            projects: BTreeSet::from([project.clone()]),
            token_keys: BTreeMap::from([(
                kid.clone(),
                TokenKey { kid, project, secret: Secret::new([6; 32]), is_encrypted: false },
            )]),
            token_history: Default::default(),
            access: Access::default(),
            moves: Moves::default(),
        }
    }

    #[test]
    fn checking_an_inconsistent_table_reports_the_invalid_field() {
        type Damage = (&'static str, fn(&mut ClusterTable));
        let damages: [Damage; 12] = [
            ("shard_count", |table| table.grouping.group_of.truncate(3)),
            ("replication", |table| table.replication = 4),
            ("cluster_secret", |table| table.secret = Secret::new([1; 5])),
            ("meta_replicas", |table| table.meta_replicas.clear()),
            ("meta_replicas", |table| table.meta_replicas[0].replica = ReplicaId(0)),
            ("shards.replicas", |table| table.grouping[1].replicas[0].node = NodeUuid([8; 16])),
            ("shards.replicas", |table| table.grouping[1].replicas[0].node = table.grouping[1].replicas[1].node),
            ("shards.replicas", |table| table.grouping[1].replicas[0].store = 2),
            ("shards.preferred_leader", |table| table.grouping[2].preferred_leader = ReplicaId(1)),
            ("nodes.address", |table| {
                table.nodes.get_mut(&NodeUuid([1; 16])).unwrap().address = "host-2:7000".into();
            }),
            ("address", |table| table.nodes.get_mut(&NodeUuid([1; 16])).unwrap().address = "host-2".into()),
            ("token_key.project", |table| table.projects.clear()),
        ];
        assert_eq!(sample().check(), Ok(()));
        for (field, damage) in damages {
            let mut table = sample();
            damage(&mut table);
            assert_eq!(table.check().unwrap_err().field, field);
        }
    }

    #[test]
    fn secrets_are_not_printed() {
        assert!(format!("{:?}", sample()).contains("Secret(32 bytes)"));
    }

    #[test]
    fn check_address_accepts_only_host_colon_port() {
        for good in ["host-1:7000", "127.0.0.1:1", "[::1]:7000"] {
            assert!(check_address(good).is_ok(), "{good}");
        }
        for bad in ["", "host", ":7000", "host:", "host:0", "host:70000", "http://host:1"] {
            assert!(check_address(bad).is_err(), "{bad}");
        }
    }
}
