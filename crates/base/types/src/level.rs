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
    /// The level of the oldest release beside which a node of this build runs: the previous one. Stored data may have
    /// any level.
    pub const OLDEST_PEER: FeatureLevel = FeatureLevel(4);

    /// Returns the highest level that a release such as `0.4.0` supports. Level N came with release 0.N.0.
    pub fn of_release(version: &str) -> Option<FeatureLevel> {
        version.strip_prefix("0.")?.split('.').next()?.parse().ok().map(FeatureLevel)
    }

    /// Checks the highest level that another node supports.
    pub fn check_peer(self) -> Result<(), OldPeer> {
        if self < FeatureLevel::OLDEST_PEER { Err(OldPeer) } else { Ok(()) }
    }
}

/// Error for a node whose release is older than [`FeatureLevel::OLDEST_PEER`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "a node of release 0.{latest}.0 does not run beside one that is older than 0.{oldest}.0: upgrade the whole cluster \
     to 0.{oldest}.0 first, or stop all nodes and start them all as 0.{latest}.0",
    latest = FeatureLevel::LATEST,
    oldest = FeatureLevel::OLDEST_PEER
)]
pub struct OldPeer;

impl fmt::Display for FeatureLevel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn this_release_has_the_latest_level_and_runs_only_beside_the_previous_one() {
        assert_eq!(FeatureLevel::of_release(env!("CARGO_PKG_VERSION")), Some(FeatureLevel::LATEST));
        let before = |releases| FeatureLevel(FeatureLevel::LATEST.0 - releases).check_peer();
        assert_eq!([0, 1, 2].map(before), [Ok(()), Ok(()), Err(OldPeer)]);
    }
}
