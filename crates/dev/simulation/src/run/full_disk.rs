//! The scenario in which a host returns with a nearly full disk, and needs a snapshot of each group that has a room.
//!
//! ```text
//! rooms fill ──► a host stops ──► logs are purged ──► it returns ──► it catches up ──► another host stops ──► writes
//! ```
//! With an even seed, the largest snapshot just fits beside its old copy. With an odd seed it does not, so that replica
//! must be renewed. No host may exit, and no transfer may touch the reserve.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Result, bail};
use conclave_raft::{GroupStatus, read_record, shard_range};
use conclave_storage::{EngineView, Family};
use conclave_types::GroupId;
use conclave_workload::load::Faults;

use super::{World, slow};
use crate::machine::{Machine, leader_of};
use crate::outcome::Violated;
use crate::plan::Plan;

/// Name of the fault in the history.
pub(super) const RETURN: &str = "return with a full disk";

/// The rooms grow for much longer than the host is away, so that its old copies are most of the data.
const FILL_FOR: Duration = Duration::from_secs(12);
const STEP_TIMEOUT: Duration = Duration::from_secs(90);
/// Time for an election, and then the time in which each room must acknowledge a write.
const FAILOVER: Duration = Duration::from_secs(5);
const SERVES_WITHIN: Duration = Duration::from_secs(6);
/// The disk grows with the rooms at this interval, so that it stays equally full.
const RESIZE_EVERY: Duration = Duration::from_millis(100);
/// Size of the reserve in snapshots of the largest group, which is thus too large to count as a small write.
const RESERVE_FACTOR: u64 = 32;

pub(super) fn play(world: &mut World, plan: &Plan, faults: &Faults) -> Result<()> {
    let [full, other] = [0, 1].map(|step| world.machines[(plan.seed as usize / 2 + step) % plan.hosts].clone());
    // Only an engine with a limited disk announces the size of its snapshots.
    world.machines.iter().for_each(|machine| machine.disk.memory().limit_disk(1 << 40, 0));
    world.until(FILL_FOR, |_| None::<()>)?;
    let (largest, _) = largest_group(&other)?;
    let before: BTreeMap<_, _> = full.replicas().into_iter().map(|own| (own.group, own)).collect();
    let begun = faults.begin(RETURN, full.name.clone(), Vec::new());
    kill(world, &full);
    let has_purged = |own: GroupStatus| own.purged > before[&largest].last.map(|last| last + 2);
    let peers: Vec<_> = world.machines.iter().filter(|machine| machine.name != full.name).cloned().collect();
    let all_have_purged = || peers.iter().all(|peer| peer.replica_status(largest).is_some_and(has_purged));
    if world.until(STEP_TIMEOUT, |_| all_have_purged().then_some(()))?.is_none() {
        bail!("the log of group {} was not purged", largest.0);
    }

    let must_renew = !plan.seed.is_multiple_of(2);
    let mut reserve_bytes = resize(&full, &other, must_renew)?;
    world.sim.bounce(full.name.as_str());
    let deadline = world.sim.elapsed() + STEP_TIMEOUT;
    while !before.keys().all(|group| has_caught_up(world, &full, *group)) {
        world.until(RESIZE_EVERY, |_| None::<()>)?;
        if full.disk.memory().least_free_bytes().is_some_and(|least| least < reserve_bytes) {
            bail!(Violated(format!("a snapshot took {} below its reserve", full.name)));
        }
        if world.sim.elapsed() > deadline {
            bail!(Violated(format!("{} has not caught up: {:?}", full.name, full.replicas())));
        }
        reserve_bytes = resize(&full, &other, must_renew)?;
    }
    faults.end(begun);
    let is_renewed = full.replica_status(largest).is_some_and(|own| own.replica != before[&largest].replica);
    if is_renewed != must_renew {
        bail!(Violated(format!("the replica of group {} was renewed: {is_renewed}", largest.0)));
    }

    full.disk.memory().limit_disk(1 << 40, 0);
    kill(world, &other);
    world.until(FAILOVER, |_| None::<()>)?;
    let begun = faults.begin(slow::STEADY, format!("{} in place of {}", full.name, other.name), Vec::new());
    world.until(SERVES_WITHIN, |_| None::<()>)?;
    faults.end(begun);
    world.sim.bounce(other.name.as_str());
    Ok(())
}

/// Gives `full` a disk for the data of `other`, the reserve with its headroom, and a part of one more snapshot. Returns
/// the reserve.
fn resize(full: &Machine, other: &Machine, must_renew: bool) -> Result<u64> {
    let (_, snapshot_bytes) = largest_group(other)?;
    let (reserve_bytes, all_bytes) = (snapshot_bytes * RESERVE_FACTOR, other.disk.memory().state_bytes());
    let grown_bytes = all_bytes.saturating_sub(full.disk.memory().state_bytes());
    let spare_bytes = match must_renew {
        true => grown_bytes + snapshot_bytes / 8,
        false => snapshot_bytes + snapshot_bytes / 4,
    };
    full.disk.memory().limit_disk(reserve_bytes + reserve_bytes / 16 + spare_bytes, reserve_bytes);
    Ok(reserve_bytes)
}

fn largest_group(machine: &Machine) -> Result<(GroupId, u64)> {
    let (engine, mut largest) = (machine.disk.memory(), (GroupId::META, 0));
    for GroupStatus { group, .. } in machine.replicas() {
        let shards = read_record(&*engine, group)?.unwrap_or_default().active.into_keys();
        let pairs = shards.flat_map(|shard| engine.scan(Family::State, shard_range(shard))).flatten();
        let bytes = pairs.map(|(key, value)| (key.len() + value.len()) as u64).sum();
        if bytes > largest.1 {
            largest = (group, bytes);
        }
    }
    Ok(largest)
}

/// True if the machine's replica is a voter, and has all that its leader has committed.
fn has_caught_up(world: &World, machine: &Machine, group: GroupId) -> bool {
    let both = leader_of(&world.machines, group).zip(machine.replica_status(group));
    both.is_some_and(|((_, leader), own)| {
        !leader.changing && leader.voters.contains_key(&own.replica) && own.last >= leader.committed
    })
}

fn kill(world: &mut World, machine: &Machine) {
    machine.drop_process_handles();
    world.sim.crash(machine.name.as_str());
    machine.simulate_process_crash();
}
