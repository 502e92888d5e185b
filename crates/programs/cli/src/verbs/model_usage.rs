//! Implements `conclave model-usage`.

use anyhow::Result;
use conclave_proto::v1::{ListModelUsageRequest, ModelUsage};
use serde_json::{Value, json};

use super::access_output;
use super::credential::ProjectClient;
use crate::flags::ProjectFlags;

const PAGE_SIZE: u32 = 1_000;
const COLUMNS: [&str; 7] =
    ["day", "model", "requests", "incomplete", "input_tokens", "cached_input_tokens", "output_tokens"];

pub async fn list(flags: &ProjectFlags, period: String) -> Result<()> {
    let ProjectClient { client, name } = ProjectClient::connect(flags).await?;
    let request = ListModelUsageRequest { parent: name, period, page_size: PAGE_SIZE, page_token: String::new() };
    let records = client.list_all(request, |page| page.usages.iter().map(record).collect()).await?;
    access_output::list(flags.client.output, &COLUMNS, records)
}

fn record(usage: &ModelUsage) -> Vec<Value> {
    vec![
        json!(usage.day),
        json!(usage.model),
        json!(usage.request_count),
        json!(usage.incomplete_count),
        json!(usage.input_tokens),
        json!(usage.cached_input_tokens),
        json!(usage.output_tokens),
    ]
}
