//! Holds the snapshots of the exports that run on a shard's leader. [`pages`] reads one.

mod pages;

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use conclave_proto::v1::ErrorReason;
use conclave_types::{ProjectId, RoomUid};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

pub use pages::Pages;

use crate::faults::Fault;

/// Time after which an unused snapshot ends. A snapshot keeps RocksDB from freeing overwritten data.
const IDLE: Duration = Duration::from_secs(60);
/// The same after the last page, which is kept only for a retry.
const IDLE_AT_END: Duration = Duration::from_secs(5);
/// Unfinished exports of one project in one shard. Each can hold a whole document in memory.
const MAX_PER_PROJECT: usize = 16;

#[derive(Default)]
pub struct Exports {
    open: Mutex<HashMap<(RoomUid, String), Export>>,
    added: tokio::sync::Notify,
}

struct Export {
    project: ProjectId,
    pages: Arc<Mutex<Pages>>,
    used: Instant,
    idle: Duration,
}

impl Exports {
    pub fn add(&self, project: &ProjectId, room: RoomUid, id: &str, pages: Pages) -> Result<(), Fault> {
        let mut open = self.open.lock();
        if open.values().filter(|export| export.project == *project && export.idle == IDLE).count() >= MAX_PER_PROJECT {
            return Err(Fault::overloaded(Duration::from_secs(1)));
        }
        let export =
            Export { project: project.clone(), pages: Arc::new(Mutex::new(pages)), used: Instant::now(), idle: IDLE };
        open.insert((room, id.to_owned()), export);
        self.added.notify_one();
        Ok(())
    }

    /// Finds an export, and postpones its end.
    pub fn find(&self, room: RoomUid, id: &str) -> Result<Arc<Mutex<Pages>>, Fault> {
        let mut open = self.open.lock();
        let export = open.get_mut(&(room, id.to_owned())).ok_or_else(interrupted)?;
        export.used = Instant::now();
        Ok(export.pages.clone())
    }

    pub fn mark_finished(&self, room: RoomUid, id: &str) {
        if let Some(export) = self.open.lock().get_mut(&(room, id.to_owned())) {
            export.idle = IDLE_AT_END;
        }
    }

    /// Ends unused snapshots. Never returns.
    pub async fn expire(&self) {
        loop {
            self.added.notified().await;
            while !self.open.lock().is_empty() {
                sleep(IDLE_AT_END).await;
                self.open.lock().retain(|_, export| export.used.elapsed() < export.idle);
            }
        }
    }
}

fn interrupted() -> Fault {
    let message = "the export's snapshot has ended, after a pause of a minute or a change of leader: export again";
    Fault::new(ErrorReason::ExportInterrupted, message)
}
