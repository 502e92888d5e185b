//! Writes and reads a room's two logs, which gateways do not mirror.
//!
//! Messages are the room's own, and a message's `seq` is its number there. The audit log is a ring of state entries.

use std::ops::RangeInclusive;

use conclave_edge::{Room, to_json};
use conclave_proto::v1::{ListEntriesRequest, ListMessagesRequest, ListedMessage, NewMessage};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::draft::Draft;
use crate::error::Result;
use crate::meter::decoding_steps;
use crate::records::{AUDIT, AUDIT_COUNT, MESSAGE_COUNT};
use crate::time::Time;

/// The type of the messages that this edge posts.
pub const MESSAGE_TYPE: &str = "parc.message";
/// The header with the original time of an imported message.
const TIME_HEADER: &str = "parc-time";
/// Number of audit rows that a room keeps.
const AUDIT_ROWS: u64 = 10_000;
/// Number of audit rows in one folder. Hosts list entries by prefix, not by range.
const AUDIT_FOLDER_ROWS: u64 = 100;
/// Maximum size of the parameters in an audit row. It keeps a full ring well below the room's limit.
const MAX_AUDITED_BYTES: usize = 2 << 10;
/// Steps of decoding after which a page of a log ends early; about 4 MiB of text.
const MAX_PAGE_STEPS: usize = 256 << 10;
/// The hosts' limit for the rows of a page.
pub const MAX_PAGE_SIZE: usize = 1_000;
/// Number of rows in `state._messages` and `state._audit`.
const SCOPE_ROWS: usize = 500;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Log {
    Messages,
    Audit,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct Row {
    pub seq: u64,
    pub time: Time,
    pub value: Value,
}

/// A part of a log.
#[derive(Debug, Clone, Copy)]
pub struct Page {
    /// The page holds the oldest rows after this number, or else the newest rows.
    pub after: Option<u64>,
    pub limit: usize,
    /// The number of the log's last row in the snapshot. Later rows are left out.
    pub last: u64,
}

impl Log {
    pub const ALL: [Log; 2] = [Log::Messages, Log::Audit];

    pub fn of_scope(scope: &str) -> Option<Log> {
        Log::ALL.into_iter().find(|log| log.scope() == scope)
    }

    pub fn scope(self) -> &'static str {
        match self {
            Log::Messages => "_messages",
            Log::Audit => "_audit",
        }
    }

    /// Returns the log's name in polls and imports.
    pub fn section(self) -> &'static str {
        &self.scope()[1..]
    }

    pub fn counter(self) -> &'static str {
        match self {
            Log::Messages => MESSAGE_COUNT,
            Log::Audit => AUDIT_COUNT,
        }
    }

    /// Appends a row, and returns its number.
    pub fn append(self, draft: &Draft, mut value: Value, time: Time) -> Result<u64> {
        let seq = draft.count_up(self.counter())?;
        match self {
            Log::Messages => draft.post(NewMessage {
                r#type: MESSAGE_TYPE.into(),
                body: to_json(&value).into(),
                content_type: "application/json".into(),
                headers: (time != draft.now).then(|| (TIME_HEADER.into(), time.iso())).into_iter().collect(),
            })?,
            Log::Audit => {
                if let Some(params) = value.get_mut("params") {
                    omit_large_members(params);
                }
                let key = format!("{}{:02}", audit_folder(seq), seq % AUDIT_FOLDER_ROWS);
                draft.put(&key, &Row { seq, time, value })?;
            }
        }
        Ok(seq)
    }

    /// Reads a page, oldest row first.
    pub async fn read(self, room: &Room, page: Page) -> Result<Vec<Row>> {
        if page.limit == 0 || page.after.unwrap_or(0) >= page.last {
            return Ok(Vec::new());
        }
        match self {
            Log::Messages => read_messages(room, page).await,
            Log::Audit => read_audit(room, audit_range(page)).await,
        }
    }

    /// Reads the newest rows as an object whose keys are their numbers.
    pub async fn read_as_scope(self, room: &Room, last: u64) -> Result {
        let rows = self.read(room, Page { after: None, limit: SCOPE_ROWS, last }).await?;
        Ok(Value::Object(rows.into_iter().map(|row| (row.seq.to_string(), row.value)).collect()))
    }
}

/// Returns the number of the message that was posted at a revision.
pub async fn message_number(room: &Room, revision: u64) -> Option<u64> {
    let after_revision = revision.checked_sub(1)?;
    let request = ListMessagesRequest { parent: room.path(), after_revision, page_size: 1, ..Default::default() };
    let listed = room.call(request).await.ok()?;
    listed.messages.first().filter(|message| message.revision == revision).map(|message| message.number)
}

