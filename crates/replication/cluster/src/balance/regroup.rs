//! Decides which reassignments begin and end, and which shards get a group of their own.
//!
//! The controller never cancels a reassignment. It only records what the source has closed.

use std::collections::BTreeMap;
use std::time::Duration;

use conclave_placement::regroup::{GroupFacts, RegroupInput, plan_reassignments};
use conclave_raft::{Decision, Reassignment, Verdict};
use conclave_types::{GroupId, ShardId};
use tokio::time::Instant;

use super::health::Health;
use super::load::LoadMeter;
use crate::apply::GROUPS_FEATURE_LEVEL;
use crate::command::{ChangeGroups, MetaCommand};
use crate::table::{ClusterTable, Isolation, NodeState, Placement};

/// Pause after a refusal, which doubles with each further one. Every attempt may pause shards.
const FIRST_BACKOFF: Duration = Duration::from_secs(1);
const MAX_BACKOFF: Duration = Duration::from_secs(60);
/// Together these allow ten new groups a day, with which the ids last for 16 years.
const ISOLATED_FOR: Duration = Duration::from_secs(24 * 60 * 60);
const MAX_ISOLATED_FOR_LOAD: usize = 10;

#[derive(Default)]
pub(super) struct Regrouper {
    /// The time of the last refusal, and the pause after it.
    backoff: Option<(Instant, Duration)>,
    isolated_since: BTreeMap<ShardId, Instant>,
}

impl Regrouper {
    pub fn decide(&mut self, health: &Health<'_>, load: &LoadMeter, now: Instant) -> Option<MetaCommand> {
        let change = self.end(health, now).or_else(|| self.begin(health, now));
        let change = change.map(|change| Box::new(ChangeGroups { decided_at: health.table.revision, ..change }));
        change.map(MetaCommand::ChangeGroups).or_else(|| self.isolate(health.table, load, now))
    }

    fn end(&mut self, health: &Health<'_>, now: Instant) -> Option<ChangeGroups> {
        let end: Vec<_> = health.table.grouping.running.iter().filter_map(|running| closed(health, running)).collect();
        if end.is_empty() {
            return None;
        }
        if end.iter().any(|decision| decision.verdict == Verdict::Refused) {
            self.backoff = Some((now, self.backoff.map_or(FIRST_BACKOFF, |(_, pause)| MAX_BACKOFF.min(2 * pause))));
        }
        self.backoff.take_if(|(refused, pause)| now >= *refused + *pause);
        Some(ChangeGroups { end, ..ChangeGroups::default() })
    }

    /// Plans only while no reassignment runs, because the planner counts the groups.
    fn begin(&self, health: &Health<'_>, now: Instant) -> Option<ChangeGroups> {
        let grouping = &health.table.grouping;
        if !grouping.running.is_empty() || self.backoff.is_some_and(|(refused, pause)| now < refused + pause) {
            return None;
        }
        let input = planner_input(health)?;
        let mut free_ids = grouping.next_group().into_iter().flat_map(|next| next.0..=u16::MAX);
        let mut begin = plan_reassignments(&input);
        begin.retain(|planned| planned.target.is_some() || free_ids.next().is_some());
        let is_done = begin.is_empty() && input.groups.iter().all(|group| group.is_calm || group.shards.is_empty());
        let unused = input.groups.iter().filter(|group| is_done && group.shards.is_empty());
        let change = ChangeGroups { begin, delete: unused.map(|group| group.id).collect(), ..ChangeGroups::default() };
        Some(change).filter(|change| *change != ChangeGroups::default())
    }

