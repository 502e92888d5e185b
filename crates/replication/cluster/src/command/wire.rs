//! Encodes and decodes commands, for the metadata group's log and the `Propose` RPC.

use bytes::Bytes;
use conclave_placement::regroup::PlannedReassignment;
use conclave_proto::internal::v1::{self as wire, meta_command::Command};
use conclave_raft::Decision;
use conclave_types::{ClusterUuid, FeatureLevel, ReplicaId, Timestamp};
use prost::Message;

use super::{Bootstrap, ChangeGroups, ChangePlacement, GiveUpNodes, MetaCommand, PendingReplicaMove, PlannedGroup};
use crate::access::ChangeAccess;
use crate::table::grouping::{shard_from_wire, shards_from_wire};
use crate::table::moves::{
    group_from_wire, lost_nodes_from_wire, lost_nodes_to_wire, optional_node_from_wire, optional_node_to_wire,
};
use crate::table::wire::{count_to_u32, node_uuid, project, store, uuid};
use crate::table::{Isolation, Node, NodeState, Replica, Secret, TableError, TableRevision, TokenKey};
use crate::token_history::TokenChange;

impl MetaCommand {
    pub fn encode(&self) -> Bytes {
        self.to_wire().encode_to_vec().into()
    }

    /// Decodes a command. Rejects anything unknown to this version, so that no command is partly applied.
    pub fn decode(bytes: &[u8]) -> Result<Self, TableError> {
        let command =
            wire::MetaCommand::decode(bytes).map_err(|error| TableError::new("command", error.to_string()))?;
        MetaCommand::from_wire(command)
    }

    pub(crate) fn to_wire(&self) -> wire::MetaCommand {
        let command = match self {
            MetaCommand::Bootstrap(bootstrap) => Command::Bootstrap(bootstrap.to_wire()),
            MetaCommand::RegisterNode { node, address, zone, store } => Command::RegisterNode(wire::RegisterNode {
                node_uuid: Bytes::copy_from_slice(&node.0),
                address: address.clone(),
                zone: zone.clone(),
                store: *store,
            }),
            MetaCommand::ActivateGroup { group } => {
                Command::ActivateShard(wire::ActivateShard { shard: u32::from(group.0).wrapping_sub(1) })
            }
            MetaCommand::CreateProject { project } => {
                Command::CreateProject(wire::CreateProject { project: project.to_string() })
            }
            MetaCommand::CreateTokenKey { key } => {
                Command::CreateTokenKey(wire::CreateTokenKey { token_key: Some(key.to_wire()) })
            }
            MetaCommand::RaiseFeatureLevel { level, asked, starts_regrouping } => {
                Command::RaiseFeatureLevel(wire::RaiseFeatureLevel {
                    feature_level: level.0,
                    table_revision: asked.0,
                    starts_regrouping: *starts_regrouping,
                })
            }
            MetaCommand::ChangeAccess(change) => Command::ChangeAccess(change.to_wire()),
            MetaCommand::SetNodeState { node, state } => Command::SetNodeState(wire::SetNodeState {
                node_uuid: Bytes::copy_from_slice(&node.0),
                state: state.to_wire().into(),
            }),
            MetaCommand::ChangePlacement(change) => Command::ChangePlacement(change.to_wire()),
            MetaCommand::ChangeGroups(change) => Command::ChangeGroups(change.to_wire()),
            MetaCommand::GiveUpNodes(command) => Command::GiveUpNodes(command.to_wire()),
            MetaCommand::FinishRepair { group, replica } => {
                Command::FinishRepair(wire::FinishRepair { group: group.0.into(), replica_id: replica.0 })
            }
            MetaCommand::SetRegrouping { regroups } => Command::SetRegrouping(*regroups),
            MetaCommand::IsolateShard { shard, isolation } => Command::IsolateShard(wire::IsolateShard {
                shard: shard.0.into(),
                isolation: isolation.map(Isolation::to_wire).unwrap_or_default(),
            }),
            MetaCommand::ChangeToken(change) => Command::ChangeToken(change.to_wire()),
            MetaCommand::RevokeGenerations { first_valid, now } => {
                Command::RevokeGenerations(wire::RevokeGenerations {
                    first_valid_generation: *first_valid,
                    now_ms: now.0,
                })
            }
        };
        wire::MetaCommand { command: Some(command) }
    }

