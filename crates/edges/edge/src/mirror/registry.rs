//! Starts a room's mirror at its first use, and drops it when it is no longer used.

use std::collections::HashMap;
use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use conclave_budget::{Budget, Held, Turns};
use conclave_client::ClientError;
use conclave_proto::v1::ErrorReason;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::{Mirror, View};
use crate::slots::pause;
use crate::{Room, unavailable};

/// Maximum number of mirrors of one edge per gateway. Other projects may add 60% to those of the first.
const MAX_MIRRORS: usize = 20_000;
/// Maximum number of mirrors that load at once. The limit keeps a restarted gateway from flooding the hosts.
const MAX_LOADING: usize = 64;
/// Time for which a mirror is kept after its last use. It is longer than the intervals at which clients ping or poll.
const LINGER: Duration = Duration::from_secs(60);

/// The names of a project and a room.
type RoomKey = (Arc<str>, Arc<str>);

/// An edge's mirrors, one for each room in use.
pub struct Mirrors<V: View>(Arc<Registry<V>>);

struct Registry<V: View> {
    open: Mutex<HashMap<RoomKey, Arc<Mirror<V>>>>,
    places: Budget,
    loading: Turns,
}

impl<V: View> Default for Mirrors<V> {
    fn default() -> Self {
        let (places, loading) = (Budget::for_one(MAX_MIRRORS), Turns::with_reserve(MAX_LOADING));
        Mirrors(Arc::new(Registry { open: Mutex::default(), places, loading }))
    }
}

impl<V: View> Mirrors<V> {
    /// Returns the room's mirror, and starts one if there is none. Returns `None` instead of starting one if the room
    /// or its [marker](View::MARKER) does not exist. Checks no permission.
    ///
    /// The mirror may lag or still be empty; [`Mirror::barrier`] waits until it has caught up.
    pub async fn get(&self, room: &Room) -> Result<Option<Arc<Mirror<V>>>, ClientError> {
        if let Some(mirror) = self.0.open.lock().get(&key_of(room)) {
            *mirror.last_used.lock() = Instant::now();
            return Ok(Some(mirror.clone()));
        }
        let room = room.actor.edge.own_actor(&room.actor.project).room(&room.name);
        match room.entry(V::MARKER).await {
            Ok(Some(_)) => self.start(room).map(Some),
            Ok(None) | Err(ClientError { reason: Some(ErrorReason::RoomNotFound), .. }) => Ok(None),
            Err(error) => Err(error),
        }
    }

    pub(super) fn start(&self, room: Room) -> Result<Arc<Mirror<V>>, ClientError> {
        let mut open = self.0.open.lock();
        let place = self.0.places.share(&room.actor.project, "").take(1);
        let place = place.map_err(|_| {
            unavailable(format!("the project has its share of the {MAX_MIRRORS} rooms that this gateway serves"))
        })?;
        let mirror = open.entry(key_of(&room)).or_insert_with(|| {
            let mirror = Arc::new(Mirror::<V>::new(room));
            tokio::spawn(self.0.clone().run(mirror.clone(), place));
            mirror
        });
        Ok(mirror.clone())
    }
}

impl<V: View> Registry<V> {
    async fn run(self: Arc<Self>, mirror: Arc<Mirror<V>>, _place: Held) {
        let upkeep = async {
            V::upkeep(&mirror).await;
            pending::<()>().await;
        };
        tokio::select! {
            () = mirror.follow(&self.loading) => {}
            () = upkeep => {}
            () = self.remove_when_unused(&mirror) => {}
        }
    }

    /// Waits until no call has used `mirror` for [`LINGER`], then removes it from the map of open mirrors.
    async fn remove_when_unused(&self, mirror: &Arc<Mirror<V>>) {
        // Reference count of a mirror that no call uses. The map `open` holds one reference, and the mirror's
        // background task holds the other.
        const OWN_REFERENCES: usize = 2;
        loop {
            // Check periodically whether any call still uses `mirror`. Nothing notifies this task when the last such
            // call ends.
            pause(LINGER).await;
            let mut open = self.open.lock();
            if Arc::strong_count(mirror) == OWN_REFERENCES && mirror.last_used.lock().elapsed() >= LINGER {
                open.remove(&key_of(&mirror.room));
                return;
            }
        }
    }
}

fn key_of(room: &Room) -> RoomKey {
    (room.actor.project.clone(), room.name.clone())
}
