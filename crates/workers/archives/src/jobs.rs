//! Copies the source of a fork, publishes a complete room, and removes what an abandoned import has written.

use std::time::Duration;

use conclave_client::Client;
use conclave_edge::{Edge, Transaction, last_path_segment};
use conclave_proto::v1::room_import::State;
use conclave_proto::v1::{self, ArchiveChunk, ErrorReason};
use conclave_records::fields::ms_of;
use conclave_records::{Result, rooms};
use conclave_worker::{Attempt, Job, JobKind, Next, Worker};
use prost::Message;
use serde::{Deserialize, Serialize};

use crate::export::Position;
use crate::records::{self, Import, Record};
use crate::{invalid, is_temporary, system_client, tables_room, unless};

const KIND: JobKind = JobKind { name: "imports", concurrency: 32, timeout: Duration::from_secs(24 * 60 * 60) };
const IDLE_MS: u64 = 60 * 60 * 1_000;
const MAX_FORK_ATTEMPTS: u32 = 10;

/// The payload of a job, whose key is the import's name.
#[derive(Serialize, Deserialize)]
enum Task {
    Complete,
    Expire,
    Discard { room: String, staging: String, room_uid: String },
}

pub fn add_jobs(worker: &mut Worker) {
    worker.handle(KIND, run);
}

pub fn completion(project: &str, name: &str) -> Job {
    Job::new(KIND.name, project, name, &Task::Complete)
}

pub fn expiry(project: &str, name: &str, progress_ms: u64) -> Job {
    Job::new(KIND.name, project, name, &Task::Expire).due_at(progress_ms + IDLE_MS)
}

/// Returns a transaction that has the staging room removed, unless it was published.
pub fn discarding(project: &str, record: &Record) -> Transaction {
    let Record { public, room, staging, room_uid, .. } = record.clone();
    let mut transaction = Transaction::default();
    if public.state() != State::Done {
        transaction.send_job(Job::new(KIND.name, project, &public.name, &Task::Discard { room, staging, room_uid }));
    }
    transaction
}

pub async fn find_staging_room(system: &Client, room: &str) -> Result<String> {
    let found = system.call_with_retries(v1::FindStagingRoomRequest { parent: format!("rooms/{room}") }).await?;
    Ok(format!("rooms/{}", found.room))
}

async fn run(Attempt { edge, job, number }: Attempt) -> Result<Next> {
    match job.input()? {
        Task::Expire => Box::pin(expire(&edge, &job)).await,
        Task::Discard { room, staging, room_uid } => {
            Box::pin(discard(&edge, &job.project, &room, staging, &room_uid)).await?;
            // A writer that has not noticed the end yet can create a room again, so look once more.
            Ok(if job.due_ms == 0 { Next::Job(job.due_at(edge.now_ms() + IDLE_MS)) } else { Next::Done })
        }
        Task::Complete => {
            let import = unless(ErrorReason::RecordNotFound, Import::load(&edge, &job.project, &job.key).await)?;
            if let Some(mut import) = import.filter(|import| import.record.public.state() == State::Running)
                && let Err(error) = Box::pin(import.complete()).await
            {
                if is_temporary(&error) && (import.record.is_complete || number < MAX_FORK_ATTEMPTS) {
                    return Err(error);
                }
                import.fail(&error).await?;
            }
            Ok(Next::Done)
        }
    }
}

async fn expire(edge: &Edge, job: &Job) -> Result<Next> {
    let store = records::open(edge, &job.project);
    let progress_ms = |record: &Record| ms_of(record.public.update_time).unwrap_or(0);
    let plan =
        |record: &Record| (progress_ms(record) + IDLE_MS <= edge.now_ms()).then(|| discarding(&job.project, record));
    store.delete(&job.key, &plan).await?;
    let remaining = store.get(&job.key).await?;
    Ok(remaining.map_or(Next::Done, |stored| Next::Job(expiry(&job.project, &job.key, progress_ms(&stored.value)))))
}

async fn discard(edge: &Edge, project: &str, room: &str, staging: String, room_uid: &str) -> Result<()> {
    let system = system_client(edge, project)?;
    let request = v1::GetRoomRequest { name: staging.clone(), ..Default::default() };
    let found = unless(ErrorReason::RoomNotFound, system.call_with_retries(request).await)?;
    // Publishing changes the name and the etag, so a room that has just become visible is not deleted.
    if let Some(v1::Room { name, etag, .. }) = found.and_then(|found| found.room).filter(|found| found.name == staging)
    {
        system.call_with_retries(v1::DeleteRoomRequest { name, etag, ..Default::default() }).await?;
    }
    if !room_uid.is_empty() && rooms::find(&edge.own_actor(project), room, room_uid).await?.is_none() {
        let request = v1::DeleteRoomRequest { name: tables_room(room_uid), ..Default::default() };
        unless(ErrorReason::RoomNotFound, system.call_with_retries(request).await)?;
    }
    Ok(())
}

