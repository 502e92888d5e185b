//! Makes requests wait where they can be ordered fairly: by project, and then by room.
//!
//! Gateways and hosts each have one [`Admission`]. A request takes a [`Ticket`], waits for its turn, and keeps the
//! ticket until it is answered. This crate must not know what a request does. `docs/design/admission.md` explains the
//! rules; start reading at [`lane`].

mod admission;
mod fan_out;
mod lane;
mod session;
mod shares;
mod slow_host;
#[cfg(test)]
mod tests;
mod window;

pub use admission::{Admission, Answer, Flow, Ticket};
pub use conclave_budget::{Budget, Exceeded, Held, Share, Turn, Turns};
pub use fan_out::{Deliveries, MIN_CHARGED_BATCHES};
pub use session::SessionTickets;
pub use window::{LARGE_BYTES, Tenancy};
