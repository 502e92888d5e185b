//! The Rust client: unary calls, event streams and resumable sessions.
//!
//! [`Client`] is one connection with one token. A client makes unary calls and opens [`EventStream`]s.
//! [`FileWriter`] and [`FileReader`] transfer files of any size.
//!
//! [`Session`] is an ordered stream in one room. A session survives the loss of hosts, gateways and connections. After
//! reconnecting, the session resends:
//!
//! - the newest resume token, which identifies the session to the server;
//! - the request that added its participant to the room;
//! - its subscriptions, each with the last revision received;
//! - its toolkits, and the unconfirmed frames of its calls;
//! - the frames that have no reply yet.
//!
//! The gateway finds shards and leaders and retries requests to hosts, so this crate does none of that.
//!
//! Start with [`Session`]. Its in-flight frames are in `session/window.rs`, its subscriptions in
//! `session/subscription.rs`, and its reconnect loop in `session/driver.rs`.

mod bundles;
mod client;
mod cluster_watch;
mod document_reader;
mod error;
mod event_stream;
mod files;
mod pages;
mod reconnect;
mod retry;
mod session;
mod spools;
mod tool_output;
mod update;

pub use client::Client;
pub use conclave_calls::ToolCall;
pub use document_reader::DocumentReader;
pub use error::ClientError;
pub use event_stream::{EventStream, Resumable, StreamRequest};
pub use files::{Checksums, FileReader, FileWriter, UploadOptions, content_type_of};
pub use session::{
    CallReceiver, CallSender, FromResponse, IncomingCall, Offer, Reply, Session, SessionOptions, Subscription,
};
pub use tool_output::ToolOutput;
pub use update::{Update, UpdateKind};
