//! The server side of WebSockets with binary messages, for the gateway and its edges.
//!
//! [`accept`] answers the handshake, [`Upgrade`] waits for the connection, and [`Socket`] exchanges messages. This crate
//! must not know what the messages mean.

mod handshake;
mod line;
mod socket;

pub use handshake::{Refused, Upgrade, accept, offered_protocols};
pub use socket::{Gone, PING_INTERVAL, ReadError, Socket};
