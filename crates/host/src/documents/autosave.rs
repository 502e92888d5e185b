//! Versions that the leader makes by itself while documents are edited.
//!
//! The first edit of a document begins its interval; at the end of it the document becomes a version, whatever came
//! meanwhile, and the next edit begins another. So a version holds the end of a short burst of work, long work has one for
//! each interval, and a document that nobody edits has none and costs nothing.
//!
//! Every replica notes what is edited, because any may lead next. What is noted is memory: when all replicas start anew, a
//! document has its next version one interval after its next edit. A leader that finds a document noted too long ago looks
//! first whether there is anything new ([`is_saved`]).

use std::sync::Arc;
use std::time::Duration;

use conclave_room::operation::CreateVersion;
use conclave_room::{Command, Operation, Origin, Outcome, read};
use conclave_room_wire::refusal::refused;
use tracing::debug;

use crate::documents::join::Whole;
use crate::documents::marks::DocumentKey;
use crate::faults::Fault;
use crate::shard::leadership::Leading;
use crate::shard::{LeaderTask, Shard, broken};

/// How long a document is edited before it becomes a version, unless a host is told otherwise.
pub const DEFAULT_INTERVAL: Duration = Duration::from_secs(10 * 60);

/// Between two looks at what is noted: what is due about the same time is done together.
const REST: Duration = Duration::from_secs(1);

/// The task that each leadership of a shard runs to make versions at this interval.
pub fn task(interval: Duration) -> LeaderTask {
    Box::new(move |shard, leading| Box::pin(run(shard, leading, interval)))
}

/// Makes versions until the leadership ends.
async fn run(shard: Arc<Shard>, leading: Arc<Leading>, interval: Duration) {
    let interval_ms = u64::try_from(interval.as_millis()).unwrap_or(u64::MAX);
    let saving = async {
        loop {
            let Some(first) = shard.edited().earliest() else {
                shard.edited().noted().await;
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
