//! The keys and the JSON of the state entries in which a room is stored.
//!
//! Clients' names are escaped, so `/` only separates the parts of a key. A *folder* is a prefix that ends with `/`.

use percent_encoding::{percent_decode_str, percent_encode_byte};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::time::Time;
use crate::timer::Timer;

/// The records that gateways mirror.
pub const ROOT: &str = "parc/";
/// The records that every change requires to be unchanged.
pub const DATA: &str = "parc/data/";
pub const ROOM: &str = "parc/data/room";
pub const AGENTS: &str = "parc/data/agents/";
pub const STATE: &str = "parc/data/state/";
pub const ACTIONS: &str = "parc/data/actions/";
pub const VIEWS: &str = "parc/data/views/";
/// For each scope, the number of its last appended row.
pub const APPENDS: &str = "parc/data/appends/";
/// For each entry that a timer has watched, the number of its writes since.
pub const TICKS: &str = "parc/data/ticks/";
/// The number of the last message.
pub const MESSAGE_COUNT: &str = "parc/data/messages";
/// The number of the last audit row.
pub const AUDIT_COUNT: &str = "parc/data/audit";
/// Exists while a writer asks other gateways to let it go first.
pub const PRECEDENCE: &str = "parc/data/precedence";
/// Lies outside [`DATA`], so that heartbeats do not conflict with invocations.
pub const PRESENCE: &str = "parc/presence/";
/// Lies outside [`ROOT`], so that the audit log takes no memory on gateways.
pub const AUDIT: &str = "parc-audit/";

/// The scope of everything that belongs to no agent.
pub const SHARED: &str = "_shared";

#[derive(Debug, Serialize, Deserialize)]
pub struct Room {
    pub id: String,
    pub created_at: Time,
    /// JSON as text, as replies have it.
    pub meta: String,
    /// The numbers of the room keys that are the room token and the view token.
    pub room_key: u64,
    pub view_key: u64,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct Agent {
    /// The number of the room key that is the agent's token. It rises whenever the agent joins.
    pub key: u64,
    pub name: String,
    pub role: String,
    pub meta: String,
    pub joined_at: Time,
    pub grants: Vec<String>,
    pub enabled: Option<String>,
}

/// One value in a scope.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Entry {
    pub value: Value,
    pub version: u64,
    pub updated_at: Time,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sort_key: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub enabled: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timer: Option<Timer>,
}

/// An action or a view.
#[derive(Debug, Serialize, Deserialize)]
pub struct Definition {
    pub scope: String,
    pub description: Value,
    pub version: u64,
    pub created_at: Time,
    pub registered_by: Option<String>,
    pub enabled: Option<String>,
    pub timer: Option<Timer>,
    /// The other members, as the client sent them: `if`, `result`, `params`, `writes` and `on_invoke` of an action, or
    /// `expr` and `render` of a view.
    pub body: Value,
}

/// Returns the key of the record `name` in a folder.
pub fn key(folder: &str, name: &str) -> String {
    let mut key = folder.to_owned();
    for letter in name.chars() {
        if letter.is_control() || matches!(letter, '/' | '%') {
            key.extend(letter.encode_utf8(&mut [0; 4]).bytes().map(percent_encode_byte));
        } else {
            key.push(letter);
        }
    }
    key
}

pub fn unescape(part: &str) -> String {
    percent_decode_str(part).decode_utf8_lossy().into_owned()
}

pub fn scope_folder(scope: &str) -> String {
    key(STATE, scope) + "/"
}

pub fn entry_key(scope: &str, name: &str) -> String {
    key(&scope_folder(scope), name)
}

/// Returns the folders that contain a key, outermost first, and then the key.
pub fn with_folders(key: &str) -> impl Iterator<Item = &str> {
    key.match_indices('/').map(|(at, _)| &key[..=at]).chain([key])
}

pub fn is_public(scope: &str) -> bool {
    scope.starts_with('_')
}
