//! Converts between a schedule and the JSON of a task. Older clients use flat fields, and newer ones a `spec`.

use std::collections::BTreeMap;

use conclave_edge::{last_path_segment, to_json};
use conclave_proto::time::{duration_of_ms, ms_of_duration};
use conclave_proto::v1::schedule_run::State;
use conclave_proto::v1::schedule_settings::Timing;
use conclave_proto::v1::{Schedule, ScheduleRun, ScheduleSettings};
use http::StatusCode;
use serde::Deserialize;
use serde_json::{Map, Value, json};

use crate::aliases::NAME_ANNOTATION;
use crate::rest::{Failure, Result};

/// The units of intervals and their milliseconds, largest first.
const UNITS: [(&str, u64); 4] = [("day", 86_400_000), ("hour", 3_600_000), ("minute", 60_000), ("second", 1_000)];

/// The body of a request. An update leaves out the fields that do not change.
#[derive(Default, Deserialize)]
pub struct Fields {
    pub id: Option<String>,
    pub room_name: Option<String>,
    queue_name: Option<String>,
    payload: Option<Map<String, Value>>,
    schedule: Option<String>,
    active: Option<bool>,
    once: Option<bool>,
    annotations: Option<BTreeMap<String, String>>,
    spec: Option<Spec>,
}

#[derive(Deserialize)]
struct Spec {
    #[serde(default)]
    metadata: Metadata,
    schedule: String,
    active: Option<bool>,
    once: Option<bool>,
    queue: Option<Queue>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Metadata {
    name: Option<String>,
    annotations: BTreeMap<String, String>,
}

#[derive(Deserialize)]
struct Queue {
    name: String,
    payload: Option<Map<String, Value>>,
    storage_write_path: Option<String>,
}

impl Fields {
    /// Changes the settings, and returns the paths for an update's mask.
    pub fn apply(self, settings: &mut ScheduleSettings) -> Result<Vec<String>> {
        if let Some(spec) = self.spec {
            return spec.into_fields()?.apply(settings);
        }
        let paths = [
            set("queue", &mut settings.queue, self.queue_name),
            set("body", &mut settings.body, self.payload.map(|payload| to_json(&payload).into())),
            set("cron", &mut settings.timing, self.schedule.map(|text| Some(timing_of(&text)))),
            set("paused", &mut settings.paused, self.active.map(|active| !active)),
            set("once", &mut settings.once, self.once),
            set("annotations", &mut settings.annotations, self.annotations),
        ];
        Ok(paths.into_iter().flatten().collect())
    }
}

impl Spec {
    fn into_fields(self) -> Result<Fields> {
        let Some(queue) = self.queue.filter(|queue| queue.storage_write_path.is_none()) else {
            let text = "tasks only send to queues on this server: leave out container and storage_write_path";
            return Err(Failure::new(StatusCode::NOT_IMPLEMENTED, text));
        };
        let Metadata { name, mut annotations } = self.metadata;
        annotations.extend(name.map(|name| (NAME_ANNOTATION.to_owned(), name)));
        Ok(Fields {
            queue_name: Some(queue.name),
            payload: queue.payload,
            schedule: Some(self.schedule),
            active: self.active,
            once: self.once,
            annotations: Some(annotations),
            ..Fields::default()
        })
    }
}

/// Describes a task without its room. Returns `None` for a schedule that no task can express.
pub fn describe(schedule: &Schedule) -> Option<Value> {
    let settings = schedule.settings.as_ref().filter(|settings| matches!(settings.time_zone.as_str(), "" | "UTC"))?;
    let payload: Map<String, Value> = serde_json::from_slice(&settings.body).ok()?;
    let text = text_of(settings.timing.as_ref()?)?;
    let mut annotations = settings.annotations.clone();
    let name = annotations.remove(NAME_ANNOTATION);
    let active = !settings.paused;
    let spec = json!({
        "metadata": {"name": name, "annotations": annotations},
        "schedule": text,
        "active": active,
        "once": settings.once,
        "queue": {"name": settings.queue, "payload": payload},
    });
    let id = last_path_segment(&schedule.name);
    let last = schedule.last_run.as_ref().map(|run| describe_run(&id, run)).unwrap_or_default();
    Some(json!({
        "id": id,
        "spec": spec,
        "queue_name": settings.queue,
        "payload": payload,
        "schedule": text,
        "active": active,
        "once": settings.once,
        "annotations": annotations,
        "last_run_id": schedule.last_run.as_ref().map(|run| run.number),
        "last_start_time": last["scheduled_time"],
        "last_end_time": last["completed_at"],
        "last_status": last["status"],
        "last_return_message": last["error"],
    }))
}

pub fn describe_run(task_id: &str, run: &ScheduleRun) -> Value {
    let (status, error) = match run.state() {
        State::Sent => ("submitted", None),
        State::Skipped => ("failed", Some("the run was missed")),
        State::Failed | State::Unspecified => ("failed", Some(run.error.as_str())),
    };
    json!({
        "id": run.number.to_string(),
        "task_id": task_id,
        "target": "queue",
        "status": status,
        "error": error,
        "scheduled_time": run.schedule_time.unwrap_or_default().to_string(),
        "completed_at": run.end_time.unwrap_or_default().to_string(),
    })
}

fn set<T>(path: &str, field: &mut T, value: Option<T>) -> Option<String> {
    *field = value?;
    Some(path.to_owned())
}

/// Reads an interval such as `5 minutes`. The cluster checks any other text as cron.
fn timing_of(text: &str) -> Timing {
    let interval = text.trim().split_once(' ').and_then(|(count, unit)| {
        let unit = unit.trim().to_ascii_lowercase();
        let (_, unit_ms) = UNITS.into_iter().find(|(name, _)| *name == unit.trim_end_matches('s'))?;
        Some(duration_of_ms(count.parse::<u64>().ok()?.saturating_mul(unit_ms)))
    });
    interval.map_or_else(|| Timing::Cron(text.to_owned()), Timing::Interval)
}

fn text_of(timing: &Timing) -> Option<String> {
    match timing {
        Timing::Cron(text) => Some(text.clone()),
        Timing::Interval(interval) => {
            let ms = ms_of_duration(interval)?;
            let (unit, unit_ms) = UNITS.into_iter().find(|(_, unit_ms)| ms.is_multiple_of(*unit_ms))?;
            Some(format!("{} {unit}{}", ms / unit_ms, if ms == unit_ms { "" } else { "s" }))
        }
        Timing::Time(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn interval_or_cron_is_shown_as_it_was_written() {
        assert_eq!(timing_of("2 Hours"), Timing::Interval(duration_of_ms(7_200_000)));
        for text in ["1 second", "90 minutes", "3 days", "5 * * * *"] {
            assert_eq!(text_of(&timing_of(text)).as_deref(), Some(text));
        }
    }
}
