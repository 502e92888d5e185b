//! Runs the key-value workloads on Conclave through the public client, as unary calls or as session frames.

use anyhow::{Context, Result};
use bytes::Bytes;
use conclave_bench::bench::Bench;
use conclave_client::{ClientError, EventStream, Session, Subscription, UpdateKind};
use conclave_proto::v1::{
    DescribeStateRequest, EntryCondition, ErrorReason, GetEntryRequest, ListEntriesRequest, PutEntryRequest, Subscribe,
    WatchEntriesRequest, entry_condition,
};
use conclave_workload::patience::eventually;

use super::change::Layout;
use super::client::{Client, Connected, Entry, Site, WatchMessage, Watcher};
use super::work::{Form, System};

/// Protobuf field numbers that lead to `Event.entry_change.entry`, and to that entry's key, value and revision.
pub const CHANGE: Layout = Layout { path: &[18, 3], key: 1, value: 2, revision: 4 };

/// Starts a cluster and waits for the feature level that key-value state needs.
pub async fn start_cluster() -> Result<Bench> {
    let bench = Bench::start().await?;
    bench.cluster.wait_for_latest_feature_level().await?;
    Ok(bench)
}

/// A running Conclave cluster, and the way in which its clients send requests: as unary calls or as session frames.
pub struct Ours<'a> {
    pub bench: &'a Bench,
    pub form: Form,
}

impl Site for Ours<'_> {
    type Client = ConclaveBenchmarkClient;

    fn system(&self) -> System {
        System::Ours(self.form)
    }

    async fn connect(&self, key_space: &str, count: usize) -> Result<Connected<ConclaveBenchmarkClient>> {
        // Use a separate room for each way of sending requests (`Form`), so that one measurement does not see the
        // entries that another wrote.
        let room_id = match self.form {
            Form::Calls => format!("{key_space}-calls"),
            Form::CallsForUpdate => format!("{key_space}-for-update"),
            Form::Frames => format!("{key_space}-frames"),
        };
        let room = format!("rooms/{room_id}");
        let connections = self.bench.clients(&room_id, count).await?;
        wait_for_key_value_service(connections.first().context("no client was requested")?, &room).await?;
        let mut clients = Vec::with_capacity(count);
        for connection in connections {
            let session = match self.form {
                Form::Calls | Form::CallsForUpdate => None,
                Form::Frames => Some(Session::open(&connection, &room).await?),
            };
            let for_update = self.form == Form::CallsForUpdate;
            clients.push(ConclaveBenchmarkClient { connection, session, room: room.clone(), for_update });
        }
        let leader = self.bench.cluster.leader_of(&room_id).await?;
        Ok(Connected { clients, processes: self.bench.processes(Some(leader))? })
    }
}

/// Waits until a call to the room's key-value state succeeds. The first calls may fail, because the gateway and the
/// room's leader learn of a new feature level with a delay.
async fn wait_for_key_value_service(connection: &conclave_client::Client, room: &str) -> Result<()> {
    eventually("the room's state", || async {
        connection.describe_state(DescribeStateRequest { parent: room.to_owned(), ..Default::default() }).await?;
        Ok(())
    })
    .await
}

/// One connection to the gateway.
pub struct ConclaveBenchmarkClient {
    connection: conclave_client::Client,
    /// Carries all requests if it is set; otherwise they are unary calls.
    session: Option<Session>,
    room: String,
    for_update: bool,
}

impl ConclaveBenchmarkClient {
    /// Lists one page of the entries under a prefix, with their values. Returns the number of listed entries.
    pub async fn list(&self, prefix: String, page_size: u32) -> Result<usize> {
        let request = ListEntriesRequest { parent: self.room.clone(), prefix, page_size, ..Default::default() };
        let response = match &self.session {
            Some(session) => session.list_entries(request).await?,
            None => self.connection.list_entries(request).await?,
        };
        Ok(response.entries.len())
    }

    fn entry_name(&self, key: &str) -> String {
        format!("{}/state/{key}", self.room)
    }

    async fn put_entry(&self, key: &str, value: Bytes, condition: Option<EntryCondition>) -> Result<u64, ClientError> {
        let request = PutEntryRequest { name: self.entry_name(key), value, condition, ..Default::default() };
        let response = match &self.session {
            Some(session) => session.put_entry(request).await?,
            None => self.connection.put_entry(request).await?,
        };
        Ok(response.revision)
    }
}

impl Client for ConclaveBenchmarkClient {
    type Watcher = OurWatcher;

    async fn put(&self, key: &str, value: Bytes) -> Result<u64> {
        Ok(self.put_entry(key, value, None).await?)
    }

    async fn put_if(&self, key: &str, value: Bytes, revision: u64) -> Result<Option<u64>> {
        let condition = EntryCondition { kind: Some(entry_condition::Kind::Revision(revision)) };
        match self.put_entry(key, value, Some(condition)).await {
            Ok(revision) => Ok(Some(revision)),
            Err(error) if error.reason == Some(ErrorReason::ConditionFailed) => Ok(None),
            Err(error) => Err(error.into()),
        }
    }

    async fn get(&self, key: &str) -> Result<Entry> {
        let request = GetEntryRequest { name: self.entry_name(key), for_update: self.for_update, ..Default::default() };
        let response = match &self.session {
            Some(session) => session.get_entry(request).await?,
            None => self.connection.get_entry(request).await?,
        };
        let entry = response.entry.context("the response has no entry")?;
        Ok(Entry { value: entry.value, revision: entry.revision })
    }

    async fn watch(&self) -> Result<OurWatcher> {
        let mut watcher = match &self.session {
            Some(session) => {
                let request = Subscribe { resource: format!("{}/state", self.room), ..Default::default() };
                OurWatcher::Subscription(session.subscribe(request).await?)
            }
            None => {
                let request = WatchEntriesRequest { parent: self.room.clone(), ..Default::default() };
                OurWatcher::Stream(Box::new(self.connection.watch_entries(request).await?))
            }
        };
        // Skip the snapshot with which every watch begins.
        while !matches!(watcher.next_update().await?, UpdateKind::Live(_)) {}
        Ok(watcher)
    }
}

pub enum OurWatcher {
    Stream(Box<EventStream<WatchEntriesRequest>>),
    Subscription(Subscription),
}

impl OurWatcher {
    async fn next_update(&mut self) -> Result<UpdateKind> {
        let update = match self {
            OurWatcher::Stream(stream) => stream.next().await,
            OurWatcher::Subscription(subscription) => subscription.next().await,
        };
        Ok(update.context("the watch ended")??.kind)
    }
}

impl Watcher for OurWatcher {
    async fn next(&mut self) -> Result<WatchMessage> {
        Ok(match self.next_update().await? {
            // After a gap (missed changes), the server sends the current entries as snapshot events. `CHANGE.revisions`
            // skips these events, so they do not count as changes.
            UpdateKind::Events(batch) => WatchMessage::Changes(CHANGE.revisions(batch.encoded_events())?),
            UpdateKind::Gap(gap) => WatchMessage::Gap { to_revision: gap.to_revision },
            UpdateKind::Live(_) => WatchMessage::Changes(Vec::new()),
        })
    }
}
