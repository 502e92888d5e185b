//! Reads and changes the records of one collection in one project.
//!
//! Reads do not create the system room, so a project that never uses a service stores nothing for it.

use std::marker::PhantomData;
use std::time::Duration;

use conclave_client::ClientError;
use conclave_edge::{Edge, Room, Transaction, refusal, revision_of};
use conclave_proto::status::ApiError;
use conclave_proto::v1::commit_write::Kind as Write;
use conclave_proto::v1::{AddToEntryRequest, Entry, ErrorReason, GetEntryRequest, ListEntriesRequest, PutEntryRequest};
use conclave_types::limits::MAX_PAGE_SIZE;
use prost::Message;

use crate::{Collection, Result};

/// Key of the number of records.
const COUNT: &str = "count";
/// Distance from the limit within which creations take turns. Further away, they do not conflict.
const EXACT_COUNT_MARGIN: u64 = 10_000;
/// Maximum number of plans for one change. Each conflict means that another writer has succeeded.
pub const MAX_PLANS: usize = 32;
const CONTENDED_FOR: Duration = Duration::from_millis(250);

/// Changes a record, and may add further writes. It runs again after a conflict.
type Change<'a, T> = &'a (dyn Fn(&mut T, &mut Transaction) -> Result<()> + Sync);

type Deletion<'a, T> = &'a (dyn Fn(&T) -> Result<Option<Transaction>> + Sync);

/// The records of type `T`. A service may keep further entries in the room, outside the prefix `rooms/`.
pub struct Store<T> {
    pub room: Room,
    collection: &'static Collection,
    record: PhantomData<fn() -> T>,
}

/// A message, and the revision of its entry.
#[derive(Debug, Clone, Default)]
pub struct Versioned<T> {
    pub value: T,
    pub revision: u64,
}

impl<T: Message + Default + Clone + PartialEq> Store<T> {
    pub fn open(edge: &Edge, project: &str, collection: &'static Collection) -> Store<T> {
        Store { room: edge.project_room(project, collection.purpose), collection, record: PhantomData }
    }

    /// See [`Room::with_history`].
    #[must_use]
    pub fn with_history(self, history: &'static conclave_edge::history::History) -> Store<T> {
        Store { room: self.room.with_history(history), ..self }
    }

    /// Reads a record. `name` may come from a client.
    pub async fn get(&self, name: &str) -> Result<Option<Versioned<T>>> {
        self.collection.parse(name)?;
        self.read(name).await
    }

    /// Like [`Self::get`], but fails with `RECORD_NOT_FOUND`.
    pub async fn find(&self, name: &str) -> Result<Versioned<T>> {
        self.get(name).await?.ok_or_else(|| self.collection.not_found())
    }

    /// Returns one page of the records in `parent`, and the token of the next page.
    pub async fn list(&self, parent: &str, page_size: u32, page_token: String) -> Result<(Vec<T>, String)> {
        self.read_page(self.collection.prefix(parent)?, page_size, page_token).await
    }

    /// Returns what `select` makes of each record in `parent`.
    pub async fn select<S>(&self, parent: &str, select: impl Fn(T) -> Option<S>) -> Result<Vec<S>> {
        let mut selected = Vec::new();
        let mut page_token = String::new();
        loop {
            let (records, next_token) = self.list(parent, MAX_PAGE_SIZE, page_token).await?;
            selected.extend(records.into_iter().filter_map(&select));
            if next_token.is_empty() {
                return Ok(selected);
            }
            page_token = next_token;
        }
    }

    /// Stores a new record together with the writes of `transaction`.
    pub async fn create(&self, name: &str, record: &T, mut transaction: Transaction) -> Result<()> {
        let Collection { noun, limit, .. } = *self.collection;
        transaction.require(name, 0);
        put(&mut transaction, name, record, None);
        add_to_count(&mut transaction, 1);
        for _ in 0..MAX_PLANS {
            let stored = Box::pin(self.room.get::<u64>(COUNT)).await?;
            let count = stored.as_ref().map_or(0, |count| count.value);
            if count >= limit {
                return Err(self.collection.full());
            }
            let mut transaction = transaction.clone();
            if count + EXACT_COUNT_MARGIN >= limit {
                transaction.require(COUNT, revision_of(stored.as_ref()));
            }
            if self.commit(transaction).await? {
                return Ok(());
            }
            if self.get(name).await?.is_some() {
                let message = format!("the {noun} exists: update it, or use another name");
                return Err(refusal(ApiError::new(ErrorReason::RecordExists, message)));
            }
        }
        Err(contended())
    }

