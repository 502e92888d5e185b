//! Defines the compared Yjs servers, the workloads, and the targets.

use conclave_bench::probe::Round;
use conclave_bench::report::{OURS, Target};

use super::sites::Kit;
use super::{broadcast, ours, paper, providers};
use crate::before;

/// A Yjs server under test.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum System {
    Ours,
    /// An earlier build of Conclave.
    Before,
    Hocuspocus,
    YWebsocket,
}

/// A document workload.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Work {
    Steady {
        peers: usize,
    },
    Saturated {
        peers: usize,
    },
    Paper,
    Open {
        clients: usize,
    },
    Providers,
    /// Replays a recorded editing session over gRPC. This workload and `Cold` run only on Conclave.
    Grpc,
    Cold,
}

/// Names of the workload groups that the command line can select. Each group contains one or more workloads.
pub const GROUPS: [&str; 6] = ["steady", "saturated", "paper", "open", "providers", "memory"];

/// Workloads that are compared between systems, in the order they run.
pub const WORKS: [Work; 8] = [
    Work::Steady { peers: 10 },
    Work::Steady { peers: 50 },
    Work::Steady { peers: 100 },
    Work::Saturated { peers: 100 },
    Work::Providers,
    Work::Paper,
    Work::Open { clients: 1 },
    Work::Open { clients: paper::CLIENTS_AT_ONCE },
];

/// A metric that is compared between systems.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Figure {
    P50,
    P99,
    Rate,
}

impl System {
    pub fn name(self) -> &'static str {
        match self {
            System::Ours => OURS,
            System::Before => before::NAME,
            System::Hocuspocus => "hocuspocus",
            System::YWebsocket => "y-websocket",
        }
    }

    pub fn version(self, kit: &Kit) -> String {
        match self {
            System::Ours => env!("CARGO_PKG_VERSION").to_owned(),
            System::Before => before::version().unwrap_or_default(),
            System::Hocuspocus => kit.version("@hocuspocus/server").unwrap_or_default(),
            System::YWebsocket => kit.version("@y/websocket-server").unwrap_or_default(),
        }
    }

    /// Returns a label for the result table that says what the server syncs to disk before it broadcasts an update.
    pub fn fsync(self) -> &'static str {
        match self {
            System::Ours | System::Before => "majority",
            System::Hocuspocus => "none; SQLite when nothing came for 2 s, or after 10 s",
            System::YWebsocket => "none; kept in memory",
        }
    }
}

impl Figure {
    pub fn of(self, round: &Round) -> f64 {
        let ms = |quantile| round.latency_us.value_at_quantile(quantile) as f64 / 1e3;
        match self {
            Figure::P50 => ms(0.5),
            Figure::P99 => ms(0.99),
            Figure::Rate => round.rate(),
        }
    }

    pub fn name(self) -> &'static str {
        match self {
            Figure::P50 => "p50",
            Figure::P99 => "p99",
            Figure::Rate => "rate",
        }
    }
}

