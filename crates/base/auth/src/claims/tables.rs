//! Checks the scopes `sql`, `tables` and `memory`. Hosts never see them.

use conclave_proto::status::ApiError;

use super::{Access, PathRights, Rights};

/// One of the kinds of data that table servers hold.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Family {
    Sql,
    Tables,
    Memory,
}

/// The permission that an operation needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Need {
    Read,
    Write,
}

impl Family {
    pub const ALL: [Family; 3] = [Family::Sql, Family::Tables, Family::Memory];

    pub fn scope(self) -> &'static str {
        match self {
            Family::Sql => "sql",
            Family::Tables => "tables",
            Family::Memory => "memory",
        }
    }

    /// Returns the segment that follows the room in a resource name.
    pub fn collection(self) -> &'static str {
        match self {
            Family::Sql => "databases",
            Family::Tables => "tables",
            Family::Memory => "memories",
        }
    }
}

impl Rights {
    /// Checks the permission for one database, table or memory.
    pub fn require_named(&self, family: Family, need: Need, name: &str) -> Result<(), ApiError> {
        match (self.names_of(family).access(name), need) {
            _ if self.admin => Ok(()),
            (Some(Access::Edit), _) | (Some(Access::Read), Need::Read) => Ok(()),
            (Some(Access::Read), Need::Write) => {
                Err(ApiError::scope_missing(&format!("{}, not read-only", family.scope())))
            }
            (None, _) => Err(ApiError::scope_missing(family.scope())),
        }
    }

    /// True if the permission is granted for at least one name.
    pub fn grants_any_name(&self, family: Family, need: Need) -> bool {
        match self.names_of(family) {
            _ if self.admin => true,
            PathRights::None => false,
            PathRights::All => true,
            PathRights::Paths(names) => names.iter().any(|name| need == Need::Read || !name.read_only),
        }
    }

    fn names_of(&self, family: Family) -> &PathRights {
        match family {
            Family::Sql => &self.sql,
            Family::Tables => &self.tables,
            Family::Memory => &self.memory,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scope::ApiGrantJson;

    #[test]
    fn scopes_apply_by_family_and_name_and_survive_a_token() {
        let rights = Rights::from_scopes(&["sql=shop/*", "tables.read=shop/a", "memory=other"]).unwrap();
        let allowed = |need| Family::ALL.map(|family| rights.require_named(family, need, "shop/a").is_ok());
        assert_eq!([Need::Read, Need::Write].map(allowed), [[true, true, false], [true, false, false]]);
        assert_eq!(Family::ALL.map(|family| rights.grants_any_name(family, Need::Write)), [true, false, true]);
        assert_eq!(ApiGrantJson::of(&rights).rights(), Some(rights));
    }
}
