//! Runs the Yjs workloads of the comparison against Conclave's WebSocket endpoint. Also runs the workloads that no
//! other system takes part in.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use conclave_bench::bench::{Bench, HOSTS, Span};
use conclave_bench::document;
use conclave_bench::load::{Progress, Tally, incompressible_bytes};
use conclave_bench::probe::{Probe, Round};
use conclave_bench::usage::resident_mib;
use conclave_document::Replica;
use conclave_proto::v1::PushUpdateRequest;
use conclave_types::YjsClient;
use conclave_y_protocols::Dialect;
use futures::StreamExt;
use futures::stream::{FuturesOrdered, FuturesUnordered};
use tokio::time::{Instant, sleep};

use super::client::{Address, Client};
use super::paper::{Paper, time_one_document_open};
use super::sites::Site;
use crate::cluster::Processes;

const ROOM: &str = "compare";
/// Number of times that the benchmark changes the room's leader, to measure opening a document that is not in memory.
/// The document is opened once on each new leader.
const COLD: usize = 3;
const COLD_WITHIN: Duration = Duration::from_secs(120);
const IDLE_ROOM: &str = "idle";
pub const IDLE_DOCUMENTS: usize = 1_000;
pub const IDLE_BYTES: usize = 100 << 10;
/// Number of documents that are written or opened concurrently.
const AT_ONCE: usize = 8;
/// Time to wait after opening the last document, before memory is measured.
const SETTLE: Duration = Duration::from_secs(5);

pub struct Ours {
    pub bench: Bench,
    token: String,
}

/// Increase in memory use, in MiB, caused by documents that are open but idle. `added` has the increase of each
/// process, and `host` the largest increase of any host.
#[derive(Debug, Clone)]
pub struct Memory {
    pub host: f64,
    pub added: Vec<(String, f64)>,
}

impl Ours {
    pub async fn on(bench: Bench) -> Result<Ours> {
        bench.cluster.client_with_room("bench", ROOM).await?;
        let token = bench.cluster.token("bench").await?;
        Ok(Ours { bench, token })
    }

    fn document_address_in_room(&self, room: &str, document: &str) -> Address {
        let gateway = self.bench.cluster.address().replacen("http", "ws", 1);
        Address {
            base: format!("{gateway}/yjs/{room}"),
            document: document.to_owned(),
            token: self.token.clone(),
            dialect: Dialect::YWebsocket,
        }
    }

    /// Replays the recorded editing trace through Conclave's gRPC API, while one other client reads the updates.
    pub async fn grpc(&self, paper: &Paper) -> Result<Round> {
        document::measure_trace_replay_round(&self.bench, "grpc", 1, paper.updates.clone()).await
    }

    /// Measures opening a document that is not in memory. The room's leader is stopped first, so the new leader must
    /// load the document from disk. The gateway finds the new leader before the measurement starts.
    pub async fn cold(&mut self, document: &str, paper: &Paper) -> Result<Round> {
        let begun = Instant::now();
        let mut tally = Tally::new(Span { from: begun, until: begun + COLD_WITHIN }, Progress::default());
        let mut used = None;
        for change in 0..COLD {
            let leader = self.bench.cluster.leader_of(ROOM).await?;
            self.bench.cluster.stop_host(leader).await?;
            self.bench.cluster.start_host(leader)?;
            self.bench.wait_until_hosts_caught_up().await?;
            Client::open(&self.address(&format!("cold-{change}"))).await?.leave().await;
            let counted = tally.clone();
            let probe = Probe::begin(&[], self.processes().await?, 0, &counted).await?;
            time_one_document_open(&self.address(document), paper.end(), &mut tally).await?;
            used = Some(probe.end().await?);
        }
        Ok(Round { latency_us: tally.latency_us, used: used.context("nothing was opened")? })
    }

    /// Measures the memory cost of open documents. Writes the documents, restarts all hosts to clear their memory, and
    /// then opens each document with one client.
    pub async fn memory(&mut self) -> Result<Memory> {
        self.write_idle_documents().await?;
        for host in 0..HOSTS {
            self.bench.cluster.stop_host(host).await?;
            self.bench.cluster.start_host(host)?;
            self.bench.wait_until_hosts_caught_up().await?;
        }
        Client::open(&self.document_address_in_room(IDLE_ROOM, "first")).await?.leave().await;
        sleep(SETTLE).await;
        let processes = self.bench.processes(Some(self.bench.cluster.leader_of(IDLE_ROOM).await?))?;
        let before = resident(&processes)?;
        let clients = self.open_idle_documents().await?;
        sleep(SETTLE).await;
        let added: Vec<_> = resident(&processes)?
            .into_iter()
            .zip(before)
            .map(|((name, now), (_, before))| (name, now - before))
            .collect();
        drop(clients);
        let is_host = |name: &str| name.starts_with("leader") || name.starts_with("follower");
        let host = added.iter().filter(|(name, _)| is_host(name)).map(|(_, mib)| *mib).fold(0.0, f64::max);
        Ok(Memory { host, added })
    }

    async fn write_idle_documents(&self) -> Result<()> {
        let session = self.bench.sessions(IDLE_ROOM, 1).await?.pop().context("a session")?;
        let mut flying = FuturesOrdered::new();
        for index in 0..IDLE_DOCUMENTS {
            let name = format!("rooms/{IDLE_ROOM}/documents/{index}");
            let update = update_inserting_random_text(index as u64)?;
            flying.push_back(session.push_update(PushUpdateRequest { name, update, ..Default::default() }));
            if flying.len() == AT_ONCE {
                flying.next().await.context("a reply")??;
            }
        }
        while let Some(reply) = flying.next().await {
            reply?;
        }
        session.close().await;
        Ok(())
    }

    async fn open_idle_documents(&self) -> Result<Vec<Client>> {
        let mut opening = FuturesUnordered::new();
        let mut clients = Vec::with_capacity(IDLE_DOCUMENTS);
        for index in 0..IDLE_DOCUMENTS {
            let address = self.document_address_in_room(IDLE_ROOM, &index.to_string());
            opening.push(async move { Client::open(&address).await });
            if opening.len() == AT_ONCE {
                clients.extend(opening.next().await.transpose()?);
            }
        }
        while let Some(client) = opening.next().await {
            clients.push(client?);
        }
        let whole = clients.iter().filter(|client| client.held().clock == IDLE_BYTES as u64).count();
        ensure!(whole == IDLE_DOCUMENTS, "{whole} of {IDLE_DOCUMENTS} documents came whole");
        Ok(clients)
    }
}

impl Site for Ours {
    fn address(&self, document: &str) -> Address {
        self.document_address_in_room(ROOM, document)
    }

    async fn processes(&self) -> Result<Processes> {
        self.bench.processes(Some(self.bench.cluster.leader_of(ROOM).await?))
    }
}

/// Returns an update that inserts nearly incompressible text.
fn update_inserting_random_text(seed: u64) -> Result<Bytes> {
    let text: String = incompressible_bytes(seed, IDLE_BYTES).iter().map(|byte| char::from(b' ' + byte % 95)).collect();
    Ok(Replica::new(YjsClient(1)).insert("text", 0, &text)?)
}

fn resident(processes: &Processes) -> Result<Vec<(String, f64)>> {
    processes.iter().map(|(name, pid)| Ok((name.clone(), resident_mib(*pid)?))).collect()
}
