//! Implements `conclave room sql …`.

mod statements;

use std::fs::File;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use conclave_client::Client;
use conclave_proto::v1::import_sql_rows_request::Mode;
use conclave_proto::v1::{self, Database};
use serde_json::{Value, json};

use super::imports::{format_of, print_report};
use super::{access_output, rooms, undo};
use crate::flags::{DatabaseArgs, Output, SqlCommand};

const COLUMNS: [&str; 3] = ["name", "size_bytes", "create_time"];

pub async fn run(client: &Client, output: Output, command: SqlCommand) -> Result<()> {
    match command {
        SqlCommand::Create { target, from, replace } => {
            let mut request = v1::CreateDatabaseRequest { name: name(&target), replace, ..Default::default() };
            if let Some(file) = from {
                check_no_log_beside(&file)?;
                request.spool = upload(client, &target, &file).await?;
            }
            access_output::one(output, &COLUMNS, record(client.call(request).await?.database.unwrap_or_default()))
        }
        SqlCommand::List { room } => list(client, output, rooms::name(&room)).await,
        SqlCommand::Get(target) => {
            let database = client.call(v1::GetDatabaseRequest { name: name(&target) }).await?.database;
            access_output::one(output, &COLUMNS, record(database.unwrap_or_default()))
        }
        SqlCommand::Run(arguments) => statements::run(client, output, arguments).await,
        SqlCommand::Import { target, table, file, format, replace } => {
            let format = format.map_or_else(|| format_of(&file), Ok)?;
            let spool = upload(client, &target, &file).await?;
            let mode = i32::from(if replace { Mode::Replace } else { Mode::Unspecified });
            let request =
                v1::ImportSqlRowsRequest { name: name(&target), table, format, spool, mode, ..Default::default() };
            let done = client.call(request).await?;
            print_report(done.report);
            access_output::one(output, &["changes"], vec![json!(done.changes)])
        }
        SqlCommand::Backup { target, file } => {
            let size_bytes = backup(client, &target, &file).await?;
            access_output::one(output, &COLUMNS[..2], vec![json!(target.database), json!(size_bytes)])
        }
        SqlCommand::Delete { target, mode } => {
            let request = v1::DeleteDatabaseRequest { name: name(&target), purge: mode.purge, ..Default::default() };
            undo::offer_entry(&rooms::name(&target.room), &client.call(request).await?.trash_id);
            access_output::one(output, &["name", "deleted"], vec![json!(target.database), json!(true)])
        }
    }
}

async fn list(client: &Client, output: Output, parent: String) -> Result<()> {
    let request = v1::ListDatabasesRequest { parent, ..Default::default() };
    let records = client.list_all(request, |page| page.databases.into_iter().map(record).collect()).await?;
    access_output::list(output, &COLUMNS, records)
}

/// Creates the file only once it is complete, and returns its size.
async fn backup(client: &Client, target: &DatabaseArgs, path: &Path) -> Result<u64> {
    ensure!(!path.exists(), "{} exists: remove it, or choose another name", path.display());
    let folder = std::path::absolute(path)?.with_file_name("");
    let mut file = tempfile::NamedTempFile::new_in(&folder).with_context(|| folder.display().to_string())?;
    let spool = client.call(v1::ExportDatabaseRequest { name: name(target) }).await?.spool;
    client.read_spool_into(&rooms::name(&target.room), &spool, &mut file).await?;
    file.as_file().sync_all()?;
    Ok(file.persist_noclobber(path)?.metadata()?.len())
}

async fn upload(client: &Client, target: &DatabaseArgs, path: &Path) -> Result<String> {
    let mut source: Box<dyn std::io::Read + Send> = match path.to_str() {
        Some("-") => Box::new(std::io::stdin()),
        _ => Box::new(File::open(path).with_context(|| path.display().to_string())?),
    };
    Ok(client.write_spool_from(&rooms::name(&target.room), &mut source).await?)
}

/// Refuses an SQLite file that may lack its newest transactions.
fn check_no_log_beside(path: &Path) -> Result<()> {
    let log = format!("{}-wal", path.display());
    let has_log = std::fs::metadata(&log).is_ok_and(|log| log.len() > 0);
    ensure!(!has_log, "{log} holds further changes: close the database, or copy it with sqlite3's .backup");
    Ok(())
}

fn name(target: &DatabaseArgs) -> String {
    format!("{}/databases/{}", rooms::name(&target.room), target.database)
}

fn record(database: Database) -> Vec<Value> {
    vec![
        json!(database.name.splitn(4, '/').last()),
        json!(database.size_bytes),
        access_output::time(database.create_time),
    ]
}
