//! Walks the entries that a request selects and its caller may see, the newest first.

use std::collections::HashMap;
use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use conclave_auth::Claims;
use conclave_client::ClientError;
use conclave_edge::{ServiceContext, refusal};
use conclave_proto::resource::RoomPath;
use conclave_proto::status::ApiError;
use conclave_proto::v1::{TrashEntry, TrashRecord};
use conclave_records::Result;
use conclave_records::fields::invalid;

use crate::filter::{Filter, is_held_by_table_server};
use crate::records::{Records, Store, tables_room};
use crate::rights;

const ALL_ROOMS: &str = "rooms/-";

pub struct Selection {
    pub store: Store,
    claims: Arc<Claims>,
    filter: Filter,
    records: Records,
    place: Place,
    /// The uids of the rooms that were looked up, by their resource names.
    uids: HashMap<String, Option<String>>,
}

/// An entry with the record that stores it.
pub struct Selected {
    pub entry: TrashEntry,
    pub record: TrashRecord,
}

/// The point that the walk has reached.
enum Place {
    /// The highest revisions that are left in the room and in its tables.
    Room([u64; 2]),
    /// The position of the last record.
    Project(bytes::Bytes),
}

impl Selection {
    pub async fn open(ctx: &ServiceContext, parent: &str, filter: Filter, page_token: &str) -> Result<Selection> {
        let store = Store::new(&ctx.edge, ctx.project())?;
        let token = URL_SAFE_NO_PAD.decode(page_token).map_err(|_| bad_token())?;
        let mut uids = HashMap::new();
        let (records, place) = if parent == ALL_ROOMS {
            if !rights::outlasts_rooms(&ctx.claims) {
                return Err(refusal(ApiError::scope_missing("a grant for several rooms")));
            }
            if filter.has_ids() {
                return Err(invalid("filter.id", "needs one room as the parent, because ids repeat among rooms"));
            }
            (store.newest(token.clone().into()).await?, Place::Project(token.into()))
        } else {
            parent.parse::<RoomPath>().map_err(refusal)?;
            let left = match token.as_chunks() {
                ([], []) => [u64::MAX; 2],
                ([room, tables], []) => [*room, *tables].map(u64::from_be_bytes),
                _ => return Err(bad_token()),
            };
            let mut holders = Vec::from_iter(filter.revisions_of_room().map(|all| (parent.to_owned(), all, left[0])));
            if let Some(all) = filter.revisions_of_tables() {
                let uid = store.room_uid(parent).await?;
                holders.extend(uid.as_deref().map(|uid| (tables_room(uid), all, left[1])));
                uids.insert(parent.to_owned(), uid);
            }
            let holders = holders.into_iter().map(|(room, all, left)| (room, *all.start()..=left.min(*all.end())));
            (store.of_rooms(holders), Place::Room(left))
        };
        Ok(Selection { store, claims: ctx.claims.clone(), filter, records, place, uids })
    }

    /// Reads one record. Returns `None` at the end, and `Some(None)` if that record is not selected.
    pub async fn step(&mut self) -> Result<Option<Option<Selected>>> {
        let Some(mut record) = self.records.next().await? else { return Ok(None) };
        let entry = record.entry.take().unwrap_or_default();
        let is_of_tables = is_held_by_table_server(entry.kind());
        match &mut self.place {
            Place::Room(left) => left[usize::from(is_of_tables)] = record.revision - 1,
            Place::Project(position) => position.clone_from(&record.position),
        }
        let is_selected = !record.hidden
            && self.filter.matches(&entry)
            && rights::may_read(&self.claims, &entry)
            && (!is_of_tables || self.belongs_to_present_room(&entry, &record).await?);
        Ok(Some(is_selected.then_some(Selected { entry, record })))
    }

    /// Returns the next `limit` entries, or fewer at the end.
    pub async fn take(&mut self, limit: usize) -> Result<Vec<Selected>> {
        let mut taken = Vec::new();
        while taken.len() < limit
            && let Some(selected) = self.step().await?
        {
            taken.extend(selected);
        }
        Ok(taken)
    }

    pub fn page_token(&self) -> String {
        match &self.place {
            Place::Room(left) => URL_SAFE_NO_PAD.encode(left.map(u64::to_be_bytes).as_flattened()),
            Place::Project(position) => URL_SAFE_NO_PAD.encode(position),
        }
    }

    async fn belongs_to_present_room(&mut self, entry: &TrashEntry, record: &TrashRecord) -> Result<bool> {
        if !self.uids.contains_key(&entry.room) {
            self.uids.insert(entry.room.clone(), self.store.room_uid(&entry.room).await?);
        }
        Ok(self.uids[&entry.room].as_deref().is_some_and(|uid| tables_room(uid) == record.holder))
    }
}

fn bad_token() -> ClientError {
    invalid("page_token", "is not one that this call returned")
}
