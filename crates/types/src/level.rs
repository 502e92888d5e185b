//! The feature level: what all hosts of a cluster understand.

use std::fmt;

/// Hosts of several versions share logs while a cluster is upgraded, and an old replica stops at what it does not know.
/// So whatever is new in a log belongs to a level, and waits until every host understands that level.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct FeatureLevel(pub u32);

impl FeatureLevel {
    /// Version 0.1.0.
    pub const FIRST: FeatureLevel = FeatureLevel(1);
    /// The highest that this version understands. No released version has it yet, so new features may join it.
    pub const LATEST: FeatureLevel = FeatureLevel(2);
}

impl fmt::Display for FeatureLevel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}
