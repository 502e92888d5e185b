//! The edge that serves version 5 of the HTTP API of parc sync. It must not know hosts, shards or the gateway's
//! internals.
//!
//! A request becomes a *job*: a function without I/O that reads and writes a [`draft`] of its room.
//!
//! - [`api`] routes requests and builds their jobs. Start reading there.
//! - [`visit`] runs a job on a [`snapshot`] from the gateway's [`live`] copy of the room, and commits its writes.
//! - [`actions`] holds the jobs of invocations.
//! - [`reader`] shows a draft as one caller may see it, to replies and to each [`expression`].
//! - [`records`] and [`logs`] define what is stored.
//!
//! `docs/design/parc.md` gives the reasons.

mod actions;
mod api;
mod draft;
mod error;
mod expression;
mod identity;
mod json;
mod limits;
mod live;
mod logs;
mod meter;
mod presence;
mod rate;
mod reader;
mod records;
mod snapshot;
#[cfg(test)]
mod testing;
mod time;
mod timer;
mod visit;

use std::convert::Infallible;
use std::sync::Arc;

use conclave_edge::{Edge, HttpService, Mirrors};
use tokio::sync::Semaphore;

/// The paths under which the gateway mounts [`service`].
pub const PATHS: [&str; 1] = ["/parc"];

/// The operator's settings. All came with version 0.3.0.
#[derive(Debug, Clone)]
pub struct Options {
    /// The project of requests without a token. Default `default`.
    pub project: String,
    /// True to let clients create and join rooms without a token. Default false.
    pub anyone_creates: bool,
    /// True to let clients join rooms, and read their public parts, without a token. Default false.
    pub anyone_reads: bool,
    /// Number of rooms that one gateway creates per minute for clients without a token. Default 60.
    pub rooms_per_minute: u32,
}

impl Default for Options {
    fn default() -> Self {
        Options { project: "default".into(), anyone_creates: false, anyone_reads: false, rooms_per_minute: 60 }
    }
}

/// Returns the edge's HTTP service.
pub fn service(edge: Edge, options: Options) -> HttpService {
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let shared = Arc::new(Shared {
        edge,
        mirrors: Mirrors::default(),
        creations: rate::Rate::per_minute(options.rooms_per_minute),
        long_jobs: Arc::new(Semaphore::new((cores / 2).max(2))),
        fetching_jobs: Semaphore::new(limits::MAX_FETCHING_JOBS),
        options,
    });
    HttpService::new(tower::service_fn(move |request| {
        let shared = shared.clone();
        async move { Ok::<_, Infallible>(api::answer(shared, request).await) }
    }))
}

/// The state that all requests share.
struct Shared {
    edge: Edge,
    options: Options,
    mirrors: Mirrors<live::Records>,
    creations: rate::Rate,
    /// One permit for each job that runs on a blocking thread.
    long_jobs: Arc<Semaphore>,
    /// One permit for each job that holds records which did not fit into the mirror.
    fetching_jobs: Semaphore,
}
