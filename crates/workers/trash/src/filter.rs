//! Checks a `TrashFilter`, and compares entries with it.

use std::ops::RangeInclusive;

use conclave_proto::v1::{TrashEntry, TrashFilter, TrashKind};
use conclave_records::Result;
use conclave_records::fields::{check_size, invalid, ms_of};
use conclave_types::TrashId;

/// Longer than every path and name.
const MAX_TEXT_BYTES: usize = 1 << 10;

pub struct Filter {
    fields: TrashFilter,
    ids: Option<(TrashId, TrashId)>,
    since_ms: u64,
}

impl Filter {
    pub fn new(fields: TrashFilter) -> Result<Filter> {
        TrashKind::try_from(fields.kind).map_err(|_| invalid("filter.kind", "is not a value of TrashKind"))?;
        let texts = [("path", &fields.path), ("path_prefix", &fields.path_prefix), ("deleter", &fields.deleter)];
        for (field, text) in texts {
            check_size(&format!("filter.{field}"), MAX_TEXT_BYTES, text.len())?;
        }
        let ids = match (parse_id("filter.id", &fields.id)?, parse_id("filter.last_id", &fields.last_id)?) {
            (None, None) => None,
            (None, Some(_)) => return Err(invalid("filter.last_id", "needs filter.id")),
            (Some(id), None) => Some((id, id)),
            (Some(first), Some(last)) if is_of_tables(first) != is_of_tables(last) => {
                return Err(invalid("filter.last_id", "must begin with t if, and only if, filter.id does"));
            }
            (Some(first), Some(last)) if last.revision() < first.revision() => {
                return Err(invalid("filter.last_id", "must not be below filter.id"));
            }
            (Some(first), Some(last)) => Some((first, last)),
        };
        let since = fields.since_time.map(|time| ms_of(Some(time)).ok_or(())).transpose();
        let since_ms = since.map_err(|()| invalid("filter.since_time", "must be a time after 1970"))?.unwrap_or(0);
        Ok(Filter { fields, ids, since_ms })
    }

    pub fn has_ids(&self) -> bool {
        self.ids.is_some()
    }

    /// True if at most one path can match.
    pub fn names_one(&self) -> bool {
        !self.fields.path.is_empty() || self.ids.is_some_and(|(first, last)| first == last)
    }

    /// Returns the revisions that can match among rooms, documents and files.
    pub fn revisions_of_room(&self) -> Option<RangeInclusive<u64>> {
        self.revisions(false)
    }

    /// The same among databases, tables and memories.
    pub fn revisions_of_tables(&self) -> Option<RangeInclusive<u64>> {
        self.revisions(true)
    }

    /// Leaves out the ids, which choose the records to read.
    pub fn matches(&self, entry: &TrashEntry) -> bool {
        let TrashFilter { kind, path, path_prefix, deleter, .. } = &self.fields;
        (*kind == 0 || *kind == entry.kind)
            && (path.is_empty() || *path == entry.path)
            && entry.path.starts_with(path_prefix)
            && (deleter.is_empty() || *deleter == entry.deleter)
            && ms_of(entry.delete_time).unwrap_or(0) >= self.since_ms
    }

    fn revisions(&self, of_tables: bool) -> Option<RangeInclusive<u64>> {
        if self.fields.kind != 0 && is_held_by_table_server(self.fields.kind()) != of_tables {
            return None;
        }
        let Some((first, last)) = self.ids else { return Some(0..=u64::MAX) };
        (is_of_tables(first) == of_tables).then_some(first.revision().0..=last.revision().0)
    }
}

pub fn is_held_by_table_server(kind: TrashKind) -> bool {
    matches!(kind, TrashKind::Database | TrashKind::Table | TrashKind::Memory)
}

/// Returns `None` for an empty text.
pub fn parse_id(field: &str, text: &str) -> Result<Option<TrashId>> {
    (!text.is_empty()).then(|| text.parse::<TrashId>().map_err(|error| invalid(field, error.rule))).transpose()
}

fn is_of_tables(id: TrashId) -> bool {
    matches!(id, TrashId::Tables(_))
}
