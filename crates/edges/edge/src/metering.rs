//! Applies quotas, usage and audit to the requests of other protocols.
//!
//! The gateway counts the calls that an edge makes with a client's credential. An edge that uses [`Edge::actor`]
//! instead must pass each of its clients' requests to an [`Account`].

use std::sync::Arc;

use conclave_auth::meter::{Account, Origin, User};
use conclave_budget::Footprint;

use crate::{Caller, Edge};

impl Edge {
    /// Opens an account for a client that has no credential of the cluster. `room` and `participant` may be empty.
    /// The memory of the current request then counts for the room.
    pub fn account(&self, project: &str, room: &str, participant: &str) -> Arc<dyn Account> {
        Footprint::current().assign(project, room);
        let user = User { project, room, participant, credential: String::new(), origin: Origin::Client, claims: None };
        self.0.environment.meter.open(user)
    }

    /// Opens an account for a verified caller. `room` may be empty.
    pub fn account_of(&self, caller: &Caller, room: &str) -> Arc<dyn Account> {
        let Caller { project, name, source, .. } = caller;
        let room = if caller.covers(room) { room } else { "" };
        let credential = source.splitn(3, '/').nth(2).unwrap_or("operator").to_owned();
        let user = User { project, room, participant: name, credential, origin: Origin::Client, claims: None };
        caller.actor.peer().enter(|| self.0.environment.meter.open(user))
    }
}