    fn isolate(&mut self, table: &ClusterTable, load: &LoadMeter, now: Instant) -> Option<MetaCommand> {
        let isolated = &table.grouping.isolated;
        let for_load = isolated.iter().filter(|(_, isolation)| **isolation == Isolation::Load);
        self.isolated_since =
            for_load.map(|(shard, _)| (*shard, *self.isolated_since.get(shard).unwrap_or(&now))).collect();
        if let Some((shard, _)) = self.isolated_since.iter().find(|(_, since)| now - **since >= ISOLATED_FOR) {
            return Some(MetaCommand::IsolateShard { shard: *shard, isolation: None });
        }
        let shard = load.crowding_shards().find(|shard| !isolated.contains_key(shard))?;
        let is_allowed = table.grouping.regroups && self.isolated_since.len() < MAX_ISOLATED_FOR_LOAD;
        is_allowed.then_some(MetaCommand::IsolateShard { shard, isolation: Some(Isolation::Load) })
    }
}

/// Returns the sentence that recommends regrouping, if the cluster can regroup and would gain from it.
pub fn regrouping_advice(health: &Health<'_>) -> Option<String> {
    let (table, aim) = (health.table, aim(health)?);
    let groups = table.grouping.placements.len();
    (!table.grouping.regroups && table.feature_level >= GROUPS_FEATURE_LEVEL && groups > 2 * aim).then(|| {
        format!(
            "writes to many rooms are faster with about {aim} groups than with {groups}: run `conclave regroup start`"
        )
    })
}

/// True if a reassignment runs, or if the groups will change again once they are calm.
pub fn is_regrouping(health: &Health<'_>) -> bool {
    let has_plans = |mut input: RegroupInput| {
        input.groups.iter_mut().for_each(|group| group.is_calm = true);
        input.groups.iter().any(|group| group.shards.is_empty()) || !plan_reassignments(&input).is_empty()
    };
    !health.table.grouping.running.is_empty() || planner_input(health).is_some_and(has_plans)
}

/// Returns `None` while regrouping is paused, or the aim is unknown.
pub(super) fn planner_input(health: &Health<'_>) -> Option<RegroupInput> {
    let table = health.table;
    let aim = aim(health).filter(|_| table.grouping.regroups)?;
    let facts = |(id, placement): (GroupId, &Placement)| {
        let report = health.report_of_leader(id);
        let bytes = |shard: ShardId| report.and_then(|report| report.shard_bytes.get(&shard.0.into())).copied();
        let shards = table.shards_of(id).into_iter().map(|shard| (shard, bytes(shard).unwrap_or(0))).collect();
        GroupFacts { id, hosts: placement.nodes(), shards, is_calm: is_calm(health, id) }
    };
    let isolated = table.grouping.isolated.keys().copied().collect();
    Some(RegroupInput { groups: table.placements().map(facts).collect(), aim, isolated })
}

/// Returns the wanted number of groups. It is unknown while a host is away, so that a restart changes no group.
fn aim(health: &Health<'_>) -> Option<usize> {
    let table = health.table;
    let staying =
        table.nodes.values().filter(|node| node.state == NodeState::Up && !table.moves.lost.contains(&node.node));
    staying.map(|node| Some(health.reports.get(&node.node)?.groups_per_host.max(1) as usize)).sum()
}

fn is_calm(health: &Health<'_>, group: GroupId) -> bool {
    let (table, healthy) = (health.table, health.healthy_voters(group));
    let is_settled = health.leader(group).is_some_and(|(_, leader)| {
        !leader.changing_members && leader.learners.is_empty() && leader.voters.len() == healthy.len()
    });
    is_settled
        && health.has_enough_healthy_voters(group)
        && !table.moves.running.contains_key(&group)
        && table.members(group).all(|(replica, node)| node.state == NodeState::Up && healthy.contains(&replica))
}

/// Any replica's word is enough, because it reports only what it has applied.
fn closed(health: &Health<'_>, running: &Reassignment) -> Option<Decision> {
    let replicas = health.table.replicas_that_must_run(running.source);
    let mut decisions = replicas.filter_map(|replica| health.report(replica)?.closed).map(Decision::from_wire);
    decisions.find(|decision| decision.number == running.number)
}

#[cfg(test)]
mod tests;
