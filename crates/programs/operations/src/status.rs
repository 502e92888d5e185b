//! Describes shards, hosts and moves from the cluster table and one survey.

use std::collections::BTreeMap;

use conclave_cluster::balance::{self, Health, Shortage};
use conclave_cluster::{ClusterTable, Node, NodeState, Replica};
use conclave_proto::v1::cluster_host::{self, Stop};
use conclave_proto::v1::cluster_replica::Role;
use conclave_proto::v1::cluster_shard::State;
use conclave_proto::v1::{ClusterHost, ClusterMove, ClusterReplica, ClusterShard, ClusterStatus};
use conclave_types::{GroupId, NodeUuid};

use crate::survey::Survey;
use crate::{count, time};

/// Time after which a group without a leader counts as down. Calls give up after the same time.
const ELECTION_MS: u64 = 10_000;

/// Remembers since when each condition holds.
#[derive(Default)]
pub struct Tracker {
    down_since_ms: BTreeMap<NodeUuid, u64>,
    leaderless_since_ms: BTreeMap<GroupId, u64>,
    /// The last time without moves, and the number of moves that had ended by then.
    calm: Option<(u64, u64)>,
    last_backup_ms: u64,
}

/// A host's part in all groups.
#[derive(Default, Clone)]
struct Duties {
    replicas: u32,
    leads: u32,
    /// The number of shards of each serving group that has no healthy majority without the host.
    needed_by: Vec<u32>,
    /// True if a group's majority without the host includes a host that is not ready.
    backs_unready_host: bool,
    is_in_down_group: bool,
    is_in_election: bool,
    receives: bool,
}

impl Tracker {
    pub fn describe(&mut self, table: &ClusterTable, survey: &Survey) -> ClusterStatus {
        let health = Health::new(table, &survey.reports);
        let mut nodes: Vec<&Node> = table.nodes_not_removed().collect();
        nodes.sort_by_key(|node| (node.address.len(), node.address.clone()));
        let indexes: BTreeMap<NodeUuid, u32> = nodes.iter().map(|node| node.node).zip(0..).collect();
        let mut duties = vec![Duties::default(); nodes.len()];
        let mut status = ClusterStatus {
            id: table.cluster.to_string(),
            time: time(survey.time_ms),
            replication: table.replication as u32,
            regroups: table.grouping.regroups,
            regrouping_advice: balance::regrouping_advice(&health).unwrap_or_default(),
            ..Default::default()
        };
        self.leaderless_since_ms.retain(|group, _| *group == GroupId::META || table.placement(*group).is_some());
        let mut groups = BTreeMap::new();
        // No room depends on an empty group.
        for group in table.groups().filter(|group| *group == GroupId::META || !table.shards_of(*group).is_empty()) {
            let state = self.state_of(&health, group, survey.time_ms);
            groups.insert(group, describe_group(&health, group, state, &indexes, &mut duties));
        }
        status.shards = table.grouping.group_of.iter().map(|group| groups[group].clone()).collect();
        status.metadata_group = groups.remove(&GroupId::META);
        self.add_moves(&mut status, table, survey, &indexes);
        for host in status.moves.iter().filter_map(|moving| moving.to_host) {
            duties[host as usize].receives = true;
        }
        self.down_since_ms.retain(|node, _| survey.failures.contains_key(node));
        let shortages = balance::shortages(&health);
        let describe_host = |(node, duties): (&&Node, _)| ClusterHost {
            disk_problem: disk_problem(survey, node, shortages.get(&node.node)),
            ..self.host(table, survey, node, duties)
        };
        status.hosts = nodes.iter().zip(&duties).map(describe_host).collect();
        self.last_backup_ms = survey.loads.values().map(|load| load.last_backup_ms).fold(self.last_backup_ms, u64::max);
        status.last_backup_time = time(self.last_backup_ms).filter(|_| self.last_backup_ms > 0);
        status
    }

    /// Estimates the remaining time of the moves from the pace of those that are done.
    pub fn minutes_of_moves(&self, status: &ClusterStatus, now_ms: u64) -> Option<usize> {
        let each_ms = now_ms.saturating_sub(self.calm?.0).checked_div(status.moves_done)?;
        Some((each_ms as usize * status.moves.len()).div_ceil(60_000).max(1))
    }

