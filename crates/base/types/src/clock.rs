//! The `Clock` trait. Code reads time through it, so that a simulation can substitute its own clock.

use std::time::Duration;

use crate::Timestamp;

pub trait Clock: Send + Sync + 'static {
    /// The machine's wall clock. May jump.
    fn wall(&self) -> Timestamp;

    /// The wall clock as the time since the Unix epoch, as precisely as the clock knows it.
    fn precise_wall(&self) -> Duration {
        Duration::from_millis(self.wall().0)
    }

    /// Time since a fixed point in this process; never goes backwards or jumps.
    fn monotonic(&self) -> Duration;
}
