//! Invalid requests for the waits and signals of jobs, with one mistake each. None of them changes a job.

use conclave_proto::v1::{
    BeginJobWaitRequest, ErrorReason, JobValue, ListJobStepsRequest, ListJobWaitsRequest, NewItem, ParkJobRequest,
    SignSignalUrlRequest, SignalJobRequest, SpawnJobRequest,
};
use prost_types::Duration;
use tonic::Code;

use super::{Call, row};
use crate::bad_input::expected::{invalid, invalid_name_error, refused, too_large};
use crate::bad_input::place::ROOM;

/// The item of the fixture's queue, which is never received.
const JOB: &str = "rooms/here/jobs/jobs-1";
const OVER_A_YEAR: Duration = Duration { seconds: 367 * 86_400, nanos: 0 };

pub fn table() -> Vec<Call> {
    [waits(), children(), signals(), links(), lists()].into_iter().flatten().collect()
}

fn value(data: impl Into<bytes::Bytes>) -> Option<JobValue> {
    Some(JobValue { data: data.into(), content_type: "application/json".into() })
}

fn waits() -> Vec<Call> {
    let (name, step, signal) = (JOB.to_owned(), "a".to_owned(), "b".to_owned());
    let wait = BeginJobWaitRequest { name, attempt: 1, step, signal, ..Default::default() };
    let park = |steps| ParkJobRequest { name: JOB.into(), attempt: 1, steps, ..Default::default() };
    let negative = Some(Duration { seconds: -1, nanos: 0 });
    vec![
        row("a wait without a name", BeginJobWaitRequest { step: String::new(), ..wait.clone() }, invalid("step")),
        row("a wait with a long name", BeginJobWaitRequest { step: "a".repeat(129), ..wait.clone() }, invalid("step")),
        row(
            "wait for a long signal",
            BeginJobWaitRequest { signal: "a".repeat(129), ..wait.clone() },
            invalid("signal"),
        ),
        row("sleep without a time", BeginJobWaitRequest { signal: String::new(), ..wait.clone() }, invalid("timeout")),
        row("wait for a negative time", BeginJobWaitRequest { timeout: negative, ..wait.clone() }, invalid("timeout")),
        row("wait over a year", BeginJobWaitRequest { timeout: Some(OVER_A_YEAR), ..wait.clone() }, invalid("timeout")),
        row(
            "a wait of no job",
            BeginJobWaitRequest { name: format!("{ROOM}/jobs/a"), ..wait },
            invalid_name_error("job"),
        ),
        row("park for nothing", park(Vec::new()), invalid("steps")),
        row("park for 1,001 waits", park(vec!["a".into(); 1_001]), invalid("steps")),
        row("park for a wait without a name", park(vec![String::new()]), invalid("steps")),
    ]
}

fn children() -> Vec<Call> {
    let (name, step, queue) = (JOB.to_owned(), "a".to_owned(), "jobs".to_owned());
    let spawn = SpawnJobRequest { name, attempt: 1, step, queue, item: Some(NewItem::default()), ..Default::default() };
    let of = |item| SpawnJobRequest { item: Some(item), ..spawn.clone() };
    vec![
        row("a child without a name", SpawnJobRequest { step: String::new(), ..spawn.clone() }, invalid("step")),
        row("a child without an item", SpawnJobRequest { item: None, ..spawn.clone() }, invalid("item")),
        row(
            "a child without a queue",
            SpawnJobRequest { queue: String::new(), ..spawn.clone() },
            invalid_name_error("queue"),
        ),
        row(
            "a child with a message id",
            of(NewItem { message_id: "a".into(), ..Default::default() }),
            invalid("item.message_id"),
        ),
        row(
            "a child that is delayed over a year",
            of(NewItem { delay: Some(OVER_A_YEAR), ..Default::default() }),
            invalid("item.delay"),
        ),
    ]
}

fn signals() -> Vec<Call> {
    let signal = SignalJobRequest { name: JOB.into(), signal: "a".into(), ..Default::default() };
    vec![
        row("a signal without a name", SignalJobRequest { signal: String::new(), ..signal.clone() }, invalid("signal")),
        row(
            "a signal that is not its JSON",
            SignalJobRequest { value: value("{"), ..signal.clone() },
            invalid("value.data"),
        ),
        row(
            "a signal over 256 KiB",
            SignalJobRequest { value: value(vec![b'1'; 262_145]), ..signal.clone() },
            too_large("value.data", 262_144, 262_145),
        ),
        row(
            "a signal for a job that was never sent",
            SignalJobRequest { name: format!("{ROOM}/jobs/jobs-999999"), ..signal },
            refused(Code::NotFound, ErrorReason::JobNotFound),
        ),
    ]
}

fn links() -> Vec<Call> {
    let link = SignSignalUrlRequest { name: JOB.into(), signal: "a".into(), ..Default::default() };
    let with = |value| SignSignalUrlRequest { value, ..link.clone() };
    let lasting = |ttl| SignSignalUrlRequest { ttl: Some(ttl), ..link.clone() };
    let of_long_type = Some(JobValue { content_type: "a".repeat(129), ..Default::default() });
    vec![
        row(
            "a link without a signal",
            SignSignalUrlRequest { signal: String::new(), ..link.clone() },
            invalid("signal"),
        ),
        row(
            "a link with a long signal",
            SignSignalUrlRequest { signal: "a".repeat(129), ..link.clone() },
            invalid("signal"),
        ),
        row("a link whose value is not its JSON", with(value("{")), invalid("value.data")),
        row("a link with a value over 1 KiB", with(value(vec![b'1'; 1_025])), too_large("value.data", 1_024, 1_025)),
        row("a link with a long content type", with(of_long_type), too_large("value.content_type", 128, 129)),
        row("a link for no time", lasting(Duration::default()), invalid("ttl")),
        row("a link for over a year", lasting(OVER_A_YEAR), invalid("ttl")),
        row(
            "a link to no job",
            SignSignalUrlRequest { name: format!("{ROOM}/jobs/a"), ..link.clone() },
            invalid_name_error("job"),
        ),
    ]
}

fn lists() -> Vec<Call> {
    let steps =
        |page_size, token: &str| ListJobStepsRequest { parent: JOB.into(), page_size, page_token: token.into() };
    let waits =
        |page_size, token: &str| ListJobWaitsRequest { parent: ROOM.into(), page_size, page_token: token.into() };
    vec![
        row("a page of 1,001 steps", steps(1_001, ""), invalid("page_size")),
        row("steps after a token of no list", steps(0, "ää€"), invalid("page_token")),
        row("a page of 1,001 waits", waits(1_001, ""), invalid("page_size")),
        row("waits after a token of no list", waits(0, "a/b"), invalid("page_token")),
    ]
}
