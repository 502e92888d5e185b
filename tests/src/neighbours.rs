//! Loads a cluster from a busy project, while a quiet project makes small writes.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use conclave_client::{Client, ClientError, Session};
use conclave_document::Replica;
use conclave_proto::v1::{
    CreateRoomRequest, ErrorReason, GetEntryRequest, PushUpdateRequest, PutEntryRequest, PutFileRequest,
    WatchEntriesRequest,
};
use conclave_types::YjsClient;
use conclave_workload::patience::eventually;
use futures::future::try_join_all;
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::cluster::{CLUSTER_TOKEN, Cluster, binary};

pub const LARGE_BYTES: usize = 64 << 10;
const SMALL_BYTES: usize = 256;
const WATCHERS_PER_CLIENT: usize = 4;

/// The request that each client of the busy project repeats.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Load {
    LargePuts,
    LargePutsInSessions,
    LargeReads,
    Uploads,
    DocumentEdits,
    /// Small puts into one room, which every client watches several times.
    FanOut,
}

/// A project with the rooms `r0`, `r1` and so on.
pub struct Tenant {
    pub key: String,
    pub client: Client,
    pub rooms: usize,
}

impl Tenant {
    pub async fn create(cluster: &Cluster, project: &str, rooms: usize) -> Result<Tenant> {
        cluster.wait_for_latest_feature_level().await?;
        let (create_project, create_key) = (["projects", "create", project], ["keys", "create", "--project", project]);
        eventually("a project", || manage(cluster, &create_project)).await?;
        let key = eventually("a key", || manage(cluster, &create_key)).await?;
        let tenant = Tenant { client: cluster.connect(&key).await?, key, rooms };
        try_join_all((0..rooms).map(|room| tenant.create_room(room))).await?;
        Ok(tenant)
    }

    pub async fn create_room(&self, number: usize) -> Result<()> {
        let name = format!("rooms/r{number}");
        let request = CreateRoomRequest { request_id: name.clone(), name, ..Default::default() };
        eventually("a room", || async { Ok(self.client.create_room(request.clone()).await.map(drop)?) }).await
    }

    /// Makes the small put with this number, and returns its duration.
    pub async fn probe(&self, number: usize) -> Result<Duration> {
        let name = format!("rooms/r{}/state/probe", number % self.rooms);
        let began = Instant::now();
        self.client
            .put_entry(PutEntryRequest { name, value: vec![0; SMALL_BYTES].into(), ..Default::default() })
            .await?;
        Ok(began.elapsed())
    }

    /// Runs `work` while `clients` clients repeat a request with `value`. Returns the result of `work`, and the
    /// durations of the clients' successful requests.
    pub async fn keep_busy<T>(
        &self,
        cluster: &Cluster,
        (load, clients, value): (Load, usize, Bytes),
        work: impl Future<Output = Result<T>>,
    ) -> Result<(T, Vec<Duration>)> {
        let mut ready = Vec::new();
        for number in 0..clients {
            let room = format!("rooms/r{}", if load == Load::FanOut { 0 } else { number % self.rooms });
            ready.push(BusyClient::open(cluster.connect(&self.key).await?, load, room, number, value.clone()));
        }
        let is_over = Arc::new(AtomicBool::new(false));
        let running: JoinSet<_> = try_join_all(ready).await?.into_iter().map(|one| one.run(is_over.clone())).collect();
        let result = work.await?;
        is_over.store(true, Ordering::Relaxed);
        Ok((result, running.join_all().await.into_iter().collect::<Result<Vec<_>>>()?.concat()))
    }
}

/// Returns the duration that this share of `times`, in percent, stays below.
pub fn percentile(times: &mut [Duration], percent: usize) -> Result<Duration> {
    times.sort();
    times.get(times.len() * percent / 100).copied().context("no request succeeded")
}

/// Runs a command with the cluster token, and returns its output.
async fn manage(cluster: &Cluster, arguments: &[&str]) -> Result<String> {
    let mut command = tokio::process::Command::new(binary()?);
    command.args(arguments).env("CONCLAVE_ADDRESS", cluster.address()).env("CONCLAVE_CLUSTER_TOKEN", CLUSTER_TOKEN);
    let output = command.env("CONCLAVE_GATEWAY_HOSTS", cluster.running_host_addresses()).output().await?;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    Ok(String::from_utf8(output.stdout)?.trim().to_owned())
}

struct BusyClient {
    client: Client,
    load: Load,
    session: Option<Session>,
    /// The entry, file or document that the client uses.
    name: String,
    value: Bytes,
    replica: Replica,
    watchers: JoinSet<()>,
}

impl BusyClient {
    async fn open(client: Client, load: Load, room: String, number: usize, value: Bytes) -> Result<BusyClient> {
        let collection = match load {
            Load::Uploads => "files",
            Load::DocumentEdits => "documents",
            _ => "state",
        };
        let name = format!("{room}/{collection}/{load:?}-{number}");
        let replica = Replica::new(YjsClient(1));
        let mut this = BusyClient { client, load, session: None, name, value, replica, watchers: JoinSet::new() };
        match load {
            Load::LargePutsInSessions | Load::DocumentEdits => {
                this.session = Some(Session::open(&this.client, &room).await?)
            }
            Load::LargeReads => _ = this.client.put_entry(this.put()).await?,
            Load::FanOut => {
                this.value.truncate(SMALL_BYTES);
                let watch = WatchEntriesRequest { parent: room, prefix: format!("{load:?}"), ..Default::default() };
                for _ in 0..WATCHERS_PER_CLIENT {
                    let mut events = this.client.watch_entries(watch.clone()).await?;
                    this.watchers.spawn(async move { while let Some(Ok(_)) = events.next().await {} });
                }
            }
            Load::LargePuts | Load::Uploads => {}
        }
        Ok(this)
    }

    async fn run(mut self, is_over: Arc<AtomicBool>) -> Result<Vec<Duration>> {
        let mut times = Vec::new();
        while !is_over.load(Ordering::Relaxed) {
            let began = Instant::now();
            match Box::pin(self.request()).await {
                Ok(()) => times.push(began.elapsed()),
                Err(error) if error.downcast_ref().is_some_and(is_overloaded) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(times)
    }

    async fn request(&mut self) -> Result<()> {
        let name = self.name.clone();
        match (self.load, &self.session) {
            (Load::DocumentEdits, Some(session)) => {
                let update = self.replica.insert("text", 0, &"a".repeat(SMALL_BYTES))?;
                session.push_update(PushUpdateRequest { name, update, ..Default::default() }).await?;
            }
            (_, Some(session)) => _ = session.put_entry(self.put()).await?,
            (Load::LargeReads, _) => _ = self.client.get_entry(GetEntryRequest { name, ..Default::default() }).await?,
            (Load::Uploads, _) => {
                self.client.call(PutFileRequest { name, data: self.value.clone(), ..Default::default() }).await?;
            }
            _ => _ = self.client.put_entry(self.put()).await?,
        }
        Ok(())
    }

    fn put(&self) -> PutEntryRequest {
        PutEntryRequest { name: self.name.clone(), value: self.value.clone(), ..Default::default() }
    }
}

fn is_overloaded(error: &ClientError) -> bool {
    error.reason == Some(ErrorReason::Overloaded)
}
