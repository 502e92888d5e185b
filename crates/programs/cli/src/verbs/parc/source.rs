//! Reads a room through version 5 of parc's API.
//!
//! Conclave's `/poll` gives all rows in pages. The original's `/poll` stops after 500 entries and 2,000 rows of each
//! log, so the remaining values come from its `/context`.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, ensure};
use bytes::Bytes;
use conclave_edge::outgoing::{Bounds, Outgoing};
use conclave_types::text::trim_invisible;
use http::header::AUTHORIZATION;
use http::{Request, StatusCode};
use serde_json::{Value, json};

use super::{Room, SECTIONS, encode, parse_answer};
use crate::flags::ImportArgs;

/// Asks for the largest pages, and for rows that a timer or a condition hides.
const POLL: &str = "/poll?messages_limit=2000&audit_limit=2000&hidden=true";
/// Maximum size of all answers together, because the room is held in memory.
const MAX_ROOM_BYTES: usize = 512 << 20;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(120);

pub struct Source {
    client: Outgoing,
    room_url: String,
    token: String,
    received_bytes: usize,
}

impl Source {
    pub fn new(import: &ImportArgs) -> Result<Source> {
        let token = trim_invisible(&import.from_token.0).to_owned();
        let sees_everything = token.starts_with("room_") || token.starts_with("view_");
        ensure!(sees_everything, "--from-token must start with room_ or view_; other tokens do not see all state");
        let has_scheme = import.from.starts_with("http://") || import.from.starts_with("https://");
        ensure!(has_scheme, "--from must start with http:// or https://");
        let room_url = format!("{}/rooms/{}", import.from.trim_end_matches('/'), encode(&import.room));
        Ok(Source { client: Outgoing::unrestricted(), room_url, token, received_bytes: 0 })
    }

    pub async fn read_room(mut self) -> Result<Room> {
        let meta = match self.get("").await?["meta"].take() {
            Value::String(text) => serde_json::from_str(&text).context("the room's meta is not JSON")?,
            meta => meta,
        };
        let mut room = Room { meta, sections: Vec::new(), warnings: Vec::new() };
        let mut first = self.get(POLL).await?;
        for section in SECTIONS {
            let mut rows = take_rows(&mut first, section)?;
            let mut cursor = next_cursor(&first, section);
            while let Some(after) = cursor {
                let mut page = self.get(&format!("{POLL}&only={section}&{section}_after={}", encode(&after))).await?;
                rows.extend(take_rows(&mut page, section)?);
                cursor = next_cursor(&page, section);
                ensure!(cursor != Some(after), "the server sends the same page of {section} again and again");
            }
            room.sections.push((section, rows));
        }
        if first.get("next").is_none() {
            complete_from_context(&mut room, &self.get("/context?include=_audit,_messages").await?);
        }
        Ok(room)
    }

    async fn get(&mut self, path: &str) -> Result<Value> {
        let request = Request::get(format!("{}{path}", self.room_url));
        let request = request.header(AUTHORIZATION, format!("Bearer {}", self.token)).body(Bytes::new());
        let request = request.context("--from or --from-token has a character that is not allowed")?;
        let bounds = Bounds { timeout: REQUEST_TIMEOUT, max_response_bytes: MAX_ROOM_BYTES };
        let response = self.client.send_within(request, bounds).await?;
        self.received_bytes += response.body().len();
        ensure!(self.received_bytes <= MAX_ROOM_BYTES, "the room is over the limit of {MAX_ROOM_BYTES} bytes");
        parse_answer(&response).map_err(|error| match response.status() {
            StatusCode::NOT_FOUND => anyhow!("{error}; check --from, which ends with /parc for Conclave"),
            _ => error,
        })
    }
}

fn take_rows(page: &mut Value, section: &str) -> Result<Vec<Value>> {
    let rows = page.get_mut(section).and_then(Value::as_array_mut).map(std::mem::take);
    rows.with_context(|| format!("/poll has no list of {section}; only version 5 of parc's API can be imported"))
}

fn next_cursor(page: &Value, section: &str) -> Option<String> {
    match &page["next"][section] {
        Value::Null => None,
        Value::String(text) => Some(text.clone()),
        number => Some(number.to_string()),
    }
}

/// Adds a row for each value in the context that `/poll` left out.
fn complete_from_context(room: &mut Room, context: &Value) {
    room.warnings.push("the other server does not list what a timer or `enabled` hides at the moment".to_owned());
    for (section, rows) in &mut room.sections {
        let known: BTreeSet<_> = rows.iter().map(|row| (row["scope"].as_str(), row["key"].as_str())).collect();
        let mut missing = Vec::new();
        for (scope, values) in members(&context["state"]).filter(|(scope, _)| section_of(scope) == *section) {
            for (key, value) in members(values).filter(|(key, _)| !known.contains(&(Some(scope), Some(key)))) {
                // The key of an appended row is its position. Without the position, the next append could overwrite it.
                missing.push(json!({"scope": scope, "key": key, "sort_key": key.parse::<u32>().ok(), "value": value}));
            }
        }
        if !missing.is_empty() {
            let count = missing.len();
            room.warnings.push(format!("{count} rows of {section} came without versions, times, timers and `enabled`"));
            rows.extend(missing);
            rows.sort_by_key(|row| row["sort_key"].as_u64());
        }
    }
}

fn section_of(scope: &str) -> &'static str {
    match scope {
        "_messages" => "messages",
        "_audit" => "audit",
        _ => "state",
    }
}

fn members(object: &Value) -> impl Iterator<Item = (&str, &Value)> {
    object.as_object().into_iter().flatten().map(|(name, value)| (name.as_str(), value))
}
