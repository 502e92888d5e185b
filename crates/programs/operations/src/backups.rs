//! Handles the methods that list, take, verify and restore backups.

mod task;

use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use conclave_backup::create::{AFTER_PARTIAL, Creation, LEADER_PATIENCE};
use conclave_backup::restore::{Restore, find_room};
use conclave_backup::verify::Share;
use conclave_backup::{DEFAULT_PATIENCE, Manifest, Repository, SavedRoom};
use conclave_client::ClientError;
use conclave_cluster::ClusterToken;
use conclave_edge::{Edge, ServiceContext, refusal};
use conclave_objects::Objects;
use conclave_proto::v1::{self, ErrorReason};
use conclave_types::system::ROOM_PREFIX;
use conclave_types::{NameError, ProjectId, RoomName};
use futures::TryStreamExt;
use futures::future::{LocalBoxFuture, join_all};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::{Answer, Operations, error, invalid, time};

/// The default of `conclave backup create`.
const BYTES_PER_SECOND: u64 = 32 << 20;
/// Time after which a listing goes on without the task, whose shard may be down.
const TASK_WITHIN: Duration = Duration::from_secs(2);
/// Time in which a task of a stopping gateway can clean up and record its end.
const STOP_WITHIN: Duration = Duration::from_secs(10);
const FAILED_CHECK: &str = "its last check failed: take a new backup with `conclave backup create --full`";
const PAGE_TOKEN_RULE: &str = "is not one that a list returned";

/// A gateway's access to the repository.
pub struct Backups {
    /// The repository's place, as it was configured.
    pub place: String,
    pub repository: Repository,
    /// The cluster's object store for files.
    pub objects: Option<Objects>,
    pub edge: Edge,
    pub copy_room: CopyRoom,
    pub tasks: TaskTracker,
    pub closing: CancellationToken,
}

/// Serves a backup from a temporary host, and imports one room from it. Returns the import's warnings.
pub type CopyRoom = fn(RoomCopy) -> LocalBoxFuture<'static, anyhow::Result<Vec<String>>>;

pub struct RoomCopy {
    pub restore: Restore,
    /// The cluster token of the backup.
    pub token: ClusterToken,
    pub room: SavedRoom,
    /// Reaches the running cluster.
    pub edge: Edge,
    pub new_project: ProjectId,
    pub new_room: RoomName,
    pub stop: CancellationToken,
}

impl Backups {
    /// Stops this gateway's task. The gateway must serve until this returns.
    pub async fn close(&self) {
        self.closing.cancel();
        self.tasks.close();
        // A task that does not record its end counts as failed a minute later.
        let _ = timeout(STOP_WITHIN, self.tasks.wait()).await;
    }

    async fn ids(&self) -> Answer<Vec<String>> {
        Box::pin(self.repository.ids_if_any()).await.map_err(unreadable)
    }

    async fn find(&self, field: &str, name: &str) -> Answer<Manifest> {
        let id = name.strip_prefix("backups/").ok_or_else(|| invalid(field, "must be backups/{id}"))?;
        let found = conclave_backup::choose_id(&self.ids().await?, id).cloned();
        let id =
            found.ok_or_else(|| error(ErrorReason::RecordNotFound, "there is no such backup: list the backups"))?;
        self.repository.manifest(&id).await.map_err(unreadable)
    }

    async fn describe(&self, id: &str, damaged: &[String]) -> v1::Backup {
        let name = format!("backups/{id}");
        match self.repository.manifest(id).await {
            Ok(backup) => {
                let Manifest { time_ms, rooms, size_bytes, written_bytes, missing_objects, .. } = backup;
                let failed = damaged.iter().any(|other| other == id).then(|| FAILED_CHECK.to_owned());
                let problem = Vec::from_iter(backup.partial_notice().into_iter().chain(failed)).join("; ");
                let unreachable = backup.unreachable();
                v1::Backup {
                    name,
                    time: time(time_ms),
                    rooms,
                    size_bytes,
                    written_bytes,
                    missing_objects,
                    problem,
                    unreachable,
                }
            }
            Err(problem) => v1::Backup { name, problem: format!("{problem:#}"), ..Default::default() },
        }
    }
}

pub async fn list(
    operations: Arc<Operations>,
    _: ServiceContext,
    request: v1::ListBackupsRequest,
) -> Answer<v1::ListBackupsResponse> {
    let Some(backups) = &operations.backups else { return Ok(Default::default()) };
    if !request.page_token.is_empty() && !conclave_backup::is_id(&request.page_token) {
        return Err(invalid("page_token", PAGE_TOKEN_RULE));
    }
    // The task comes first, so that a finished task is never shown without its backup.
    let (task, damaged) = timeout(TASK_WITHIN, Box::pin(task::newest(backups))).await.ok().flatten().unzip();
    let damaged = damaged.unwrap_or_default();
    let mut ids = backups.ids().await?;
    ids.retain(|id| request.page_token.is_empty() || *id < request.page_token);
    let page = ids.split_off(ids.len().saturating_sub(page_size(request.page_size, 20, 100)));
    let reads: Vec<_> = page.iter().rev().map(|id| backups.describe(id, &damaged)).collect();
    Ok(v1::ListBackupsResponse {
        backups: join_all(reads).await,
        next_page_token: page.first().filter(|_| !ids.is_empty()).cloned().unwrap_or_default(),
        repository: backups.place.clone(),
        encrypted: backups.repository.is_encrypted(),
        task,
    })
}

