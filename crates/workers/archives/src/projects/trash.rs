//! Moves deleted projects to the trash and back, and erases them. The cluster table says which step is due.
//!
//! While a project's rooms move, gateways admit only the edge [`EDGE`] to it. Hosts move rooms only as their own table
//! demands, so a late job cannot harm a project that has come back, or a new one with the same name.

use std::sync::Arc;
use std::time::Duration;

use conclave_client::Client;
use conclave_edge::{Edge, ServiceContext, Services, Transaction, last_path_segment};
use conclave_proto::v1::deleted_project::State;
use conclave_proto::v1::{self, DeletedProject};
use conclave_records::Result;
use conclave_records::fields::ms_of;
use conclave_types::limits::MAX_DELETED_PROJECTS;
use conclave_worker::{Attempt, Job, JobKind, Next, Worker};
use futures::future::BoxFuture;

use super::{SETTLE_MS, deletions_room, erasures};

/// Name of the edge whose participant is [`conclave_types::system::PROJECT_TRASH_PARTICIPANT`].
pub const EDGE: &str = "project-trash";

const MOVE: JobKind = JobKind { name: "move-project", concurrency: 8, timeout: Duration::from_secs(60 * 60) };
const EXPIRE: JobKind = JobKind { name: "expire-projects", concurrency: 1, ..MOVE };
/// Key of the id of the only job of [`EXPIRE`] that counts.
const EXPIRY_KEY: &str = "expiry";
/// Time between two looks at the disks. The space of an erased project should show before the next one goes.
const CHECK_INTERVAL_MS: u64 = 60_000;

/// The work of the native services. Each function gets the project's id, and must be safe to repeat.
pub struct Hooks {
    /// The edge [`EDGE`].
    pub edge: Edge,
    /// The edge [`super::EDGE`].
    pub deletion_edge: Edge,
    /// Stops all that acts for the project, and frees its unique names.
    pub close: Box<super::Cleanup>,
    /// Runs when the project is open again. The number is the time at which its return was asked for.
    pub reopen: Box<dyn Fn(Edge, String, u64) -> BoxFuture<'static, Result<()>> + Send + Sync>,
}

/// Serves the second halves of the methods, which a gateway calls after it has changed the cluster table.
pub(crate) fn add_methods(services: &mut Services, service: &'static str) {
    services.add(service, async |ctx: ServiceContext, _: v1::RestoreProjectRequest| {
        send_job(&ctx, Some(ctx.edge.now_ms())).await.map(|()| v1::RestoreProjectResponse::default())
    });
    services.add(service, async |ctx: ServiceContext, _: v1::PurgeProjectRequest| {
        send_job(&ctx, None).await.map(|()| v1::PurgeProjectResponse::default())
    });
}

pub fn add_jobs(worker: &mut Worker, hooks: Hooks) {
    let hooks = Arc::new(hooks);
    worker.handle(MOVE, move |attempt| advance_all(attempt, hooks.clone()));
    worker.handle(EXPIRE, expire);
    erasures::add_jobs(worker);
}

/// The jobs of one name run one after the other.
pub(super) async fn send_job(ctx: &ServiceContext, restore_ms: Option<u64>) -> Result<()> {
    let mut transaction = Transaction::default();
    transaction.send_job(Job { ordered: true, ..Job::new(MOVE.name, ctx.project(), ctx.project(), &restore_ms) });
    Box::pin(transaction.commit(&deletions_room(&ctx.edge))).await.map(drop)
}

/// Does the steps of all deletions of one name.
async fn advance_all(Attempt { edge, job, number }: Attempt, hooks: Arc<Hooks>) -> Result<Next> {
    if number == 1 {
        return Ok(Next::Later(Duration::from_millis(SETTLE_MS)));
    }
    let (client, name) = (deletions_room(&edge).actor.client()?, format!("projects/{}", job.project));
    // This call changes nothing, and returns once this worker has the newest cluster table.
    client.call_with_retries(v1::AdvanceDeletedProjectRequest { name: name.clone(), ..Default::default() }).await?;
    if let Some(job) = Box::pin(super::job_without_trash(&hooks.deletion_edge, &job.project)).await {
        return Ok(Next::Job(job));
    }
    loop {
        let deleted = list(&client).await?;
        match deleted.iter().find(|deleted| deleted.name == name && deleted.state() != State::Kept) {
            Some(deleted) if deleted.state() == State::Purging => Box::pin(erase(&edge, &client, deleted)).await?,
            Some(deleted) => Box::pin(advance(&client, &hooks, deleted)).await?,
            None if deleted.iter().any(|deleted| deleted.name == name) => break Box::pin(plan_expiry(&edge)).await?,
            None => break,
        }
    }
    if let Some(restore_ms) = job.input()? {
        Box::pin(erasures::release(&edge, &job.project, &list(&client).await?)).await?;
        (hooks.reopen)(edge, job.project, restore_ms).await?;
    }
    Ok(Next::Done)
}

