//! Tests the edge for MeshAgent's programs: with the unmodified SDKs, and with a client that writes packets itself.

mod bad_input;
mod connections;
mod failures;
mod fixture;
mod kit;
mod messaging;
mod queues;
mod sdk;
mod socket;
mod sync;
mod toolkits;
