//! The scenario in which disks hang or are slow for a long time.
//!
//! ```text
//! even seeds: all disks hang ──► all disks are slow ──► the disk of the metadata leader hangs
//! odd seeds:  the disk of a group's leader hangs ──► the disk of the next leader is slow
//! ```
//! With odd seeds, the controller balances the leaders meanwhile.

use std::time::Duration;

use anyhow::{Context, Result, bail};
use conclave_types::GroupId;
use conclave_workload::load::Faults;

use super::World;
use super::slow::terms;
use crate::disk::Pace;
use crate::machine::leader_of;
use crate::outcome::Violated;
use crate::plan::Plan;

/// Name in the history of a period in which one disk is bad, and each room must acknowledge a write.
pub(super) const BAD_DISK: &str = "bad disk";
/// Longest sync of a slow disk.
const SLOW_SYNC: Duration = Duration::from_millis(600);
/// Time limits for a host with a bad disk to be replaced in all groups.
const HUNG_REPLACED_WITHIN: Duration = Duration::from_secs(5);
const SLOW_REPLACED_WITHIN: Duration = Duration::from_secs(30);
/// Time for which a disk stays bad after that, and for which all disks are bad together.
const ONE_BAD_FOR: Duration = Duration::from_secs(10);
const ALL_BAD_FOR: Duration = Duration::from_secs(15);
/// Time in which new groups get their leaders.
const SETTLE: Duration = Duration::from_secs(2);
/// Time after which a disk that hung is trusted again.
const RECOVERY: Duration = Duration::from_secs(12);

pub(super) fn play(world: &mut World, plan: &Plan, faults: &Faults) -> Result<()> {
    let (hung, slow) = (Pace { hangs: true, ..plan.disk() }, Pace { sync: SLOW_SYNC, ..plan.disk() });
    world.until(SETTLE, |_| None::<()>)?;
    if plan.balance.balance_leaders_after.is_none() {
        harm_all(world, plan, hung)?;
        harm_all(world, plan, slow)?;
        return harm_leader(world, plan, GroupId::META, hung, faults);
    }
    harm_leader(world, plan, GroupId::FIRST_SHARED, hung, faults)?;
    world.until(RECOVERY, |_| None::<()>)?;
    harm_leader(world, plan, GroupId::FIRST_SHARED, slow, faults)
}

fn harm_all(world: &mut World, plan: &Plan, pace: Pace) -> Result<()> {
    let before = terms(world);
    for (pace, lasts) in [(pace, ALL_BAD_FOR), (plan.disk(), SETTLE)] {
        world.machines.iter().for_each(|machine| machine.disk.change_disk_speed(|present| *present = pace));
        world.until(lasts, |_| None::<()>)?;
    }
    if terms(world) != before {
        bail!(Violated(format!("with all disks at {pace:?}, the terms rose from {before:?} to {:?}", terms(world))));
    }
    Ok(())
}

fn harm_leader(world: &mut World, plan: &Plan, group: GroupId, pace: Pace, faults: &Faults) -> Result<()> {
    let found = world.until(SETTLE, |world| leader_of(&world.machines, group))?;
    let (host, _) = found.context(Violated(format!("{group} has no leader")))?;
    let (machine, groups) = (world.machines[host].clone(), terms(world));
    machine.disk.change_disk_speed(|present| *present = pace);

    let within = if pace.hangs { HUNG_REPLACED_WITHIN } else { SLOW_REPLACED_WITHIN };
    let is_replaced = |world: &mut World| {
        let all_led = groups.keys().all(|group| leader_of(&world.machines, *group).is_some());
        (all_led && !machine.leads()).then_some(())
    };
    if world.until(within, is_replaced)?.is_none() {
        bail!(Violated(format!("{} with {pace:?} is not replaced as a leader within {within:?}", machine.name)));
    }
    let begun = faults.begin(BAD_DISK, format!("{} at {pace:?}", machine.name), Vec::new());
    if world.until(ONE_BAD_FOR, |_| machine.leads().then_some(()))?.is_some() {
        bail!(Violated(format!("{} leads again with {pace:?}", machine.name)));
    }
    faults.end(begun);
    machine.disk.change_disk_speed(|present| *present = plan.disk());
    Ok(())
}
