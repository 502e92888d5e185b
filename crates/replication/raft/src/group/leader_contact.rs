//! Records when a replica last heard from its leader.

use parking_lot::Mutex;
use tokio::time::Instant;

/// Time at which this replica last accepted a call from its leader.
#[derive(Debug)]
pub(crate) struct LastLeaderContact(Mutex<Instant>);

impl LastLeaderContact {
    /// Counts the start as a contact, so that a restarted follower gives its leader one lease to call.
    pub(crate) fn at_start() -> Self {
        LastLeaderContact(Mutex::new(Instant::now()))
    }

    pub(crate) fn record(&self) {
        *self.0.lock() = Instant::now();
    }

    pub(crate) fn at(&self) -> Instant {
        *self.0.lock()
    }
}
