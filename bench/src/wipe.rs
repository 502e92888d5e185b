//! Measures how long a cluster needs to regain full redundancy after one host has lost its whole data folder.
//!
//! The host is killed under light load, and starts again with the same command line and an empty folder. No operator
//! command is run. The measured time is compared with the time needed to copy the data at the configured rate.
#![expect(clippy::print_stdout, reason = "the benchmark prints its progress")]

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use conclave_client::Client;
use conclave_proto::internal::v1::ShardStatus;
use conclave_proto::v1::{CreateRoomRequest, NewItem, SendItemsRequest};
use conclave_tests::cluster::Cluster;
use conclave_tests::status::{fetch_host_status, whole};
use conclave_workload::patience::eventually;
use futures::{StreamExt, TryStreamExt, stream};
use tokio::time::{Instant, sleep};

use crate::bench::{HOSTS, SHARDS};
use crate::flags::parse_numbers;
use crate::host_status::HostStatusClient;
use crate::load::incompressible_bytes;
use crate::report::{Row, Target};
use crate::writers::{GATEWAY_METRICS, Writers};

const MIB: f64 = (1 << 20) as f64;
/// Size limit of one item. A room with more data gets several items.
const ITEM_BYTES: u64 = 128 << 10;
/// Number of rooms that are filled at the same time.
const FILLING: usize = 64;
/// The light write load that runs during the measurement: `WRITERS` shards each get one send every `WRITE_EVERY`.
const WRITERS: u16 = 16;
const WRITE_EVERY: Duration = Duration::from_millis(100);
/// Time for which the load runs before the host is killed, and again after the host has recovered.
const MARGIN: Duration = Duration::from_secs(3);
/// Interval between two status requests to the wiped host.
const STATUS_EVERY: Duration = Duration::from_millis(100);
/// Time limit for the wiped host to recover. The benchmark adds the time that one host needs to send all data.
const RECOVERED_WITHIN: Duration = Duration::from_secs(300);

struct Options {
    rooms: u32,
    /// Total size of the queue items in all rooms, in MiB. Each host stores all items.
    mib: u32,
    copy_mib_per_second: u32,
}

impl Options {
    fn parse(arguments: &[String]) -> Result<Options> {
        let mut options = Options { rooms: 10_000, mib: 200, copy_mib_per_second: 32 };
        let Options { rooms, mib, copy_mib_per_second } = &mut options;
        parse_numbers(
            arguments,
            &mut [("--rooms", rooms), ("--mib", mib), ("--copy-mib-per-second", copy_mib_per_second)],
        )?;
        ensure!(
            options.item_bytes_per_room() > 0,
            "a room would get less than 8 bytes; use fewer --rooms or more --mib"
        );
        Ok(options)
    }

    /// Returns the total size of one room's items. The size is rounded down to a multiple of 8, because
    /// `incompressible_bytes` requires such a size.
    fn item_bytes_per_room(&self) -> u64 {
        (u64::from(self.mib) << 20) / u64::from(self.rooms) / 8 * 8
    }

    fn stored_mib(&self) -> f64 {
        (self.item_bytes_per_room() * u64::from(self.rooms)) as f64 / MIB
    }

    /// Returns the time that one host needs to send all stored items at the configured rate limit for snapshots.
    fn seconds_to_copy_all_items(&self) -> f64 {
        self.stored_mib() / f64::from(self.copy_mib_per_second)
    }
}

pub async fn run(arguments: &[String]) -> Result<Vec<Row>> {
    let options = Options::parse(arguments)?;
    let rate = options.copy_mib_per_second.to_string();
    let environment = [GATEWAY_METRICS, ("CONCLAVE_CLUSTER_COPY_MIB_PER_SECOND", rate.as_str())];
    let mut cluster = Cluster::start_with(HOSTS, SHARDS, &environment).await?;
    let rows = Box::pin(measure(&mut cluster, &options)).await;
    rows.inspect_err(|_| eprintln!("{}", cluster.last_lines(20)))
}

