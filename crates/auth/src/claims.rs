//! Defines claims: the caller's identity and permissions. Anything that is not granted is denied.

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

use conclave_types::{DocumentPath, EntryKey, KeyPrefix, ParticipantName, ProjectId, QueueName, RoomName, Timestamp};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Claims {
    pub project: ProjectId,
    pub participant: ParticipantName,
    /// The participant's default role. The participant can declare another role when it connects to a room.
    pub role: Role,
    pub rooms: AccessibleRooms,
    pub rights: Rights,
    /// Expiry time of the participant's token.
    pub expires: Timestamp,
}

/// The kind of participant. A role has no effect on permissions.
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

/// The rooms of the project that the claims give access to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AccessibleRooms {
    All,
    One(RoomName),
}

/// The participant's permissions in the rooms that it can access.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Rights {
    /// Grants every permission, regardless of the other fields.
    pub admin: bool,
    pub rooms: RoomRights,
    pub queues: QueueRights,
    pub messaging: MessagingRights,
    /// Access to documents, by their paths.
    pub sync: PathRights,
    /// Permissions on the entries of a room's key-value store. The path patterns are matched against entry keys.
    pub state: PathRights,
}

/// Permissions on rooms. The default grants none.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct RoomRights {
    pub read: bool,
    /// Allows creating, updating and deleting rooms.
    pub write: bool,
    pub list: bool,
}

/// Permissions on queues. The default grants none.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct QueueRights {
    pub send: Queues,
    /// Queues whose items the participant may receive and acknowledge.
    pub receive: Queues,
    /// Allows listing queues and reading their details, including their sizes.
    pub list: bool,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum Queues {
    #[default]
    None,
    All,
    Only(BTreeSet<QueueName>),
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
    /// Returns rights that allow every operation.
    pub fn admin() -> Rights {
        Rights { admin: true, ..Rights::default() }
    }
}

impl Claims {
    /// True if the claims cover this room. Does not check the permissions within the room.
    pub fn covers_room(&self, room: &RoomName) -> bool {
        match &self.rooms {
            AccessibleRooms::All => true,
            AccessibleRooms::One(open) => open == room,
        }
    }

    /// Scope `rooms.read`.
    pub fn may_read_rooms(&self) -> bool {
        self.rights.admin || self.rights.rooms.read
    }

    /// Scope `rooms.write`.
    pub fn may_write_rooms(&self) -> bool {
        self.rights.admin || self.rights.rooms.write
    }

    /// True if scope `rooms.list` is granted. A token limited to one room may never list rooms.
    pub fn may_list_rooms(&self) -> bool {
        self.rooms == AccessibleRooms::All && (self.rights.admin || self.rights.rooms.list)
    }

    /// Scope `queues.send`.
    pub fn may_send_to_queue(&self, queue: &QueueName) -> bool {
        self.rights.admin || self.rights.queues.send.hold(queue)
    }

    /// Scope `queues.receive`.
    pub fn may_receive_from_queue(&self, queue: &QueueName) -> bool {
        self.rights.admin || self.rights.queues.receive.hold(queue)
    }

