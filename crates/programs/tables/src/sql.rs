//! Serves `DatabaseService`: SQLite databases on which tenants run their own SQL.

mod arrow;
mod execute;
mod guard;
mod import;
mod rows;
#[cfg(test)]
mod tests;

use std::io;

use conclave_proto::time::timestamp;
use conclave_proto::v1::{self, ErrorReason};
use conclave_types::Timestamp;

use crate::{Error, Family, Head, Methods, Result, Store, name_of};

pub fn add_methods(methods: &mut Methods) {
    methods.add(create);
    methods.add(get);
    methods.add(list);
    methods.add(delete);
    methods.add(export);
    methods.add(execute::execute);
    methods.add(rows::read);
    methods.add(import::import);
}

fn create(store: &mut Store, request: v1::CreateDatabaseRequest) -> Result<v1::CreateDatabaseResponse> {
    let key = key_of(&request.name)?;
    if request.replace && store.head(&key).is_some() {
        store.delete(&key)?;
    }
    if request.spool.is_empty() {
        store.create(&key)?;
    } else {
        restore(store, &key, &request.spool).map_err(|error| match error.0.reason {
            ErrorReason::SqlInvalid => Error::invalid("spool", format!("is not an intact SQLite file: {error}")),
            _ => error,
        })?;
    }
    Ok(v1::CreateDatabaseResponse { database: store.head(&key).map(|head| describe(&request.name, head)) })
}

fn restore(store: &mut Store, key: &str, spool: &str) -> Result<()> {
    let mut file = store.take_spool(spool)?.into_file()?;
    // SQLite takes a file of one byte for an empty database.
    if file.metadata()?.len() <= 1 {
        return Err(Error::sql("it is empty"));
    }
    let database = store.create_from(key, &mut file)?;
    store.restart_clock()?;
    let connection = database.lock();
    let verdict: String = connection.query_row("PRAGMA integrity_check(1)", [], |row| row.get(0))?;
    if verdict != "ok" {
        return Err(Error::sql(verdict));
    }
    let has_orphans = connection.prepare("PRAGMA foreign_key_check")?.exists([])?;
    if has_orphans { Err(Error::sql("a foreign key refers to a missing row")) } else { Ok(()) }
}

fn get(store: &mut Store, request: v1::GetDatabaseRequest) -> Result<v1::GetDatabaseResponse> {
    let key = key_of(&request.name)?;
    let head = store.head(&key).ok_or_else(|| Error::not_found(format!("{key:?}")))?;
    Ok(v1::GetDatabaseResponse { database: Some(describe(&request.name, head)) })
}

fn list(store: &mut Store, request: v1::ListDatabasesRequest) -> Result<v1::ListDatabasesResponse> {
    let (heads, next_page_token) = store.page(Family::Sql, &request.prefix, request.page_size, &request.page_token)?;
    let databases = heads.into_iter().map(|head| describe(&request.parent, head)).collect();
    Ok(v1::ListDatabasesResponse { databases, next_page_token })
}

fn delete(store: &mut Store, request: v1::DeleteDatabaseRequest) -> Result<v1::DeleteDatabaseResponse> {
    store.delete(&key_of(&request.name)?)?;
    Ok(v1::DeleteDatabaseResponse {})
}

fn export(store: &mut Store, request: v1::ExportDatabaseRequest) -> Result<v1::ExportDatabaseResponse> {
    let mut file = store.open(&key_of(&request.name)?)?.file()?;
    let mut spool = store.new_spool()?;
    io::copy(&mut file, &mut spool)?;
    Ok(v1::ExportDatabaseResponse { spool: store.keep_spool(spool)? })
}

fn key_of(resource: &str) -> Result<String> {
    Ok(format!("{}/{}", Family::Sql.collection(), name_of(Family::Sql, resource)?))
}

/// `resource` is any name in the database's room.
fn describe(resource: &str, head: &Head) -> v1::Database {
    v1::Database {
        name: format!("rooms/{}/{}", resource.split('/').nth(1).unwrap_or_default(), head.key),
        size_bytes: head.size_bytes,
        create_time: Some(timestamp(Timestamp(head.create_time_ms))),
    }
}
