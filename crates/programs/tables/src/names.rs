//! Checks the names of databases, tables and memories. They never become the names of local files.

use conclave_proto::status::ApiError;
use conclave_types::NameError;

use crate::{Family, Result};

const MAX_NAME_BYTES: usize = 512;

/// Returns the last part of `rooms/{room}/{collection}/{name}`.
pub fn name_of(family: Family, resource: &str) -> Result<&str> {
    let invalid = |rule| Err(ApiError::name_invalid(&NameError { field: "name", rule }).into());
    let mut parts = resource.splitn(4, '/').skip(2);
    let (true, Some(name)) = (parts.next() == Some(family.collection()), parts.next()) else {
        return invalid(match family {
            Family::Sql => "must be rooms/{room}/databases/{database}",
            Family::Tables => "must be rooms/{room}/tables/{table}",
            Family::Memory => "must be rooms/{room}/memories/{memory}",
        });
    };
    if name.len() > MAX_NAME_BYTES || name.contains(|letter: char| letter.is_control() || letter == '*') {
        return invalid("must have at most 512 bytes, and no control character or `*`");
    }
    if name.split('/').any(|segment| matches!(segment, "" | "." | "..")) {
        return invalid("must have no segment that is empty, `.` or `..`");
    }
    Ok(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_may_have_segments_but_must_be_canonical() {
        assert_eq!(name_of(Family::Sql, "rooms/r/databases/.a/Zoë 1"), Ok(".a/Zoë 1"));
        for bad in ["tables/a", "databases", "databases/", "databases/a/../b", "databases/a*", "databases/\0"] {
            assert!(name_of(Family::Sql, &format!("rooms/r/{bad}")).is_err(), "{bad}");
        }
    }
}
