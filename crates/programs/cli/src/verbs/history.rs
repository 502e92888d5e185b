//! Implements `conclave room history …`.

use anyhow::Result;
use conclave_client::Client;
use conclave_proto::v1::{self, listed_event::Kind};
use conclave_types::limits::MAX_PAGE_SIZE;
use serde_json::{Value, json};

use super::state::{format_entry_summary, state_entry_to_json};
use super::{body, print, rooms};
use crate::flags::{DocumentArgs, HistoryCommand, KeySelectionArgs, ListEventsArgs, Output};

const DOCUMENT_PAGE_BYTES: u32 = 1 << 20;

pub async fn run(client: &Client, output: Output, command: HistoryCommand) -> Result<()> {
    match command {
        HistoryCommand::Events(list) => events(client, output, *list).await,
        HistoryCommand::State { selection, at } => state(client, output, selection, at).await,
        HistoryCommand::Document { target, at } => document(client, &target, at).await,
    }
}

async fn events(client: &Client, output: Output, list: ListEventsArgs) -> Result<()> {
    let topic = |name: &String| v1::Topic::from_str_name(&format!("TOPIC_{}", name.to_uppercase())).map(i32::from);
    let mut request = v1::ListEventsRequest {
        parent: rooms::name(&list.room),
        max_revision: list.at.unwrap_or_default(),
        start_time: list.since,
        end_time: list.until,
        topics: list.topics.iter().filter_map(topic).collect(),
        participant: list.by.unwrap_or_default(),
        search: list.search.unwrap_or_default(),
        ..Default::default()
    };
    let mut records = Vec::new();
    loop {
        request.page_size = (list.limit - records.len() as u32).min(MAX_PAGE_SIZE);
        let page = client.call(request.clone()).await?;
        records.extend(page.events.iter().filter_map(record));
        request.page_token = page.next_page_token;
        if request.page_token.is_empty() || records.len() >= list.limit as usize {
            let columns = ["revision", "commit", "time", "participant", "event", "subject", "detail"];
            return print::records(output, &columns, &records);
        }
    }
}

fn record(event: &v1::ListedEvent) -> Option<Vec<Value>> {
    let text = |value: &Option<v1::Excerpt>| value.as_ref().map(excerpt);
    let (noun, verb, subject, detail) = match event.kind.as_ref()? {
        Kind::Message(message) => ("message", "posted", &message.r#type, text(&message.body).unwrap_or_default()),
        Kind::DocumentUpdate(update) => ("document", "edited", &update.document, format!("{} B", update.size_bytes)),
        Kind::DocumentChange(change) => {
            ("document", change.kind().as_str_name(), &change.document, change.new_document.clone())
        }
        Kind::FileChange(change) => ("file", change.kind().as_str_name(), &change.path, change.new_path.clone()),
        Kind::QueueWrite(write) => ("items", write.kind().as_str_name(), &write.queue, write.item_count.to_string()),
        Kind::EntryChange(change) => {
            let values: Vec<_> = [&change.previous_value, &change.value].into_iter().filter_map(text).collect();
            ("entry", change.kind().as_str_name(), &change.key, values.join(" -> "))
        }
    };
    Some(vec![
        json!(event.revision),
        json!((event.commit_revision > 0).then_some(event.commit_revision)),
        json!(event.time.map(|time| time.to_string())),
        json!(event.participant),
        json!(format!("{noun}_{}", verb.trim_start_matches("KIND_").to_lowercase())),
        json!(subject),
        json!(detail),
    ])
}

fn excerpt(value: &v1::Excerpt) -> String {
    match std::str::from_utf8(&value.head) {
        Ok(_) => body::excerpt(&value.head),
        Err(_) => format!("{} bytes", value.size_bytes),
    }
}

async fn state(client: &Client, output: Output, selection: KeySelectionArgs, at_revision: u64) -> Result<()> {
    let mut request = v1::ListPastEntriesRequest {
        parent: rooms::name(&selection.room),
        at_revision,
        prefix: selection.prefix.map(|prefix| prefix.to_string()).unwrap_or_default(),
        key: selection.key.map(|key| key.to_string()).unwrap_or_default(),
        page_size: MAX_PAGE_SIZE,
        ..Default::default()
    };
    let mut entries = Vec::new();
    let mut unknown = Vec::new();
    loop {
        let page = client.call(request.clone()).await?;
        entries.extend(page.entries);
        unknown.extend(page.unknown_keys);
        request.page_token = page.next_page_token;
        if request.page_token.is_empty() {
            break;
        }
    }
    if matches!(output, Output::Json) {
        let entries: Vec<_> = entries.iter().map(state_entry_to_json).collect();
        return print::text(&print::document(&json!({ "entries": entries, "unknown_keys": unknown }))?);
    }
    for key in unknown {
        eprintln!("notice: the room no longer keeps the value that {key} had");
    }
    entries.iter().try_for_each(|entry| print::line(&format_entry_summary(entry)))
}

async fn document(client: &Client, target: &DocumentArgs, at_revision: u64) -> Result<()> {
    let name = format!("{}/documents/{}", rooms::name(&target.room), target.document);
    let mut request =
        v1::DescribePastDocumentRequest { name, at_revision, page_bytes: DOCUMENT_PAGE_BYTES, ..Default::default() };
    let mut json = String::new();
    loop {
        let page = client.call(request.clone()).await?;
        json += &page.json;
        request.page_token = page.next_page_token;
        if request.page_token.is_empty() {
            if let Some(nearest) = page.version {
                eprintln!("notice: this is version {}, the nearest that the room keeps", nearest.version);
            }
            return print::line(&print::escape_controls_in_json(json));
        }
    }
}