async fn measure(cluster: &mut Cluster, options: &Options) -> Result<Vec<Row>> {
    cluster.wait_until_replica_moves_finish().await?;
    println!("fill {} rooms with {:.0} MiB", options.rooms, options.stored_mib());
    let client = cluster.client_with_room("bench", "first").await?;
    let filling = stream::iter(0..options.rooms).map(|room| fill(&client, room, options.item_bytes_per_room()));
    filling.buffer_unordered(FILLING).try_collect::<()>().await?;
    cluster.wait_until_replica_moves_finish().await?;

    let writers = Writers::start(cluster, WRITERS, Arc::new(|_| WRITE_EVERY)).await?;
    // Wipe the host that leads the shard of one writer's room, so that the longest measured call includes an election.
    let host = cluster.leader_of(&writers.rooms()[0]).await?;
    sleep(MARGIN).await;
    println!("kill host {host}, empty its folder and start it again");
    cluster.kill_host(host)?;
    cluster.wipe_host(host)?;
    let began = Instant::now();
    cluster.start_host(host)?;
    let limit = RECOVERED_WITHIN + Duration::from_secs_f64(options.seconds_to_copy_all_items());
    let first_voter = wait_for_full_redundancy(cluster, host, began, limit).await?;
    let seconds = began.elapsed().as_secs_f64();
    sleep(MARGIN).await;
    let outcome = writers.stop_and_check(cluster).await?;

    let counters = HostStatusClient::of(cluster.host_address(host))?.read().await?;
    let file_mib = counters.families.values().map(|family| family.table_bytes).sum::<u64>() as f64 / MIB;
    let config = format!("rooms={},shards={SHARDS},rate={}MiB/s", options.rooms, options.copy_mib_per_second);
    let needed = options.seconds_to_copy_all_items();
    let mut rows = vec![
        Row::new("time until full redundancy", &config, seconds, "s")
            .detail(format!("the first replica was a voter after {:.1} s", first_voter.as_secs_f64())),
        Row::new("size of the items", &config, options.stored_mib(), "MiB")
            .detail(format!("the rebuilt host has {file_mib:.0} MiB of SST and blob files")),
        Row::new("time that the copy rate needs", &config, needed, "s").detail("size of the items / rate"),
        Row::new("ratio of the two times", &config, seconds / needed, "ratio")
            .detail(format!("{} hosts send, each at up to that rate", HOSTS - 1))
            .target(Target::AtMost(1.0)),
    ];
    rows.extend(outcome.rows(&config));
    Ok(rows)
}

/// Creates a room and sends `bytes` of incompressible items to it. Retries calls that the cluster refuses because it is
/// overloaded. Each call has a request id, so a retry cannot take effect twice.
async fn fill(client: &Client, room: u32, bytes: u64) -> Result<()> {
    let name = format!("rooms/filled-{room}");
    let create = CreateRoomRequest { name: name.clone(), request_id: format!("room-{room}"), ..Default::default() };
    eventually("a room", || async { Ok(client.create_room(create.clone()).await?) }).await?;
    for item in 0..bytes.div_ceil(ITEM_BYTES) {
        let size = ITEM_BYTES.min(bytes - item * ITEM_BYTES);
        let body = incompressible_bytes(u64::from(room) << 32 | item, size as usize);
        let send = SendItemsRequest {
            parent: format!("{name}/queues/items"),
            items: vec![NewItem { body, ..Default::default() }],
            request_id: format!("item-{room}-{item}"),
            ..Default::default()
        };
        eventually("a stored item", || async { Ok(client.send_items(send.clone()).await?) }).await?;
    }
    Ok(())
}

/// Waits until all replicas of all Raft groups are voters that have caught up. Returns how long after `began` the first
/// shard replica on `host` became a voter. `host` is the host whose data was wiped.
async fn wait_for_full_redundancy(
    cluster: &mut Cluster,
    host: usize,
    began: Instant,
    limit: Duration,
) -> Result<Duration> {
    let is_voter = |replica: &&ShardStatus| replica.voters.contains(&replica.replica_id);
    let mut first_voter = None;
    let mut printed_seconds = 0;
    loop {
        sleep(STATUS_EVERY).await;
        if let Some(status) = cluster.poll_host_exit_status(host)? {
            bail!("the wiped host ended with {status}");
        }
        // The host does not answer while it starts.
        let status = fetch_host_status(cluster, host).await.unwrap_or_default();
        let voters = status.shards.iter().filter(is_voter).count();
        let elapsed = began.elapsed();
        if voters > 0 {
            first_voter.get_or_insert(elapsed);
        }
        if elapsed.as_secs() > printed_seconds {
            printed_seconds = elapsed.as_secs();
            println!("  {printed_seconds} s: {voters} of {SHARDS} replicas are voters");
        }
        // Run the full replication check only once all replicas are voters or the time is up. The check is costly,
        // because it queries all hosts several times.
        if voters == usize::from(SHARDS) || elapsed > limit {
            match whole(cluster).await {
                Ok(()) => return Ok(first_voter.unwrap_or(elapsed)),
                Err(error) if elapsed > limit => return Err(error).context(format!("no full redundancy in {limit:?}")),
                Err(_) => {}
            }
        }
    }
}
