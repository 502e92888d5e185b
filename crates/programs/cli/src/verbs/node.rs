//! Implements `conclave node`, which lists, drains, removes and resumes hosts.
//!
//! The commands only record the wanted state of a host in the cluster table. The leader of the metadata group moves the
//! replicas, so an interrupted command loses nothing and can be repeated.

mod list;
mod names;
mod repair;
mod wait;

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, ensure};
use conclave_cluster::repair::Survey;
use conclave_cluster::{ClusterTable, MetaClientError, MetaCommand, Node, NodeState, TableRevision};
use conclave_types::{FeatureLevel, GroupId};

use super::operator::{OperatorClient, start_operator_client, table};
use crate::flags::{LossFlags, NodeCommand, NodesArgs, written_duration};
pub(super) use list::{membership, zone};
use names::NameError;

/// Feature level from which hosts can decode the command that changes a node's state.
const NODE_STATES_LEVEL: FeatureLevel = FeatureLevel(2);
/// Time limit for one attempt to propose a command. An attempt tries the hosts of the metadata group in turn. The time
/// is long enough to try two dead hosts and to wait for an election.
const PROPOSE_WITHIN: Duration = Duration::from_secs(15);
/// Number of attempts to propose a command to the metadata group. Each attempt looks up the group's hosts in the newest
/// cluster table. Together the attempts last a minute. If the group accepts no proposal for that long, it has lost its
/// majority, and an operator must repair it.
const PROPOSE_ATTEMPTS: usize = 4;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Action {
    BeginDrain,
    Drain,
    Remove,
    Resume,
}

/// Runs `conclave node …`.
pub async fn run(command: NodeCommand) -> Result<()> {
    let mut accepted = LossFlags::default();
    let (action, arguments) = match command {
        NodeCommand::List { operator, all, output } => return list::print_nodes(&operator, all, output).await,
        NodeCommand::Drain { nodes, no_wait: true } => (Action::BeginDrain, nodes),
        NodeCommand::Drain { nodes, no_wait: false } => (Action::Drain, nodes),
        NodeCommand::Remove { nodes, losses } => {
            accepted = losses;
            (Action::Remove, nodes)
        }
        NodeCommand::Resume(nodes) => (Action::Resume, nodes),
    };
    let client = start_operator_client(&arguments.operator)?;
    let work = Box::pin(change_nodes(&client, action, &arguments, accepted));
    let done = match arguments.timeout {
        Some(limit) => tokio::time::timeout(limit, work).await.unwrap_or_else(|_| Err(timeout_error(limit))),
        None => work.await,
    };
    client.shutdown().await;
    done
}

fn timeout_error(limit: Duration) -> anyhow::Error {
    anyhow!(
        "the command did not finish within --timeout {}; a drain that has begun continues: see `conclave status \
         --moves`, repeat the command to wait again, or end the drain with `conclave node resume`",
        written_duration(u64::try_from(limit.as_millis()).unwrap_or(u64::MAX))
    )
}

async fn change_nodes(client: &OperatorClient, action: Action, arguments: &NodesArgs, losses: LossFlags) -> Result<()> {
    let known = table(client).await?;
    let survey = match action {
        Action::Remove => Some(Box::pin(Survey::take(&client.meta_client(), ClusterTable::clone(&known))).await),
        _ => None,
    };
    let table = survey.as_ref().map_or(&*known, |survey| &survey.table);
    let mut nodes = select(table, action, &arguments.names, arguments.if_known)?;
    nodes.retain(|node| {
        let reason = reason_to_skip(table, action, node);
        reason.inspect(|reason| eprintln!("{} {reason}", node.address)).is_none()
    });
    if nodes.is_empty() {
        return Ok(());
    }
    check_node_commands_are_supported(table)?;
    if let Some(survey) = survey.as_ref().filter(|survey| repair::is_needed(survey, &nodes, losses)) {
        return Box::pin(repair::give_up(client, survey, &nodes, losses)).await;
    }
    if action == Action::Resume {
        set_states(client, &nodes, NodeState::Up).await?;
    } else {
        check_enough_hosts_remain(table, &nodes)?;
        let revision = set_states(client, &nodes, NodeState::Draining).await?;
        if action != Action::BeginDrain {
            wait::wait_until_nodes_are_empty(client, &nodes, revision).await?;
        }
        if action == Action::Remove {
            set_states(client, &nodes, NodeState::Gone).await?;
        }
    }
    for node in nodes {
        eprintln!("{} {}", node.address, describe_result_and_next_step(action, node));
    }
    Ok(())
}