impl Work {
    pub fn group(self) -> &'static str {
        match self {
            Work::Steady { .. } => "steady",
            Work::Saturated { .. } => "saturated",
            Work::Paper | Work::Grpc => "paper",
            Work::Open { .. } | Work::Cold => "open",
            Work::Providers => "providers",
        }
    }

    pub fn title(self) -> &'static str {
        match self {
            Work::Steady { .. } => "document update to other peers",
            Work::Saturated { .. } => "document updates, deliveries",
            Work::Paper => "recorded paper by WebSocket",
            Work::Grpc => "recorded paper by gRPC",
            Work::Open { clients: 1 } => "open the paper, warm",
            Work::Open { .. } => "open the paper, many at once",
            Work::Cold => "open the paper, cold host",
            Work::Providers => "document update, stock providers",
        }
    }

    pub fn config(self) -> String {
        match self {
            Work::Steady { peers } => format!("peers={peers},rate={}/s", broadcast::PER_SECOND),
            Work::Providers => format!("peers={},rate={}/s", providers::PEERS, broadcast::PER_SECOND),
            Work::Saturated { peers } => format!("peers={peers},window={}", broadcast::WINDOW),
            Work::Paper => "readers=1".to_owned(),
            Work::Grpc => "in flight=1000,readers=1".to_owned(),
            Work::Open { clients } => format!("clients={clients}"),
            Work::Cold => "clients=1".to_owned(),
        }
    }

    /// Returns the metrics by which this workload is compared with other servers. The rounds are ranked by the first
    /// metric to find the median round.
    pub fn figures(self) -> &'static [Figure] {
        match self {
            Work::Steady { .. } | Work::Providers => &[Figure::P50, Figure::P99],
            Work::Open { clients: 1 } | Work::Cold => &[Figure::P50],
            Work::Saturated { .. } | Work::Paper | Work::Grpc | Work::Open { .. } => &[Figure::Rate],
        }
    }

    pub fn unit(self, figure: Figure) -> &'static str {
        match (self, figure) {
            (_, Figure::P50 | Figure::P99) => "ms",
            (Work::Saturated { .. }, _) => "deliver/s",
            (Work::Paper | Work::Grpc, _) => "updates/s",
            _ => "op/s",
        }
    }

    /// True if `system` can run this workload.
    pub fn suits(self, system: System) -> bool {
        // The `Providers` workload uses the y-websocket client library, which does not work with a Hocuspocus server.
        !(self == Work::Providers && system == System::Hocuspocus)
    }

    /// Returns a note that says how this workload is measured. The note appears in the results.
    pub fn remark(self, system: System) -> String {
        match (self, system) {
            (Work::Steady { .. }, _) => "latency from the intended time".to_owned(),
            (Work::Saturated { .. }, _) => "latency to one of the peers".to_owned(),
            (Work::Paper, _) => format!("in flight={}", paper::WINDOW),
            (Work::Providers, _) => "all in one process of Node".to_owned(),
            (Work::Open { .. } | Work::Cold, _) => "from connecting to sync step 2".to_owned(),
            (Work::Grpc, _) => "latency of a push".to_owned(),
        }
    }

    /// Returns the target, if any, for the ratio of Conclave's result to the result of `peer`, the server that Conclave
    /// is compared with.
    pub fn gate(self, figure: Figure, peer: System) -> Option<Target> {
        match (self, figure, peer) {
            (_, Figure::Rate, System::Before) => Some(before::RATE),
            (_, Figure::P50 | Figure::P99, System::Before) => Some(before::LATENCY),
            (Work::Steady { peers: 100 }, Figure::P99, System::Hocuspocus) => Some(Target::AtMost(2.0)),
            (Work::Saturated { .. }, _, System::Hocuspocus) => Some(Target::AtLeast(1.0)),
            (Work::Saturated { .. }, _, System::YWebsocket) => Some(Target::AtLeast(3.0)),
            (Work::Paper, _, System::YWebsocket) => Some(Target::AtLeast(1.5)),
            (Work::Open { clients: 1 }, _, System::YWebsocket) => Some(Target::AtMost(1.0)),
            (Work::Open { .. }, _, System::YWebsocket) => Some(Target::AtLeast(2.0)),
            _ => None,
        }
    }

    /// Returns the absolute target for Conclave's result, if the workload has one. In contrast, `gate` returns a target
    /// for the ratio between Conclave and another server.
    pub fn goal(self) -> Option<Target> {
        match self {
            Work::Grpc => Some(Target::AtLeast(60_000.0)),
            Work::Cold => Some(Target::AtMost(100.0)),
            _ => None,
        }
    }
}

pub const MEMORY: &str = "open idle documents, memory of a host";
pub const MEMORY_GOAL: Target = Target::AtMost(150.0);

pub fn memory_workload_label() -> String {
    format!("documents={},{}KiB", ours::IDLE_DOCUMENTS, ours::IDLE_BYTES >> 10)
}
