//! Gives a job a signal, or signs a link that does so.

use std::time::Duration;

use anyhow::{Context, Result};
use conclave_client::Client;
use conclave_proto::v1::{JobValue, SignSignalUrlRequest, SignalJobRequest};
use serde_json::json;

use super::name;
use crate::flags::{ClientFlags, Output, Payload, SignalArgs, SignalValue};
use crate::verbs::{access_output, payload};

pub async fn give(client: &Client, output: Output, arguments: SignalArgs, if_first: bool) -> Result<()> {
    let SignalArgs { target, signal, value } = arguments;
    let record = vec![json!(target.job.to_string()), json!(signal)];
    let request = SignalJobRequest { name: name(&target), signal, value: read(value)?, if_first, ..Default::default() };
    client.signal_job(request).await?;
    access_output::one(output, &["job", "signal"], record)
}

pub async fn sign(client: &Client, flags: &ClientFlags, arguments: SignalArgs, ttl: Option<Duration>) -> Result<()> {
    let SignalArgs { target, signal, value } = arguments;
    let ttl = ttl.map(TryInto::try_into).transpose().context("--ttl")?;
    let request = SignSignalUrlRequest { name: name(&target), signal, value: read(value)?, ttl };
    let signed = client.sign_signal_url(request).await?;
    access_output::signed_url(flags, &signed.path, signed.expire_time)
}

fn read(SignalValue { json, text, file }: SignalValue) -> Result<Option<JobValue>> {
    let payload = Payload { json: Vec::from_iter(json), text: Vec::from_iter(text), file: Vec::from_iter(file) };
    let content = payload::read(payload)?.pop();
    Ok(content.map(|content| JobValue { data: content.body, content_type: content.content_type.into() }))
}
