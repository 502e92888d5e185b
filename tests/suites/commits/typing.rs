//! Tests commits that update a document while ten editors type in it. `cargo xtask bench commit typing` runs the same
//! scenario for longer, as a benchmark.

use std::time::Duration;

use anyhow::ensure;

use crate::commits::{ROOM_ID, WITHIN, with_room};
use conclave_tests::shared_document::{
    COMMIT_AUTHORS, EDITORS, REFUSED_COMMIT_EVERY, Schedule, run_editors_and_commit_authors,
};

const KEYSTROKES: Schedule = Schedule { count: 50, interval: Duration::from_millis(40) };
const COMMITS: Schedule = Schedule { count: 100, interval: Duration::from_millis(20) };

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn editors_get_no_need_sync_error_and_converge_while_commits_write_to_their_document() {
    with_room(WITHIN, async |_, client| {
        let clients = vec![client.clone(); EDITORS + COMMIT_AUTHORS];
        let observed = run_editors_and_commit_authors(clients, ROOM_ID, KEYSTROKES, COMMITS).await?;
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
