//! Handlers of `RoomRecordService`. An imported record passes the same checks as the request that could have made it.

use std::sync::Arc;

use conclave_auth::root_key::NONCE_BYTES;
use conclave_auth::{Claims, SecretIdentity};
use conclave_proto::items::MAX_CONTENT_TYPE_BYTES;
use conclave_proto::messages::encode_required_message;
use conclave_proto::methods::Call;
use conclave_proto::v1::archive_record::Kind;
use conclave_proto::v1::archived_signals::Kept;
use conclave_proto::v1::{self, ErrorReason};
use conclave_room::archive::Archived;
use conclave_room::operation::ImportRecords;
use conclave_room::{Configure, FLOW_LEVEL, Operation, Outcome, Refusal, StepState};
use conclave_room_wire::refusal::refused;
use conclave_room_wire::{archive, output};
use conclave_types::job::{
    MAX_APPEND_BYTES, MAX_CHILD_DEPTH, MAX_KEPT_SIGNALS, MAX_OPEN_WAITS, MAX_PROGRESS_BYTES, MAX_RESULT_BYTES,
    MAX_STEP_NAME_BYTES,
};
use conclave_types::limits::{
    MAX_COMMIT_RECORDS, MAX_GROUP_BYTES, MAX_MESSAGE_ID_BYTES, MAX_PAGE_SIZE, MAX_REASON_BYTES, MAX_SECRET_BYTES,
};
use conclave_types::{RoomName, ShardId};

use super::calls::Unary;
use super::context::Context;
use super::handler::{self, Admission, Handler, read, write};
use super::target::Room;
use crate::archive::Pages;
use crate::documents::versions::build_create_version_operation;
use crate::faults::Fault;
use crate::files::requests::check_size;
use crate::files::share;
use crate::queues::admission;
use crate::serving::Serving;
use crate::shard::broken;
use crate::{files, jobs, rooms, scope, state};

const STAGING_PREFIX: &str = "_system-import-";
/// Bound on the consumer's name in the history of a dead letter.
const MAX_CONSUMER_BYTES: usize = 1 << 10;

impl Handler for v1::ReadRoomRecordsRequest {
    type Target = Room;

    fn trashed_room(&self) -> &str {
        &self.trash_id
    }

    async fn admit(self, ctx: &Context, _: Room) -> Admission<Self> {
        read(ctx, |ctx| async move {
            let v1::ReadRoomRecordsRequest { snapshot, page, keep_only, find_secrets, trash_id, .. } = self;
            let exports = &ctx.leading.exports;
            if snapshot.is_empty() {
                let tables = match trash_id.is_empty() {
                    true => ctx.linearizable_snapshot().await?.0,
                    false => ctx.shard.snapshot_with_trashed_room(ctx.room)?,
                };
                if find_secrets {
                    let secrets = conclave_room::read::secrets(&tables, ctx.shard.id(), ctx.room).map_err(broken)?;
                    return Ok(v1::ReadRoomRecordsResponse { has_secrets: !secrets.is_empty(), ..Default::default() });
                }
                let snapshot = format!("{:x}", u128::from_be_bytes(random()?));
                exports.add(&ctx.claims.project, ctx.room, &snapshot, Pages::new(tables, ctx.shard.id(), ctx.room))?;
                return Ok(v1::ReadRoomRecordsResponse { snapshot, more: true, ..Default::default() });
            }
            let pages = exports.find(ctx.room, &snapshot)?;
            if keep_only {
                return Ok(v1::ReadRoomRecordsResponse { snapshot, more: true, ..Default::default() });
            }
            let (mut records, more) = ctx.shard.workers().request(move || pages.lock().read(page)).await??;
            if !more {
                exports.mark_finished(ctx.room, &snapshot);
            }
            records.iter_mut().try_for_each(|record| decrypt(&ctx, record))?;
            Ok(v1::ReadRoomRecordsResponse { snapshot, records, more, has_secrets: false })
        })
    }
}

