//! Handlers of `ScheduleService`.

use conclave_edge::{ServiceContext, Services, Transaction};
use conclave_proto::v1::schedule_run::State;
use conclave_proto::v1::{self, ErrorReason, Schedule, ScheduleRun, ScheduleSettings};
use conclave_records::fields::{check_queue, check_size, invalid, ms_of, time_of};
use conclave_records::{MAX_PLANS, Result, contended, etag, mask, put, rooms, trash};
use conclave_types::limits::MAX_REQUEST_ID_BYTES;
use uuid::Uuid;

use crate::records::{self, SCHEDULES, etag_of, with_etag};
use crate::restore::Schedules;
use crate::run::{CAUSE, cancel_next_run, set_next_run};
use crate::timetable::Timetable;
use crate::watermark::Watermark;
use crate::{finished, settings};

const SERVICE: &str = "schedules";
const MAX_NEXT_RUNS: usize = 100;
/// Maximum size of a page that is selected by id. So many of the largest schedules fit one response.
const MAX_PAGE_BY_ID: u32 = 32;

/// Serves `ScheduleService`.
pub fn add_methods(services: &mut Services) {
    services.add(SERVICE, create);
    services.add(SERVICE, get);
    services.add(SERVICE, list);
    services.add(SERVICE, update);
    services.add(SERVICE, delete);
    services.add(SERVICE, run_now);
    services.add(SERVICE, list_runs);
}

async fn create(ctx: ServiceContext, request: v1::CreateScheduleRequest) -> Result<v1::CreateScheduleResponse> {
    for _ in 0..MAX_PLANS {
        let stored = if request.replace {
            Box::pin(replace(&ctx, &request)).await
        } else {
            Box::pin(insert(&ctx, &request)).await
        };
        match stored.as_ref().err().and_then(|error| error.reason) {
            Some(ErrorReason::RecordExists | ErrorReason::RecordNotFound) if request.replace => continue,
            Some(ErrorReason::RecordLimit) => finished::plan_sweep(&records::open(&ctx.edge, ctx.project()), 0).await?,
            _ => {}
        }
        return Ok(v1::CreateScheduleResponse { schedule: Some(with_etag(stored?)) });
    }
    Err(contended())
}

async fn replace(ctx: &ServiceContext, request: &v1::CreateScheduleRequest) -> Result<Schedule> {
    let store = records::open(&ctx.edge, ctx.project());
    let Some(current) = store.get(&request.name).await? else { return insert(ctx, request).await };
    let (room, room_uid) = (SCHEDULES.parse(&request.name)?.room, &current.value.room_uid);
    if rooms::find(&ctx.actor(), room, room_uid).await?.is_none() {
        trash::give_way::<Schedules>(&ctx.edge, ctx.project(), room, room_uid).await?;
        return insert(ctx, request).await;
    }
    let change = |schedule: &mut Schedule, transaction: &mut Transaction| {
        let mut settings = request.settings.clone().unwrap_or_default();
        settings.paused |= schedule.settings.as_ref().is_some_and(|old| old.paused);
        apply(ctx, schedule, transaction, settings)
    };
    store.change(&request.name, current, &change).await
}

async fn insert(ctx: &ServiceContext, request: &v1::CreateScheduleRequest) -> Result<Schedule> {
    let name = SCHEDULES.parse(&request.name)?;
    let settings = request.settings.clone().unwrap_or_default();
    let now = ctx.edge.now_ms();
    let first = settings::check(ctx, &settings)?.first(now)?;
    let room = rooms::get(&ctx.actor(), name.room).await?;
    let mut schedule = Schedule {
        name: request.name.clone(),
        uid: Uuid::new_v4().to_string(),
        room_uid: room.uid,
        create_time: Some(time_of(now)),
        settings: Some(settings),
        creator: ctx.claims.participant.to_string(),
        ..Default::default()
    };
    let mut transaction = Transaction::default();
    put(&mut transaction, &records::id_key(name), &request.name, None);
    let watermark = Watermark { room_etag: room.etag, ..Default::default() };
    set_next_run(&mut schedule, &mut transaction, ctx.project(), Some(first), Some(&watermark));
    records::open(&ctx.edge, ctx.project()).create(&request.name, &schedule, transaction).await?;
    Ok(schedule)
}

async fn get(ctx: ServiceContext, request: v1::GetScheduleRequest) -> Result<v1::GetScheduleResponse> {
    let count = request.next_run_count as usize;
    check_size("next_run_count", MAX_NEXT_RUNS, count)?;
    let schedule = records::open(&ctx.edge, ctx.project()).find(&request.name).await?.value;
    let timetable = Timetable::new(&schedule.settings.clone().unwrap_or_default())?;
    let planned = |time| ScheduleRun { schedule_time: Some(time_of(time)), ..Default::default() };
    let first = ms_of(schedule.next_run_time).map(|due| timetable.postponed(due).unwrap_or(due));
    let next_runs = timetable.runs_from(first).take(count).map(planned).collect();
    Ok(v1::GetScheduleResponse { schedule: Some(with_etag(schedule)), next_runs })
}

