//! Raises the cluster's feature level once every host supports a higher level.
//!
//! The leader of the metadata group asks each host which level it supports. Hosts do not record their level in the
//! cluster table. Recording the level would need a new kind of log entry, and a replica that runs an older version
//! could not apply that entry.
//!
//! Until the level is raised, an operator can downgrade the cluster to the previous version. Once the level is raised,
//! a host that runs the previous version can no longer register with the cluster.

use std::time::Duration;

use conclave_raft::{Group, Leadership};
use conclave_types::FeatureLevel;
use futures::future::join_all;

use crate::client::{MetaClient, ProbedHostInfo};
use crate::command::MetaCommand;
use crate::service::{CommitError, MetaEndpoint};
use crate::table::{ClusterTable, Node, NodeState};

/// Delay before asking the hosts for their feature levels again, if a host runs an older version or did not answer.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);
/// The level with which an upgraded cluster starts to regroup by itself.
const REGROUPING_LEVEL: FeatureLevel = FeatureLevel(5);

/// The kind of groups that this host's options ask for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Groups {
    Shared,
    PerShard,
}

/// Keeps trying to raise the cluster's feature level to the highest level that this software version supports. Acts
/// only while this host leads the metadata group.
pub(crate) async fn keep_raising_feature_level(
    endpoint: &MetaEndpoint,
    client: &MetaClient,
    group: Group,
    groups: Groups,
) {
    let (mut leadership, mut tables) = (group.leadership(), endpoint.table.clone());
    loop {
        let leads = matches!(*leadership.borrow_and_update(), Leadership::Leader { .. });
        let table = tables.borrow_and_update().clone();
        let outdated = table.filter(|table| leads && table.feature_level < FeatureLevel::LATEST);
        if let Some(table) = &outdated {
            raise(endpoint, client, table, groups).await;
        }
        tokio::select! {
            changed = leadership.changed() => if changed.is_err() { return },
            changed = tables.changed() => if changed.is_err() { return },
            () = tokio::time::sleep(RETRY_INTERVAL), if outdated.is_some() => {}
        }
    }
}

async fn raise(endpoint: &MetaEndpoint, client: &MetaClient, table: &ClusterTable, groups: Groups) {
    let others = table.nodes.values().filter(|node| node.node != endpoint.node && node.state != NodeState::Gone);
    let answers =
        join_all(others.map(async |node| (node, client.probe(&node.address, endpoint.node).await.ok()))).await;
    let level = level_supported_by_all(&answers);
    if level <= table.feature_level {
        return;
    }
    let starts_regrouping = starts_regrouping(table, level, groups);
    match endpoint.commit(&MetaCommand::RaiseFeatureLevel { level, asked: table.revision, starts_regrouping }).await {
        Ok(_) => tracing::info!(%level, "all hosts understand a higher feature level, and use it from now on"),
        // The command is refused if the cluster table changed while the hosts were being asked for their feature
        // levels. That change also wakes this function's caller, which asks the hosts again.
        Err(CommitError::Refused(reason)) => tracing::debug!(%reason, "the feature level is not raised yet"),
        Err(reason) => tracing::info!(%reason, "the feature level could not be raised yet"),
    }
}

/// True if the cluster starts to regroup when it reaches `level`. That happens once, so a later pause lasts.
fn starts_regrouping(table: &ClusterTable, level: FeatureLevel, groups: Groups) -> bool {
    let reaches_level = table.feature_level < REGROUPING_LEVEL && level >= REGROUPING_LEVEL;
    reaches_level && groups == Groups::Shared && table.grouping.created_groups == 0
}

/// Returns the highest feature level that all hosts support. A host that did not answer is assumed to support only the
/// lowest level.
fn level_supported_by_all(answers: &[(&Node, Option<ProbedHostInfo>)]) -> FeatureLevel {
    let understood = answers.iter().map(|(node, answer)| {
        // Ignore an answer from a different node, which may have taken over this node's address.
        let answer = answer.as_ref().filter(|answer| answer.node == node.node);
        answer.map_or(FeatureLevel::FIRST, |answer| answer.understands)
    });
    understood.min().unwrap_or(FeatureLevel::LATEST).min(FeatureLevel::LATEST)
}