    fn state_of(&mut self, health: &Health<'_>, group: GroupId, now_ms: u64) -> State {
        let since_ms = self.leaderless_since_ms.remove(&group).unwrap_or(now_ms);
        let running: Vec<_> = health.table.replicas_that_must_run(group).filter_map(|one| health.status(one)).collect();
        let has_majority =
            |voters: &[u64]| 2 * running.iter().filter(|one| voters.contains(&one.replica_id)).count() > voters.len();
        match health.leader(group).filter(|(_, leader)| has_majority(&leader.voters)) {
            Some((_, leader)) if health.healthy_voters(group).len() == leader.voters.len() => State::Healthy,
            Some(_) => State::Degraded,
            None if running.iter().any(|one| has_majority(&one.voters)) || is_table_behind(health, group) => {
                self.leaderless_since_ms.insert(group, since_ms);
                if now_ms < since_ms + ELECTION_MS { State::Electing } else { State::Down }
            }
            None => State::Down,
        }
    }

    fn add_moves(
        &mut self,
        status: &mut ClusterStatus,
        table: &ClusterTable,
        survey: &Survey,
        indexes: &BTreeMap<NodeUuid, u32>,
    ) {
        let progress = balance::progress(table, &survey.reports);
        let index = |node: Option<NodeUuid>| indexes.get(&node?).copied();
        let mut add = |group: GroupId, from, to, step, entries_behind| {
            let (shard, group) = (table.shards_of(group).first().map(|shard| shard.0.into()), number_of(group));
            // Without a shard, an empty group would pass for the metadata group.
            if shard.is_some() || group.is_none() {
                let (from_host, to_host) = (index(from), index(to));
                status.moves.push(ClusterMove { shard, group, from_host, to_host, step, entries_behind });
            }
        };
        for running in &progress.running {
            add(running.group, running.from, running.to, running.step.to_string(), running.entries_behind);
        }
        let step = if progress.paused.is_some() { "paused" } else { "waiting" };
        for waiting in &progress.waiting {
            add(waiting.group, waiting.from, waiting.to, step.to_owned(), None);
        }
        status.moves_paused = progress.paused.unwrap_or_default();
        self.calm.take_if(|_| status.moves.is_empty());
        let (_, ended) = self.calm.get_or_insert((survey.time_ms, table.moves.ended));
        status.moves_done = table.moves.ended.saturating_sub(*ended);
    }

    fn host(&mut self, table: &ClusterTable, survey: &Survey, node: &Node, duties: &Duties) -> ClusterHost {
        let report = survey.reports.get(&node.node);
        let load = survey.loads.get(&node.node);
        let failure = survey.failures.get(&node.node);
        let problem = report.and_then(|report| {
            let stopped = report.shards.iter().chain(&report.metadata).find_map(|one| one.stopped_reason.clone());
            let stopping = (!report.ready).then(|| "the host is stopping".to_owned());
            // A host stays ready for a grace period after it has lost its majority.
            let cut_off = duties.is_in_down_group.then(|| "a replica has no leader with a majority".to_owned());
            stopped.or_else(|| report.not_ready_reason.clone()).or(stopping).or(cut_off)
        });
        let state = match report {
            None if table.moves.lost.contains(&node.node) => cluster_host::State::Lost,
            None => cluster_host::State::Down,
            Some(_) if problem.is_some() => cluster_host::State::NotReady,
            Some(_) => cluster_host::State::Serving,
        };
        let (stop, stop_reason) = duties.judge_stop(state);
        let large = report.and_then(|report| report.large_projects.as_ref());
        ClusterHost {
            name: format!("hosts/{}", node.node),
            display_name: display_name(table, &node.address).to_owned(),
            address: node.address.clone(),
            zone: node.zone.clone(),
            state: state.into(),
            problem: problem.or_else(|| failure.cloned()).unwrap_or_default(),
            draining: node.state == NodeState::Draining,
            down_time: failure.and_then(|_| time(*self.down_since_ms.entry(node.node).or_insert(survey.time_ms))),
            version: load.map(|load| load.version.clone()).unwrap_or_default(),
            replicas: duties.replicas,
            leads: duties.leads,
            disk: load.and_then(|load| load.disk),
            refused_projects: large.into_iter().flat_map(|large| large.stored_bytes.keys().cloned()).collect(),
            stop: stop.into(),
            stop_reason,
            disk_problem: String::new(),
        }
    }
}

