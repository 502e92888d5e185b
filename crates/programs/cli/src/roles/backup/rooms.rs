//! Implements `conclave backup restore-room`.
//!
//! A cluster with one host serves the backup in this process, and each service copies its data from there.

use std::path::Path;

use anyhow::{Context, Result, ensure};
use conclave_archives::restore as archives;
use conclave_backup::losses::Loss;
use conclave_backup::progress::note;
use conclave_backup::restore::{ACCEPT_PARTIAL, Restore, Scratch, find_room};
use conclave_backup::{Manifest, Repository, SavedRoom};
use conclave_cluster::{ClusterToken, DataFolder, MetaClient};
use conclave_edge::Edge;
use conclave_objects::Objects;
use conclave_operations::RoomCopy;
use conclave_records::restore::{Place, Transfer};
use futures::future::LocalBoxFuture;
use serde_json::json;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

use super::restore::{Life, fill, token_of, unless_stopped};
use super::{Connection, lines_of, open_for_reading, report, stop_on_signal};
use crate::config::{HostConfig, load_host, options, read_token_file};
use crate::flags::HostFlags;
use crate::flags::backup::{CopyFlags, RestoreRoomArgs};
use crate::roles::{host, open_objects};

pub const PAUSED: &str = "Restored schedules, services, webhooks, routes and mailboxes are paused.";

/// A backup, and the running cluster into which some of it is copied.
pub struct Ends {
    pub repository: Repository,
    pub backup: Manifest,
    /// The cluster token of the backup.
    pub token: ClusterToken,
    pub objects: Option<Objects>,
    pub target: Connection,
}

impl Ends {
    pub async fn open(flags: &CopyFlags) -> Result<Ends> {
        let objects = open_objects(flags.files.object_store.as_ref())?;
        let repository = open_for_reading(&flags.source.common, &flags.source.past)?;
        let backup = repository.find(&flags.source.backup).await?;
        if !flags.accept_losses {
            backup.check_whole(ACCEPT_PARTIAL)?;
        }
        let target = Box::pin(Connection::open(&flags.operator, objects.clone())).await?;
        let tokens = match &flags.backup_token_file {
            Some(path) => read_token_file(path)?.forms(),
            None => vec![target.client.cluster_token().clone()],
        };
        Ok(Ends {
            token: token_of(&backup, tokens).context("--backup-token-file")?,
            repository,
            backup,
            objects,
            target,
        })
    }
}

pub async fn run(arguments: &RestoreRoomArgs) -> Result<()> {
    let RestoreRoomArgs { room, to, project, to_project, copy: flags } = arguments;
    [room, to].into_iter().try_for_each(|name| name.check_not_system())?;
    let Ends { repository, backup, token, objects, target } = Ends::open(flags).await?;
    let id = backup.id();
    let saved = find_room(&repository, &backup, project.as_str(), room.as_str()).await?;
    let mut restore =
        Restore::of_rooms(repository, backup, objects, project.as_str(), std::slice::from_ref(&saved)).await?;
    restore.accepts_losses = flags.accept_losses;
    let new_project = to_project.as_ref().unwrap_or(project).clone();
    let copy = RoomCopy {
        restore,
        token,
        room: saved,
        edge: target.edge.clone(),
        new_project,
        new_room: to.clone(),
        stop: stop_on_signal(),
    };
    let warnings = copy_room(copy).await?;
    print_warnings(&warnings);
    eprintln!("{PAUSED}");
    let json = json!({ "backup": id, "room": to.as_str(), "warnings": warnings });
    report(flags.source.common.output, &format!("Room {room} of backup {id} is now room {to}."), &json)
}

/// Returns a warning for each thing that did not come back.
pub fn copy_room(copy: RoomCopy) -> LocalBoxFuture<'static, Result<Vec<String>>> {
    Box::pin(async move {
        let RoomCopy { restore, token, room, edge, new_project, new_room, stop } = copy;
        let to = Place { edge, project: new_project.to_string(), room: new_room.to_string(), room_uid: String::new() };
        let work = async |source: &Edge, losses: &[Loss]| {
            ensure!(
                !is_lost(&room, losses),
                "the backup has lost this room: use another backup, or `conclave backup restore-file` for its files"
            );
            let copied = Box::pin(copy_one(source, &restore.backup, &room, to)).await?;
            Ok([Vec::from_iter(restore.backup.partial_notice()), lines_of(losses), copied].concat())
        };
        serve(&restore, token, &stop, work).await
    })
}

