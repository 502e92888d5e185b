//! Saves document versions automatically on the leader while documents are edited.
//!
//! The first edit of a document starts a timer. When the timer fires, the leader saves a version, and the next edit
//! starts a new timer. A short burst of edits therefore gets one version, and continuous editing gets one version per
//! interval. An unedited document costs nothing.
//!
//! Every replica tracks which documents were edited, because any replica may become the leader. The list of edited
//! documents exists only in memory, and is lost if all replicas restart. A document then gets its next version one
//! interval after its next edit. The list may also name a document whose edits are already saved, so the leader checks
//! for unsaved updates before it saves a version ([`has_no_unsaved_updates`]).

use std::sync::Arc;
use std::time::Duration;

use conclave_room::operation::CreateVersion;
use conclave_room::{Command, Operation, Origin, Outcome, read};
use conclave_room_wire::refusal::refused;
use tracing::debug;

use crate::documents::join::DocumentReader;
use crate::documents::marks::DocumentKey;
use crate::faults::Fault;
use crate::shard::leadership::LeaderState;
use crate::shard::{LeaderTask, Shard, broken};

/// Default time from the first edit after a document's latest automatic version until the leader saves the next one.
pub const DEFAULT_INTERVAL: Duration = Duration::from_secs(10 * 60);

/// Minimum time between two checks, so that versions due at about the same time are saved together.
const MIN_INTERVAL: Duration = Duration::from_secs(1);

/// Returns the leader task that saves document versions at the given interval.
pub fn task(interval: Duration) -> LeaderTask {
    Box::new(move |shard, leading| Box::pin(run(shard, leading, interval)))
}

/// Automatically saves versions of the edited documents, until this replica stops being leader.
async fn run(shard: Arc<Shard>, leading: Arc<LeaderState>, interval: Duration) {
    let interval_ms = u64::try_from(interval.as_millis()).unwrap_or(u64::MAX);
    let saving = async {
        loop {
            let Some(first) = shard.edited().earliest() else {
                shard.edited().noted().await;
                continue;
            };
            tokio::join!(leading.time.sleep_until(first.plus_ms(interval_ms)), tokio::time::sleep(MIN_INTERVAL));
            // The versions stay due until the disks have space for them.
            if shard.check_disk_space().is_err() {
                continue;
            }
            for key in
                shard.edited().take_documents_with_first_edit_at_or_before(leading.time.stamp().minus_ms(interval_ms))
            {
                if let Err(reason) = save(&shard, &leading, key).await {
                    debug!(reason = %reason.message, "automatic document version was not saved");
                }
            }
        }
    };
    leading.ended.run_until_cancelled(saving).await;
}

async fn save(shard: &Shard, leading: &LeaderState, (room, document): DocumentKey) -> Result<(), Fault> {
    let whole = DocumentReader::of(shard, room, document);
    let header = whole.header()?;
    if has_no_unsaved_updates(&whole, header.document.updates)? {
        return Ok(());
    }
    let (path, label, bytes) = (header.document.path.clone(), String::new(), header.bytes());
    let operation = Operation::CreateVersion(CreateVersion { room, path, label, automatic: true, bytes });
    match leading.proposer.propose_when_queue_has_space(Command { origin: Origin::Host, operation }).await {
        Ok(Outcome::Refused(refusal)) => Err(refused(refusal)),
        Ok(_) => Ok(()),
        Err(unproposed) => Err(shard.unproposed(unproposed)),
    }
}

/// True if no update was pushed since the document's newest saved version. The state machine repeats this check.
/// Checking before the proposal avoids a needless log entry.
fn has_no_unsaved_updates(whole: &DocumentReader, updates: u64) -> Result<bool, Fault> {
    let versions =
        read::document_versions(&whole.tables(), whole.shard_id, whole.room, whole.document).map_err(broken)?;
    Ok(versions.last().is_some_and(|newest| newest.updates == updates))
}
