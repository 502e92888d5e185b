//! Implements `conclave schedules …`.

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use conclave_client::Client;
use conclave_proto::time::ms_of_duration;
use conclave_proto::v1::schedule_settings::{MissedRuns, Timing};
use conclave_proto::v1::{self, Schedule, ScheduleRun, ScheduleSettings};
use conclave_types::limits::MAX_PAGE_SIZE;
use serde_json::{Value, json};

use super::access_output::{self, optional, time};
use super::payload;
use super::service_records::{mask, parent, print_deleted, print_details, row, word};
use crate::flags::schedules::{Missed, ScheduleArgs, ScheduleChange, SchedulesCommand};
use crate::flags::{ClientFlags, Output, written_duration};

const COLUMNS: [&str; 8] = ["room", "id", "queue", "timing", "paused", "next_run_time", "last_run", "wait_reason"];
const RUN_COLUMNS: [&str; 6] = ["number", "schedule_time", "end_time", "state", "manual", "error"];
const SHOWN_NEXT_RUNS: u32 = 5;

pub async fn run(flags: &ClientFlags, command: SchedulesCommand) -> Result<()> {
    let client = flags.connect().await?;
    let output = flags.output;
    let paused = matches!(command, SchedulesCommand::Pause(_));
    let replace = matches!(command, SchedulesCommand::Put(_));
    let schedule = match command {
        SchedulesCommand::Create(change) | SchedulesCommand::Put(change) => {
            let v1::UpdateScheduleRequest { name, settings, .. } = update_of(*change)?;
            client.call(v1::CreateScheduleRequest { name, settings, replace, ..Default::default() }).await?.schedule
        }
        SchedulesCommand::Update(change) => client.call(update_of(*change)?).await?.schedule,
        SchedulesCommand::Pause(target) | SchedulesCommand::Resume(target) => {
            let settings = Some(ScheduleSettings { paused, ..Default::default() });
            let update_mask = mask(&[("paused", true)]);
            client
                .call(v1::UpdateScheduleRequest { name: name(&target), settings, update_mask, ..Default::default() })
                .await?
                .schedule
        }
        SchedulesCommand::List { room } => return list(&client, output, parent(room.as_ref())).await,
        SchedulesCommand::Get(target) => return get(&client, output, &target).await,
        SchedulesCommand::Run(target) => {
            let run = client.call(v1::RunScheduleRequest { name: name(&target), ..Default::default() }).await?.run;
            return access_output::one(output, &RUN_COLUMNS, run_record(&run.unwrap_or_default()));
        }
        SchedulesCommand::Runs(target) => {
            let page = client.call(v1::ListScheduleRunsRequest { parent: name(&target), ..Default::default() }).await?;
            return access_output::list(output, &RUN_COLUMNS, page.runs.iter().map(run_record));
        }
        SchedulesCommand::Delete(target) => {
            client.call(v1::DeleteScheduleRequest { name: name(&target), ..Default::default() }).await?;
            return print_deleted(output, &target.id);
        }
    };
    access_output::one(output, &COLUMNS, record(schedule.unwrap_or_default()))
}

async fn list(client: &Client, output: Output, parent: String) -> Result<()> {
    let request = v1::ListSchedulesRequest { parent, page_size: MAX_PAGE_SIZE, ..Default::default() };
    let records = client.list_all(request, |page| page.schedules.into_iter().map(record).collect()).await?;
    access_output::list(output, &COLUMNS, records)
}

