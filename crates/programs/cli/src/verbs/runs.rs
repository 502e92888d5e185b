//! Implements `conclave runs …`.

use anyhow::{Context, Result};
use conclave_client::Client;
use conclave_proto::v1;
use conclave_types::limits::MAX_PAGE_SIZE;
use serde_json::{Value, json};

use super::access_output::{self, time};
use super::rooms;
use crate::flags::{ClientFlags, Output, RunArgs, RunsCommand};

const COLUMNS: [&str; 5] = ["id", "room", "cause", "start_time", "end_time"];

pub async fn run(flags: &ClientFlags, command: RunsCommand) -> Result<()> {
    let client = flags.connect().await?;
    let run = match command {
        RunsCommand::List { room, active, limit } => {
            let parent = room.as_ref().map_or_else(|| "rooms/-".to_owned(), rooms::name);
            return list(&client, flags.output, v1::ListRunsRequest { parent, active, ..Default::default() }, limit)
                .await;
        }
        RunsCommand::Events(target) => return events(&client, flags.output, &target).await,
        RunsCommand::Delete(target) => {
            client.delete_run(v1::DeleteRunRequest { name: name(&target), ..Default::default() }).await?;
            return access_output::one(flags.output, &["id", "deleted"], vec![json!(target.id), json!(true)]);
        }
        RunsCommand::Start { room } => {
            client.start_run(v1::StartRunRequest { parent: rooms::name(&room), ..Default::default() }).await?.run
        }
        RunsCommand::Get(target) => client.get_run(v1::GetRunRequest { name: name(&target) }).await?.run,
        RunsCommand::End(target) => client.end_run(v1::EndRunRequest { name: name(&target) }).await?.run,
    };
    access_output::one(flags.output, &COLUMNS, record(&run.context("the answer has no run")?))
}

async fn list(client: &Client, output: Output, mut request: v1::ListRunsRequest, limit: u32) -> Result<()> {
    let mut records = Vec::new();
    loop {
        request.page_size = (limit - records.len() as u32).min(MAX_PAGE_SIZE);
        let page = client.list_runs(request.clone()).await?;
        records.extend(page.runs.iter().map(record));
        if page.next_page_token.is_empty() {
            break;
        }
        if records.len() >= limit as usize {
            eprintln!("There may be more than {limit} runs: raise --limit to see them.");
            break;
        }
        request.page_token = page.next_page_token;
    }
    access_output::list(output, &COLUMNS, records)
}

async fn events(client: &Client, output: Output, target: &RunArgs) -> Result<()> {
    let request = v1::ListRunEventsRequest { parent: name(target), page_size: MAX_PAGE_SIZE, ..Default::default() };
    let records = client
        .list_all(request, |page| {
            page.events.iter().map(|event| vec![time(event.time), json!(event.r#type), json!(event.data)]).collect()
        })
        .await?;
    access_output::list(output, &["time", "type", "data"], records)
}

fn name(target: &RunArgs) -> String {
    format!("{}/runs/{}", rooms::name(&target.room), target.id)
}

fn record(run: &v1::Run) -> Vec<Value> {
    vec![json!(run.id), json!(run.room), json!(run.cause), time(run.start_time), time(run.end_time)]
}
