//! Collects a project's audit events, and stores them as the entries `events/ID` of its system room `audit`.
//!
//! Ids sort by time. Storing an event again replaces it, so a retry is harmless and a refusal's count can grow.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use conclave_client::ClientError;
use conclave_edge::history::{History, Log};
use conclave_edge::{Peer, Room, Transaction};
use conclave_proto::methods::Method;
use conclave_proto::v1::{self, AuditEvent, PutEntryRequest};
use prost::Message;
use tokio::time::Instant;
use uuid::Uuid;

use crate::methods::{field, text};
use crate::quotas::Field;

pub const PREFIX: &str = "events/";
pub static HISTORY: History = History { trim: |room| room.drop_oldest(&[Log::OldestFirst(PREFIX)]), max_bytes: None };
pub const CHANGE: &str = "change";
pub const REFUSAL: &str = "refusal";
/// The method that takes a call for each page.
const EXPORT: &str = "ExportRoom";
const KEPT_FOR: Duration = Duration::from_secs(90 * 24 * 60 * 60);
/// Time within which equal refusals share one event.
const WINDOW: Duration = Duration::from_secs(60);
/// Number of different refusals in a window. All further ones share one event.
const MAX_REFUSALS: usize = 30;
const MAX_UNSTORED: usize = 20_000;
const MAX_TEXT_BYTES: usize = 512;
const EVENTS_PER_COMMIT: usize = 128;

#[derive(Default)]
pub struct Audit {
    unstored: BTreeMap<String, AuditEvent>,
    window_start: Option<Instant>,
    refusals: Vec<AuditEvent>,
    /// The audited reads of the window.
    reads: Vec<AuditEvent>,
}

impl Audit {
    /// Returns false if the event is lost, because too many wait.
    pub fn add(&mut self, mut event: AuditEvent, now: Instant, time: SystemTime) -> bool {
        for text in [&mut event.resource, &mut event.detail] {
            *text = text[..text.floor_char_boundary(MAX_TEXT_BYTES)].to_owned();
        }
        if self.window_start.is_none_or(|start| now - start >= WINDOW) {
            (self.window_start, self.refusals, self.reads) = (None, Vec::new(), Vec::new());
        }
        let event = match (event.kind.as_str(), event.method.as_str()) {
            (REFUSAL, _) => self.merge(event, now, time),
            (_, EXPORT | "GetSecret") => self.merge_read(event, now, time),
            _ => stamped(event, time),
        };
        let has_space = self.unstored.len() < MAX_UNSTORED;
        if has_space {
            self.unstored.insert(event.id.clone(), event);
        }
        has_space
    }

    fn merge(&mut self, mut event: AuditEvent, now: Instant, time: SystemTime) -> AuditEvent {
        self.window_start.get_or_insert(now);
        let is_equal = |known: &AuditEvent| {
            (&known.participant, &known.credential, &known.method, &known.detail, &known.address, &known.forwarded_for)
                == (
                    &event.participant,
                    &event.credential,
                    &event.method,
                    &event.detail,
                    &event.address,
                    &event.forwarded_for,
                )
        };
        let index = self.refusals.iter().position(is_equal).unwrap_or(MAX_REFUSALS);
        if let Some(known) = self.refusals.get_mut(index) {
            known.count += 1;
            return known.clone();
        }
        if self.refusals.len() == MAX_REFUSALS {
            event = AuditEvent { kind: REFUSAL.into(), detail: "further refusals".into(), ..Default::default() };
        }
        let event = stamped(event, time);
        self.refusals.push(event.clone());
        event
    }

    /// Lets equal reads, such as the pages of an export, share an event. Unlike a refusal, none ever goes unnamed.
    fn merge_read(&mut self, event: AuditEvent, now: Instant, time: SystemTime) -> AuditEvent {
        self.window_start.get_or_insert(now);
        let is_equal = |known: &&mut AuditEvent| {
            AuditEvent { id: String::new(), time: None, count: 0, ..(*known).clone() } == event
        };
        if let Some(known) = self.reads.iter_mut().find(is_equal) {
            known.count += 1;
            return known.clone();
        }
        let event = stamped(event, time);
        self.reads.insert(0, event.clone());
        self.reads.truncate(MAX_REFUSALS);
        event
    }

