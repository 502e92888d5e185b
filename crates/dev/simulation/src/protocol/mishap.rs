//! The mishaps of a reassignment: each crash that the design foresees, and the delays that make two logs and their
//! snapshots overtake each other. Random faults would rarely hit steps that last only milliseconds.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use anyhow::Result;
use conclave_raft::{GroupRecord, Reassignment};
use conclave_types::GroupId;

use super::network::{CONFIRM, DECISIONS, ENTRIES, Harm, PREPARE, Rule, SNAPSHOTS};
use super::{HOSTS, PATIENCE, World, leader_of};

/// Longest time for which a crashed host stays down. Some return in time to confirm, and some do not.
const DOWN: Duration = Duration::from_millis(900);
/// Duration of a network rule: long enough for a snapshot to become necessary.
const LASTS: Duration = Duration::from_millis(1_200);
/// A delay that is shorter than a leader's lease.
const BRIEF: Duration = Duration::from_millis(200);

#[derive(Clone, Copy)]
pub struct Mishap {
    pub name: &'static str,
    at: Moment,
    /// If false, the effects of earlier mishaps may still last.
    needs_calm: bool,
    strike: fn(&mut Scene<'_, '_>) -> Result<()>,
}

#[derive(Clone, Copy)]
enum Moment {
    /// The follower has answered the call that precedes the release.
    Prepared,
    /// Some replica has applied the release.
    Released,
    /// The follower has just confirmed the release.
    Confirmed,
    /// Some replica of the target has applied the decision.
    Decided,
}

/// A running reassignment, with the host that leads its source, and one that follows.
struct Scene<'a, 'w> {
    world: &'a mut World<'w>,
    running: Reassignment,
    leader: usize,
    follower: usize,
}

impl Mishap {
    pub const ALL: &[Mishap] = &[
        Mishap::new("nothing happens", Moment::Decided, |_| Ok(())),
        Mishap::new("the source's leader crashes before the release", Moment::Prepared, |scene| {
            scene.crash(scene.leader)
        }),
        Mishap::new("the source's leader crashes after the release", Moment::Released, |scene| {
            scene.crash(scene.leader)
        }),
        Mishap::new("the source's leader crashes after the decision", Moment::Decided, |scene| {
            scene.crash(scene.leader)
        }),
        Mishap::new("a store crashes before it confirms", Moment::Prepared, crash_follower_and_hold_source),
        Mishap::new("a store crashes after it confirms", Moment::Confirmed, crash_follower_and_hold_source),
        Mishap::new("all hosts crash", Moment::Decided, |scene| (0..HOSTS).try_for_each(|host| scene.crash(host))),
        Mishap::new("the target's leader crashes", Moment::Confirmed, crash_leader_of_target),
        Mishap::new("the target's answer is lost", Moment::Released, lose_answers),
        Mishap::new("a replica of the target lags", Moment::Released, |scene| {
            scene.hold(scene.running.target, scene.follower)
        }),
        Mishap::new("a replica of the source lags", Moment::Confirmed, |scene| {
            scene.hold(scene.running.source, scene.follower)
        }),
        Mishap::new("the source is repaired", Moment::Prepared, |scene| scene.repair(scene.running.source)),
        Mishap::new("the target is repaired before it decides", Moment::Prepared, repair_target_before_decision),
        Mishap::new("the target is repaired while it decides", Moment::Released, repair_target_during_decision),
        Mishap::new("a snapshot of the source comes late", Moment::Released, delay_snapshot_of_source),
        Mishap::new("a host crashes while it erases", Moment::Decided, crash_during_erasure),
        Mishap::new("anything happens", Moment::Prepared, storm),
        Mishap::new("a store is wiped before the decision", Moment::Confirmed, wipe).alone(),
        Mishap::new("a store is wiped after the decision", Moment::Decided, wipe).alone(),
        Mishap::new("a store and the metadata group stay down", Moment::Released, outage).alone(),
    ];

    const fn new(name: &'static str, at: Moment, strike: fn(&mut Scene<'_, '_>) -> Result<()>) -> Mishap {
        Mishap { name, at, needs_calm: false, strike }
    }

