//! Defines the kinds of faults, with the frequency, target hosts and duration of each.

use std::fmt;
use std::time::Duration;

use crate::site::{Clocks, Disks, Layout, Wires};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    /// SIGKILL to a room's leader while no other fault is active. Used to measure failover time.
    KillLeader,
    Kill,
    KillMajority,
    KillAll,
    /// The host gets SIGTERM, and transfers the leadership of its shards to other hosts before it exits.
    Stop,
    Pause,
    PauseMajority,
    RestartGateway,
    /// All packets to and from the host are dropped.
    Isolate,
    /// The host is partitioned from the other hosts, but the gateway still reaches it.
    CutFromPeers,
    OneWay,
    PowerCut,
    PowerCutMajority,
    PowerCutAll,
    DiskError,
    /// The host's filesystem is frozen, so that every write blocks.
    DiskHang,
    /// The host's disk is filled up, and is freed again when the fault ends.
    DiskFull,
    /// The host's disk fills up, and soon afterwards the host gets SIGKILL. At the kill, writes made after the disk
    /// filled up may still be unsynced.
    DiskFullThenKill,
    ClockJump,
    /// The host is stopped, and one file of its store is corrupted.
    Damage,
}

/// The hosts that a fault targets.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Victims {
    Nobody,
    One,
    /// One host that leads a room. The fault starts only while no other host has a fault.
    Leader,
    Two,
    Majority,
    All,
}

impl Kind {
    pub const ALL: [Kind; 20] = [
        Kind::KillLeader,
        Kind::Kill,
        Kind::KillMajority,
        Kind::KillAll,
        Kind::Stop,
        Kind::Pause,
        Kind::PauseMajority,
        Kind::RestartGateway,
        Kind::Isolate,
        Kind::CutFromPeers,
        Kind::OneWay,
        Kind::PowerCut,
        Kind::PowerCutMajority,
        Kind::PowerCutAll,
        Kind::DiskError,
        Kind::DiskHang,
        Kind::DiskFull,
        Kind::DiskFullThenKill,
        Kind::ClockJump,
        Kind::Damage,
    ];

    /// Returns the kinds of faults that can be injected into a test cluster with this `layout` of disks, network and
    /// clocks.
    pub fn possible(layout: &Layout) -> Vec<Kind> {
        let has_images = matches!(layout.disks, Disks::Images { .. });
        let has_wires = layout.wires == Wires::Namespaces;
        let has_clocks = layout.clocks == Clocks::PerHost;
        let can = |kind: &Kind| match kind {
            Kind::Isolate | Kind::CutFromPeers | Kind::OneWay => has_wires,
            Kind::PowerCut | Kind::PowerCutMajority | Kind::PowerCutAll => has_images,
            Kind::DiskError | Kind::DiskHang | Kind::DiskFull | Kind::DiskFullThenKill => has_images,
            Kind::ClockJump => has_clocks,
            _ => true,
        };
        Kind::ALL.into_iter().filter(can).collect()
    }

    /// Returns the relative frequency of this kind. Single-host faults are more frequent than cluster-wide ones.
    pub fn weight(self) -> usize {
        match self {
            Kind::KillLeader => 5,
            Kind::Kill | Kind::PowerCut | Kind::CutFromPeers => 3,
            Kind::Pause | Kind::Isolate | Kind::OneWay | Kind::ClockJump | Kind::Stop => 2,
            Kind::DiskHang | Kind::DiskFull | Kind::DiskFullThenKill => 2,
            _ => 1,
        }
    }

    pub fn victims(self) -> Victims {
        match self {
            Kind::RestartGateway => Victims::Nobody,
            Kind::KillLeader => Victims::Leader,
            Kind::OneWay => Victims::Two,
            Kind::KillMajority | Kind::PauseMajority | Kind::PowerCutMajority => Victims::Majority,
            Kind::KillAll | Kind::PowerCutAll => Victims::All,
            _ => Victims::One,
        }
    }

    /// Returns the minimum and maximum duration of this kind of fault. Faults that hit a majority of hosts block all
    /// writes, so they are kept short.
    pub fn lasts(self) -> (Duration, Duration) {
        let range = match self {
            Kind::RestartGateway => (0, 0),
            Kind::KillMajority | Kind::KillAll | Kind::PowerCutMajority | Kind::PowerCutAll => (500, 2_500),
            // Keep the host down for longer than an election takes. After a shorter outage, the host would be back
            // before a failover had completed.
            Kind::KillLeader | Kind::Kill | Kind::Stop | Kind::PowerCut => (1_000, 6_000),
            Kind::PauseMajority => (2_000, 5_000),
            Kind::Pause | Kind::Isolate | Kind::CutFromPeers | Kind::OneWay => (3_000, 10_000),
            Kind::DiskError => (3_000, 8_000),
            // Some hangs end before the host gives up its leaderships, and none lasts until it exits.
            Kind::DiskHang => (1_000, 12_000),
            // Keep the disk full for long enough that the host fills a segment of its write-ahead log. The host needs
            // new disk space only when a segment is full, and does not notice the full disk earlier.
            Kind::DiskFull | Kind::DiskFullThenKill => (4_000, 12_000),
            Kind::ClockJump => (5_000, 15_000),
            Kind::Damage => (500, 1_500),
        };
        (Duration::from_millis(range.0), Duration::from_millis(range.1))
    }

    /// Returns true for network partitions. Only one partition may be active at a time, because healing a partition
    /// removes all firewall rules, including those of any other partition.
    pub fn is_network_partition(self) -> bool {
        matches!(self, Kind::Isolate | Kind::CutFromPeers | Kind::OneWay)
    }

    /// Returns true if this fault may start only when every replica exists and has caught up. A replica that still lags
    /// from an earlier fault could lengthen a failover that the test measures. If the fault damages another replica's
    /// files, the lag could even cause data loss.
    pub fn needs_full_replication(self) -> bool {
        matches!(self, Kind::KillLeader | Kind::Damage)
    }

    /// Returns true if this fault starts by filling a disk.
    pub fn fills_a_disk(self) -> bool {
        matches!(self, Kind::DiskFull | Kind::DiskFullThenKill)
    }

    /// Returns true if a host is allowed to exit because of this fault.
    pub fn may_make_host_exit(self) -> bool {
        matches!(self, Kind::DiskError | Kind::Damage) || self.fills_a_disk()
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Kind::KillLeader => "kill of a leader",
            Kind::Kill => "kill",
            Kind::KillMajority => "kill of a majority",
            Kind::KillAll => "kill of all",
            Kind::Stop => "planned stop",
            Kind::Pause => "pause",
            Kind::PauseMajority => "pause of a majority",
            Kind::RestartGateway => "gateway restarted",
            Kind::Isolate => "host isolated",
            Kind::CutFromPeers => "host cut off from its peers",
            Kind::OneWay => "one-way cut",
            Kind::PowerCut => "power cut",
            Kind::PowerCutMajority => "power cut of a majority",
            Kind::PowerCutAll => "power cut of all",
            Kind::DiskError => "disk error",
            Kind::DiskHang => "hung disk",
            Kind::DiskFull => "disk full",
            Kind::DiskFullThenKill => "disk full, then a kill",
            Kind::ClockJump => "clock jump",
            Kind::Damage => "damage",
        })
    }
}