impl Duties {
    fn judge_stop(&self, state: cluster_host::State) -> (Stop, String) {
        let shards = self.needed_by.iter().sum::<u32>() as usize;
        let (stop, reason) = match state {
            _ if shards > 0 => return (Stop::Unsafe, format!("{} would stop", count(shards, "shard"))),
            _ if !self.needed_by.is_empty() => (Stop::Unsafe, "the metadata group would stop"),
            // This also covers a host that serves, and is only cut off from this gateway.
            _ if self.is_in_down_group => (Stop::Unsafe, "the recovery needs it"),
            _ if self.is_in_election => (Stop::Wait, "an election is running"),
            cluster_host::State::Down | cluster_host::State::Lost => (Stop::Safe, "it serves nothing"),
            _ if self.backs_unready_host => (Stop::Wait, "another host is not ready"),
            _ if self.receives => (Stop::Wait, "it receives replicas"),
            _ if self.replicas == 0 => (Stop::Safe, "it holds no replicas"),
            _ => (Stop::Safe, "one host at a time"),
        };
        (stop, reason.to_owned())
    }
}

/// True if all hosts of the group answer, and one knows a newer table. The table is read before the hosts are asked, so a
/// move that ends in between leaves the group with replicas that this table does not list.
fn is_table_behind(health: &Health<'_>, group: GroupId) -> bool {
    let reports = health.table.replicas_that_must_run(group).map(|replica| health.reports.get(&replica.node));
    let reports: Option<Vec<_>> = reports.collect();
    reports.is_some_and(|reports| reports.iter().any(|report| report.table_revision > health.table.revision.0))
}

fn disk_problem(survey: &Survey, node: &Node, shortage: Option<&Shortage>) -> String {
    match survey.reports.get(&node.node) {
        Some(report) if report.disk_hangs => "hangs".into(),
        Some(report) if report.disk_lags => "is much slower than the others".into(),
        _ => shortage.map(Shortage::to_string).unwrap_or_default(),
    }
}

/// Returns the display name of each host whose disk is short of space.
pub fn shortages<'a>(table: &'a ClusterTable, survey: &Survey) -> Vec<(&'a str, Shortage)> {
    let found = balance::shortages(&Health::new(table, &survey.reports)).into_iter();
    found.filter_map(|(node, shortage)| Some((display_name(table, &table.node(node)?.address), shortage))).collect()
}

/// Also adds the group to the duties of its hosts.
fn describe_group(
    health: &Health<'_>,
    group: GroupId,
    state: State,
    indexes: &BTreeMap<NodeUuid, u32>,
    duties: &mut [Duties],
) -> ClusterShard {
    let leader = health.leader(group).filter(|_| matches!(state, State::Healthy | State::Degraded));
    let healthy = health.healthy_voters(group);
    // A host that is stopping, stalled or cut off has healthy voters for as long as they lag little.
    let is_ready = |voter: &&Replica| health.reports.get(&voter.node).is_some_and(|report| report.ready);
    let shards = health.table.shards_of(group).len() as u32;
    let incoming = health.table.moves.running.get(&group).and_then(|running| running.to);
    let describe = |replica: Replica| {
        let host = *indexes.get(&replica.node)?;
        let role = match (health.status(replica), leader) {
            (None, _) if incoming == Some(replica.node) && health.answers(replica.node) => Role::Rebuilding,
            (None, _) => Role::Missing,
            (_, Some((leader, _))) if leader == replica => Role::Leader,
            (_, Some(_)) if !healthy.contains(&replica) => Role::Rebuilding,
            _ => Role::Follower,
        };
        let duties = &mut duties[host as usize];
        let others = healthy.iter().filter(|other| other.node != replica.node);
        let are_too_few = |voters: usize| {
            role != Role::Missing && leader.is_some_and(|(_, leader)| 2 * voters <= leader.voters.len())
        };
        if are_too_few(others.clone().count()) {
            duties.needed_by.push(shards);
        }
        duties.backs_unready_host |= are_too_few(others.filter(is_ready).count());
        duties.replicas += shards.max(1);
        duties.leads += if role == Role::Leader { shards } else { 0 };
        duties.is_in_down_group |= state == State::Down;
        duties.is_in_election |= state == State::Electing;
        duties.receives |= role == Role::Rebuilding;
        Some(ClusterReplica { host, role: role.into() })
    };
    let replicas = health.table.replicas_that_must_run(group).filter_map(describe).collect();
    ClusterShard { state: state.into(), replicas, writes_per_second: 0.0, group: number_of(group) }
}

fn number_of(group: GroupId) -> Option<u32> {
    (group != GroupId::META).then(|| group.public_number().into())
}

fn display_name<'a>(table: &ClusterTable, address: &'a str) -> &'a str {
    fn label(address: &str) -> &str {
        address.split(['.', ':']).next().unwrap_or(address)
    }
    let is_unique = table.nodes_not_removed().filter(|node| label(&node.address) == label(address)).count() == 1;
    if is_unique && address.starts_with(char::is_alphabetic) { label(address) } else { address }
}
