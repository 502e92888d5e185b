//! Keeps the real controller reassigning shards, and crashes the hosts that take part.
//!
//! An operator isolates shards and lets them rejoin, which sends them there and back.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use conclave_cluster::{ClusterTable, Isolation, MetaClient, MetaCommand};
use conclave_raft::read_record;
use conclave_types::{Generation, GroupId, ShardId};
use conclave_workload::dice::Dice;
use conclave_workload::load::Faults;
use tokio::time::sleep;
use turmoil::Sim;

use crate::growth::operator::metadata_addresses;
use crate::machine::{Machine, leader_of, newest_table};
use crate::nemesis::Nemesis;
use crate::plan::Plan;

/// The events of crashing a leader while shards are released: of the metadata group, the source and the target.
pub const CRASHES: [&str; 3] = ["crashes of the controller", "crashes of a source", "crashes of a target"];
const WISH_INTERVAL: Duration = Duration::from_millis(700);

pub struct Regrouping {
    machines: Vec<Arc<Machine>>,
    dice: Dice,
    operator: Arc<Operator>,
    last_seen_released: Generation,
    crashes: BTreeMap<&'static str, u64>,
}

#[derive(Default)]
struct Operator {
    must_stop: AtomicBool,
    passed_shards: AtomicU64,
}

impl Regrouping {
    pub fn start(sim: &mut Sim<'static>, plan: &Plan, machines: Vec<Arc<Machine>>) -> Regrouping {
        let (mut dice, operator) = (Dice::new(plan.seed ^ 0x5eed_0006), Arc::<Operator>::default());
        // Moves wait for reassignments, so a growing cluster gets only those that its growth causes.
        sim.client("regrouper", operator.clone().run(machines.clone(), (!plan.grows()).then(|| dice.fork())));
        Regrouping { machines, dice, operator, last_seen_released: Generation::FIRST, crashes: BTreeMap::new() }
    }

    pub fn stop(&self) {
        self.operator.must_stop.store(true, Ordering::Relaxed);
    }

    pub fn has_passed_shards(&self) -> bool {
        self.operator.passed_shards.load(Ordering::Relaxed) > 0
    }

    /// Crashes a leader at every second release.
    pub fn interrupt(&mut self, sim: &mut Sim<'_>, nemesis: &mut Nemesis, faults: &Faults) {
        let Some(table) = newest_table(&self.machines) else { return };
        let Some(running) = table.grouping.running.last().filter(|last| last.number > self.last_seen_released) else {
            return;
        };
        let mut records = self.machines.iter().flat_map(|machine| read_record(&*machine.disk.engine(), running.source));
        if !records.any(|record| record.is_some_and(|record| record.released() == Some(running))) {
            return;
        }
        self.last_seen_released = running.number;
        let choice = self.dice.roll(2 * CRASHES.len());
        let victim = [GroupId::META, running.source, running.target]
            .get(choice)
            .and_then(|group| leader_of(&self.machines, *group));
        if victim.is_some_and(|(host, _)| nemesis.crash_host_briefly(sim, host, faults)) {
            *self.crashes.entry(CRASHES[choice]).or_default() += 1;
        }
    }

    pub fn events(&self) -> Vec<(String, u64)> {
        let passed = ("shards that changed their group", self.operator.passed_shards.load(Ordering::Relaxed));
        self.crashes.clone().into_iter().chain([passed]).map(|(event, count)| (event.to_owned(), count)).collect()
    }
}

impl Operator {
    /// Starts regrouping. With `dice`, then keeps changing which shards are isolated.
    async fn run(self: Arc<Self>, machines: Vec<Arc<Machine>>, mut dice: Option<Dice>) -> turmoil::Result {
        let settings = &machines[0].settings;
        let client = MetaClient::over(settings.network.clone(), settings.token.clone());
        let mut before = Vec::new();
        while !self.must_stop.load(Ordering::Relaxed) {
            if let Some(table) = newest_table(&machines) {
                let passed = before.iter().zip(&table.grouping.group_of).filter(|(before, now)| before != now).count();
                self.passed_shards.fetch_add(passed as u64, Ordering::Relaxed);
                before.clone_from(&table.grouping.group_of);
                if let Some(wish) = next_wish(&table, dice.as_mut()) {
                    // Another wish follows anyway.
                    let _ = client.propose(&metadata_addresses(&table), &wish, WISH_INTERVAL).await;
                }
            }
            sleep(WISH_INTERVAL).await;
        }
        // The simulated network answers packets for closed connections only while their node runs.
        std::future::pending().await
    }
}

fn next_wish(table: &ClusterTable, dice: Option<&mut Dice>) -> Option<MetaCommand> {
    if !table.grouping.regroups {
        return Some(MetaCommand::SetRegrouping { regroups: true });
    }
    let (dice, isolated) = (dice?, Vec::from_iter(table.grouping.isolated.keys().copied()));
    Some(match isolated.len() {
        2.. => MetaCommand::IsolateShard { shard: *dice.pick(&isolated), isolation: None },
        _ => {
            let shard = ShardId(dice.roll(table.shard_count().into()) as u16);
            MetaCommand::IsolateShard { shard, isolation: Some(Isolation::Operator) }
        }
    })
}
