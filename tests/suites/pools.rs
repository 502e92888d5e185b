//! Serves a limited pool through three gateways, while each host and a gateway are killed in turn. The workers always
//! get as many jobs as the limits allow, and never more.
//!
//! A job counts from its arrival until the test begins to acknowledge it, and no lease expires. So the checks hold at
//! any speed of the machine.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use anyhow::{Context, Result, ensure};
use conclave_client::Client;
use conclave_proto::time::duration_of_ms;
use conclave_proto::v1::*;
use conclave_tests::cluster::Cluster;
use conclave_tests::fixture::with_cluster;
use conclave_workload::patience::{POLL, READY_WITHIN, eventually};
use serde_json::{Value, json};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

const CONCURRENCY: usize = 5;
const PER_GROUP: usize = 2;
const GROUPS: [&str; 4] = ["a", "b", "c", "d"];
const ROOMS_OF_GROUP: usize = 4;
const ITEMS_OF_ROOM: usize = 3;
/// Number of jobs that end while a host is down, and again before the next fault.
const JOBS_OF_PHASE: usize = 6;

/// A room and an item's number.
type Job = (String, u64);

struct Jobs {
    arrivals: mpsc::Receiver<Job>,
    seen: BTreeSet<Job>,
    running: VecDeque<Job>,
    /// Number of each group's jobs that have not ended.
    left: BTreeMap<&'static str, usize>,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn limits_hold_across_three_gateways_while_nodes_are_killed() {
    with_cluster(|cluster| async move {
        let cluster = &mut *cluster.lock().await;
        let client = cluster.client_with_room("ada", "first").await?;
        cluster.wait_for_latest_feature_level().await?;
        let token = cluster.token("worker").await?;
        configure(cluster, &token).await?;
        fill(&client).await?;
        let gateways = [cluster.start_extra_gateway()?, cluster.start_extra_gateway()?];
        let (mut workers, (sender, arrivals)) = (JoinSet::new(), mpsc::channel(CONCURRENCY));
        for address in gateways.iter().map(|gateway| gateway.address.clone()).chain([cluster.address()]) {
            workers.spawn(work(address, token.clone(), sender.clone()));
        }
        let left = GROUPS.map(|group| (group, ROOMS_OF_GROUP * ITEMS_OF_ROOM)).into();
        let mut jobs = Jobs { arrivals, seen: BTreeSet::new(), running: VecDeque::new(), left };
        // One of the hosts keeps the pool's permits.
        for host in 0..cluster.hosts() {
            jobs.finish(&client, JOBS_OF_PHASE).await?;
            cluster.kill_host(host)?;
            jobs.finish(&client, JOBS_OF_PHASE).await.with_context(|| format!("without host {host}"))?;
            cluster.start_host(host)?;
        }
        cluster.restart_gateway()?;
        jobs.finish(&client, jobs.left.values().sum()).await.context("after the gateway's death")?;
        ensure!(cluster.panics().is_empty(), "{:?}", cluster.panics());
        Ok(())
    })
    .await;
}

/// Sets the limits with the command line.
async fn configure(cluster: &Cluster, token: &str) -> Result<()> {
    let address = cluster.address();
    let pools = |line: &str| -> Result<Value> {
        let flags = ["pools", "--address", &address, "--token", token, "--output", "json"];
        Ok(serde_json::from_str(&cluster.run(&flags.into_iter().chain(line.split(' ')).collect::<Vec<_>>())?)?)
    };
    eventually("the gateway's feature level", || async { pools("configure old --backoff 2s") }).await?;
    pools(&format!("configure q --concurrency {CONCURRENCY} --per-second 1"))?;
    let settings = pools(&format!("configure q --per-group {PER_GROUP} --remove per_second"))?;
    let limits = json!([settings["concurrency"], settings["per_group"], settings["per_second"]]);
    ensure!(limits == json!([CONCURRENCY, PER_GROUP, null]), "{settings}");
    ensure!(pools("settings old")?["backoff_ms"] == 2_000);
    pools("reset old")?;
    ensure!(pools("list")? == json!([settings]));
    let refusal = pools("configure q --concurrency 0").err().context("a limit of zero was accepted")?;
    ensure!(refusal.to_string().contains("FIELD_INVALID"), "{refusal}");
    Ok(())
}

/// The rooms have names like those of the ids `a/0`, `a/1` and so on.
async fn fill(client: &Client) -> Result<()> {
    for group in GROUPS {
        for number in 0..ROOMS_OF_GROUP {
            let name = format!("rooms/{group}0z0{:024x}{number:024x}", 0);
            let (parent, items) = (format!("{name}/queues/q"), vec![NewItem::default(); ITEMS_OF_ROOM]);
            let create =
                CreateRoomRequest { name: name.clone(), request_id: format!("{group}{number}"), ..Default::default() };
            eventually("a room", || async { Ok(client.call(create.clone()).await?) }).await?;
            let send =
                SendItemsRequest { parent, items, request_id: format!("to-{group}{number}"), ..Default::default() };
            eventually("a send", || async { Ok(client.call(send.clone()).await?) }).await?;
        }
    }
    Ok(())
}

/// Passes on all deliveries of one gateway, and calls again whenever the stream ends.
async fn work(address: String, token: String, arrivals: mpsc::Sender<Job>) {
    let (name, consumer, lease) = ("pools/q".into(), address.replace("http://", ""), Some(duration_of_ms(3_600_000)));
    let request = ConsumePoolRequest { name, consumer, lease, window: 4, ..Default::default() };
    loop {
        let ended: Result<()> = async {
            let mut stream = Client::connect(&address, &token).await?.stream(request.clone()).await?;
            while let Some(response) = stream.message().await? {
                for PoolDelivery { room, delivery, .. } in response.deliveries {
                    arrivals.send((room, delivery.and_then(|delivery| delivery.id).context("no id")?.item)).await?;
                }
            }
            Ok(())
        }
        .await;
        eprintln!("the stream from {address} has ended: {:?}", ended.map_err(|error| error.to_string()));
        sleep(POLL).await;
    }
}

impl Jobs {
    /// Ends the oldest jobs, each once the pool is full.
    async fn finish(&mut self, client: &Client, count: usize) -> Result<()> {
        for _ in 0..count {
            let allowed = CONCURRENCY.min(self.left.values().map(|left| PER_GROUP.min(*left)).sum());
            while self.running.len() < allowed || !self.arrivals.is_empty() {
                let job = timeout(READY_WITHIN, self.arrivals.recv()).await.ok().flatten();
                self.start(job.with_context(|| format!("{allowed} jobs could run, not only {:?}", self.running))?)?;
            }
            let (room, item) = self.running.pop_front().context("no job runs")?;
            *self.left.get_mut(&room[..1]).context("an unknown group")? -= 1;
            let (parent, deliveries) = (format!("rooms/{room}/queues/q"), vec![DeliveryId { item, attempt: 1 }]);
            let ack = AckDeliveriesRequest { parent, deliveries, ..Default::default() };
            eventually("an acknowledgement", || async { Ok(client.call(ack.clone()).await?) }).await?;
        }
        Ok(())
    }

    /// Ignores a delivery that is sent again.
    fn start(&mut self, job: Job) -> Result<()> {
        if self.seen.insert(job.clone()) {
            let of_group = self.running.iter().filter(|(room, _)| room[..1] == job.0[..1]).count();
            ensure!(self.running.len() < CONCURRENCY && of_group < PER_GROUP, "{job:?} beside {:?}", self.running);
            self.running.push_back(job);
        }
        Ok(())
    }
}
