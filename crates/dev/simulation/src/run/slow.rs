//! The scenario with a lasting delay, in which writes must go on and terms must stop rising.
//!
//! ```text
//! delay begins ──► settle ──► steady ──► a leader vanishes, and restarts ──► settle ──► steady ──► delay ends
//! ```

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use conclave_raft::{GroupStatus, Leadership};
use conclave_types::GroupId;
use conclave_workload::history::{History, Operation};
use conclave_workload::load::Faults;

use super::World;
use crate::outcome::Violated;
use crate::plan::{Plan, Slowness, Spread};

/// Name in the history of a period in which no term may rise, and each room must acknowledge a write.
pub(super) const STEADY: &str = "lasting delay";
/// Lengths of the phases in round trips, beside a fixed part for the configured timeouts and the workload's pauses.
const SETTLE_ROUND_TRIPS: u32 = 4;
const STEADY_ROUND_TRIPS: u32 = 12;
const FAILOVER_ROUND_TRIPS: u32 = 20;
const FIXED_PART: Duration = Duration::from_secs(5);

pub(super) fn play(world: &mut World, plan: &Plan, slowness: Slowness, faults: &Faults) -> Result<()> {
    let phase = |round_trips| FIXED_PART + slowness.round_trip * round_trips;
    let hold_steady = |world: &mut World| -> Result<()> {
        world.until(phase(SETTLE_ROUND_TRIPS), |_| None::<()>)?;
        let (before, begun) = (terms(world), faults.begin(STEADY, format!("{slowness:?}"), Vec::new()));
        world.until(phase(STEADY_ROUND_TRIPS), |_| None::<()>)?;
        faults.end(begun);
        if terms(world) != before {
            bail!(Violated(format!("with {slowness:?}, the terms rose from {before:?} to {:?}", terms(world))));
        }
        Ok(())
    };
    let wait_for = |world: &mut World, what: &str, holds: fn(&GroupStatus) -> bool| -> Result<()> {
        let groups = terms(world).len();
        let all = |world: &mut World| (replicas(world).filter(leads).filter(holds).count() == groups).then_some(());
        if world.until(phase(FAILOVER_ROUND_TRIPS), all)?.is_none() {
            bail!(Violated(format!("with {slowness:?}, some group lacks {what}")));
        }
        Ok(())
    };

    let one_way = slowness.round_trip / 2;
    let fastest = if slowness.spread == Spread::Jitter { plan.latency.0 } else { one_way };
    set_latency(world, plan, slowness.spread, (fastest, one_way));
    hold_steady(world)?;

    let leader =
        world.machines.iter().find(|host| host.replica_status(GroupId::FIRST_SHARED).is_some_and(|own| leads(&own)));
    let leader = leader.cloned().context(Violated("the first shard has no leader".into()))?;
    leader.drop_process_handles();
    world.sim.crash(leader.name.as_str());
    wait_for(world, "a new leader", |_| true)?;
    leader.simulate_process_crash();
    world.sim.bounce(leader.name.as_str());
    wait_for(world, "its restarted replica", |leader| leader.matched.values().all(Option::is_some))?;
    hold_steady(world)?;
    set_latency(world, plan, slowness.spread, plan.latency);
    Ok(())
}

/// Returns a violation for each room that acknowledged no write of a session during a fault of this `kind`.
pub(super) fn stalled(history: &History, kind: &str) -> Vec<String> {
    let mut found = Vec::new();
    for steady in history.faults.iter().filter(|fault| fault.kind == kind) {
        let is_written = |write: &&Operation| {
            write.is_write()
                && write.revision().is_some()
                && write.invoked >= steady.began
                && write.answered <= steady.ended
        };
        for room in 0..history.rooms.len() {
            if !history.of_room(room).filter(is_written).any(|write| write.session.is_some()) {
                found
                    .push(format!("room {room}: no session wrote from {} µs on, with {}", steady.began, steady.detail));
            }
        }
    }
    found
}

fn set_latency(world: &World, plan: &Plan, spread: Spread, (fastest, slowest): (Duration, Duration)) {
    let hosts = world.machines.iter().map(|host| host.name.clone());
    let nodes: Vec<String> = hosts.chain((0..plan.gateways).map(|gateway| format!("gateway-{gateway}"))).collect();
    let slow_hosts = if spread == Spread::OneHost { 1 } else { plan.hosts };
    for (position, host) in nodes[..slow_hosts].iter().enumerate() {
        for other in &nodes[position + 1..] {
            world.sim.set_link_latency(host.as_str(), other.as_str(), fastest);
            world.sim.set_link_max_message_latency(host.as_str(), other.as_str(), slowest);
        }
    }
}

/// Returns the highest term of each group.
pub(super) fn terms(world: &World) -> BTreeMap<GroupId, u64> {
    let mut terms = BTreeMap::new();
    for replica in replicas(world) {
        let highest = terms.entry(replica.group).or_default();
        *highest = replica.term.max(*highest);
    }
    terms
}

fn replicas(world: &World) -> impl Iterator<Item = GroupStatus> {
    world.machines.iter().flat_map(|host| host.replicas())
}

fn leads(replica: &GroupStatus) -> bool {
    matches!(replica.leadership, Leadership::Leader { .. })
}
