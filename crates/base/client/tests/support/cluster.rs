//! A fake cluster for client and gateway tests: hosts on real sockets, with one shard and one shared state.
//!
//! The hosts share their state in memory instead of replicating it, but their gRPC traffic is real. Each host has its
//! own tokio runtime. Killing a host shuts that runtime down, which closes the host's sockets abruptly.

#[path = "calls.rs"]
mod calls;

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use conclave_proto::status::ApiError;
use conclave_proto::v1::client_frame::Body as Asked;
use conclave_proto::v1::queue_service_server::QueueServiceServer;
use conclave_proto::v1::room_service_server::RoomServiceServer;
use conclave_proto::v1::server_frame::Body;
use conclave_proto::v1::session_service_server::{SessionService, SessionServiceServer};
use conclave_proto::v1::{self, ErrorReason};
use parking_lot::Mutex;
use tokio::runtime::Runtime;
use tokio::sync::{mpsc, watch};
use tokio_stream::wrappers::ReceiverStream;
use tonic::codegen::BoxStream;
use tonic::metadata::MetadataMap;
use tonic::transport::Server;
use tonic::transport::server::TcpIncoming;
use tonic::{Request, Response, Status, Streaming};

/// Timeout for any condition that a test waits for.
pub const PATIENCE: Duration = Duration::from_secs(20);

/// The state shared by all fake hosts, and the faults that the test has injected.
#[derive(Default)]
pub struct Cluster {
    state: Mutex<State>,
    /// Publishes values that tests and fake hosts can wait on. They include the number of applied items, the current
    /// leader, and how often the test asked the hosts to send GoAway.
    seen: watch::Sender<Seen>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Seen {
    pub applied: usize,
    pub unary_writes: usize,
    pub attached: usize,
    leader: usize,
    hung: Option<usize>,
    farewells: usize,
}

#[derive(Default)]
struct State {
    sessions: HashMap<u64, SessionRecord>,
    items: Vec<Bytes>,
    addresses: Vec<String>,
    hellos: Vec<v1::Hello>,
    calls: usize,
    /// Number of applied items after which the hosts stop sending replies, until `unmute` is called.
    mute_after: Option<usize>,
    /// Number of applied items after which the fake leader steps down. The leader steps down when the next frame
    /// arrives, and discards that frame.
    step_down_after: Option<usize>,
    /// Number of upcoming unary writes whose reply is lost. The host applies each of these writes, but returns a
    /// connection error.
    cut_writes: usize,
    request_ids: BTreeMap<String, v1::SendItemsResponse>,
    /// The next consumer is refused with OVERLOADED.
    is_overloaded: bool,
    /// The ConsumeItems requests received so far.
    consumed: Vec<v1::ConsumeItemsRequest>,
    violations: Vec<String>,
}

#[derive(Default)]
struct SessionRecord {
    attachment: u64,
    last: u64,
    outcomes: BTreeMap<u64, v1::SendItemsResponse>,
}

impl Cluster {
    pub fn new() -> Arc<Cluster> {
        Arc::default()
    }

    pub fn lead(&self, host: usize) {
        self.seen.send_modify(|seen| seen.leader = host);
    }

    /// Makes the host hang: its streams stay open but it sends nothing more.
    pub fn hang(&self, host: usize) {
        self.seen.send_modify(|seen| seen.hung = Some(host));
    }

    pub fn stop_replying_above_item_count(&self, items: usize) {
        self.state.lock().mute_after = Some(items);
    }

    pub fn unmute(&self) {
        self.state.lock().mute_after = None;
    }

    /// Makes the leader hand leadership to the next host once the cluster has applied `items` items.
    pub fn step_down_after_item_count(&self, items: usize) {
        self.state.lock().step_down_after = Some(items);
    }

    pub fn apply_next_write_but_lose_its_reply(&self) {
        self.state.lock().cut_writes += 1;
    }

    /// The next consumer is refused with OVERLOADED.
    pub fn refuse_next_consumer(&self) {
        self.state.lock().is_overloaded = true;
    }

    /// Sends GoAway on every stream.
    pub fn farewell(&self) {
        self.seen.send_modify(|seen| seen.farewells += 1);
    }