impl Import {
    async fn complete(&mut self) -> Result<()> {
        if !self.record.is_complete {
            Box::pin(self.copy_source()).await?;
        }
        let owner = self.edge.own_actor(&self.project);
        if rooms::find(&owner, &self.record.room, &self.record.room_uid).await?.is_none() {
            let request = v1::WriteRoomRecordsRequest {
                parent: self.record.staging.clone(),
                publish_as: self.record.room.clone(),
                ..Default::default()
            };
            let published = self.system.call_with_retries(request).await;
            // A repeated call no longer finds the staging room.
            if published.is_err() && rooms::find(&owner, &self.record.room, &self.record.room_uid).await?.is_none() {
                published?;
            }
        }
        Box::pin(self.create_settings(&owner.client()?)).await?;
        self.record.public.set_state(State::Done);
        self.save(Transaction::default()).await
    }

    async fn copy_source(&mut self) -> Result<()> {
        // The snapshot of an earlier attempt is gone, so this one starts in another room.
        if !self.record.room_uid.is_empty() {
            let staging = find_staging_room(&self.system, &self.record.room).await?;
            let transaction = discarding(&self.project, &self.record);
            self.record = Record {
                staging,
                room_uid: String::new(),
                upload: None,
                file_limits: Vec::new(),
                ..self.record.clone()
            };
            self.record.public.frames = 0;
            self.record.public.size_bytes = 0;
            self.save(transaction).await?;
        }
        let export = self.record.export_of_source(&self.edge, &self.project)?;
        let mut position = Position::default();
        while !self.record.is_complete {
            let frame = Box::pin(export.next(&mut position)).await?;
            Box::pin(self.write(frame, &[])).await?;
            self.save(Transaction::default()).await?;
        }
        Ok(())
    }

    async fn create_settings(&mut self, owner: &Client) -> Result<()> {
        let mut page_token = String::new();
        loop {
            let (chunks, next) = self.store.read_page::<ArchiveChunk>(self.settings_prefix(), 0, page_token).await?;
            for chunk in chunks {
                let (subject, created) = create_paused(owner, &self.record, chunk).await;
                match created {
                    Err(error) if is_temporary(&error) => return Err(error),
                    Err(error) => self.warn(format!("{subject:.140} was left out: {:.256}", error.message)),
                    _ => {}
                }
            }
            if next.is_empty() {
                return Ok(());
            }
            page_token = next;
        }
    }
}

/// Creates the chunk's one schedule or service. Also returns its description for a warning.
async fn create_paused(owner: &Client, import: &Record, mut chunk: ArchiveChunk) -> (String, Result<()>) {
    let parent = format!("rooms/{}", import.room);
    if let Some(text) = chunk.services.pop() {
        let source = Some(v1::ServiceSource { text, ..Default::default() });
        let request = v1::CreateServiceRequest { parent, source, paused: true, replace: true, ..Default::default() };
        return ("a service".into(), owner.call_with_retries(request).await.map(drop));
    }
    let Ok(schedule) = v1::Schedule::decode(chunk.schedules.pop().unwrap_or_default()) else {
        return ("a schedule".into(), Err(invalid("is malformed")));
    };
    let id = last_path_segment(&schedule.name);
    let settings = Some(v1::ScheduleSettings { paused: true, ..schedule.settings.unwrap_or_default() });
    let request =
        v1::CreateScheduleRequest { name: format!("{parent}/schedules/{id}"), settings, ..Default::default() };
    (format!("the schedule {id}"), Box::pin(create_schedule(owner, request, &import.room_uid)).await)
}

/// An earlier attempt may have created the schedule, and a deleted room with the same name may still have one.
async fn create_schedule(owner: &Client, request: v1::CreateScheduleRequest, room_uid: &str) -> Result<()> {
    let get = v1::GetScheduleRequest { name: request.name.clone(), ..Default::default() };
    if let Some(found) = unless(ErrorReason::RecordNotFound, owner.call_with_retries(get).await)? {
        if found.schedule.is_some_and(|schedule| schedule.room_uid == room_uid) {
            return Ok(());
        }
        let delete = v1::DeleteScheduleRequest { name: request.name.clone(), ..Default::default() };
        unless(ErrorReason::RecordNotFound, owner.call_with_retries(delete).await)?;
    }
    unless(ErrorReason::RecordExists, owner.call_with_retries(request).await).map(drop)
}
