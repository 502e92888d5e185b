//! Finds the limits that apply to a call, and words the errors.

use std::collections::BTreeMap;

use conclave_proto::status::ApiError;
use conclave_proto::v1::{ErrorReason, Quota};

use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

pub const PROJECT: &str = "project";

/// A field of `Quota`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Field {
    Rate,
    Connections,
    Rooms,
    StoredBytes,
    Containers,
    DailyTokens,
    MonthlyTokens,
}

/// A project, a room or a participant.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Subject {
    /// As in `Quota.subject`.
    pub name: String,
    /// A hash of project and name, which is the same at every gateway.
    pub key: u64,
}

/// One limit of one subject.
#[derive(Debug, Clone, Copy)]
pub struct Limit<'a> {
    pub subject: &'a Subject,
    pub field: Field,
    pub value: u64,
}

/// A project's quotas by their subjects.
#[derive(Debug, Default)]
pub struct Quotas(pub BTreeMap<String, Quota>);

/// Returns the subjects of a call, the narrowest first. `room` and `participant` may be empty.
pub fn subjects(project: &str, room: &str, participant: &str) -> Vec<Subject> {
    let seed = xxh3_64(project.as_bytes());
    let names = [["participants/", participant], ["rooms/", room], ["", PROJECT]];
    let names = names.into_iter().filter(|[_, name]| !name.is_empty()).map(|parts| parts.concat());
    names.map(|name| Subject { key: xxh3_64_with_seed(name.as_bytes(), seed), name }).collect()
}

impl Field {
    pub const ALL: [Field; 7] = [
        Field::Rate,
        Field::Connections,
        Field::Rooms,
        Field::StoredBytes,
        Field::Containers,
        Field::DailyTokens,
        Field::MonthlyTokens,
    ];

    pub fn of(self, quota: &Quota) -> Option<u64> {
        match self {
            Field::Rate => quota.requests_per_second,
            Field::Connections => quota.connections,
            Field::Rooms => quota.rooms,
            Field::StoredBytes => quota.stored_bytes,
            Field::Containers => quota.containers,
            Field::DailyTokens => quota.model_tokens_per_day,
            Field::MonthlyTokens => quota.model_tokens_per_month,
        }
    }

    pub fn name(self) -> &'static str {
        match self {
            Field::Rate => "requests_per_second",
            Field::Connections => "connections",
            Field::Rooms => "rooms",
            Field::StoredBytes => "stored_bytes",
            Field::Containers => "containers",
            Field::DailyTokens => "model_tokens_per_day",
            Field::MonthlyTokens => "model_tokens_per_month",
        }
    }
}

impl Quotas {
    pub fn get(&self, subject: &str, field: Field) -> Option<u64> {
        let of = |subject: &str| field.of(self.0.get(subject)?);
        of(subject).or_else(|| match subject.split_once('/')?.0 {
            "rooms" => of("rooms/*"),
            _ => of("participants/*"),
        })
    }

    pub fn limits<'a>(&self, subjects: &'a [Subject], field: Field) -> Vec<Limit<'a>> {
        let limit = |subject: &'a Subject| Some(Limit { subject, field, value: self.get(&subject.name, field)? });
        subjects.iter().filter_map(limit).collect()
    }

    /// True if gateways must tell each other their load.
    pub fn need_peers(&self) -> bool {
        self.0.values().any(|quota| quota.requests_per_second.or(quota.connections).is_some())
    }
}

impl Limit<'_> {
    pub fn reached(self) -> ApiError {
        let Limit { subject: Subject { name, .. }, field, value } = self;
        let (reason, remedy) = match field {
            Field::Rate => (ErrorReason::RateLimited, "send fewer requests"),
            Field::Connections => (ErrorReason::QuotaExceeded, "close a connection"),
            Field::Rooms => (ErrorReason::QuotaExceeded, "delete a room"),
            Field::StoredBytes => (ErrorReason::QuotaExceeded, "delete data"),
            Field::Containers => (ErrorReason::QuotaExceeded, "stop a container"),
            Field::DailyTokens => (ErrorReason::QuotaExceeded, "wait for the next day in UTC"),
            Field::MonthlyTokens => (ErrorReason::QuotaExceeded, "wait for the next month"),
        };
        let field = field.name();
        let owner = if name == PROJECT { "the project" } else { name };
        // The limit comes first, because the reason for closing a WebSocket is cut at 123 bytes.
        let message = format!("the quota {field} = {value} of {owner} is reached: {remedy}, or raise the quota");
        ApiError::new(reason, message).with("subject", name).with("field", field).with("limit", value)
    }
}
