//! The stateless gateway: verifies tokens, finds the leader of a room's shard, forwards bytes and hides host failures.
//!
//! The gateway persists nothing and makes no decisions about rooms. In memory it keeps only the shard map, the last
//! known leaders, the unanswered frames of sessions and the progress of subscriptions. The gateway's code must not
//! depend on what a request does. The gateway decodes only a request's resource name and a few routing fields of each
//! frame. Everything else is forwarded as raw bytes, because re-encoding would drop fields that only newer clients
//! know. The exception is [`files`], whose content may be in an object store that hosts never reach.
//!
//! There are three request paths: [`unary`] for unary calls, [`stream`] for server streams and [`session`] for
//! sessions. Streams and sessions survive a host failure. All three paths use [`retry_loop`] to pick a host, following
//! the rules in [`retry`]. Start reading at [`entrance`], where calls come in.
//!
//! Other protocols are served by services that other crates [mount](Gateway::mount) on the gateway.

mod admission;
mod answer;
mod auth;
mod bundles;
mod calls;
mod client_bundles;
mod clock_offset;
mod collect;
mod core;
mod delete_rooms;
mod entrance;
mod files;
mod frames;
mod gateway;
mod in_process;
mod inflate;
mod jitter;
mod levels;
mod list_rooms;
mod metering;
mod mounts;
mod options;
mod outages;
mod output;
mod places;
mod pool;
mod projects;
mod reply;
mod retry;
mod retry_loop;
mod room_lives;
mod routing;
mod server;
mod services;
mod session;
mod signal_page;
mod socket_calls;
mod stream;
#[cfg(test)]
mod testing;
mod unary;
mod websocket;
mod wire;
mod worker_pools;

pub use files::FileObjects;
pub use gateway::Gateway;
pub use mounts::HttpService;
pub use options::GatewayOptions;
pub use routing::{LeaderHint, ShardHost, ShardMap};
pub use services::ServiceHandler;
pub use session::RESUME_TOKEN_TRAILER;
