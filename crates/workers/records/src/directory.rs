//! Stores the records whose names are unique across projects, such as addresses.
//!
//! They lie in one system room of the cluster, so that one commit takes a name and lists it. Each record has two entries:
//! one under its name, and one in its room's list. `counts/PROJECT` has their number.

use std::marker::PhantomData;

use conclave_edge::{Edge, Room, Transaction, refusal};
use conclave_proto::status::ApiError;
use conclave_proto::v1::commit_write::Kind as Write;
use conclave_proto::v1::{AddToEntryRequest, Entry, ErrorReason, GetEntryRequest, ListEntriesRequest, PutEntryRequest};
use conclave_types::limits::MAX_PAGE_SIZE;

use crate::store::default_if_absent;
use crate::trash::{Keeper, Owner, Shelf};
use crate::{ALL_ROOMS, Collection, MAX_PLANS, Result, Versioned, contended, rooms};

/// A record of a [`Directory`]. Its keys and its encoding must survive upgrades.
pub trait Listed: Clone + Send + Sync {
    /// Concurrent creations can exceed the limit slightly.
    const COLLECTION: Collection;
    /// The word for the unique name in error messages.
    const NAME: &str;

    fn name_key(name: &str) -> String;
    /// Returns the start of the keys in the list of one room, or of all rooms. The record's name follows a room's.
    fn list_prefix(project: &str, room: Option<&str>) -> String;
    fn to_bytes(&self) -> Vec<u8>;
    fn from_bytes(bytes: &[u8]) -> Option<Self>;

    fn unique_name(&self) -> &str;
    fn project(&self) -> &str;
    /// Returns the room's name and uid.
    fn room(&self) -> (&str, &str);
    #[must_use]
    fn paused(self) -> Self;
}

pub struct Directory<T> {
    room: Room,
    record: PhantomData<fn() -> T>,
}

impl<T: Listed> Directory<T> {
    pub fn of(edge: &Edge) -> Directory<T> {
        Directory { room: edge.cluster_room(T::COLLECTION.purpose), record: PhantomData }
    }

    /// Reads a record of any project, whose room may have been deleted.
    pub async fn get(&self, name: &str) -> Result<Option<Versioned<T>>> {
        let request =
            GetEntryRequest { name: format!("{}/state/{}", self.room.path(), T::name_key(name)), ..Default::default() };
        default_if_absent(Box::pin(self.room.actor.call(request)).await)?.entry.as_ref().map(decode).transpose()
    }

    /// Reads a record for a caller that was authorized for `room`, which may be [`ALL_ROOMS`].
    pub async fn find(&self, project: &str, room: &str, name: &str) -> Result<Versioned<T>> {
        let is_callers = |record: &T| record.project() == project && (room == ALL_ROOMS || record.room().0 == room);
        self.get(name).await?.filter(|found| is_callers(&found.value)).ok_or_else(|| T::COLLECTION.not_found())
    }

    /// Returns a page of the records of `room`, which may be [`ALL_ROOMS`], and the next page's token.
    pub async fn page(
        &self,
        project: &str,
        room: &str,
        page_size: u32,
        page_token: String,
    ) -> Result<(Vec<T>, String)> {
        let prefix = T::list_prefix(project, Some(room).filter(|room| *room != ALL_ROOMS));
        let request =
            ListEntriesRequest { parent: self.room.path(), prefix, page_size, page_token, ..Default::default() };
        let page = Box::pin(self.room.call(request)).await?;
        let records = page.entries.iter().map(|entry| Ok(decode::<T>(entry)?.value)).collect::<Result<_>>()?;
        Ok((records, page.next_page_token))
    }

    /// Stores a new record. An earlier one holds its name only while it has its room and `is_allowed` accepts it.
    pub async fn create(&self, record: &T, is_allowed: &(dyn Fn(&T) -> bool + Sync)) -> Result<()> {
        let count = Box::pin(self.room.get::<u64>(&count_key(record))).await?;
        if count.is_some_and(|count| count.value >= T::COLLECTION.limit) {
            return Err(T::COLLECTION.full());
        }
        for _ in 0..MAX_PLANS {
            let old = self.get(record.unique_name()).await?;
            if let Some(old) = &old
                && is_allowed(&old.value)
                && self.has_room(&old.value).await?
            {
                return Err(refusal(ApiError::new(
                    ErrorReason::RecordExists,
                    format!("the {} is taken: choose another", T::NAME),
                )));
            }
            if self.replace(old.as_ref(), Some(record)).await? {
                return Ok(());
            }
        }
        Err(contended())
    }

