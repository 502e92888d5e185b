//! Serves queues on a shard's leader: validates requests, answers reads, and delivers items to consumers.
//!
//! [`receive`] serves a unary receive call, and [`consume`] serves a stream of deliveries. Both check the
//! [`availability`] of items, and propose a command that leases the items. When no item is ready, the call or stream
//! joins the queue's wait list in [`waiters`].

pub mod admission;
pub mod availability;
pub mod consume;
pub mod consumers;
pub mod counts;
mod filter;
pub mod reads;
pub mod receive;
pub mod ring;
pub mod search;
pub mod series;
pub mod stream_events;
pub mod waiters;
