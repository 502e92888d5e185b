//! Counts a room's events by topic and time.

use conclave_proto::time::timestamp;
use conclave_proto::v1::{self, Topic, queue_write};
use conclave_room::{TableError, read};
use conclave_types::{Revision, Timestamp};

use super::Past;
use super::summary::summary;
use crate::faults::Fault;
use crate::fields;
use crate::shard::broken;

/// Maximum number and size of the records that are counted for one topic. They bound the duration of a call.
const MAX_COUNTED_EVENTS: usize = 100_000;
const MAX_COUNTED_BYTES: usize = 32 << 20;

const DEFAULT_STEP_MS: u64 = 30_000;
const MAX_STEP_MS: u64 = 366 * 86_400_000;
const DEFAULT_STEPS: usize = 120;

struct Steps {
    start: Timestamp,
    length_ms: u64,
    count: usize,
}

impl Steps {
    fn add(&self, counts: &mut [u32], time: Timestamp, more: u32) {
        if time >= self.start {
            let count = &mut counts[((time.since_ms(self.start) / self.length_ms) as usize).min(self.count - 1)];
            *count = count.saturating_add(more);
        }
    }
}

impl Past {
    pub fn count_events(&self, request: &v1::CountEventsRequest) -> Result<v1::CountEventsResponse, Fault> {
        let topics = self.topics(&request.topics)?;
        let length_ms = request.step.map_or(Ok(DEFAULT_STEP_MS), |step| fields::milliseconds("step", step))?;
        if !(1_000..=MAX_STEP_MS).contains(&length_ms) {
            return Err(Fault::field_invalid("step", "must be 1 s to 366 days"));
        }
        let count = match request.step_count {
            0 => DEFAULT_STEPS,
            count @ 1..=1_000 => count as usize,
            _ => return Err(Fault::field_invalid("step_count", "must be 1 to 1000")),
        };
        let start = Timestamp((self.now.0 / length_ms).saturating_sub(count as u64 - 1) * length_ms);
        let steps = Steps { start, length_ms, count };
        let room = read::room(&self.tables, self.shard.id(), self.room).map_err(broken)?;
        let created = room.map_or(self.now, |room| room.create_time);
        let series = topics.into_iter().map(|topic| match topic {
            Topic::Queues => Ok(self.count_queue_writes(&steps, created)),
            _ => self.count_stored(topic, &steps),
        });
        Ok(v1::CountEventsResponse {
            series: series.collect::<Result<_, _>>().map_err(broken)?,
            start_time: Some(timestamp(start)),
            read_time: Some(timestamp(self.now)),
            create_time: Some(timestamp(created)),
            revision: self.revision.0,
        })
    }

    fn count_stored(&self, topic: Topic, steps: &Steps) -> Result<v1::EventSeries, TableError> {
        let history = self.history();
        let logs = self.logs(topic, Revision(0))?;
        let mut series = v1::EventSeries { topic: topic.into(), counts: vec![0; steps.count], ..Default::default() };
        if let Some(log) = logs.iter().max_by_key(|log| log.trimmed_to).filter(|log| log.trimmed_to > Revision(0)) {
            series.kept_after_time = Some(timestamp(history.oldest_event(log)?.map_or(self.now, |event| event.time)));
        }
        let mut bytes = 0;
        for (counted, event) in history.events(logs, Revision(0), self.revision).enumerate() {
            let event = event?;
            if event.time < steps.start {
                break;
            }
            bytes += event.stored_bytes;
            if counted >= MAX_COUNTED_EVENTS || bytes > MAX_COUNTED_BYTES {
                series.counted_after_time = Some(timestamp(event.time));
                break;
            }
            if topic == Topic::Messages || summary(&event.content, &self.claims).is_some() {
                steps.add(&mut series.counts, event.time, 1);
            }
        }
        Ok(series)
    }

    fn count_queue_writes(&self, steps: &Steps, created: Timestamp) -> v1::EventSeries {
        let mut counts = vec![0; steps.count];
        let mut failure_counts = counts.clone();
        for write in self.queue_writes(Revision(0)) {
            steps.add(&mut counts, write.time, write.items);
            if matches!(write.kind, queue_write::Kind::Nacked | queue_write::Kind::Rejected) {
                steps.add(&mut failure_counts, write.time, write.items);
            }
        }
        let kept_after = self.shard.queue_writes().kept_after(self.room).unwrap_or(self.now);
        let kept_after_time = (kept_after > created).then(|| timestamp(kept_after));
        v1::EventSeries {
            topic: Topic::Queues.into(),
            counts,
            failure_counts,
            kept_after_time,
            counted_after_time: None,
        }
    }
}
