//! Records when a replica last heard from its leader.

use parking_lot::Mutex;
use tokio::time::Instant;

/// Time at which this replica last accepted a call from its leader.
#[derive(Debug, Default)]
pub(crate) struct LastLeaderContact(Mutex<Option<Instant>>);

impl LastLeaderContact {
    pub(crate) fn record(&self) {
        *self.0.lock() = Some(Instant::now());
    }

    pub(crate) fn at(&self) -> Option<Instant> {
        *self.0.lock()
    }
}