    const fn alone(self) -> Mishap {
        Mishap { needs_calm: true, ..self }
    }

    /// Runs one reassignment. The mishap counts only if the reassignment reaches its moment.
    pub(super) fn play(self, world: &mut World<'_>) -> Result<()> {
        world.director.align(&mut world.dice)?;
        world.until("the table rests", |world| world.director.is_idle() && world.restarts.is_empty())?;
        if self.needs_calm || world.dice.roll(2) == 0 {
            world.until_calm()?;
        }
        world.network.answered.lock().clear();
        let running = world.director.begin_reassignment(&mut world.dice)?;
        let has_leader = |world: &World<'_>| leader_of(&world.hosts, running.source).is_some() || has_ended(world);
        world.until("the source has a leader", has_leader)?;
        let Some((leader, _)) = leader_of(&world.hosts, running.source) else { return Ok(()) };
        let followers = world.director.hosts_of(running.source).into_iter().filter(|host| *host != leader);
        let follower = *world.dice.pick(&followers.collect::<Vec<_>>());
        let mut scene = Scene { world, running, leader, follower };
        if scene.reach(self.at)? {
            tracing::info!(target: "conclave_simulation", mishap = self.name, leader, follower);
            scene.world.check_recovery()?;
            (self.strike)(&mut scene)?;
            scene.world.check_recovery()?;
            scene.world.director.count(self.name);
        }
        world.until("the reassignment ends", has_ended)
    }
}

fn has_ended(world: &World<'_>) -> bool {
    world.director.table().grouping.running.is_empty()
}

impl Scene<'_, '_> {
    /// Returns false if the reassignment has ended first.
    fn reach(&mut self, moment: Moment) -> Result<bool> {
        let (Reassignment { number, source, target, .. }, follower) = (&self.running, self.follower);
        let is_reached = |world: &World<'_>| {
            let records = |group| -> Vec<Arc<GroupRecord>> {
                world.hosts.iter().filter_map(|host| Some(host.group(group)?.record())).collect()
            };
            match moment {
                Moment::Prepared => world.network.answered.lock().contains(&(follower, PREPARE)),
                Moment::Confirmed => world.network.answered.lock().contains(&(follower, CONFIRM)),
                Moment::Released => records(*source).iter().any(|record| record.released() == Some(&self.running)),
                Moment::Decided => records(*target).iter().any(|record| record.has_decided(*number)),
            }
        };
        self.world.until("the reassignment goes on", |world| is_reached(world) || has_ended(world))?;
        Ok(!has_ended(self.world))
    }

    fn crash(&mut self, host: usize) -> Result<()> {
        let down = self.world.dice.time(DOWN);
        self.world.crash(host, down);
        Ok(())
    }

    fn harm(&self, group: GroupId, hosts: impl IntoIterator<Item = usize>, kinds: &'static [u32], harm: Harm) {
        let until = self.world.sim.elapsed() + LASTS;
        self.world.network.rules.lock().extend(hosts.into_iter().map(|host| Rule { group, host, kinds, harm, until }));
    }

    /// Keeps the entries of one group from one host.
    fn hold(&self, group: GroupId, host: usize) -> Result<()> {
        self.harm(group, [host], ENTRIES, Harm::LoseCall);
        Ok(())
    }

    /// Moves a replica that does not lead.
    fn repair(&mut self, group: GroupId) -> Result<()> {
        let is_leader = leader_of(&self.world.hosts, group).is_some_and(|(host, _)| host == self.follower);
        self.world.director.begin_move(group, if is_leader { self.leader } else { self.follower })
    }

    fn pass_up_to(&mut self, longest: Duration) -> Result<()> {
        let time = self.world.dice.time(longest);
        self.world.pass(time)
    }
}

/// After its restart, the store gets the target's log first.
fn crash_follower_and_hold_source(scene: &mut Scene<'_, '_>) -> Result<()> {
    scene.hold(scene.running.source, scene.follower)?;
    scene.crash(scene.follower)
}

