//! Chooses the next fault. Each kind of fault first runs once, in an order set by the seed. After that, kinds are drawn
//! at random according to their weights.
//!
//! A host has one fault at a time, and at most [`MAX_CONCURRENT_FAULTS`] faults are active. If the next fault needs
//! more hosts than are free, it waits for active faults to end. For a limited time, no other fault may overtake the
//! waiting fault. Without this rule, other faults would keep the hosts busy, and the rare kinds that need many hosts
//! would never run.

use std::time::Duration;

use super::kind::{Kind, Victims};
use conclave_workload::dice::Dice;

/// Maximum number of concurrent faults. A cluster of three hosts rarely has this many, because two faults usually
/// occupy all hosts that a third fault could target.
const MAX_CONCURRENT_FAULTS: usize = 3;
/// Minimum and maximum interval between the starts of two faults.
const PAUSE: (Duration, Duration) = (Duration::from_millis(300), Duration::from_millis(2_500));

/// Number of failed attempts to start a fault after which the schedule tries another kind of fault.
const MAX_ATTEMPTS: usize = 8;

/// A fault to inject: its kind, hosts and duration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Choice {
    pub kind: Kind,
    pub hosts: Vec<usize>,
    pub lasts: Duration,
}

/// The facts about the cluster that decide which fault may start next.
#[derive(Debug, Clone, Default)]
pub struct Situation {
    pub active: Vec<Choice>,
    /// Indexes of the hosts that lead the shard of at least one room.
    pub leaders: Vec<usize>,
    /// True if every replica exists and has caught up. The test queries the replicas only if the next fault needs a
    /// fully replicated cluster.
    pub is_whole: bool,
}

#[derive(Debug)]
pub struct Schedule {
    dice: Dice,
    hosts: usize,
    kinds: Vec<Kind>,
    /// Kinds of faults that were chosen but not yet started, in FIFO order.
    waiting: Vec<Kind>,
    /// Number of failed attempts to start the fault at the front of `waiting`.
    failed_attempts: usize,
}

impl Schedule {
    pub fn new(seed: u64, kinds: Vec<Kind>, hosts: usize) -> Schedule {
        let mut dice = Dice::new(seed);
        let mut waiting = kinds.clone();
        dice.shuffle(&mut waiting);
        Schedule { dice, hosts, kinds, waiting, failed_attempts: 0 }
    }

    /// Returns a random delay until the next fault.
    pub fn pause(&mut self) -> Duration {
        PAUSE.0 + self.dice.time(PAUSE.1 - PAUSE.0)
    }

    /// Returns true if the next fault may start only when all replicas have caught up.
    pub fn needs_full_replication(&self) -> bool {
        self.waiting.first().is_some_and(|kind| kind.needs_full_replication())
    }

    /// Returns the next fault, or `None` if it cannot start yet.
    pub fn choose(&mut self, situation: &Situation) -> Option<Choice> {
        if self.waiting.is_empty() {
            let drawn = self.draw();
            self.waiting.push(drawn);
        }
        let kind = *self.waiting.first()?;
        let Some(hosts) = self.victims(kind, situation) else {
            self.failed_attempts += 1;
            if self.failed_attempts >= MAX_ATTEMPTS {
                let other = self.draw();
                self.waiting.push(other);
                self.waiting.rotate_left(1);
                self.failed_attempts = 0;
            }
            return None;
        };
        self.waiting.remove(0);
        self.failed_attempts = 0;
        let (shortest, longest) = kind.lasts();
        let lasts = shortest + self.dice.time(longest.saturating_sub(shortest));
        Some(Choice { kind, hosts, lasts })
    }

    fn draw(&mut self) -> Kind {
        let all: usize = self.kinds.iter().map(|kind| kind.weight()).sum();
        let mut roll = self.dice.roll(all);
        for kind in &self.kinds {
            match roll.checked_sub(kind.weight()) {
                Some(rest) => roll = rest,
                None => return *kind,
            }
        }
        Kind::Kill
    }

    /// Chooses the hosts for a fault. Returns `None` if the fault cannot start now.
    fn victims(&mut self, kind: Kind, situation: &Situation) -> Option<Vec<usize>> {
        let active = &situation.active;
        let has_a_cut = active.iter().any(|choice| choice.kind.is_network_partition());
        let is_too_early = kind.needs_full_replication() && !(active.is_empty() && situation.is_whole);
        if active.len() >= MAX_CONCURRENT_FAULTS || kind.is_network_partition() && has_a_cut || is_too_early {
            return None;
        }
        let is_free = |host: &usize| !active.iter().any(|choice| choice.hosts.contains(host));
        let mut free: Vec<usize> = (0..self.hosts).filter(is_free).collect();
        self.dice.shuffle(&mut free);
        let wanted = match kind.victims() {
            Victims::Nobody => 0,
            Victims::One => 1,
            Victims::Leader => {
                free.retain(|host| situation.leaders.contains(host));
                1
            }
            Victims::Two => 2,
            Victims::Majority => self.hosts / 2 + 1,
            Victims::All => self.hosts,
        };
        free.truncate(wanted);
        (free.len() == wanted).then_some(free)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn schedule(seed: u64) -> Schedule {
        Schedule::new(seed, Kind::ALL.to_vec(), 3)
    }

    fn calm() -> Situation {
        Situation { active: Vec::new(), leaders: vec![0, 2], is_whole: true }
    }

    #[test]
    fn schedule_covers_every_fault_kind_and_is_deterministic() {
        let choices = |seed| -> Vec<Choice> {
            let mut schedule = schedule(seed);
            (0..Kind::ALL.len()).filter_map(|_| schedule.choose(&calm())).collect()
        };
        let mut kinds: Vec<Kind> = choices(7).into_iter().map(|choice| choice.kind).collect();
        kinds.sort_unstable();
        assert_eq!(kinds, Kind::ALL);
        assert_eq!(choices(7), choices(7));
        assert_ne!(choices(7), choices(8));
    }

    #[test]
    fn a_host_suffers_one_fault_at_a_time() {
        let mut schedule = schedule(3);
        let busy = Choice { kind: Kind::Pause, hosts: vec![1], lasts: Duration::from_secs(1) };
        let situation = Situation { active: vec![busy], ..calm() };
        for _ in 0..200 {
            let Some(choice) = schedule.choose(&situation) else {
                schedule.waiting.clear();
                continue;
            };
            assert!(!choice.hosts.contains(&1), "{choice:?}");
            assert!(choice.kind != Kind::Damage && choice.kind != Kind::KillLeader, "{choice:?}");
        }
    }

    #[test]
    fn no_store_damage_is_scheduled_while_another_store_is_being_rebuilt() {
        let mut schedule = Schedule::new(1, vec![Kind::Damage], 3);
        assert!(schedule.needs_full_replication());
        assert_eq!(schedule.choose(&Situation { is_whole: false, ..calm() }), None);
        assert!(schedule.choose(&calm()).is_some());
    }

    #[test]
    fn kill_leader_fault_targets_only_a_current_leader() {
        let mut schedule = Schedule::new(1, vec![Kind::KillLeader], 3);
        assert_eq!(schedule.choose(&Situation { leaders: Vec::new(), ..calm() }), None);
        let choice = schedule.choose(&calm()).expect("a leader");
        assert!([0, 2].contains(&choice.hosts[0]));
    }
}
