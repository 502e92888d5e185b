//! Routes: domains that lead to a service's port, a queue or the files of a room. This crate is only a client of
//! `conclave.v1`.
//!
//! The [`mod@service`] checks a route's [domain](domains) and [`rules`], and keeps it in the [`directory`]. The gateway
//! hands all requests for such domains to [`serve`].

mod cors;
mod domains;
mod rules;

mod cleanup;
mod directory;
mod service;

mod serve;

pub use cleanup::{add_jobs, delete_project, keeper};
pub use directory::restore;
pub use domains::Domains;
pub use serve::{LOGIN_PATHS, Options, login_service, service};
pub use service::add_methods;
