//! Tests of schedules and webhooks, with real processes.

mod failures;
mod incoming;
mod outage;
mod outgoing;
mod schedules;

use std::process::Stdio;

use anyhow::{Context, Result, ensure};
use conclave_client::Client;
use conclave_proto::v1::{Delivery, ListSchedulesRequest, PutFileRequest, ReceiveItemsRequest};
use conclave_tests::claims::{says, within};
use conclave_tests::cluster::{Cluster, binary};
use conclave_tests::receiver::Receiver;
use conclave_tests::worker::Worker;
use conclave_workload::patience::eventually;
use serde_json::Value;
use tokio::process::Command;

/// Only the receiver's address is allowed, and a request that hangs outlasts a test.
const SETTINGS: [(&str, &str); 3] = [
    ("CONCLAVE_GATEWAY_OUTGOING_ALLOW", "127.0.0.1"),
    ("CONCLAVE_WORKER_WEBHOOK_RETRIES", "10ms,20ms"),
    ("CONCLAVE_WORKER_WEBHOOK_TIMEOUT", "2m"),
];

struct Stage {
    cluster: Cluster,
    client: Client,
    token: String,
    receiver: Receiver,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn schedules_and_webhooks_work_through_their_commands() -> Result<()> {
    within(async {
        let stage = Box::pin(Stage::start(1)).await?;
        Box::pin(outage::miss_runs(&stage)).await?;
        let _worker = Worker::start_and_wait(&stage.cluster, &SETTINGS).await?;
        Box::pin(outage::check(&stage)).await?;
        let schedules = Box::pin(schedules::check(&stage));
        tokio::try_join!(schedules, Box::pin(outgoing::check(&stage)), Box::pin(incoming::check(&stage)))?;
        ensure!(stage.cluster.panics().is_empty(), "{:?}", stage.cluster.panics());
        Ok(())
    })
    .await
}

impl Stage {
    /// Starts a cluster without workers that has the room `lab`.
    async fn start(hosts: usize) -> Result<Stage> {
        let cluster = Cluster::start_with(hosts, 2, &SETTINGS[..1]).await?;
        let client = cluster.client_with_room("ada", "lab").await?.with_request_ids();
        let listing = ListSchedulesRequest { parent: "rooms/-".into(), ..Default::default() };
        eventually("the feature level", || async { Ok(client.call(listing.clone()).await?) }).await?;
        Ok(Stage { token: cluster.token("ada").await?, cluster, client, receiver: Receiver::start().await? })
    }

    /// Runs a command, and returns its JSON. In `line`, `~` is a space within an argument, and `URL` is the receiver.
    async fn run(&self, line: &str) -> Result<Value> {
        let mut command = Command::new(binary()?);
        command.args(line.split(' ').map(|word| word.replace('~', " ").replace("URL/", &self.url(""))));
        command.args(["--output", "json", "--address", &self.cluster.address(), "--token", &self.token]);
        let output = command.stdin(Stdio::null()).kill_on_drop(true).output().await?;
        ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        Ok(serde_json::from_slice(&output.stdout).unwrap_or_default())
    }

    async fn refused(&self, line: &str, words: &str) -> Result<()> {
        says(&self.run(line).await.err().with_context(|| format!("`{line}` has succeeded"))?.to_string(), &[words])
    }

    /// Repeats a command until its JSON has `expected` at `pointer`, and returns that JSON.
    async fn wait_for(&self, line: &str, pointer: &str, expected: Value) -> Result<Value> {
        eventually(line, || async {
            let found = self.run(line).await?;
            ensure!(found.pointer(pointer) == Some(&expected), "{pointer} is not {expected} in {found}");
            Ok(found)
        })
        .await
    }

    fn url(&self, path: &str) -> String {
        format!("{}/{path}", self.receiver.origin)
    }

    /// Takes all items that wait in a queue.
    async fn take(&self, room: &str, queue: &str) -> Result<Vec<Delivery>> {
        let parent = format!("rooms/{room}/queues/{queue}");
        let request = ReceiveItemsRequest { parent, max_items: 128, take: true, ..Default::default() };
        let mut items = Vec::new();
        loop {
            let more = self.client.call(request.clone()).await?.deliveries;
            if more.is_empty() {
                return Ok(items);
            }
            items.extend(more);
        }
    }

    async fn write_file(&self, path: &str) -> Result<()> {
        let name = format!("rooms/lab/files/{path}");
        self.client.call(PutFileRequest { name, data: "x".into(), ..Default::default() }).await?;
        Ok(())
    }
}

fn text(value: &Value) -> Result<&str> {
    value.as_str().with_context(|| format!("{value} is not a text"))
}