    /// Simulates that another client has resumed every session. The fake hosts then refuse the original clients'
    /// reconnects with SUPERSEDED.
    pub fn supersede_all_session_streams(&self) {
        for record in self.state.lock().sessions.values_mut() {
            record.attachment += 1;
        }
    }

    /// Waits until `done` returns true for the fake cluster's counters, such as the number of applied items.
    pub async fn until(&self, done: impl Fn(&Seen) -> bool) {
        let mut seen = self.seen.subscribe();
        let waited = tokio::time::timeout(PATIENCE, seen.wait_for(done)).await;
        waited.unwrap_or_else(|_| panic!("still {:?}", *self.seen.borrow())).expect("the cluster lives");
    }

    /// The bodies of the items that were applied, in order.
    pub fn items(&self) -> Vec<Bytes> {
        self.state.lock().items.clone()
    }

    pub fn hellos(&self) -> Vec<v1::Hello> {
        self.state.lock().hellos.clone()
    }

    pub fn consumed(&self) -> Vec<v1::ConsumeItemsRequest> {
        self.state.lock().consumed.clone()
    }

    pub fn calls(&self) -> usize {
        self.state.lock().calls
    }

    /// Returns the number of responses that the fake cluster keeps for retries. The cluster deletes a response once the
    /// client has acknowledged it.
    pub fn stored_response_count(&self) -> usize {
        self.state.lock().sessions.values().map(|record| record.outcomes.len()).sum()
    }

    /// Returns the protocol violations by clients or gateways.
    pub fn violations(&self) -> Vec<String> {
        self.state.lock().violations.clone()
    }

    fn not_leader(&self) -> Status {
        let leader = self.seen.borrow().leader;
        let state = self.state.lock();
        ApiError::not_leader(state.addresses.get(leader).map(String::as_str), leader as u64).into()
    }
}

/// One host process.
pub struct Host {
    pub address: String,
    runtime: Option<Runtime>,
}

impl Host {
    /// Starts one more fake host. Hosts are numbered from 0 in the order in which they start.
    pub fn start(cluster: &Arc<Cluster>) -> Host {
        let mut state = cluster.state.lock();
        let number = state.addresses.len();
        let host = Host::serve(cluster.clone(), number, "127.0.0.1:0");
        state.addresses.push(host.address.clone());
        host
    }

    /// Stops the simulated process abruptly, as SIGKILL would stop a real one.
    pub async fn kill(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            let closed = tokio::task::spawn_blocking(move || runtime.shutdown_timeout(PATIENCE));
            closed.await.expect("a runtime ends");
        }
    }

    /// Starts the process again at the same address.
    pub fn restart(&mut self, cluster: &Arc<Cluster>) {
        let number = cluster.state.lock().addresses.iter().position(|address| *address == self.address);
        *self = Host::serve(cluster.clone(), number.expect("it was started"), &self.address);
    }

    fn serve(cluster: Arc<Cluster>, number: usize, address: &str) -> Host {
        let runtime =
            tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().expect("a runtime");
        let listener = std::net::TcpListener::bind(address).expect("a loopback port");
        listener.set_nonblocking(true).expect("a socket option");
        let address = listener.local_addr().expect("a bound socket").to_string();
        let service = Service { cluster, number };
        runtime.spawn(async move {
            let listener = tokio::net::TcpListener::from_std(listener).expect("a listener");
            let sessions = SessionServiceServer::new(service.clone()).max_decoding_message_size(8 << 20);
            let rooms = RoomServiceServer::new(service.clone());
            let queues = QueueServiceServer::new(service).max_decoding_message_size(8 << 20);
            let server = Server::builder().add_service(sessions).add_service(rooms).add_service(queues);
            let incoming = TcpIncoming::from(listener).with_nodelay(Some(true));
            server.serve_with_incoming(incoming).await.expect("serving on loopback");
        });
        Host { address, runtime: Some(runtime) }
    }
}

