//! The growth scenario: a cluster grows from three to five hosts, and then each of the three original hosts (founders)
//! is replaced by a new host.
//!
//! A simulated [`operator`] leads the cluster through four stages: the growth, and one replacement for each of the
//! three initial hosts. Each stage begins with random faults. These faults then pause until the stage ends, because the
//! cluster usually moves a replica only while the group's replicas are healthy. Throughout each stage, [`interruption`]
//! crashes hosts at chosen steps of a replica move.

pub mod interruption;
pub mod operator;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, anyhow};
use conclave_workload::dice::Dice;
use conclave_workload::load::Faults;
use parking_lot::Mutex;
use turmoil::Sim;

use crate::machine::{Machine, addresses_in_service, newest_table};
use crate::nemesis::Nemesis;
use crate::outcome::Violated;
use crate::plan::{FOUNDERS, Plan};
use interruption::{Interruptions, Step};
use operator::{Operator, OperatorState, Request};

/// Number of stages in the scenario: one in which the cluster grows to five hosts, and one for replacing each of the
/// initial hosts.
const STAGES: u32 = 1 + FOUNDERS as u32;
/// Time limit for one stage (growing the cluster, or replacing one host), counted from when the random faults pause.
/// The limit includes 30 s for a replica move whose target host does not answer; after that time the cluster reverses
/// the move.
const STAGE_TIMEOUT: Duration = Duration::from_secs(90);

/// Names of the counters for events in a simulation run. Further counters, one for each step at which a replica move
/// can be interrupted, get their names from `Step::event_name`.
const ENDED_MOVES: &str = "ended moves";
const DRAINED_FOUNDERS: &str = "drained founders";
const KILLED_FOUNDERS: &str = "killed founders";

/// Returns the names of the events that must each occur at least once when the growth scenario (adding and removing
/// hosts) runs with many seeds.
pub fn events_that_a_test_must_cover() -> impl Iterator<Item = &'static str> {
    [ENDED_MOVES, DRAINED_FOUNDERS, KILLED_FOUNDERS].into_iter().chain(Step::ALL.map(Step::event_name))
}

/// Runs the scenario in which a simulated operator adds and removes hosts. Carries out the operator's requests, and
/// schedules the faults for each stage of the scenario.
pub struct Growth {
    machines: Vec<Arc<Machine>>,
    operator: Arc<Mutex<OperatorState>>,
    interruptions: Interruptions,
    /// Time for which random faults are injected at the start of each stage of the scenario.
    harm_per_stage: Duration,
    /// Time at which the current stage of the scenario stops injecting random faults. The next stage starts them again.
    harm_ends: Duration,
    are_faults_paused: bool,
    events: BTreeMap<&'static str, u64>,
}

impl Growth {
    /// Starts the simulated operator, which adds and removes hosts. The cluster must already serve the workload.
    pub fn start(sim: &mut Sim<'static>, plan: &Plan, machines: Vec<Arc<Machine>>) -> Growth {
        let mut dice = Dice::new(plan.seed ^ 0x5eed_0005);
        let state = Arc::<Mutex<OperatorState>>::default();
        let operator = Operator { machines: machines.clone(), state: state.clone() };
        sim.client("operator", operator.run(plan.departures.clone(), dice.fork()));
        let harm_per_stage = plan.harm / STAGES;
        Growth {
            interruptions: Interruptions::new(machines.clone(), dice),
            machines,
            operator: state,
            harm_per_stage,
            harm_ends: sim.elapsed() + harm_per_stage,
            are_faults_paused: false,
            events: BTreeMap::new(),
        }
    }

    /// True once all founders are removed.
    pub fn is_complete(&self) -> bool {
        self.operator.lock().is_complete
    }

    /// Starts and stops hosts, and injects the faults that are due. Fails if the current stage of the cluster's growth
    /// takes too long.
    pub fn act(&mut self, sim: &mut Sim<'static>, nemesis: &mut Nemesis, faults: &Faults) -> Result<()> {
        let now = sim.elapsed();
        let requests = std::mem::take(&mut self.operator.lock().requests);
        for request in requests {
            self.execute_operator_request(request, sim, nemesis);
        }
        for (host, machine) in self.machines.iter().enumerate() {
            if machine.has_started_and_not_retired() && machine.has_noticed_its_removal() {
                nemesis.retire_host(sim, host);
                *self.events.entry(DRAINED_FOUNDERS).or_default() += 1;
            }
        }
        if now < self.harm_ends {
            nemesis.act(sim, now, faults);
        } else if self.are_faults_paused {
            nemesis.heal_expired_faults(sim, now, faults);
        } else {
            self.are_faults_paused = true;
            nemesis.heal(sim, now, faults);
        }
        if let Some(step) = self.interruptions.act(sim, nemesis, faults) {
            *self.events.entry(step.event_name()).or_default() += 1;
        }
        if now > self.harm_ends + STAGE_TIMEOUT {
            return Err(anyhow!(Violated(self.describe_stall())));
        }
        Ok(())
    }

    /// Returns how often each event of the scenario occurred.
    pub fn events(&self) -> BTreeMap<String, u64> {
        let ended = newest_table(&self.machines).map_or(0, |table| table.moves.ended);
        let events = self.events.iter().map(|(event, count)| (*event, *count)).chain([(ENDED_MOVES, ended)]);
        events.map(|(event, count)| (event.to_owned(), count)).collect()
    }

    fn execute_operator_request(&mut self, request: Request, sim: &mut Sim<'static>, nemesis: &mut Nemesis) {
        tracing::info!(target: "conclave_simulation", ?request, "operator");
        match request {
            Request::BeginStage => {
                self.harm_ends = sim.elapsed() + self.harm_per_stage;
                self.are_faults_paused = false;
                self.interruptions.choose_steps();
            }
            Request::Start(host) => {
                self.machines[host].add_to_simulation_and_start(sim, addresses_in_service(&self.machines))
            }
            Request::Kill(host) => {
                nemesis.retire_host(sim, host);
                *self.events.entry(KILLED_FOUNDERS).or_default() += 1;
            }
        }
    }

    fn describe_stall(&self) -> String {
        let moves = newest_table(&self.machines).map(|table| format!("{:?}", table.moves)).unwrap_or_default();
        let awaited = &self.operator.lock().awaited;
        format!("{STAGE_TIMEOUT:?} after the random faults paused, the operator still waits until {awaited}; {moves}")
    }
}
