//! Tests that the example clients in Python, Node, Go and Java survive the loss of a host, the loss of the gateway, and
//! dropped packets.
//!
//! Each program is built from the published protos with its language's usual tools, and implements the resume rule of
//! `docs/resume.md` itself. At the end it prints what the cluster acknowledged and what it received.
//!
//! A second program in each language shows exactly-once effects with `Commit`. Its test reads the room afterwards.

use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use conclave_client::{Client, Session};
use conclave_proto::v1::{GetQueueRequest, ListEntriesRequest, ListItemsRequest, NewItem, Queue, SendItemsRequest};
use conclave_tests::alone::{with_cluster, with_cluster_in_network_namespace};
use conclave_tests::cluster::Cluster;
use conclave_tests::node::report_skipped;
use conclave_tests::promise;
use conclave_tests::site::network::drop_packets;
use conclave_workload::patience::eventually;
use futures::future::try_join;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio::process::{Child, Command};
use tokio::sync::Mutex;
use tokio::time::timeout;

/// Environment variable, set by `cargo xtask test`, that names the folder of the built programs. Default:
/// `tests/clients`.
const FOLDER: &str = "CONCLAVE_CLIENTS";
/// Marker file that `cargo xtask test` creates after fetching a program's dependencies. If the marker exists but the
/// built program does not, the program failed to compile. The test then fails instead of being skipped.
const FETCHED: &str = ".fetched";
const ITEMS: u64 = 600;
/// Number of jobs that an exactly-once program sends and processes. The jobs are the numbers from 1 to `JOBS`.
const JOBS: u64 = 10;
/// Numbers of sent items at which the test kills the leader, restarts the leader, and kills the gateway.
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

struct Program {
    /// Name of the program's folder in `tests/clients`, and of the room that it creates.
    language: &'static str,
    /// The last file that the program's build creates. If the file exists, the program is built.
    built: &'static str,
    first_steps: &'static [&'static str],
    exactly_once: &'static [&'static str],
}

const PYTHON: Program = Program {
    language: "python",
    built: "conclave/v1/session_service_pb2_grpc.py",
    first_steps: &[".venv/bin/python", "first_steps.py"],
    exactly_once: &[".venv/bin/python", "exactly_once.py"],
};
const NODE: Program = Program {
    language: "node",
    built: "node_modules/.package-lock.json",
    first_steps: &["node", "first_steps.mjs"],
    exactly_once: &["node", "exactly_once.mjs"],
};
const GO: Program = Program {
    language: "go",
    built: "exactly-once",
    first_steps: &["./first-steps"],
    exactly_once: &["./exactly-once"],
};
const JAVA: Program = Program {
    language: "java",
    built: "target/first-steps.jar",
    first_steps: &["java", "-jar", "target/first-steps.jar"],
    exactly_once: &["java", "-cp", "target/first-steps.jar", "ExactlyOnce"],
};

/// The JSON line that a program prints when it finishes.
#[derive(Debug, Deserialize)]
struct ProgramOutput {
    item: String,
    document: String,
    /// Numbers of the items whose send was acknowledged.
    sent: Vec<u64>,
    /// Numbers of the items that were received and acked, with one entry per successful ack.
    received: Vec<u64>,
    /// Numbers of the messages that the program posted. The next field, `followed`, lists those that its subscription
    /// received.
    posted: Vec<u64>,
    followed: Vec<u64>,
    /// Number of gRPC streams that the program's session used: one, plus one per reconnect.
    streams: u64,
}

impl Program {
    fn folder(&self) -> Result<PathBuf> {
        let own = || Path::new(env!("CARGO_MANIFEST_DIR")).join("clients");
        let folder = std::env::var_os(FOLDER).map_or_else(own, PathBuf::from).join(self.language);
        let is_built = folder.join(self.built).is_file();
        assert!(
            is_built || !folder.join(FETCHED).is_file(),
            "the program does not compile: build.sh in {} says why",
            folder.display()
        );
        let how = "cargo xtask test does, where the language's tools are, or the scripts in tests/clients";
        ensure!(is_built, "the program is not built ({how}/{})", self.language);
        Ok(folder)
    }

