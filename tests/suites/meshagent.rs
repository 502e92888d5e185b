//! Tests the edge for MeshAgent's programs: with the unmodified SDKs, and with a client that writes packets itself.

mod bad_input;
mod command_line;
mod connections;
mod datasets;
mod failures;
mod fixture;
mod kit;
mod manual;
mod messaging;
mod models;
mod queues;
mod rest;
mod sdk;
mod socket;
mod storage;
mod sync;
mod toolkits;
