use conclave_cluster::balance::Progress;
use conclave_cluster::{GroupState, Placement, Replica, Secret};
use conclave_types::{ClusterUuid, Epoch, NodeUuid, ReplicaId};
use serde_json::json;

use super::*;

/// Returns the id of the node at `position` in a [`cluster_table_with_hosts`], counted from 1.
pub(crate) fn id(position: u8) -> NodeUuid {
    NodeUuid([position; 16])
}

/// Returns a replica on the test node number `position`. The replica's id is also `position`.
pub(crate) fn replica_on_node(position: u8) -> Replica {
    Replica { replica: ReplicaId(position.into()), node: id(position), store: 1 }
}

/// Returns a table of these hosts. The first three hold the metadata group and the only shard.
pub(crate) fn cluster_table_with_hosts(addresses: &[&str]) -> ClusterTable {
    let node = |(position, address): (u8, &&str)| {
        let address = (*address).to_owned();
        (id(position), Node { node: id(position), address, zone: String::new(), state: NodeState::Up, store: 1 })
    };
    let replicas = [1, 2, 3].map(replica_on_node).to_vec();
    ClusterTable {
        cluster: ClusterUuid([9; 16]),
        revision: TableRevision(1),
        replication: 3,
        secret: Secret::new([5; 32]),
        feature_level: FeatureLevel::LATEST,
        next_replica: ReplicaId(1_000),
        nodes: (1..).zip(addresses).map(node).collect(),
        meta_replicas: replicas.clone(),
        grouping: conclave_cluster::Grouping::single(vec![Placement {
            epoch: Epoch(1),
            state: GroupState::Active,
            replicas,
            preferred_leader: ReplicaId(1),
        }]),
        projects: Default::default(),
        token_keys: Default::default(),
        token_history: Default::default(),
        access: Default::default(),
        moves: Default::default(),
    }
}

fn set_state(table: &mut ClusterTable, position: u8, state: NodeState) {
    table.nodes.get_mut(&id(position)).unwrap().state = state;
}

fn nodes_by_position<'a>(table: &'a ClusterTable, positions: &[u8]) -> Vec<&'a Node> {
    positions.iter().map(|position| &table.nodes[&id(*position)]).collect()
}

/// Returns the test's numbers for the nodes that match `names`, or the error message if the lookup fails.
fn selected(table: &ClusterTable, action: Action, names: &[&str], if_known: bool) -> Result<Vec<u8>, String> {
    let names: Vec<String> = names.iter().map(|name| (*name).to_owned()).collect();
    let nodes = select(table, action, &names, if_known).map_err(|error| error.to_string())?;
    Ok(nodes.iter().map(|node| node.node.0[0]).collect())
}

#[test]
fn node_is_selected_once_whether_named_by_address_host_name_first_dns_label_or_id() {
    let table =
        cluster_table_with_hosts(&["host-1.rooms.svc:7100", "host-10.rooms.svc:7100", "10.0.0.3:7100", "[::1]:7100"]);
    let first_id = id(1).to_string();
    let names = ["host-1.rooms.svc:7100", "host-1.rooms.svc", "host-1", "HOST-1", &first_id];
    assert_eq!(selected(&table, Action::Drain, &names, false), Ok(vec![1]));
    assert_eq!(selected(&table, Action::Drain, &["::1", "10.0.0.3"], false), Ok(vec![4, 3]));
    for name in ["10", "host", "host-1.rooms", "host-1:7100", ""] {
        assert!(selected(&table, Action::Drain, &[name], false).is_err(), "{name}");
    }
}

#[test]
fn unknown_host_is_an_error_that_lists_the_known_hosts_unless_a_flag_says_to_skip_it() {
    let table = cluster_table_with_hosts(&["c:1", "a:1", "b:1"]);
    let expected = "the cluster has no host \"d\": name one of a:1, b:1, c:1";
    assert_eq!(selected(&table, Action::Remove, &["a", "d"], false), Err(expected.to_owned()));
    assert_eq!(selected(&table, Action::Remove, &["a", "d"], true), Ok(vec![2]));
}

#[test]
fn ambiguous_name_fails_and_lists_the_matching_hosts_even_with_the_if_known_flag() {
    let error = selected(&cluster_table_with_hosts(&["a:1", "a:2", "b:1"]), Action::Remove, &["a"], true).unwrap_err();
    assert!(error.starts_with("\"a\" is ambiguous"), "{error}");
    assert!(error.ends_with(&format!("a:1 (node {}), a:2 (node {})", id(1), id(2))), "{error}");
}

