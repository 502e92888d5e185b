//! Queues on a shard's leader: admission of requests, reads, and the delivery of items to consumers.
//!
//! [`receive`] serves one call, [`consume`] a stream. Both check the [`availability`], propose a lease, and wait among the
//! [`waiters`] when no item is ready.

pub mod admission;
pub mod availability;
pub mod consume;
pub mod consumers;
pub mod counts;
pub mod reads;
pub mod receive;
pub mod stream_events;
pub mod waiters;
