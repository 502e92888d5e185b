//! Lists, restores and removes the versions of a table.

use conclave_proto::time::timestamp;
use conclave_proto::v1::table_index::Kind;
use conclave_proto::v1::{
    ListTableVersionsRequest, ListTableVersionsResponse, OptimizeTableRequest, OptimizeTableResponse,
    RestoreTableRequest, RestoreTableResponse, TableVersion,
};
use conclave_types::Timestamp;

use super::change::{Change, Patch};
use super::table::Table;
use super::{graph, indexes, keys};
use crate::{Error, Result, Store};

/// Time for which a version is kept after the next one was written.
pub const KEEP_MS: u64 = 7 * 24 * 60 * 60 * 1_000;
/// Number of versions that one write removes at most, so that a write after a long pause stays fast.
const MAX_EXPIRED_AT_ONCE: i64 = 100;

pub fn list(store: &mut Store, request: ListTableVersionsRequest) -> Result<ListTableVersionsResponse> {
    let table = Table::named(store, &request.name, &request.branch)?;
    let size = keys::page_size(request.page_size)? as i64;
    let after: i64 =
        if request.page_token.is_empty() { 0 } else { request.page_token.parse().map_err(|_| keys::bad_token())? };
    let sql =
        "SELECT number, time_ms, operation, writer, row_count FROM versions WHERE number > ?1 ORDER BY 1 LIMIT ?2";
    let connection = table.database.lock();
    let mut statement = connection.prepare_cached(sql)?;
    let rows = statement.query_map([after, size], |row| {
        Ok(TableVersion {
            version: row.get::<_, i64>(0)? as u64,
            create_time: Some(timestamp(Timestamp(row.get::<_, i64>(1)? as u64))),
            operation: row.get(2)?,
            writer: row.get(3)?,
            row_count: row.get::<_, i64>(4)? as u64,
        })
    })?;
    let versions = rows.collect::<Result<Vec<_>, _>>()?;
    let last = versions.last().map(|last| last.version).filter(|last| *last < table.version.number as u64);
    Ok(ListTableVersionsResponse { versions, next_page_token: last.map(|last| last.to_string()).unwrap_or_default() })
}

/// Writes only the rows in which the two versions differ.
pub fn restore(store: &mut Store, request: RestoreTableRequest) -> Result<RestoreTableResponse> {
    let table = Table::named(store, &request.name, &request.branch)?;
    if request.version == 0 {
        return Err(Error::invalid("version", "is required; ListTableVersions shows the versions"));
    }
    store.check_etag(&keys::Address::of_resource(&request.name, &request.branch)?.key(), &request.etag)?;
    let earlier = table.at(request.version)?;
    let current = indexes::all(&table)?.into_iter().map(|index| index.description);
    let carried = Vec::from_iter(current.chain(indexes::dropped(&earlier)?));
    earlier.columns.iter().try_for_each(|column| indexes::forget_dropped(&table, column.id))?;
    let mut change = Change::begin(store, &table);
    change.set_schema(earlier.columns.clone(), earlier.metadata.clone())?;
    change.remove_range(earlier.version.last_row + 1, i64::MAX)?;
    for id in removed_since(&earlier, "id")? {
        change.copy(id, &Patch::default(), 0)?;
    }
    let version = change.finish(store, "restore")?;
    let restored = Table::named(store, &request.name, &request.branch)?;
    indexes::carry(store, &restored, carried)?;
    Ok(RestoreTableResponse { version })
}

pub fn optimize(store: &mut Store, request: OptimizeTableRequest) -> Result<OptimizeTableResponse> {
    let table = Table::named(store, &request.name, &request.branch)?;
    let by_time = newest_at(&table, store.now_ms().saturating_sub(request.keep_ms.unwrap_or(KEEP_MS)), i64::MAX)?;
    let by_count = (table.version.number as u64 + 1).saturating_sub(request.keep_versions) as i64;
    let removed_versions = remove_before(&table, by_time.min(by_count))? as u64;
    drop_unused_columns(store, &table)?;
    // This only replaces the text indexes of feature level 3.
    indexes::update(store, &table, &table)?;
    for index in indexes::of_kind(&table, Kind::Vector)? {
        graph::refresh(store, &table, &index)?;
    }
    Ok(OptimizeTableResponse { removed_versions })
}

pub fn remove_expired(table: &Table, now_ms: u64) -> Result<()> {
    remove_before(table, newest_at(table, now_ms.saturating_sub(KEEP_MS), MAX_EXPIRED_AT_ONCE)?).map(drop)
}

/// Returns `expression` for each row of `earlier` that a later version has removed, in the order of the ids.
pub fn removed_since(earlier: &Table, expression: &str) -> Result<Vec<i64>> {
    let sql = format!("SELECT {expression} FROM narrow WHERE removed > ?1 AND +id <= ?2 ORDER BY +id");
    earlier.integers(&sql, [earlier.version.number, earlier.version.last_row])
}

/// Returns the version that was the newest at a time, but looks only `within` versions beyond the oldest.
fn newest_at(table: &Table, time_ms: u64, within: i64) -> Result<i64> {
    let sql = "SELECT number - 1 FROM versions
        WHERE time_ms > ?1 OR number - (SELECT min(number) FROM versions) > ?2 ORDER BY number LIMIT 1";
    Ok(table.integers(sql, [time_ms as i64, within])?.pop().unwrap_or(table.version.number))
}

/// Removes and counts the versions before `oldest`, with the rows that only they contain.
fn remove_before(table: &Table, oldest: i64) -> Result<usize> {
    let count = table.execute("DELETE FROM versions WHERE number < ?1", [oldest])?;
    if count > 0 {
        table.execute("DELETE FROM wide WHERE id IN (SELECT id FROM narrow WHERE removed <= ?1)", [oldest])?;
        table.execute("DELETE FROM narrow WHERE removed <= ?1", [oldest])?;
        table.execute("DELETE FROM schemas WHERE id < (SELECT schema_id FROM versions WHERE number = ?1)", [oldest])?;
    }
    Ok(count)
}

/// Frees the columns that no kept version has, which rewrites all rows.
fn drop_unused_columns(store: &mut Store, table: &Table) -> Result<()> {
    let unused =
        "SELECT id FROM columns WHERE home = ?1 AND id NOT IN (SELECT value FROM schemas, json_each(column_ids))";
    for home in ["narrow", "wide"] {
        for id in table.integers(unused, [home])? {
            table.database.lock().execute_batch(&format!("ALTER TABLE {home} DROP COLUMN c{id}"))?;
            table.execute("DELETE FROM columns WHERE id = ?1", [id])?;
            indexes::forget_dropped(table, id)?;
            store.restart_clock()?;
        }
    }
    Ok(())
}
