//! The public gRPC services, as a host serves them to gateways.
//!
//! Each method has one [`handler`], which serves both unary calls and requests in session frames. Each service has one
//! file with its handlers. Options in the proto files name the scope (permission) that each method needs. [`calls`] and
//! [`session`] check the scope before the handler runs.
//!
//! The host trusts only the claims that the gateway has signed and added to the call. The host reads the room's name
//! from the request message itself.

mod context;
mod handler;
mod target;
mod turns;

mod bundles;
mod calls;
mod encoded;
mod services;
mod session;

mod commit;
mod consumers;
mod deleted_projects;
mod directory;
mod documents;
mod files;
mod history;
mod jobs;
mod measure;
mod messaging;
mod outbox;
mod participants;
mod pools;
mod queues;
mod room_key_lookup;
mod room_keys;
mod room_lives;
mod room_records;
mod rooms;
mod secrets;
mod sessions;
mod state;
mod streams;
mod toolkits;
mod trash;
mod uploads;

mod cancel_as_error;
mod counted;
mod message_body;
mod shed;

pub use services::add_services;
