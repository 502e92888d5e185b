//! Defines claims: the caller's identity and permissions. Anything that is not granted is denied.

mod paths;
mod queues;
mod rooms;
pub mod tables;

use std::fmt;
use std::str::FromStr;

use conclave_types::{DocumentPath, EntryKey, KeyPrefix, ParticipantName, ProjectId, Timestamp};
pub use queues::{QueueRights, Queues};
pub use rooms::AccessibleRooms;

use crate::IssuedFor;

/// The expiry time of a credential that does not expire.
pub const NEVER: Timestamp = Timestamp(u64::MAX);

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Claims {
    pub project: ProjectId,
    pub participant: ParticipantName,
    /// The participant's default role. The participant can declare another role when it connects to a room.
    pub role: Role,
    pub rooms: AccessibleRooms,
    pub rights: Rights,
    /// Expiry time of the participant's credential; [`NEVER`] if it does not expire.
    pub expires: Timestamp,
    /// Set for a token that ends when its only room is deleted.
    pub issued_for: Option<IssuedFor>,
    /// The [makers](crate::maker) to record in what the call makes. Empty in calls that can make nothing.
    pub makers: Vec<String>,
}

/// The kind of participant. A role gives no access to a room, but tools learn whether their caller is a user.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Role {
    #[default]
    User,
    Agent,
    Tool,
}

/// Error for a string that is not a valid role name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("role must be user, agent or tool")]
pub struct UnknownRole;

/// The participant's permissions in the rooms that it can access.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Rights {
    /// Grants every permission except `secrets`, `keys`, `purge` and `usage`, regardless of the other fields.
    pub admin: bool,
    pub rooms: RoomRights,
    pub queues: QueueRights,
    pub messaging: MessagingRights,
    /// Access to documents, by their paths.
    pub sync: PathRights,
    /// Permissions on the entries of a room's key-value store. The path patterns are matched against entry keys.
    pub state: PathRights,
    /// Access to files, by their paths.
    pub files: PathRights,
    /// Access to streams, by their paths.
    pub streams: PathRights,
    /// Access to the records of native services, by the services' names, such as `runs`. Only gateways check it.
    pub manage: PathRights,
    /// Access to SQLite databases, by their names.
    pub sql: PathRights,
    /// Access to tables, by their names.
    pub tables: PathRights,
    /// Access to memories, by their names.
    pub memory: PathRights,
    /// The models that the participant may use through the model proxy. Only gateways check it.
    pub models: PathRights,
    /// Permissions for calls between participants.
    pub calls: ToolCallRights,
    /// Access to a room's secrets, by their names.
    pub secrets: PathRights,
    /// Allows creating, listing and revoking room keys. The holder can create a key with any permission in the room.
    pub keys: bool,
    /// Allows erasing for good what the other rights may delete, and unlocking rooms.
    pub purge: bool,
    /// Lets the credential sign in at the gateway's MCP endpoint as an account, which can own teams of AI agents.
    /// Grants nothing over gRPC.
    pub mesh: bool,
    /// Lets a spectator watch a team of AI agents. Grants nothing over gRPC.
    pub mesh_watch: bool,
    /// Allows reading the project's usage. Only gateways check it.
    pub usage: bool,
}

/// Permissions for calls between participants. The default grants none.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ToolCallRights {
    /// Names of the toolkits (sets of tools that other participants offer) that this participant may call.
    pub call: PathRights,
    /// Allows offering tools to other participants.
    pub serve: bool,
}

/// Permissions on rooms. The default grants none.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct RoomRights {
    pub read: bool,
    /// Allows creating, updating and deleting rooms.
    pub write: bool,
    pub list: bool,
}

/// Permissions for messaging. The default grants none.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct MessagingRights {
    /// Allows sending durable and ephemeral messages to all participants.
    pub broadcast: bool,
    /// Allows listing the participants that are currently connected to the room.
    pub list: bool,
    /// Allows sending messages to specific participants, addressed by name.
    pub send: bool,
    /// Allows reading the room's durable messages and receiving its ephemeral messages.
    pub read: bool,
}

/// The documents or state entries that the participant may read and change. The default grants none.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum PathRights {
    #[default]
    None,
    All,
    /// Access only to the paths that match one of these patterns. The first matching pattern decides whether the path
    /// is read-only.
    Paths(Vec<GrantedPath>),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GrantedPath {
    pub pattern: PathPattern,
    pub read_only: bool,
}

