//! Finds the id of the *room run* that a new connection belongs to. MeshAgent calls a run a session.

use std::time::Duration;

use conclave_edge::Room;
use conclave_proto::v1::{StartRunRequest, StartRunResponse};
use parking_lot::Mutex;
use tokio::time::{Instant, timeout};

/// Time for which one answer serves the connections that follow, so that a crowd costs one call.
const REUSED_FOR: Duration = Duration::from_secs(1);
/// Time after which a client joins without an answer. Runs are stored in another shard than the room.
const START_TIMEOUT: Duration = Duration::from_secs(5);

pub struct Run {
    id: Mutex<String>,
    asked_at: tokio::sync::Mutex<Option<Instant>>,
}

impl Run {
    /// The room's uid serves as the id until a run has started.
    pub fn new(room_uid: String) -> Run {
        Run { id: Mutex::new(room_uid), asked_at: Default::default() }
    }

    pub fn id(&self) -> String {
        self.id.lock().clone()
    }

    /// Learns the id of the active run, and starts one if there is none, unless `identity` is a service of the room.
    pub async fn join(&self, room: &Room, identity: &str) {
        let mut asked_at = self.asked_at.lock().await;
        if asked_at.is_some_and(|time| time.elapsed() < REUSED_FOR) {
            return;
        }
        let request = StartRunRequest { parent: room.path(), cause: "participant".into(), ..Default::default() };
        let actor = room.actor.edge.actor(&room.actor.project, identity);
        match timeout(START_TIMEOUT, Box::pin(actor.call(request))).await {
            Ok(Ok(StartRunResponse { run: Some(run) })) => *self.id.lock() = run.id,
            Ok(Ok(_)) => return,
            failure => tracing::debug!(?failure, "room run was not started"),
        }
        *asked_at = Some(Instant::now());
    }
}
