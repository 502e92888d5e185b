//! Tests that the example clients in Python, Node, Go and Java survive the loss of a host, the loss of the gateway, and
//! dropped packets.
//!
//! Each client program is built from the published protos with its language's usual tools. It uses no Conclave library,
//! and resumes broken streams itself as `docs/resume.md` describes. At the end it prints which of its writes the
//! cluster acknowledged, and what it received from the cluster.
//!
//! A second program in each language uses `Commit` to process each job exactly once. The test of that program checks
//! the result by reading the room afterwards.

mod pool;

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use conclave_client::{Client, Session};
use conclave_proto::v1::{GetQueueRequest, ListEntriesRequest, ListItemsRequest, NewItem, Queue, SendItemsRequest};
use conclave_tests::cluster::Cluster;
use conclave_tests::examples::{Example, GO, JAVA, NODE, PYTHON, example_command};
use conclave_tests::fixture::{with_cluster, with_cluster_in_network_namespace};
use conclave_tests::node::report_skipped;
use conclave_tests::promise;
use conclave_tests::site::network::drop_packets;
use conclave_workload::patience::eventually;
use futures::future::try_join;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio::process::Child;
use tokio::sync::Mutex;
use tokio::time::timeout;

const ITEMS: u64 = 600;
/// Number of jobs that the example program for exactly-once processing sends and processes. The jobs are the numbers
/// from 1 to `JOBS`.
const JOBS: u64 = 10;
/// Number of sent items after which the test kills the leader. The next two constants say when the test restarts the
/// leader and when it kills the gateway.
const HOST_LOST_AT: u64 = 100;
const HOST_BACK_AT: u64 = 200;
const GATEWAY_LOST_AT: u64 = 350;
/// Number of sent items at which the test starts dropping packets.
const PACKETS_LOST_AT: u64 = 100;
/// Number of items that a program sends per request.
const BATCH: u64 = 10;
/// Timeout for a client to recover from dropped packets. The client sends a keepalive ping after 10 seconds, waits 5
/// seconds for an answer, and then reconnects.
const RECOVERS_WITHIN: Duration = Duration::from_secs(20);
/// Timeout for a program to exit. It exceeds the program's own timeout, so that the program can report what it waited
/// for.
const ENDED_WITHIN: Duration = Duration::from_secs(180);

/// The JSON line that a program prints when it finishes.
#[derive(Debug, Deserialize)]
struct ProgramOutput {
    item: String,
    document: String,
    /// The first message that the program read after it was told of a gap.
    resumed: String,
    /// Numbers of the items whose send was acknowledged.
    sent: Vec<u64>,
    /// Numbers of the items that were received and acked, with one entry per successful ack.
    received: Vec<u64>,
    /// Numbers of the messages that the program posted. The next field, `followed`, lists the messages that the program
    /// received through its subscription.
    posted: Vec<u64>,
    followed: Vec<u64>,
    /// Number of gRPC streams that the program's session used: one, plus one per reconnect.
    streams: u64,
}

fn start(example: &Example, folder: &Path, address: &str, token: &str) -> Result<Child> {
    spawn(&[example.first_steps, &[example.language, &ITEMS.to_string()]].concat(), folder, address, token)
}

async fn queue(example: &Example, client: &Client) -> Result<Queue> {
    let name = format!("rooms/{}/queues/work", example.language);
    let answer = client.get_queue(GetQueueRequest { name, ..Default::default() }).await?;
    answer.queue.context("an answer without its queue")
}

/// Waits until the program has sent `items` items.
async fn reach(example: &Example, client: &Client, items: u64) -> Result<()> {
    let look = || async {
        let sent = queue(example, client).await?.totals.unwrap_or_default().sent;
        ensure!(sent >= items, "{sent} items were sent, {items} are waited for");
        Ok(())
    };
    eventually("the program's items", look).await
}