    fn start(&self, folder: &Path, address: &str, token: &str) -> Result<Child> {
        spawn(&[self.first_steps, &[self.language, &ITEMS.to_string()]].concat(), folder, address, token)
    }

    async fn queue(&self, client: &Client) -> Result<Queue> {
        let name = format!("rooms/{}/queues/work", self.language);
        let answer = client.get_queue(GetQueueRequest { name, ..Default::default() }).await?;
        answer.queue.context("an answer without its queue")
    }

    /// Waits until the program has sent `items` items.
    async fn reach(&self, client: &Client, items: u64) -> Result<()> {
        let look = || async {
            let sent = self.queue(client).await?.totals.unwrap_or_default().sent;
            ensure!(sent >= items, "{sent} items were sent, {items} are waited for");
            Ok(())
        };
        eventually("the program's items", look).await
    }

    /// While the example client program runs, kills and restarts the host that leads its room, and later the gateway.
    async fn lose(&self, client: &Client, cluster: &Mutex<Cluster>) -> Result<()> {
        self.reach(client, HOST_LOST_AT).await?;
        let leader = {
            let mut cluster = cluster.lock().await;
            let leader = cluster.leader_of(self.language).await?;
            cluster.kill_host(leader)?;
            leader
        };
        self.reach(client, HOST_BACK_AT).await?;
        cluster.lock().await.start_host(leader)?;
        self.reach(client, GATEWAY_LOST_AT).await?;
        cluster.lock().await.restart_gateway()
    }

    /// Drops the packets of the program's connections while it works, and waits until it sends items again.
    async fn drop_packets_and_wait_for_recovery(&self, client: &Client, gateway: &str) -> Result<()> {
        self.reach(client, PACKETS_LOST_AT).await?;
        drop_packets(gateway)?;
        let sent = self.queue(client).await?.totals.unwrap_or_default().sent;
        // Wait until the program has sent two more batches of items. One batch would not prove that the program
        // recovered, because that batch may have been in flight before the packet loss began.
        let recovered = timeout(RECOVERS_WITHIN, self.reach(client, sent + 2 * BATCH)).await;
        promise!(recovered.is_ok(), "nothing was sent for {RECOVERS_WITHIN:?} after packets were dropped");
        recovered?
    }

    async fn run(&self, folder: &Path, cluster: &Mutex<Cluster>) -> Result<()> {
        let (client, token, address) = {
            let cluster = cluster.lock().await;
            (cluster.client_with_room("watcher", "other").await?, cluster.token("newcomer").await?, cluster.address())
        };
        self.finish(self.start(folder, &address, &token)?, &client, self.lose(&client, cluster)).await
    }

    /// Runs the example client program against a separate gateway, and drops only that gateway's packets. The test's
    /// own client uses the other gateway and stays connected.
    async fn run_with_packet_loss(&self, folder: &Path, cluster: &Mutex<Cluster>) -> Result<()> {
        let cluster = cluster.lock().await;
        let client = cluster.client_with_room("watcher", "other").await?;
        let token = cluster.token("newcomer").await?;
        let gateway = cluster.start_extra_gateway()?;
        let program = self.start(folder, &gateway.address, &token)?;
        self.finish(program, &client, self.drop_packets_and_wait_for_recovery(&client, &gateway.address)).await
    }

    /// Waits for the program to exit while `losing` injects faults, and checks the program's output.
    async fn finish(&self, program: Child, client: &Client, losing: impl Future<Output = Result<()>>) -> Result<()> {
        let (told, ()) = try_join(wait_for_json_output(program), losing).await?;
        self.check_output(&told, client).await
    }

