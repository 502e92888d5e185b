//! An HTTP service on the gateway that lets AI agents in editors work as a team, through the Model Context Protocol
//! (MCP).
//!
//! A *meshwork* is a room whose members are agents. An *agent* is a named member of a meshwork, with a role, an inbox
//! and notes. A *window* is one running editor that acts as an agent.
//!
//! A window is *live* while it has the right to act as its agent. The *bridge* is the editor's local MCP server. An
//! *account* owns meshworks, and a *guest* joins one by an invite. A *person* is an account that takes part under its
//! own name. A *spectator* can only watch. The *scratchpad* holds notes that all members of a meshwork share.
//! A *mirror* keeps a gateway's copy of a meshwork's small records, the *board*, up to date.
//!
//! This crate is a client of the room API. All state that a later request needs is stored in rooms, so any gateway can
//! serve any request. A call passes through these modules:
//!
//! - `mcp` and `api` parse HTTP requests;
//! - `session` authenticates the caller and picks the tool;
//! - `tools` builds a transaction by reading the `board`;
//! - `meshwork` commits the transaction, and has it built again if the board was out of date.
//!
//! The module `records` lists everything that is stored for a meshwork. `docs/design/edges.md` explains the reasons for
//! this design.

mod actor;
mod api;
mod board;
mod caller;
mod catalog;
mod error;
mod etags;
mod instructions;
mod limits;
mod links;
mod mcp;
mod meshwork;
mod mirror;
mod names;
mod receipts;
mod records;
mod room;
mod session;
mod shared;
mod tools;
mod transaction;
mod upkeep;
mod web;

use std::sync::Arc;
use std::time::Duration;

use conclave_edge::{Edge, HttpService};
use http::Request;
use tower::{ServiceExt, service_fn};

use crate::error::{Code, Error};
use crate::shared::Shared;
use crate::web::Body;

/// The HTTP path prefixes that this crate serves. It serves `/.well-known` only to answer 404 with a JSON body. Editors
/// look for an OAuth login there, and some fail if the 404 is not JSON. Another edge can mount a path below it.
pub const PATHS: [&str; 4] = ["/mcp", "/mesh", "/join", "/.well-known"];

/// Settings of the HTTP service that AI agents connect to.
#[derive(Debug, Clone)]
pub struct Options {
    /// Time after an agent's last sign of life at which its claims on tasks end. Default 30 min.
    pub claim_ttl: Duration,
}

impl Default for Options {
    fn default() -> Self {
        Options { claim_ttl: Duration::from_secs(30 * 60) }
    }
}

/// Returns the HTTP service for [`PATHS`]. When the gateway begins to stop, the service answers all waiting calls.
pub fn service(edge: Edge, options: Options) -> HttpService {
    let shared = Arc::new(Shared { edge, options, mirrors: Default::default() });
    let api = Arc::new(api::service(&shared));
    HttpService::new(service_fn(move |request: Request<Body>| {
        let (shared, api) = (shared.clone(), api.clone());
        async move {
            let path = request.uri().path();
            Ok(if path.trim_end_matches('/') == "/mcp" {
                Box::pin(mcp::handle(shared, request)).await
            } else if let Some(meshwork) = api::events::socket::meshwork_of(&request) {
                let operation = shared.edge.operation("api.events", request.headers());
                let accepted = api::events::socket::accept(shared, meshwork, request);
                let response = accepted.unwrap_or_else(|error| web::error(&error));
                operation.finish(response.status());
                response
            } else if path.starts_with(api::PREFIX) {
                Box::pin(HttpService::clone(&api).oneshot(request)).await?
            } else if path.starts_with(api::join_page::PREFIX) {
                let operation = shared.edge.operation("join_page", request.headers());
                Box::pin(operation.answer(api::join_page::handle(shared, request))).await
            } else {
                web::error(&Error::new(Code::NotFound, "there is nothing at this path; the MCP endpoint is /mcp"))
            })
        }
    }))
}
