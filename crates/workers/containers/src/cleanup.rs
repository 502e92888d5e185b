//! Removes containers: on request, at the end of their room run, and with their project.
//!
//! The end of a run removes the containers that exist then. Each container also has a chain of checks, stored before
//! its creation, which finds it if its start was interrupted or outlasted the run.

use std::future::ready;
use std::time::Duration;

use conclave_backends::{BackendError, Container, ImageScope, State, Stop};
use conclave_edge::Transaction;
use conclave_proto::v1::GetRunRequest;
use conclave_worker::{Dispatch, Event, Job, JobKind, Next, Worker};
use futures::future::{join, join_all};

use crate::engine::Engine;
use crate::error::of_backend;
use crate::name::{Name, PROJECT, ROOM, RUN, SERVICE, is_started_by_user, label, to_message};
use crate::run::active_run;
use crate::{Containers, Result, folders, lease, logs};

const SWEEP: JobKind = JobKind { name: "container-sweep", concurrency: 32, timeout: Duration::from_secs(900) };
const CHECK: JobKind = JobKind { name: "container-check", concurrency: 64, ..SWEEP };
const FORGET: JobKind = JobKind { name: "container-forget", ..SWEEP };
const TIDY_INTERVAL: Duration = Duration::from_secs(5);
/// Number of those intervals after which idle networks and old copies go.
const TIDY_ROUNDS: u32 = 12;
const FIRST_CHECK_MS: u64 = 5_000;
const CHECK_INTERVAL_MS: u64 = 60_000;

/// The cause of a removal. Only a request also removes the log of a container without a service.
#[derive(Clone, Copy, PartialEq)]
pub enum Occasion {
    Request,
    EndOfRun,
    Shutdown,
}

/// Lets the worker remove containers, and keep their folders in step. Must be called inside a tokio runtime.
pub fn add_jobs(worker: &mut Worker, containers: &Containers) {
    if !containers.has_backend() {
        return;
    }
    worker.listen(|_, events| ready(Ok(events.iter().filter_map(sweep_job).collect())));
    let swept = containers.clone();
    worker.handle(SWEEP, move |attempt| sweep(swept.clone(), attempt.job));
    let checked = containers.clone();
    worker.handle(CHECK, move |attempt| check(checked.clone(), attempt.job));
    conclave_records::rooms::send_job_on_erasure(worker, FORGET.name);
    let forgetting = containers.clone();
    worker.handle(FORGET, move |attempt| forget_room(forgetting.clone(), attempt.job));
    let following = Box::pin(join(folders::follow_all(containers.clone()), tidy(containers.clone())));
    tokio::spawn(worker.edge().closing().clone().run_until_cancelled_owned(following));
}

impl Containers {
    /// Removes a project's containers, images and network. Can be repeated.
    pub async fn delete_project(&self, project: &str) -> Result<()> {
        if !self.has_backend() {
            return Ok(());
        }
        let engine = self.engine().await?;
        for container in engine.list(&[(PROJECT, project)]).await? {
            folders::remove(&engine, &container.id).await?;
        }
        engine.backend.remove_project(project).await.map_err(of_backend)?;
        forget_copies(&engine, &format!("{project}.")).await
    }

    /// Refuses further starts in this process, and removes all containers of the cluster.
    pub async fn shut_down(&self) -> Result<()> {
        let engine = self.engine().await?;
        *engine.accepts_starts.write().await = false;
        let all = engine.list(&[]).await?;
        let removals =
            join_all(all.iter().map(|container| remove(&engine, container, Stop::Gracefully, Occasion::Shutdown)))
                .await;
        removals.into_iter().collect::<Result<()>>()?;
        // This process's user may be unable to delete the data folder otherwise.
        forget_copies(&engine, "").await
    }
}

/// Ends a container, brings its last files to the room, and removes it.
pub async fn remove(engine: &Engine, container: &Container, stop: Stop, occasion: Occasion) -> Result<()> {
    if container.state == State::Running {
        match engine.backend.stop(&container.id, stop).await {
            Ok(()) | Err(BackendError::NotFound) => {}
            Err(error) => return Err(of_backend(error)),
        }
    }
    let loss = save_and_remove_folders(engine, &container.id).await?;
    let is_remembered = occasion != Occasion::Request || !label(container, SERVICE).is_empty();
    if container.state != State::Created
        && is_remembered
        && let Err(error) = Box::pin(remember(engine, container, loss, occasion)).await
    {
        tracing::info!(%error, container = container.id, "log of a container was not kept");
    }
    engine.backend.remove(&container.id).await.map_err(of_backend)?;
    if is_started_by_user(container) {
        // The container's next check repeats this.
        let _ = Name::of(container).in_run(&engine.edge, label(container, RUN)).keep_awake(None).await;
    }
    Ok(())
}

/// Keeps the log and the reason of the end. `loss` describes files that did not reach the room.
async fn remember(engine: &Engine, container: &Container, loss: Option<String>, occasion: Occasion) -> Result<()> {
    let mut ended = engine.backend.inspect(&container.id).await.map_err(of_backend)?;
    let stopped = match occasion {
        Occasion::EndOfRun => stopped_with_run(engine, container).await,
        Occasion::Shutdown if container.state == State::Running => Some("stopped with `conclave dev`".into()),
        _ => None,
    };
    let reasons = Vec::from_iter([stopped, loss.or(ended.exit_reason)].into_iter().flatten());
    ended.exit_reason = Some(reasons.join("; "));
    let kept = logs::keep(engine, &ended).await;
    if occasion == Occasion::EndOfRun && is_started_by_user(container) {
        Name::of(container).in_run(&engine.edge, label(container, RUN)).record_removal(&to_message(&ended)).await?;
    }
    kept
}

