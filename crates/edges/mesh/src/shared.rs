//! Holds the state that all requests to this edge share.

use std::time::Duration;

use conclave_edge::{Edge, Mirrors};

use crate::Options;
use crate::mirror::BoardView;

/// Time after which a silent window loses the right to act as its agent. If the option `claim_ttl` is shorter, that
/// time applies instead.
const WINDOW_TTL: Duration = Duration::from_secs(5 * 60);

pub(crate) struct Shared {
    pub options: Options,
    pub edge: Edge,
    pub mirrors: Mirrors<BoardView>,
}

impl Shared {
    /// Returns how long an agent's window stays live after its last sign of life.
    pub fn editor_lease_duration(&self) -> Duration {
        self.options.claim_ttl.min(WINDOW_TTL)
    }
}
