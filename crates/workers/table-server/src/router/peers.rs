//! Keeps a gateway's copy of the list of table servers, and a session to each. Without calls, it makes no request.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use conclave_client::{ClientError, Session, ToolCall};
use conclave_edge::Edge;
use conclave_proto::v1::{CallItem, ErrorReason};
use tokio::sync::{Mutex, Notify, watch};
use tokio::time::{Instant, sleep, timeout};

use crate::{directory, unavailable};

/// Time between two readings of the list while calls run.
const REFRESH: Duration = Duration::from_millis(250);
/// Time after the gateway's start, or after it last saw a server, during which calls wait for one to appear.
const PATIENCE: Duration = Duration::from_secs(3);
/// Longest wait for the list.
const LIST_TIMEOUT: Duration = Duration::from_secs(15);

pub struct Peers {
    edge: Edge,
    list: watch::Sender<List>,
    /// Asks for a newer list.
    wanted: Notify,
}

struct List {
    servers: BTreeMap<String, Arc<Peer>>,
    /// The time at which the reading began.
    read: Instant,
    patient_until: Instant,
}

/// One table server.
pub struct Peer {
    id: String,
    session: Mutex<Option<Arc<Session>>>,
}

impl Peers {
    /// Starts a task that ends with the gateway.
    pub fn start(edge: Edge) -> Arc<Peers> {
        let list = List { servers: BTreeMap::new(), read: Instant::now(), patient_until: Instant::now() + PATIENCE };
        let peers = Arc::new(Peers { edge, list: watch::Sender::new(list), wanted: Notify::new() });
        let following = peers.clone();
        tokio::spawn(async move {
            following.edge.closing().run_until_cancelled(Box::pin(following.follow())).await;
            // Open sessions would delay the gateway's stop.
            following.list.send_modify(|list| list.servers.clear());
        });
        peers
    }

    /// Returns the server of a room, or `None` if a current list is empty.
    pub async fn choose(&self, room_uid: &str) -> Option<Arc<Peer>> {
        let asked = Instant::now();
        let mut lists = self.list.subscribe();
        loop {
            self.wanted.notify_one();
            {
                let list = lists.borrow_and_update();
                let chosen = directory::choose(list.servers.keys(), room_uid).and_then(|id| list.servers.get(id));
                if chosen.is_some() || list.read >= asked.max(list.patient_until) || self.edge.closing().is_cancelled()
                {
                    return chosen.cloned();
                }
            }
            timeout(LIST_TIMEOUT, lists.changed()).await.ok()?.ok()?;
        }
    }

    /// Makes one attempt at a call, and gives it up if the server leaves the list.
    pub async fn call(&self, peer: &Peer, data: Bytes) -> Result<Bytes, ClientError> {
        let unlisted = async {
            while self.is_listed(peer) {
                sleep(REFRESH).await;
                self.wanted.notify_one();
            }
        };
        tokio::select! {
            reply = Box::pin(peer.call(&self.edge, data)) => reply,
            () = unlisted => Err(unavailable("the table server's lease has ended")),
        }
    }

    fn is_listed(&self, peer: &Peer) -> bool {
        self.list.borrow().servers.contains_key(&peer.id) || self.edge.closing().is_cancelled()
    }

    async fn follow(&self) {
        loop {
            self.wanted.notified().await;
            let read = Instant::now();
            // While the list is unavailable, the known servers go on.
            match directory::list(&self.edge).await {
                Ok(ids) => self.list.send_modify(|list| list.replace(ids, read)),
                Err(_) => self.wanted.notify_one(),
            }
            // Calls wait for the next reading only while the list is empty.
            let pause = if self.list.borrow().servers.is_empty() { REFRESH / 10 } else { REFRESH };
            sleep(pause).await;
        }
    }
}

impl List {
    fn replace(&mut self, ids: Vec<String>, read: Instant) {
        self.servers.retain(|id, _| ids.contains(id));
        for id in ids {
            self.servers.entry(id.clone()).or_insert_with(|| Arc::new(Peer { id, session: Mutex::new(None) }));
            self.patient_until = read + PATIENCE;
        }
        self.read = read;
    }
}

impl Peer {
    async fn call(&self, edge: &Edge, data: Bytes) -> Result<Bytes, ClientError> {
        let session = self.session(edge).await?;
        let call = ToolCall { timeout: Some(super::CALL_TIMEOUT), ..ToolCall::new(&self.id, directory::TOOL) };
        let reply = session.call_tool(call, CallItem { data, ..Default::default() }).await;
        // After any failure but the server's own, the session may have ended or be full.
        if reply.as_ref().is_err_and(|error| error.reason != Some(ErrorReason::ToolFailed)) {
            self.session.lock().await.take_if(|current| Arc::ptr_eq(current, &session));
        }
        reply.map(|item| item.data)
    }

    async fn session(&self, edge: &Edge) -> Result<Arc<Session>, ClientError> {
        let mut current = self.session.lock().await;
        if let Some(session) = &*current {
            return Ok(session.clone());
        }
        let room = directory::call_room(edge, &self.id);
        let session = Session::open(&room.actor.client()?, &room.path()).await?;
        Ok(current.insert(Arc::new(session)).clone())
    }
}
