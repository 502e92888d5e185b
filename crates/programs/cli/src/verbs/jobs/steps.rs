//! Prints the steps of a job, and the open waits of a room.

use anyhow::Result;
use conclave_client::Client;
use conclave_proto::v1::job_step::{Kind, State};
use conclave_proto::v1::{
    CommitRequest, JobStep, JobValue, ListJobStepsRequest, ListJobWaitsRequest, UpdateJobRequest, commit_write,
};
use prost::Message;
use serde_json::{Value, json};

use crate::flags::Output;
use crate::verbs::access_output::{self, object, optional, time, word};
use crate::verbs::body;

const STEP_COLUMNS: [&str; 10] =
    ["number", "name", "kind", "state", "time", "deadline", "signal", "signaller", "child", "value"];
const WAIT_COLUMNS: [&str; 7] = ["job", "name", "kind", "time", "deadline", "signal", "child"];
/// The type in which the libraries pack a step's result together with what the step appended to streams.
const PACKED_TYPE: &str = "application/vnd.conclave.step+protobuf";

/// Prints the ended steps in the order of their ends, and then the open waits.
pub async fn list(client: &Client, output: Output, parent: String) -> Result<()> {
    let mut steps = client.list_all(ListJobStepsRequest { parent, ..Default::default() }, |page| page.steps).await?;
    steps.sort_by_key(|step| (step.state() == State::Open, step.number));
    access_output::list(output, &STEP_COLUMNS, steps.iter().map(|step| step_record(step, output)))
}

pub async fn list_waits(client: &Client, output: Output, parent: String) -> Result<()> {
    let waits = client.list_all(ListJobWaitsRequest { parent, ..Default::default() }, |page| page.waits).await?;
    access_output::list(output, &WAIT_COLUMNS, waits.iter().map(wait_record))
}

/// Describes a wait of a parked job: as an object in JSON, and in a few words in a table.
pub fn wait(wait: &JobStep, output: Output) -> Value {
    if output == Output::Json {
        return object(&WAIT_COLUMNS[1..], wait_record(wait).split_off(1));
    }
    let subject = match wait.kind() {
        Kind::Signal => &wait.signal,
        Kind::Child => &wait.child,
        _ => &wait.name,
    };
    let until = wait.expire_time.map(|deadline| format!(" until {deadline}")).unwrap_or_default();
    json!(format!("{} {subject}{until}", word(wait.kind().as_str_name())))
}

fn step_record(step: &JobStep, output: Output) -> Vec<Value> {
    let value = step.value.as_ref().map(result).map(|value| match output {
        Output::Json => body::value(&value.data, &value.content_type).0,
        Output::Table => json!(body::excerpt(&value.data)),
    });
    vec![
        json!((step.number > 0).then_some(step.number)),
        json!(step.name),
        json!(word(step.kind().as_str_name())),
        json!(step.state().as_str_name().trim_start_matches("STATE_").to_lowercase()),
        time(step.time),
        time(step.expire_time),
        optional(&step.signal),
        optional(&step.signaller),
        optional(&step.child),
        json!(value),
    ]
}

/// Returns the result inside a packed value, and any other value as it is.
fn result(value: &JobValue) -> JobValue {
    let packed = (value.content_type == PACKED_TYPE).then(|| CommitRequest::decode(value.data.clone()).ok()).flatten();
    match packed.and_then(|mut packed| packed.writes.pop()?.kind) {
        Some(commit_write::Kind::UpdateJob(UpdateJobRequest { result: Some(result), .. })) => result,
        _ => value.clone(),
    }
}

fn wait_record(wait: &JobStep) -> Vec<Value> {
    vec![
        json!(wait.job),
        json!(wait.name),
        json!(word(wait.kind().as_str_name())),
        time(wait.time),
        time(wait.expire_time),
        optional(&wait.signal),
        optional(&wait.child),
    ]
}

#[cfg(test)]
mod tests {
    use conclave_proto::v1::CommitWrite;

    use super::*;

    #[test]
    fn step_that_wrote_to_a_stream_shows_its_result() {
        let paid = JobValue { data: "[42]".into(), content_type: "application/json".into() };
        let update = UpdateJobRequest { result: Some(paid), ..Default::default() };
        let kinds = [commit_write::Kind::AppendToStream(Default::default()), commit_write::Kind::UpdateJob(update)];
        let writes = kinds.map(|kind| CommitWrite { kind: Some(kind) }).into();
        let data = CommitRequest { writes, ..Default::default() }.encode_to_vec().into();
        let step = JobStep { value: Some(JobValue { data, content_type: PACKED_TYPE.into() }), ..Default::default() };
        assert_eq!(step_record(&step, Output::Json).last(), Some(&json!([42])));
    }
}
