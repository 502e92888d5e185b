//! Implements `conclave backup`. Like a worker, it reaches rooms through a gateway of its own that has no port.

mod connection;
mod file;
mod project;
mod restore;
mod rooms;
mod variables;

use std::io::Read;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use conclave_backup::create::{AFTER_PARTIAL, Creation, allow_succession};
use conclave_backup::losses::Loss;
use conclave_backup::prune::{Prune, Retention, Rule};
use conclave_backup::verify::Share;
use conclave_backup::{Key, Location, Manifest, Repository, verify};
use conclave_proto::time::timestamp;
use conclave_types::system::ROOM_PREFIX;
use conclave_types::{Timestamp, text};
use futures::TryStreamExt;
use serde_json::{Value, json};
use tokio_util::sync::CancellationToken;

use super::assembly::open_objects;
use crate::config::{ConfigError, process_environment};
use crate::flags::Output;
use crate::flags::backup::{BackupCommand, CreateArgs, PastFlags, PruneArgs, RepositoryFlags, VerifyArgs};
use crate::verbs::print;
use connection::Connection;
pub(super) use rooms::copy_room;

const COLUMNS: [&str; 8] =
    ["id", "time", "cluster", "rooms", "size_bytes", "written_bytes", "missing_objects", "unreachable"];
const MAX_KEY_FILE_BYTES: u64 = 4_096;

pub async fn run(command: BackupCommand) -> Result<()> {
    match command {
        BackupCommand::Create(arguments) => Box::pin(create(&arguments)).await,
        BackupCommand::List { common, past, backup: None } => list(&common, &past).await,
        BackupCommand::List { common, past, backup: Some(id) } => list_rooms(&common, &past, &id).await,
        BackupCommand::Verify(arguments) => Box::pin(check(&arguments)).await,
        BackupCommand::Restore(arguments) => Box::pin(restore::cluster(&arguments)).await,
        BackupCommand::RestoreRoom(arguments) => Box::pin(rooms::run(&arguments)).await,
        BackupCommand::RestoreProject(arguments) => Box::pin(project::run(&arguments)).await,
        BackupCommand::RestoreFile(arguments) => Box::pin(file::run(&arguments)).await,
        BackupCommand::AllowEffects(operator) => {
            let cluster = Box::pin(Connection::open(&operator, None)).await?;
            Box::pin(allow_succession(&cluster.edge, cluster.table.cluster)).await?;
            Box::pin(cluster.edge.release_effects()).await?;
            print::line(&format!("Cluster {} may send webhooks and mail, and start services.", cluster.table.cluster))
        }
        BackupCommand::Prune(arguments) => prune(arguments).await,
    }
}

async fn create(arguments: &CreateArgs) -> Result<()> {
    let cluster = Box::pin(Connection::open(&arguments.operator, None)).await?;
    let creation = Creation {
        repository: open(&arguments.common)?,
        client: cluster.client.clone(),
        table: (*cluster.table).clone(),
        edge: cluster.edge.clone(),
        objects: open_objects(arguments.files.object_store.as_ref())?,
        bytes_per_second: arguments.mib_per_second << 20,
        is_full: arguments.full,
        verified: arguments.verify.map(Share::of_today),
        patience: arguments.wait,
        accepts_missing_objects: arguments.accept_missing_objects,
        starts_anew: arguments.new_repository,
        stop: stop_on_signal(),
    };
    let backup = creation.run().await?;
    report(arguments.common.output, print::table(&COLUMNS, &[record(&backup)]).trim_end(), &describe(&backup))?;
    backup.check_whole(AFTER_PARTIAL)
}

async fn check(VerifyArgs { source, percent, token }: &VerifyArgs) -> Result<()> {
    let token = match token.read() {
        Err(ConfigError::Missing { .. }) => None,
        given => Some(given?),
    };
    let repository = open_for_reading(&source.common, &source.past)?;
    let backup = repository.find(&source.backup).await?;
    let found = verify::run(&repository, &backup, Share::of_today(*percent)).await?;
    if token.is_none() {
        eprintln!("notice: give --cluster-token-file to check that your token can restore this backup");
    }
    let verdict =
        found.check(&backup).and(token.map_or(Ok(()), |token| restore::token_of(&backup, token.forms()).map(drop)));
    let mut lines = [found.problems.clone(), lines_of(&found.losses), Vec::from_iter(backup.partial_notice())].concat();
    if lines.is_empty() {
        let extent = if *percent < 100 {
            format!(", as far as its sizes and {percent}% of its content show")
        } else {
            String::new()
        };
        lines.push(format!("Backup {} is intact{extent}.", backup.id()));
    }
    let mut json = describe(&backup);
    json["problems"] = json!(found.problems);
    json["lost"] = json!(found.losses);
    report(source.common.output, &lines.join("\n"), &json).and(verdict)?;
    backup.check_whole("what it has is intact")
}

