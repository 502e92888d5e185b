//! The public services, as a host serves them to gateways.
//!
//! Each method has one [`handler`], which serves its unary call and its session frame alike. The handlers are in one file
//! for each service. The options in the proto files say which scope a method needs; [`calls`] and [`session`] check it
//! before the handler runs.
//!
//! A call carries the gateway's signed claims; nothing else is trusted. The room comes from the request's own bytes.

mod context;
mod handler;
mod target;

mod calls;
mod services;
mod session;

mod consumers;
mod documents;
mod messaging;
mod participants;
mod queues;
mod rooms;
mod sessions;
mod state;

mod cancel_as_error;
mod shed;

pub use services::add_services;
