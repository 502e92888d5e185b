//! Implements `conclave rooms export`, `import`, `fork`, `imports` and `cancel-import`.

use std::fs::File;
use std::io::{self, IsTerminal, Read, Seek, Write};
use std::path::Path;

use anyhow::{Context, Result, ensure};
use conclave_archives::frame::Reader;
use conclave_archives::{Exporter, Importer};
use conclave_client::{Client, ClientError};
use conclave_proto::v1::{self, ErrorReason, RoomImport};
use conclave_types::RoomName;
use serde_json::{Value, json};

use super::print;
use crate::flags::{ArchivesCommand, Output};

const COLUMNS: [&str; 6] = ["room", "id", "state", "source_revision", "size_bytes", "error"];

pub async fn run(client: &Client, output: Output, command: ArchivesCommand) -> Result<()> {
    let importer = match command {
        ArchivesCommand::Export { room, file, secrets, without_secrets, accept_losses } => {
            let name = format!("rooms/{room}");
            let request = v1::ExportRoomRequest { name, secrets, without_secrets, accept_losses, ..Default::default() };
            return export(client, request, &file).await;
        }
        ArchivesCommand::Import { room, file } => import(client, &room, &file).await?,
        ArchivesCommand::Fork { room, new_room, without_secrets } => {
            let (parent, source) = (format!("rooms/{new_room}"), format!("rooms/{room}"));
            let request = v1::CreateRoomImportRequest { parent, source, without_secrets, ..Default::default() };
            Importer::create(client, request).await?
        }
        ArchivesCommand::Imports { room } => return list(client, output, room).await,
        ArchivesCommand::CancelImport { room, id } => {
            client
                .call(v1::DeleteRoomImportRequest { name: format!("rooms/{room}/imports/{id}"), ..Default::default() })
                .await?;
            return Ok(());
        }
    };
    print::records(output, &COLUMNS, &[record(&finish(importer).await?)])
}

/// Waits until the room exists, and prints the warnings.
pub async fn finish(importer: Importer<'_>) -> Result<RoomImport> {
    let import = importer.finish(|import| show_progress(import.size_bytes)).await?;
    for warning in &import.warnings {
        writeln!(io::stderr(), "warning: {}", warning.replace(char::is_control, " "))?;
    }
    Ok(import)
}

/// The file gets its name only when it is complete, and only its owner may read it.
async fn export(client: &Client, request: v1::ExportRoomRequest, path: &Path) -> Result<()> {
    if path == "-" {
        ensure!(!io::stdout().is_terminal(), "an archive is binary: name a file, or redirect the output");
        return download(client, request, &mut io::stdout()).await;
    }
    ensure!(!path.exists(), "{} exists: remove it, or name another file", path.display());
    let cannot_write = || format!("cannot write {}", path.display());
    let mut restarts = 0..conclave_archives::EXPORT_RESTARTS;
    loop {
        let mut file = tempfile::NamedTempFile::new_in(path.parent().unwrap_or(path)).with_context(cannot_write)?;
        match download(client, request.clone(), &mut file).await {
            Err(error) if is_interrupted(&error) && restarts.next().is_some() => continue,
            result => result?,
        }
        file.as_file().sync_all().with_context(cannot_write)?;
        return file.persist_noclobber(path).map(drop).with_context(cannot_write);
    }
}

fn is_interrupted(error: &anyhow::Error) -> bool {
    error.downcast_ref::<ClientError>().is_some_and(|error| error.reason == Some(ErrorReason::ExportInterrupted))
}

async fn download(client: &Client, request: v1::ExportRoomRequest, to: &mut (dyn Write + Send)) -> Result<()> {
    let mut exporter = Exporter::new(client, request);
    let mut bytes = 0;
    while let Some(frame) = exporter.next_frame().await? {
        to.write_all(&frame).and_then(|()| to.flush()).context("cannot write the archive")?;
        bytes += frame.len() as u64;
        show_progress(bytes);
    }
    exporter.warnings.iter().for_each(|warning| eprintln!("warning: {warning}"));
    Ok(())
}

async fn import<'a>(client: &'a Client, room: &RoomName, path: &Path) -> Result<Importer<'a>> {
    let mut reader = Reader::new(open_verified(path)?);
    let mut importer = Importer::begin(client, room.as_str()).await?;
    loop {
        match reader.next_frame() {
            Ok(Some(frame)) => show_progress(importer.write(frame).await?.size_bytes),
            Ok(None) => return Ok(importer),
            Err(error) => {
                importer.cancel().await;
                return Err(error.into());
            }
        }
    }
}

/// Checks a whole file before any of it is sent. A pipe can only be checked as it is read.
fn open_verified(path: &Path) -> Result<Box<dyn Read + Send>> {
    if path == "-" {
        return Ok(Box::new(io::stdin()));
    }
    let mut file = File::open(path).with_context(|| format!("cannot read {}", path.display()))?;
    if file.metadata()?.is_file() {
        let mut reader = Reader::new(&file);
        while reader.next_frame()?.is_some() {}
        file.rewind()?;
    }
    Ok(Box::new(file))
}

async fn list(client: &Client, output: Output, room: Option<RoomName>) -> Result<()> {
    let parent = format!("rooms/{}", room.as_ref().map_or("-", RoomName::as_str));
    let request = v1::ListRoomImportsRequest { parent, ..Default::default() };
    let records = client.list_all(request, |page| page.room_imports.iter().map(record).collect()).await?;
    print::records(output, &COLUMNS, &records)
}

fn record(import: &RoomImport) -> Vec<Value> {
    let segment = |index| json!(import.name.split('/').nth(index));
    let state = import.state().as_str_name().trim_start_matches("STATE_").to_lowercase();
    vec![
        segment(1),
        segment(3),
        json!(state),
        json!(import.source_revision),
        json!(import.size_bytes),
        json!(import.error),
    ]
}

/// Leaves the cursor at the start of the line, so that the next output replaces the figure.
fn show_progress(bytes: u64) {
    if io::stderr().is_terminal() && bytes >= 1 << 20 {
        let _ = write!(io::stderr(), "{} MiB\r", bytes >> 20);
    }
}