/// While the example client program runs, kills and restarts the host that leads its room, and later the gateway.
async fn lose(example: &Example, client: &Client, cluster: &Mutex<Cluster>) -> Result<()> {
    reach(example, client, HOST_LOST_AT).await?;
    let leader = {
        let mut cluster = cluster.lock().await;
        let leader = cluster.leader_of(example.language).await?;
        cluster.kill_host(leader)?;
        leader
    };
    reach(example, client, HOST_BACK_AT).await?;
    cluster.lock().await.start_host(leader)?;
    reach(example, client, GATEWAY_LOST_AT).await?;
    cluster.lock().await.restart_gateway()
}

/// Drops the packets of the example client's open connections. Waits until that client sends items again.
async fn drop_packets_and_wait_for_recovery(example: &Example, client: &Client, gateway: &str) -> Result<()> {
    reach(example, client, PACKETS_LOST_AT).await?;
    drop_packets(gateway)?;
    let sent = queue(example, client).await?.totals.unwrap_or_default().sent;
    // Wait until the program has sent two more batches of items. One batch would not prove that the program
    // recovered, because that batch may have been in flight before the packet loss began.
    let recovered = timeout(RECOVERS_WITHIN, reach(example, client, sent + 2 * BATCH)).await;
    promise!(recovered.is_ok(), "nothing was sent for {RECOVERS_WITHIN:?} after packets were dropped");
    recovered?
}

async fn run(example: &Example, folder: &Path, cluster: &Mutex<Cluster>) -> Result<()> {
    let (client, token, address) = {
        let cluster = cluster.lock().await;
        (cluster.client_with_room("watcher", "other").await?, cluster.token("newcomer").await?, cluster.address())
    };
    finish(example, start(example, folder, &address, &token)?, &client, lose(example, &client, cluster)).await
}

/// Runs the example client program against a separate gateway, and drops only that gateway's packets. The test's
/// own client uses the other gateway and stays connected.
async fn run_with_packet_loss(example: &Example, folder: &Path, cluster: &Mutex<Cluster>) -> Result<()> {
    let cluster = cluster.lock().await;
    let client = cluster.client_with_room("watcher", "other").await?;
    let token = cluster.token("newcomer").await?;
    let gateway = cluster.start_extra_gateway()?;
    let program = start(example, folder, &gateway.address, &token)?;
    finish(example, program, &client, drop_packets_and_wait_for_recovery(example, &client, &gateway.address)).await
}

/// Waits for the program to exit while the future `losing` injects faults. Then checks the program's output.
async fn finish(
    example: &Example,
    program: Child,
    client: &Client,
    losing: impl Future<Output = Result<()>>,
) -> Result<()> {
    let (told, ()) = try_join(wait_for_json_output(program), losing).await?;
    check_output(example, &told, client).await
}

async fn check_output(example: &Example, told: &ProgramOutput, client: &Client) -> Result<()> {
    let all: Vec<u64> = (0..ITEMS).collect();
    promise!(told.sent == all, "{} of {ITEMS} items were acknowledged", told.sent.len());
    let mut received = told.received.clone();
    received.sort_unstable();
    let alike = received.iter().zip(&all).take_while(|(received, sent)| received == sent).count();
    promise!(received == all, "{} receipts counted, and item {alike} is lost or counted twice", received.len());
    promise!(told.followed == told.posted, "posted were {:?}, and followed {:?}", told.posted, told.followed);
    let queue = queue(example, client).await?;
    let totals = queue.totals.unwrap_or_default();
    promise!((totals.sent, totals.acked, queue.size) == (ITEMS, ITEMS, 0), "the queue says {queue:?}");
    ensure!(told.item == "hello, queue", "the first item came as {:?}", told.item);
    ensure!(told.document.starts_with("hello, document\n"), "the document reads {:?}", told.document);
    promise!(told.resumed == "kept", "after a gap, the program read {:?}", told.resumed);
    // Expect the session to have used two gRPC streams: the initial stream, and a new one after the gateway's
    // restart. Killing a host must not break the client's stream.
    promise!(told.streams == 2, "the loss of a host was noticed: the session took {} streams", told.streams);
    Ok(())
}

