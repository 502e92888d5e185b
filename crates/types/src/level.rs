//! Feature levels, which gate new features until all hosts of a cluster support them.

use std::fmt;

/// A set of features that a host supports. During an upgrade, hosts of different versions share Raft logs, and an old
/// replica stops at an entry that it does not understand. Every new kind of log content therefore belongs to a level,
/// and is used only once every host supports that level.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct FeatureLevel(pub u32);

impl FeatureLevel {
    /// The level of version 0.1.0.
    pub const FIRST: FeatureLevel = FeatureLevel(1);
    /// The highest level that this version supports. No release has this level yet, so new features may still be added
    /// to it.
    pub const LATEST: FeatureLevel = FeatureLevel(2);
}

impl fmt::Display for FeatureLevel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}
