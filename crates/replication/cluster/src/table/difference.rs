//! Describes a cluster table by how it differs from the one that a watcher already has.

use conclave_proto::internal::v1::TableChange;

use super::{ClusterTable, TableError, TableRevision};
use crate::access::Access;

impl ClusterTable {
    pub(crate) fn change_since(&self, earlier: &ClusterTable) -> TableChange {
        let rest = self.without_access();
        let is_changed = rest != ClusterTable { revision: self.revision, ..earlier.without_access() };
        TableChange {
            revision: self.revision.0,
            rest: is_changed.then(|| rest.to_wire()),
            access: self.access.changes_since(&earlier.access),
        }
    }

    pub(crate) fn with_change(&self, change: TableChange) -> Result<ClusterTable, TableError> {
        let rest = change.rest.map_or_else(|| Ok(self.without_access()), ClusterTable::from_wire)?;
        let access = self.access.clone().with_changes(change.access.into_iter().map(Ok))?;
        Ok(ClusterTable { revision: TableRevision(change.revision), access, ..rest })
    }

    pub(super) fn without_access(&self) -> ClusterTable {
        ClusterTable { access: Access::default(), ..self.clone() }
    }
}
