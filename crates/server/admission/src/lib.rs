//! Makes requests wait where they can be ordered fairly: by project, and then by room.
//!
//! Gateways and hosts each have one [`Admission`]. A request takes a [`Ticket`], waits for its turn, and keeps the
//! ticket until it is answered. This crate must not know what a request does. `docs/design/admission.md` explains the
//! rules; start reading at [`lane`].

mod admission;
mod lane;
mod places;
mod session;
mod shares;
#[cfg(test)]
mod tests;
mod window;

pub use admission::{Admission, Answer, Flow, Ticket};
pub use places::{Place, Places};
pub use session::SessionTickets;
