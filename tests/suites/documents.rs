//! Replays recorded editing traces into documents, with one client per author. The cluster consists of four real
//! processes. During the replay, the room's leader is killed with SIGKILL and restarted.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, ensure};
use conclave_client::Session;
use conclave_document::Replica;
use conclave_proto::v1::DescribeDocumentRequest;
use conclave_tests::cluster::Cluster;
use conclave_tests::editor::{open, push_edits_of_author, read_until_state_vector_is_reached, subscribe};
use conclave_tests::fixture::{kill_and_restart_leader, with_cluster};
use conclave_tests::node::{EditorOptions, Kit, Protocol, report_skipped};
use conclave_tests::progress::Progress;
use conclave_tests::trace::{self, ConcurrentEdit, ConcurrentEditingTrace, Trace};
use conclave_workload::news::{ROOT, root_text_from_json};
use tokio::sync::watch;

/// Maximum time that authors may be blocked during a failover.
const LONGEST_GAP: Duration = Duration::from_secs(3);
const PAPER: &str = "drafts/paper.md";

fn to_concurrent_trace_with_one_author(trace: Trace) -> ConcurrentEditingTrace {
    let edits = trace.transactions.into_iter().enumerate();
    let author = edits.map(|(index, edit)| ConcurrentEdit { after: vec![index], patches: edit.patches }).collect();
    ConcurrentEditingTrace { end: trace.end, authors: vec![author] }
}

/// Replays a trace while two readers follow the document, and compares every copy with the trace's final text.
async fn replay_trace_and_compare_copies(room: &'static str, trace: ConcurrentEditingTrace) {
    with_cluster(|cluster| async move {
        let client = cluster.lock().await.client_with_room("author", room).await?;
        let document = format!("rooms/{room}/documents/{PAPER}");
        let count: usize = trace.authors.iter().map(Vec::len).sum();
        let progress = Arc::new(Progress::begin());
        let (clocks, known) = watch::channel(None);
        let reader = Session::open(&client, &format!("rooms/{room}")).await?;
        let reading = [subscribe(&reader, &document).await?, open(&client, &document).await?];
        let reading = reading.map(|source| tokio::spawn(read_until_state_vector_is_reached(source, known.clone())));
        let mut typing = Vec::new();
        for (author, edits) in trace.authors.into_iter().enumerate() {
            let session = Session::open(&client, &format!("rooms/{room}")).await?;
            let (document, progress) = (document.clone(), progress.clone());
            typing.push(tokio::spawn(async move {
                let typed = push_edits_of_author(&session, &document, author, &edits, &progress).await;
                session.close().await;
                typed
            }));
        }
        kill_and_restart_leader(cluster.clone(), room, &progress, count as u64 / 2).await?;
        let mut replicas: Vec<Replica> = Vec::new();
        for typed in typing {
            replicas.push(typed.await??);
        }
        // Compute the final state vector as the maximum over all authors, because each author may still lack the last
        // updates of the others.
        let mut end = replicas[0].clocks();
        for (client, clock) in replicas.iter().flat_map(|replica| replica.clocks()) {
            let held = end.entry(client).or_default();
            *held = clock.max(*held);
        }
        clocks.send_replace(Some(end.clone()));
        for reader in reading {
            ensure!(reader.await?? == trace.end, "a reader's text differs from the trace's end");
        }
        let late = read_until_state_vector_is_reached(open(&client, &document).await?, known).await?;
        reader.close().await;
        ensure!(late == trace.end, "who opens the document at the end reads another text");
        let described =
            client.describe_document(DescribeDocumentRequest { name: document, ..Default::default() }).await?;
        ensure!(root_text_from_json(&described.json)? == trace.end, "the described text differs from the trace's end");
        for replica in replicas.iter().filter(|replica| replica.clocks() == end) {
            ensure!(replica.text(ROOT) == trace.end, "an author's text differs from the trace's end");
        }
        check_yjs_and_pycrdt_read_text(&*cluster.lock().await, room, &trace.end).await?;
        let (gap, at) = progress.longest_gap_and_its_start();
        eprintln!("{count} updates, longest gap {gap:.2?} from {at:.2?}");
        ensure!(gap <= LONGEST_GAP, "the authors stood still for {gap:?}, allowed are {LONGEST_GAP:?}");
        let panics = cluster.lock().await.panics();
        ensure!(panics.is_empty(), "{panics:?}");
        Ok(())
    })
    .await;
}

/// Checks that Yjs and pycrdt both read the text `end` from the document. If either library is not installed, the test
/// is reported as skipped.
async fn check_yjs_and_pycrdt_read_text(cluster: &Cluster, room: &str, end: &str) -> Result<()> {
    let (gateway, token) = (cluster.address(), cluster.token("reader").await?);
    for protocol in [Protocol::YWebsocket, Protocol::Pycrdt] {
        let opening =
            EditorOptions { protocol, gateway: &gateway, room, document: PAPER, token: &token, create: Some(false) };
        match Kit::find().and_then(|kit| kit.open(opening)) {
            Ok(mut editor) => drop(editor.until("the trace's end", |state| state.text == end).await?),
            Err(lack) => {
                report_skipped(&format!("{} reads the document of {room}", protocol.name()), &lack);
                break;
            }
        }
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replayed_editing_trace_of_a_paper_survives_a_leader_kill() {
    replay_trace_and_compare_copies(
        "paper",
        to_concurrent_trace_with_one_author(trace::load("automerge-paper", 40_000).expect("a trace")),
    )
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replayed_editing_trace_of_source_code_survives_a_leader_kill() {
    replay_trace_and_compare_copies(
        "component",
        to_concurrent_trace_with_one_author(trace::load("sveltecomponent", 18_000).expect("a trace")),
    )
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_authors_of_one_document_converge_despite_a_leader_kill() {
    replay_trace_and_compare_copies(
        "friends",
        trace::load_concurrent_trace("friendsforever", 20_000).expect("a trace"),
    )
    .await;
}