    /// Like [`Self::create`], but succeeds if the name has a record that `is_same` accepts.
    pub async fn create_once(
        &self,
        name: &str,
        record: &T,
        transaction: Transaction,
        is_same: &(dyn Fn(&T) -> bool + Sync),
    ) -> Result<()> {
        match self.get(name).await? {
            Some(present) if is_same(&present.value) => Ok(()),
            _ => self.create(name, record, transaction).await,
        }
    }

    /// Changes a record that was read as `current`, and returns the result.
    pub async fn change(&self, name: &str, mut current: Versioned<T>, change: Change<'_, T>) -> Result<T> {
        for _ in 0..MAX_PLANS {
            let mut record = current.value.clone();
            let mut transaction = Transaction::default();
            change(&mut record, &mut transaction)?;
            transaction.require(name, current.revision);
            if record != current.value {
                put(&mut transaction, name, &record, None);
            }
            if self.commit(transaction).await? {
                return Ok(record);
            }
            current = self.find(name).await?;
        }
        Err(contended())
    }

    /// Deletes a record if `plan` returns a transaction for it, together with that transaction's writes.
    pub async fn delete(&self, name: &str, plan: &(dyn Fn(&T) -> Option<Transaction> + Sync)) -> Result<()> {
        self.delete_checked(name, &|record| Ok(plan(record))).await
    }

    /// Like [`Self::delete`], with a plan that can refuse.
    pub async fn delete_checked(&self, name: &str, plan: Deletion<'_, T>) -> Result<()> {
        for _ in 0..MAX_PLANS {
            let Some(current) = self.get(name).await? else { return Ok(()) };
            let Some(mut transaction) = plan(&current.value)? else { return Ok(()) };
            transaction.require(name, current.revision);
            transaction.delete(name);
            add_to_count(&mut transaction, -1);
            if self.commit(transaction).await? {
                return Ok(());
            }
        }
        Err(contended())
    }

    /// Returns false if a condition does not hold.
    pub async fn commit(&self, transaction: Transaction) -> Result<bool> {
        Ok(Box::pin(transaction.commit(&self.room)).await?.is_some())
    }

    /// Reads any entry of the room that [`put`] has written.
    pub async fn read<M: Message + Default>(&self, key: &str) -> Result<Option<Versioned<M>>> {
        let request = GetEntryRequest { name: format!("{}/state/{key}", self.room.path()), ..Default::default() };
        let Some(entry) = default_if_absent(Box::pin(self.room.actor.call(request)).await)?.entry else {
            return Ok(None);
        };
        Ok(Some(Versioned { value: decode(&entry)?, revision: entry.revision }))
    }

    /// Reads one page of such entries. The host checks `page_size` and `page_token`.
    pub async fn read_page<M: Message + Default>(
        &self,
        prefix: String,
        page_size: u32,
        page_token: String,
    ) -> Result<(Vec<M>, String)> {
        let request =
            ListEntriesRequest { parent: self.room.path(), prefix, page_size, page_token, ..Default::default() };
        let page = default_if_absent(Box::pin(self.room.actor.call(request)).await)?;
        Ok((page.entries.iter().map(decode::<M>).collect::<Result<_>>()?, page.next_page_token))
    }
}

/// Writes a message as an entry, which expires after `ttl`.
pub fn put(transaction: &mut Transaction, key: &str, message: &impl Message, ttl: Option<Duration>) {
    let ttl = ttl.and_then(|ttl| ttl.try_into().ok());
    transaction.put_entry(key, PutEntryRequest { value: message.encode_to_vec().into(), ttl, ..Default::default() });
}

fn decode<M: Message + Default>(entry: &Entry) -> Result<M> {
    M::decode(entry.value.clone()).map_err(|_| refusal(ApiError::internal("a record that cannot be read")))
}

pub(crate) fn default_if_absent<R: Default>(response: Result<R>) -> Result<R> {
    use ErrorReason::{EntryNotFound, ProjectNotFound, RoomNotFound};
    match response {
        Err(ClientError { reason: Some(EntryNotFound | RoomNotFound | ProjectNotFound), .. }) => Ok(R::default()),
        response => response,
    }
}

fn add_to_count(transaction: &mut Transaction, delta: i64) {
    let add = AddToEntryRequest { name: format!("state/{COUNT}"), delta, ..Default::default() };
    transaction.writes.push(Write::AddToEntry(add));
}

/// Returns the error after [`MAX_PLANS`] conflicts.
pub fn contended() -> ClientError {
    refusal(ApiError::overloaded(CONTENDED_FOR))
}
