//! Keeps deleted projects in the cluster table until they come back or are erased.
//!
//! ```text
//! project ─► Deleting ─► Kept ─► Purging ─► gone
//!               └──────────┴───► Restoring ─► project
//! ```
//!
//! A deletion has a random id in the form of a project's id. The project's entry moves to that id, and workers move its
//! rooms there, so its name becomes free. No credential reaches such an id, because it is not among the table's projects.
//! While the rooms move in either direction, the name stays in the table and is marked `deleting`.

use conclave_proto::internal::v1::change_deletion::Step;
use conclave_proto::internal::v1::{ChangeDeletion, DeletionRecord};
use conclave_proto::v1::ApiKeyFormat;
use conclave_proto::v1::deleted_project::State;
use conclave_types::limits::MAX_PROJECTS;
use conclave_types::{ProjectId, Timestamp};

use super::{Access, AccessRefusal, ProjectAccess};
use crate::apply::MetaRefusal;
use crate::table::{ClusterTable, TableError, wire};

/// A project in the trash.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Deletion {
    /// The name that the project had.
    pub project: ProjectId,
    pub state: State,
    pub deleted: Timestamp,
    pub expires: Timestamp,
    pub deleter: String,
    /// True if the project is coming back with its credentials.
    with_keys: bool,
}

impl Deletion {
    /// True if the project can come back at `now`, or is doing so.
    pub fn may_return(&self, now: Timestamp) -> bool {
        self.state == State::Restoring || (self.state != State::Purging && now < self.expires)
    }

    /// True if the project was purged or had no period, as opposed to having waited for its end.
    pub fn is_final(&self) -> bool {
        self.expires <= self.deleted
    }

    pub(super) fn to_wire(&self) -> DeletionRecord {
        DeletionRecord {
            project: self.project.to_string(),
            state: self.state.into(),
            deleted_ms: self.deleted.0,
            expires_ms: self.expires.0,
            deleter: self.deleter.clone(),
            with_keys: self.with_keys,
        }
    }

    pub(super) fn from_wire(record: DeletionRecord) -> Result<Deletion, TableError> {
        Ok(Deletion {
            project: wire::project(&record.project)?,
            state: record.state(),
            deleted: Timestamp(record.deleted_ms),
            expires: Timestamp(record.expires_ms),
            deleter: record.deleter,
            with_keys: record.with_keys,
        })
    }
}

impl Access {
    /// Returns the projects in the trash with the ids of their deletions.
    pub fn deletions(&self) -> impl Iterator<Item = (&ProjectId, &Deletion)> {
        self.projects.iter().filter_map(|(id, access)| Some((id, access.deletion.as_ref()?)))
    }

    /// Returns the deletion that holds this name, because its rooms are moving to the trash or back.
    pub fn moving(&self, project: &ProjectId) -> Option<(&ProjectId, &Deletion)> {
        self.deletions()
            .find(|(_, found)| found.project == *project && matches!(found.state, State::Deleting | State::Restoring))
    }

    pub fn is_restoring(&self, project: &ProjectId) -> bool {
        self.moving(project).is_some_and(|(_, deletion)| deletion.state == State::Restoring)
    }

    fn set_deletion(&mut self, id: &ProjectId, deletion: Deletion) {
        self.set(id, ProjectAccess { deletion: Some(deletion), ..self.of(id).clone() });
    }
}

pub(super) fn apply(
    table: &mut ClusterTable,
    project: &ProjectId,
    now: Timestamp,
    change: &ChangeDeletion,
) -> Result<(), MetaRefusal> {
    let step = change.step.as_ref().ok_or_else(|| TableError::new("step", "is missing or unknown"))?;
    let is_meant = |id: &ProjectId| change.id == id.as_str() || change.id.is_empty();
    let meant = table.access.deletions().filter(|(id, deletion)| deletion.project == *project && is_meant(id));
    let mut meant: Vec<_> = meant.map(|(id, deletion)| (id.clone(), deletion.clone())).collect();
    let unknown = || AccessRefusal::NotInTrash(project.clone());
    match step {
        // An earlier attempt of the same command has taken effect.
        Step::Delete(_) if !meant.is_empty() => {}
        Step::Delete(deleter) => delete(table, project, &wire::project(&change.id)?, now, deleter)?,
        Step::Restore(with_keys) => {
            let (id, deletion) = meant.pop().filter(|(_, deletion)| deletion.may_return(now)).ok_or_else(unknown)?;
            restore(table, &id, Deletion { with_keys: *with_keys, ..deletion }, now)?;
        }
        Step::Purge(_) if meant.is_empty() => return Err(unknown().into()),
        Step::Purge(_) => meant.into_iter().try_for_each(|(id, deletion)| purge(&mut table.access, &id, deletion))?,
        Step::Finish(state) => {
            if let Some((id, deletion)) = meant.pop().filter(|(_, deletion)| i32::from(deletion.state) == *state) {
                finish(table, &id, deletion);
            }
        }
    }
    Ok(())
}

