//! Feature levels, which gate new features until all hosts of a cluster support them.

use std::fmt;

/// A number that stands for a set of features that a host supports. During an upgrade, hosts of different versions
/// share Raft logs. A replica on an old host stops when it reaches an entry that it does not understand. To prevent
/// this, every new kind of log entry is assigned to a feature level. Hosts write such entries only after every host
/// supports that level.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct FeatureLevel(pub u32);

impl FeatureLevel {
    /// The feature level of Conclave 0.1.0.
    pub const FIRST: FeatureLevel = FeatureLevel(1);
    /// The highest feature level that this build supports. This level has not been released yet, so new features may
    /// still be added to it.
    pub const LATEST: FeatureLevel = FeatureLevel(5);
}

impl fmt::Display for FeatureLevel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}
