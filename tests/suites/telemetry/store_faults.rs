//! Triggers the alerts about a host's store and replicas by real faults. Each test starts with one shard.

use std::fs;
use std::path::Path;
use std::time::Duration;

use anyhow::{Result, ensure};
use bytes::Bytes;
use conclave_client::Client;
use conclave_proto::v1::{NewItem, SendItemsRequest};
use conclave_tests::claims::within;
use conclave_tests::cluster::Cluster;
use conclave_types::ShardId;
use conclave_workload::dice::Dice;
use conclave_workload::patience::{POLL, eventually};
use futures::future::try_join_all;
use rustix::fs::{CWD, Mode, mkfifoat};
use rustix::io::Errno;
use tokio::task::JoinSet;
use tokio::time::interval;

use crate::telemetry::monitored::{MonitoredCluster, write_continuously};
use crate::telemetry::{QUEUE, prometheus, receive};

/// Size of a large item, a little below the maximum item size.
const LARGE_ITEM_BYTES: usize = 250 << 10;
/// Number of clients that send large items at the same time.
const SENDERS: usize = 16;

/// Lets Prometheus scrape the cluster's hosts, and runs `test` with a client whose room exists.
async fn monitor(cluster: Cluster, test: impl AsyncFnOnce(&mut MonitoredCluster, Client) -> Result<()>) -> Result<()> {
    let targets = cluster.host_addresses().to_vec();
    let mut monitored = MonitoredCluster::start(cluster, &targets)?;
    let tested = within(async {
        let client = monitored.cluster.client_with_room("worker", "lab").await?;
        test(&mut monitored, client).await
    })
    .await;
    tested.map_err(|error| error.context(monitored.cluster.last_lines(30)))
}

async fn send(client: &Client, body: Bytes) -> Result<()> {
    let items = vec![NewItem { body, ..Default::default() }];
    client.send_items(SendItemsRequest { parent: QUEUE.to_owned(), items, ..Default::default() }).await?;
    Ok(())
}

