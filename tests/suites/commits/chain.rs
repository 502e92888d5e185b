//! Passes items through a chain of three worker stages while workers, hosts and gateways are killed.
//!
//! Each item has one counter per stage in the room's key-value state. A worker uses a single commit to add 1 to that
//! counter, acknowledge the item and send it to the next stage. A lost commit therefore leaves a counter missing, and a
//! repeated commit leaves a counter above 1.
//!
//! The test sends the items in portions. Each time the last stage starts on a new portion, the test kills processes.
//! The kills are thus spread over the work in the same way on fast and slow machines.

mod results;
mod worker;

use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use conclave_client::Client;
use conclave_proto::v1::{
    CreateQueueRequest, GetQueueRequest, NewItem, QueueSettings, SendItemsRequest, StateLimits,
    UpdateStateLimitsRequest,
};
use conclave_tests::cluster::Cluster;
use conclave_tests::evidence::{Evidence, size};
use conclave_types::limits::{DEFAULT_MAX_ENTRIES, MAX_BATCH_ITEMS};
use conclave_workload::patience::eventually;

use crate::commits::{ROOM, ROOM_ID, WITHIN, with_room};
use worker::{Assignment, Workers};

/// Name of the test below. The test starts each worker process by running its own executable again, with this name as
/// the test filter.
const TEST: &str = "commits::chain::each_result_exists_once_although_workers_hosts_and_gateways_are_killed";
/// Name of the environment variable that sets how many items the test sends through the chain of queues.
const ITEMS: &str = "CONCLAVE_CHAIN_ITEMS";
const DEFAULT_ITEMS: u64 = 2_000;
/// Minimum number of items. With fewer items, the workers could be idle when the test kills a process.
const FEWEST_ITEMS: u64 = 1_000;
const STAGES: usize = 3;
/// Minimum number of portions in which the test sends the items. The test kills processes once per portion, so this
/// gives three kills each of workers, hosts and gateways. A long run has more portions.
const FEWEST_PORTIONS: u64 = 9;
const LARGEST_PORTION: u64 = 3_000;
/// Extra time per item that is added to the test's base time limit, `WITHIN`.
const TIME_PER_ITEM: Duration = Duration::from_millis(4);
/// The last stage of workers counts as stuck if it finishes no item for this long.
const STUCK_AFTER: Duration = Duration::from_secs(60);
const POLL: Duration = Duration::from_millis(10);
/// Number of deliveries after which an item is dead-lettered. It is above the default of 10, because the short leases
/// also expire when the machine is slow.
const MAX_ATTEMPTS: u32 = 100;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_result_exists_once_although_workers_hosts_and_gateways_are_killed() {
    if let Some(assignment) = Assignment::from_environment() {
        return worker::run(assignment).await.expect("the worker gets only expected errors");
    }
    let items = size(ITEMS, DEFAULT_ITEMS);
    assert!(items >= FEWEST_ITEMS, "the chain needs at least {FEWEST_ITEMS} items");
    let limit = WITHIN + TIME_PER_ITEM * items as u32;
    with_room(limit, async |site, client| run(site.cluster_mut(), client, items).await).await;
}

#[derive(Debug, Clone, Copy)]
enum Kill {
    Workers,
    Leader,
    Gateway,
}

impl Kill {
    const ALL: [Kill; 3] = [Kill::Workers, Kill::Leader, Kill::Gateway];

    fn description(self) -> &'static str {
        match self {
            Kill::Workers => "one worker of each stage was killed",
            Kill::Leader => "the host that led the room was killed",
            Kill::Gateway => "the gateway was killed",
        }
    }
}

