//! Tests commits that update a document while ten editors type in it. `cargo xtask bench commit typing` runs the same
//! scenario for longer, as a benchmark.

use std::time::Duration;

use anyhow::ensure;

use crate::{ROOM_ID, WITHIN, with_room};
use conclave_tests::shared_document::{COMMIT_AUTHORS, EDITORS, REFUSED_COMMIT_EVERY, Schedule, type_and_commit};

const KEYSTROKES: Schedule = Schedule { count: 50, interval: Duration::from_millis(40) };
const COMMITS: Schedule = Schedule { count: 100, interval: Duration::from_millis(20) };

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn commits_into_a_document_cause_no_need_sync_for_its_editors_and_all_copies_converge() {
    with_room(WITHIN, async |_, client| {
        let clients = vec![client.clone(); EDITORS + COMMIT_AUTHORS];
        let observed = type_and_commit(clients, ROOM_ID, KEYSTROKES, COMMITS).await?;
        ensure!(observed.need_sync_errors == 0, "the editors got {} NEED_SYNC errors", observed.need_sync_errors);
        let errors = &observed.unexpected_commit_errors;
        ensure!(errors.is_empty(), "commits failed although their conditions held: {errors:?}");
        let counts = [observed.keystroke_latencies.len(), observed.commit_latencies.len(), observed.refused_commits];
        let expected = [EDITORS as u32 * KEYSTROKES.count, COMMITS.count, COMMITS.count / REFUSED_COMMIT_EVERY];
        ensure!(counts == expected.map(|count| count as usize), "keystrokes, commits and refusals: {counts:?}");
        ensure!(observed.text.contains('e') && observed.text.contains('m'), "the text is {:?}", observed.text);
        Ok(())
    })
    .await;
}
