//! Keeps the records of a room or project that is in the trash, and brings them back paused.
//!
//! The records leave their collections, so that their names and their places are free. They wait in the project's system
//! room `trash-{purpose}`, under `{room uid}/{id}`. A record is copied before it is removed, in both directions, so every
//! step can be repeated. A record comes back whenever its room exists, so a late job loses none.

use std::future::ready;
use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;

use conclave_edge::{Edge, Room, Transaction, refusal};
use conclave_proto::status::ApiError;
use conclave_proto::v1::{ErrorReason, ListEntriesRequest, PutEntryRequest};
use conclave_types::limits::MAX_PAGE_SIZE;
use conclave_worker::{Attempt, Dispatch, Event, Job, JobKind, Next, Worker};
use futures::future::{BoxFuture, try_join_all};
use serde::{Deserialize, Serialize};

use crate::store::default_if_absent;
use crate::{ALL_ROOMS, Collection, Result, rooms};

const KIND: JobKind = JobKind { name: "room-records", concurrency: 32, timeout: Duration::from_secs(60 * 60) };
const RECORDS_IN_FLIGHT: usize = 16;

/// Moves one kind of record out of its collection and back. Each function must be safe to repeat.
pub trait Keeper: 'static {
    type Record: Send + Sync;
    const COLLECTION: &'static Collection;
    /// True if a record stays in its collection after its room's deletion, until it must [give way](give_way).
    const LINGERS: bool = false;

    fn owner(record: &Self::Record) -> Owner<'_>;
    fn to_bytes(record: &Self::Record) -> Vec<u8>;
    fn from_bytes(bytes: &[u8]) -> Option<Self::Record>;

    /// Returns the collection's records under a room's name, which may be [`ALL_ROOMS`].
    fn list(shelf: &Shelf, room: &str) -> impl Future<Output = Result<Vec<Self::Record>>> + Send;
    /// Removes a record from its collection, but no other record of its name.
    fn withdraw(shelf: &Shelf, record: &Self::Record) -> impl Future<Output = Result<()>> + Send;
    /// Stores a record again, paused. Succeeds if an earlier attempt has done so.
    fn put_back(shelf: &Shelf, record: &Self::Record) -> impl Future<Output = Result<()>> + Send;
    /// Removes what else a withdrawn record has left behind.
    fn erase(_: &Shelf, _: &Self::Record) -> impl Future<Output = Result<()>> + Send {
        ready(Ok(()))
    }
}

/// Identifies a record. For a record of the project itself, the room is [`ALL_ROOMS`] and its uid is empty.
pub struct Owner<'a> {
    pub room: &'a str,
    pub room_uid: &'a str,
    pub id: &'a str,
}

/// The place where one project keeps its withdrawn records of one kind.
pub struct Shelf {
    pub edge: Edge,
    pub project: String,
    pub room: Room,
}

/// A change of a room or project, which its records must follow.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Change {
    RoomDeleted { room: String, uid: String },
    RoomRestored { room: String, uid: String },
    RoomErased { uid: String },
    ProjectDeleted,
    ProjectRestored,
}