/// Returns an error message if the proposer of `command` is too old for this host, or if it is a host that registers
/// and could not apply the cluster's log entries.
pub(crate) fn refusal_of_proposer(
    table: Option<&ClusterTable>,
    command: &MetaCommand,
    understood: FeatureLevel,
) -> Option<String> {
    if let Err(refusal) = understood.check_peer() {
        return Some(refusal.to_string());
    }
    let MetaCommand::RegisterNode { node, .. } = command else { return None };
    let used = table.map(|table| table.feature_level).filter(|used| *used > understood)?;
    Some(format!(
        "the hosts of this cluster use feature level {used}, and node {node} understands {understood}: install the version \
         that the others have, or a later one"
    ))
}

#[cfg(test)]
mod tests {
    use conclave_types::NodeUuid;

    use super::*;
    use crate::table::tests::sample;

    fn answer(node: NodeUuid, understands: u32) -> Option<ProbedHostInfo> {
        Some(ProbedHostInfo {
            address: "host-1:7000".into(),
            node,
            zone: String::new(),
            initialised: true,
            hosts_hash: None,
            cluster: None,
            knows_caller: true,
            table_revision: Default::default(),
            understands: FeatureLevel(understands),
            starts: crate::starts::StartRecord::started(None, 1, 1, "host-1:7000".into()),
        })
    }

    #[test]
    fn old_host_cannot_register_after_the_feature_level_is_raised() {
        let (address, zone) = ("host-4:7000".into(), String::new());
        let register = MetaCommand::RegisterNode { node: NodeUuid([4; 16]), address, zone, store: 1 };
        let (previous, latest) = (FeatureLevel::OLDEST_PEER, FeatureLevel::LATEST);
        let mut table = ClusterTable { feature_level: previous, ..sample() };
        assert_eq!(refusal_of_proposer(Some(&table), &register, previous), None);
        table.feature_level = latest;
        assert!(refusal_of_proposer(Some(&table), &register, previous).is_some());
        assert_eq!(refusal_of_proposer(Some(&table), &register, latest), None);
    }

    #[test]
    fn only_the_previous_release_may_propose_beside_this_one() {
        let table = ClusterTable { feature_level: FeatureLevel::LATEST, ..sample() };
        let project = MetaCommand::CreateProject { project: "other".parse().unwrap() };
        let refusal = |level| refusal_of_proposer(Some(&table), &project, FeatureLevel(level));
        assert_eq!(refusal(FeatureLevel::LATEST.0 - 1), None);
        for level in 0..FeatureLevel::LATEST.0 - 1 {
            assert!(refusal(level).unwrap().contains("to 0.4.0 first, or stop all nodes"), "{level}");
        }
    }

    #[test]
    fn regrouping_starts_once_and_only_where_no_operator_has_decided_against_it() {
        let starts = |from, to, created_groups, grouping| {
            let mut table = ClusterTable { feature_level: FeatureLevel(from), ..sample() };
            table.grouping.created_groups = created_groups;
            starts_regrouping(&table, FeatureLevel(to), grouping)
        };
        assert!(starts(1, 5, 0, Groups::Shared) && starts(4, 5, 0, Groups::Shared));
        assert!(!starts(3, 4, 0, Groups::Shared), "a host of 0.4.0 would ignore the field");
        assert!(!starts(4, 5, 3, Groups::Shared), "it has regrouped before, so it was paused");
        assert!(!starts(5, 6, 0, Groups::Shared), "it was paused after the upgrade");
        assert!(!starts(4, 5, 0, Groups::PerShard));
    }

    #[test]
    fn feature_level_is_the_minimum_that_all_hosts_support() {
        let table = sample();
        let nodes: Vec<&Node> = table.nodes.values().take(2).collect();
        let [one, two] = nodes[..] else { panic!("two nodes") };
        let level = |of_one, of_two| level_supported_by_all(&[(one, of_one), (two, of_two)]);
        let latest = FeatureLevel::LATEST.0;
        assert_eq!(level(answer(one.node, latest), answer(two.node, latest)), FeatureLevel::LATEST);
        assert_eq!(level(answer(one.node, latest), answer(two.node, 1)), FeatureLevel::FIRST);
        assert_eq!(level(answer(one.node, latest + 3), answer(two.node, latest + 1)), FeatureLevel::LATEST);
        assert_eq!(level(answer(one.node, latest), None), FeatureLevel::FIRST, "it may be old");
        assert_eq!(level(answer(one.node, latest), answer(one.node, latest)), FeatureLevel::FIRST, "another answered");
        assert_eq!(level_supported_by_all(&[]), FeatureLevel::LATEST, "a cluster of one");
    }
}
