//! The protocol of calls between the sessions of a room, without tasks, sockets or clocks.
//!
//! ```text
//! caller's Endpoint ──► Router of the room's leader ──► Mailbox ──► provider's Endpoint
//! ```
//!
//! Each [`Endpoint`] numbers, confirms and resends its frames. The [`Router`] knows sessions and toolkits but no calls,
//! so a new leader can take over with an empty router. This crate must not know the meaning of an item.
//!
//! Start with `docs/design/calls.md`, then `endpoint.rs`.

mod endpoint;
mod router;

mod errors;
pub mod validate;

#[cfg(test)]
mod tests;

pub use endpoint::{CallKey, Endpoint, OfferKey, Read, Ticket, ToolCall};
pub use errors::tool_failure;
pub use router::{Allowance, Directory, Lookup, Mailbox, Overrun, Router, StreamNumbers, Traffic};

use conclave_proto::v1::{CallFrame, CallItem, CallSignal};

/// Identifies a session in its room, across all its streams.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Address(pub u64);

/// Cost of a frame in addition to its payload, so that empty items also use credit.
const FRAME_COST: usize = 256;
/// A batch takes no further frame once it has this cost. Small frames share a batch, and other traffic of the session
/// does not wait long behind it.
const BATCH_COST: usize = 64 << 10;

/// Returns the credit that a frame with this item uses.
fn item_cost(item: &CallItem) -> usize {
    FRAME_COST + item.content_type.len() + item.metadata.len() + item.data.len()
}

/// Returns roughly the memory that a frame takes.
fn frame_cost(frame: &CallFrame) -> usize {
    let open = frame.open.as_ref().map_or(0, |open| open.toolkit.len() + open.tool.len() + open.metadata.len());
    let end = frame.end.as_ref().map_or(0, |end| end.message.len());
    frame.item.as_ref().map_or(FRAME_COST, item_cost) + open + end
}

fn signal(signal: CallSignal, peer: Address) -> CallFrame {
    CallFrame { peer: peer.0, signal: signal.into(), ..Default::default() }
}

/// Returns a signal about the call of `frame`, which travels in the opposite direction.
fn signal_in_reply(kind: CallSignal, frame: &CallFrame) -> CallFrame {
    CallFrame { call: frame.call, to_caller: !frame.to_caller, ..signal(kind, Address(frame.peer)) }
}