/// One [`Keeper`].
#[derive(Clone, Copy)]
pub struct Kind(fn(Edge, String, Change) -> BoxFuture<'static, Result<()>>);

/// The keepers of all services.
#[derive(Clone)]
pub struct Kinds(pub Arc<[Kind]>);

impl Kind {
    pub fn of<K: Keeper>() -> Kind {
        Kind(|edge, project, change| Box::pin(async move { Kept::<K>::open(&edge, &project).follow(change).await }))
    }
}

impl Kinds {
    pub async fn follow(&self, edge: &Edge, project: &str, change: &Change) -> Result<()> {
        for Kind(follow) in self.0.iter() {
            follow(edge.clone(), project.into(), change.clone()).await?;
        }
        Ok(())
    }
}

/// Lets the worker follow the rooms that enter and leave the trash.
pub fn add_jobs(worker: &mut Worker, kinds: Kinds) {
    let dispatch = |event: &Event| Some(Dispatch { cause: event.id.clone(), job: job(event)? });
    worker.listen(move |_, events| ready(Ok(events.iter().filter_map(dispatch).collect())));
    worker.handle(KIND, move |Attempt { edge, job, .. }| {
        let kinds = kinds.clone();
        async move { kinds.follow(&edge, &job.project, &job.input()?).await.map(|()| Next::Done) }
    });
}

/// Returns the job that follows an event. The jobs of one room's name keep their order.
pub fn job(event: &Event) -> Option<Job> {
    let (room, uid) = (event.room.clone(), event.room_uid.clone());
    let change = match event.kind.as_str() {
        _ if rooms::is_erased(event) => Change::RoomErased { uid },
        rooms::DELETED => Change::RoomDeleted { room, uid },
        rooms::RESTORED => Change::RoomRestored { room, uid },
        _ => return None,
    };
    Some(Job { ordered: true, ..Job::new(KIND.name, &event.project, &event.room, &change) })
}

/// Withdraws the records of a room that seems to be gone, for a caller that cannot wait for the room's job.
pub async fn give_way<K: Keeper>(edge: &Edge, project: &str, room: &str, uid: &str) -> Result<()> {
    Box::pin(Kept::<K>::open(edge, project).withdraw_room(room, uid)).await
}

struct Kept<K> {
    shelf: Shelf,
    keeper: PhantomData<fn() -> K>,
}

impl<K: Keeper> Kept<K> {
    fn open(edge: &Edge, project: &str) -> Kept<K> {
        let room = edge.project_room(project, &format!("trash-{}", K::COLLECTION.purpose));
        Kept { shelf: Shelf { edge: edge.clone(), project: project.into(), room }, keeper: PhantomData }
    }

    async fn follow(&self, change: Change) -> Result<()> {
        match change {
            Change::RoomDeleted { .. } if K::LINGERS => Ok(()),
            Change::RoomDeleted { room, uid } => Box::pin(self.withdraw_room(&room, &uid)).await,
            Change::RoomRestored { room, uid } => Box::pin(self.restore_room(&room, &uid)).await,
            Change::RoomErased { uid } => Box::pin(self.erase_room(&uid)).await,
            Change::ProjectDeleted => Box::pin(self.withdraw(ALL_ROOMS, &|_| true)).await,
            Change::ProjectRestored => Box::pin(self.put_back("")).await,
        }
    }

    async fn withdraw_room(&self, room: &str, uid: &str) -> Result<()> {
        self.withdraw(room, &|owner| owner.room_uid == uid).await?;
        // The room may have come back meanwhile.
        if self.exists(room, uid).await? { self.put_back(&prefix(uid)).await } else { Ok(()) }
    }

    async fn restore_room(&self, room: &str, uid: &str) -> Result<()> {
        // Lingering records must be paused, and those of other rooms must free their names.
        if K::LINGERS && self.exists(room, uid).await? {
            self.withdraw(room, &|_| true).await?;
        }
        self.put_back(&prefix(uid)).await
    }

    async fn erase_room(&self, uid: &str) -> Result<()> {
        for record in self.read(&prefix(uid)).await? {
            self.forget(&record).await?;
        }
        Ok(())
    }

    async fn withdraw(&self, room: &str, is_meant: &(dyn Fn(Owner<'_>) -> bool + Sync)) -> Result<()> {
        let mut records = K::list(&self.shelf, room).await?;
        records.retain(|record| is_meant(K::owner(record)));
        for records in records.chunks(RECORDS_IN_FLIGHT) {
            try_join_all(records.iter().map(|record| self.withdraw_one(record)).collect::<Vec<_>>()).await?;
        }
        Ok(())
    }

    async fn withdraw_one(&self, record: &K::Record) -> Result<()> {
        let mut transaction = Transaction::default();
        transaction
            .put_entry(&key::<K>(record), PutEntryRequest { value: K::to_bytes(record).into(), ..Default::default() });
        match Box::pin(transaction.commit(&self.shelf.room)).await {
            // The limits of the system room bound this part of the trash.
            Err(error) if error.reason == Some(ErrorReason::StateFull) => {
                self.report_loss(record, &error.message);
                K::withdraw(&self.shelf, record).await?;
                K::erase(&self.shelf, record).await
            }
            Err(error) => Err(error),
            Ok(_) => K::withdraw(&self.shelf, record).await,
        }
    }

    /// Brings back those of the records under a prefix whose rooms exist.
    async fn put_back(&self, prefix: &str) -> Result<()> {
        for records in self.read(prefix).await?.chunks(RECORDS_IN_FLIGHT) {
            try_join_all(records.iter().map(|record| self.put_back_one(record)).collect::<Vec<_>>()).await?;
        }
        Ok(())
    }

    async fn put_back_one(&self, record: &K::Record) -> Result<()> {
        let Owner { room, room_uid, .. } = K::owner(record);
        if !self.exists(room, room_uid).await? {
            return Ok(());
        }
        match K::put_back(&self.shelf, record).await {
            Err(error) if matches!(error.reason, Some(ErrorReason::RecordExists | ErrorReason::RecordLimit)) => {
                self.report_loss(record, &error.message);
                self.forget(record).await
            }
            Err(error) => Err(error),
            Ok(()) => self.remove(record).await,
        }
    }

    async fn forget(&self, record: &K::Record) -> Result<()> {
        K::erase(&self.shelf, record).await?;
        self.remove(record).await
    }

    async fn remove(&self, record: &K::Record) -> Result<()> {
        let mut transaction = Transaction::default();
        transaction.delete(&key::<K>(record));
        Box::pin(transaction.commit(&self.shelf.room)).await.map(drop)
    }

    async fn read(&self, prefix: &str) -> Result<Vec<K::Record>> {
        let room = &self.shelf.room;
        let mut request = ListEntriesRequest {
            parent: room.path(),
            prefix: prefix.into(),
            page_size: MAX_PAGE_SIZE,
            ..Default::default()
        };
        let mut records = Vec::new();
        loop {
            let page = default_if_absent(Box::pin(room.actor.call(request.clone())).await)?;
            for entry in page.entries {
                let record = K::from_bytes(&entry.value);
                records.push(record.ok_or_else(|| refusal(ApiError::internal("a record that cannot be read")))?);
            }
            if page.next_page_token.is_empty() {
                return Ok(records);
            }
            request.page_token = page.next_page_token;
        }
    }

    async fn exists(&self, room: &str, uid: &str) -> Result<bool> {
        Ok(room == ALL_ROOMS || rooms::find(&self.shelf.room.actor, room, uid).await?.is_some())
    }

    /// Tells the project's audit and the operator's log of a record that does not come back.
    fn report_loss(&self, record: &K::Record, cause: &str) {
        let Owner { room, id, .. } = K::owner(record);
        let (project, name) = (&self.shelf.project, format!("rooms/{room}/{}/{id}", K::COLLECTION.segment));
        tracing::info!(project, record = name, cause, "record of a deleted room was left out");
        self.shelf.edge.account(project, "", "").changed_with_detail("LeaveOutRecord", &name, cause);
    }
}

fn prefix(room_uid: &str) -> String {
    format!("{}/", if room_uid.is_empty() { ALL_ROOMS } else { room_uid })
}

fn key<K: Keeper>(record: &K::Record) -> String {
    let Owner { room_uid, id, .. } = K::owner(record);
    prefix(room_uid) + id
}

impl<'a> Owner<'a> {
    /// Reads a name of the form `rooms/{room}/{collection}/{id}`.
    pub fn of(name: &'a str, room_uid: &'a str) -> Owner<'a> {
        let mut segments = name.splitn(4, '/');
        Owner { room: segments.nth(1).unwrap_or_default(), room_uid, id: segments.nth(1).unwrap_or_default() }
    }
}
