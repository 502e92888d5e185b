//! The kinds of faults.

use std::time::Duration;

use serde::Serialize;

use crate::disk::Pace;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Kind {
    /// One host crashes. Usually the host also loses power, and with it the writes that it has not synced.
    Crash,
    /// A host that leads at least one group crashes.
    CrashLeader,
    CrashMajority,
    CrashAll,
    /// One host crashes and restarts several times in quick succession.
    Storm,
    /// One host shuts down gracefully and restarts.
    Restart,
    /// A leader transfers its leadership.
    Transfer,
    GatewayCrash,
    /// One host is partitioned from the other hosts in both directions.
    Isolate,
    /// One host is partitioned from the other hosts in one direction only.
    OneWay,
    /// The network is partitioned so that the hosts form a ring, in which each host reaches only its two neighbours.
    Ring,
    /// The hosts are partitioned into two groups.
    Split,
    /// Some messages between hosts are lost.
    Loss,
    /// Messages between hosts are delayed.
    Delay,
    /// All traffic of one host is delayed and then released at once, as after a process pause.
    Hang,
    /// A gateway is partitioned from one host.
    GatewayCut,
    SlowDisk,
    /// One disk completes no syncs for a while.
    DiskHang,
    /// A host's disk is full for a while. The host exits when a write fails, and is restarted repeatedly until the disk
    /// has space.
    DiskFull,
    /// One wall clock jumps by two hours, and later jumps back.
    ClockJump,
    /// Clients send more requests at once than a shard can queue.
    Flood,
}

impl Kind {
    pub const ALL: [Kind; 21] = [
        Kind::Crash,
        Kind::CrashLeader,
        Kind::CrashMajority,
        Kind::CrashAll,
        Kind::Storm,
        Kind::Restart,
        Kind::Transfer,
        Kind::GatewayCrash,
        Kind::Isolate,
        Kind::OneWay,
        Kind::Ring,
        Kind::Split,
        Kind::Loss,
        Kind::Delay,
        Kind::Hang,
        Kind::GatewayCut,
        Kind::SlowDisk,
        Kind::DiskHang,
        Kind::ClockJump,
        Kind::Flood,
        Kind::DiskFull,
    ];

    pub fn name(self) -> &'static str {
        match self {
            Kind::Crash => "crash",
            Kind::CrashLeader => "crash of a leader",
            Kind::CrashMajority => "crash of a majority",
            Kind::CrashAll => "crash of all",
            Kind::Storm => "restart storm",
            Kind::Restart => "restart in order",
            Kind::Transfer => "leadership transfer",
            Kind::GatewayCrash => "crash of a gateway",
            Kind::Isolate => "isolated host",
            Kind::OneWay => "one-way cut",
            Kind::Ring => "ring",
            Kind::Split => "split",
            Kind::Loss => "loss",
            Kind::Delay => "delay",
            Kind::Hang => "hang",
            Kind::GatewayCut => "cut between gateway and host",
            Kind::SlowDisk => "slow disk",
            Kind::DiskHang => "hanging disk",
            Kind::DiskFull => "full disk",
            Kind::ClockJump => "clock jump",
            Kind::Flood => "flood",
        }
    }

    /// Returns the minimum and maximum duration of this kind of fault.
    pub fn lasts(self) -> (Duration, Duration) {
        let (shortest, longest) = match self {
            Kind::Crash | Kind::CrashLeader | Kind::Restart => (50, 8_000),
            Kind::CrashMajority | Kind::CrashAll | Kind::GatewayCrash => (50, 4_000),
            Kind::Storm => (20, 800),
            Kind::Transfer | Kind::Flood => (0, 1),
            Kind::Isolate | Kind::OneWay | Kind::Ring | Kind::Split | Kind::GatewayCut => (200, 10_000),
            Kind::Loss | Kind::Delay => (500, 8_000),
            Kind::Hang => (100, 5_000),
            Kind::SlowDisk | Kind::DiskFull => (500, 8_000),
            Kind::DiskHang => (100, 8_000),
            Kind::ClockJump => (1_000, 10_000),
        };
        (Duration::from_millis(shortest), Duration::from_millis(longest))
    }

    /// Returns the speed of a disk while this fault is active, given the disk's speed `pace` before the fault.
    pub fn harmed(self, pace: Pace) -> Pace {
        match self {
            Kind::SlowDisk => Pace { sync: pace.sync * 40, ..pace },
            Kind::DiskHang => Pace { hangs: true, ..pace },
            _ => pace,
        }
    }

    /// Returns the speed of a disk after this fault has ended, given the disk's speed `pace` during the fault.
    pub fn healed(self, pace: Pace) -> Pace {
        match self {
            Kind::SlowDisk => Pace { sync: pace.sync / 40, ..pace },
            Kind::DiskHang => Pace { hangs: false, ..pace },
            _ => pace,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn healing_a_disk_fault_restores_the_disk_speed() {
        let pace = Pace { sync: Duration::from_micros(500), hangs: false };
        for kind in Kind::ALL {
            assert_eq!(kind.healed(kind.harmed(pace)), pace, "{kind:?}");
        }
        assert_ne!(Kind::SlowDisk.harmed(pace), pace);
    }
}
