//! Remembers what ends a signed link, for as long as a link can last. The project's system room `links` has:
//!
//! ```text
//! deleted/{room}  time of the room's last deletion, for the links that know no uid
//! spent/{link}    exists once a link for one use has stored its file
//! ```

use std::future::ready;
use std::time::Duration;

use conclave_auth::file_url::MAX_TTL_MS;
use conclave_edge::{Edge, Transaction};
use conclave_worker::{Attempt, Dispatch, Event, Job, JobKind, Next, Worker};

use crate::{Collection, Result, Store, contended, put, rooms};

static LINKS: Collection = Collection { segment: "links", purpose: "links", noun: "link", limit: u64::MAX };
const END: JobKind = JobKind { name: "end-links", concurrency: 32, timeout: Duration::from_secs(60) };
const KEPT_FOR: Option<Duration> = Some(Duration::from_millis(MAX_TTL_MS));

pub struct Links(Store<u64>);

/// Lets the worker note the deletions of rooms.
pub fn add_jobs(worker: &mut Worker) {
    let dispatch = |event: &Event| Dispatch {
        cause: event.id.clone(),
        job: Job::new(END.name, &event.project, &event.room, &event.time_ms),
    };
    worker.listen(move |_, events| {
        ready(Ok(events.iter().filter(|event| event.kind == rooms::DELETED).map(dispatch).collect()))
    });
    worker.handle(END, note_deletion);
}

impl Links {
    pub fn of(edge: &Edge, project: &str) -> Links {
        Links(Store::open(edge, project, &LINKS))
    }

    pub async fn is_room_deleted_after(&self, room: &str, time_ms: u64) -> Result<bool> {
        Ok(self.0.read::<u64>(&deleted_key(room)).await?.is_some_and(|deleted| deleted.value > time_ms))
    }

    pub async fn is_spent(&self, link: &str) -> Result<bool> {
        Ok(self.0.read::<()>(&spent_key(link)).await?.is_some())
    }

    /// Returns false if the link was spent before.
    pub async fn spend(&self, link: &str) -> Result<bool> {
        let mut transaction = Transaction::default();
        transaction.require(&spent_key(link), 0);
        put(&mut transaction, &spent_key(link), &(), KEPT_FOR);
        self.0.commit(transaction).await
    }

    pub async fn refund(&self, link: &str) -> Result<()> {
        let mut transaction = Transaction::default();
        transaction.delete(&spent_key(link));
        self.0.commit(transaction).await.map(drop)
    }
}

async fn note_deletion(Attempt { edge, job, .. }: Attempt) -> Result<Next> {
    let Links(store) = Links::of(&edge, &job.project);
    let key = deleted_key(&job.key);
    let noted = store.read::<u64>(&key).await?.unwrap_or_default();
    let mut transaction = Transaction::default();
    transaction.require(&key, noted.revision);
    put(&mut transaction, &key, &noted.value.max(job.input()?), KEPT_FOR);
    if store.commit(transaction).await? { Ok(Next::Done) } else { Err(contended()) }
}

fn deleted_key(room: &str) -> String {
    format!("deleted/{room}")
}

fn spent_key(link: &str) -> String {
    format!("spent/{link}")
}
