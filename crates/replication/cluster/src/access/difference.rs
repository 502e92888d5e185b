//! Describes the credentials of all projects by how they differ from an earlier state, for disk and network.

use std::sync::Arc;

use conclave_proto::internal::v1::AccessChange;

use super::{Access, ProjectAccess, Revocation};
use crate::table::TableError;
use crate::table::wire::project;

impl Access {
    /// Returns one change for each project that differs from `earlier`.
    pub(crate) fn changes_since(&self, earlier: &Access) -> Vec<AccessChange> {
        let changed = self.projects.iter().filter(|(id, access)| earlier.projects.get(*id) != Some(*access));
        let removed = earlier.projects.iter().filter(|(id, _)| !self.projects.contains_key(*id));
        let change = |(id, _)| {
            let (now, before) = (self.of(id), earlier.of(id));
            AccessChange {
                project: id.to_string(),
                settings: (!now.has_settings_of(before)).then(|| now.settings_to_wire(id)),
                revocations: now.revocations.changes_since(&before.revocations),
            }
        };
        changed.chain(removed).map(change).collect()
    }

    pub(crate) fn with_changes(
        mut self,
        changes: impl IntoIterator<Item = Result<AccessChange, TableError>>,
    ) -> Result<Access, TableError> {
        let mut has_new_settings = false;
        for change in changes {
            let change = change?;
            let access = Arc::make_mut(self.projects.entry(project(&change.project)?).or_default());
            if let Some(settings) = change.settings {
                let revocations = std::mem::take(&mut access.revocations);
                *access = ProjectAccess { revocations, ..ProjectAccess::from_wire(settings)? };
                has_new_settings = true;
            }
            for record in change.revocations {
                let (revocation, time) = Revocation::from_wire(record)?;
                access.revocations.set(revocation, time);
            }
        }
        self.projects.retain(|_, access| !access.is_empty());
        Ok(if has_new_settings { Access::new(self.projects) } else { self })
    }
}
