//! Shared code of the process-level suites: clusters of real processes, recorded editing traces, and clients that
//! replay them.

pub mod alone;
pub mod browser;
pub mod claims;
pub mod cluster;
pub mod editor;
pub mod evidence;
pub mod faults;
pub mod ledger;
pub mod member;
pub mod node;
pub mod process;
pub mod progress;
pub mod raw;
pub mod receipts;
pub mod site;
pub mod status;
pub mod tampering;
pub mod torture;
pub mod trace;
pub mod typist;
pub mod violation;