impl Unary for v1::FindStagingRoomRequest {
    async fn serve(self, serving: &Serving, claims: Arc<Claims>) -> Result<v1::FindStagingRoomResponse, Fault> {
        scope::check(&claims, Self::METHOD.scope, scope::Resource::Room)?;
        let (room, Room) = handler::resolve(&claims, &self)?;
        let (shard, slot) = serving.shard_of(&claims, &room)?;
        shard.read_barrier().await?;
        let found = conclave_room::read::find_room(&shard.tables(), shard.id(), slot, &claims.project, &room);
        if found.map_err(broken)?.is_some() {
            return Err(refused(Refusal::RoomExists));
        }
        let start = u128::from(u64::from_be_bytes(random()?));
        // One name in 16,384 has the slot.
        let names = (start..).filter_map(|number| format!("{STAGING_PREFIX}{number:x}").parse::<RoomName>().ok());
        let mut fitting = names.filter(move |name| conclave_placement::slot(&claims.project, name) == slot);
        let name = shard.workers().request(move || fitting.next()).await?;
        Ok(v1::FindStagingRoomResponse { room: name.ok_or_else(|| Fault::internal("a room's name"))?.to_string() })
    }
}

impl Handler for v1::WriteRoomRecordsRequest {
    type Target = Room;

    async fn admit(self, ctx: &Context, _: Room) -> Admission<Self> {
        check_size("records", MAX_COMMIT_RECORDS, self.records.len())?;
        let publish_as = (!self.publish_as.is_empty()).then(|| self.publish_as.parse::<RoomName>()).transpose()?;
        if let Some(name) = &publish_as {
            name.check_not_system()?;
            let has_slot = conclave_placement::slot(&ctx.claims.project, name) == ctx.room.slot;
            if !has_slot || !ctx.room_name.as_str().starts_with(STAGING_PREFIX) {
                return Err(Fault::field_invalid("publish_as", "must be the name that FindStagingRoom was given"));
            }
        }
        let records = self.records.into_iter().map(|record| admit_record(ctx, record)).collect::<Result<_, _>>()?;
        let max_shard_bytes = share::max_shard_bytes(&ctx.shard, &ctx.claims.project).await?;
        let operation = ImportRecords { room: ctx.room, records, publish_as, max_shard_bytes };
        write(operation, |_, outcome| match outcome {
            Outcome::RoomUpdated { revision } => Ok(v1::WriteRoomRecordsResponse { revision: revision.0 }),
            other => Err(Self::fault(other)),
        })
    }
}

impl Unary for v1::ScanProjectRoomsRequest {
    async fn serve(self, serving: &Serving, claims: Arc<Claims>) -> Result<v1::ScanProjectRoomsResponse, Fault> {
        scope::check(&claims, Self::METHOD.scope, scope::Resource::Room)?;
        let shard = serving.shard(ShardId::from_resource_name(&self.parent)?)?;
        shard.read_barrier().await?;
        let tables = shard.snapshot_tables();
        let shard_count = serving.shard_count()?.into();
        if self.only_locked {
            let shard_id = shard.id();
            let search = move || conclave_room::read::first_locked_room(&tables, shard_id, &claims.project);
            let locked = shard.workers().scan(search).await?.map_err(broken)?;
            let rooms = locked.iter().map(ToString::to_string).collect();
            return Ok(v1::ScanProjectRoomsResponse { rooms, shard_count });
        }
        let mut rooms = Vec::new();
        let mut after = None;
        while rooms.len() < MAX_PAGE_SIZE as usize {
            let next = conclave_room::read::next_room_of_project(&tables, shard.id(), &claims.project, after.as_ref());
            let Some((uid, name)) = next.map_err(broken)? else { break };
            rooms.push(name.to_string());
            after = Some((uid.slot, name));
        }
        Ok(v1::ScanProjectRoomsResponse { rooms, shard_count })
    }
}

