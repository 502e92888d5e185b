//! Tests data folders: a lost store is rebuilt automatically, and a wrong folder is refused with instructions for the
//! operator.

use std::fs;
use std::ops::RangeInclusive;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use conclave_client::Client;
use conclave_proto::v1::{GetQueueRequest, NewItem, SendItemsRequest};
use conclave_tests::claims::{says, within};
use conclave_tests::cluster::{CLUSTER_TOKEN, Cluster, binary, free_address};
use conclave_tests::process::{Launch, Process};
use conclave_workload::patience::eventually;
use serde_json::{Value, json};

const JOBS: &str = "rooms/kept/queues/jobs";

async fn send(client: &Client, count: usize) -> Result<()> {
    for _ in 0..count {
        let items = vec![NewItem { body: "work".into(), ..Default::default() }];
        let request_id = uuid();
        let request = SendItemsRequest { parent: JOBS.into(), items, request_id, ..Default::default() };
        eventually("a write", || async { client.send_items(request.clone()).await.map_err(anyhow::Error::from) })
            .await?;
    }
    Ok(())
}

async fn size(client: &Client) -> Result<u64> {
    let request = GetQueueRequest { name: JOBS.into(), ..Default::default() };
    let response =
        eventually("a read", || async { client.get_queue(request.clone()).await.map_err(anyhow::Error::from) });
    Ok(response.await?.queue.context("a queue")?.size)
}

/// Returns a request id that is unique within this process. A globally unique id is not needed, because each test
/// starts a new cluster.
fn uuid() -> String {
    use std::sync::atomic::{AtomicU64, Ordering};
    static NEXT: AtomicU64 = AtomicU64::new(0);
    format!("write-{}", NEXT.fetch_add(1, Ordering::Relaxed))
}

/// Ranges of store numbers that the tests expect. A host's first store (its RocksDB database) has number 1. A
/// replacement store gets a higher number, derived from its creation time.
const FIRST: RangeInclusive<u64> = 1..=1;
const LATER: RangeInclusive<u64> = 2..=u64::MAX;

/// Waits until a host serves requests, is a voter in all Raft groups, and uses a store whose number is in the range
/// `stores`.
async fn rebuilt(cluster: &Cluster, host: usize, stores: RangeInclusive<u64>) -> Result<()> {
    wait_until_serving_at_address(cluster, cluster.host_address(host), stores).await
}

/// Waits until the host at `address` serves requests, votes in all Raft groups, and has a store number in `stores`.
/// Does the same as [`rebuilt`], for a host that is given by its address.
async fn wait_until_serving_at_address(cluster: &Cluster, address: &str, stores: RangeInclusive<u64>) -> Result<()> {
    eventually("the host serves", || async {
        let status = cluster.status()?;
        let own = status.iter().find(|status| status["host"] == json!(address)).context("not in the table")?;
        let is_its = own["store"].as_u64().is_some_and(|store| stores.contains(&store));
        ensure!(is_its && own["state"] == json!("serving"), "{own}");
        ensure!(own["metadata"] == json!("votes") || own["metadata"] == json!("leads"), "{own}");
        let shards = cluster.shards()?;
        let whole = |shard: &Value| shard["voters"] == json!(3) && shard["learners"] == json!(0);
        ensure!(shards.iter().all(whole) && own["replicas"] == json!(shards.len()), "{shards:?}");
        Ok(())
    })
    .await
}

