//! Applies a command to the cluster table. The result depends only on the table and the command, so every replica of
//! the metadata group computes the same table.

pub(crate) mod groups;
pub(crate) mod moves;
mod new_store;
mod node_state;
pub(crate) mod repair;

use std::collections::{BTreeMap, BTreeSet};

use conclave_types::{ClusterUuid, FeatureLevel, GroupId, NodeUuid, ProjectId, ShardId};

use crate::access::{self, Access, AccessRefusal};
use crate::built_in_keys;
use crate::command::{Bootstrap, MetaCommand};
use crate::table::{
    ClusterTable, FIRST_ALLOCATED_REPLICA, KeyId, Moves, Node, NodeState, TableError, TableRevision, TokenKey,
    check_address,
};
use crate::token_history::TokenHistory;

/// The feature level from which replicas can move between hosts.
pub const MOVES_FEATURE_LEVEL: FeatureLevel = FeatureLevel(2);
/// The feature level from which a group can carry several shards.
pub const GROUPS_FEATURE_LEVEL: FeatureLevel = FeatureLevel(4);

#[derive(Debug, Clone, PartialEq, Eq)]
#[expect(clippy::large_enum_variant, reason = "the table changes rarely, and callers unpack the result at once")]
pub enum Applied {
    Changed(ClusterTable),
    /// The table is already in the state that the command asks for.
    Unchanged,
}

