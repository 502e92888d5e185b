//! Applies an operator's request to drain a node, to remove it, or to put it back into service.

use conclave_types::NodeUuid;

use super::{MetaRefusal, require_replica_move_support};
use crate::table::{ClusterTable, NodeState, TableError};

pub(super) fn set(table: &mut ClusterTable, node: NodeUuid, state: NodeState) -> Result<(), MetaRefusal> {
    require_replica_move_support(table)?;
    let known = table.node(node).ok_or(MetaRefusal::UnknownNode(node))?;
    let address = known.address.clone();
    match (known.state, state) {
        (_, NodeState::Joining) => return Err(TableError::new("state", "must be up, draining or gone").into()),
        // A repeated request to drain must not bring back a node that has been removed in the meantime.
        (NodeState::Draining | NodeState::Gone, NodeState::Draining) => return Ok(()),
        (_, NodeState::Draining) => check_enough_hosts_remain(table, node, address)?,
        (before, NodeState::Gone) => {
            let replicas = table.replicas_held_by(node);
            if replicas > 0 || !matches!(before, NodeState::Draining | NodeState::Gone) {
                return Err(MetaRefusal::NotDrained { address, replicas });
            }
            table.moves.lost.remove(&node);
        }
        (_, NodeState::Up) => {}
    }
    table.nodes.entry(node).and_modify(|known| known.state = state);
    Ok(())
}

fn check_enough_hosts_remain(table: &ClusterTable, leaving: NodeUuid, address: String) -> Result<(), MetaRefusal> {
    let others = table.nodes.values().filter(|other| other.node != leaving && other.state == NodeState::Up);
    let remaining = others.filter(|other| !table.moves.lost.contains(&other.node)).count();
    match remaining >= table.replication {
        true => Ok(()),
        false => Err(MetaRefusal::TooFewHosts { address, remaining, replication: table.replication }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::apply::moves::tests::{node, running_cluster_table};
    use crate::apply::tests::{changed, founded};
    use crate::apply::{Applied, apply};
    use crate::command::MetaCommand;

    fn set(number: u8, state: NodeState) -> MetaCommand {
        MetaCommand::SetNodeState { node: node(number), state }
    }

    #[test]
    fn draining_is_refused_if_too_few_hosts_would_remain() {
        let refused = apply(Some(&running_cluster_table(3)), &set(1, NodeState::Draining)).unwrap_err();
        assert_eq!(
            refused.to_string(),
            "too few hosts would remain without host-1:7000: 2, and each shard needs 3; add a host first"
        );
        let mut table = running_cluster_table(4);
        table.moves.lost.insert(node(2));
        assert!(matches!(apply(Some(&table), &set(1, NodeState::Draining)), Err(MetaRefusal::TooFewHosts { .. })));
        let table = changed(Some(&table), &set(2, NodeState::Draining));
        assert_eq!(table.node(node(2)).unwrap().state, NodeState::Draining, "the lost host itself may go");
    }

    #[test]
    fn only_a_drained_node_can_be_removed_and_a_removed_node_can_be_resumed() {
        let table = changed(Some(&running_cluster_table(5)), &set(1, NodeState::Draining));
        let refused = apply(Some(&table), &set(1, NodeState::Gone));
        assert_eq!(refused, Err(MetaRefusal::NotDrained { address: "host-1:7000".into(), replicas: 5 }));
        assert!(apply(Some(&table), &set(5, NodeState::Gone)).is_err(), "empty, but not drained");

        let table = changed(Some(&table), &set(5, NodeState::Draining));
        let table = changed(Some(&table), &set(5, NodeState::Gone));
        assert_eq!(table.nodes_not_removed().count(), 4);
        assert_eq!(apply(Some(&table), &set(5, NodeState::Draining)), Ok(Applied::Unchanged));
        assert_eq!(changed(Some(&table), &set(5, NodeState::Up)).nodes_not_removed().count(), 5);
    }

    #[test]
    fn node_state_change_is_refused_for_an_unknown_node_or_until_all_hosts_are_upgraded() {
        assert_eq!(
            apply(Some(&running_cluster_table(4)), &set(9, NodeState::Up)),
            Err(MetaRefusal::UnknownNode(node(9)))
        );
        let refused = apply(Some(&founded()), &set(1, NodeState::Draining)).unwrap_err();
        assert!(refused.to_string().contains("upgrade all hosts first"), "{refused}");
    }
}