async fn list(ctx: ServiceContext, request: v1::ListSchedulesRequest) -> Result<v1::ListSchedulesResponse> {
    let v1::ListSchedulesRequest { parent, page_size, page_token, id } = request;
    let store = records::open(&ctx.edge, ctx.project());
    if id.is_empty() {
        let (schedules, next_page_token) = store.list(&parent, page_size, page_token).await?;
        return Ok(v1::ListSchedulesResponse {
            schedules: schedules.into_iter().map(with_etag).collect(),
            next_page_token,
        });
    }
    if parent != "rooms/-" {
        return Err(invalid("id", "needs the parent rooms/-; in one room, use GetSchedule"));
    }
    let page_size = if page_size == 0 { MAX_PAGE_BY_ID } else { page_size.min(MAX_PAGE_BY_ID) };
    let (names, next_page_token) = store.read_page::<String>(records::id_prefix(&id), page_size, page_token).await?;
    let mut schedules = Vec::new();
    for name in names {
        schedules.extend(store.get(&name).await?.map(|schedule| with_etag(schedule.value)));
    }
    Ok(v1::ListSchedulesResponse { schedules, next_page_token })
}

async fn update(ctx: ServiceContext, request: v1::UpdateScheduleRequest) -> Result<v1::UpdateScheduleResponse> {
    let (new, paths) = mask::changes(request.settings, request.update_mask.as_ref(), settings::fields)?;
    let change = |schedule: &mut Schedule, transaction: &mut Transaction| -> Result<()> {
        etag::check(&request.etag, &etag_of(schedule))?;
        let mut settings = schedule.settings.clone().unwrap_or_default();
        paths.iter().try_for_each(|path| settings::update(&mut settings, &new, path))?;
        apply(&ctx, schedule, transaction, settings)
    };
    let store = records::open(&ctx.edge, ctx.project());
    let current = store.find(&request.name).await?;
    Ok(v1::UpdateScheduleResponse { schedule: Some(with_etag(store.change(&request.name, current, &change).await?)) })
}

/// Gives a schedule new settings, and the next run that follows from them.
fn apply(
    ctx: &ServiceContext,
    schedule: &mut Schedule,
    transaction: &mut Transaction,
    settings: ScheduleSettings,
) -> Result<()> {
    let timetable = settings::check(ctx, &settings)?;
    let before = schedule.clone();
    let old = schedule.settings.replace(settings.clone()).unwrap_or_default();
    if settings.queue != old.queue {
        schedule.last_item = 0;
    }
    let is_retimed = settings.timing != old.timing || settings.time_zone != old.time_zone;
    let next = if is_retimed || (old.paused && !settings.paused) {
        let restored = ms_of(schedule.next_run_time).filter(|_| !is_retimed);
        Some(restored.map_or_else(|| timetable.first(ctx.edge.now_ms()), Ok)?)
    } else if settings.paused && !old.paused {
        None
    } else {
        return Ok(());
    };
    set_next_run(schedule, transaction, ctx.project(), next, None);
    // The review after a pause can come so late that it finds the old job wanted again.
    cancel_next_run(if old.paused { schedule } else { &before }, transaction, ctx.project());
    Ok(())
}

async fn delete(ctx: ServiceContext, request: v1::DeleteScheduleRequest) -> Result<v1::DeleteScheduleResponse> {
    let store = records::open(&ctx.edge, ctx.project());
    let uid = store.find(&request.name).await?.value.uid;
    records::delete_if_unchanged(&store, &request.name, &uid, &request.etag).await?;
    Ok(v1::DeleteScheduleResponse {})
}

async fn run_now(ctx: ServiceContext, request: v1::RunScheduleRequest) -> Result<v1::RunScheduleResponse> {
    check_size("request_id", MAX_REQUEST_ID_BYTES, request.request_id.len())?;
    let name = SCHEDULES.parse(&request.name)?;
    let store = records::open(&ctx.edge, ctx.project());
    let current = store.find(&request.name).await?;
    let settings = current.value.settings.clone().unwrap_or_default();
    check_queue(&ctx, &settings.queue)?;
    let actor = ctx.actor();
    rooms::find(&actor, name.room, &current.value.room_uid).await?.ok_or_else(|| SCHEDULES.not_found())?;

    let now = ctx.edge.now_ms();
    let mut item = settings::item(&settings, name.id, now);
    if !request.request_id.is_empty() {
        item.message_id = format!("{}/{}", current.value.uid, request.request_id);
    }
    let parent = format!("rooms/{}/queues/{}", name.room, settings.queue);
    let sent = actor.call(v1::SendItemsRequest { parent, items: vec![item], ..Default::default() }).await?;
    rooms::wake(&actor, name.room, CAUSE).await?;

    let run = ScheduleRun {
        schedule_time: Some(time_of(now)),
        state: State::Sent.into(),
        manual: true,
        ..Default::default()
    };
    let record = |schedule: &mut Schedule, transaction: &mut Transaction| -> Result<()> {
        let is_recorded = !sent.duplicates.is_empty() && schedule.last_run.as_ref().is_some_and(|last| last.manual);
        if !is_recorded {
            records::add_run(schedule, transaction, run.clone(), ctx.edge.now_ms());
        }
        Ok(())
    };
    Ok(v1::RunScheduleResponse { run: store.change(&request.name, current, &record).await?.last_run })
}

async fn list_runs(ctx: ServiceContext, request: v1::ListScheduleRunsRequest) -> Result<v1::ListScheduleRunsResponse> {
    let store = records::open(&ctx.edge, ctx.project());
    let prefix = records::runs_prefix(&store.find(&request.parent).await?.value);
    let (runs, next_page_token) = store.read_page(prefix, request.page_size, request.page_token).await?;
    Ok(v1::ListScheduleRunsResponse { runs, next_page_token })
}