    /// Replaces a record with what `plan` makes of it; `None` deletes it. `plan` runs again after a conflict.
    pub async fn change(
        &self,
        mut current: Versioned<T>,
        plan: &(dyn Fn(T) -> Result<Option<T>> + Sync),
    ) -> Result<Option<T>> {
        for _ in 0..MAX_PLANS {
            let new = plan(current.value.clone())?;
            if self.replace(Some(&current), new.as_ref()).await? {
                return Ok(new);
            }
            current = self.find(current.value.project(), current.value.room().0, current.value.unique_name()).await?;
        }
        Err(contended())
    }

    /// Removes the records of a deleted room, given by name and uid, or else all of the project.
    pub async fn clear(&self, project: &str, room: Option<(&str, &str)>) -> Result<()> {
        let is_meant = |record: &T| record.project() == project && room.is_none_or(|room| room == record.room());
        for listed in self.all(project, room.map_or(ALL_ROOMS, |(name, _)| name)).await? {
            self.remove(listed.unique_name(), &is_meant).await?;
        }
        Ok(())
    }

    async fn all(&self, project: &str, room: &str) -> Result<Vec<T>> {
        let (mut all, mut page_token) = (Vec::new(), String::new());
        loop {
            let (records, next) = self.page(project, room, MAX_PAGE_SIZE, page_token).await?;
            all.extend(records);
            if next.is_empty() {
                return Ok(all);
            }
            page_token = next;
        }
    }

    async fn remove(&self, name: &str, is_meant: &(dyn Fn(&T) -> bool + Sync)) -> Result<()> {
        while let Some(stored) = self.get(name).await? {
            if !is_meant(&stored.value) || self.replace(Some(&stored), None).await? {
                break;
            }
        }
        Ok(())
    }

    /// False once the record's room or project is deleted.
    pub async fn has_room(&self, record: &T) -> Result<bool> {
        let (name, uid) = record.room();
        match rooms::find(&self.room.actor.edge.own_actor(record.project()), name, uid).await {
            Err(error) if error.reason == Some(ErrorReason::ProjectNotFound) => Ok(false),
            room => Ok(room?.is_some()),
        }
    }

    /// Returns false if `old` is outdated.
    async fn replace(&self, old: Option<&Versioned<T>>, new: Option<&T>) -> Result<bool> {
        let mut transaction = Transaction::default();
        if let Some(old) = old {
            let keys = keys(&old.value);
            transaction.require(&keys[0], old.revision);
            keys.iter().for_each(|key| transaction.delete(key));
            transaction.writes.push(add_to_count(&old.value, -1));
        }
        if let Some(new) = new {
            let keys = keys(new);
            if old.is_none() {
                transaction.require(&keys[0], 0);
            }
            let entry = PutEntryRequest { value: new.to_bytes().into(), ..Default::default() };
            keys.iter().for_each(|key| transaction.put_entry(key, entry.clone()));
            transaction.writes.push(add_to_count(new, 1));
        }
        Ok(Box::pin(transaction.commit(&self.room)).await?.is_some())
    }
}

impl<T: Listed + 'static> Keeper for Directory<T> {
    type Record = T;
    const COLLECTION: &'static Collection = &T::COLLECTION;

    fn owner(record: &T) -> Owner<'_> {
        let (room, room_uid) = record.room();
        Owner { room, room_uid, id: record.unique_name() }
    }

    fn to_bytes(record: &T) -> Vec<u8> {
        record.to_bytes()
    }

    fn from_bytes(bytes: &[u8]) -> Option<T> {
        T::from_bytes(bytes)
    }

    async fn list(shelf: &Shelf, room: &str) -> Result<Vec<T>> {
        Self::of(&shelf.edge).all(&shelf.project, room).await
    }

    async fn withdraw(shelf: &Shelf, record: &T) -> Result<()> {
        Self::of(&shelf.edge).remove(record.unique_name(), &|stored| stored.room() == record.room()).await
    }

    async fn put_back(shelf: &Shelf, record: &T) -> Result<()> {
        let directory = Self::of(&shelf.edge);
        match directory.get(record.unique_name()).await? {
            Some(present) if present.value.room() == record.room() => Ok(()),
            _ => directory.create(&record.clone().paused(), &|_| true).await,
        }
    }
}

fn keys<T: Listed>(record: &T) -> [String; 2] {
    [T::name_key(record.unique_name()), T::list_prefix(record.project(), Some(record.room().0)) + record.unique_name()]
}

fn count_key(record: &impl Listed) -> String {
    format!("counts/{}", record.project())
}

fn add_to_count(record: &impl Listed, delta: i64) -> Write {
    Write::AddToEntry(AddToEntryRequest { name: format!("state/{}", count_key(record)), delta, ..Default::default() })
}

fn decode<T: Listed>(entry: &Entry) -> Result<Versioned<T>> {
    let value =
        T::from_bytes(&entry.value).ok_or_else(|| refusal(ApiError::internal("a record that cannot be read")))?;
    Ok(Versioned { value, revision: entry.revision })
}
