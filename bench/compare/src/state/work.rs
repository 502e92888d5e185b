//! Defines the systems, workloads and target ratios of the comparison with etcd.

use std::sync::{LazyLock, Mutex};
use std::time::Duration;

use anyhow::Result;
use bytes::Bytes;
use conclave_bench::bench::{Span, measurement_duration_from_env};
use conclave_bench::load::{Bodies, Progress, Tally};
use tokio::time::Instant;

use super::etcd;
use super::watch::{PUTS_IN_FLIGHT, WATCHERS};

/// Names by which the command line selects workloads.
pub const GROUPS: [&str; 6] = ["put", "cas", "get", "watch", "increment", "size"];
pub const VALUE_BYTES: usize = 256;
/// Duration of the unmeasured load before each round. It is shorter than in the other benchmarks, because this
/// comparison runs 75 rounds.
const WARM_UP: Duration = Duration::from_millis(500);
const ROUND: Duration = Duration::from_secs(3);

/// A system under test.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum System {
    Etcd,
    Ours(Form),
}

/// The form in which clients send their requests to Conclave.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Form {
    /// Unary calls, as etcd's clients make them.
    Calls,
    /// Unary calls, with `for_update` set on each get.
    CallsForUpdate,
    /// Session frames, with one session for each client.
    Frames,
}

impl Form {
    pub const COMPARED_IN_TURNS: [Form; 2] = [Form::Calls, Form::Frames];
}

impl System {
    pub fn name(self) -> &'static str {
        match self {
            System::Etcd => etcd::NAME,
            System::Ours(Form::Calls) => "conclave, calls",
            System::Ours(Form::CallsForUpdate) => "conclave, for_update",
            System::Ours(Form::Frames) => "conclave, frames",
        }
    }
}

/// A workload that both systems run in every round.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Work {
    Put { clients: usize },
    CompareAndSet { clients: usize },
    Get { clients: usize },
    Watch,
}

/// The workloads that each benchmark round runs on each of the compared systems, in order.
pub const WORKS: [Work; 5] = [
    Work::Put { clients: 1 },
    Work::Put { clients: 256 },
    Work::CompareAndSet { clients: 64 },
    Work::Get { clients: 256 },
    Work::Watch,
];

/// Two targets for the ratio of Conclave's rate to etcd's.
#[derive(Debug, Clone, Copy)]
pub struct RatioTargets {
    pub required: f64,
    /// A ratio above `required`, which is desired but need not be reached.
    pub aim: f64,
}

impl Work {
    pub fn group(self) -> &'static str {
        match self {
            Work::Put { .. } => "put",
            Work::CompareAndSet { .. } => "cas",
            Work::Get { .. } => "get",
            Work::Watch => "watch",
        }
    }

    pub fn title(self) -> &'static str {
        match self {
            Work::Put { .. } => "put",
            Work::CompareAndSet { .. } => "compare-and-set",
            Work::Get { .. } => "linearizable get",
            Work::Watch => "watch, deliveries",
        }
    }

    pub fn config(self) -> String {
        match self {
            Work::Put { clients } | Work::CompareAndSet { clients } | Work::Get { clients } => {
                format!("clients={clients},{VALUE_BYTES}B")
            }
            Work::Watch => format!("watchers={WATCHERS},window={PUTS_IN_FLIGHT},{VALUE_BYTES}B"),
        }
    }

    pub fn unit(self) -> &'static str {
        if self == Work::Watch { "deliver/s" } else { "op/s" }
    }

    pub fn targets(self) -> RatioTargets {
        match self {
            Work::Put { clients: 1 } => RatioTargets { required: 1.0, aim: 4.0 },
            Work::Put { .. } | Work::CompareAndSet { .. } | Work::Get { .. } => {
                RatioTargets { required: 2.0, aim: 4.0 }
            }
            Work::Watch => RatioTargets { required: 3.0, aim: 8.0 },
        }
    }
}

/// Returns an empty tally that counts the operations of one measurement period. The period begins when the warm-up
/// ends.
pub fn tally_starting_after_warm_up() -> Result<Tally> {
    let from = Instant::now() + WARM_UP;
    let until = from + measurement_duration_from_env()?.unwrap_or(ROUND);
    Ok(Tally::new(Span { from, until }, Progress::default()))
}

/// Returns an incompressible value. All clients share one generator, to save memory: a generator holds 1 MiB of random
/// bytes.
pub fn next_value() -> Bytes {
    static VALUES: LazyLock<Mutex<Bodies>> = LazyLock::new(|| Mutex::new(Bodies::incompressible(VALUE_BYTES)));
    VALUES.lock().expect("taking a value does not panic").take()
}
