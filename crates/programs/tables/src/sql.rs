//! Serves `DatabaseService`: SQLite databases on which tenants run their own SQL.

mod arrow;
mod execute;
mod foreign_keys;
mod guard;
mod import;
mod rows;
#[cfg(test)]
mod tests;

use std::io;
use std::os::unix::fs::FileExt;

use conclave_proto::internal::v1::Discard;
use conclave_proto::time::timestamp;
use conclave_proto::v1::{self, ErrorReason};
use conclave_types::Timestamp;

use crate::{Error, Family, Head, Methods, Result, Store, name_of};

const SQLITE_MAGIC: &[u8; 16] = b"SQLite format 3\0";
/// A script is held in memory.
const MAX_SCRIPT_BYTES: u64 = 128 << 20;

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
        store.discard(&key, discard(&request.name)?)?;
    }
    if request.spool.is_empty() {
        store.create(&key)?;
    } else {
        restore(store, &request).map_err(|error| match error.0.reason {
            ErrorReason::SqlInvalid => {
                Error::invalid("spool", format!("is not an intact SQLite file or SQL script: {error}"))
            }
            _ => error,
        })?;
    }
    Ok(v1::CreateDatabaseResponse { database: store.head(&key).map(|head| describe(&request.name, head)) })
}

fn restore(store: &mut Store, request: &v1::CreateDatabaseRequest) -> Result<()> {
    let key = &key_of(&request.name)?;
    let mut file = store.take_spool(&request.spool)?.into_file()?;
    // SQLite takes a file of one byte for an empty database.
    if file.metadata()?.len() <= 1 {
        return Err(Error::sql("it is empty"));
    }
    let mut start = [0; SQLITE_MAGIC.len()];
    if file.read_exact_at(&mut start, 0).is_err() || start != *SQLITE_MAGIC {
        store.create(key)?;
        return run_script(store, &request.name, file);
    }
    let database = store.create_from(key, &mut file)?;
    store.restart_clock()?;
    let connection = database.lock();
    let verdict: String = connection.query_row("PRAGMA integrity_check(1)", [], |row| row.get(0))?;
    if verdict == "ok" { Ok(()) } else { Err(Error::sql(verdict)) }
}

fn run_script(store: &mut Store, name: &str, mut file: std::fs::File) -> Result<()> {
    if file.metadata()?.len() > MAX_SCRIPT_BYTES {
        return Err(Error::limit(
            "spool",
            "an SQL script may have 128 MiB; run it with sqlite3, and give that database",
        ));
    }
    let mut bytes = Vec::new();
    io::copy(&mut file, &mut bytes)?;
    let sql = conclave_types::text::decode(&bytes).map_err(|error| Error::sql(format!("it {error}")))?;
    drop(bytes);
    // As in SQLite itself, a dump may have children before their parents.
    let statements =
        ["PRAGMA foreign_keys = OFF".into(), sql].map(|sql| v1::SqlStatement { sql, ..Default::default() }).into();
    execute::execute(store, v1::ExecuteSqlRequest { name: name.into(), statements, ..Default::default() }).map(drop)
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
    store.check_etag(&key_of(&request.name)?, &request.etag)?;
    store.discard(&key_of(&request.name)?, Discard { purge: request.purge, ..discard(&request.name)? })?;
    Ok(v1::DeleteDatabaseResponse::default())
}

fn export(store: &mut Store, request: v1::ExportDatabaseRequest) -> Result<v1::ExportDatabaseResponse> {
    let mut file = store.open(&key_of(&request.name)?)?.file()?;
    let mut spool = store.new_spool()?;
    io::copy(&mut file, &mut spool)?;
    Ok(v1::ExportDatabaseResponse { spool: store.keep_spool(spool)? })
}

fn discard(resource: &str) -> Result<Discard> {
    let path = name_of(Family::Sql, resource)?.into();
    Ok(Discard { kind: v1::TrashKind::Database.into(), path, ..Default::default() })
}

fn key_of(resource: &str) -> Result<String> {
    Ok(format!("{}/{}", Family::Sql.collection(), name_of(Family::Sql, resource)?))
}

/// `resource` is any name in the database's room.
fn describe(resource: &str, head: &Head) -> v1::Database {
    v1::Database {
        name: format!("rooms/{}/{}", resource.split('/').nth(1).unwrap_or_default(), head.key),
        size_bytes: head.size_bytes,
        etag: crate::store::etag(head),
        create_time: Some(timestamp(Timestamp(head.create_time_ms))),
    }
}
