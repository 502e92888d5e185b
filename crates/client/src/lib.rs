//! The Rust client: unary calls, event streams and resumable sessions.
//!
//! [`Client`] is one connection with one token. It makes unary calls and opens [`EventStream`]s. [`Session`] is an
//! ordered stream in one room that survives the loss of hosts, gateways and connections. It keeps the newest resume
//! token, the unanswered frames, its subscriptions with their cursors, and its participant, and resends them after
//! reconnecting. The client needs to do nothing more: shards, leaders and retries against hosts are handled by the
//! gateway.
//!
//! Start with [`Session`]. Its in-flight frames are in `session/window.rs`, its subscriptions in
//! `session/subscription.rs`, and its reconnect loop in `session/driver.rs`.

mod client;
mod error;
mod event_stream;
mod reconnect;
mod session;
mod update;

pub use client::Client;
pub use error::ClientError;
pub use event_stream::{EventStream, Resumable, StreamRequest};
pub use session::{FromResponse, Reply, Session, SessionOptions, Subscription};
pub use update::{Update, UpdateKind};