    /// Returns the number of commits that the waiting events need.
    pub fn batches(&self) -> usize {
        self.unstored.len().div_ceil(EVENTS_PER_COMMIT)
    }

    pub fn oldest_batch(&self) -> Vec<AuditEvent> {
        self.unstored.values().take(EVENTS_PER_COMMIT).cloned().collect()
    }

    /// Forgets stored events, unless their count has grown meanwhile.
    pub fn confirm(&mut self, stored: &[AuditEvent]) {
        for event in stored {
            if self.unstored.get(&event.id) == Some(event) {
                self.unstored.remove(&event.id);
            }
        }
    }
}

/// Returns an event that has only its addresses.
pub fn from_peer(peer: Peer) -> AuditEvent {
    let [address, forwarded_for] =
        [peer.address, peer.forwarded_for].map(|ip| ip.map(|ip| ip.to_string()).unwrap_or_default());
    AuditEvent { address, forwarded_for, ..Default::default() }
}

fn stamped(event: AuditEvent, time: SystemTime) -> AuditEvent {
    let time = prost_types::Timestamp::from(time);
    let id = format!("{:09x}{:08x}{:08x}", time.seconds, time.nanos, Uuid::new_v4().as_fields().0);
    AuditEvent { id, time: Some(time), count: 1, ..event }
}

pub async fn store(room: &Room, events: &[AuditEvent]) -> Result<(), ClientError> {
    let mut transaction = Transaction::default();
    for event in events {
        let (value, ttl) = (event.encode_to_vec().into(), KEPT_FOR.try_into().ok());
        transaction.put_entry(&format!("{PREFIX}{}", event.id), PutEntryRequest { value, ttl, ..Default::default() });
    }
    transaction.commit(room).await.map(drop)
}

/// Describes a change whose resource does not say enough. Reads only fields that cannot hold a secret.
pub fn detail_of_request(method: &Method, request: &[u8]) -> Option<String> {
    Some(match method.name {
        "RevokeParticipant" | "RestoreParticipant" | "RestoreToken" | "DeleteQuota" => text(request, 2).into(),
        "RevokeInRoom" | "RestoreInRoom" => {
            let whom = Some(text(request, 3)).filter(|name| !name.is_empty()).unwrap_or("all tokens");
            format!("{whom} in {}", text(request, 2))
        }
        "CreateApiKey" => v1::CreateApiKeyRequest::decode(request).ok()?.scopes.join(" "),
        "CreateRoomImport" if !text(request, 2).is_empty() => format!("fork of {}", text(request, 2)),
        EXPORT if v1::ExportRoomRequest::decode(request).ok()?.secrets => "with secrets".into(),
        "CreateToken" => {
            let v1::CreateTokenRequest { participant, room, scopes, .. } = Message::decode(request).ok()?;
            format!("for {participant} in {}: {}", if room.is_empty() { "all rooms" } else { &room }, scopes.join(" "))
        }
        "CreateRoomKey" => {
            let v1::CreateRoomKeyRequest { participant, scopes, .. } = Message::decode(request).ok()?;
            format!("for {participant}: {}", scopes.join(" "))
        }
        "CreateWebhook" => server_of(text(field(request, 2), 1))?,
        "UpdateWebhook" => webhook_changes(Message::decode(request).ok()?),
        "UpdateIncomingWebhook" if !text(request, 4).is_empty() => "secret".into(),
        "ConfigurePool" => pool_changes(Message::decode(request).ok()?),
        "PutQuota" => {
            let quota = v1::PutQuotaRequest::decode(request).ok()?.quota?;
            let limits = Field::ALL.iter().filter_map(|field| Some(format!(" {}={}", field.name(), field.of(&quota)?)));
            format!("{}:{}", quota.subject, limits.collect::<String>())
        }
        _ => return None,
    })
}

