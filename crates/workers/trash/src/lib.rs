//! Serves `TrashService` from the entries that hosts store, and keeps each project's trash within its bound. This crate
//! is only a client of `conclave.v1`, and must not know hosts, table servers or how quotas are measured.
//!
//! [`records`] merges what several shards hold, [`filter`] and [`rights`] choose among it, and [`selection`] joins the
//! three. Gateways serve [`list`], [`restore`] and [`purge`]. Workers run the jobs of [`bound`].

mod filter;
mod records;
mod rights;
mod selection;

mod list;
mod purge;
mod restore;

mod bound;

use std::sync::Arc;

use conclave_edge::{ServiceContext, Services, refusal};
use conclave_proto::status::ApiError;
use conclave_proto::v1::TrashRecord;
use conclave_records::Result;
use futures::future::BoxFuture;

pub use bound::add_jobs;

/// The service's name, which lets a credential for some rooms name all rooms.
const SERVICE: &str = "trash";

/// The work that other crates do for a restore.
pub trait Helpers: Send + Sync + 'static {
    /// Brings back a database, table or memory, at `new_path` unless that is empty.
    fn restore_named(&self, ctx: ServiceContext, record: TrashRecord, new_path: String) -> BoxFuture<'_, Result<()>>;

    /// Returns the bytes that the quotas still allow in a room, and the error beyond them. `None` without such a quota.
    fn space_left<'a>(&'a self, project: &'a str, room: &'a str) -> BoxFuture<'a, Result<Option<(u64, ApiError)>>>;
}

pub fn add_methods(services: &mut Services, helpers: Arc<dyn Helpers>) {
    services.add(SERVICE, list::list);
    let for_rooms = helpers.clone();
    services.add_guarded(
        SERVICE,
        |ctx, _| rights::require_for_rooms(&ctx.claims).map_err(refusal),
        move |ctx, request| restore::room(ctx, request, for_rooms.clone()),
    );
    services.add(SERVICE, move |ctx, request| restore::content(ctx, request, helpers.clone()));
    services.add_guarded(SERVICE, |ctx, _| rights::require_purge(&ctx.claims).map_err(refusal), purge::purge);
}
