//! Implements `conclave model-usage`.

use anyhow::Result;
use conclave_proto::v1::{ListModelUsageRequest, ListProjectsRequest, ModelUsage};
use serde_json::{Value, json};

use super::access_output;
use super::credential::ProjectClient;
use crate::flags::ProjectFlags;

const PAGE_SIZE: u32 = 1_000;
const COLUMNS: [&str; 10] = [
    "day",
    "model",
    "requests",
    "incomplete",
    "input_tokens",
    "cached_input_tokens",
    "output_tokens",
    "estimated",
    "units",
    "project",
];

pub struct Selection {
    pub period: Option<String>,
    pub by: Option<String>,
    pub all_projects: bool,
}

pub async fn list(flags: &ProjectFlags, Selection { period, by, all_projects }: Selection) -> Result<()> {
    let ProjectClient { client, name } = ProjectClient::connect(flags).await?;
    let mut projects = vec![name];
    if all_projects {
        projects = client
            .call(ListProjectsRequest::default())
            .await?
            .projects
            .into_iter()
            .map(|project| project.name)
            .collect();
    }
    let columns: Vec<&str> = COLUMNS.into_iter().chain(by.as_deref()).collect();
    let mut records = Vec::new();
    for parent in projects {
        let request = ListModelUsageRequest {
            parent: parent.clone(),
            period: period.clone().unwrap_or_default(),
            group_by: by.clone().unwrap_or_default(),
            page_size: PAGE_SIZE,
            page_token: String::new(),
        };
        let usages = client.list_all(request, |page| page.usages).await?;
        records.extend(usages.iter().map(|usage| record(&parent, usage)[..columns.len()].to_vec()));
    }
    access_output::list(flags.client.output, &columns, records)
}

/// Ends with the room or the participant, of which a record has at most one.
fn record(project: &str, usage: &ModelUsage) -> Vec<Value> {
    vec![
        json!(usage.day),
        json!(usage.model),
        json!(usage.request_count),
        json!(usage.incomplete_count),
        json!(usage.input_tokens),
        json!(usage.cached_input_tokens),
        json!(usage.output_tokens),
        json!(usage.estimated_count),
        json!(usage.units),
        json!(access_output::id(project)),
        json!(format!("{}{}", usage.room, usage.participant)),
    ]
}