impl Drop for Host {
    fn drop(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

#[derive(Clone)]
struct Service {
    cluster: Arc<Cluster>,
    number: usize,
}

impl Service {
    fn leading(&self, _metadata: &MetadataMap) -> Result<(), Status> {
        self.cluster.state.lock().calls += 1;
        if self.cluster.seen.borrow().leader == self.number { Ok(()) } else { Err(self.cluster.not_leader()) }
    }

    fn attach(&self, hello: v1::Hello) -> Result<(u64, u64, v1::Welcome), Status> {
        let mut state = self.cluster.state.lock();
        state.hellos.push(hello.clone());
        if hello.room != "rooms/lab" {
            return Err(ApiError::new(ErrorReason::RoomNotFound, "no such room").into());
        }
        let resumed = !hello.resume_token.is_empty();
        let session = if resumed {
            let token: [u8; 16] = hello.resume_token[..].try_into().expect("a token of this cluster");
            let (session, presented) = token.split_at(8);
            let session = u64::from_be_bytes(session.try_into().expect("8 bytes"));
            let record = state.sessions.get_mut(&session).expect("a known session");
            if u64::from_be_bytes(presented.try_into().expect("8 bytes")) < record.attachment {
                return Err(ApiError::new(ErrorReason::Superseded, "a newer attachment exists").into());
            }
            session
        } else {
            state.sessions.len() as u64 + 1
        };
        let record = state.sessions.entry(session).or_default();
        record.attachment += 1;
        let attachment = record.attachment;
        let token = [session.to_be_bytes(), attachment.to_be_bytes()].concat();
        let welcome =
            v1::Welcome { resume_token: token.into(), room_uid: "uid".to_owned(), resumed, ..Default::default() };
        drop(state);
        self.cluster.seen.send_modify(|seen| seen.attached += 1);
        Ok((session, attachment, welcome))
    }

    /// Applies a SendItems frame. If the client is resending a frame that was already applied, returns the earlier
    /// response instead.
    fn send(&self, session: u64, frame: &v1::ClientFrame, request: v1::SendItemsRequest) -> Result<Body, Status> {
        let mut state = self.cluster.state.lock();
        let State { sessions, items, violations, .. } = &mut *state;
        let record = sessions.get_mut(&session).expect("an attached session");
        record.outcomes = record.outcomes.split_off(&(frame.acknowledged + 1));
        if frame.sequence <= record.last {
            return match record.outcomes.get(&frame.sequence) {
                Some(outcome) => Ok(Body::SendItems(outcome.clone())),
                None => {
                    violations.push(format!("{} was sent again after it was acknowledged", frame.sequence));
                    Err(ApiError::new(ErrorReason::NotApplied, "no outcome is kept").into())
                }
            };
        }
        record.last = frame.sequence;
        let response = sent(items.len() as u64 + 1);
        record.outcomes.insert(frame.sequence, response.clone());
        if record.outcomes.len() > 1_024 {
            violations.push("more than 1,024 frames in flight".to_owned());
        }
        items.extend(request.items.into_iter().map(|item| item.body));
        let applied = items.len();
        drop(state);
        self.cluster.seen.send_modify(|seen| seen.applied = applied);
        Ok(Body::SendItems(response))
    }

    /// Makes this host give up leadership once the cluster has applied the number of items given to `step_down_after`.
    /// Returns true if the host stepped down.
    fn step_down_if_item_count_reached(&self) -> bool {
        let mut state = self.cluster.state.lock();
        let applied = state.items.len();
        let down = state.step_down_after.take_if(|after| applied >= *after).is_some();
        drop(state);
        if down {
            self.cluster.lead(self.number + 1);
        }
        down
    }

    fn is_withholding_replies(&self) -> bool {
        let state = self.cluster.state.lock();
        state.mute_after.is_some_and(|after| state.items.len() > after)
    }

    async fn serve(
        self,
        session: u64,
        mut inbound: Streaming<v1::ClientFrame>,
        outbound: mpsc::Sender<Result<v1::ServerFrame, Status>>,
    ) {
        let mut seen = self.cluster.seen.subscribe();
        let farewells = seen.borrow_and_update().farewells;
        loop {
            let frame = tokio::select! {
                frame = inbound.message() => frame,
                changed = seen.changed() => {
                    changed.expect("the cluster lives");
                    let now = *seen.borrow_and_update();
                    if now.hung == Some(self.number) {
                        return std::future::pending().await;
                    }
                    if now.leader != self.number {
                        let _ = outbound.send(Err(self.cluster.not_leader())).await;
                        return;
                    }
                    if now.farewells != farewells {
                        let body = Some(Body::GoAway(v1::GoAway::default()));
                        let _ = outbound.send(Ok(v1::ServerFrame { body, ..Default::default() })).await;
                        return;
                    }
                    continue;
                }
            };
            let Ok(Some(frame)) = frame else { return };
            if self.step_down_if_item_count_reached() {
                let _ = outbound.send(Err(self.cluster.not_leader())).await;
                return;
            }
            let Some(reply) = self.answer(session, frame) else { continue };
            if !self.is_withholding_replies() && outbound.send(Ok(reply)).await.is_err() {
                return;
            }
        }
    }

    fn answer(&self, session: u64, mut frame: v1::ClientFrame) -> Option<v1::ServerFrame> {
        let body = match frame.body.take() {
            Some(Asked::SendItems(request)) => self.send(session, &frame, request),
            Some(Asked::ReceiveItems(_)) => Ok(Body::ReceiveItems(v1::ReceiveItemsResponse::default())),
            Some(Asked::Ping(_)) => Ok(Body::Pong(v1::Pong {})),
            None => {
                let mut state = self.cluster.state.lock();
                let record = state.sessions.get_mut(&session).expect("an attached session");
                record.outcomes = record.outcomes.split_off(&(frame.acknowledged + 1));
                return None;
            }
            _ => Err(ApiError::unimplemented("this frame").into()),
        };
        let body = body.unwrap_or_else(|status| Body::Status(conclave_proto::status::to_session_frame_status(&status)));
        Some(v1::ServerFrame { reply_to: frame.sequence, body: Some(body), ..Default::default() })
    }
}

#[tonic::async_trait]
impl SessionService for Service {
    async fn get_limits(&self, _: Request<v1::GetLimitsRequest>) -> Result<Response<v1::GetLimitsResponse>, Status> {
        Ok(Response::new(conclave_proto::limits::told()))
    }

    async fn connect(
        &self,
        request: Request<Streaming<v1::ClientFrame>>,
    ) -> Result<Response<BoxStream<v1::ServerFrame>>, Status> {
        let (metadata, _, mut inbound) = request.into_parts();
        let Some(v1::ClientFrame { body: Some(Asked::Hello(hello)), .. }) = inbound.message().await? else {
            return Err(ApiError::hello_expected().into());
        };
        self.leading(&metadata)?;
        let (session, _attachment, welcome) = self.attach(hello)?;
        let (outbound, replies) = mpsc::channel(16);
        let welcome = v1::ServerFrame { body: Some(Body::Welcome(welcome)), ..Default::default() };
        outbound.send(Ok(welcome)).await.map_err(|_| Status::internal("nobody reads"))?;
        tokio::spawn(self.clone().serve(session, inbound, outbound));
        Ok(Response::new(Box::pin(ReceiverStream::new(replies))))
    }
}

/// Builds the response to a send whose item got position `first_item`.
fn sent(first_item: u64) -> v1::SendItemsResponse {
    v1::SendItemsResponse { first_item, revision: first_item, duplicates: Vec::new() }
}

fn delivery(item: u64, body: &Bytes) -> v1::Event {
    let id = Some(v1::DeliveryId { item, attempt: 1 });
    let delivery = v1::Delivery { id, body: body.clone(), ..Default::default() };
    v1::Event { revision: item, kind: Some(v1::event::Kind::Delivery(delivery)), ..Default::default() }
}

/// Builds a request that sends one item with this body.
pub fn send(body: impl Into<Bytes>) -> v1::SendItemsRequest {
    let item = v1::NewItem { body: body.into(), ..Default::default() };
    v1::SendItemsRequest { parent: "rooms/lab/queues/jobs".to_owned(), items: vec![item], ..Default::default() }
}

/// The body of item `number`.
pub fn body(number: usize) -> Bytes {
    Bytes::from(format!("item {number}"))
}
