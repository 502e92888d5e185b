//! Runs handlers that are slow, fail or hang. The worker and its gateway are in this process, and the host is real.

use std::future::pending;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use conclave_auth::EdgeKey;
use conclave_client::ClientError;
use conclave_cluster::TableClient;
use conclave_edge::outgoing::Outgoing;
use conclave_edge::{Edge, Environment, Limits, Transaction};
use conclave_gateway::{Gateway, GatewayOptions};
use conclave_network::Incoming;
use conclave_tests::claims::within;
use conclave_tests::cluster::CLUSTER_TOKEN;
use conclave_types::{Clock, Timestamp};
use conclave_worker::{Attempt, Job, JobKind, Next, Worker};
use conclave_workload::patience::eventually;
use futures::{StreamExt, stream};
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::{SHARDS, start_cluster, wait_until_idle};

const LEASE: Duration = Duration::from_secs(3);
const PATIENT: JobKind = JobKind { name: "patient", concurrency: 64, timeout: Duration::from_secs(600) };
const HASTY: JobKind = JobKind { name: "hasty", concurrency: 64, timeout: Duration::from_millis(100) };

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn slow_job_keeps_its_lease_and_failed_jobs_are_retried() -> Result<()> {
    within(async {
        let (cluster, _) = start_cluster(1).await?;
        let table = TableClient::start(cluster.host_addresses().to_vec(), CLUSTER_TOKEN.parse()?);
        let mut tasks = JoinSet::new();
        let edge = start_gateway(&table, &mut tasks);
        Box::pin(send_jobs(&edge)).await?;

        let attempts = Arc::new(Mutex::new(Vec::new()));
        let mut worker = Worker::new(edge.clone(), LEASE);
        for kind in [PATIENT, HASTY] {
            let attempts = attempts.clone();
            worker.handle(kind, move |attempt| {
                attempts.lock().push(format!("{} {}", attempt.job.key, attempt.number));
                handle(attempt)
            });
        }
        let working = tokio::spawn(worker.run(SHARDS, || ()));
        let expected = ["failing 1", "failing 2", "failing 3", "hanging 1", "hanging 2", "slow 1", "successor 1"];
        let check = || {
            let mut found = attempts.lock().clone();
            found.sort();
            ensure!(found == expected, "the attempts were {found:?}");
            anyhow::Ok(())
        };
        eventually("all attempts", || std::future::ready(check())).await?;
        wait_until_idle(&cluster).await?;
        edge.closing().cancel();
        working.await??;
        check()
    })
    .await
}

async fn handle(Attempt { job, number, .. }: Attempt) -> Result<Next, ClientError> {
    match (job.key.as_str(), number) {
        ("failing", 1 | 2) => Err(tonic::Status::unavailable("not yet").into()),
        ("hanging", 1) => pending().await,
        ("slow", _) => {
            // This outlasts the first lease and its first extension.
            tokio::time::sleep(LEASE * 3 / 2).await;
            Ok(Next::Job(Job { key: "successor".into(), ..job }))
        }
        _ => Ok(Next::Done),
    }
}

async fn send_jobs(edge: &Edge) -> Result<()> {
    let room = edge.cluster_room("test");
    eventually("the system room", || async { anyhow::Ok(room.prepare().await?) }).await?;
    let mut transaction = Transaction::default();
    for (kind, key) in [(PATIENT, "slow"), (PATIENT, "failing"), (HASTY, "hanging")] {
        transaction.send_job(Job::new(kind.name, "", key, &()));
    }
    transaction.commit(&room).await?;
    Ok(())
}

/// Starts a gateway without a port, which serves until `tasks` is dropped.
pub fn start_gateway(table: &TableClient, tasks: &mut JoinSet<()>) -> Edge {
    let key = EdgeKey::new([1; 32]);
    let options = GatewayOptions { edge_key: Some(key.clone()), ..GatewayOptions::default() };
    let clock = Arc::new(SystemClock(Instant::now()));
    let gateway = Gateway::new(options, table.meta_client(), table.table(), table.leaders(), clock.clone());
    let environment = Environment {
        network: gateway.in_process_network(),
        api: gateway.api(),
        key,
        signer: Arc::new(|_: &str, _: &str, _: &serde_json::Value| None),
        revocations: watch::channel(()).1,
        closing: Default::default(),
        finishing: Default::default(),
        memory: gateway.memory(),
        tls: false,
        meter: Arc::new(conclave_edge::Unmetered),
        clock,
        outgoing: Arc::new(Outgoing::new(Default::default())),
    };
    tasks.spawn(gateway.serve(Incoming::Other(stream::pending().boxed()), Default::default()));
    Edge::new("test", environment, Limits::default())
}

struct SystemClock(Instant);

impl Clock for SystemClock {
    fn wall(&self) -> Timestamp {
        Timestamp(std::time::UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as u64)
    }

    fn monotonic(&self) -> Duration {
        self.0.elapsed()
    }
}