async fn get(client: &Client, output: Output, target: &ScheduleArgs) -> Result<()> {
    let found = client.call(v1::GetScheduleRequest { name: name(target), next_run_count: SHOWN_NEXT_RUNS }).await?;
    let schedule = found.schedule.unwrap_or_default();
    let settings = schedule.settings.clone().unwrap_or_default();
    let more: Vec<(&str, Value)> = vec![
        ("next_run_times", found.next_runs.iter().map(|run| time(run.schedule_time)).collect()),
        // An unspecified treatment means `One`, which is the next value.
        ("missed", word(settings.missed_runs().max(MissedRuns::One).as_str_name())),
        ("grace", json!(settings.grace.as_ref().and_then(ms_of_duration).map(written_duration))),
        ("skip_if_waiting", json!(settings.skip_if_waiting)),
        ("headers", json!(settings.headers)),
        ("text", json!(String::from_utf8_lossy(&settings.body))),
    ];
    print_details(output, &COLUMNS, record(schedule), more)
}

fn update_of(change: ScheduleChange) -> Result<v1::UpdateScheduleRequest> {
    let interval = change.every.map(prost_types::Duration::try_from).transpose()?;
    let timing = change.cron.map(Timing::Cron).or(interval.map(Timing::Interval)).or(change.at.map(Timing::Time));
    let item: Option<(Bytes, &str)> = match (change.text, change.json, change.file) {
        (Some(text), ..) => Some((text.into(), "text/plain; charset=utf-8")),
        (_, Some(json), _) => Some((json.into(), "application/json")),
        (.., Some(path)) => Some((payload::read_file(&path).with_context(|| path.display().to_string())?, "")),
        (None, None, None) => None,
    };
    let update_mask = mask(&[
        ("queue", change.queue.is_some()),
        ("cron", timing.is_some()),
        ("time_zone", change.time_zone.is_some()),
        ("body", item.is_some()),
        ("content_type", item.is_some()),
        ("headers", !change.headers.is_empty()),
        ("missed_runs", change.missed.is_some()),
        ("grace", change.grace.is_some()),
        ("skip_if_waiting", change.skip_if_waiting.is_some()),
    ]);
    ensure!(update_mask.is_some(), "no setting is given: use flags such as --queue and --cron");
    let missed_runs = match change.missed {
        None | Some(Missed::One) => MissedRuns::One,
        Some(Missed::All) => MissedRuns::All,
        Some(Missed::Skip) => MissedRuns::Skip,
    };
    let (body, content_type) = item.unwrap_or_default();
    let settings = ScheduleSettings {
        queue: change.queue.unwrap_or_default(),
        timing,
        time_zone: change.time_zone.unwrap_or_default(),
        body,
        content_type: content_type.into(),
        headers: change.headers.into_iter().collect(),
        missed_runs: missed_runs.into(),
        skip_if_waiting: change.skip_if_waiting.unwrap_or_default(),
        grace: change.grace.map(prost_types::Duration::try_from).transpose()?,
        ..Default::default()
    };
    Ok(v1::UpdateScheduleRequest {
        name: name(&change.target),
        settings: Some(settings),
        update_mask,
        ..Default::default()
    })
}

fn name(target: &ScheduleArgs) -> String {
    format!("rooms/{}/schedules/{}", target.room, target.id)
}

fn record(schedule: Schedule) -> Vec<Value> {
    let ScheduleSettings { queue, timing, time_zone, paused, .. } = schedule.settings.unwrap_or_default();
    let timing = timing.map(|timing| match timing {
        Timing::Cron(cron) => format!("{cron} {time_zone}").trim_end().to_owned(),
        Timing::Interval(interval) => format!("every {}", written_duration(ms_of_duration(&interval).unwrap_or(0))),
        Timing::Time(time) => format!("at {time}"),
    });
    let last_run = schedule.last_run.map(|run| word(run.state().as_str_name())).unwrap_or_default();
    row(
        &schedule.name,
        vec![
            json!(queue),
            json!(timing),
            json!(paused),
            time(schedule.next_run_time),
            last_run,
            optional(&schedule.wait_reason),
        ],
    )
}

fn run_record(run: &ScheduleRun) -> Vec<Value> {
    let state = word(run.state().as_str_name());
    vec![json!(run.number), time(run.schedule_time), time(run.end_time), state, json!(run.manual), optional(&run.error)]
}
