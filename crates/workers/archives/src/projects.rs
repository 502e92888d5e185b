//! Removes the data of a deleted project, and then the project. From feature level 5 on, projects go to the [`trash`]
//! instead.
//!
//! From the start of the deletion, gateways admit only the edge [`EDGE`] to the project, so nothing adds data. They
//! admit that edge to no other project, so a late job cannot harm a new project with the same name.

mod erasures;
pub mod trash;

use std::sync::Arc;
use std::time::Duration;

use conclave_client::Client;
use conclave_edge::{Edge, Room, ServiceContext, Transaction};
use conclave_proto::methods::Call;
use conclave_proto::v1::{self, ErrorReason};
use conclave_records::Result;
use conclave_worker::{Attempt, Job, JobKind, Next, Worker};
use futures::future::{BoxFuture, try_join_all};
use futures::{StreamExt, TryStreamExt, stream};

use crate::{system_client, unless};

/// Name of the edge whose participant is [`conclave_types::system::DELETION_PARTICIPANT`].
pub const EDGE: &str = "deletion";

const KIND: JobKind = JobKind { name: "delete-project", concurrency: 8, timeout: Duration::from_secs(60 * 60) };
/// Time for all gateways to learn of the deletion, and for their calls to end.
const SETTLE_MS: u64 = 1_000;
/// Attempts after which a project that is not being deleted counts as a new one with the same name.
const MAX_EARLY_ATTEMPTS: u32 = 10;
const DELETIONS_IN_FLIGHT: usize = 32;
const SCANS_IN_FLIGHT: usize = 16;

/// Removes what native services keep outside a project's rooms. It must be safe to repeat.
pub type Cleanup = dyn Fn(Edge, String) -> BoxFuture<'static, Result<()>> + Send + Sync;

pub fn add_jobs(worker: &mut Worker, edge: Edge, cleanup: Arc<Cleanup>) {
    worker.handle(KIND, move |attempt| run(attempt, edge.clone(), cleanup.clone()));
}

/// Finds a locked room in any shard. A gateway calls this before it marks the project as deleted.
pub(crate) async fn find_locked_room(
    ctx: ServiceContext,
    _: v1::ScanProjectRoomsRequest,
) -> Result<v1::ScanProjectRoomsResponse> {
    let system = system_client(&ctx.edge, ctx.project())?;
    let search =
        |shard: u32| system.call(v1::ScanProjectRoomsRequest { parent: format!("shards/{shard}"), only_locked: true });
    let mut found = search(0).await?;
    let mut others = stream::iter(1..found.shard_count).map(search).buffered(SCANS_IN_FLIGHT);
    while found.rooms.is_empty()
        && let Some(next) = others.try_next().await?
    {
        found = next;
    }
    Ok(found)
}

/// The second half of `DeleteProject`, which a gateway calls after it has marked the project.
pub(crate) async fn send_job(ctx: ServiceContext, _: v1::DeleteProjectRequest) -> Result<v1::DeleteProjectResponse> {
    if ctx.feature_level >= v1::RestoreProjectRequest::METHOD.feature_level {
        trash::send_job(&ctx, None).await?;
    } else {
        let mut transaction = Transaction::default();
        transaction.send_job(job(&ctx.edge, ctx.project()));
        Box::pin(transaction.commit(&deletions_room(&ctx.edge))).await?;
    }
    Ok(v1::DeleteProjectResponse::default())
}

/// Returns the job for a deletion that began before the cluster had a trash.
async fn job_without_trash(edge: &Edge, project: &str) -> Option<Job> {
    scan(&system_client(edge, project).ok()?, 0).await.ok().map(|_| job(edge, project))
}

fn job(edge: &Edge, project: &str) -> Job {
    Job::new(KIND.name, project, project, &()).due_at(edge.now_ms() + SETTLE_MS)
}

fn deletions_room(edge: &Edge) -> Room {
    edge.cluster_room("deletions")
}

async fn run(attempt: Attempt, edge: Edge, cleanup: Arc<Cleanup>) -> Result<Next> {
    let project = attempt.job.project;
    let system = system_client(&edge, &project)?;
    let shards = match scan(&system, 0).await {
        Err(error) if error.reason == Some(ErrorReason::ConditionFailed) && attempt.number >= MAX_EARLY_ATTEMPTS => {
            return Ok(Next::Done);
        }
        scanned => scanned?.shard_count,
    };
    cleanup(edge, project.clone()).await?;
    let mut clean_shards = 0;
    let mut shard = 0;
    while clean_shards < shards {
        let rooms = scan(&system, shard).await?.rooms;
        clean_shards = if rooms.is_empty() { clean_shards + 1 } else { 0 };
        for rooms in rooms.chunks(DELETIONS_IN_FLIGHT) {
            try_join_all(rooms.iter().map(|room| delete_room(&system, room))).await?;
        }
        shard = (shard + 1) % shards;
    }
    for shard in 0..shards {
        forget_deleted_rooms(&system, shard).await?;
    }
    system.call_with_retries(v1::DeleteProjectRequest { name: format!("projects/{project}") }).await?;
    tracing::info!(project, "project deleted");
    Ok(Next::Done)
}

async fn scan(system: &Client, shard: u32) -> Result<v1::ScanProjectRoomsResponse> {
    let request = v1::ScanProjectRoomsRequest { parent: format!("shards/{shard}"), only_locked: false };
    system.call_with_retries(request).await
}

async fn delete_room(system: &Client, room: &str) -> Result<()> {
    let request = v1::DeleteRoomRequest { name: format!("rooms/{room}"), ..Default::default() };
    unless(ErrorReason::RoomNotFound, system.call_with_retries(request).await).map(drop)
}

async fn forget_deleted_rooms(system: &Client, shard: u32) -> Result<()> {
    let request = v1::ForgetRoomLivesRequest { parent: format!("shards/{shard}") };
    loop {
        let forgotten = unless(ErrorReason::NotYetAvailable, system.call_with_retries(request.clone()).await)?;
        if !forgotten.is_some_and(|forgotten| forgotten.more) {
            return Ok(());
        }
    }
}
