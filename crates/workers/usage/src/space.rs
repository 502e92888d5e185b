//! Applies the limits on stored bytes, from the last measurement and the writes that this gateway has admitted since.
//!
//! Only a measurement refuses a write, because a write may replace data. The admitted bytes decide when to measure.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use conclave_auth::meter::Admission;
use conclave_client::ClientError;
use conclave_proto::status::ApiError;
use tokio::time::Instant;

use crate::ledger::Ledger;
use crate::project::Project;
use crate::quotas::{Field, Limit, PROJECT, subjects};
use crate::sizes::Sizes;

/// Age at which a measurement is renewed, if writes arrive and measuring is quick.
const MAX_AGE: Duration = Duration::from_secs(2);
/// Time that admitted writes get to apply before they are measured.
const SETTLE: Duration = Duration::from_millis(30);
/// Longest wait for a measurement. A shard without a leader must not stop the writes to all other shards.
const MAX_WAIT: Duration = Duration::from_secs(2);
const POLL: Duration = Duration::from_millis(5);

#[derive(Default)]
pub struct Space {
    sizes: Sizes,
    measured: Option<Instant>,
    /// Duration of the last measurement. Pauses grow with it, so that a large project is measured less often.
    took: Duration,
    /// Bytes that were admitted since, by the subject's key.
    added: HashMap<u64, u64>,
    /// True if data may have been deleted since.
    pub released: bool,
    measuring_since: Option<Instant>,
}

impl Space {
    pub fn check(&mut self, project: &Arc<Project>, limits: &[Limit<'_>]) -> Admission {
        let age = self.measured.map_or(Duration::MAX, |time| time.elapsed());
        let max_age = MAX_AGE.max(self.took * 20);
        let full = limits.iter().find(|limit| self.used(limit) >= limit.value);
        let is_in_doubt = match full {
            Some(_) => age > max_age || (self.released && age > SETTLE),
            None => age > max_age * 2 || limits.iter().any(|limit| self.may_be_full(limit)),
        };
        if (is_in_doubt || age > max_age) && self.measuring_since.is_none() {
            self.measuring_since = Some(Instant::now());
            let pause = (self.took * 2).saturating_sub(age).max(SETTLE);
            tokio::spawn(measure(project.clone(), pause, self.added.clone()));
        }
        if is_in_doubt && self.measuring_since.is_some_and(|time| time.elapsed() < MAX_WAIT) {
            return Admission::Delayed(POLL);
        }
        full.map_or(Admission::Admitted, |limit| Admission::Refused(limit.reached()))
    }

    pub fn add(&mut self, limits: &[Limit<'_>], bytes: u64) {
        for limit in limits {
            *self.added.entry(limit.subject.key).or_default() += bytes;
        }
    }

    fn used(&self, limit: &Limit<'_>) -> u64 {
        used(&self.sizes, limit)
    }

    /// Allows 5% of the limit between measurements, or else each write just below the limit would need one.
    fn may_be_full(&self, limit: &Limit<'_>) -> bool {
        let allowed = limit.value.saturating_sub(self.used(limit)).max(limit.value / 20);
        self.added.get(&limit.subject.key).is_some_and(|added| *added >= allowed)
    }
}

impl Ledger {
    /// Measures how many bytes the quotas still allow in a room, and returns them with the error beyond them. Returns
    /// `None` if no quota limits the room's bytes.
    pub async fn space_left(&self, project: &str, room: &str) -> Result<Option<(u64, ApiError)>, ClientError> {
        let (subjects, project) = (subjects(project, room, ""), self.project(project));
        let limits = project.state.lock().quotas.limits(&subjects, Field::StoredBytes);
        if limits.is_empty() {
            return Ok(None);
        }
        let sizes = project.measure().await?;
        let left = limits.into_iter().map(|limit| (limit.value.saturating_sub(used(&sizes, &limit)), limit.reached()));
        Ok(left.min_by_key(|(bytes, _)| *bytes))
    }
}

fn used(sizes: &Sizes, limit: &Limit<'_>) -> u64 {
    match limit.subject.name.as_str() {
        PROJECT => sizes.stored_bytes,
        room => sizes.rooms.get(room).map_or(0, |room| room.stored_bytes),
    }
}

/// Renews the measurement, which then contains the bytes of `covered`. After a failure, the old sizes stay in force.
async fn measure(project: Arc<Project>, pause: Duration, covered: HashMap<u64, u64>) {
    tokio::time::sleep(pause).await;
    let began = Instant::now();
    let measured = project.measure().await;
    let space = &mut project.state.lock().space;
    if let Ok(sizes) = measured {
        (space.sizes, space.took) = (sizes, began.elapsed());
    }
    space.added.retain(|key, added| {
        *added -= covered.get(key).unwrap_or(&0);
        *added > 0
    });
    (space.measured, space.measuring_since, space.released) = (Some(Instant::now()), None, false);
}
