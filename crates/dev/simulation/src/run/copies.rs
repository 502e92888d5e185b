//! The scenario in which an operator starts a clone of one host, and resets one host's disk to an earlier state.
//!
//! ```text
//! random faults ──► clone ──refused──► reset ──refused──► rebuild under random faults
//! ```
//! The random faults pause in between, because they could hide a copy from the hosts that can recognise it.
//! `docs/guarantees.md` lists those cases. A copy that is not refused is a violation.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, anyhow};
use conclave_cluster::{DataFolder, starts};
use conclave_raft::{GroupStatus, Leadership};
use conclave_types::GroupId;
use conclave_workload::dice::Dice;
use conclave_workload::load::Faults;

use super::World;
use crate::disk::Disk;
use crate::machine::{Image, Machine, newest_table};
use crate::outcome::Violated;
use crate::plan::{FOUNDERS, Plan};
use crate::wire;

/// Names of the two faults in the history.
pub(super) const CLONE: &str = "clone";
pub(super) const RESET: &str = "reset disk";

/// Time limit for each step. Keepalive pings find every broken connection well within it.
const STEP_TIMEOUT: Duration = Duration::from_secs(60);
/// Longest random pause between two steps.
const LONGEST_PAUSE: Duration = Duration::from_secs(1);

/// Parts of the errors with which a host gives up a copy, and the names under which the run counts them.
const REFUSALS: [(&str, &str); 3] = [
    ("is a copy of", "refused because its original runs"),
    ("is an older copy", "refused as older than a peer remembers"),
    ("which it had acknowledged", "refused for its shortened log"),
];

/// Plays the scenario on a cluster that serves the workload.
pub(super) fn play(world: &mut World, plan: &Plan, faults: &Faults) -> Result<()> {
    let mut script = Script { world, plan, faults, dice: Dice::new(plan.seed ^ 0x5eed_0006) };
    let original = script.world.machines[script.dice.roll(FOUNDERS)].clone();
    script.until_all_hosts_follow()?;
    let backup = original.take_image()?;
    script.world.inject_faults(plan, faults)?;
    script.world.heal_all_faults(faults)?;
    script.until_all_hosts_follow()?;
    let image = if script.dice.roll(2) == 0 { backup } else { original.take_image()? };
    script.start_clone(&original, image)?;
    if plan.seed.is_multiple_of(2) {
        script.reset_under_a_running_leader()?;
    } else {
        script.reset_beside_a_lagging_host()?;
    }
    script.world.inject_faults(plan, faults)?;
    script.world.heal_all_faults(faults)?;
    script.until_all_hosts_follow()
}

struct Script<'a> {
    world: &'a mut World,
    plan: &'a Plan,
    faults: &'a Faults,
    dice: Dice,
}

