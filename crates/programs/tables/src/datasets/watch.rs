//! Finds the difference between a version and the newest one. The gateway does the waiting.

use std::collections::HashSet;

use conclave_proto::v1::{TableData, WatchTableRequest, WatchTableResponse};

use super::data;
use super::scan::Scan;
use super::table::{Table, Version};
use super::versions::removed_since;
use crate::{Error, Result, Store};

/// The identity of a row across updates.
const ORIGIN: &str = "ifnull(origin, id)";

pub fn watch(store: &mut Store, request: WatchTableRequest) -> Result<WatchTableResponse> {
    let table = Table::named(store, &request.name, &request.branch)?;
    if !request.uid.is_empty() && request.uid != table.uid() {
        return Err(Error::not_found("the watched table was deleted and created again, so the old one"));
    }
    let earlier = match request.after_version {
        0 => Table { version: Version::default(), ..table.clone() },
        version => table.at(version)?,
    };
    let known = earlier.version.last_row;
    let after = if earlier.version.schema_id == table.version.schema_id { known } else { 0 };
    let present = |expression: &str| {
        table.integers(
            &format!("SELECT {expression} FROM narrow NOT INDEXED WHERE id > ?1 AND removed IS NULL ORDER BY id"),
            [after],
        )
    };
    let origins = removed_since(&earlier, ORIGIN)?;
    let mut gone: HashSet<i64> = origins.iter().copied().collect();
    let (mut updated, mut inserted) = (Vec::new(), Vec::new());
    for (id, origin) in present("id")?.into_iter().zip(present(ORIGIN)?) {
        if id <= known || gone.remove(&origin) { updated.push(id) } else { inserted.push(id) }
    }
    let removed = removed_since(&earlier, "id")?.into_iter().zip(origins);
    let deleted = removed.filter(|(_, origin)| gone.contains(origin)).map(|(id, _)| id).collect();
    Ok(WatchTableResponse {
        version: table.version.number as u64,
        uid: table.uid(),
        deleted: rows(store, &earlier, deleted, &request.format)?,
        updated: rows(store, &table, updated, &request.format)?,
        inserted: rows(store, &table, inserted, &request.format)?,
    })
}

fn rows(store: &mut Store, table: &Table, ids: Vec<i64>, format: &str) -> Result<Option<TableData>> {
    if ids.is_empty() {
        return Ok(None);
    }
    let mut batches = Scan::of_ids(table, &table.columns, ids).map(|rows| rows.map(|rows| rows.batch));
    data::write(store, format, table.schema(), &mut batches).map(Some)
}