    /// Scope `queues.list`.
    pub fn may_list_queues(&self) -> bool {
        self.rights.admin || self.rights.queues.list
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

    /// True if the claims allow reading at least one key of a room's key-value store (scope `state`).
    pub fn may_read_any_state_entry(&self) -> bool {
        self.rights.admin || self.rights.state.grants_any_path()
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

impl Queues {
    fn hold(&self, queue: &QueueName) -> bool {
        match self {
            Queues::None => false,
            Queues::All => true,
            Queues::Only(names) => names.contains(queue),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn claims(rooms: AccessibleRooms, rights: Rights) -> Claims {
        Claims {
            project: "acme".parse().expect("a project"),
            participant: "ada".parse().expect("a participant"),
            role: Role::User,
            rooms,
            rights,
            expires: Timestamp(1),
        }
    }

    fn path(text: &str) -> DocumentPath {
        text.parse().expect("a path")
    }

    fn syncing(paths: &[(&str, bool)]) -> Claims {
        let granted = |(text, read_only): &(&str, bool)| GrantedPath { pattern: (*text).into(), read_only: *read_only };
        let sync = PathRights::Paths(paths.iter().map(granted).collect());
        claims(AccessibleRooms::All, Rights { sync, ..Default::default() })
    }

    #[test]
    fn default_rights_deny_every_operation() {
        let queue = "jobs".parse().expect("a queue");
        let nothing = claims(AccessibleRooms::All, Rights::default());
        assert!(!nothing.may_read_rooms() && !nothing.may_write_rooms() && !nothing.may_list_rooms());
        assert!(
            !nothing.may_send_to_queue(&queue) && !nothing.may_receive_from_queue(&queue) && !nothing.may_list_queues()
        );
        assert!(!nothing.may_broadcast() && !nothing.may_list_participants());
        assert!(!nothing.may_send_messages() && !nothing.may_read_messages());
        assert!(!nothing.may_open_document(&path("notes/a")) && !nothing.may_edit_document(&path("notes/a")));
    }

    #[test]
    fn admin_has_all_rights_but_only_in_granted_rooms() {
        let (mine, other): (RoomName, RoomName) = ("mine".parse().expect("a room"), "other".parse().expect("a room"));
        let admin = claims(AccessibleRooms::One(mine.clone()), Rights::admin());
        assert!(admin.may_write_rooms() && admin.may_send_to_queue(&"jobs".parse().expect("a queue")));
        assert!(admin.may_broadcast() && admin.may_list_participants());
        assert!(admin.may_send_messages() && admin.may_read_messages());
        assert!(admin.may_open_document(&path("notes/a")) && admin.may_edit_document(&path("notes/a")));
        assert!(admin.covers_room(&mine) && !admin.covers_room(&other) && !admin.may_list_rooms());
    }

    #[test]
    fn queue_grant_matches_only_the_exact_name() {
        let only = Queues::Only(BTreeSet::from(["jobs".parse().expect("a queue")]));
        let rights = Rights { queues: QueueRights { send: only, ..Default::default() }, ..Default::default() };
        let claims = claims(AccessibleRooms::All, rights);
        assert!(claims.may_send_to_queue(&"jobs".parse().expect("a queue")));
        assert!(!claims.may_send_to_queue(&"jobs2".parse().expect("a queue")));
        assert!(!claims.may_receive_from_queue(&"jobs".parse().expect("a queue")));
    }

    #[test]
    fn messaging_send_right_does_not_imply_other_messaging_rights() {
        let messaging = MessagingRights { send: true, ..Default::default() };
        let sender = claims(AccessibleRooms::All, Rights { messaging, ..Default::default() });
        assert!(sender.may_send_messages() && !sender.may_broadcast());
        assert!(!sender.may_read_messages() && !sender.may_list_participants());
    }

    #[test]
    fn first_matching_path_pattern_decides_access() {
        let claims = syncing(&[("notes/private", true), ("notes/*", false), ("*", true)]);
        for (text, edits) in [("notes/private", false), ("notes/private/a", true), ("notes/b", true), ("other", false)]
        {
            assert_eq!(
                (claims.may_open_document(&path(text)), claims.may_edit_document(&path(text))),
                (true, edits),
                "{text}"
            );
        }
        let shadowed = syncing(&[("notes/*", true), ("notes/mine", false)]);
        assert!(shadowed.may_open_document(&path("notes/mine")) && !shadowed.may_edit_document(&path("notes/mine")));
    }

    #[test]
    fn path_pattern_matches_exactly_unless_it_ends_in_a_star() {
        let claims = syncing(&[("notes", false), ("a*b", false), ("log/2*", false)]);
        for text in ["notes", "a*b", "log/2", "log/2024/x"] {
            assert!(claims.may_edit_document(&path(text)), "{text}");
        }
        for text in ["notes/a", "Notes", "note", "axb", "log/1", "log"] {
            assert!(!claims.may_open_document(&path(text)), "{text}");
        }
    }

    #[test]
    fn document_rights_can_grant_all_documents_or_none() {
        let all = claims(AccessibleRooms::All, Rights { sync: PathRights::All, ..Default::default() });
        assert!(all.may_open_document(&path("a")) && all.may_edit_document(&path("a")) && all.may_open_any_document());
        let none = syncing(&[]);
        assert!(
            !none.may_open_document(&path("a")) && !none.may_edit_document(&path("a")) && !none.may_open_any_document()
        );
        assert!(syncing(&[("a", true)]).may_open_any_document());
        assert!(claims(AccessibleRooms::All, Rights::admin()).may_open_any_document());
        assert!(!claims(AccessibleRooms::All, Rights::default()).may_open_any_document());
    }

    /// Returns claims with the scope `state` for these patterns, each with its `read_only` flag.
    fn with_state_paths(paths: &[(&str, bool)]) -> Claims {
        claims(AccessibleRooms::All, Rights { state: syncing(paths).rights.sync, ..Default::default() })
    }

    /// Returns whether the claims allow reading the key, and whether they allow writing it.
    fn entry_access(claims: &Claims, key: &str) -> (bool, bool) {
        let key = key.parse().expect("a key");
        (claims.may_read_state_entry(&key), claims.may_write_state_entry(&key))
    }

    fn may_list(claims: &Claims, prefix: &str) -> bool {
        claims.may_read_state_entries_with_prefix(&prefix.parse().expect("a prefix"))
    }

    #[test]
    fn admin_and_unrestricted_state_rights_grant_every_key_and_prefix() {
        for claims in [
            claims(AccessibleRooms::All, Rights::admin()),
            claims(AccessibleRooms::All, Rights { state: PathRights::All, ..Default::default() }),
            with_state_paths(&[("*", false)]),
        ] {
            assert_eq!(entry_access(&claims, "a"), (true, true));
            assert!(may_list(&claims, "") && may_list(&claims, "a/") && claims.may_read_any_state_entry());
        }
    }

    #[test]
    fn default_rights_sync_rights_and_an_empty_path_list_grant_no_state() {
        let default = claims(AccessibleRooms::All, Rights::default());
        for claims in [default, syncing(&[("*", false)]), with_state_paths(&[])] {
            assert_eq!(entry_access(&claims, "a"), (false, false));
            assert!(!may_list(&claims, "") && !may_list(&claims, "a/") && !claims.may_read_any_state_entry());
        }
    }

    #[test]
    fn first_matching_state_path_decides_access_to_a_key() {
        let claims =
            with_state_paths(&[("locks/main", true), ("locks/*", false), ("config/*", true), ("config/a", false)]);
        for (key, expected) in [
            ("locks/main", (true, false)),
            ("locks/main/a", (true, true)),
            ("locks/", (true, true)),
            ("config/a", (true, false)),
            ("locks", (false, false)),
            ("Locks/a", (false, false)),
        ] {
            assert_eq!(entry_access(&claims, key), expected, "{key}");
        }
    }

    #[test]
    fn exact_state_path_grants_its_key_but_not_the_prefix_with_the_same_text() {
        let claims = with_state_paths(&[("phase", false)]);
        assert_eq!(entry_access(&claims, "phase"), (true, true));
        assert_eq!(entry_access(&claims, "phase2"), (false, false));
        assert!(claims.may_read_any_state_entry() && !may_list(&claims, "phase"));
    }

    #[test]
    fn prefix_is_readable_only_if_one_state_path_covers_all_its_keys() {
        let claims = with_state_paths(&[("config/main", false), ("config/*", true)]);
        for prefix in ["config/", "config/main", "config/a/b"] {
            assert!(may_list(&claims, prefix), "{prefix}");
        }
        for prefix in ["", "c", "config", "other/", "*"] {
            assert!(!may_list(&claims, prefix), "{prefix}");
        }
    }

    #[test]
    fn roles_round_trip_through_strings() {
        for role in [Role::User, Role::Agent, Role::Tool] {
            assert_eq!(role.to_string().parse(), Ok(role));
        }
        for text in ["", "User", "admin"] {
            assert_eq!(text.parse::<Role>(), Err(UnknownRole));
        }
    }
}
