//! Defines the compared queue systems, the workloads, and the target ratios.

use conclave_bench::report::{OURS, Target};
use conclave_bench::{receive, send};

use crate::nats::{self, Fsync};
use crate::{before, rabbitmq};

/// A system under test.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum System {
    Ours,
    /// An earlier build of Conclave.
    Before,
    Nats(Fsync),
    RabbitMq,
}

/// A workload that is run on every system.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Work {
    /// Durable sends by `clients` clients, each with `window` sends in flight.
    Send { clients: usize, window: usize },
    /// Consumers drain a queue and acknowledge its items.
    Receive,
}

/// All workloads, in the order they run. The receive workload runs last, because filling its queue takes a long time.
pub const WORKS: [Work; 4] = [
    Work::Send { clients: 1, window: 1 },
    Work::Send { clients: 1, window: 256 },
    Work::Send { clients: 4, window: 256 },
    Work::Receive,
];

impl System {
    pub fn name(self) -> &'static str {
        match self {
            System::Ours => OURS,
            System::Before => before::NAME,
            System::Nats(Fsync::ServerDefault) => "nats",
            System::Nats(Fsync::Always) => "nats, synced",
            System::RabbitMq => "rabbitmq",
        }
    }

    pub fn version(self) -> String {
        match self {
            System::Ours => env!("CARGO_PKG_VERSION").to_owned(),
            System::Before => before::version().unwrap_or_default(),
            System::Nats(_) => nats::version().unwrap_or_default(),
            System::RabbitMq => rabbitmq::version().unwrap_or_default(),
        }
    }

    /// Describes the fsync that the system performs before it acknowledges a write.
    pub fn fsync(self) -> &'static str {
        match self {
            System::Ours | System::Before => "majority",
            System::Nats(Fsync::ServerDefault) => "none; every 2 minutes",
            System::Nats(Fsync::Always) => "majority, sync_interval: always",
            System::RabbitMq => "majority",
        }
    }
}

impl Work {
    pub fn title(self) -> &'static str {
        match self {
            Work::Send { .. } => send::WORK,
            Work::Receive => receive::WORK,
        }
    }

    pub fn config(self) -> String {
        match self {
            Work::Send { clients, window } => format!("window={},128B", clients * window),
            Work::Receive => receive::config(),
        }
    }

    /// True if the workload has a single client that waits for each reply. For this workload the systems are compared
    /// by latency instead of rate.
    pub fn has_one_send_in_flight(self) -> bool {
        matches!(self, Work::Send { clients: 1, window: 1 })
    }

    /// Returns a note for the results on how `system` runs this workload.
    pub fn remark(self, system: System) -> &'static str {
        match (self, system) {
            (Work::Receive, System::RabbitMq) => "consumers=4; acks written, the protocol confirms none",
            (Work::Receive, _) => "consumers=4; ack confirmed; latency of the ack",
            (Work::Send { clients: 4, .. }, _) => "clients=4",
            (Work::Send { .. }, _) => "clients=1",
        }
    }

    /// Returns the target for the ratio of Conclave's result to that of `peer`.
    pub fn gate(self, peer: System) -> Option<Target> {
        match (peer, self) {
            (System::Before, work) => Some(if work.has_one_send_in_flight() { before::LATENCY } else { before::RATE }),
            (System::Nats(Fsync::ServerDefault), Work::Receive) => Some(Target::AtLeast(1.5)),
            (System::Nats(Fsync::ServerDefault), work) if !work.has_one_send_in_flight() => Some(Target::AtLeast(1.0)),
            (System::RabbitMq, Work::Send { clients: 1, window: 1 }) => Some(Target::AtMost(1.0)),
            (System::RabbitMq, Work::Send { .. }) => Some(Target::AtLeast(4.0)),
            _ => None,
        }
    }
}