async fn list(flags: &RepositoryFlags, past: &PastFlags) -> Result<()> {
    let repository = open_for_reading(flags, past)?;
    let mut records = Vec::new();
    let mut problems = Vec::new();
    for id in repository.ids().await? {
        match repository.manifest(&id).await {
            Ok(backup) => records.push(record(&backup)),
            Err(error) => problems.push(format!("{error:#}")),
        }
    }
    print::records(flags.output, &COLUMNS, &records)?;
    ensure!(problems.is_empty(), "{}", problems.join("; "));
    Ok(())
}

async fn list_rooms(flags: &RepositoryFlags, past: &PastFlags, id: &str) -> Result<()> {
    let repository = open_for_reading(flags, past)?;
    let backup = repository.find(id).await?;
    let mut rooms: Vec<_> = repository.rooms(&backup).try_collect().await?;
    rooms.retain(|room| !room.name.starts_with(ROOM_PREFIX));
    rooms.sort_by(|a, b| (&a.project, &a.name).cmp(&(&b.project, &b.name)));
    let records = rooms.iter().map(|room| vec![json!(room.project), json!(room.name), json!(room.revision)]);
    print::records(flags.output, &["project", "room", "revision"], &records.collect::<Vec<_>>())?;
    backup.check_whole("the output has all else")
}

async fn prune(arguments: PruneArgs) -> Result<()> {
    let PruneArgs { common, keep_last, keep_within, keep_daily, keep_weekly, keep_monthly, backup, dry_run } =
        arguments;
    let [last, daily, weekly, monthly] =
        [keep_last, keep_daily, keep_weekly, keep_monthly].map(|count| count.unwrap_or(0) as usize);
    let keep = Rule::Keep(Retention { last, within: keep_within.unwrap_or_default(), daily, weekly, monthly });
    let rule = backup.map_or(keep, Rule::Delete);
    let done = Prune { repository: open(&common)?, rule, is_dry_run: dry_run, stop: stop_on_signal() }.run().await?;
    let verb = if dry_run { "would delete" } else { "deleted" };
    let mut lines: Vec<_> = done.deleted.iter().map(|id| format!("{verb} {id}")).collect();
    lines.push(format!("{verb} {} unused parts; backups kept: {}", done.deleted_parts, done.kept.len()));
    let json = json!({ "kept": done.kept, "deleted": done.deleted, "deleted_parts": done.deleted_parts });
    report(common.output, &lines.join("\n"), &json)
}

fn open(flags: &RepositoryFlags) -> Result<Repository> {
    Ok(open_repository(&flags.repository, flags.key_file.as_deref())?.patient(flags.retry_for))
}

fn open_for_reading(flags: &RepositoryFlags, past: &PastFlags) -> Result<Repository> {
    match past.as_of {
        Some(time) => open(flags)?.as_of(time.seconds.saturating_mul(1_000) + i64::from(time.nanos) / 1_000_000),
        None => open(flags),
    }
}

pub(crate) fn open_repository(location: &Location, key_file: Option<&Path>) -> Result<Repository> {
    let key = match key_file {
        Some(path) => read_key(path).with_context(|| format!("--key-file {}", path.display()))?,
        None => Key::none(),
    };
    Repository::new(location, key, &variables::of_repository(process_environment())).context("--repository")
}

fn read_key(path: &Path) -> Result<Key> {
    let mut bytes = Vec::new();
    std::fs::File::open(path)?.take(MAX_KEY_FILE_BYTES + 1).read_to_end(&mut bytes)?;
    ensure!(bytes.len() as u64 <= MAX_KEY_FILE_BYTES, "must have at most {MAX_KEY_FILE_BYTES} bytes");
    Key::from_secret(text::trim_invisible(&text::decode(&bytes)?))
}

/// Returns a token that SIGTERM and SIGINT cancel, so that the command can clean up.
fn stop_on_signal() -> CancellationToken {
    let stop = CancellationToken::new();
    let (signal, cancelled) = (super::shutdown_signal(), stop.clone());
    tokio::spawn(async move { signal.await.map(|()| cancelled.cancel()) });
    stop
}

fn report(output: Output, text: &str, json: &Value) -> Result<()> {
    match output {
        Output::Table => text.lines().try_for_each(print::line),
        Output::Json => print::text(&print::document(json)?),
    }
}

fn lines_of(losses: &[Loss]) -> Vec<String> {
    losses.iter().map(|loss| format!("lost: {loss}")).collect()
}

fn describe(backup: &Manifest) -> Value {
    COLUMNS.into_iter().zip(record(backup)).collect()
}

fn record(backup: &Manifest) -> Vec<Value> {
    let texts = [backup.id(), timestamp(Timestamp(backup.time_ms)).to_string(), backup.cluster.clone()];
    let numbers = [backup.rooms, backup.size_bytes, backup.written_bytes, backup.missing_objects];
    texts.map(Value::from).into_iter().chain(numbers.map(Value::from)).chain([json!(backup.unreachable())]).collect()
}