/// A pattern for the document paths that a token may access: an exact path, or a prefix followed by `*`.
///
/// Patterns are compared as text, and document paths are always canonical (no empty, `.` or `..` segments). A pattern
/// that contains such a segment therefore matches no document.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PathPattern {
    Exact(String),
    Prefix(String),
}

impl Role {
    pub fn as_str(self) -> &'static str {
        match self {
            Role::User => "user",
            Role::Agent => "agent",
            Role::Tool => "tool",
        }
    }
}

impl FromStr for Role {
    type Err = UnknownRole;

    fn from_str(text: &str) -> Result<Self, UnknownRole> {
        [Role::User, Role::Agent, Role::Tool].into_iter().find(|role| role.as_str() == text).ok_or(UnknownRole)
    }
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl Rights {
    /// Returns rights that allow every operation except those on secrets and room keys, and purging.
    pub fn admin() -> Rights {
        Rights { admin: true, ..Rights::default() }
    }

    /// Returns rights that allow every operation in a room.
    pub fn owner() -> Rights {
        Rights { secrets: PathRights::All, keys: true, purge: true, ..Rights::admin() }
    }

    /// True if no secret of a room, and no token for it, would give the holder more.
    pub fn own_room(&self) -> bool {
        self.admin && self.keys && self.secrets == PathRights::All
    }

    /// True if the rights open meshworks and nothing else. Their holder is no member of a room.
    pub fn open_only_meshworks(&self) -> bool {
        (self.mesh || self.mesh_watch)
            && *self == Rights { mesh: self.mesh, mesh_watch: self.mesh_watch, ..Rights::default() }
    }
}

impl Claims {
    /// Scope `rooms.read`.
    pub fn may_read_rooms(&self) -> bool {
        self.rights.admin || self.rights.rooms.read
    }

    /// Scope `rooms.write`.
    pub fn may_write_rooms(&self) -> bool {
        self.rights.admin || self.rights.rooms.write
    }

    /// True if scope `rooms.list` is granted. A token for only one room may never list rooms.
    pub fn may_list_rooms(&self) -> bool {
        !matches!(self.rooms, AccessibleRooms::One(_)) && (self.rights.admin || self.rights.rooms.list)
    }

    /// Scope `messaging.broadcast`.
    pub fn may_broadcast(&self) -> bool {
        self.rights.admin || self.rights.messaging.broadcast
    }

    /// Scope `messaging.list`.
    pub fn may_list_participants(&self) -> bool {
        self.rights.admin || self.rights.messaging.list
    }

    /// Scope `messaging.send`.
    pub fn may_send_messages(&self) -> bool {
        self.rights.admin || self.rights.messaging.send
    }

    /// Scope `messaging.read`.
    pub fn may_read_messages(&self) -> bool {
        self.rights.admin || self.rights.messaging.read
    }

    /// True if the claims grant the scope `sync` (access to documents) for this path.
    pub fn may_open_document(&self, path: &DocumentPath) -> bool {
        self.rights.admin || self.rights.sync.access(path.as_str()).is_some()
    }

    /// True if the claims grant the scope `sync` (access to documents) for at least one path.
    pub fn may_open_any_document(&self) -> bool {
        self.rights.admin || self.rights.sync.grants_any_path()
    }

    /// True if the claims allow changing the document at this path (scope `sync`). The same permission covers creating,
    /// renaming and deleting the document.
    pub fn may_edit_document(&self, path: &DocumentPath) -> bool {
        self.rights.admin || self.rights.sync.access(path.as_str()) == Some(Access::Edit)
    }

    /// True if the claims allow reading the key-value entry with this key (scope `state`).
    pub fn may_read_state_entry(&self, key: &EntryKey) -> bool {
        self.rights.admin || self.rights.state.access(key.as_str()).is_some()
    }

    /// True if the claims allow writing the key-value entry with this key (scope `state`).
    pub fn may_write_state_entry(&self, key: &EntryKey) -> bool {
        self.rights.admin || self.rights.state.access(key.as_str()) == Some(Access::Edit)
    }

    /// True if the claims allow reading all key-value entries whose keys start with this prefix (scope `state`).
    pub fn may_read_state_entries_with_prefix(&self, prefix: &KeyPrefix) -> bool {
        self.rights.admin || self.rights.state.grants_all_paths_under(prefix.as_str())
    }