fn copy(from: &Path, to: &Path) -> Result<()> {
    ensure!(Command::new("cp").arg("-r").args([from, to]).status()?.success(), "cp {}", from.display());
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lost_store_is_rebuilt_and_an_older_folder_copy_is_refused() -> Result<()> {
    within(async {
        let mut cluster = Cluster::start(3, 4).await?;
        let client = cluster.client_with_room("ada", "kept").await?;
        send(&client, 5).await?;
        cluster.stop_host(2).await?;
        let (data, copied) = (cluster.data_folder(2), cluster.data_folder(2).with_extension("copy"));
        copy(&data, &copied)?;
        fs::remove_dir_all(data.join("store"))?;
        send(&client, 5).await?;
        cluster.start_host(2)?;
        rebuilt(&cluster, 2, LATER).await?;
        send(&client, 5).await?;

        // Kill host 0. A write now reaches a quorum only if the rebuilt host works.
        cluster.kill_host(0)?;
        send(&client, 5).await?;
        ensure!(size(&client).await? == 20, "not everything acknowledged is there");
        cluster.start_host(0)?;
        rebuilt(&cluster, 0, FIRST).await?;

        cluster.stop_host(2).await?;
        fs::rename(&data, data.with_extension("newest"))?;
        fs::rename(&copied, &data)?;
        cluster.start_host(2)?;
        says(
            &cluster.refused(2).await?,
            &[
                "comes with its store 1, and the cluster knows its store",
                "an older copy",
                "bring the newest folder back",
            ],
        )?;
        ensure!(size(&client).await? == 20, "the refused host did harm");
        ensure!(cluster.panics().is_empty(), "{:?}", cluster.panics());
        Ok(())
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn folders_of_another_cluster_or_a_newer_format_are_refused() -> Result<()> {
    within(async {
        let mut cluster = Cluster::start(3, 4).await?;
        cluster.client_with_room("ada", "kept").await?;
        for host in 0..3 {
            let data = cluster.data_folder(host);
            wait_until_cluster_id_is_recorded(&data).await?;
            cluster.stop_host(host).await?;
            fs::rename(&data, data.with_extension("other"))?;
        }
        // Bootstrap a second cluster, with the same token and the same list of hosts.
        for host in 0..3 {
            cluster.start_host(host)?;
        }
        cluster.restart_gateway()?;
        let client = cluster.client_with_room("ada", "kept").await?;
        send(&client, 1).await?;

        let data = cluster.data_folder(1);
        wait_until_cluster_id_is_recorded(&data).await?;
        cluster.stop_host(1).await?;
        fs::rename(&data, data.with_extension("own"))?;
        fs::rename(data.with_extension("other"), &data)?;
        cluster.start_host(1)?;
        let found = identity(&data, "cluster")?;
        let expected = identity(&data.with_extension("own"), "cluster")?;
        let belongs = format!("belongs to cluster {found}, not to cluster {expected}");
        says(&cluster.refused(1).await?, &[&belongs, "give the folder of this cluster, or an empty one"])?;

        fs::remove_dir_all(&data)?;
        fs::rename(data.with_extension("own"), &data)?;
        let file = data.join("conclave-identity");
        let good = fs::read_to_string(&file)?;
        fs::write(&file, good.replace("format = 1", "format = 2"))?;
        cluster.start_host(1)?;
        let newer = ["has data format 2, this version reads 1", "start the version that wrote it"];
        says(&cluster.refused(1).await?, &newer)?;

        fs::write(&file, good)?;
        cluster.start_host(1)?;
        rebuilt(&cluster, 1, FIRST).await?;
        ensure!(size(&client).await? == 1, "what was acknowledged is gone");
        Ok(())
    })
    .await
}

/// If all hosts crash just after they have created the cluster, a majority of the data folders may lack the cluster id.
/// The test produces such folders by restoring the identity files that two hosts wrote before the cluster was created.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn founders_that_crashed_before_recording_the_cluster_id_keep_their_identity_on_restart() -> Result<()> {
    within(async {
        let mut cluster = Cluster::start(3, 4).await?;
        cluster.kill_hosts(&[0, 1, 2])?;
        let mut early_identities = Vec::new();
        for host in 0..3 {
            fs::create_dir_all(cluster.data_folder(host))?;
            cluster.wipe_host(host)?;
        }
        // Start only hosts 0 and 1. They cannot found the cluster until host 2 starts as well.
        for host in 0..2 {
            let data = cluster.data_folder(host);
            cluster.start_host(host)?;
            eventually("a store", || async { identity(&data, "store_begun") }).await?;
            let file = data.join("conclave-identity");
            early_identities.push((fs::read(&file)?, file));
        }
        cluster.start_host(2)?;
        cluster.restart_gateway()?;
        let client = cluster.client_with_room("ada", "kept").await?;
        send(&client, 5).await?;
        wait_until_cluster_id_is_recorded(&cluster.data_folder(2)).await?;
        cluster.kill_hosts(&[0, 1])?;
        for (content, file) in early_identities {
            fs::write(file, content)?;
        }

        for host in 0..2 {
            ensure!(identity(&cluster.data_folder(host), "cluster").is_err(), "host {host} knows its cluster");
            cluster.start_host(host)?;
        }
        for host in 0..3 {
            rebuilt(&cluster, host, FIRST).await?;
        }
        ensure!(size(&client).await? == 5, "not everything acknowledged is there");
        Ok(())
    })
    .await
}

/// Waits until a host has recorded the cluster id in its data folder. A cluster serves requests as soon as a majority
/// of its hosts is initialised, so a successful request does not prove that this host has the id.
async fn wait_until_cluster_id_is_recorded(folder: &Path) -> Result<()> {
    eventually("a folder that knows its cluster", || async { identity(folder, "cluster").map(drop) }).await
}

/// Returns the value of the key `fact` in the file `conclave-identity` of a data folder.
fn identity(folder: &Path, fact: &str) -> Result<String> {
    let text = fs::read_to_string(folder.join("conclave-identity"))?;
    let found = text.lines().find_map(|line| line.strip_prefix(&format!("{fact} = ")));
    found.map(str::to_owned).with_context(|| format!("no {fact} in {text}"))
}

#[tokio::test]
async fn a_single_host_that_lost_its_store_refuses_to_start() -> Result<()> {
    within(async {
        let mut cluster = Cluster::start(1, 4).await?;
        let client = cluster.client_with_room("ada", "kept").await?;
        send(&client, 3).await?;
        cluster.stop_host(0).await?;
        let store = cluster.data_folder(0).join("store");
        let aside = cluster.data_folder(0).with_extension("aside");
        fs::rename(&store, &aside)?;
        for _ in 0..2 {
            cluster.start_host(0)?;
            let refused = cluster.refused(0).await?;
            says(&refused, &["holds no database, and it did", "this host is its whole cluster", "from a copy"])?;
        }
        // Put the store back and check that the host serves all data again. This proves that the failed starts
        // discarded nothing.
        fs::rename(&aside, &store)?;
        cluster.start_host(0)?;
        ensure!(size(&client).await? == 3, "what was acknowledged is gone");
        Ok(())
    })
    .await
}

/// Starts a second host process on an existing host's data folder, at a new address.
fn start_second_process_on_data_folder_of(cluster: &Cluster, host: usize) -> Result<(Process, String)> {
    let program = binary()?.display().to_string();
    let data = cluster.data_folder(host).display().to_string();
    let address = free_address()?;
    let command = [&program, "host", "--listen", &address, "--data", &data, "--cluster-token", CLUSTER_TOKEN];
    let launch = Launch { command: command.map(str::to_owned).to_vec(), environment: Vec::new() };
    let mut process = Process::new("another host".to_owned(), launch, cluster.folder().join("another-host.log"));
    process.start()?;
    Ok((process, address))
}

/// Waits until the host logs that another process has the store open.
async fn wait_until_host_logs_store_is_in_use(process: &Process) -> Result<()> {
    let waiting = "waiting until another process has closed the store";
    eventually("a host that waits", || async { says(&process.log(), &[waiting]) }).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn second_host_process_on_the_same_data_folder_takes_over_when_the_first_exits() -> Result<()> {
    within(async {
        let mut cluster = Cluster::start(3, 4).await?;
        let client = cluster.client_with_room("ada", "kept").await?;
        send(&client, 5).await?;
        wait_until_cluster_id_is_recorded(&cluster.data_folder(2)).await?;
        let (successor, address) = start_second_process_on_data_folder_of(&cluster, 2)?;
        wait_until_host_logs_store_is_in_use(&successor).await?;
        send(&client, 5).await?;
        cluster.stop_host(2).await?;
        wait_until_serving_at_address(&cluster, &address, FIRST).await?;

        // Kill host 0. A write now needs both remaining hosts for a quorum, so it proves that the process that took
        // over host 2's folder works.
        cluster.kill_host(0)?;
        send(&client, 5).await?;
        ensure!(size(&client).await? == 15, "not everything acknowledged is there");
        ensure!(!successor.log().contains("panicked"), "{}", successor.log());
        ensure!(cluster.panics().is_empty(), "{:?}", cluster.panics());
        Ok(())
    })
    .await
}

#[tokio::test]
async fn a_second_host_on_a_folder_in_use_exits_without_changing_it() -> Result<()> {
    within(async {
        let mut cluster = Cluster::start(1, 4).await?;
        let client = cluster.client_with_room("ada", "kept").await?;
        send(&client, 3).await?;
        let data = cluster.data_folder(0);
        wait_until_cluster_id_is_recorded(&data).await?;
        let known = fs::read(data.join("conclave-identity"))?;
        let (mut second, _) = start_second_process_on_data_folder_of(&cluster, 0)?;
        wait_until_host_logs_store_is_in_use(&second).await?;
        let in_use = format!("{} is in use by another process; stop it", data.join("store").display());
        says(&second.refused().await?, &[&in_use])?;
        ensure!(fs::read(data.join("conclave-identity"))? == known, "the folder's identity was changed");

        send(&client, 1).await?;
        cluster.stop_host(0).await?;
        cluster.start_host(0)?;
        ensure!(size(&client).await? == 4, "what was acknowledged is gone");
        Ok(())
    })
    .await
}
