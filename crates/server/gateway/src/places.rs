//! Limits how many calls, streams and sessions a gateway serves at once, and shares each limit among projects and
//! their participants.

use std::time::Duration;

use conclave_auth::AccessibleRooms;
use conclave_budget::{Budget, Held};
use conclave_proto::status::ApiError;

use crate::GatewayOptions;
use crate::auth::Caller;

/// Retry delay suggested for a refused call, whose place is soon free again.
pub const CALL_RETRY_DELAY: Duration = Duration::from_millis(250);
/// Retry delay suggested for a refused stream, session or waiting call.
const STREAM_RETRY_DELAY: Duration = Duration::from_secs(1);

pub struct Places {
    pub calls: Limit,
    /// Calls that wait for another client, whose own call must still find a place.
    pub waiting_calls: Limit,
    pub streams: Limit,
    pub sessions: Limit,
    max_connections: usize,
}

pub struct Limit {
    budget: Budget,
    /// The row in `docs/limits.md`.
    name: &'static str,
    retry_delay: Duration,
}

impl Places {
    pub fn new(options: &GatewayOptions) -> Places {
        let limit = |count, name, retry_delay| Limit { budget: Budget::for_one(count), name, retry_delay };
        Places {
            calls: limit(options.max_calls, "calls at a gateway", CALL_RETRY_DELAY),
            waiting_calls: limit(options.max_waiting_calls, "waiting calls at a gateway", STREAM_RETRY_DELAY),
            streams: limit(options.max_streams, "streams at a gateway", STREAM_RETRY_DELAY),
            sessions: limit(options.max_sessions, "sessions at a gateway", STREAM_RETRY_DELAY),
            max_connections: options.max_connections,
        }
    }

    /// Returns the limit on unary calls before their callers are known. It leaves room for new calls to be verified.
    pub fn max_unverified_calls(&self) -> usize {
        2 * self.calls.budget.limit() + self.waiting_calls.budget.limit()
    }

    /// Returns the limit on WebSockets, whose callers are not known at first. Each then needs a stream or a session.
    pub fn max_sockets(&self) -> usize {
        (self.streams.budget.limit() + self.sessions.budget.limit())
            .min(self.max_connections.saturating_add(self.max_connections / 2))
    }
}

impl Limit {
    /// Takes one place of the caller's share.
    pub fn take(&self, caller: &Caller) -> Result<Held, ApiError> {
        let share = self.budget.share(caller.project().as_str(), caller.claims.participant.as_str());
        // A call with system claims may be part of another call, which already has one of the project's places.
        if caller.claims.rooms == AccessibleRooms::System {
            return Ok(share.charge(1));
        }
        let counted = caller.footprint.count_connection(share.project(), share.participant(), 1);
        counted.map_err(ApiError::connections_used)?;
        share.take(1).map_err(|holder| ApiError::share_used(holder, self.name).retry_after(self.retry_delay))
    }
}