async fn run(cluster: &mut Cluster, client: &Client, items: u64) -> Result<()> {
    prepare_room(client, items).await?;
    let portions = items.div_ceil(LARGEST_PORTION).max(FEWEST_PORTIONS);
    let mut workers = Workers::start(cluster, items / portions).await?;
    let mut evidence = Evidence::default();
    evidence.fact("items", items);
    Kill::ALL.iter().for_each(|kill| evidence.require(kill.description(), 1));
    let begun = Instant::now();
    for (portion, kill) in (0..portions).zip(Kill::ALL.into_iter().cycle()) {
        let (first, end) = (items * portion / portions, items * (portion + 1) / portions);
        // Find the leader before sending this portion of the items. If the lookup came after the send, the workers
        // could finish a small portion in the meantime. The kill below would then interrupt no work.
        let leader = cluster.leader_of(ROOM_ID).await?;
        send_items(client, first..end).await?;
        let finished = wait_for_last_stage_acks(client, &mut workers, first + 1).await?;
        match kill {
            Kill::Workers => workers.restart_one_worker_per_stage()?,
            Kill::Leader => cluster.kill_host(leader).and_then(|()| cluster.start_host(leader))?,
            Kill::Gateway => cluster.restart_gateway()?,
        }
        // Count the kill in the test report only if some items were still unfinished.
        if finished < end {
            evidence.saw(kill.description());
        }
        eprintln!("{:>4} s: {finished} of {items} items finished; {}", begun.elapsed().as_secs(), kill.description());
        evidence.save()?;
    }
    wait_for_last_stage_acks(client, &mut workers, items).await?;
    evidence.fact("time until the last item was finished", format!("{} s", begun.elapsed().as_secs()));
    evidence.fact("commits refused because a delivery had ended", workers.count_refused_commits());
    evidence.fact("deliveries that were repeated", results::check_queues_and_count_redeliveries(client, items).await?);
    evidence.fact("results, each with the value 1", results::check_each_result_written_once(client, items).await?);
    evidence.save()?;
    eprintln!("{}", evidence.report());
    evidence.check()
}

/// Creates the input queue of each processing stage. Also raises the room's limit on state entries, so that the results
/// of all stages fit.
async fn prepare_room(client: &Client, items: u64) -> Result<()> {
    let limits = Some(StateLimits { max_entries: DEFAULT_MAX_ENTRIES + items * STAGES as u64, ..Default::default() });
    client
        .update_state_limits(UpdateStateLimitsRequest { parent: ROOM.to_owned(), limits, ..Default::default() })
        .await?;
    for stage in 1..=STAGES {
        let settings = Some(QueueSettings { max_attempts: Some(MAX_ATTEMPTS), ..Default::default() });
        client
            .create_queue(CreateQueueRequest { name: input_queue_of_stage(stage), settings, ..Default::default() })
            .await?;
    }
    Ok(())
}

/// Sends the items with the given numbers to the queue of the first worker stage. Each send has a request id, so
/// retrying it after a killed host or gateway adds no duplicates.
async fn send_items(client: &Client, numbers: std::ops::Range<u64>) -> Result<()> {
    // The leading zeros make the keys of the results sort by item number.
    let item = |number: &u64| NewItem { body: format!("{number:08}").into(), ..Default::default() };
    for batch in numbers.collect::<Vec<_>>().chunks(MAX_BATCH_ITEMS) {
        let (items, request_id) = (batch.iter().map(item).collect(), format!("items-from-{}", batch[0]));
        let request = SendItemsRequest { parent: input_queue_of_stage(1), items, request_id, ..Default::default() };
        eventually("a send to the first stage", || async { Ok(client.send_items(request.clone()).await?) }).await?;
    }
    Ok(())
}

/// Waits until the last stage has acknowledged at least `wanted` items, and returns their number.
async fn wait_for_last_stage_acks(client: &Client, workers: &mut Workers, wanted: u64) -> Result<u64> {
    let request = GetQueueRequest { name: input_queue_of_stage(STAGES), ..Default::default() };
    let (mut finished, mut last_progress) = (0, Instant::now());
    loop {
        let read = eventually("the last queue", || async { Ok(client.get_queue(request.clone()).await?) }).await?;
        let acked = read.queue.and_then(|queue| queue.totals).context("a queue without totals")?.acked;
        workers.require_all_running()?;
        ensure!(acked >= finished, "the number of acknowledged items fell from {finished} to {acked}");
        if acked >= wanted {
            return Ok(acked);
        } else if acked > finished {
            (finished, last_progress) = (acked, Instant::now());
        } else if last_progress.elapsed() > STUCK_AFTER {
            let queues = results::list_queues(client).await?;
            bail!("the chain is stuck at {acked} of {wanted} items: {queues:?}\n{}", workers.last_log_lines());
        }
        tokio::time::sleep(POLL).await;
    }
}

/// Returns the name of the queue from which a stage receives. Stages count from 1.
fn input_queue_of_stage(stage: usize) -> String {
    format!("{ROOM}/queues/stage-{stage}")
}

fn result_key(stage: usize, item: &str) -> String {
    format!("results/{stage}/{item}")
}