/// Runs `work` while a temporary cluster serves the backup.
pub async fn serve<T>(
    restore: &Restore,
    token: ClusterToken,
    stop: &CancellationToken,
    work: impl AsyncFnOnce(&Edge, &[Loss]) -> Result<T>,
) -> Result<T> {
    let mut scratch = Scratch::temporary()?;
    let served = Box::pin(async {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let config = temporary_host(&scratch.data(), &listener, token)?;
        let losses = unless_stopped(stop, Box::pin(fill(&mut scratch, restore, &config, Life::Temporary))).await?;
        let address = config.own_address().to_string();
        let HostConfig { cluster, log_bounds, zone, data, .. } = config;
        let folder = DataFolder::open_existing_node_folder(data, &cluster.token)?;
        let connections = host::Connections::new(listener, None, &address)?;
        let bounds = host::Bounds { log: log_bounds, memory_bytes: host::Bounds::default_memory_bytes(1) };
        let running = host::start(&cluster, bounds, zone, Vec::new(), address.clone(), folder, connections).await?;
        let copy = async {
            let source = Connection::to(vec![address], MetaClient::new(cluster.token), restore.objects.clone()).await?;
            work(&source.edge, &losses).await
        };
        let copied = unless_stopped(stop, Box::pin(copy)).await;
        // The folder is deleted next, so a failed stop loses nothing.
        let _ = running.stop().await;
        copied
    })
    .await;
    restore.delete_objects(scratch.cluster()).await;
    served
}

pub async fn copy_one(source: &Edge, backup: &Manifest, room: &SavedRoom, to: Place) -> Result<Vec<String>> {
    note(&format!("importing the room {}, which a worker of the cluster completes", room.name));
    let SavedRoom { project, name, uid, .. } = room.clone();
    let transfer = &mut Transfer {
        from: Place { edge: source.clone(), project, room: name, room_uid: uid },
        to,
        warnings: Vec::new(),
    };
    Box::pin(archives::room(transfer, &origin(backup, room))).await?;
    Box::pin(conclave_schedules::restore(transfer)).await?;
    if transfer.to.room == room.name {
        Box::pin(conclave_webhooks::restore(transfer)).await?;
        Box::pin(conclave_routes::restore(transfer)).await?;
        Box::pin(conclave_mail::restore(transfer)).await?;
        Box::pin(archives::identity(transfer)).await?;
        Box::pin(archives::tokens(transfer)).await?;
    } else {
        note("under another name, the room gets no webhooks, routes, mailboxes or keys");
    }
    Box::pin(archives::finish(transfer)).await?;
    Ok(std::mem::take(&mut transfer.warnings))
}

pub fn origin(backup: &Manifest, room: &SavedRoom) -> String {
    format!("{}/{}", backup.id(), room.uid)
}

pub fn is_lost(room: &SavedRoom, losses: &[Loss]) -> bool {
    losses.contains(&Loss { project: room.project.clone(), room: room.name.clone(), tables: false, path: None })
}

pub fn print_warnings(warnings: &[String]) {
    warnings.iter().for_each(|warning| eprintln!("notice: {}", warning.replace(char::is_control, " ")));
}

fn temporary_host(data: &Path, listener: &TcpListener, token: ClusterToken) -> Result<HostConfig> {
    let flags = HostFlags::default()
        .with(&options::HOST_LISTEN, listener.local_addr()?)
        .with(&options::CLUSTER_TOKEN, "is replaced below")
        .with(&options::HOST_DATA, data.display());
    let mut config = load_host(&flags, &[])?;
    config.cluster.token = token;
    config.cluster.disk_reserve_bytes = Some(0);
    Ok(config)
}
