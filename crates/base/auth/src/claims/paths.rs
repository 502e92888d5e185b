//! Checks the scopes `files` and `manage`.

use super::{Access, Claims, Rights};

impl Rights {
    pub fn may_read_file(&self, path: &str) -> bool {
        self.admin || self.files.access(path).is_some()
    }
}

impl Claims {
    /// True if the claims allow reading the file at this path.
    pub fn may_read_file(&self, path: &str) -> bool {
        self.rights.may_read_file(path)
    }

    /// True if the claims allow writing, moving and deleting the file at this path.
    pub fn may_write_file(&self, path: &str) -> bool {
        self.rights.admin || self.rights.files.access(path) == Some(Access::Edit)
    }

    /// True if the claims allow reading all files whose paths start with this prefix.
    pub fn may_read_files_with_prefix(&self, prefix: &str) -> bool {
        self.rights.admin || self.rights.files.grants_all_paths_under(prefix)
    }

    /// True if the claims allow reading at least one path.
    pub fn may_read_any_file(&self) -> bool {
        self.rights.admin || self.rights.files.grants_any_path()
    }

    pub fn may_read_stream(&self, path: &str) -> bool {
        self.rights.admin || self.rights.streams.access(path).is_some()
    }

    pub fn may_write_stream(&self, path: &str) -> bool {
        self.rights.admin || self.rights.streams.access(path) == Some(Access::Edit)
    }

    pub fn may_read_any_stream(&self) -> bool {
        self.rights.admin || self.rights.streams.grants_any_path()
    }

    /// True if the claims allow reading the records of a native service, such as `runs`.
    pub fn may_read_records(&self, service: &str) -> bool {
        self.rights.admin || self.rights.manage.access(service).is_some()
    }

    /// True if the claims allow changing the records of a native service.
    pub fn may_write_records(&self, service: &str) -> bool {
        self.rights.admin || self.rights.manage.access(service) == Some(Access::Edit)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{AccessibleRooms, NEVER, Rights, Role, sign_claims, verify_claims};

    fn claims(rooms: AccessibleRooms, scopes: &[&str]) -> Claims {
        let (project, participant) = ("shop".parse().unwrap(), "ada".parse().unwrap());
        let rights = Rights::from_scopes(scopes).unwrap();
        Claims {
            project,
            participant,
            role: Role::User,
            rooms,
            rights,
            expires: NEVER,
            makers: Vec::new(),
            issued_for: None,
        }
    }

    #[test]
    fn file_scopes_apply_by_path() {
        let claims = claims(AccessibleRooms::All, &["files.read=in/*", "files=out/a"]);
        let paths = ["in/a", "out/a", "out/ab"];
        assert_eq!(paths.map(|path| claims.may_read_file(path)), [true, true, false]);
        assert_eq!(paths.map(|path| claims.may_write_file(path)), [false, true, false]);
    }

    #[test]
    fn only_system_claims_cover_a_system_room_also_after_signing() {
        let room: conclave_types::RoomName = "_system-runs".parse().unwrap();
        let now = conclave_types::Timestamp(1);
        let covers = |rooms| {
            let signed = sign_claims(&[1; 32], &claims(rooms, &["admin"]), now);
            verify_claims(&[1; 32], &signed, now).unwrap().covers_room(&room)
        };
        let rooms = [AccessibleRooms::All, AccessibleRooms::One(room.clone()), AccessibleRooms::System];
        assert_eq!(rooms.map(covers), [false, false, true]);
    }
}