fn large_incompressible_body() -> Bytes {
    let mut dice = Dice::new(1);
    (0..LARGE_ITEM_BYTES).map(|_| dice.roll(256) as u8).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn repeated_crashes_of_a_leader_and_slow_syncs_trigger_their_alerts() -> Result<()> {
    if !prometheus::is_installed("repeated_crashes_of_a_leader_and_slow_syncs_trigger_their_alerts") {
        return Ok(());
    }
    monitor(Cluster::start(1, 1).await?, async |monitored, client| {
        // Make each log sync take 300 ms longer while this file exists. The setting takes effect at the host's next
        // start.
        let switch = monitored.cluster.folder().join("slow");
        let point = format!("log-synced:300:{}", switch.display());
        monitored.cluster.set_host_environment(0, "CONCLAVE_SLOW_POINT", Some(&point));

        monitored.wait_for_data("conclave_replica_leading == 1").await?;
        while monitored.prometheus.series("changes(conclave_replica_term[10m]) > 4").await?.is_empty() {
            monitored.cluster.kill_host(0)?;
            monitored.cluster.start_host(0)?;
            monitored.wait_for_new_sample("conclave_replica_term").await?;
            monitored.wait_for_data("conclave_replica_leading == 1").await?;
        }
        monitored.wait_until_firing("ConclaveElectionsFrequent").await?;

        fs::write(&switch, "")?;
        let mut load = JoinSet::new();
        load.spawn(write_continuously(client));
        monitored.wait_until_firing("ConclaveDiskSlow").await
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sync_that_does_not_end_triggers_its_alert() -> Result<()> {
    if !prometheus::is_installed("sync_that_does_not_end_triggers_its_alert") {
        return Ok(());
    }
    monitor(Cluster::start(1, 1).await?, async |monitored, client| {
        let switch = monitored.cluster.folder().join("hung");
        let point = format!("log-synced:600000:{}", switch.display());
        monitored.cluster.set_host_environment(0, "CONCLAVE_SLOW_POINT", Some(&point));
        monitored.cluster.kill_host(0)?;
        monitored.cluster.start_host(0)?;
        monitored.wait_for_new_sample("conclave_replica_term").await?;
        monitored.wait_for_data("conclave_replica_leading == 1").await?;

        fs::write(&switch, "")?;
        let mut load = JoinSet::new();
        load.spawn(write_continuously(client));
        monitored.wait_until_firing("ConclaveDiskHung").await
    })
    .await
}

/// Makes every flush of a running store hang, like a disk that no longer answers when a file is created. Creates named
/// pipes with the names of RocksDB's next SST files. RocksDB then blocks when it opens such a file, because opening a
/// pipe for writing waits for a reader.
fn make_flushes_hang(store: &Path) -> Result<()> {
    for number in 1..=200 {
        match mkfifoat(CWD, store.join(format!("{number:06}.sst")), Mode::RUSR | Mode::WUSR) {
            Ok(()) | Err(Errno::EXIST) => {}
            Err(error) => return Err(error.into()),
        }
    }
    Ok(())
}

/// Sends one item after the other, and goes on when the host refuses an item.
async fn send_continuously(client: Client, body: Bytes) {
    let mut ticks = interval(POLL);
    loop {
        ticks.tick().await;
        let _ = send(&client, body.clone()).await;
    }
}

/// The host slows writes when 192 MiB of memtable data wait for a flush. It refuses large items when about 320 MiB
/// wait. Each item counts twice towards these limits, because both the Raft log and the queue store it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stuck_store_flushes_fire_the_alerts_for_slowed_and_refused_writes() -> Result<()> {
    if !prometheus::is_installed("stuck_store_flushes_fire_the_alerts_for_slowed_and_refused_writes") {
        return Ok(());
    }
    monitor(Cluster::start(1, 1).await?, async |monitored, client| {
        let body = large_incompressible_body();
        send(&client, body.clone()).await?;
        make_flushes_hang(&monitored.cluster.data_folder(0).join("store"))?;
        let mut load = JoinSet::new();
        for _ in 0..SENDERS {
            load.spawn(send_continuously(client.clone(), body.clone()));
        }
        monitored.wait_until_firing("ConclaveWritesSlowed").await?;
        monitored.wait_until_firing("ConclaveWritesRefused").await
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn slow_copy_of_a_shard_triggers_the_alert_for_stuck_moves() -> Result<()> {
    if !prometheus::is_installed("slow_copy_of_a_shard_triggers_the_alert_for_stuck_moves") {
        return Ok(());
    }
    // The test limits the Raft log to a few entries, so a new replica must start from a snapshot. With this many items,
    // copying the snapshot at 1 MiB per second takes a minute.
    const ITEMS: usize = 256;
    let slow_copies = [("CONCLAVE_HOST_KEEP_LOG_ENTRIES", "10"), ("CONCLAVE_CLUSTER_COPY_MIB_PER_SECOND", "1")];
    monitor(Cluster::start_with(1, 1, &slow_copies).await?, async |monitored, client| {
        let body = large_incompressible_body();
        for _ in 0..ITEMS / SENDERS {
            try_join_all((0..SENDERS).map(|_| send(&client, body.clone()))).await?;
        }
        monitored.cluster.wait_for_latest_feature_level().await?;
        // Add two hosts. With three hosts, the cluster raises the number of replicas per shard to 3, and begins to copy
        // the shard to the new hosts.
        for _ in 0..2 {
            monitored.cluster.add_host(&[]).await?;
        }
        monitored.wait_until_firing("ConclaveMovesStuck").await?;
        // The test runs the alert rule without its usual delay, so the alert also fires briefly for a move that is not
        // stuck. To rule that out, wait until Prometheus has found the alert firing in five evaluations of the rule.
        monitored.wait_for_data(r#"count_over_time(ALERTS{alertname="ConclaveMovesStuck"}[1m]) >= 5"#).await?;
        eventually("the step that the runbook names", || async {
            let moves = monitored.cluster.moves().await?;
            ensure!(moves.iter().any(|record| record["group"] == 0 && record["step"] == "copying"), "{moves:?}");
            Ok(())
        })
        .await
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn drain_onto_a_full_disk_triggers_the_alert_and_status_names_the_host() -> Result<()> {
    if !prometheus::is_installed("drain_onto_a_full_disk_triggers_the_alert_and_status_names_the_host") {
        return Ok(());
    }
    monitor(Cluster::start(3, 1).await?, async |monitored, _| {
        let cluster = &mut monitored.cluster;
        let full = cluster.add_host(&["--disk-reserve-mib", "1000000000"]).await?;
        cluster.run_as_operator(&["node", "drain", "--no-wait", cluster.host_address(0)]).await?;
        let record = cluster.fetch_host_status_record(full).await?;
        let is_named = record["disk_problem"].as_str().is_some_and(|problem| problem.starts_with("the disk is full"));
        ensure!(is_named && record["replicas"] == 0, "{record}");
        monitored.wait_until_firing("ConclaveReplicaDoesNotFit").await
    })
    .await
}

/// Corrupts the packs (records that track a batch of queue items) in the write-ahead log of a killed host, and returns
/// the number of corrupted packs. The log's checksums still match, as if a bug or bad memory had changed the packs
/// before the write. The test wants the host to stop only one replica, and a wrong checksum would make the host replace
/// its whole store.
fn corrupt_queue_records_in_wal(store: &Path) -> Result<usize> {
    /// The polynomial of CRC-32C, as a bit pattern. XOR-ing it into a record at any offset leaves the record's checksum
    /// unchanged.
    const FLIPPED_BITS: [u8; 5] = [0xf1, 0x76, 0xec, 0x05, 0x01];
    let [high, low] = ShardId(0).key_prefix();
    // A put in a RocksDB batch consists of the byte 5, column family, key length, key, value length and value. The key
    // of a pack (the record for a batch of queue items) starts with the Raft group, key class 2, hash slot (2 bytes),
    // room number (8 bytes) and record type 0x3e.
    let is_put_of_pack = |put: &[u8]| put[0] == 5 && put[3..6] == [high, low, 2] && put[16] == 0x3e;
    let mut corrupted = 0;
    for file in (0..3).map(|number| store.join(format!("WAL-{number}"))).filter(|file| file.exists()) {
        let mut log = fs::read(&file)?;
        let puts = log.windows(17).enumerate().filter(|(_, put)| is_put_of_pack(put));
        let values: Vec<usize> = puts.map(|(start, put)| start + 3 + usize::from(put[2]) + 1).collect();
        for value in values {
            log.iter_mut().skip(value).zip(FLIPPED_BITS).for_each(|(byte, bits)| *byte ^= bits);
            corrupted += 1;
        }
        fs::write(&file, log)?;
    }
    Ok(corrupted)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn corrupt_record_triggers_the_alert_for_a_stopped_replica() -> Result<()> {
    if !prometheus::is_installed("corrupt_record_triggers_the_alert_for_a_stopped_replica") {
        return Ok(());
    }
    monitor(Cluster::start(1, 1).await?, async |monitored, client| {
        // The record that stores the first item (its pack) must be on disk before the host is killed. Send a second
        // item, because syncing its log entry also syncs that record.
        send(&client, "first".into()).await?;
        send(&client, "second".into()).await?;
        monitored.cluster.kill_host(0)?;
        ensure!(
            corrupt_queue_records_in_wal(&monitored.cluster.data_folder(0).join("store"))? > 0,
            "the log holds no pack"
        );
        monitored.cluster.start_host(0)?;

        // Keep trying to receive an item, which makes the replica read the corrupted record. The calls fail while the
        // host starts, and again after the corruption has stopped the replica.
        let mut receiver = JoinSet::new();
        receiver.spawn(async move {
            let mut ticks = interval(Duration::from_millis(200));
            while client.receive_items(receive(1)).await.is_err() {
                ticks.tick().await;
            }
        });
        monitored.wait_until_firing("ConclaveReplicaStopped").await?;
        let record = monitored.cluster.fetch_host_status_record(0).await?;
        ensure!(record["state"].as_str().is_some_and(|state| state.starts_with("shard 0: ")), "{record}");
        Ok(())
    })
    .await
}
