//! Shared code of the test suites that run real processes. It starts clusters, loads recorded editing traces, and
//! replays the traces through clients.

pub mod browser;
pub mod checkout;
pub mod claims;
pub mod cluster;
pub mod console;
pub mod editor;
pub mod evidence;
pub mod examples;
pub mod faults;
pub mod fixture;
pub mod ledger;
pub mod many_clients;
pub mod member;
pub mod mesh;
pub mod neighbours;
pub mod node;
pub mod object_store;
pub mod process;
pub mod progress;
pub mod raw;
pub mod receipts;
pub mod receiver;
pub mod scale;
pub mod shared_document;
pub mod site;
pub mod status;
pub mod table_server;
pub mod tampering;
pub mod tls;
pub mod torture;
pub mod trace;
pub mod typist;
pub mod violation;
pub mod web;
pub mod worker;
