//! Implements `conclave quota`, `conclave usage` and `conclave audit`.

use std::cmp::Reverse;

use anyhow::{Result, ensure};
use conclave_client::Client;
use conclave_proto::v1::{self, Quota};
use serde_json::{Value, json};

use super::access_output;
use super::credential::ProjectClient;
use crate::flags::{AuditFilter, Output, QuotaCommand, QuotaSubject, UsageCommand};

const PAGE_SIZE: u32 = 1_000;

pub async fn run(command: UsageCommand) -> Result<()> {
    let (UsageCommand::Quota { flags, .. } | UsageCommand::Usage { flags, .. } | UsageCommand::Audit { flags, .. }) =
        &command;
    let (ProjectClient { client, name }, output) = (ProjectClient::connect(flags).await?, flags.client.output);
    match command {
        UsageCommand::Quota { command, new_projects: true, .. } => {
            quota(&client, "projects/-".into(), command, output).await
        }
        UsageCommand::Quota { command, .. } => quota(&client, name, command, output).await,
        UsageCommand::Usage { rooms: true, .. } => list_rooms(&client, name, output).await,
        UsageCommand::Usage { period, all_projects, .. } => {
            let mut projects = vec![name];
            if all_projects {
                let all = client.call(v1::ListProjectsRequest::default()).await?.projects;
                projects = all.into_iter().map(|project| project.name).collect();
            }
            list_days(&client, projects, period.unwrap_or_default(), output).await
        }
        UsageCommand::Audit { filter, .. } => list_events(&client, name, filter, output).await,
    }
}

/// Makes the change, if any, and prints all quotas of the project.
async fn quota(client: &Client, parent: String, command: QuotaCommand, output: Output) -> Result<()> {
    let list = v1::ListQuotasRequest { parent: parent.clone() };
    let changed = match command {
        QuotaCommand::List => None,
        QuotaCommand::Delete { subject } => {
            let (new, all) = (unlimited(subject), client.call(list.clone()).await?.quotas);
            let exists = all.iter().any(|quota| quota.subject == new.subject);
            ensure!(exists, "`{}` has no quota; `conclave quota list` shows all quotas", new.subject);
            Some(new)
        }
        QuotaCommand::Set { subject, limits } => {
            let (new, all) = (unlimited(subject), client.call(list.clone()).await?.quotas);
            let old = all.into_iter().find(|quota| quota.subject == new.subject).unwrap_or_default();
            Some(Quota {
                requests_per_second: limits.requests_per_second.map_or(old.requests_per_second, |limit| limit.0),
                connections: limits.connections.map_or(old.connections, |limit| limit.0),
                rooms: limits.rooms.map_or(old.rooms, |limit| limit.0),
                stored_bytes: limits.stored_bytes.map_or(old.stored_bytes, |limit| limit.0),
                containers: limits.containers.map_or(old.containers, |limit| limit.0),
                model_tokens_per_day: limits.model_tokens_per_day.map_or(old.model_tokens_per_day, |limit| limit.0),
                model_tokens_per_month: limits
                    .model_tokens_per_month
                    .map_or(old.model_tokens_per_month, |limit| limit.0),
                ..new
            })
        }
    };
    if let Some(quota) = changed {
        if limits(&quota) == [None; 7] {
            client.call(v1::DeleteQuotaRequest { parent, subject: quota.subject, etag: String::new() }).await?;
        } else {
            client.call(v1::PutQuotaRequest { parent, quota: Some(quota), etag: String::new() }).await?;
        }
    }
    let columns = [
        "subject",
        "requests_per_second",
        "connections",
        "rooms",
        "stored_bytes",
        "containers",
        "model_tokens_per_day",
        "model_tokens_per_month",
    ];
    let quotas = client.call(list).await?.quotas;
    access_output::list(output, &columns, quotas.iter().map(|quota| record(&[&quota.subject], limits(quota))))
}

fn unlimited(QuotaSubject { room, participant }: QuotaSubject) -> Quota {
    let named = room.map(|room| format!("rooms/{room}")).or(participant.map(|name| format!("participants/{name}")));
    Quota { subject: named.unwrap_or_else(|| "project".into()), ..Default::default() }
}

