//! Translates between the WebSocket protocols of standard Yjs editors and Conclave session frames.
//!
//! `y-websocket` and Hocuspocus both use y-protocols (sync, awareness). Hocuspocus prefixes each message with a
//! document name and adds a few message kinds. [`message`] encodes and decodes the messages, and [`Editor`] translates
//! them to and from session frames.
//!
//! This crate is sans-I/O: the caller passes in the input and sends the returned output. It must not depend on clocks,
//! sockets, tokens, hosts or storage.

pub mod awareness;
pub mod close;
pub mod message;

mod editor;
mod lib0;
mod provider;

pub use close::Close;
pub use editor::{Editor, EditorOptions, Outputs};
pub use message::{Credentials, Dialect, Message, MessageError};
pub use provider::Provider;
