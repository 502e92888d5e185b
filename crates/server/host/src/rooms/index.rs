//! Keeps the names of a shard's rooms in order, so that a listing by prefix reads no other room.
//!
//! The index is only in the leader's memory. A project's first listing by prefix or order builds its part from the
//! stored directory, and the state machine keeps it current. Invariant: a built part has the name of every room whose
//! creation is written. It may also have names that are free again.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

use conclave_room::read::room_names;
use conclave_types::{ProjectId, RoomName};
use parking_lot::Mutex;
use tokio::sync::OnceCell;

use crate::faults::Fault;
use crate::shard::{Shard, broken};

#[derive(Default)]
pub struct NameIndex(Mutex<BTreeMap<ProjectId, Arc<ProjectNames>>>);

#[derive(Default)]
pub struct ProjectNames {
    names: Mutex<BTreeSet<Box<str>>>,
    built: OnceCell<()>,
}

/// A name that a room has taken or given up.
pub struct NameChange {
    pub project: ProjectId,
    pub name: RoomName,
    pub is_taken: bool,
}

impl NameIndex {
    /// Takes a change after it is written, so that a build either reads the change or gets it here.
    pub fn note(&self, change: &NameChange) {
        let Some(project) = self.0.lock().get(&change.project).cloned() else { return };
        if change.is_taken {
            project.insert(&change.name);
        } else {
            project.names.lock().remove(change.name.as_str());
        }
    }

    /// Returns the names of a project, and first reads them if no listing has done so in this term.
    pub async fn of(&self, shard: &Shard, project: &ProjectId) -> Result<Arc<ProjectNames>, Fault> {
        let part = self.0.lock().entry(project.clone()).or_default().clone();
        let build = async || {
            for slot in shard.slots_of(project).await? {
                let names = room_names(&shard.tables(), shard.id(), slot, project).map_err(broken)?;
                names.iter().for_each(|name| part.insert(name));
                tokio::task::coop::consume_budget().await;
            }
            Ok::<_, Fault>(())
        };
        part.built.get_or_try_init(build).await?;
        Ok(part)
    }
}

impl ProjectNames {
    /// Returns the first `limit` names that have the prefix and sort after `after`.
    pub fn first(&self, prefix: &str, after: &str, limit: usize) -> Vec<RoomName> {
        let from = if after < prefix { Bound::Included(prefix) } else { Bound::Excluded(after) };
        let names = self.names.lock();
        let matching = names.range::<str, _>((from, Bound::Unbounded)).take_while(|name| name.starts_with(prefix));
        matching.filter_map(|name| name.parse().ok()).take(limit).collect()
    }

    fn insert(&self, name: &RoomName) {
        if !name.is_system() {
            self.names.lock().insert(name.as_str().into());
        }
    }
}