fn spawn(command_line: &[&str], folder: &Path, address: &str, token: &str) -> Result<Child> {
    let started = example_command(command_line, folder, address, token).spawn();
    started.with_context(|| format!("cannot start {}", command_line[0]))
}

/// Waits for a program to exit successfully, and parses the line of JSON that it printed.
async fn wait_for_json_output<T: DeserializeOwned>(program: Child) -> Result<T> {
    let output = timeout(ENDED_WITHIN, program.wait_with_output()).await.context("the program does not end")??;
    let errors = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "the program ended with {}: {errors}", output.status);
    serde_json::from_slice(&output.stdout).with_context(|| format!("the program's output cannot be read: {errors}"))
}

/// Checks that each job in `room` was acknowledged once. A job is a number, and its result is the number's square. Each
/// result must have been stored once as an entry and sent once to the queue `squares`.
async fn check_each_job_took_effect_once(client: &Client, room: &str) -> Result<()> {
    let square = |job: u64| (job * job).to_string().into_bytes();
    let request = GetQueueRequest { name: format!("{room}/queues/jobs"), ..Default::default() };
    let jobs = client.get_queue(request).await?.queue.context("an answer without its queue")?;
    let totals = jobs.totals.unwrap_or_default();
    promise!((totals.sent, totals.acked, jobs.size) == (JOBS, JOBS, 0), "the queue of jobs is {jobs:?}");
    ensure!(totals.delivered > JOBS, "no job was delivered twice: {totals:?}");

    let entries =
        client.list_entries(ListEntriesRequest { parent: room.to_owned(), ..Default::default() }).await?.entries;
    let stored: Vec<_> = entries.iter().map(|entry| (entry.key.clone(), entry.value.to_vec(), entry.version)).collect();
    // An entry's version counts the writes to the entry. Version 1 therefore shows that each job's result was written
    // only once.
    let mut expected: Vec<_> = (1..=JOBS).map(|job| (format!("results/{job}"), square(job), 1)).collect();
    expected.sort();
    promise!(stored == expected, "the results are {entries:?}");

    let request = ListItemsRequest { parent: format!("{room}/queues/squares"), ..Default::default() };
    let items = client.list_items(request).await?.items;
    let mut sent: Vec<_> = items.iter().flat_map(|item| &item.content).map(|item| item.body.to_vec()).collect();
    let mut expected: Vec<_> = (1..=JOBS).map(square).collect();
    sent.sort();
    expected.sort();
    promise!(sent == expected, "the queue of squares holds {items:?}");
    Ok(())
}

/// Runs an example program that shows exactly-once processing. In the program, one worker tries to commit after its
/// lease has expired. `name` is the name of the calling test.
async fn run_exactly_once_test(name: &str, program: &'static Example) {
    let folder = match program.folder() {
        Ok(folder) => folder,
        Err(lack) => return report_skipped(name, &lack),
    };
    with_cluster(|cluster| async move {
        let cluster = cluster.lock().await;
        let client = cluster.client_with_room("watcher", "other").await?;
        let token = cluster.token("newcomer").await?;
        cluster.wait_for_latest_feature_level().await?;
        // The cluster has reached the latest feature level, but the gateway may not know that yet and would answer
        // NOT_YET_AVAILABLE. The example programs do not retry after that error, so wait for the gateway too.
        let request = ListEntriesRequest { parent: "rooms/other".to_owned(), ..Default::default() };
        eventually("the gateway's feature level", || async { Ok(client.list_entries(request.clone()).await?) }).await?;
        let command_line = [program.exactly_once, &[program.language]].concat();
        let output: Value = wait_for_json_output(spawn(&command_line, &folder, &cluster.address(), &token)?).await?;
        promise!(output == json!({"committed": JOBS, "late_commit_applied": false}), "the program printed {output}");
        check_each_job_took_effect_once(&client, &format!("rooms/{}", program.language)).await
    })
    .await;
}

