//! Resolves the node names that an operator types to nodes in the cluster table.

use std::net::IpAddr;

use conclave_cluster::{ClusterTable, Node, NodeState};
use conclave_types::NodeUuid;

/// Error for a host name on the command line that matches no node, or several nodes.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum NameError {
    #[error("the cluster has no host {name:?}: name one of {hosts}")]
    Unknown { name: String, hosts: String },
    #[error("{name:?} is ambiguous: give the address or the node id of one of {hosts}")]
    Ambiguous { name: String, hosts: String },
}

impl NameError {
    pub fn unknown(table: &ClusterTable, name: &str) -> NameError {
        NameError::Unknown {
            name: name.to_owned(),
            hosts: sorted_list(table.nodes_not_removed().map(|node| node.address.clone())),
        }
    }

    pub fn ambiguous(name: &str, found: &[&Node]) -> NameError {
        let described = found.iter().map(|node| match node.state {
            NodeState::Gone => format!("{} (node {}, removed)", node.address, node.node),
            _ => format!("{} (node {})", node.address, node.node),
        });
        NameError::Ambiguous { name: name.to_owned(), hosts: sorted_list(described) }
    }
}

fn sorted_list(items: impl Iterator<Item = String>) -> String {
    let mut items: Vec<String> = items.collect();
    items.sort();
    items.join(", ")
}

/// Returns the nodes that `name` identifies: by id, address, host name, or the part of the host name before the first
/// dot. A removed node whose address now belongs to another node is found only by its id.
pub fn matching<'a>(table: &'a ClusterTable, name: &str) -> Vec<&'a Node> {
    if let Some(node) = name.parse::<NodeUuid>().ok().and_then(|id| table.node(id)) {
        return vec![node];
    }
    let is_superseded = |node: &Node| {
        node.state == NodeState::Gone && table.nodes_not_removed().any(|present| present.address == node.address)
    };
    table.nodes.values().filter(|node| name_matches_address(name, &node.address) && !is_superseded(node)).collect()
}

fn name_matches_address(name: &str, address: &str) -> bool {
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
    let short = match host.trim_matches(['[', ']']) {
        // Keep an IP address whole. Unlike a DNS name, it has no short form that ends at the first dot.
        ip if ip.parse::<IpAddr>().is_ok() => ip,
        _ => host.split_once('.').map_or(host, |(label, _)| label),
    };
    [address, host, short].iter().any(|known| known.eq_ignore_ascii_case(name))
}