    /// True if the claims allow writing every key that starts with `prefix` (scope `state`).
    pub fn may_write_state_entries_with_prefix(&self, prefix: &KeyPrefix) -> bool {
        self.rights.admin || self.rights.state.grants_edits_under(prefix.as_str())
    }

    /// True if the claims allow reading at least one key of a room's key-value store (scope `state`).
    pub fn may_read_any_state_entry(&self) -> bool {
        self.rights.admin || self.rights.state.grants_any_path()
    }

    /// True if the claims allow calling the tools of this toolkit (scope `calls.call`).
    pub fn may_call_toolkit(&self, toolkit: &str) -> bool {
        self.rights.admin || self.rights.calls.call.access(toolkit).is_some()
    }

    /// True if the claims allow calling at least one toolkit.
    pub fn may_call_any_toolkit(&self) -> bool {
        self.rights.admin || self.rights.calls.call.grants_any_path()
    }

    /// True if the claims allow offering toolkits (scope `calls.serve`).
    pub fn may_serve_calls(&self) -> bool {
        self.rights.admin || self.rights.calls.serve
    }

    /// True if the claims allow reading the secret with this name (scope `secrets`).
    pub fn may_read_secret(&self, name: &EntryKey) -> bool {
        self.rights.secrets.access(name.as_str()).is_some()
    }

    /// True if the claims allow writing and deleting the secret with this name (scope `secrets`).
    pub fn may_write_secret(&self, name: &EntryKey) -> bool {
        self.rights.secrets.access(name.as_str()) == Some(Access::Edit)
    }

    /// True if the claims allow reading at least one secret (scope `secrets`).
    pub fn may_read_any_secret(&self) -> bool {
        self.rights.secrets.grants_any_path()
    }

    /// Scope `keys`.
    pub fn may_manage_room_keys(&self) -> bool {
        self.rights.keys
    }
}

/// Level of access to a document or state entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Access {
    Read,
    Edit,
}

impl PathRights {
    fn grants_any_path(&self) -> bool {
        match self {
            PathRights::None => false,
            PathRights::All => true,
            PathRights::Paths(paths) => !paths.is_empty(),
        }
    }

    fn grants_all_paths_under(&self, prefix: &str) -> bool {
        let covers = |pattern: &PathPattern| matches!(pattern, PathPattern::Prefix(_)) && pattern.matches(prefix);
        match self {
            PathRights::None => false,
            PathRights::All => true,
            PathRights::Paths(paths) => paths.iter().any(|granted| covers(&granted.pattern)),
        }
    }

    /// The first matching pattern decides, so no read-only pattern under `prefix` may precede the one that covers it.
    fn grants_edits_under(&self, prefix: &str) -> bool {
        let PathRights::Paths(paths) = self else { return matches!(self, PathRights::All) };
        for GrantedPath { pattern, read_only } in paths {
            if matches!(pattern, PathPattern::Prefix(_)) && pattern.matches(prefix) {
                return !read_only;
            }
            if *read_only && pattern.to_string().starts_with(prefix) {
                return false;
            }
        }
        false
    }

    fn access(&self, path: &str) -> Option<Access> {
        match self {
            PathRights::None => None,
            PathRights::All => Some(Access::Edit),
            PathRights::Paths(paths) => {
                let decides = paths.iter().find(|granted| granted.pattern.matches(path))?;
                Some(if decides.read_only { Access::Read } else { Access::Edit })
            }
        }
    }
}

impl PathPattern {
    fn matches(&self, path: &str) -> bool {
        match self {
            PathPattern::Exact(exact) => path == exact,
            PathPattern::Prefix(prefix) => path.starts_with(prefix),
        }
    }
}

impl From<&str> for PathPattern {
    fn from(text: &str) -> PathPattern {
        match text.strip_suffix('*') {
            Some(prefix) => PathPattern::Prefix(prefix.to_owned()),
            None => PathPattern::Exact(text.to_owned()),
        }
    }
}

impl fmt::Display for PathPattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            PathPattern::Exact(exact) => f.write_str(exact),
            PathPattern::Prefix(prefix) => write!(f, "{prefix}*"),
        }
    }
}

#[cfg(test)]
mod tests;
