//! Sends a recorded editing trace through the gateway to a queue on a cluster of four real processes, and rebuilds the
//! text from the deliveries. Meanwhile the room's leader is killed with SIGKILL and restarted.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, ensure};
use conclave_tests::fixture::{kill_and_restart_leader, with_cluster};
use conclave_tests::progress::Progress;
use conclave_tests::trace::{self, Text, Trace};
use conclave_tests::typist::send_edits_and_rebuild_text;

/// Maximum time that clients may be blocked during a failover.
const LONGEST_GAP: Duration = Duration::from_secs(3);
fn report(what: &str, progress: &Progress) -> Result<()> {
    let (gap, at) = progress.longest_gap_and_its_start();
    eprintln!("{what}: {} events, longest gap {gap:.2?} from {at:.2?}", progress.events());
    ensure!(gap <= LONGEST_GAP, "{what} stood still for {gap:?}, allowed are {LONGEST_GAP:?}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_editing_trace_sent_through_a_queue_survives_a_leader_kill() {
    with_cluster(|cluster| async move {
        let Trace { end, transactions } = trace::load("automerge-paper", 40_000)?;
        let count = transactions.len() as u64;
        let client = cluster.lock().await.client_with_room("author", "paper").await?;
        let (sent, acked) = (Arc::new(Progress::begin()), Arc::new(Progress::begin()));
        let typing = send_edits_and_rebuild_text(
            &client,
            "paper",
            "edits",
            Arc::new(transactions),
            3,
            sent.clone(),
            acked.clone(),
        );
        // Kill the leader halfway through the sends, while the consumers lag behind.
        let losing = kill_and_restart_leader(cluster.clone(), "paper", &sent, count / 2);
        let (text, ()) = tokio::try_join!(typing, losing)?;
        report("sends", &sent)?;
        report("acknowledgements", &acked)?;
        ensure!(sent.events() == count && acked.events() == count, "every item is sent and acknowledged once");
        ensure!(text == end, "the rebuilt text differs from the trace's end");
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sixty_four_sessions_each_keep_their_send_order_despite_a_leader_kill() {
    const SESSIONS: usize = 64;
    const EDITS: usize = 1_500;
    with_cluster(|cluster| async move {
        let mut trace = trace::load("automerge-paper", EDITS)?;
        trace.transactions.truncate(EDITS);
        let mut expected = Text::default();
        for patch in trace.transactions.iter().flat_map(|transaction| &transaction.patches) {
            expected.apply(patch)?;
        }
        let transactions = Arc::new(trace.transactions);
        let client = cluster.lock().await.client_with_room("authors", "papers").await?;
        let all = Arc::new(Progress::begin());
        let typing = (0..SESSIONS).map(|index| {
            let (client, transactions, all) = (client.clone(), transactions.clone(), all.clone());
            async move {
                let (sent, acked) = (Arc::new(Progress::begin()), Arc::new(Progress::begin()));
                let queue = format!("edits-{index}");
                let typed =
                    send_edits_and_rebuild_text(&client, "papers", &queue, transactions, 1, sent, acked.clone());
                let watching = forward(&acked, &all, EDITS as u64);
                let (text, ()) = tokio::try_join!(typed, watching)?;
                Ok::<_, anyhow::Error>((index, text, acked.longest_gap_and_its_start()))
            }
        });
        let losing = kill_and_restart_leader(cluster.clone(), "papers", &all, (SESSIONS * EDITS / 2) as u64);
        let (typed, ()) = tokio::try_join!(futures::future::try_join_all(typing), losing)?;
        let mut longest = (Duration::ZERO, Duration::ZERO);
        for (index, text, gap) in typed {
            ensure!(text == expected.as_str(), "session {index} rebuilt another text");
            longest = longest.max(gap);
        }
        let (gap, at) = longest;
        eprintln!("{SESSIONS} sessions: longest gap of one {gap:.2?} from {at:.2?}");
        ensure!(gap <= LONGEST_GAP, "a session stood still for {gap:?}, allowed are {LONGEST_GAP:?}");
        Ok(())
    })
    .await;
}

/// Keeps adding the progress of one session (`one`) to the progress of all sessions (`all`). Returns when `one` has
/// counted `until` events.
async fn forward(one: &Progress, all: &Progress, until: u64) -> Result<()> {
    let mut look = tokio::time::interval(Duration::from_millis(20));
    let mut seen = 0;
    while seen < until {
        look.tick().await;
        let events = one.events();
        all.note(events - seen);
        seen = events;
    }
    Ok(())
}
