//! 200 sessions and 200 Yjs editors that keep writing while a cluster is upgraded.
//!
//! No write may fail, and every write must be stored exactly once. The caller limits the reconnects of a client.

mod editors;
mod figures;
mod sessions;

use std::time::Duration;

use anyhow::{Result, ensure};
use conclave_client::Client;
use conclave_proto::v1::CreateRoomRequest;
use conclave_workload::patience::{POLL, READY_WITHIN};
use tokio::time::Instant;

use self::editors::Editors;
use self::figures::ClientStatistics;
use self::sessions::Sessions;
use crate::node::Kit;

/// Number of gateway addresses. Half of the clients use each.
pub const GATEWAYS: usize = 2;
/// Number of sessions, and also the number of editors.
const CLIENTS: usize = 200;
/// Number of rooms. It is large enough that most shards hold a room with clients.
const ROOMS: usize = 25;
/// Time between two writes of one client. All clients together make 800 writes per second.
const WRITE_EVERY: Duration = Duration::from_millis(500);

pub struct ManyClients {
    rooms: Rooms,
    sessions: Sessions,
    editors: Editors,
    /// Number of times that each client may have reconnected since its start.
    allowed_reconnects: u64,
}

/// The rooms that the clients write to.
struct Rooms {
    prefix: String,
}

impl Rooms {
    fn id(&self, number: usize) -> String {
        format!("{}-{}", self.prefix, number % ROOMS)
    }

    fn name(&self, number: usize) -> String {
        format!("rooms/{}", self.id(number))
    }
}

impl ManyClients {
    /// Creates rooms whose ids begin with `room_prefix`, starts the clients, and waits until each has made a write.
    /// `gateways` holds addresses of the form `ip:port`.
    pub async fn start(kit: &Kit, gateways: &[String; GATEWAYS], token: &str, room_prefix: &str) -> Result<Self> {
        let rooms = Rooms { prefix: room_prefix.to_owned() };
        let client = Client::connect(&gateways[0], token).await?;
        for number in 0..ROOMS {
            client.create_room(CreateRoomRequest { name: rooms.name(number), ..Default::default() }).await?;
        }
        let sessions = Sessions::start(gateways, token, &rooms).await?;
        let editors = Editors::start(kit, gateways, token, &rooms)?;
        let mut clients = ManyClients { rooms, sessions, editors, allowed_reconnects: 0 };
        clients.wait_for_a_new_write_of_each_client().await?;
        Ok(clients)
    }

    /// Allows each client `count` more reconnects. Call this before gateways are replaced.
    pub fn allow_reconnects(&mut self, count: u64) {
        self.allowed_reconnects += count;
    }

    /// Waits until each client has an acknowledgement for a write that it began after this call.
    pub async fn wait_for_a_new_write_of_each_client(&mut self) -> Result<()> {
        let wanted: Vec<u64> =
            self.check_and_collect_client_figures().await?.iter().map(|client| client.written + 1).collect();
        self.wait_for_acknowledged_write_counts(&wanted).await.map(drop)
    }

    /// Stops the writes, and checks with `client` that each write is stored exactly once. Returns a Markdown table of
    /// the clients' writes, reconnects and pauses.
    pub async fn stop_and_check_stored_writes(mut self, client: &Client) -> Result<String> {
        self.sessions.stop_writing().await?;
        self.editors.stop_writing().await?;
        let written: Vec<u64> =
            self.check_and_collect_client_figures().await?.iter().map(|client| client.written).collect();
        let figures = self.wait_for_acknowledged_write_counts(&written).await?;

        let (by_sessions, by_editors) = written.split_at(CLIENTS);
        sessions::check_stored_items(client, &self.rooms, by_sessions).await?;
        editors::check_stored_edits(client, &self.rooms, by_editors).await?;
        Ok(figures::table(&figures))
    }

    /// Returns the figures of the sessions, followed by those of the editors. Fails if a write has failed, or if a
    /// client has reconnected more often than allowed.
    async fn check_and_collect_client_figures(&mut self) -> Result<Vec<ClientStatistics>> {
        let figures = [self.sessions.figures(), self.editors.figures().await?].concat();
        let is_disturbed =
            |client: &&ClientStatistics| !client.failures.is_empty() || client.reconnects > self.allowed_reconnects;
        let disturbed: Vec<_> = figures.iter().filter(is_disturbed).collect();
        ensure!(
            disturbed.is_empty(),
            "{} clients had a failure or more than {} reconnects, for example {:?}\n{}",
            disturbed.len(),
            self.allowed_reconnects,
            disturbed[0],
            figures::table(&figures),
        );
        Ok(figures)
    }

    /// Waits until each client has at least as many acknowledged writes as its element of `wanted`. Returns the
    /// clients' statistics.
    async fn wait_for_acknowledged_write_counts(&mut self, wanted: &[u64]) -> Result<Vec<ClientStatistics>> {
        let deadline = Instant::now() + READY_WITHIN;
        loop {
            let figures = self.check_and_collect_client_figures().await?;
            let waiting = figures.iter().zip(wanted).find(|(client, wanted)| client.acknowledged < **wanted);
            let Some((client, wanted)) = waiting else { return Ok(figures) };
            ensure!(Instant::now() < deadline, "a client does not reach {wanted} acknowledged writes: {client:?}");
            tokio::time::sleep(POLL).await;
        }
    }
}