fn delete(
    table: &mut ClusterTable,
    project: &ProjectId,
    id: &ProjectId,
    now: Timestamp,
    deleter: &str,
) -> Result<(), AccessRefusal> {
    let mut access = table.access.of(project).clone();
    if table.access.is_restoring(project) {
        return Err(AccessRefusal::Restoring(project.clone()));
    }
    if !table.projects.contains(project) {
        return Err(AccessRefusal::UnknownProject(project.clone()));
    }
    if access.locked {
        return Err(AccessRefusal::Locked(project.clone()));
    }
    if access.deleting {
        return Ok(());
    }
    // The secret of a built-in key is stored, and must belong to a project of the table.
    table.token_keys.retain(|_, key| key.project != *project);
    access.keys.retain(|_, key| key.format() != ApiKeyFormat::BuiltIn);
    access.deletion = Some(Deletion {
        project: project.clone(),
        state: State::Deleting,
        deleted: now,
        expires: now.plus_ms(access.trash.period_ms()),
        deleter: deleter.into(),
        with_keys: false,
    });
    table.access.set(project, ProjectAccess { deleting: true, ..ProjectAccess::default() });
    table.access.set(id, access);
    Ok(())
}

/// Takes the name, and the issuers of the identity providers, so that nothing can stop the return afterwards.
fn restore(table: &mut ClusterTable, id: &ProjectId, deletion: Deletion, now: Timestamp) -> Result<(), AccessRefusal> {
    let project = &deletion.project.clone();
    let mut access = table.access.of(id).clone();
    match deletion.state {
        State::Restoring if access.deletion.as_ref() == Some(&deletion) => return Ok(()),
        State::Restoring => return Err(AccessRefusal::Restoring(project.clone())),
        State::Deleting => {}
        _ if table.projects.contains(project) => return Err(AccessRefusal::NameTaken(project.clone())),
        _ if table.projects.len() >= MAX_PROJECTS => {
            return Err(AccessRefusal::Full { what: "projects", limit: MAX_PROJECTS });
        }
        _ => {}
    }
    if !deletion.with_keys {
        access = ProjectAccess { keys: [].into(), providers: [].into(), ..access };
    }
    if access.providers.values().any(|provider| table.access.provider(&provider.issuer, &provider.audience).is_some()) {
        return Err(AccessRefusal::ProviderTakenSinceDeletion);
    }
    // A restore from a backup can have given a key to another life of the project.
    access.keys.retain(|kid, _| table.access.key(kid).is_none());
    table.projects.insert(project.clone());
    // The new time of creation ends the tokens that an operator has signed, also for a project that had the name since.
    table.access.set(project, ProjectAccess { deletion: None, deleting: true, created: now, ..access });
    let deletion = Some(Deletion { state: State::Restoring, ..deletion });
    table.access.set(id, ProjectAccess { deletion, ..ProjectAccess::default() });
    Ok(())
}

fn purge(access: &mut Access, id: &ProjectId, deletion: Deletion) -> Result<(), AccessRefusal> {
    let state = match deletion.state {
        State::Restoring => return Err(AccessRefusal::Restoring(deletion.project)),
        State::Deleting => State::Deleting,
        _ => State::Purging,
    };
    let deletion = Some(Deletion { state, expires: deletion.deleted, ..deletion });
    access.set(id, ProjectAccess { deletion, ..ProjectAccess::default() });
    Ok(())
}

fn finish(table: &mut ClusterTable, id: &ProjectId, deletion: Deletion) {
    let project = &deletion.project.clone();
    match deletion.state {
        State::Deleting => {
            table.projects.remove(project);
            table.access.set(project, ProjectAccess::default());
            let state = if deletion.is_final() { State::Purging } else { State::Kept };
            table.access.set_deletion(id, Deletion { state, ..deletion });
        }
        State::Restoring => {
            table.access.set(project, ProjectAccess { deleting: false, ..table.access.of(project).clone() });
            table.access.set(id, ProjectAccess::default());
        }
        State::Purging => table.access.set(id, ProjectAccess::default()),
        State::Kept | State::Unspecified => {
            table.access.set_deletion(id, Deletion { state: State::Purging, ..deletion })
        }
    }
}
