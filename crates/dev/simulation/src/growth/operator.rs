//! The simulated operator, who adds hosts to the cluster and removes its founders.

use std::sync::Arc;
use std::time::Duration;

use conclave_cluster::{ClusterTable, MetaClient, MetaClientError, MetaCommand, NodeState};
use conclave_types::{GroupId, NodeUuid};
use conclave_workload::dice::Dice;
use parking_lot::Mutex;
use tokio::time::sleep;

use crate::machine::{Machine, newest_table};
use crate::plan::{Departure, FOUNDERS, GROWN_HOSTS};

/// Interval between two looks at the cluster table, and between two attempts of a command.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Timeout for proposing a command to the metadata group. After the timeout, the simulated operator looks up the
/// addresses of that group's replicas again and retries.
const PROPOSE_TIMEOUT: Duration = Duration::from_secs(2);
/// Maximum delay between registering a new host and removing one of the cluster's initial hosts. The delay is short, so
/// replicas may still be moving to the new host at the removal.
const LONGEST_OVERLAP: Duration = Duration::from_secs(1);

/// An action that the simulated operator cannot perform itself. The simulation's main loop performs it between two
/// ticks. Hosts are given by their index.
#[derive(Debug, Clone, Copy)]
pub enum Request {
    BeginStage,
    Start(usize),
    /// Crash the host and never restart it.
    Kill(usize),
}

/// State shared between the operator and the code that drives the simulation.
#[derive(Default)]
pub struct OperatorState {
    pub requests: Vec<Request>,
    /// Description of the condition that the operator is waiting for. It is reported if the operator gets stuck.
    pub awaited: String,
    pub is_complete: bool,
}

pub struct Operator {
    pub machines: Vec<Arc<Machine>>,
    pub state: Arc<Mutex<OperatorState>>,
}

impl Operator {
    /// Adds hosts to the cluster, and then replaces each of the initial hosts. Has no timeout of its own; the caller
    /// enforces one.
    pub async fn run(self, departures: Vec<Departure>, mut dice: Dice) -> turmoil::Result {
        self.grow().await;
        for (founder, departure) in departures.into_iter().enumerate() {
            let successor = GROWN_HOSTS + founder;
            self.request(Request::BeginStage);
            self.request(Request::Start(successor));
            self.wait_until_registered(successor).await;
            sleep(dice.time(LONGEST_OVERLAP)).await;
            self.remove(founder, departure).await;
        }
        self.state.lock().is_complete = true;
        // Never return, so that this simulated node keeps running. The network simulator (turmoil) then still answers
        // packets for the node's closed connections.
        std::future::pending().await
    }

    async fn grow(&self) {
        self.request(Request::BeginStage);
        for host in FOUNDERS..GROWN_HOSTS {
            self.request(Request::Start(host));
        }
        for host in FOUNDERS..GROWN_HOSTS {
            let node = self.wait_until_registered(host).await;
            self.wait_until(host, "has received a replica", |table| {
                (table.replicas_held_by(node) > 0 && table.moves.running.is_empty()).then_some(())
            })
            .await;
        }
    }

    async fn remove(&self, founder: usize, departure: Departure) {
        let machine = &self.machines[founder];
        let node = self.wait_until_registered(founder).await;
        let holds_nothing = move |table: &ClusterTable| (table.replicas_held_by(node) == 0).then_some(());
        if departure == Departure::Killed {
            self.request(Request::Kill(founder));
            // Wait until the cluster has replaced the killed host's replicas, and only then drain the host. This shows
            // that the `replace_after` timeout moves the replicas without any operator action.
            self.wait_until(founder, "is replaced", holds_nothing).await;
        }
        self.set_state(founder, node, NodeState::Draining).await;
        self.wait_until(founder, "is drained", holds_nothing).await;
        machine.allow_exit_after_removal_from_cluster();
        self.set_state(founder, node, NodeState::Gone).await;
        self.wait_until(founder, "has noticed its removal", |_| (!machine.has_started_and_not_retired()).then_some(()))
            .await;
    }

    /// Proposes a node's new state until the cluster accepts it. A refusal may be temporary.
    async fn set_state(&self, host: usize, node: NodeUuid, state: NodeState) {
        let machine = &self.machines[host];
        let client = MetaClient::over(machine.settings.network.clone(), machine.settings.token.clone());
        let command = MetaCommand::SetNodeState { node, state };
        let mut last_error = MetaClientError::NoAddress;
        loop {
            let awaited = format!("has the state {state:?} (last error: {last_error})");
            let addresses = self.wait_until(host, &awaited, |table| Some(metadata_addresses(table))).await;
            match client.propose(&addresses, &command, PROPOSE_TIMEOUT).await {
                Ok(_) => return,
                Err(error) => last_error = error,
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    async fn wait_until_registered(&self, host: usize) -> NodeUuid {
        self.wait_until(host, "is registered", |table| self.machines[host].node_uuid_in_table(table)).await
    }

    /// Waits until `look` returns a value for the newest cluster table. `host` and `condition` only serve to describe
    /// what the operator is waiting for.
    async fn wait_until<T>(&self, host: usize, condition: &str, look: impl Fn(&ClusterTable) -> Option<T>) -> T {
        self.state.lock().awaited = format!("{} {condition}", self.machines[host].name);
        loop {
            if let Some(found) = newest_table(&self.machines).and_then(|table| look(&table)) {
                return found;
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    fn request(&self, request: Request) {
        self.state.lock().requests.push(request);
    }
}

pub fn metadata_addresses(table: &ClusterTable) -> Vec<String> {
    table.members(GroupId::META).map(|(_, node)| node.address.clone()).collect()
}
