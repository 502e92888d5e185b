//! Implements `conclave backup restore-project`. It adds what the project lacks, so it can simply be repeated.
//!
//! ```text
//! project ─► revocations ─► rooms ─► webhooks, services, secrets ─► quotas ─► keys
//! ```

mod access;

use std::time::Duration;

use anyhow::{Result, ensure};
use conclave_archives::restore::{self as archives, Target};
use conclave_backup::losses::{Loss, abridged};
use conclave_backup::restore::{Restore, Revoked};
use conclave_backup::{Manifest, SavedRoom};
use conclave_edge::{Edge, Transaction};
use conclave_records::ALL_ROOMS;
use conclave_records::restore::{Place, Transfer};
use futures::{StreamExt, TryStreamExt, stream};
use serde_json::json;

use super::rooms::{self, Ends, PAUSED};
use super::{lines_of, report, stop_on_signal};
use crate::flags::backup::RestoreProjectArgs;
use access::Access;

const ROOMS_AT_ONCE: usize = 4;
/// Key of the entry that names the life of the project from which a restore has created this one.
const ORIGIN_KEY: &str = "restored-from";
const TABLE_WITHIN: Duration = Duration::from_secs(20);

#[derive(Default)]
struct Report {
    restored: Vec<String>,
    failed: Vec<String>,
    warnings: Vec<String>,
}

pub async fn run(arguments: &RestoreProjectArgs) -> Result<()> {
    let RestoreProjectArgs { project, copy: flags, .. } = arguments;
    let Ends { repository, backup, token, objects, target } = Ends::open(flags).await?;
    let id = backup.id();
    let access = Access { saved: Box::pin(Revoked::find(&repository, &backup)).await?.table, target: &target, project };
    ensure!(
        access.saved.projects.contains(project) && !access.saved.access.of(project).deleting,
        "backup {id} has no project {project}: see `conclave backup list --backup {id}`"
    );
    Box::pin(prepare(&access, arguments)).await?;
    let mut missing = Vec::new();
    let mut present = Vec::new();
    let mut saved = repository.rooms(&backup);
    while let Some(room) = saved.try_next().await? {
        if room.project == project.as_str() && room.purpose().is_none() {
            match archives::target(&target.edge, &room.project, &room.name, &rooms::origin(&backup, &room)).await? {
                Target::Taken => present.push(room.name),
                Target::Free | Target::Unfinished(_) => missing.push(room),
            }
        }
    }
    let mut restore = Restore::of_rooms(repository, backup, objects, project.as_str(), &missing).await?;
    restore.accepts_losses = flags.accept_losses;
    let to = Place {
        edge: target.edge.clone(),
        project: project.to_string(),
        room: ALL_ROOMS.into(),
        room_uid: String::new(),
    };
    let work =
        async |source: &Edge, losses: &[Loss]| Box::pin(copy(source, &restore.backup, &missing, losses, to)).await;
    let Report { restored, failed, mut warnings } = rooms::serve(&restore, token, &stop_on_signal(), work).await?;
    warnings.extend(Box::pin(access.restore_settings(arguments)).await?);
    warnings.extend(restore.backup.partial_notice());
    rooms::print_warnings(&warnings);
    let text = format!(
        "Project {project} got {} rooms from backup {id}; {} exist already, and stay as they are.\n{PAUSED}",
        restored.len(),
        present.len()
    );
    let json =
        json!({ "backup": id, "restored": restored, "present": present, "failed": failed, "warnings": warnings });
    report(flags.source.common.output, &text, &json)?;
    ensure!(
        failed.is_empty(),
        "these rooms failed, and are tried again when you repeat the command: {}",
        abridged(&failed)
    );
    Ok(())
}

/// Creates the project, or makes sure that the one with its name is meant.
async fn prepare(access: &Access<'_>, arguments: &RestoreProjectArgs) -> Result<()> {
    let Access { saved, target, project } = access;
    ensure!(
        !target.table.access.of(project).deleting,
        "project {project} is still being deleted: wait until `conclave projects list` lacks it"
    );
    if access.is_same_life() {
        return Ok(());
    }
    let is_new = access.create_project().await?;
    let mut tables = target.tables.clone();
    tokio::time::timeout(
        TABLE_WITHIN,
        tables.wait_for(|table| table.as_ref().is_some_and(|table| table.projects.contains(*project))),
    )
    .await??;
    let room = target.edge.project_room(project.as_str(), "imports");
    let origin = format!("{}/{}", saved.cluster, saved.access.of(project).created.0);
    let is_ours = room.get::<String>(ORIGIN_KEY).await?.is_some_and(|stored| stored.value == origin);
    ensure!(
        is_new || is_ours || arguments.into_existing,
        "another project is called {project} now: delete it, or add --into-existing to give it the data"
    );
    let mut transaction = Transaction::default();
    transaction.put(ORIGIN_KEY, &origin);
    Box::pin(transaction.commit(&room)).await?;
    access.restore_revocations().await
}

async fn copy(source: &Edge, backup: &Manifest, missing: &[SavedRoom], losses: &[Loss], to: Place) -> Result<Report> {
    let mut report = Report { warnings: lines_of(losses), ..Default::default() };
    let copies = missing.iter().filter(|room| !rooms::is_lost(room, losses)).map(|room| {
        let to = Place { room: room.name.clone(), ..to.clone() };
        async move { (room.name.clone(), Box::pin(rooms::copy_one(source, backup, room, to)).await) }
    });
    for (room, result) in stream::iter(copies).buffered(ROOMS_AT_ONCE).collect::<Vec<_>>().await {
        let list = if result.is_ok() { &mut report.restored } else { &mut report.failed };
        let warnings = result.unwrap_or_else(|error| vec![format!("{error:#}")]);
        report.warnings.extend(warnings.iter().map(|warning| format!("room {room}: {warning}")));
        list.push(room);
    }
    let transfer = &mut Transfer { from: Place { edge: source.clone(), ..to.clone() }, to, warnings: Vec::new() };
    Box::pin(conclave_webhooks::restore(transfer)).await?;
    Box::pin(archives::project_secrets(transfer)).await?;
    Box::pin(archives::project_services(transfer)).await?;
    report.warnings.append(&mut transfer.warnings);
    Ok(report)
}
