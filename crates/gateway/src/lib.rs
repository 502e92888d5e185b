//! The stateless gateway: verifies tokens, finds the leader of a room's shard, forwards bytes and hides host failures.
//!
//! Its only state is a cached shard map, leader hints, the unanswered frames of sessions and the progress of
//! subscriptions. It must not depend on what a request does. It reads only a request's resource name and a frame's
//! envelope, and forwards everything else unchanged, because re-encoding would drop the fields of newer clients. It
//! persists nothing and makes no decisions about rooms.
//!
//! There are three request paths: [`unary`] for unary calls, [`stream`] for server streams and [`session`] for
//! sessions. Streams and sessions survive a host failure. All three use [`retry_loop`] to pick a host, following the table
//! in [`retry`]. Start with [`edge`], where calls come in.

mod auth;
mod core;
mod edge;
mod frames;
mod gateway;
mod inflate;
mod jitter;
mod levels;
mod list_rooms;
mod options;
mod pool;
mod reply;
mod retained;
mod retry;
mod retry_loop;
mod routing;
mod server;
mod session;
mod stream;
#[cfg(test)]
mod testing;
mod unary;
mod websocket;
mod wire;

pub use gateway::Gateway;
pub use options::GatewayOptions;
pub use routing::{LeaderHint, ShardHost, ShardMap};
pub use session::RESUME_TOKEN_TRAILER;