fn crash_leader_of_target(scene: &mut Scene<'_, '_>) -> Result<()> {
    scene.pass_up_to(BRIEF / 8)?;
    let leader = leader_of(&scene.world.hosts, scene.running.target);
    scene.crash(leader.map_or(scene.follower, |(host, _)| host))
}

/// The source's leader cannot learn the decision from the target's replica in its own store either.
fn lose_answers(scene: &mut Scene<'_, '_>) -> Result<()> {
    scene.harm(scene.running.target, 0..HOSTS, DECISIONS, Harm::LoseAnswer);
    scene.hold(scene.running.target, scene.leader)
}

fn repair_target_before_decision(scene: &mut Scene<'_, '_>) -> Result<()> {
    scene.harm(scene.running.target, 0..HOSTS, DECISIONS, Harm::Delay(2 * BRIEF));
    scene.repair(scene.running.target)
}

/// The learner is added while the adoption is in the log, but not yet in the leader's state.
fn repair_target_during_decision(scene: &mut Scene<'_, '_>) -> Result<()> {
    let target = scene.running.target;
    scene.harm(target, scene.world.director.hosts_of(target), ENTRIES, Harm::Delay(BRIEF / 2));
    scene.pass_up_to(BRIEF / 2)?;
    scene.repair(target)
}

/// Both groups move to the fourth host, where the released shards arrive after the adopted ones.
fn delay_snapshot_of_source(scene: &mut Scene<'_, '_>) -> Result<()> {
    lose_answers(scene)?;
    scene.harm(scene.running.source, 0..HOSTS, SNAPSHOTS, Harm::Delay(BRIEF));
    scene.reach(Moment::Decided)?;
    scene.repair(scene.running.target)?;
    scene.repair(scene.running.source)
}

/// The source leaves the store, by a move or because it is empty, while the target has yet to adopt there.
fn crash_during_erasure(scene: &mut Scene<'_, '_>) -> Result<()> {
    let host = scene.follower;
    scene.hold(scene.running.target, host)?;
    scene.world.director.begin_move(scene.running.source, host)?;
    let erasures = |world: &World<'_>| world.hosts[host].erasures.load(Ordering::Relaxed);
    let before = erasures(scene.world);
    scene.world.until("a host erases", |world| erasures(world) > before)?;
    scene.pass_up_to(BRIEF / 25)?;
    scene.crash(host)
}

fn storm(scene: &mut Scene<'_, '_>) -> Result<()> {
    for _ in 0..6 {
        scene.pass_up_to(BRIEF / 4)?;
        let dice = &mut scene.world.dice;
        let (group, host) = (*dice.pick(&[scene.running.source, scene.running.target]), dice.roll(HOSTS));
        let (kinds, delay) = (*dice.pick(&[ENTRIES, SNAPSHOTS, DECISIONS]), dice.time(2 * LASTS));
        let harm = *dice.pick(&[Harm::LoseCall, Harm::LoseAnswer, Harm::Delay(delay)]);
        match dice.roll(4) {
            0 => scene.crash(host)?,
            1 => scene.world.director.begin_move(group, host)?,
            _ => scene.harm(group, [host], kinds, harm),
        }
        scene.world.check_recovery()?;
    }
    Ok(())
}

fn wipe(scene: &mut Scene<'_, '_>) -> Result<()> {
    let host = *scene.world.dice.pick(&[scene.leader, scene.follower]);
    scene.crash(host)?;
    scene.world.hosts[host].disk.replace_contents(Arc::default());
    scene.world.director.register_new_store(host)?;
    scene.world.until_calm()
}

fn outage(scene: &mut Scene<'_, '_>) -> Result<()> {
    let host = *scene.world.dice.pick(&[scene.leader, scene.follower]);
    scene.world.director.is_down = true;
    scene.world.crash(host, 2 * PATIENCE);
    scene.world.until_shards_serve(&Vec::from_iter(scene.running.shards.clone()))?;
    scene.world.director.is_down = false;
    scene.crash(host)
}
