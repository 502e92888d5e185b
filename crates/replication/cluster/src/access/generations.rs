//! Revokes the credentials that derive from replaced cluster tokens.

use std::sync::Arc;

use conclave_types::Timestamp;

use super::Access;
use crate::table::{ClusterTable, TableError};

/// Revokes every key of a generation below `first_valid`. Built-in keys belong to generation 0.
pub(crate) fn revoke(table: &mut ClusterTable, first_valid: u32, now: Timestamp) -> Result<(), TableError> {
    if first_valid > table.token_history.generation() {
        return Err(TableError::new("first_valid_generation", "is later than the token in force"));
    }
    if first_valid <= table.token_history.first_valid_generation {
        return Ok(());
    }
    table.token_history.first_valid_generation = first_valid;
    table.token_keys.clear();
    let mut projects = std::mem::take(&mut table.access.projects);
    let keys = projects.values_mut().flat_map(|access| Arc::make_mut(access).keys.values_mut());
    for key in keys.filter(|key| key.token_generation < first_valid) {
        key.ends_ms = Some(key.ends_ms.unwrap_or(u64::MAX).min(now.0));
        key.revoked = true;
    }
    table.access = Access::new(projects);
    Ok(())
}