fn limits(quota: &Quota) -> [Option<u64>; 7] {
    [
        quota.requests_per_second,
        quota.connections,
        quota.rooms,
        quota.stored_bytes,
        quota.containers,
        quota.model_tokens_per_day,
        quota.model_tokens_per_month,
    ]
}

async fn list_days(client: &Client, projects: Vec<String>, period: String, output: Output) -> Result<()> {
    let mut request = v1::ListUsageRequest { period, page_size: PAGE_SIZE, ..Default::default() };
    let mut records = Vec::new();
    for project in projects {
        request.parent = project;
        loop {
            let page = client.call(request.clone()).await?;
            for day in page.usages {
                let traffic = [day.request_count, day.refused_count, day.received_bytes, day.sent_bytes];
                let numbers = traffic.into_iter().chain([day.connection_seconds, day.stored_bytes, day.room_count]);
                records.push(record(&[request.parent.trim_start_matches("projects/"), &day.day], numbers));
            }
            request.page_token = page.next_page_token;
            if request.page_token.is_empty() {
                break;
            }
        }
    }
    let columns = [
        "project",
        "day",
        "requests",
        "refused",
        "received_bytes",
        "sent_bytes",
        "connection_seconds",
        "stored_bytes",
        "rooms",
    ];
    access_output::list(output, &columns, records)
}

async fn list_rooms(client: &Client, parent: String, output: Output) -> Result<()> {
    let mut request = v1::ListRoomSizesRequest { parent, page_size: PAGE_SIZE, page_token: String::new() };
    let mut rooms = Vec::new();
    loop {
        let page = client.call(request.clone()).await?;
        rooms.extend(page.rooms);
        request.page_token = page.next_page_token;
        if request.page_token.is_empty() {
            break;
        }
    }
    rooms.sort_by_key(|room| Reverse(room.stored_bytes));
    let records = rooms.iter().map(|room| {
        let parts = [room.stored_bytes, room.state_bytes, room.queue_bytes, room.message_bytes];
        let numbers = parts.into_iter().chain([
            room.document_bytes,
            room.file_bytes,
            room.table_bytes,
            room.secret_bytes,
            room.stream_bytes,
        ]);
        record(&[room.name.trim_start_matches("rooms/")], numbers)
    });
    access_output::list(
        output,
        &["room", "stored_bytes", "state", "queues", "messages", "documents", "files", "tables", "secrets", "streams"],
        records,
    )
}

async fn list_events(client: &Client, project: String, filter: AuditFilter, output: Output) -> Result<()> {
    let mut request = v1::ListAuditEventsRequest {
        parent: if filter.no_project { "projects/-".into() } else { project },
        page_size: PAGE_SIZE,
        page_token: String::new(),
        kind: filter.kind.unwrap_or_default(),
        participant: filter.participant.unwrap_or_default(),
        resource: filter.resource.unwrap_or_default(),
        search: filter.search,
    };
    let mut events = Vec::new();
    loop {
        let page = client.call(request.clone()).await?;
        events.extend(page.events);
        request.page_token = page.next_page_token;
        if request.page_token.is_empty() || events.len() >= filter.limit {
            break;
        }
    }
    let records = events.iter().take(filter.limit).map(|event| {
        let v1::AuditEvent { time, kind, method, resource, participant, credential, reason, detail, count, .. } = event;
        let time = time.unwrap_or_default().to_string();
        record(
            &[&time, kind, method, resource, participant, credential, reason],
            [json!(count), json!(detail), json!(event.address), json!(event.forwarded_for)],
        )
    });
    let columns = [
        "time",
        "kind",
        "method",
        "resource",
        "participant",
        "credential",
        "reason",
        "count",
        "detail",
        "address",
        "forwarded_for",
    ];
    access_output::list(output, &columns, records)
}

fn record(texts: &[&str], values: impl IntoIterator<Item: Into<Value>>) -> Vec<Value> {
    texts.iter().map(|text| json!(text)).chain(values.into_iter().map(Into::into)).collect()
}