async fn read_messages(room: &Room, page: Page) -> Result<Vec<Row>> {
    let mut request = ListMessagesRequest {
        parent: room.path(),
        page_size: page.limit.min(MAX_PAGE_SIZE) as u32,
        newest_first: page.after.is_none(),
        after_number: page.after.unwrap_or(0),
        before_number: page.last.saturating_add(1),
        ..Default::default()
    };
    let mut rows = Vec::new();
    let mut steps = 0;
    'pages: loop {
        let listed = room.call(request.clone()).await?;
        for message in listed.messages {
            steps += message.message.as_ref().map_or(0, |message| decoding_steps(&message.body));
            rows.push(message_row(message));
            if rows.len() == page.limit || steps > MAX_PAGE_STEPS {
                break 'pages;
            }
        }
        if listed.next_page_token.is_empty() {
            break;
        }
        request.page_token = listed.next_page_token;
    }
    if request.newest_first {
        rows.reverse();
    }
    Ok(rows)
}

/// Converts a message. One that was posted through another API gets its sender and type as `from` and `kind`.
fn message_row(listed: ListedMessage) -> Row {
    let message = listed.message.unwrap_or_default();
    let is_json = message.content_type.contains("json");
    let body = is_json.then(|| serde_json::from_slice::<Value>(&message.body).ok()).flatten();
    let value = match body.unwrap_or_else(|| String::from_utf8_lossy(&message.body).into()) {
        own if message.r#type == MESSAGE_TYPE && own.is_object() => own,
        body => json!({"from": listed.sender, "kind": message.r#type, "body": body}),
    };
    let posted = Time(listed.time.map_or(0, |time| time.seconds.saturating_mul(1_000)));
    let time = message.headers.get(TIME_HEADER).and_then(|time| Time::parse(time)).unwrap_or(posted);
    Row { seq: listed.number, time, value }
}

fn audit_range(Page { after, limit, last }: Page) -> RangeInclusive<u64> {
    let after = after.unwrap_or(last.saturating_sub(limit as u64)).max(last.saturating_sub(AUDIT_ROWS));
    after + 1..=last.min(after.saturating_add(limit as u64))
}

async fn read_audit(room: &Room, range: RangeInclusive<u64>) -> Result<Vec<Row>> {
    let mut rows = Vec::new();
    let mut steps = 0;
    for folder in range.start() / AUDIT_FOLDER_ROWS..=range.end() / AUDIT_FOLDER_ROWS {
        let mut folder = Listing::new(room, audit_folder(folder * AUDIT_FOLDER_ROWS));
        while steps <= MAX_PAGE_STEPS
            && let Some(entries) = folder.next_page().await?
        {
            steps += entries.iter().map(|entry| decoding_steps(&entry.value)).sum::<usize>();
            let decoded = entries.iter().filter_map(|entry| serde_json::from_slice::<Row>(&entry.value).ok());
            rows.extend(decoded.filter(|row| range.contains(&row.seq)));
        }
    }
    Ok(rows)
}

fn audit_folder(seq: u64) -> String {
    format!("{AUDIT}{:02}/", seq % AUDIT_ROWS / AUDIT_FOLDER_ROWS)
}

/// Replaces large parameters with a note of their size, so that small ones, such as a key, stay readable.
fn omit_large_members(params: &mut Value) {
    let omit_above = |value: &mut Value, max_bytes: usize| {
        let bytes = to_json(value).len();
        if bytes > max_bytes {
            *value = json!({"_omitted_bytes": bytes});
        }
    };
    if to_json(params).len() > MAX_AUDITED_BYTES {
        params.as_object_mut().into_iter().flatten().for_each(|(_, member)| omit_above(member, MAX_AUDITED_BYTES / 8));
        omit_above(params, MAX_AUDITED_BYTES);
    }
}

/// Lists the entries of a folder. Unlike [`Room::list`], it goes on while the folder changes.
struct Listing<'a> {
    room: &'a Room,
    next: Option<ListEntriesRequest>,
}

impl<'a> Listing<'a> {
    fn new(room: &'a Room, prefix: String) -> Listing<'a> {
        let first =
            ListEntriesRequest { parent: room.path(), prefix, page_size: MAX_PAGE_SIZE as u32, ..Default::default() };
        Listing { room, next: Some(first) }
    }

    async fn next_page(&mut self) -> Result<Option<Vec<conclave_proto::v1::Entry>>> {
        let Some(request) = self.next.take() else { return Ok(None) };
        let page = self.room.call(request.clone()).await?;
        if !page.next_page_token.is_empty() {
            self.next = Some(ListEntriesRequest { page_token: page.next_page_token, ..request });
        }
        Ok(Some(page.entries))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn audit_pages_stay_within_the_ring() {
        let range = |after, last| audit_range(Page { after, limit: 500, last });
        assert_eq!([range(Some(0), 3), range(None, 3)], [1..=3, 1..=3]);
        assert_eq!([range(Some(0), 25_000), range(None, 25_000)], [15_001..=15_500, 24_501..=25_000]);
        assert_eq!(audit_folder(25_001), audit_folder(15_001));
    }

    #[test]
    fn audit_keeps_the_small_parameters_of_a_large_write() {
        let mut params = json!({"key": "k", "value": "x".repeat(5_000)});
        omit_large_members(&mut params);
        assert_eq!(params, json!({"key": "k", "value": {"_omitted_bytes": 5_002}}));
    }
}
