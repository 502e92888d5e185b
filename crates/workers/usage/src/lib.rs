//! Quotas, usage and audit of projects. This crate is a client of the API, and must not know hosts or the gateway's
//! internals. Start reading at [`account`], which sees every call. `docs/design/usage.md` has the design.

mod account;
mod key_uses;
mod ledger;
mod methods;
mod project;
mod quotas;

mod limiter;
mod peers;
mod room_count;
mod shrinking;
mod sizes;
mod space;

mod audit;
mod days;

mod checks;
mod metrics;
mod service;

pub use checks::{check_containers, check_import, check_new_room};
pub use ledger::Ledger;
pub use service::add_methods;
