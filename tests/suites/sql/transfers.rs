//! Moves amounts between rows through two gateways, while table servers are killed and paused and hosts are killed.

use std::cell::Cell;

use anyhow::{Context, Result, ensure};
use conclave_client::Client;
use conclave_proto::v1::{ErrorReason, ListDatabasesRequest};
use conclave_tests::cluster::Cluster;
use conclave_tests::table_server::TableServer;
use conclave_workload::patience::eventually;
use futures::future::try_join_all;
use rustix::process::Signal;

use super::{COUNTING, create, numbers, request};

/// Variable with the number of rounds of faults; `cargo xtask long transfers` sets it.
const ROUNDS: &str = "CONCLAVE_TRANSFER_ROUNDS";
const SETTINGS: [(&str, &str); 2] =
    [("CONCLAVE_WORKER_LEASE", "2s"), ("CONCLAVE_WORKER_LOG", "info,conclave_table_server=debug")];
const ROOMS: [&str; 2] = ["north", "south"];
const ACCOUNTS: i64 = 7;
const TOTAL: i64 = ACCOUNTS * 100;

/// Writes through one gateway, and reads through the other.
struct Writer<'a> {
    room: &'static str,
    /// 0 or 1: the writer's gateway, and its row in the table `writers`.
    id: usize,
    gateways: &'a [Client; 2],
    acknowledged: Cell<i64>,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sum_holds_and_no_transfer_is_lost_doubled_or_read_late_under_faults() -> Result<()> {
    let rounds: usize = std::env::var(ROUNDS).map_or(Ok(1), |rounds| rounds.parse())?;
    // With one shard, the killed leader also has the databases and the leases.
    let mut cluster = Cluster::start(3, 1).await?;
    let second = cluster.start_extra_gateway()?;
    let first = cluster.client_with_room("ada", "lab").await?;
    let server = TableServer::start(&cluster, &SETTINGS).await?;
    let token = cluster.token("ada").await?;
    let gateways =
        [first, eventually("a gateway", || async { Ok(Client::connect(&second.address, &token).await?) }).await?];
    Box::pin(create_banks(&gateways)).await?;

    let writer = |room, id| Writer { room, id, gateways: &gateways, acknowledged: Cell::new(0) };
    let writers: Vec<_> = ROOMS.into_iter().flat_map(|room| [writer(room, 0), writer(room, 1)]).collect();
    let is_over = Cell::new(false);
    let faults = async {
        let mut server = server;
        for _ in 0..rounds {
            server = Box::pin(round_of_faults(&mut cluster, server, &writers)).await?;
        }
        is_over.set(true);
        anyhow::Ok(server)
    };
    let (mut server, _) = tokio::try_join!(faults, try_join_all(writers.iter().map(|writer| writer.run(&is_over))))?;

    // A new server has only what the hosts have.
    server.process.terminate().await?;
    let _server = TableServer::start(&cluster, &SETTINGS).await?;
    try_join_all(writers.iter().map(Writer::check)).await?;
    ensure!(cluster.panics().is_empty(), "{:?}", cluster.panics());
    let Some(report) = std::env::var_os("CONCLAVE_REPORT") else { return Ok(()) };
    let transfers: i64 = writers.iter().map(|writer| writer.acknowledged.get()).sum();
    Ok(std::fs::write(report, format!("{transfers} transfers were acknowledged in {rounds} rounds of faults.\n"))?)
}

async fn create_banks(gateways: &[Client; 2]) -> Result<()> {
    for client in gateways {
        let listing = ListDatabasesRequest { parent: "rooms/lab".into(), ..Default::default() };
        eventually("the feature level", || async { Ok(client.call(listing.clone()).await?) }).await?;
    }
    let schema = format!(
        "CREATE TABLE accounts (id INTEGER PRIMARY KEY, cents CHECK (cents >= 0));
         {COUNTING} INSERT INTO accounts SELECT i - 1, 100 FROM n LIMIT {ACCOUNTS};
         CREATE TABLE writers (id INTEGER PRIMARY KEY, transfers, padding);
         INSERT INTO writers VALUES (0, 0, NULL), (1, 0, NULL)"
    );
    try_join_all(ROOMS.map(|room| create(&gateways[0], room, &schema))).await.map(drop)
}

/// Takes the only server, so that the pause and the kill are certain to hit an owner. Returns the next only server.
async fn round_of_faults(cluster: &mut Cluster, paused: TableServer, writers: &[Writer<'_>]) -> Result<TableServer> {
    progress(writers).await?;
    paused.process.signal(Signal::STOP)?;
    let other = TableServer::start(cluster, &SETTINGS).await?;
    progress(writers).await.context("beside a paused server")?;
    ensure!(other.process.log().contains("has taken a room"), "{}", other.process.log());
    paused.process.signal(Signal::CONT)?;
    progress(writers).await.context("after the paused server has returned")?;

    let host = cluster.leader_of(ROOMS[0]).await?;
    cluster.kill_host(host)?;
    progress(writers).await.context("without a host")?;
    cluster.start_host(host)?;

    for server in [paused, other] {
        ensure!(!server.process.log().contains("panicked"), "{}", server.process.log());
    }
    let next = TableServer::start(cluster, &SETTINGS).await?;
    progress(writers).await.context("after both servers were killed")?;
    Ok(next)
}

/// Waits until every writer has made some more transfers.
async fn progress(writers: &[Writer<'_>]) -> Result<()> {
    let goals: Vec<i64> = writers.iter().map(|writer| writer.acknowledged.get() + 8).collect();
    eventually("transfers", || async {
        ensure!(writers.iter().zip(&goals).all(|(writer, goal)| writer.acknowledged.get() >= *goal), "a writer waits");
        Ok(())
    })
    .await
}

impl Writer<'_> {
    async fn run(&self, is_over: &Cell<bool>) -> Result<()> {
        let id = self.id;
        for turn in (0_i64..).take_while(|_| !is_over.get()) {
            // Some transfers overdraw their account. Some records become files, and they lead to snapshots.
            let cents = turn * 37 % 90;
            let padding_bytes = if turn % 10 == 0 { 250_000 } else { 10 };
            let sql = format!(
                "UPDATE writers SET transfers = transfers + 1, padding = randomblob({padding_bytes}) WHERE id = {id};
                 UPDATE accounts SET cents = cents + {cents} WHERE id = ({turn} * 3 + {id}) % {ACCOUNTS};
                 UPDATE accounts SET cents = cents - {cents} WHERE id = {turn} % {ACCOUNTS}"
            );
            match self.gateways[id].call_with_retries(request(self.room, &sql)).await {
                Ok(_) => self.acknowledged.set(self.acknowledged.get() + 1),
                Err(error) => ensure!(error.reason == Some(ErrorReason::SqlConstraint), "{error}"),
            }
            self.check().await?;
        }
        Ok(())
    }

    /// A lower count is a lost transfer or a stale read. A higher one is a doubled transfer, or a refused one that ran.
    async fn check(&self) -> Result<()> {
        let sql = format!(
            "SELECT (SELECT sum(cents) FROM accounts), transfers, (SELECT * FROM pragma_integrity_check) = 'ok'
             FROM writers WHERE id = {}",
            self.id
        );
        let found = numbers(self.gateways[1 - self.id].call_with_retries(request(self.room, &sql)).await?)?;
        let expected = [TOTAL, self.acknowledged.get(), 1];
        ensure!(found == expected, "writer {} in {} read {found:?} instead of {expected:?}", self.id, self.room);
        Ok(())
    }
}