/// Reason why the metadata group rejects a command. A retry of the command would be rejected in the same way.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum MetaRefusal {
    #[error("the cluster exists already, as {0}")]
    AlreadyBootstrapped(ClusterUuid),
    #[error("the cluster does not exist yet")]
    NotBootstrapped,
    #[error(
        "node {0} was removed from the cluster: stop it, or take it back with `conclave node resume {0}`, or start it \
         with an empty data folder as a new node"
    )]
    NodeGone(NodeUuid),
    #[error("node {0} is not in the cluster: `conclave status` lists the hosts")]
    UnknownNode(NodeUuid),
    #[error(
        "too few hosts would remain without {address}: {remaining}, and each shard needs {replication}; add a host first"
    )]
    TooFewHosts { address: String, remaining: usize, replication: usize },
    #[error("{address} cannot be removed yet: drain it, and wait until its {replicas} replicas have moved away")]
    NotDrained { address: String, replicas: usize },
    #[error(
        "node {node} comes with its store {given}, and the cluster knows its store {known}: the data folder is an older \
         copy, and what it held was rebuilt since; bring the newest folder back, or start with an empty one, which is rebuilt"
    )]
    OldStore { node: NodeUuid, known: u32, given: u32 },
    #[error(
        "node {node} lost its store {lost}, which held the only replica of {group}: nobody can give it back; restore \
         that store (the node's log says where it lies), or found a new cluster"
    )]
    OnlyReplica { node: NodeUuid, lost: u32, group: GroupId },
    #[error("{0} does not exist")]
    UnknownGroup(GroupId),
    #[error("shard {} does not exist: the shards of this cluster are 0 to {}", shard.0, count - 1)]
    UnknownShard { shard: ShardId, count: u16 },
    #[error("token key {0} exists already with another secret or project")]
    KeyTaken(KeyId),
    #[error("the cluster's table has changed since its nodes were asked which feature level they understand")]
    TableChanged,
    #[error(transparent)]
    Access(#[from] AccessRefusal),
    #[error(transparent)]
    Invalid(#[from] TableError),
}

/// Returns the table that results from applying `command`.
pub fn apply(table: Option<&ClusterTable>, command: &MetaCommand) -> Result<Applied, MetaRefusal> {
    let table = match (table, command) {
        (Some(table), MetaCommand::Bootstrap(again)) if table.cluster == again.cluster => {
            return Ok(Applied::Unchanged);
        }
        (Some(table), MetaCommand::Bootstrap(_)) => return Err(MetaRefusal::AlreadyBootstrapped(table.cluster)),
        (None, MetaCommand::Bootstrap(bootstrap)) => return found(bootstrap).map(Applied::Changed),
        (None, _) => return Err(MetaRefusal::NotBootstrapped),
        (Some(table), _) => table,
    };
    let mut next = table.clone();
    match command {
        MetaCommand::Bootstrap(_) => unreachable!("handled above"),
        MetaCommand::RegisterNode { node, address, zone, store } => {
            register_node(&mut next, *node, address, zone, *store)?;
        }
        MetaCommand::ActivateGroup { group } => groups::activate(&mut next, *group)?,
        MetaCommand::GiveUpNodes(command) => repair::give_up(&mut next, command)?,
        MetaCommand::FinishRepair { group, replica } => repair::finish(&mut next, *group, *replica),
        MetaCommand::ChangeGroups(change) => groups::change(&mut next, change)?,
        MetaCommand::SetRegrouping { regroups } => groups::supported(&mut next)?.regroups = *regroups,
        MetaCommand::IsolateShard { shard, isolation } => groups::isolate(&mut next, *shard, *isolation)?,
        MetaCommand::CreateProject { project } => {
            next.projects.insert(project.clone());
        }
        MetaCommand::CreateTokenKey { key } if key.is_encrypted => built_in_keys::replace(&mut next, key)?,
        MetaCommand::CreateTokenKey { key } => create_token_key(&mut next, key)?,
        MetaCommand::RaiseFeatureLevel { level, asked, starts_regrouping } => {
            raise_feature_level(&mut next, *level, *asked)?;
            next.grouping.regroups |= *starts_regrouping && next.feature_level > table.feature_level;
        }
        MetaCommand::ChangeAccess(change) => access::apply(&mut next, change)?,
        MetaCommand::SetNodeState { node, state } => node_state::set(&mut next, *node, *state)?,
        MetaCommand::ChangePlacement(change) => moves::change_placement(&mut next, change)?,
        MetaCommand::ChangeToken(change) => crate::token_history::change_token(&mut next, change)?,
        MetaCommand::RevokeGenerations { first_valid, now } => {
            access::generations::revoke(&mut next, *first_valid, *now)?;
        }
    }
    if next == *table {
        return Ok(Applied::Unchanged);
    }
    next.revision = table.revision.next();
    next.check()?;
    Ok(Applied::Changed(next))
}

fn found(bootstrap: &Bootstrap) -> Result<ClusterTable, MetaRefusal> {
    let mut next_replica = FIRST_ALLOCATED_REPLICA;
    let grouping = groups::found(bootstrap, &mut next_replica)?;
    let nodes: BTreeMap<NodeUuid, Node> = bootstrap.nodes.iter().map(|node| (node.node, node.clone())).collect();
    if nodes.len() != bootstrap.nodes.len() {
        return Err(TableError::new("nodes", "holds one twice").into());
    }
    let project: ProjectId = bootstrap.project.clone();
    let table = ClusterTable {
        cluster: bootstrap.cluster,
        revision: TableRevision(1),
        replication: bootstrap.replication,
        secret: bootstrap.secret.clone(),
        feature_level: match bootstrap.token_key {
            None => built_in_keys::NO_STORED_SIGNER_LEVEL,
            Some(_) if grouping.regroups => GROUPS_FEATURE_LEVEL,
            Some(_) => FeatureLevel::FIRST,
        },
        next_replica,
        nodes,
        meta_replicas: bootstrap.meta_replicas.clone(),
        grouping,
        projects: BTreeSet::from([project]),
        token_keys: bootstrap.token_key.iter().map(|key| (key.kid.clone(), key.clone())).collect(),
        token_history: TokenHistory { claims_need_token: bootstrap.token_key.is_none(), ..TokenHistory::default() },
        access: Access::default(),
        moves: Moves::default(),
    };
    table.check()?;
    Ok(table)
}

fn register_node(
    table: &mut ClusterTable,
    node: NodeUuid,
    address: &str,
    zone: &str,
    store: u32,
) -> Result<(), MetaRefusal> {
    check_address(address)?;
    let known = table.nodes.entry(node).or_insert_with(|| Node {
        node,
        address: String::new(),
        zone: String::new(),
        state: NodeState::Up,
        store,
    });
    if known.state == NodeState::Gone {
        return Err(MetaRefusal::NodeGone(node));
    }
    known.address = address.into();
    known.zone = zone.into();
    match (known.store, store) {
        (known, given) if given < known => Err(MetaRefusal::OldStore { node, known, given }),
        (lost, given) if given > lost => new_store::replace_lost_replicas(table, node, lost, given),
        _ => Ok(()),
    }
}

fn create_token_key(table: &mut ClusterTable, key: &TokenKey) -> Result<(), MetaRefusal> {
    let known = table.token_keys.entry(key.kid.clone()).or_insert_with(|| key.clone());
    if known == key { Ok(()) } else { Err(MetaRefusal::KeyTaken(key.kid.clone())) }
}

/// Raises the cluster's feature level (the set of features that the cluster may use) to `level`.
///
/// The proposer first asked every node in the cluster table whether the node supports `level`. `asked` is the revision
/// that the table had at that time. A newer table may list a node that was never asked, so this function rejects the
/// command if the revision has changed.
fn raise_feature_level(table: &mut ClusterTable, level: FeatureLevel, asked: TableRevision) -> Result<(), MetaRefusal> {
    if level <= table.feature_level {
        return Ok(());
    }
    if table.revision != asked {
        return Err(MetaRefusal::TableChanged);
    }
    table.feature_level = level;
    Ok(())
}

/// Fails if the cluster's feature level is too low for moving replicas between hosts. Below that level, some hosts may
/// run a version that cannot move replicas.
fn require_replica_move_support(table: &ClusterTable) -> Result<(), TableError> {
    match table.feature_level >= MOVES_FEATURE_LEVEL {
        true => Ok(()),
        false => Err(TableError::new("feature_level", "must be at least 2 to move replicas: upgrade all hosts first")),
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use conclave_types::ReplicaId;

    use super::*;
    use crate::command::PlannedGroup;
    use crate::table::GroupState;
    use crate::table::Secret;
    use crate::table::tests::sample;

    pub(crate) fn bootstrap() -> Bootstrap {
        let table = sample();
        let nodes: Vec<NodeUuid> = table.nodes.keys().copied().collect();
        Bootstrap {
            cluster: table.cluster,
            replication: 3,
            secret: table.secret,
            nodes: table.nodes.into_values().collect(),
            meta_replicas: table.meta_replicas,
            grouped_shards: None,
            groups: vec![PlannedGroup { nodes, preferred_leader: 1 }; 4],
            project: "demo".parse().unwrap(),
            token_key: table.token_keys.into_values().next(),
        }
    }

    /// Returns one sample command of each kind. Every command succeeds if the commands are applied in the returned
    /// order.
    pub(crate) fn commands() -> Vec<MetaCommand> {
        let key = TokenKey {
            is_encrypted: false,
            kid: "second".parse().unwrap(),
            project: "other".parse().unwrap(),
            secret: Secret::new([4; 40]),
        };
        vec![
            MetaCommand::Bootstrap(Box::new(bootstrap())),
            MetaCommand::RegisterNode {
                node: NodeUuid([4; 16]),
                address: "host-4:7000".into(),
                zone: "b".into(),
                store: 1,
            },
            MetaCommand::ActivateGroup { group: ShardId(3).single_group() },
            MetaCommand::CreateProject { project: "other".parse().unwrap() },
            MetaCommand::CreateTokenKey { key },
            MetaCommand::RaiseFeatureLevel {
                level: FeatureLevel(2),
                asked: TableRevision(5),
                starts_regrouping: false,
            },
            MetaCommand::SetNodeState { node: NodeUuid([1; 16]), state: NodeState::Draining },
            MetaCommand::ChangePlacement(Box::new(crate::command::ChangePlacement {
                decided_at: TableRevision(7),
                replication: 3,
                lost: BTreeSet::from([NodeUuid([1; 16])]),
                end: Vec::new(),
                reverse: Vec::new(),
                renew: Vec::new(),
                begin: vec![crate::command::PendingReplicaMove {
                    group: ShardId(3).single_group(),
                    from: Some(NodeUuid([1; 16])),
                    to: Some(NodeUuid([4; 16])),
                }],
            })),
        ]
    }

    pub(crate) fn changed(table: Option<&ClusterTable>, command: &MetaCommand) -> ClusterTable {
        match apply(table, command) {
            Ok(Applied::Changed(table)) => table,
            other => panic!("{command:?} gave {other:?}"),
        }
    }

    pub(crate) fn founded() -> ClusterTable {
        changed(None, &MetaCommand::Bootstrap(Box::new(bootstrap())))
    }

    #[test]
    fn each_command_changes_the_table_the_first_time_but_not_when_repeated() {
        let mut table = None;
        for (count, command) in (1..).zip(commands()) {
            let next = changed(table.as_ref(), &command);
            assert_eq!(next.revision, TableRevision(count));
            assert_eq!(apply(Some(&next), &command), Ok(Applied::Unchanged), "{command:?}");
            table = Some(next);
        }
        let table = table.unwrap();
        assert_eq!(table.nodes.len(), 4);
        assert_eq!(table.grouping[3].state, GroupState::Active);
        assert_eq!(table.token_keys.len(), 2);
        assert_eq!(table.feature_level, FeatureLevel(2));
        let lower = MetaCommand::RaiseFeatureLevel {
            level: FeatureLevel::FIRST,
            asked: table.revision,
            starts_regrouping: false,
        };
        assert_eq!(apply(Some(&table), &lower), Ok(Applied::Unchanged), "it never falls");
    }

    #[test]
    fn feature_level_is_not_raised_if_a_node_joined_after_the_hosts_were_probed() {
        let table = founded();
        let (node, address, zone) = (NodeUuid([4; 16]), "host-4:7000".into(), "b".into());
        let joined = changed(Some(&table), &MetaCommand::RegisterNode { node, address, zone, store: 1 });
        let raise = |asked| MetaCommand::RaiseFeatureLevel { level: FeatureLevel(2), asked, starts_regrouping: false };
        assert_eq!(apply(Some(&joined), &raise(table.revision)), Err(MetaRefusal::TableChanged));
        assert_eq!(changed(Some(&joined), &raise(joined.revision)).feature_level, FeatureLevel(2));
    }

    #[test]
    fn bootstrap_assigns_unique_replica_ids_starting_at_1000() {
        let table = founded();
        let mut ids: Vec<u64> = table
            .grouping
            .placements
            .values()
            .flat_map(|shard| &shard.replicas)
            .map(|replica| replica.replica.0)
            .collect();
        assert_eq!(ids, (1_000..1_012).collect::<Vec<_>>());
        ids.dedup();
        assert_eq!(ids.len(), 12);
        assert_eq!(table.next_replica, ReplicaId(1_012));
        assert_eq!(table.grouping[1].preferred_leader, ReplicaId(1_004));
    }

    #[test]
    fn bootstrap_with_another_cluster_id_is_refused() {
        let table = founded();
        let other = Bootstrap { cluster: ClusterUuid([1; 16]), ..bootstrap() };
        let refused = apply(Some(&table), &MetaCommand::Bootstrap(Box::new(other)));
        assert_eq!(refused, Err(MetaRefusal::AlreadyBootstrapped(table.cluster)));
    }

    #[test]
    fn commands_before_bootstrap_are_refused() {
        for command in commands().into_iter().skip(1) {
            assert_eq!(apply(None, &command), Err(MetaRefusal::NotBootstrapped));
        }
    }

    #[test]
    fn bootstrap_command_with_inconsistent_fields_is_refused() {
        let refused = |change: fn(&mut Bootstrap)| {
            let mut bad = bootstrap();
            change(&mut bad);
            match apply(None, &MetaCommand::Bootstrap(Box::new(bad))) {
                Err(MetaRefusal::Invalid(error)) => error.field,
                other => panic!("{other:?}"),
            }
        };
        assert_eq!(refused(|bad| bad.groups[0].preferred_leader = 3), "shards.preferred_leader");
        assert_eq!(refused(|bad| bad.groups.truncate(3)), "shard_count");
        assert_eq!(refused(|bad| bad.nodes.push(bad.nodes[0].clone())), "nodes");
        assert_eq!(refused(|bad| bad.nodes.truncate(2)), "replication");
        assert_eq!(
            refused(|bad| bad.token_key.as_mut().unwrap().project = "other".parse().unwrap()),
            "token_key.project"
        );
        assert_eq!(refused(|bad| bad.token_key.as_mut().unwrap().secret = Secret::new([1; 31])), "token_key.secret");
    }

    #[test]
    fn node_can_change_its_address_unless_another_node_has_it() {
        let table = founded();
        let node = NodeUuid([1; 16]);
        let register =
            |address: &str| MetaCommand::RegisterNode { node, address: address.into(), zone: "z".into(), store: 1 };
        let moved = changed(Some(&table), &register("elsewhere:7000"));
        assert_eq!(moved.node(node).unwrap().address, "elsewhere:7000");
        let refused = apply(Some(&table), &register("host-2:7000"));
        assert!(matches!(refused, Err(MetaRefusal::Invalid(error)) if error.field == "nodes.address"));
        let mut left = table;
        left.nodes.get_mut(&node).unwrap().state = NodeState::Gone;
        assert_eq!(apply(Some(&left), &register("elsewhere:7000")), Err(MetaRefusal::NodeGone(node)));
    }

    #[test]
    fn replacing_a_token_key_or_activating_an_unknown_shard_is_refused() {
        let table = founded();
        let mut key = table.token_keys.values().next().unwrap().clone();
        key.secret = Secret::new([1; 32]);
        let kid = key.kid.clone();
        let refused = apply(Some(&table), &MetaCommand::CreateTokenKey { key });
        assert_eq!(refused, Err(MetaRefusal::KeyTaken(kid)));
        let refused = apply(Some(&table), &MetaCommand::ActivateGroup { group: ShardId(4).single_group() });
        assert_eq!(refused, Err(MetaRefusal::UnknownGroup(ShardId(4).single_group())));
    }
}