    pub(crate) fn from_wire(command: wire::MetaCommand) -> Result<Self, TableError> {
        let command = command.command.ok_or_else(|| TableError::new("command", "is missing or unknown"))?;
        Ok(match command {
            Command::Bootstrap(bootstrap) => MetaCommand::Bootstrap(Box::new(Bootstrap::from_wire(bootstrap)?)),
            Command::RegisterNode(register) => MetaCommand::RegisterNode {
                node: node_uuid("node_uuid", &register.node_uuid)?,
                address: register.address,
                zone: register.zone,
                store: store(register.store),
            },
            Command::ActivateShard(activate) => {
                MetaCommand::ActivateGroup { group: group_from_wire(activate.shard.wrapping_add(1))? }
            }
            Command::CreateProject(create) => MetaCommand::CreateProject { project: project(&create.project)? },
            Command::CreateTokenKey(create) => MetaCommand::CreateTokenKey { key: token_key(create.token_key)? },
            Command::ChangeAccess(change) => MetaCommand::ChangeAccess(Box::new(ChangeAccess::from_wire(change)?)),
            Command::ChangeToken(change) => MetaCommand::ChangeToken(Box::new(TokenChange::from_wire(&change)?)),
            Command::RevokeGenerations(revoke) => MetaCommand::RevokeGenerations {
                first_valid: revoke.first_valid_generation,
                now: Timestamp(revoke.now_ms),
            },
            Command::SetNodeState(set) => MetaCommand::SetNodeState {
                node: node_uuid("node_uuid", &set.node_uuid)?,
                state: NodeState::from_wire(set.state())?,
            },
            Command::ChangePlacement(change) => {
                MetaCommand::ChangePlacement(Box::new(ChangePlacement::from_wire(&change)?))
            }
            Command::ChangeGroups(change) => MetaCommand::ChangeGroups(Box::new(ChangeGroups::from_wire(change)?)),
            Command::GiveUpNodes(command) => MetaCommand::GiveUpNodes(Box::new(GiveUpNodes::from_wire(&command)?)),
            Command::FinishRepair(finish) => MetaCommand::FinishRepair {
                group: group_from_wire(finish.group)?,
                replica: ReplicaId(finish.replica_id),
            },
            Command::SetRegrouping(regroups) => MetaCommand::SetRegrouping { regroups },
            Command::IsolateShard(isolate) => MetaCommand::IsolateShard {
                shard: shard_from_wire(isolate.shard)?,
                isolation: Isolation::from_wire(isolate.isolation)?,
            },
            Command::RaiseFeatureLevel(raise) => MetaCommand::RaiseFeatureLevel {
                level: level(raise.feature_level)?,
                asked: TableRevision(raise.table_revision),
                starts_regrouping: raise.starts_regrouping,
            },
        })
    }
}

impl Bootstrap {
    fn to_wire(&self) -> wire::Bootstrap {
        wire::Bootstrap {
            cluster_uuid: Bytes::copy_from_slice(&self.cluster.0),
            replication: count_to_u32(self.replication),
            cluster_secret: Bytes::copy_from_slice(self.secret.bytes()),
            nodes: self.nodes.iter().map(Node::to_wire).collect(),
            meta_replicas: self.meta_replicas.iter().copied().map(Replica::to_wire).collect(),
            grouped_shards: self.grouped_shards.map(u32::from),
            shards: self.groups.iter().map(PlannedGroup::to_wire).collect(),
            project: self.project.to_string(),
            token_key: self.token_key.as_ref().map(TokenKey::to_wire),
        }
    }

    fn from_wire(bootstrap: wire::Bootstrap) -> Result<Self, TableError> {
        Ok(Bootstrap {
            cluster: ClusterUuid(uuid("cluster_uuid", &bootstrap.cluster_uuid)?),
            replication: bootstrap.replication as usize,
            secret: Secret::new(bootstrap.cluster_secret.as_ref()),
            nodes: bootstrap.nodes.into_iter().map(Node::from_wire).collect::<Result<_, _>>()?,
            meta_replicas: bootstrap.meta_replicas.iter().map(Replica::from_wire).collect::<Result<_, _>>()?,
            grouped_shards: bootstrap.grouped_shards.map(|count| count.try_into().unwrap_or(u16::MAX)),
            groups: bootstrap.shards.iter().map(PlannedGroup::from_wire).collect::<Result<_, _>>()?,
            project: project(&bootstrap.project)?,
            token_key: bootstrap.token_key.map(TokenKey::from_wire).transpose()?,
        })
    }
}

impl ChangePlacement {
    fn to_wire(&self) -> wire::ChangePlacement {
        let groups = |groups: &[conclave_types::GroupId]| groups.iter().map(|group| group.0.into()).collect();
        let begin = self.begin.iter().map(|begin| wire::BeginMove {
            group: begin.group.0.into(),
            from_node_uuid: optional_node_to_wire(begin.from),
            to_node_uuid: optional_node_to_wire(begin.to),
        });
        wire::ChangePlacement {
            table_revision: self.decided_at.0,
            replication: count_to_u32(self.replication),
            lost_nodes: lost_nodes_to_wire(&self.lost),
            end_moves: groups(&self.end),
            reverse_moves: groups(&self.reverse),
            begin_moves: begin.collect(),
            renew_replicas: self.renew.iter().map(|replica| replica.0).collect(),
        }
    }