impl Script<'_> {
    /// Starts `image` on a new machine, which advertises either its own address or that of `original`.
    fn start_clone(&mut self, original: &Machine, image: Image) -> Result<()> {
        let name = "clone";
        let disk = Arc::new(Disk::new(self.plan.disk(), self.dice.fork()));
        let folder = original.folder.with_file_name(name);
        let clone = Machine::new(name.into(), original.clock.clone(), disk, folder, original.settings.clone());
        let shares_address = self.dice.roll(2) == 0;
        if shares_address {
            clone.advertise(wire::address(&original.name));
        }
        clone.restore_image(image)?;
        clone.add_to_simulation_and_start(&mut self.world.sim, Vec::new());
        self.until_refused(CLONE, &clone)?;
        // A host can probe its own address only once it serves, and by then it has opened its replicas.
        let took_part = if shares_address { self.replicates(&clone)? } else { !clone.replicas().is_empty() };
        let table = newest_table(&self.world.machines).context("no host has a table")?;
        if original.node_uuid_in_table(&table).is_none() || took_part {
            return Err(anyhow!(Violated(format!("the clone of {} took part in the cluster", original.name))));
        }
        self.kill(&clone);
        Ok(())
    }

    /// Lets `host` run on for a moment. Returns true if it learns of a commit, or a peer acknowledges an entry to it.
    fn replicates(&mut self, host: &Machine) -> Result<bool> {
        let before = host.replicas();
        let has_contact = |now: &GroupStatus| {
            before.iter().any(|earlier| earlier.group == now.group && earlier.committed < now.committed)
                || now.matched.iter().any(|(peer, index)| *peer != now.replica && index.is_some())
        };
        Ok(self.world.until(LONGEST_PAUSE, |_| host.replicas().into_iter().find(has_contact))?.is_some())
    }

    /// Resets a follower by a few entries. It has not restarted in between, so usually only its leader can notice.
    fn reset_under_a_running_leader(&mut self) -> Result<()> {
        let (group, [leader, victim, third]) = self.roles()?;
        let image = victim.take_image()?;
        self.until_it_acknowledges_more(&victim, group)?;
        self.pause()?;
        self.kill(&victim);
        // The victim may have led other groups. Nobody could refuse its vote in their elections.
        self.until_hosts_follow(&[leader, third])?;
        self.reset_and_rebuild(&victim, image)
    }

    /// Resets a host to before its last start, while the only other running host lacks acknowledged writes. If the two
    /// formed a majority, those writes would be lost.
    fn reset_beside_a_lagging_host(&mut self) -> Result<()> {
        let (group, mut hosts) = self.roles()?;
        self.dice.shuffle(&mut hosts);
        let [complete, victim, lagging] = hosts;
        self.kill(&victim);
        let image = victim.take_image()?;
        let folder = DataFolder::open_existing_node_folder(&victim.folder, &victim.settings.token)?;
        self.start(&victim);
        self.until("a peer records the new start", |_| {
            starts::would_refuse(&*lagging.disk.engine(), folder.node(), folder.store(), &*image.store)
                .ok()?
                .then_some(())
        })?;
        self.until_all_hosts_follow()?;
        self.kill(&lagging);
        self.until_it_acknowledges_more(&victim, group)?;
        self.pause()?;
        self.kill(&complete);
        self.kill(&victim);
        self.start(&lagging);
        self.pause()?;
        self.reset_and_rebuild(&victim, image)?;
        self.start(&complete);
        Ok(())
    }

    fn reset_and_rebuild(&mut self, victim: &Machine, image: Image) -> Result<()> {
        victim.restore_image(image)?;
        self.start(victim);
        let reason = self.until_refused(RESET, victim)?;
        self.kill(victim);
        victim.replace_store(&reason)?;
        self.start(victim);
        Ok(())
    }

    /// Waits until `machine` gives up its copy, counts that as a fault of the given `kind`, and returns the reason.
    fn until_refused(&mut self, kind: &'static str, machine: &Machine) -> Result<String> {
        let begun = self.faults.begin(kind, machine.name.clone(), Vec::new());
        let reason = self.until(&format!("the {kind} is refused"), |_| machine.refusal_of_image())?;
        self.faults.end(begun);
        let known = REFUSALS.iter().find(|(text, _)| reason.contains(text));
        let (_, how) = known.ok_or_else(|| anyhow!(Violated(format!("{} ends itself: {reason}", machine.name))))?;
        self.world.refused_copies.push(format!("{kind} {how}"));
        Ok(reason)
    }

    /// Returns the shard with the longest log, and all hosts: that shard's leader, then the others in random order.
    fn roles(&mut self) -> Result<(GroupId, [Arc<Machine>; FOUNDERS])> {
        let mut hosts = self.world.machines.clone();
        let shard = self.until("a shard has a leader", |_| {
            leaders(&hosts).filter(|leader| leader.group != GroupId::META).max_by_key(|leader| leader.last)
        })?;
        self.dice.shuffle(&mut hosts);
        hosts.sort_by_key(|host| host.replica_status(shard.group).is_none_or(|own| own.replica != shard.replica));
        Ok((shard.group, hosts.try_into().ok().context("the scenario needs three hosts")?))
    }

    /// Waits until `host` has acknowledged an entry of `group` that no host has yet.
    fn until_it_acknowledges_more(&mut self, host: &Machine, group: GroupId) -> Result<()> {
        let end = self.world.machines.iter().filter_map(|machine| machine.replica_status(group)?.last).max();
        self.until("the host acknowledges a new entry", |world| {
            let leader = leaders(&world.machines).find(|leader| leader.group == group)?;
            (matched(&leader, host) > end).then_some(())
        })
    }

    fn until_all_hosts_follow(&mut self) -> Result<()> {
        self.until_hosts_follow(&self.world.machines.clone())
    }

    /// Waits until each group has a leader among `hosts`, and all of `hosts` hold the entries that it has committed.
    fn until_hosts_follow(&mut self, hosts: &[Arc<Machine>]) -> Result<()> {
        let table = self.until("a host has the table", |world| crate::machine::newest_table(&world.machines))?;
        for group in table.groups() {
            self.until(&format!("the hosts follow a leader of group {}", group.0), |_| {
                let leader = leaders(hosts).find(|leader| leader.group == group)?;
                hosts.iter().all(|host| matched(&leader, host) >= leader.committed).then_some(())
            })?;
        }
        Ok(())
    }

    fn until<T>(&mut self, what: &str, look: impl FnMut(&mut World) -> Option<T>) -> Result<T> {
        tracing::info!(target: "conclave_simulation", until = what, "waiting");
        let found = self.world.until(STEP_TIMEOUT, look)?;
        found.ok_or_else(|| anyhow!(Violated(format!("waited {STEP_TIMEOUT:?} in vain until {what}"))))
    }

    fn pause(&mut self) -> Result<()> {
        self.world.until(self.dice.time(LONGEST_PAUSE), |_| None::<()>).map(drop)
    }

    fn kill(&mut self, machine: &Machine) {
        machine.drop_process_handles();
        self.world.sim.crash(machine.name.as_str());
        machine.simulate_process_crash();
    }

    fn start(&mut self, machine: &Machine) {
        self.world.sim.bounce(machine.name.as_str());
    }
}

fn leaders(hosts: &[Arc<Machine>]) -> impl Iterator<Item = GroupStatus> {
    let replicas = hosts.iter().flat_map(|host| host.replicas());
    replicas.filter(|replica| matches!(replica.leadership, Leadership::Leader { .. }))
}

/// Returns the last index that the running replica on `host` has acknowledged to `leader`.
fn matched(leader: &GroupStatus, host: &Machine) -> Option<u64> {
    let replica = host.replica_status(leader.group).filter(|replica| replica.term == leader.term)?;
    *leader.matched.get(&replica.replica)?
}
