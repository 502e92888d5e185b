//! The suite's fixture: a cluster that has data in every shard, and clients that keep writing to it. Also holds the
//! checks that run at the end of every test.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, ensure};
use conclave_cluster::ClusterTable;
use conclave_tests::cluster::Cluster;
use conclave_tests::ledger::Ledger;
use conclave_tests::receipts::Receipts;
use conclave_workload::patience::{READY_WITHIN, eventually};
use serde_json::Value;
use tokio::time::timeout;

pub const SHARDS: u16 = 8;
/// Number of rooms that have a writer during the whole test.
const WRITTEN_ROOMS: usize = 2;
/// Timeout of one test. A test normally takes far less, even on a busy machine.
const TEST_WITHIN: Duration = Duration::from_secs(240);
/// Number of lines of each log that a failed test prints.
pub const LAST_LINES: usize = 40;
/// Exit code of a host that ends with an error message.
const ERROR_EXIT_CODE: i32 = 1;

pub struct Fixture<'a> {
    pub cluster: &'a mut Cluster,
    pub writers: Ledger,
    /// One queue in each shard, with the record of the items that the queue must hold at the end of the test.
    pub queues: Vec<Receipts>,
}

/// Founds a cluster, runs a test on it, and then checks that no acknowledged write is lost. All hosts, also those that
/// the test adds, get the variables in `environment`.
pub async fn with_cluster(
    founders: usize,
    shards: u16,
    environment: &[(&str, &str)],
    test: impl AsyncFnOnce(&mut Fixture) -> Result<()>,
) -> Result<()> {
    let mut cluster = Cluster::start_with(founders, shards, environment).await?;
    let run = Box::pin(async {
        let mut fixture = Fixture::open(&mut cluster).await?;
        test(&mut fixture).await?;
        fixture.close().await
    });
    let result = timeout(TEST_WITHIN, run).await.context("the test took too long").and_then(|result| result);
    result.map_err(|error| anyhow!("{error:#}\n{}", cluster.last_lines(LAST_LINES)))
}

impl<'a> Fixture<'a> {
    pub async fn open(cluster: &'a mut Cluster) -> Result<Fixture<'a>> {
        let client = cluster.client_with_room("writer", "first").await?;
        let mut queues = Vec::new();
        for room in one_room_per_shard(&*cluster.table().await?)? {
            let mut queue = Receipts::open(cluster, &room).await?;
            queue.send(2).await?;
            queues.push(queue);
        }
        cluster.wait_until_replica_moves_finish().await?;
        let mut writers = Ledger::open(client, WRITTEN_ROOMS).await?;
        writers.flow(READY_WITHIN).await?;
        Ok(Fixture { cluster, writers, queues })
    }

    pub async fn close(mut self) -> Result<()> {
        self.write_to_all_shards().await?;
        self.writers.close().await?.check()?;
        for queue in self.queues {
            queue.settle(&[]).await?;
        }
        let panics = self.cluster.panics();
        ensure!(panics.is_empty(), "{panics:?}");
        Ok(())
    }

    /// Writes to every shard and waits for the acknowledgements. Then waits until each background writer has also had a
    /// new write acknowledged.
    pub async fn write_to_all_shards(&mut self) -> Result<()> {
        for queue in &mut self.queues {
            queue.send(1).await?;
        }
        self.writers.flow(READY_WITHIN).await.map(drop)
    }

    /// Runs `conclave node <verb>` for one host.
    pub async fn run_node_command(&self, verb: &str, host: usize) -> Result<()> {
        self.cluster.run_as_operator(&["node", verb, self.cluster.host_address(host)]).await.map(drop)
    }

    /// Waits until the host's record in `conclave status` meets a condition, and returns the record.
    pub async fn wait_for_host(&self, host: usize, what: &str, condition: impl Fn(&Value) -> bool) -> Result<Value> {
        eventually(what, || async {
            let record = self.cluster.fetch_host_status_record(host).await?;
            ensure!(condition(&record), "host {host}: {record}");
            Ok(record)
        })
        .await
    }

    /// Waits until the host has the membership state `up` and holds replicas, and the cluster has no replica left to
    /// move.
    pub async fn wait_until_host_has_replicas(&self, host: usize) -> Result<()> {
        let has_replicas = |record: &Value| record["membership"] == "up" && record["replicas"].as_u64() > Some(0);
        self.wait_for_host(host, "a host with replicas", has_replicas).await?;
        self.cluster.wait_until_replica_moves_finish().await
    }

    /// Adds a host, waits until the host has received its share of the replicas, and returns the host's index.
    pub async fn grow(&mut self, flags: &[&str]) -> Result<usize> {
        let host = self.cluster.add_host(flags).await?;
        self.wait_until_host_has_replicas(host).await?;
        Ok(host)
    }

    /// Starts a host that must exit with an error, and returns what the host logged during this start.
    pub async fn start_host_expecting_error_exit(&mut self, host: usize) -> Result<String> {
        let earlier_bytes = self.cluster.host_log(host).len();
        self.cluster.start_host(host)?;
        self.wait_for_error_exit(host).await?;
        Ok(self.cluster.host_log(host).split_off(earlier_bytes))
    }

    /// Waits until a host exits by itself. Fails if the host ends with success, with a panic or by a signal.
    pub async fn wait_for_error_exit(&mut self, host: usize) -> Result<()> {
        let status = eventually("the exit of a host", || {
            let status = self.cluster.poll_host_exit_status(host);
            async move { status?.with_context(|| format!("host {host} still runs")) }
        })
        .await?;
        ensure!(status.code() == Some(ERROR_EXIT_CODE), "host {host} ended with {status}");
        Ok(())
    }

    /// Returns the index of the host that has `address`, which is a JSON string from a status record.
    pub fn host_index_by_address(&self, address: &Value) -> Result<usize> {
        let found = self.cluster.host_addresses().iter().position(|known| address == known.as_str());
        found.with_context(|| format!("{address} is none of the hosts"))
    }

    /// Returns the indexes of the hosts that the cluster table lists for the metadata group, in ascending order.
    pub async fn metadata_hosts(&self) -> Result<Vec<usize>> {
        let table = self.cluster.table().await?;
        let has_replica = |host: &usize| {
            let mut nodes = table.meta_replicas.iter().filter_map(|replica| table.node(replica.node));
            nodes.any(|node| node.address == self.cluster.host_address(*host))
        };
        Ok((0..self.cluster.hosts()).filter(has_replica).collect())
    }

    /// Checks that the cluster table lists three replicas for every shard, and for the metadata group unless there are
    /// five hosts.
    pub async fn check_three_replicas_per_group(&self) -> Result<()> {
        let table = self.cluster.table().await?;
        for (id, shard) in table.shards() {
            ensure!(shard.replicas.len() == 3, "shard {} has the replicas {:?}", id.0, shard.replicas);
        }
        let (hosts, voters) = (table.nodes_not_removed().count(), &table.meta_replicas);
        ensure!(voters.len() == if hosts < 5 { 3 } else { 5 }, "the metadata group has the replicas {voters:?}");
        Ok(())
    }
}

/// Returns one room name for each shard.
fn one_room_per_shard(table: &ClusterTable) -> Result<Vec<String>> {
    let project = &"default".parse()?;
    let mut rooms = BTreeMap::new();
    for number in 0.. {
        let room = format!("kept-{number}");
        let slot = conclave_placement::slot(project, &room.parse()?);
        rooms.entry(conclave_placement::shard_of(slot, table.shard_count())).or_insert(room);
        if rooms.len() == usize::from(table.shard_count()) {
            break;
        }
    }
    Ok(rooms.into_values().collect())
}