pub async fn list_rooms(
    operations: Arc<Operations>,
    _: ServiceContext,
    request: v1::ListBackupRoomsRequest,
) -> Answer<v1::ListBackupRoomsResponse> {
    let backups = configured(&operations)?;
    let size = page_size(request.page_size, 100, 1_000);
    let start = match request.page_token.split_once('.') {
        Some((page, entry)) => page.parse().ok().zip(entry.parse().ok()),
        None => request.page_token.is_empty().then_some((0, 0)),
    };
    let start = start.ok_or_else(|| invalid("page_token", PAGE_TOKEN_RULE))?;
    let backup = backups.find("parent", &request.parent).await?;
    let mut rooms = backups.repository.rooms_from(&backup, start);
    let mut response = v1::ListBackupRoomsResponse { unreachable: backup.unreachable(), ..Default::default() };
    while let Some(((page, entry), room)) = rooms.try_next().await.map_err(unreadable)? {
        let SavedRoom { project, name, revision, .. } = room;
        if name.starts_with(ROOM_PREFIX) || !format!("{project}/{name}").contains(&request.name_contains) {
            continue;
        }
        if response.rooms.len() == size {
            response.next_page_token = format!("{page}.{entry}");
            break;
        }
        response.rooms.push(v1::BackupRoom { project, room: name, revision });
    }
    Ok(response)
}

pub async fn start(
    operations: Arc<Operations>,
    ctx: ServiceContext,
    _: v1::StartBackupRequest,
) -> Answer<v1::StartBackupResponse> {
    let backups = configured(&operations)?;
    let creation = Box::new(Creation {
        repository: backups.repository.clone().patient(DEFAULT_PATIENCE),
        client: operations.observer.client.clone(),
        table: (*operations.observer.table()?).clone(),
        edge: backups.edge.clone(),
        objects: backups.objects.clone(),
        bytes_per_second: BYTES_PER_SECOND,
        is_full: false,
        accepts_missing_objects: false,
        starts_anew: false,
        verified: None,
        patience: LEADER_PATIENCE,
        stop: CancellationToken::new(),
    });
    let work: task::Work = Box::new(|stop| {
        Box::pin(
            async move { Creation { stop, ..*creation }.run().await?.check_whole(AFTER_PARTIAL).map(|()| Vec::new()) },
        )
    });
    Ok(v1::StartBackupResponse {
        task: Some(task::start(backups, &ctx, "Backup of the cluster".into(), None, work).await?),
    })
}

pub async fn verify(
    operations: Arc<Operations>,
    ctx: ServiceContext,
    request: v1::VerifyBackupRequest,
) -> Answer<v1::VerifyBackupResponse> {
    let backups = configured(&operations)?;
    let backup = backups.find("name", &request.name).await?;
    let id = backup.id();
    let description = format!("Check of backup {id}");
    let repository = backups.repository.clone().patient(DEFAULT_PATIENCE);
    let work: task::Work = Box::new(|stop| {
        Box::pin(async move {
            let checked = stop
                .run_until_cancelled(conclave_backup::verify::run(&repository, &backup, Share::of_today(100)))
                .await;
            checked.context("interrupted")??.check(&backup).map(|()| Vec::from_iter(backup.partial_notice()))
        })
    });
    Ok(v1::VerifyBackupResponse { task: Some(task::start(backups, &ctx, description, Some(id), work).await?) })
}

pub async fn restore_room(
    operations: Arc<Operations>,
    ctx: ServiceContext,
    request: v1::RestoreRoomRequest,
) -> Answer<v1::RestoreRoomResponse> {
    let backups = configured(&operations)?;
    let project = request.project.parse::<ProjectId>().map_err(refusal)?;
    let room = room_name("room", &request.room)?;
    let new_room = room_name("new_room", &request.new_room)?;
    let backup = backups.find("parent", &request.parent).await?;
    let token = operations.observer.client.cluster_token().clone();
    backup.check_token(&token).context("use `conclave backup restore-room --backup-token-file`").map_err(unreadable)?;
    let description = format!("Restore of {project}/{room} from backup {} as {new_room}", backup.id());
    let edge = backups.edge.clone();
    let (repository, objects, copy_room) =
        (backups.repository.clone().patient(DEFAULT_PATIENCE), backups.objects.clone(), backups.copy_room);
    let work: task::Work = Box::new(move |stop| {
        Box::pin(async move {
            let room = find_room(&repository, &backup, project.as_str(), room.as_str()).await?;
            let restore =
                Restore::of_rooms(repository, backup, objects, project.as_str(), std::slice::from_ref(&room)).await?;
            copy_room(RoomCopy { restore, token, room, edge, new_project: project, new_room, stop }).await
        })
    });
    Ok(v1::RestoreRoomResponse { task: Some(task::start(backups, &ctx, description, None, work).await?) })
}

pub async fn cancel(
    operations: Arc<Operations>,
    _: ServiceContext,
    request: v1::CancelBackupTaskRequest,
) -> Answer<v1::CancelBackupTaskResponse> {
    if !request.name.starts_with("backupTasks/") {
        return Err(invalid("name", "must be backupTasks/{id}"));
    }
    Box::pin(task::cancel(configured(&operations)?, &request.name)).await.map(|()| Default::default())
}

fn configured(operations: &Operations) -> Answer<&Backups> {
    let message = "this gateway has no repository of backups: set gateway.backup_repository";
    operations.backups.as_ref().ok_or_else(|| error(ErrorReason::BackupsUnavailable, message))
}

fn unreadable(failure: anyhow::Error) -> ClientError {
    error(ErrorReason::BackupsUnavailable, format!("{failure:#}"))
}

fn page_size(asked: u32, default: usize, most: usize) -> usize {
    if asked == 0 { default } else { most.min(asked as usize) }
}

fn room_name(field: &'static str, text: &str) -> Answer<RoomName> {
    let name = text.parse::<RoomName>().and_then(|name| name.check_not_system().map(|()| name));
    name.map_err(|error| refusal(NameError { field, ..error }))
}