async fn advance(client: &Client, hooks: &Hooks, deleted: &DeletedProject) -> Result<()> {
    let close = || (hooks.close)(hooks.edge.clone(), last_path_segment(&deleted.name));
    if deleted.state() == State::Deleting {
        close().await?;
    }
    move_rooms(client, deleted).await?;
    // The return may have overtaken the deletion's work.
    if deleted.state() == State::Restoring {
        close().await?;
    }
    finish(client, deleted).await
}

async fn erase(edge: &Edge, client: &Client, deleted: &DeletedProject) -> Result<()> {
    move_rooms(client, deleted).await?;
    erasures::forget(edge, deleted).await?;
    finish(client, deleted).await
}

/// Replaces the job that watches the trash, so that there is only one.
async fn plan_expiry(edge: &Edge) -> Result<()> {
    let id = uuid::Uuid::new_v4().to_string();
    let mut transaction = Transaction::default();
    transaction.put(EXPIRY_KEY, &id);
    transaction.send_job(Job::new(EXPIRE.name, "", EXPIRY_KEY, &id));
    Box::pin(transaction.commit(&deletions_room(edge))).await.map(drop)
}

/// Erases the projects whose period has ended, and the oldest if the trash is too large or a disk needs space.
async fn expire(Attempt { edge, job, .. }: Attempt) -> Result<Next> {
    let (room, id) = (deletions_room(&edge), job.input::<String>()?);
    if Box::pin(room.get::<String>(EXPIRY_KEY)).await?.is_none_or(|counting| counting.value != id) {
        return Ok(Next::Done);
    }
    let client = room.actor.client()?;
    let mut kept = list(&client).await?;
    kept.retain(|deleted| deleted.state() == State::Kept);
    let needs_space = match kept.last() {
        Some(oldest) => move_rooms(&client, oldest).await?,
        None => false,
    };
    let places = MAX_DELETED_PROJECTS.min(kept.len() - usize::from(needs_space));
    for (newer, deleted) in kept.iter().enumerate() {
        if newer >= places || ms_of(deleted.expire_time) <= Some(edge.now_ms()) {
            finish(&client, deleted).await?;
        }
    }
    let (purging, others): (Vec<_>, Vec<_>) =
        list(&client).await?.into_iter().partition(|deleted| deleted.state() == State::Purging);
    for deleted in &purging {
        Box::pin(erase(&edge, &client, deleted)).await?;
    }
    let ends = others.iter().filter(|deleted| deleted.state() == State::Kept).map(|deleted| ms_of(deleted.expire_time));
    Ok(match ends.flatten().min() {
        Some(end_ms) => Next::Later(Duration::from_millis(end_ms.saturating_sub(edge.now_ms()).min(CHECK_INTERVAL_MS))),
        None => Next::Done,
    })
}

pub(super) async fn list(client: &Client) -> Result<Vec<DeletedProject>> {
    Ok(client.call_with_retries(v1::ListDeletedProjectsRequest {}).await?.deleted_projects)
}

/// Lets every shard do what the project's state demands. Returns true if a shard needs space.
async fn move_rooms(client: &Client, deleted: &DeletedProject) -> Result<bool> {
    let (mut shard, mut needs_space) = (0, false);
    loop {
        let parent = format!("shards/{shard}");
        let request = v1::MoveProjectRoomsRequest { parent, id: deleted.id.clone(), state: deleted.state };
        let moved = client.call_with_retries(request).await?;
        needs_space |= moved.needs_space;
        shard += u32::from(!moved.more);
        if shard >= moved.shard_count {
            return Ok(needs_space);
        }
    }
}

async fn finish(client: &Client, deleted: &DeletedProject) -> Result<()> {
    let DeletedProject { name, id, state, .. } = deleted.clone();
    client.call_with_retries(v1::AdvanceDeletedProjectRequest { name: name.clone(), id, state }).await?;
    tracing::info!(project = name, step = deleted.state().as_str_name(), "deleted project has finished a step");
    Ok(())
}