fn admit_record(ctx: &Context, mut record: v1::ArchiveRecord) -> Result<Archived, Fault> {
    if matches!(record.kind, Some(Kind::Job(_) | Kind::JobResult(_) | Kind::Stream(_) | Kind::StreamData(_))) {
        handler::check_level(ctx, &v1::GetJobRequest::METHOD)?;
    }
    let pins_settings = matches!(&record.kind, Some(Kind::Queue(queue)) if !queue.pinned_settings.is_empty());
    let is_of_wait = matches!(record.kind, Some(Kind::JobStep(_) | Kind::JobSignals(_)));
    if pins_settings || is_of_wait || record.job_flow.is_some() {
        handler::check_level(ctx, &v1::ListJobStepsRequest::METHOD)?;
    }
    let name = record.name.clone();
    let invalid =
        |why: &str| Fault::new(ErrorReason::ArchiveInvalid, format!("the archive has a bad record {name:.128}: {why}"));
    check_limits(ctx, &mut record).map_err(|fault| invalid(&fault.message))?;
    let mut archived = archive::parse(record).map_err(|why| invalid(why.0))?;
    let offset = ctx.leading.time.offset();
    match &mut archived {
        Archived::Secret(name, _, value) => {
            let identity = SecretIdentity { project: &ctx.claims.project, room: ctx.room, name };
            value.0 = ctx.root_key.encrypt_secret(identity, random::<NONCE_BYTES>()?, &value.0).into();
        }
        Archived::Entry(_, entry) => entry.expire_time = entry.expire_time.map(|time| offset.to_shard(time)),
        Archived::Job(_, job) => job.expire_time = job.expire_time.map(|time| offset.to_shard(time)),
        Archived::JobStep(_, _, step, _) => {
            if let StepState::Open { deadline: Some(deadline) } = &mut step.state {
                *deadline = offset.to_shard(*deadline);
            }
        }
        Archived::Stream(_, stream) => stream.update_time = offset.to_shard(stream.update_time),
        Archived::Item(_, item) => {
            item.due = item.due.map(|time| offset.to_shard(time));
            item.expires = item.expires.map(|time| offset.to_shard(time));
            // An older replica could not decode these fields.
            if ctx.shard.feature_level() < FLOW_LEVEL {
                item.uncounted = 0;
                item.origin = None;
            }
        }
        _ => {}
    }
    // A replica stops at a log entry that it cannot parse, so the leader tries it first.
    archive::record(ctx.room, archived).and_then(archive::parse).map_err(|why| invalid(why.0))
}

/// Also replaces the size of a version, by which hosts budget the memory for loading it.
fn check_limits(ctx: &Context, record: &mut v1::ArchiveRecord) -> Result<(), Fault> {
    match &mut record.kind {
        Some(Kind::Room(settings)) => {
            let v1::Room { metadata, annotations, message_retention, .. } = settings.room.clone().unwrap_or_default();
            rooms::update_room(
                ctx.room,
                v1::UpdateRoomRequest { metadata, annotations, message_retention, ..Default::default() },
            )?;
            check_size("skipped_revisions", MAX_COMMIT_RECORDS, settings.skipped_revisions.len())?;
            state::requests::update_limits(ctx.room, Some(settings.state_limits.unwrap_or_default()))?;
            files::requests::update_limits(ctx.room, Some(settings.file_limits.unwrap_or_default())).map(drop)
        }
        Some(Kind::Entry(entry)) => state::requests::check_entry_value_and_headers(&entry.value, &entry.headers),
        Some(Kind::Message(message)) => encode_required_message(message.content.as_ref()).map(drop),
        Some(Kind::Queue(queue)) => {
            admission::configure(ctx.room, record.name.parse()?, Configure::Create, queue.settings.clone()).map(drop)
        }
        Some(Kind::Item(item)) => {
            if item.content.as_ref().is_some_and(|content| content.keep_result.is_some()) {
                // An older replica could not decode the field.
                handler::check_level(ctx, &v1::GetJobRequest::METHOD)?;
            }
            let send = v1::SendItemsRequest { items: item.content.iter().cloned().collect(), ..Default::default() };
            admission::send_items(ctx.room, record.name.parse()?, item.sender.parse()?, send, || {
                ctx.leading.time.stamp()
            })?;
            item.dead_letter.iter().try_for_each(check_dead_letter)
        }
        Some(Kind::MessageId(id)) => check_size("id", MAX_MESSAGE_ID_BYTES, id.id.len()),
        Some(Kind::Version(version)) => {
            let request = v1::CreateDocumentVersionRequest { label: version.label.clone(), ..Default::default() };
            if let Operation::CreateVersion(create) =
                build_create_version_operation(&ctx.shard, ctx.room, record.name.parse()?, request)?
            {
                version.size_bytes = create.bytes;
            }
            Ok(())
        }
        Some(Kind::File(archived)) => {
            let file = archived.file.clone().unwrap_or_default();
            files::requests::check_embedded_data(&archived.data)?;
            files::requests::declared_sha256(&file.sha256)?;
            files::requests::attributes(file.content_type, file.metadata).map(drop)
        }
        Some(Kind::JobStep(step)) => check_step(step),
        Some(Kind::JobSignals(signals)) => {
            jobs::check_name("signal", &signals.signal)?;
            check_size("kept", MAX_KEPT_SIGNALS as usize, signals.kept.len())?;
            let check = |kept: &Kept| jobs::encode("value", MAX_RESULT_BYTES, kept.value.as_ref()).map(drop);
            signals.kept.iter().try_for_each(check)
        }
        Some(Kind::Job(job)) => {
            record.job_flow.iter().try_for_each(check_flow)?;
            job.keep_result.map(|time| output::keep_ms("keep_result", time)).transpose()?;
            jobs::encode("progress", MAX_PROGRESS_BYTES, job.progress.as_ref())?;
            check_size("error", MAX_REASON_BYTES, job.error.len())
        }
        Some(Kind::JobResult(archived)) => {
            jobs::encode("result", MAX_RESULT_BYTES, archived.result.as_ref())?;
            check_size("step", MAX_STEP_NAME_BYTES, archived.step.len())
        }
        Some(Kind::Stream(stream)) => {
            stream.ttl.map(|time| output::keep_ms("ttl", time)).transpose()?;
            check_size("content_type", MAX_CONTENT_TYPE_BYTES, stream.content_type.len())?;
            check_size("error", MAX_REASON_BYTES, stream.error.len())
        }
        // An export joins appends.
        Some(Kind::StreamData(data)) => check_size("stream_data", 2 * MAX_APPEND_BYTES, data.len()),
        Some(Kind::Secret(secret)) => check_size("value", MAX_SECRET_BYTES, secret.value.len()),
        Some(Kind::Document(_) | Kind::Update(_) | Kind::Content(_)) | None => Ok(()),
    }
}