/// Runs one example client program while a host and then the gateway are killed. `name` is the name of the calling
/// test.
async fn run_test(name: &str, program: &'static Example) {
    let folder = match program.folder() {
        Ok(folder) => folder,
        Err(lack) => return report_skipped(name, &lack),
    };
    with_cluster(|cluster| async move { run(program, &folder, &cluster).await }).await;
}

/// Runs an example client program with dropped packets, in a separate network namespace. `name` is the name of the
/// calling test.
fn run_test_with_packet_loss(name: &str, program: &'static Example) {
    match program.folder() {
        Ok(folder) => {
            with_cluster_in_network_namespace(|cluster| async move {
                run_with_packet_loss(program, &folder, &cluster).await
            });
        }
        Err(lack) => report_skipped(name, &lack),
    }
}

#[test]
fn python_client_recovers_from_dropped_packets_within_20_seconds() {
    run_test_with_packet_loss("python_client_recovers_from_dropped_packets_within_20_seconds", &PYTHON);
}

#[test]
fn node_recovers_within_20_s_from_dropped_packets() {
    run_test_with_packet_loss("node_recovers_within_20_s_from_dropped_packets", &NODE);
}

#[test]
fn go_recovers_within_20_s_from_dropped_packets() {
    run_test_with_packet_loss("go_recovers_within_20_s_from_dropped_packets", &GO);
}

#[test]
fn java_client_recovers_from_packet_loss_within_20_s() {
    run_test_with_packet_loss("java_client_recovers_from_packet_loss_within_20_s", &JAVA);
}

#[test]
fn rust_recovers_within_20_s_from_dropped_packets() {
    with_cluster_in_network_namespace(|cluster| async move {
        let cluster = cluster.lock().await;
        cluster.client_with_room("watcher", "rust").await?;
        let token = cluster.token("newcomer").await?;
        let gateway = cluster.start_extra_gateway()?;
        let connect = || async { Client::connect(&gateway.address, &token).await.map_err(anyhow::Error::from) };
        let client = eventually("a connection", connect).await?;
        let session = Session::open(&client, "rooms/rust").await?;
        let request = || SendItemsRequest {
            parent: "rooms/rust/queues/work".to_owned(),
            items: vec![NewItem::default()],
            ..Default::default()
        };
        session.send_items(request()).await?;
        drop_packets(&gateway.address)?;
        let sent = timeout(RECOVERS_WITHIN, session.send_items(request())).await;
        promise!(sent.is_ok(), "nothing was sent for {RECOVERS_WITHIN:?} after packets were dropped");
        promise!(sent??.first_item == 2, "an item was lost or stored twice");
        Ok(())
    });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn python_client_loses_nothing_when_host_and_gateway_are_killed() {
    run_test("python_client_loses_nothing_when_host_and_gateway_are_killed", &PYTHON).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_client_loses_nothing_when_host_and_gateway_are_killed() {
    run_test("node_client_loses_nothing_when_host_and_gateway_are_killed", &NODE).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn go_client_loses_nothing_when_host_and_gateway_are_killed() {
    run_test("go_client_loses_nothing_when_host_and_gateway_are_killed", &GO).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn java_client_loses_nothing_when_host_and_gateway_are_killed() {
    run_test("java_client_loses_nothing_when_host_and_gateway_are_killed", &JAVA).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn python_worker_stores_each_result_once_when_a_lease_expires() {
    run_exactly_once_test("python_worker_stores_each_result_once_when_a_lease_expires", &PYTHON).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_worker_stores_each_result_once_when_a_lease_expires() {
    run_exactly_once_test("node_worker_stores_each_result_once_when_a_lease_expires", &NODE).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn go_worker_stores_each_result_once_when_a_lease_expires() {
    run_exactly_once_test("go_worker_stores_each_result_once_when_a_lease_expires", &GO).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn java_worker_stores_each_result_once_when_a_lease_expires() {
    run_exactly_once_test("java_worker_stores_each_result_once_when_a_lease_expires", &JAVA).await;
}
