//! Names and limits of outboxes and of system rooms, in which Conclave keeps its own records.

use crate::{NameError, RoomName, ShardId};

/// Start of the name of every system room. Versions before 0.3.0 refuse such names, so no user's room has one.
pub const ROOM_PREFIX: &str = "_system-";
/// The project that holds the system rooms of the whole cluster. It need not be in the cluster table.
pub const CLUSTER_PROJECT: &str = "system";
/// The only participant that reaches a project while it is being deleted, and only then.
pub const DELETION_PARTICIPANT: &str = "conclave-deletion";
/// The only participant that reaches a project on its way to the trash or back, and only then.
pub const PROJECT_TRASH_PARTICIPANT: &str = "conclave-project-trash";
/// Start of the id of a project's deletion. The rooms of a deleted project belong to a project with that id.
pub const DELETION_ID_PREFIX: &str = "deleted-";
/// Each value that is put under this key in a system room also becomes an event in the shard's outbox.
pub const SUBMISSION_KEY: &str = "$outbox";
/// Type of the outbox event for a value under [`SUBMISSION_KEY`].
pub const SUBMITTED: &str = "submitted";

/// Purpose of the cluster's system room that holds the keys below.
pub const EFFECTS_PURPOSE: &str = "effects";
/// Key of the entry that exists while effects outside the cluster are held back. Its value is the reason.
pub const HOLD_KEY: &str = "hold";
/// Start of the keys of the entries that exist while backups run.
pub const RUNNING_BACKUPS_PREFIX: &str = "backup/running/";
/// Key of the time of the last good backup, in milliseconds since 1970; 0 if all attempts failed.
pub const LAST_BACKUP_KEY: &str = "backup/last";
/// Key of the id of the cluster that may continue another one's repository. That cluster's next backup deletes it.
pub const SUCCESSOR_KEY: &str = "backup/successor";

/// Returns the project and the name of the room for [`EFFECTS_PURPOSE`].
pub fn effects_room() -> (crate::ProjectId, RoomName) {
    let name = format!("{ROOM_PREFIX}cluster-{EFFECTS_PURPOSE}");
    (CLUSTER_PROJECT.parse().expect("a valid name"), name.parse().expect("a valid name"))
}

/// Number of events in a shard's outbox from which on it drops new notifications.
pub const MAX_OUTBOX_EVENTS: u64 = 1_000_000;
/// The same for the events of one room, so that a busy room cannot fill the outbox alone.
pub const MAX_ROOM_OUTBOX_EVENTS: u64 = 200_000;
/// Maximum number of events that a worker gets at once.
pub const MAX_OUTBOX_BATCH: usize = 512;

impl crate::ProjectId {
    /// True for [`DELETION_ID_PREFIX`] followed by 32 hexadecimal digits.
    pub fn is_deletion_id(&self) -> bool {
        let digits = self.as_str().strip_prefix(DELETION_ID_PREFIX);
        digits.is_some_and(|digits| digits.len() == 32 && digits.bytes().all(|digit| digit.is_ascii_hexdigit()))
    }
}

impl RoomName {
    pub fn is_system(&self) -> bool {
        self.as_str().starts_with(ROOM_PREFIX)
    }

    /// Fails for the name of a system room.
    pub fn check_not_system(&self) -> Result<(), NameError> {
        let reserved = NameError { field: "room", rule: "must begin with a letter or digit: this name is reserved" };
        if self.is_system() { Err(reserved) } else { Ok(()) }
    }
}

impl ShardId {
    /// Parses `shards/{number}`, by which a worker names a shard.
    pub fn from_resource_name(name: &str) -> Result<ShardId, NameError> {
        let number = name.strip_prefix("shards/").and_then(|number| number.parse().ok());
        number.map(ShardId).ok_or(NameError { field: "parent", rule: "must be shards/{number}" })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_prefix_with_a_label_names_a_system_room() {
        let is_system = |text: &str| text.parse::<RoomName>().ok().map(|room| room.is_system());
        assert_eq!(["_system-runs", "system-runs"].map(is_system), [Some(true), Some(false)]);
        for bad in ["_runs", "_system-", "_system-A", "_system-_system-a", &format!("_system-{}", "a".repeat(56))] {
            assert_eq!(is_system(bad), None, "{bad}");
        }
    }
}
