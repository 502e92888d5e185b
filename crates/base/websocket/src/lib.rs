//! WebSockets for the gateway and its edges.
//!
//! [`accept`] answers the handshake, [`Upgrade`] waits for the connection, and [`Socket`] exchanges messages. This crate
//! must not know what the messages mean. An [`Offer`] opens a socket to another server.

mod handshake;
mod line;
mod offer;
mod socket;

pub use handshake::{Refused, Upgrade, accept, offered_protocols};
pub use offer::Offer;
pub use socket::{Gone, PING_INTERVAL, Payload, ReadError, Socket};