fn check_flow(flow: &v1::ArchivedJobFlow) -> Result<(), Fault> {
    check_size("awaited", MAX_OPEN_WAITS as usize, flow.awaited.len())?;
    flow.awaited.iter().try_for_each(|name| jobs::check_name("awaited", name))?;
    check_size("parent_step", MAX_STEP_NAME_BYTES, flow.parent_step.len())?;
    check_size("depth", MAX_CHILD_DEPTH as usize, flow.depth as usize)
}

fn check_step(step: &v1::JobStep) -> Result<(), Fault> {
    jobs::check_name("name", &step.name)?;
    check_size("signal", MAX_STEP_NAME_BYTES, step.signal.len())?;
    let is_error = step.kind() == v1::job_step::Kind::Child && step.state() == v1::job_step::State::Failed;
    jobs::encode("value", if is_error { MAX_REASON_BYTES } else { MAX_RESULT_BYTES }, step.value.as_ref()).map(drop)
}

fn check_dead_letter(dead: &v1::DeadLetter) -> Result<(), Fault> {
    for failure in &dead.failures {
        check_size("reason", MAX_REASON_BYTES, failure.reason.len())?;
        check_size("consumer", MAX_CONSUMER_BYTES, failure.consumer.len())?;
    }
    check_size("group", MAX_GROUP_BYTES, dead.group.len())
}

fn decrypt(ctx: &Context, record: &mut v1::ArchiveRecord) -> Result<(), Fault> {
    if let Some(Kind::Secret(secret)) = &mut record.kind {
        let identity = SecretIdentity { project: &ctx.claims.project, room: ctx.room, name: &record.name.parse()? };
        let value = ctx.root_key.decrypt_secret(identity, &secret.value);
        secret.value = value.ok_or_else(|| Fault::internal("the decryption of a stored secret"))?.into();
    }
    Ok(())
}

fn random<const N: usize>() -> Result<[u8; N], Fault> {
    let mut bytes = [0; N];
    getrandom::fill(&mut bytes).map_err(|_| Fault::internal("randomness"))?;
    Ok(bytes)
}