    fn from_wire(change: &wire::ChangePlacement) -> Result<Self, TableError> {
        let groups = |numbers: &[u32]| numbers.iter().copied().map(group_from_wire).collect::<Result<_, _>>();
        let begin = change.begin_moves.iter().map(|begin| {
            Ok(PendingReplicaMove {
                group: group_from_wire(begin.group)?,
                from: optional_node_from_wire("begin_moves.from_node_uuid", &begin.from_node_uuid)?,
                to: optional_node_from_wire("begin_moves.to_node_uuid", &begin.to_node_uuid)?,
            })
        });
        Ok(ChangePlacement {
            decided_at: TableRevision(change.table_revision),
            replication: change.replication as usize,
            lost: lost_nodes_from_wire(&change.lost_nodes)?,
            end: groups(&change.end_moves)?,
            reverse: groups(&change.reverse_moves)?,
            renew: change.renew_replicas.iter().copied().map(conclave_types::ReplicaId).collect(),
            begin: begin.collect::<Result<_, TableError>>()?,
        })
    }
}

impl ChangeGroups {
    fn to_wire(&self) -> wire::ChangeGroups {
        let begin = self.begin.iter().map(|planned| wire::BeginReassignment {
            source_group: planned.source.0.into(),
            target_group: planned.target.map(|target| target.0.into()),
            shards: planned.shards.iter().map(|shard| shard.0.into()).collect(),
        });
        wire::ChangeGroups {
            table_revision: self.decided_at.0,
            end: self.end.iter().copied().map(Decision::to_wire).collect(),
            begin: begin.collect(),
            delete_groups: self.delete.iter().map(|group| group.0.into()).collect(),
        }
    }

    fn from_wire(change: wire::ChangeGroups) -> Result<Self, TableError> {
        let begin = change.begin.iter().map(|begin| {
            Ok(PlannedReassignment {
                source: group_from_wire(begin.source_group)?,
                target: begin.target_group.map(group_from_wire).transpose()?,
                shards: shards_from_wire(&begin.shards)?,
            })
        });
        Ok(ChangeGroups {
            decided_at: TableRevision(change.table_revision),
            begin: begin.collect::<Result<_, TableError>>()?,
            end: change.end.into_iter().map(Decision::from_wire).collect(),
            delete: change.delete_groups.into_iter().map(group_from_wire).collect::<Result<_, _>>()?,
        })
    }
}

impl PlannedGroup {
    fn to_wire(&self) -> wire::PlannedShard {
        wire::PlannedShard {
            node_uuids: self.nodes.iter().map(|node| Bytes::copy_from_slice(&node.0)).collect(),
            preferred_leader: count_to_u32(self.preferred_leader),
        }
    }

    fn from_wire(shard: &wire::PlannedShard) -> Result<Self, TableError> {
        let nodes = shard.node_uuids.iter().map(|bytes| node_uuid("shards.node_uuids", bytes));
        Ok(PlannedGroup { nodes: nodes.collect::<Result<_, _>>()?, preferred_leader: shard.preferred_leader as usize })
    }
}

/// Parses a feature level. Rejects a level that this software version does not support.
fn level(level: u32) -> Result<FeatureLevel, TableError> {
    let known = FeatureLevel::LATEST;
    let level = Some(FeatureLevel(level)).filter(|level| (FeatureLevel::FIRST..=known).contains(level));
    level.ok_or_else(|| TableError::new("feature_level", format!("must be 1 to {known} for this version")))
}

fn token_key(key: Option<wire::TokenKey>) -> Result<TokenKey, TableError> {
    TokenKey::from_wire(key.ok_or_else(|| TableError::new("token_key", "is missing"))?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::apply::tests::commands;

    #[test]
    fn meta_commands_round_trip_through_encoding() {
        for command in commands() {
            assert_eq!(MetaCommand::decode(&command.encode()), Ok(command));
        }
    }

    #[test]
    fn unknown_commands_are_refused_not_skipped() {
        let refused = MetaCommand::decode(&wire::MetaCommand { command: None }.encode_to_vec());
        assert_eq!(refused.unwrap_err().field, "command");
        // A command with a protobuf field number that is unknown now, but that a later version may use.
        assert_eq!(MetaCommand::decode(&[0xf2, 0x07, 0x00]).unwrap_err().field, "command");
        assert_eq!(MetaCommand::decode(&[0xff]).unwrap_err().field, "command");
        let level = FeatureLevel(FeatureLevel::LATEST.0 + 1);
        let later = MetaCommand::RaiseFeatureLevel { level, asked: TableRevision(1), starts_regrouping: false };
        assert_eq!(MetaCommand::decode(&later.encode()).unwrap_err().field, "feature_level");
    }
}
