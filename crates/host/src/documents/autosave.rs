//! Versions that the leader makes by itself while documents are edited.
//!
//! The first edit of a document begins its interval; at the end of it the document becomes a version, whatever came
//! meanwhile, and the next edit begins another. So a version holds the end of a short burst of work, long work has one for
//! each interval, and a document that nobody edits has none and costs nothing.
//!
//! Every replica notes what is edited, because any may lead next. What is noted is memory: when all replicas start anew, a
//! document has its next version one interval after its next edit. A leader that finds a document noted too long ago looks
//! first whether there is anything new ([`is_saved`]).

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use conclave_room::operation::CreateVersion;
use conclave_room::{Change, ChangeKind, Command, Effect, Operation, Origin, Outcome, read};
use conclave_room_wire::refusal::refused;
use conclave_types::Timestamp;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tracing::debug;

use crate::documents::Whole;
use crate::documents::compactor::DocumentKey;
use crate::faults::Fault;
use crate::shard::leadership::Leading;
use crate::shard::{Shard, broken};

/// How long a document is edited before it becomes a version, unless a host is told otherwise.
pub const DEFAULT_INTERVAL: Duration = Duration::from_secs(10 * 60);

/// Documents that are noted; with more, all are forgotten and begin with their next edit.
const MAX_EDITED: usize = 16_384;
/// Between two looks at what is noted: what is due about the same time is done together.
const REST: Duration = Duration::from_secs(1);

/// Documents that were edited since their last version, and when first, on the applied clock.
#[derive(Debug, Default)]
pub struct Edited {
    documents: Mutex<HashMap<DocumentKey, Timestamp>>,
    wake: Notify,
}

impl Edited {
    /// Takes in what entries did. On the thread that applies, for each update.
    pub fn note(&self, effects: &[Effect]) {
        let mut noted = None;
        for effect in effects {
            let Effect::Changed(change) = effect else { continue };
            let Change { room, time, kind: ChangeKind::DocumentUpdated { document, .. }, .. } = change else {
                continue;
            };
            let noted = noted.get_or_insert_with(|| self.documents.lock());
            if noted.len() >= MAX_EDITED {
                noted.clear();
            }
            if noted.is_empty() {
                self.wake.notify_one();
            }
            noted.entry((*room, *document)).or_insert(*time);
        }
    }

    fn earliest(&self) -> Option<Timestamp> {
        self.documents.lock().values().min().copied()
    }

    /// Takes those that were edited first at this time or before.
    fn take_until(&self, time: Timestamp) -> Vec<DocumentKey> {
        let mut noted = self.documents.lock();
        let due: Vec<_> = noted.iter().filter(|(_, first)| **first <= time).map(|(key, _)| *key).collect();
        noted.retain(|_, first| *first > time);
        due
    }
}

/// Makes versions until the leadership ends.
pub async fn run(shard: Arc<Shard>, leading: Arc<Leading>, interval: Duration) {
    let interval_ms = u64::try_from(interval.as_millis()).unwrap_or(u64::MAX);
    let saving = async {
        loop {
            let Some(first) = shard.edited().earliest() else {
                shard.edited().wake.notified().await;
                continue;
            };
            let left = first.plus_ms(interval_ms).since_ms(leading.time.stamp());
            tokio::time::sleep(Duration::from_millis(left).max(REST)).await;
            for key in shard.edited().take_until(leading.time.stamp().minus_ms(interval_ms)) {
                if let Err(reason) = save(&shard, &leading, key).await {
                    debug!(reason = %reason.message, "a document has no new version");
                }
            }
        }
    };
    leading.ended.run_until_cancelled(saving).await;
}

async fn save(shard: &Shard, leading: &Leading, (room, document): DocumentKey) -> Result<(), Fault> {
    let whole = Whole::of(shard, room, document);
    let header = whole.header()?;
    if is_saved(&whole, header.document.updates)? {
        return Ok(());
    }
    let (path, label, bytes) = (header.document.path.clone(), String::new(), header.bytes());
    let operation = Operation::CreateVersion(CreateVersion { room, path, label, automatic: true, bytes });
    match leading.proposer.propose_in_turn(Command { origin: Origin::Host, operation }).await {
        Ok(Outcome::Refused(refusal)) => Err(refused(refusal)),
        Ok(_) => Ok(()),
        Err(unproposed) => Err(shard.unproposed(unproposed)),
    }
}

/// Whether nothing was pushed since the newest version. Apply knows for sure; this spares the log from asking it.
fn is_saved(whole: &Whole, updates: u64) -> Result<bool, Fault> {
    let versions = read::document_versions(&whole.tables(), whole.group, whole.room, whole.document).map_err(broken)?;
    Ok(versions.last().is_some_and(|newest| newest.updates == updates))
}

#[cfg(test)]
mod tests {
    use conclave_types::{DocumentNumber, RoomNumber, RoomUid, Slot};

    use super::*;
    use crate::events::changes::tests::document_updated;

    const ROOM: RoomUid = RoomUid { slot: Slot(1), number: RoomNumber(1) };

    fn updated(document: u32, time: u64) -> Effect {
        document_updated(ROOM, document, Timestamp(time), 0)
    }

    #[test]
    fn an_interval_begins_with_the_first_edit_after_a_version() {
        let edited = Edited::default();
        assert_eq!(edited.earliest(), None);
        edited.note(&[updated(1, 10), updated(2, 11), updated(1, 12), Effect::RoomDeleted { room: ROOM }]);
        assert_eq!(edited.earliest(), Some(Timestamp(10)));
        assert_eq!(edited.take_until(Timestamp(9)), []);
        assert_eq!(edited.take_until(Timestamp(10)), [(ROOM, DocumentNumber(1))]);
        edited.note(&[updated(1, 20)]);
        assert_eq!(edited.earliest(), Some(Timestamp(11)));
        assert_eq!(edited.take_until(Timestamp(20)).len(), 2);
    }

    #[test]
    fn what_is_noted_is_bounded() {
        let edited = Edited::default();
        (0..MAX_EDITED as u32 + 3).for_each(|document| edited.note(&[updated(document, 1)]));
        assert_eq!(edited.take_until(Timestamp(1)).len(), 3);
    }
}
