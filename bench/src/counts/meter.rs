//! Reads the counters of a cluster's processes.

use std::collections::BTreeMap;
use std::io::read_to_string;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixStream};

use anyhow::{Context, Result};
use conclave_faults::{Count, counts_socket};

use crate::bench::{Bench, HOSTS};
use crate::host_status::sum;

/// A kind of cost. Unless its title says otherwise, it is the sum over the hosts and the gateway.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Cost {
    Entries,
    Syncs,
    StateWrites,
    Gets,
    HostAllocations,
    GatewayAllocations,
    GatewayTasks,
    GatewayFrames,
    Polls,
    SocketCalls,
}

impl Cost {
    pub const ALL: [Cost; 10] = [
        Cost::Entries,
        Cost::Syncs,
        Cost::StateWrites,
        Cost::Gets,
        Cost::HostAllocations,
        Cost::GatewayAllocations,
        Cost::GatewayTasks,
        Cost::GatewayFrames,
        Cost::Polls,
        Cost::SocketCalls,
    ];

    pub fn title(self) -> &'static str {
        match self {
            Cost::Entries => "log entries",
            Cost::Syncs => "syncs",
            Cost::StateWrites => "state writes on each replica",
            Cost::Gets => "RocksDB gets",
            Cost::HostAllocations => "allocations on the hosts",
            Cost::GatewayAllocations => "allocations in the gateway",
            Cost::GatewayTasks => "tasks spawned in the gateway",
            Cost::GatewayFrames => "HTTP/2 frames to and from the gateway",
            Cost::Polls => "task polls",
            Cost::SocketCalls => "socket reads and writes",
        }
    }
}

/// The totals at one moment.
pub struct Reading(BTreeMap<Cost, f64>);

impl Reading {
    pub async fn take(bench: &Bench) -> Result<Reading> {
        bench.wait_until_hosts_caught_up().await?;
        let stores = sum(&bench.read_host_counters().await?);
        let gateway = totals(bench.cluster.gateway_pid())?;
        let hosts = (0..HOSTS).map(|host| totals(bench.cluster.host_pid(host))).collect::<Result<Vec<_>>>()?;
        let of_hosts = |count: Count| hosts.iter().map(|host| host[count as usize]).sum::<f64>();
        let of_all = |count: Count| of_hosts(count) + gateway[count as usize];
        let state = stores.families.get("state").context("the stores have no state")?;
        Ok(Reading(BTreeMap::from([
            (Cost::Entries, stores.entries as f64 / HOSTS as f64),
            (Cost::Syncs, stores.syncs as f64),
            (Cost::StateWrites, state.operations as f64 / HOSTS as f64),
            (Cost::Gets, of_hosts(Count::Gets)),
            (Cost::HostAllocations, of_hosts(Count::Allocations)),
            (Cost::GatewayAllocations, gateway[Count::Allocations as usize]),
            (Cost::GatewayTasks, gateway[Count::Tasks as usize]),
            (Cost::GatewayFrames, gateway[Count::Frames as usize]),
            (Cost::Polls, of_all(Count::Polls)),
            (Cost::SocketCalls, of_all(Count::SocketCalls)),
        ])))
    }

    pub fn since(&self, before: &Reading, cost: Cost) -> f64 {
        self.0[&cost] - before.0[&cost]
    }
}

/// Returns a process's totals, in the order of [`Count::ALL`].
fn totals(pid: Option<u32>) -> Result<Vec<f64>> {
    let address = SocketAddr::from_abstract_name(counts_socket(pid.context("a server does not run")?))?;
    let socket = UnixStream::connect_addr(&address).context("only the test build has counters: unset CONCLAVE_BIN")?;
    Ok(read_to_string(socket)?.split(' ').map(str::parse).collect::<Result<_, _>>()?)
}
