//! Decides which cluster to follow if the hosts belong to different ones. The decisions are pure functions.

use std::collections::BTreeMap;
use std::sync::Arc;

use conclave_types::ClusterUuid;

use crate::table::ClusterTable;

/// A host's answer to the request for its cluster table.
#[derive(Debug, Clone)]
pub(super) enum Answer {
    /// The first request is still open. The host may hang, or have no table yet.
    Pending,
    Unreachable,
    Table(Arc<ClusterTable>),
}

/// The answers of the configured hosts and of the hosts in the followed table, by address.
#[derive(Debug, Default)]
pub(super) struct Answers(pub BTreeMap<String, Answer>);

/// A host that belongs to another cluster than the one that a client follows.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{address} belongs to cluster {theirs}, not to cluster {ours}, and is ignored")]
pub struct ForeignHost {
    pub address: String,
    pub theirs: ClusterUuid,
    pub ours: ClusterUuid,
}

impl ForeignHost {
    pub const REMEDY: &str = "remove it from the list of hosts; or, if it founded a cluster by mistake, start it with \
                              an empty data folder and --join";
}

impl Answers {
    /// Returns the newest table of the cluster with the most answers. A tie goes to the cluster that lists more of the
    /// addresses: a host that founded a second cluster lists only itself, while its former cluster still lists it.
    pub fn favourite(&self) -> Option<&Arc<ClusterTable>> {
        let tables = self.tables().map(|(_, table)| table);
        tables.max_by_key(|table| (self.votes(table), self.listed_by(table), table.revision))
    }

    /// True if there is a favourite, and the pending answers cannot outvote it.
    pub fn is_decided(&self) -> bool {
        self.favourite().is_some_and(|table| self.has_majority(table) || self.is_complete())
    }

    pub fn is_complete(&self) -> bool {
        !self.0.values().any(|answer| matches!(answer, Answer::Pending))
    }

    /// Returns the table of the cluster that replaces the `current` one, if any. An outage of the current cluster is
    /// never enough, because a single misconfigured host would then take over all gateways.
    pub fn replacement(&self, current: &ClusterTable) -> Option<&Arc<ClusterTable>> {
        let other = self.favourite().filter(|other| other.cluster != current.cluster)?;
        let replaces = if other.secret == current.secret {
            // One cluster was recovered from a data folder of the other, which raised its revision. It has fewer hosts
            // at first, and the hosts of its predecessor must not win the gateways back if they return.
            other.revision > current.revision && self.is_complete() && self.votes(current) == 0
        } else {
            self.has_majority(other) || self.listed_by(other) > self.listed_by(current)
        };
        replaces.then_some(other)
    }

    pub fn foreign_hosts(&self, ours: ClusterUuid) -> Vec<ForeignHost> {
        let foreign = self.tables().filter(|(_, table)| table.cluster != ours);
        foreign.map(|(address, table)| ForeignHost { address: address.clone(), theirs: table.cluster, ours }).collect()
    }

    /// True unless the host is known to be down or to belong to another cluster.
    pub fn may_serve(&self, address: &str, cluster: ClusterUuid) -> bool {
        match self.0.get(address) {
            None | Some(Answer::Pending) => true,
            Some(Answer::Unreachable) => false,
            Some(Answer::Table(table)) => table.cluster == cluster,
        }
    }

    fn has_majority(&self, table: &ClusterTable) -> bool {
        2 * self.votes(table) > self.0.len()
    }

    fn votes(&self, table: &ClusterTable) -> usize {
        self.tables().filter(|(_, other)| other.cluster == table.cluster).count()
    }

    fn listed_by(&self, table: &ClusterTable) -> usize {
        table.nodes_not_removed().filter(|node| self.0.contains_key(&node.address)).count()
    }

    fn tables(&self) -> impl Iterator<Item = (&String, &Arc<ClusterTable>)> {
        self.0.iter().filter_map(|(address, answer)| match answer {
            Answer::Table(table) => Some((address, table)),
            Answer::Pending | Answer::Unreachable => None,
        })
    }
}