/// Looks up the nodes with the given `names`. Returns each node only once, even if several names match it.
fn select<'a>(
    table: &'a ClusterTable,
    action: Action,
    names: &[String],
    if_known: bool,
) -> Result<Vec<&'a Node>, NameError> {
    let mut nodes: Vec<&Node> = Vec::new();
    for name in names {
        let found = names::matching(table, name);
        // Several removed nodes may have had the same address, so one name can match all of them. That ambiguity is an
        // error only for `Action::Resume`, which brings one removed node back into the cluster.
        let is_choice_irrelevant = action != Action::Resume && found.iter().all(|node| node.state == NodeState::Gone);
        match found.as_slice() {
            [] if if_known => eprintln!("{name} is skipped: the cluster has no host of that name"),
            [] => return Err(NameError::unknown(table, name)),
            [_, _, ..] if !is_choice_irrelevant => return Err(NameError::ambiguous(name, &found)),
            [node, ..] if nodes.contains(node) => {}
            [node, ..] => nodes.push(node),
        }
    }
    Ok(nodes)
}

fn reason_to_skip(table: &ClusterTable, action: Action, node: &Node) -> Option<&'static str> {
    match action {
        // Skip `resume` only below the feature level `NODE_STATES_LEVEL`, where no node can be draining. At or above
        // that level, resume even a node that is listed as up, because the table may not yet show a drain that has just
        // begun.
        Action::Resume => (table.feature_level < NODE_STATES_LEVEL).then_some("is up already"),
        _ => (node.state == NodeState::Gone).then_some("was removed already"),
    }
}

fn check_node_commands_are_supported(table: &ClusterTable) -> Result<()> {
    ensure!(
        table.feature_level >= NODE_STATES_LEVEL,
        "all hosts must be upgraded first: this command needs feature level {NODE_STATES_LEVEL}, and the cluster uses \
         level {}; the level rises a few seconds after every host runs this version",
        table.feature_level
    );
    Ok(())
}

/// Fails unless enough hosts remain to drain all of `leaving`. The cluster itself checks one node at a time, so without
/// this check it could start draining some nodes and refuse the rest.
fn check_enough_hosts_remain(table: &ClusterTable, leaving: &[&Node]) -> Result<()> {
    let stays = |node: &&Node| {
        node.state != NodeState::Draining && !leaving.contains(node) && !table.moves.lost.contains(&node.node)
    };
    let remaining = table.nodes_not_removed().filter(stays).count();
    ensure!(
        remaining >= table.replication,
        "too few hosts: {remaining} would remain, and each shard needs {} for its replicas; nothing was changed, add \
         hosts first",
        table.replication
    );
    Ok(())
}

/// Sets the state of each node, and returns a revision of the cluster table that contains all these changes.
async fn set_states(client: &OperatorClient, nodes: &[&Node], state: NodeState) -> Result<TableRevision> {
    let mut revision = TableRevision::default();
    for node in nodes {
        let command = MetaCommand::SetNodeState { node: node.node, state };
        let committed = propose(client, &command).await;
        revision = committed.with_context(|| format!("changing the state of {}", node.address))?;
    }
    Ok(revision)
}

/// Commits a command to the metadata group. Retries if the group elects another leader or moves to other hosts
/// meanwhile.
pub(super) async fn propose(client: &OperatorClient, command: &MetaCommand) -> Result<TableRevision> {
    let mut last = MetaClientError::NoAddress;
    for _ in 0..PROPOSE_ATTEMPTS {
        let table = newest_table(client)?;
        let members: Vec<String> = table.members(GroupId::META).map(|(_, node)| node.address.clone()).collect();
        let meta_client = client.meta_client().restricted_to_cluster(Some(table.cluster));
        match meta_client.propose(&members, command, PROPOSE_WITHIN).await {
            Ok(outcome) => return Ok(outcome.revision),
            Err(error @ (MetaClientError::Refused { .. } | MetaClientError::Token { .. })) => return Err(error.into()),
            Err(error) => last = error,
        }
    }
    Err(last)
        .context("the metadata group has no leader; follow the advice of `conclave status`, and repeat the command")
}

fn newest_table(client: &OperatorClient) -> Result<Arc<ClusterTable>> {
    client.table().borrow().clone().context("the table went away")
}

/// Describes what the action did to a node, and what the operator does next. `node` is the node's record in the cluster
/// table before the action.
fn describe_result_and_next_step(action: Action, node: &Node) -> &'static str {
    match action {
        Action::BeginDrain => "is draining; `conclave status --moves` shows the progress",
        Action::Drain => {
            "holds no replicas and can be stopped; `conclave node remove` removes it, and `conclave node resume` gives \
             it replicas again"
        }
        Action::Remove => {
            "was removed; stop its process or service, and take the address out of gateway.hosts if it is there"
        }
        Action::Resume if node.state == NodeState::Gone => "is in the cluster again; start its process",
        Action::Resume => "is up, and gets its share of the replicas",
    }
}

#[cfg(test)]
pub(crate) mod tests;