#[test]
fn reused_address_selects_the_node_that_is_not_removed() {
    let mut table = cluster_table_with_hosts(&["a:1", "b:1", "c:1", "d:1", "d:1"]);
    set_state(&mut table, 4, NodeState::Gone);
    assert_eq!(selected(&table, Action::Remove, &["d"], false), Ok(vec![5]));
    assert_eq!(selected(&table, Action::Resume, &[&id(4).to_string()], false), Ok(vec![4]));
    set_state(&mut table, 5, NodeState::Gone);
    assert_eq!(selected(&table, Action::Remove, &["d"], false), Ok(vec![4]), "a removal can be repeated");
    assert_eq!(reason_to_skip(&table, Action::Remove, &table.nodes[&id(4)]), Some("was removed already"));
    assert!(selected(&table, Action::Resume, &["d"], false).unwrap_err().contains("is ambiguous"));
}

#[test]
fn drain_is_refused_if_too_few_hosts_would_remain_counting_hosts_already_draining_as_gone() {
    let mut table = cluster_table_with_hosts(&["a:1", "b:1", "c:1", "d:1", "e:1"]);
    let check =
        |table: &ClusterTable, positions: &[u8]| check_enough_hosts_remain(table, &nodes_by_position(table, positions));
    assert!(check(&table, &[1, 2]).is_ok());
    let error = check(&table, &[1, 2, 3]).unwrap_err().to_string();
    assert!(error.starts_with("too few hosts: 2 would remain, and each shard needs 3"), "{error}");
    set_state(&mut table, 1, NodeState::Draining);
    set_state(&mut table, 5, NodeState::Gone);
    assert!(check(&table, &[1]).is_ok(), "a drain can be repeated");
    assert!(check(&table, &[2]).is_err());
}

#[test]
fn node_command_fails_with_advice_to_upgrade_if_the_cluster_is_below_feature_level_2() {
    let table = cluster_table_with_hosts(&["a:1", "b:1", "c:1"]);
    assert!(check_node_commands_are_supported(&table).is_ok());
    let error =
        check_node_commands_are_supported(&ClusterTable { feature_level: FeatureLevel::FIRST, ..table }).unwrap_err();
    assert!(error.to_string().starts_with("all hosts must be upgraded first"), "{error}");
}

#[test]
fn wait_for_drain_ends_when_all_its_nodes_are_empty_and_fails_if_one_stops_draining() {
    let mut table = cluster_table_with_hosts(&["a:1", "b:1", "c:1", "d:1", "e:1"]);
    set_state(&mut table, 3, NodeState::Draining);
    set_state(&mut table, 4, NodeState::Draining);
    assert!(wait::nodes_hold_no_replicas(&table, &nodes_by_position(&table, &[4])).unwrap());
    assert!(!wait::nodes_hold_no_replicas(&table, &nodes_by_position(&table, &[3, 4])).unwrap());
    let error = wait::nodes_hold_no_replicas(&table, &nodes_by_position(&table, &[4, 5])).unwrap_err();
    assert!(error.to_string().starts_with("e:1 is no longer draining"), "{error}");
}

#[test]
fn progress_line_shows_replicas_moves_and_the_reason_for_a_pause() {
    let table = cluster_table_with_hosts(&["a:1", "b:1", "c:1", "d:1"]);
    let progress = Progress { running: Vec::new(), waiting: Vec::new(), paused: Some("a host is away".to_owned()) };
    assert_eq!(
        wait::progress_line(&table, &nodes_by_position(&table, &[3, 4]), &progress),
        "replicas left: 2 on c:1, 0 on d:1; moves running: 0; moves are paused: a host is away"
    );
}

#[test]
fn list_is_sorted_by_address_and_shows_removed_hosts_only_on_request() {
    let mut table = cluster_table_with_hosts(&["c:1", "b:1", "a:1", "d:1"]);
    table.nodes.get_mut(&id(3)).unwrap().zone = "north".to_owned();
    table.moves.lost.extend([id(1), id(2)]);
    set_state(&mut table, 2, NodeState::Draining);
    set_state(&mut table, 4, NodeState::Gone);
    let expected = json!([
        ["a:1", "north", "up", id(3).to_string()],
        ["b:1", null, "draining", id(2).to_string()],
        ["c:1", null, "lost", id(1).to_string()],
    ]);
    assert_eq!(json!(list::rows(&table, false)), expected);
    assert_eq!(list::rows(&table, true)[3][2], "removed");
}
