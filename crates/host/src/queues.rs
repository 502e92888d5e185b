//! Queues on a shard's leader: validation of requests, reads, and the delivery of items to consumers.
//!
//! [`receive`] serves one call, [`consume`] a stream. Both check the [`availability`] of items and propose a lease.
//! When no item is ready, they join the queue's wait list in [`waiters`].

pub mod admission;
pub mod availability;
pub mod consume;
pub mod consumers;
pub mod counts;
pub mod reads;
pub mod receive;
pub mod stream_events;
pub mod waiters;