    async fn check_output(&self, told: &ProgramOutput, client: &Client) -> Result<()> {
        let all: Vec<u64> = (0..ITEMS).collect();
        promise!(told.sent == all, "{} of {ITEMS} items were acknowledged", told.sent.len());
        let mut received = told.received.clone();
        received.sort_unstable();
        let alike = received.iter().zip(&all).take_while(|(received, sent)| received == sent).count();
        promise!(received == all, "{} receipts counted, and item {alike} is lost or counted twice", received.len());
        promise!(told.followed == told.posted, "posted were {:?}, and followed {:?}", told.posted, told.followed);
        let queue = self.queue(client).await?;
        let totals = queue.totals.unwrap_or_default();
        promise!((totals.sent, totals.acked, queue.size) == (ITEMS, ITEMS, 0), "the queue says {queue:?}");
        ensure!(told.item == "hello, queue", "the first item came as {:?}", told.item);
        ensure!(told.document.starts_with("hello, document\n"), "the document reads {:?}", told.document);
        // Expect the session to have used two gRPC streams: the initial stream, and a new one after the gateway's
        // restart. Killing a host must not break the client's stream.
        promise!(told.streams == 2, "the loss of a host was noticed: the session took {} streams", told.streams);
        Ok(())
    }
}

fn spawn(command_line: &[&str], folder: &Path, address: &str, token: &str) -> Result<Child> {
    let mut command = Command::new(command_line[0]);
    command.args(&command_line[1..]).current_dir(folder);
    command.env("CONCLAVE_ADDRESS", address).env("CONCLAVE_TOKEN", token);
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true);
    command.spawn().with_context(|| format!("cannot start {}", command_line[0]))
}

/// Waits for a program to exit successfully, and parses the line of JSON that it printed.
async fn wait_for_json_output<T: DeserializeOwned>(program: Child) -> Result<T> {
    let output = timeout(ENDED_WITHIN, program.wait_with_output()).await.context("the program does not end")??;
    let errors = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "the program ended with {}: {errors}", output.status);
    serde_json::from_slice(&output.stdout).with_context(|| format!("the program's output cannot be read: {errors}"))
}

/// Checks that each job in `room` was acknowledged once, and that its square was stored once and sent once.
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
    // An entry's version counts the writes to the entry, so version 1 shows that no commit overwrote the result.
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

/// Runs an exactly-once program, in which one worker commits after it has lost its lease. `name` is the name of the
/// calling test.
async fn run_exactly_once_test(name: &str, program: &'static Program) {
    let folder = match program.folder() {
        Ok(folder) => folder,
        Err(lack) => return report_skipped(name, &lack),
    };
    with_cluster(|cluster| async move {
        let cluster = cluster.lock().await;
        let client = cluster.client_with_room("watcher", "other").await?;
        let token = cluster.token("newcomer").await?;
        cluster.wait_for_latest_feature_level().await?;
        // The programs do not retry NOT_YET_AVAILABLE, so also wait until the gateway has learned the new level.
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
async fn run_test(name: &str, program: &'static Program) {
    let folder = match program.folder() {
        Ok(folder) => folder,
        Err(lack) => return report_skipped(name, &lack),
    };
    with_cluster(|cluster| async move { program.run(&folder, &cluster).await }).await;
}

/// Runs an example client program with dropped packets, in a separate network namespace. `name` is the name of the
/// calling test.
fn run_test_with_packet_loss(name: &str, program: &'static Program) {
    match program.folder() {
        Ok(folder) => {
            with_cluster_in_network_namespace(name, |cluster| async move {
                program.run_with_packet_loss(&folder, &cluster).await
            });
        }
        Err(lack) => report_skipped(name, &lack),
    }
}

#[test]
fn python_recovers_within_20_s_from_dropped_packets() {
    run_test_with_packet_loss("python_recovers_within_20_s_from_dropped_packets", &PYTHON);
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
fn java_recovers_within_20_s_from_dropped_packets() {
    run_test_with_packet_loss("java_recovers_within_20_s_from_dropped_packets", &JAVA);
}

#[test]
fn rust_recovers_within_20_s_from_dropped_packets() {
    with_cluster_in_network_namespace("rust_recovers_within_20_s_from_dropped_packets", |cluster| async move {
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
