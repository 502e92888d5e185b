//! Checks and changes a schedule's settings, and builds the items that they describe.

use conclave_edge::ServiceContext;
use conclave_proto::v1::{NewItem, ScheduleSettings};
use conclave_records::Result;
use conclave_records::fields::{check_labels, check_queue, check_size, invalid, time_of, unknown_path};
use serde::de::IgnoredAny;

use crate::timetable::Timetable;

const MAX_BODY_BYTES: usize = 64 << 10;
const MAX_CONTENT_TYPE_BYTES: usize = 128;

pub fn check(ctx: &ServiceContext, settings: &ScheduleSettings) -> Result<Timetable> {
    check_queue(ctx, &settings.queue)?;
    if settings.skip_if_waiting {
        ctx.require_level(conclave_types::FeatureLevel(4), "skip_if_waiting")?;
    }
    check_size("settings.body", MAX_BODY_BYTES, settings.body.len())?;
    check_size("settings.content_type", MAX_CONTENT_TYPE_BYTES, settings.content_type.len())?;
    check_labels("settings.headers", &settings.headers)?;
    check_labels("settings.annotations", &settings.annotations)?;
    let media_type = settings.content_type.split(';').next().unwrap_or_default().trim().to_ascii_lowercase();
    let is_json = media_type == "application/json" || media_type.ends_with("+json");
    if is_json && serde_json::from_slice::<IgnoredAny>(&settings.body).is_err() {
        return Err(invalid("settings.body", "must be one JSON value, as its content type says"));
    }
    Timetable::new(settings)
}

/// Lists the fields that an update can change, and whether `new` sets them.
pub fn fields(new: &ScheduleSettings) -> [(&'static str, bool); 14] {
    [
        ("queue", !new.queue.is_empty()),
        ("cron", new.timing.is_some()),
        ("interval", new.timing.is_some()),
        ("time", new.timing.is_some()),
        ("time_zone", !new.time_zone.is_empty()),
        ("body", !new.body.is_empty()),
        ("content_type", !new.content_type.is_empty()),
        ("headers", !new.headers.is_empty()),
        ("paused", new.paused),
        ("once", new.once),
        ("skip_if_waiting", new.skip_if_waiting),
        ("missed_runs", new.missed_runs != 0),
        ("grace", new.grace.is_some()),
        ("annotations", !new.annotations.is_empty()),
    ]
}

/// Copies the field `path` from `new`.
pub fn update(settings: &mut ScheduleSettings, new: &ScheduleSettings, path: &str) -> Result<()> {
    match path {
        "queue" => settings.queue.clone_from(&new.queue),
        "cron" | "interval" | "time" => settings.timing.clone_from(&new.timing),
        "time_zone" => settings.time_zone.clone_from(&new.time_zone),
        "body" => settings.body.clone_from(&new.body),
        "content_type" => settings.content_type.clone_from(&new.content_type),
        "headers" => settings.headers.clone_from(&new.headers),
        "paused" => settings.paused = new.paused,
        "skip_if_waiting" => settings.skip_if_waiting = new.skip_if_waiting,
        "once" => settings.once = new.once,
        "missed_runs" => settings.missed_runs = new.missed_runs,
        "grace" => settings.grace = new.grace,
        "annotations" => settings.annotations.clone_from(&new.annotations),
        other => return Err(unknown_path(other)),
    }
    Ok(())
}

/// Returns the item of the run at `time_ms` of the schedule `id`.
pub fn item(settings: &ScheduleSettings, id: &str, time_ms: u64) -> NewItem {
    let mut headers = settings.headers.clone();
    headers.insert("schedule".into(), id.into());
    headers.insert("schedule-time".into(), time_of(time_ms).to_string());
    NewItem { body: settings.body.clone(), content_type: settings.content_type.clone(), headers, ..Default::default() }
}