/// Returns the reason if the container outlived its run, also if an interrupted removal has stopped it since.
async fn stopped_with_run(engine: &Engine, container: &Container) -> Option<String> {
    let name = format!("rooms/{}/runs/{}", label(container, ROOM), label(container, RUN));
    let run = Box::pin(engine.edge.own_actor(&container.project).call(GetRunRequest { name })).await;
    let end = run.ok().and_then(|found| found.run?.end_time?.try_into().ok()).unwrap_or_else(|| engine.edge.now());
    if matches!(container.state, State::Exited { time, .. } if time < end) {
        return None;
    }
    let limit = engine.options.keep_awake;
    // The limit began before the image was pulled, and some engines report whole seconds.
    let is_overdue = is_started_by_user(container) && container.create_time + limit.mul_f32(0.9) <= end;
    let why = format!(", which a container delays by at most {} s (containers.keep_awake)", limit.as_secs());
    Some(format!("stopped at the end of the room's run{}", if is_overdue { &why } else { "" }))
}

pub async fn schedule_check(engine: &Engine, name: &Name, run: &str) -> Result<()> {
    let mut transaction = Transaction::default();
    transaction.send_job(
        Job::new(CHECK.name, &name.project, &name.key(), &(name, run)).due_at(engine.edge.now_ms() + FIRST_CHECK_MS),
    );
    Box::pin(transaction.commit(&engine.records(&name.project))).await.map(drop)
}

/// Returns the reason if files were lost.
async fn save_and_remove_folders(engine: &Engine, key: &str) -> Result<Option<String>> {
    let loss = folders::finish(engine, key).await.err();
    match &loss {
        Some(error) if error.is_transient() => return Err(error.clone()),
        Some(error) => tracing::warn!(%error, container = key, "last files of a container did not reach its room"),
        None => {}
    }
    folders::remove(engine, key).await.map(|()| loss.map(|error| error.message))
}

async fn forget_room(containers: Containers, job: Job) -> Result<Next> {
    let engine = containers.engine().await?;
    let uid: String = job.input()?;
    logs::delete_room(&engine.edge, &job.project, &uid).await?;
    forget_copies(&engine, &format!("{}.{uid}.", job.project)).await?;
    let scope = ImageScope { project: job.project, owner: uid, shares: false };
    engine.backend.delete_own_images(&scope).await.map(|()| Next::Done).map_err(of_backend)
}

async fn forget_copies(engine: &Engine, prefix: &str) -> Result<()> {
    engine.root.iter().for_each(|root| folders::copies::forget(root, prefix));
    folders::empty_trash(engine).await
}

async fn tidy(containers: Containers) {
    for round in (1..=TIDY_ROUNDS).cycle() {
        tokio::time::sleep(TIDY_INTERVAL).await;
        let Ok(engine) = containers.engine().await else { continue };
        let Some(root) = &engine.root else { return };
        let emptied = folders::empty_trash(&engine).await;
        if round == TIDY_ROUNDS {
            emptied.unwrap_or_else(|error| tracing::warn!(%error, "folder of a container was not removed"));
            folders::copies::expire(root, engine.edge.now());
            if let Err(BackendError::Failed(reason)) = engine.backend.tidy_networks().await {
                tracing::warn!(reason, "networks of containers were not tidied");
            }
        }
    }
}

fn sweep_job(event: &Event) -> Option<Dispatch> {
    let run = event.data.get("run").filter(|_| event.kind == "run.ended")?;
    Some(Dispatch { cause: event.id.clone(), job: Job::new(SWEEP.name, &event.project, &event.room, run) })
}

async fn sweep(containers: Containers, job: Job) -> Result<Next> {
    let engine = containers.engine().await?;
    let run: String = job.input()?;
    let found = engine.list(&[(PROJECT, &job.project), (ROOM, &job.key), (RUN, &run)]).await?;
    let removals = join_all(found.iter().map(|container| keep_if_wanted(&engine, Name::of(container), &run))).await;
    removals.into_iter().try_for_each(|kept| kept.map(drop)).map(|()| Next::Done)
}

async fn check(containers: Containers, job: Job) -> Result<Next> {
    let (name, run): (Name, String) = job.input()?;
    let engine = containers.engine().await?;
    let is_kept = keep_if_wanted(&engine, name, &run).await?;
    Ok(if is_kept { Next::Job(job.due_at(engine.edge.now_ms() + CHECK_INTERVAL_MS)) } else { Next::Done })
}

/// Removes the container of this run, unless it has started and the run is active. Returns true if it stays.
async fn keep_if_wanted(engine: &Engine, name: Name, run: &str) -> Result<bool> {
    let work = async {
        let container = match engine.find(&name).await? {
            None => {
                save_and_remove_folders(engine, &name.key()).await?;
                name.in_run(&engine.edge, run).keep_awake(None).await?;
                // An interrupted start or removal can leave the content of mounts without a container.
                return engine.backend.remove(&name.key()).await.map(|()| false).map_err(of_backend);
            }
            Some(newer) if label(&newer, RUN) != run => return Ok(false),
            Some(container) => container,
        };
        let is_active = active_run(engine, &name.project, &name.room).await?.is_some_and(|active| active.id == run);
        if is_active && container.state != State::Created {
            return Ok(true);
        }
        remove(engine, &container, Stop::Gracefully, Occasion::EndOfRun).await.map(|()| false)
    };
    lease::hold(engine, &name, Box::pin(work)).await
}
