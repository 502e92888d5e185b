//! The containers of rooms, and the images of projects. This crate is a client of `conclave.v1` and of a back end, and
//! must not know hosts, services or any one engine.
//!
//! The engine is the only record of a container: its [`name`] and labels tie it to a room and a room run. Every gateway
//! and worker talks to the engine itself, and a [`lease`] keeps two of them from changing one container at once.
//!
//! Start with [`Containers`], then read [`mod@service`], [`run`] and [`cleanup`].

mod engine;
mod error;
mod name;
mod options;

mod service;

mod lease;
mod project_storage;
mod run;
mod spec;
mod tokens;

mod cleanup;
mod firewall;
mod folders;
mod logs;

mod attach;
mod attach_service;

mod images;
mod tags;

pub use attach_service::{ATTACH_METHOD, PATHS, service};
pub use cleanup::add_jobs;
pub use conclave_backends::{AllowedImages, Capabilities, FILTERED, Limits, PacketFilter, Source, toolbox};
pub use engine::{ClusterId, Containers};
pub use firewall::{FIREWALL_REMEDY, REACHED, UNREACHED, probe_gateway};
pub use folders::{OpenSync, REUSED, SyncPass, SyncedFolder, helper};
pub use options::{BackendOptions, Options};
pub use project_storage::is_shared_with;
pub use service::add_methods;
pub use tokens::{meshagent_room_name, sign_token};

type Result<T, E = conclave_client::ClientError> = std::result::Result<T, E>;