fn pool_changes(request: v1::ConfigurePoolRequest) -> String {
    let (settings, mask) = (request.settings.unwrap_or_default(), request.update_mask.unwrap_or_default().paths);
    let count = |count: Option<u32>| count.map(|count| count.to_string());
    let time = |time: Option<prost_types::Duration>| time.map(|time| time.to_string());
    let values = [
        ("max_attempts", count(settings.max_attempts)),
        ("backoff", time(settings.backoff)),
        ("max_backoff", time(settings.max_backoff)),
        ("concurrency", count(settings.concurrency)),
        ("per_group", count(settings.per_group)),
        ("per_second", count(settings.per_second)),
    ];
    let fields = if mask.is_empty() { settings.set_fields() } else { mask };
    let changed = values.into_iter().filter(|(field, _)| fields.iter().any(|named| named == field));
    let details = changed.map(|(field, value)| format!("{field}={}", value.as_deref().unwrap_or("none")));
    details.collect::<Vec<_>>().join(" ")
}

fn webhook_changes(request: v1::UpdateWebhookRequest) -> String {
    let settings = request.settings.unwrap_or_default();
    let mask = request.update_mask.unwrap_or_default().paths;
    let changes =
        |path: &str, is_set: bool| if mask.is_empty() { is_set } else { mask.iter().any(|named| named == path) };
    let details = [
        server_of(&settings.url).filter(|_| changes("url", true)),
        changes("events", !settings.events.is_empty()).then(|| format!("events={}", settings.events.join(","))),
        changes("paused", settings.paused).then(|| format!("paused={}", settings.paused)),
        (!request.secret.is_empty()).then(|| "secret".into()),
        request.authorization.map(|_| "authorization".into()),
    ];
    details.into_iter().flatten().collect::<Vec<_>>().join(" ")
}

/// Leaves out a URL's user, path and query, which can be secrets.
fn server_of(url: &str) -> Option<String> {
    let (scheme, rest) = url.split_once("://")?;
    Some(format!("url={scheme}://{}", rest.split(['/', '?', '#']).next()?.rsplit('@').next()?))
}

/// Adds what only the response of a change tells, such as the name of a new key.
pub fn complete(event: &mut AuditEvent, response: &[u8]) {
    let first_name = text(field(response, 1), 1);
    match event.method.as_str() {
        "CreateRoomKey" | "RedeemInvite" => event.resource = text(response, 2).into(),
        "RotateApiKey" => event.detail = format!("replaced by {first_name}"),
        // The subject of a quota looks like the name of a room, but the event must keep naming the project.
        "PutQuota" | EXPORT => {}
        "RevokeToken" => event.detail = first_name.into(),
        _ if ["rooms/", "projects/"].iter().any(|root| first_name.starts_with(root)) => {
            event.resource = first_name.into()
        }
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flood_of_refusals_makes_few_events_and_loses_no_count() {
        let (mut audit, start) = (Audit::default(), Instant::now());
        let refusal =
            |number: usize| AuditEvent { kind: REFUSAL.into(), participant: number.to_string(), ..Default::default() };
        let at = |nanos| SystemTime::UNIX_EPOCH + Duration::from_nanos(nanos);
        assert!((0..5_000).all(|number| audit.add(refusal(number % 100), start, at(number as u64))));
        let batch = audit.oldest_batch();
        assert_eq!((batch.len(), batch.iter().map(|event| event.count).sum()), (MAX_REFUSALS + 1, 5_000_u64));
        audit.add(refusal(0), start, at(5_000));
        audit.add(refusal(0), start + WINDOW, at(5_001));
        audit.confirm(&batch);
        assert_eq!(audit.oldest_batch().iter().map(|event| event.count).collect::<Vec<_>>(), [51, 1]);
    }
}
