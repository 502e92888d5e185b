//! Starts and ends runs as participants join and rooms are deleted, and records the participants' events.

use std::collections::BTreeMap;
use std::time::Duration;

use conclave_client::ClientError;
use conclave_edge::Edge;
use conclave_proto::v1::ErrorReason;
use conclave_worker::{Attempt, Dispatch, Event, Job, JobKind, Next};

use crate::plan::{self, Plan};
use crate::records::{ACTIVE_PREFIX, RUNS, Run};

pub const KIND: JobKind = JobKind { name: "run-activity", concurrency: 128, timeout: Duration::from_secs(60) };
/// Number of events that fit one commit, beside the end of one run and the start of the next.
const EVENTS_PER_JOB: usize = 100;

const JOINED: &str = "participant.joined";
const LEFT: &str = "participant.left";
const DELETED: &str = "room.deleted";

/// Returns the jobs that record the events, room by room.
pub fn jobs(events: &[Event]) -> Vec<Dispatch> {
    let mut rooms = BTreeMap::<_, Vec<_>>::new();
    for event in events.iter().filter(|event| [JOINED, LEFT, DELETED].contains(&event.kind.as_str())) {
        rooms.entry((&event.project, &event.room)).or_default().push(event);
    }
    let mut dispatches = Vec::new();
    for ((project, room), events) in rooms {
        for events in events.chunks(EVENTS_PER_JOB) {
            // A repeated batch can be longer, so the cause names all events.
            let cause = events.iter().map(|event| event.id.as_str()).collect();
            dispatches
                .push(Dispatch { cause, job: Job { ordered: true, ..Job::new(KIND.name, project, room, &events) } });
        }
    }
    dispatches
}

pub async fn record(Attempt { edge, job, .. }: Attempt) -> Result<Next, ClientError> {
    let events: Vec<Event> = job.input()?;
    let store = edge.project_room(&job.project, RUNS);
    let present_uid = match plan::room_uid(&store, &job.key).await {
        Err(error) if error.reason == Some(ErrorReason::RoomNotFound) => None,
        found => Some(found?),
    };
    let decide = |plan: &mut Plan| apply(plan, &events, present_uid.as_deref());
    plan::change(&store, &job.key, &decide).await?;
    Ok(Next::Done)
}

/// Ends the runs that a project had when it was deleted, because their checks ended then. They began up to `until_ms`.
pub async fn end_interrupted(edge: &Edge, project: &str, until_ms: u64) -> Result<(), ClientError> {
    let store = edge.project_room(project, RUNS);
    let mut page_token = String::new();
    loop {
        let (runs, next_token) = store.page::<Run>(ACTIVE_PREFIX, 0, page_token).await?;
        for run in runs.into_iter().map(|(_, run)| run.value).filter(|run| run.start_ms <= until_ms) {
            let end = |plan: &mut Plan| {
                if plan.latest.is_active(&run.id) {
                    plan.end("room_deleted", plan.latest.activity_ms);
                }
            };
            plan::change(&store, &run.room, &end).await?;
        }
        if next_token.is_empty() {
            return Ok(());
        }
        page_token = next_token;
    }
}

/// Plans the effects of events. `present_uid` belongs to the room that now has their room's name.
fn apply(plan: &mut Plan, events: &[Event], present_uid: Option<&str>) {
    for event in events {
        if event.kind == DELETED {
            if plan.is_running(&event.room_uid) {
                plan.end("room_deleted", event.time_ms);
            }
        } else if event.time_ms > plan.latest.closed_ms {
            apply_presence(plan, event, present_uid);
        }
    }
}

fn apply_presence(plan: &mut Plan, event: &Event, present_uid: Option<&str>) {
    let counts = plan.latest.counts(&event.participant);
    if counts && event.kind == JOINED && present_uid == Some(event.room_uid.as_str()) {
        plan.start(&event.room_uid, "participant", event.time_ms);
    }
    if plan.is_running(&event.room_uid) {
        plan.record(event);
        if counts {
            plan.touch(event.time_ms);
        }
    }
}

#[cfg(test)]
mod tests {
    use conclave_types::limits::MAX_COMMIT_WRITES;

    use super::*;

    fn event(kind: &str, uid: &str, time_ms: u64) -> Event {
        Event { kind: kind.into(), room_uid: uid.into(), participant: "ada".into(), time_ms, ..Event::default() }
    }

    #[test]
    fn repeated_arrival_starts_no_second_run_and_one_just_before_the_end_does() {
        let mut plan = Plan::default();
        let visit = [event(JOINED, "a", 10), event(LEFT, "a", 20)];
        apply(&mut plan, &visit, Some("a"));
        assert_eq!((plan.is_running("a"), plan.latest.activity_ms, plan.latest.events), (true, 20, 2));
        plan.end("quiet", 100);
        apply(&mut plan, &visit, Some("a"));
        assert_eq!(plan.latest.active, None);
        apply(&mut plan, &[event(JOINED, "a", 99)], Some("a"));
        assert!(plan.is_running("a"));
    }

    #[test]
    fn passive_participant_neither_starts_nor_prolongs_a_run() {
        let mut plan = Plan::default();
        plan.latest.passive_identities = vec!["ada".into()];
        apply(&mut plan, &[event(JOINED, "a", 10)], Some("a"));
        assert_eq!(plan.latest.active, None);
        plan.start("a", "request", 20);
        apply(&mut plan, &[event(JOINED, "a", 30)], Some("a"));
        assert_eq!((plan.latest.activity_ms, plan.latest.events), (20, 1));
    }

    #[test]
    fn late_events_of_a_deleted_room_leave_the_run_of_its_successor_alone() {
        let mut plan = Plan::default();
        plan.start("new", "request", 30);
        let before = plan.latest.clone();
        apply(&mut plan, &[event(JOINED, "old", 10), event(DELETED, "old", 20)], Some("new"));
        assert_eq!(plan.latest, before);
    }

    #[test]
    fn largest_job_fits_one_commit() {
        let dispatches = jobs(&vec![event(JOINED, "new", 20); 2 * EVENTS_PER_JOB + 1]);
        assert_eq!(dispatches.len(), 3);
        let mut plan = Plan::default();
        plan.start("old", "request", 10);
        apply(&mut plan, &dispatches[0].job.input::<Vec<Event>>().unwrap(), Some("new"));
        assert!((EVENTS_PER_JOB..MAX_COMMIT_WRITES).contains(&plan.transaction.write_count()));
    }
}
