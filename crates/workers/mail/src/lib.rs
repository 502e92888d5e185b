//! Mailboxes: mail into queues, and mail from a room's addresses. This crate is only a client of `conclave.v1`.
//!
//! The [`service`] keeps mailboxes in the [`directory`]. A mail comes from [`smtp`] or from [`send`], and then takes
//! these steps before its sender gets an answer:
//!
//! 1. [`envelope`] decides who may write to whom.
//! 2. [`headers`] checks the message, and [`sent`] limits a mailbox's outgoing mail.
//! 3. [`delivery`] passes it to the [`relay`] and to each recipient's [`inbox`].
//!
//! Conclave has no mail queue and writes no bounces: a mail that was not accepted is still its sender's.

mod address;
mod reply;

mod cleanup;
mod directory;
mod service;

mod send;
mod smtp;

mod contents;
mod delivery;
mod envelope;
mod headers;
mod inbox;
mod relay;
mod repair;
mod sent;

pub use address::Domains;
pub use cleanup::{add_jobs, delete_project, keeper};
pub use directory::restore;
pub use relay::Relay;
pub use service::add_methods;
pub use smtp::{Server, SignIn};

/// The operator's settings, which must be the same at all gateways.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Options {
    pub domains: Domains,
    /// Without a relay, mail reaches only the cluster's own mailboxes.
    pub relay: Option<Relay>,
    /// Maximum number of recipients that one mailbox writes to in an hour.
    pub per_hour: u32,
}
