//! Runs the hosts of a test cluster. Each has its own runtime, so that killing a host stops all its tasks.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use conclave_auth::{AccessibleRooms, Claims, Rights, Role, RootKey};
use conclave_cluster::{
    ClusterOptions, ClusterTable, ClusterToken, DataFolder, FoundingOptions, GroupState, LeaderHint, MetaClient,
    MetaCommand, Origin, TableClient, TableWatch,
};
use conclave_host::{Blocking, Host, HostOptions, HostResources};
use conclave_network::Network;
use conclave_proto::internal::v1::GetHostStatusResponse;
use conclave_raft::{Group, LogSyncer, LogWriter, RaftOptions, Step};
use conclave_storage::MemoryEngine;
use conclave_types::{Clock, RoomName, ShardId, Timestamp};
use tokio::net::TcpListener;
use tokio::runtime::{Builder, Runtime};
use tokio::task::spawn_blocking;
use tokio::time::timeout;
use tonic::{Code, Status};

use crate::calls::Caller;

/// Maximum time that a test waits for a condition.
pub const PATIENCE: Duration = Duration::from_secs(20);
/// Delay before a call is retried, unless a new leader is announced earlier.
const RETRY_PAUSE: Duration = Duration::from_millis(50);
/// Polling interval for conditions that send no notification.
const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// Wall clock time at which every test cluster starts.
const EPOCH_MS: u64 = 1_700_000_000_000;

/// A clock that follows real time and that a test can advance or skew.
pub struct TestClock {
    began: Instant,
    passed_ms: AtomicU64,
    jumped_ms: AtomicU64,
}

impl TestClock {
    fn new() -> Arc<Self> {
        Arc::new(TestClock { began: Instant::now(), passed_ms: 0.into(), jumped_ms: 0.into() })
    }

    /// Advances both the wall clock and the monotonic clock instantly.
    pub fn advance(&self, by: Duration) {
        self.passed_ms.fetch_add(by.as_millis() as u64, Ordering::SeqCst);
    }

    /// Moves the wall clock forward by `by`, but not the monotonic clock. The wall clock is wrong from then on.
    pub fn jump(&self, by: Duration) {
        self.jumped_ms.fetch_add(by.as_millis() as u64, Ordering::SeqCst);
    }

    /// Sets the wall clock back to the true time.
    pub fn correct(&self) {
        self.jumped_ms.store(0, Ordering::SeqCst);
    }

    /// Returns the true time, which is the wall clock's time without the offsets that the test has injected.
    pub fn right(&self) -> Timestamp {
        Timestamp(EPOCH_MS).plus_ms(self.monotonic().as_millis() as u64)
    }
}

impl Clock for TestClock {
    fn wall(&self) -> Timestamp {
        self.right().plus_ms(self.jumped_ms.load(Ordering::SeqCst))
    }

    fn monotonic(&self) -> Duration {
        self.began.elapsed() + Duration::from_millis(self.passed_ms.load(Ordering::SeqCst))
    }
}

/// Initial configuration of a test cluster.
pub struct ClusterConfig {
    pub hosts: usize,
    pub shards: u16,
    pub replication: usize,
    /// Time by which each host's wall clock starts ahead, indexed by host. A host without an entry starts with the
    /// correct time.
    pub ahead: Vec<Duration>,
    /// Delay between a document's first edit and the moment when the host automatically saves a version of the
    /// document.
    pub version_interval: Option<Duration>,
}

pub const ONE_HOST: ClusterConfig =
    ClusterConfig { hosts: 1, shards: 2, replication: 1, ahead: Vec::new(), version_interval: None };
/// Three hosts with a single shard, so that one host leads all rooms.
pub const THREE_HOSTS: ClusterConfig =
    ClusterConfig { hosts: 3, shards: 1, replication: 3, ahead: Vec::new(), version_interval: None };

/// A busy machine stalls a host for longer than the lease of [`RaftOptions::for_tests`], which would depose its leaders.
fn raft_options() -> RaftOptions {
    let RaftOptions { election_timeout_min, election_timeout_max, .. } = RaftOptions::default();
    RaftOptions { election_timeout_min, election_timeout_max, ..RaftOptions::for_tests() }
}

fn cluster_token() -> ClusterToken {
    "the token of the host tests".parse().expect("a valid token")
}

/// The state of a test host that is kept when the host is killed and restarted.
struct HostState {
    address: String,
    hosts: Vec<String>,
    founding: FoundingOptions,
    folder: tempfile::TempDir,
    engine: Arc<MemoryEngine>,
    clock: Arc<TestClock>,
    version_interval: Option<Duration>,
    memory_bytes: usize,
    max_shard_file_bytes: u64,
    /// The host's TCP listener. It is bound before any host starts, because each host must know the addresses of all
    /// hosts.
    listener: Option<std::net::TcpListener>,
}

struct Running {
    host: Host,
    runtime: Option<Runtime>,
}

impl Drop for Running {
    fn drop(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

pub struct Cluster {
    seeds: Vec<HostState>,
    running: Vec<Option<Running>>,
    /// Tracks the cluster's table and leaders, as a gateway does.
    client: TableClient,
}

impl Cluster {
    /// Starts a cluster and waits until all shards are active.
    pub async fn start(founding: ClusterConfig) -> Cluster {
        let mut cluster = Cluster::configure_without_starting(founding);
        for host in 0..cluster.seeds.len() {
            cluster.start_host(host).await;
        }
        for host in 0..cluster.seeds.len() {
            cluster.active(host).await;
        }
        cluster
    }

    /// Starts one host with this budget of memory.
    pub async fn with_memory(bytes: usize) -> Cluster {
        Cluster::with_one_shard(|host| host.memory_bytes = bytes).await
    }

    /// Starts one host whose only shard embeds this much content of files.
    pub async fn with_file_bytes(bytes: u64) -> Cluster {
        Cluster::with_one_shard(|host| host.max_shard_file_bytes = bytes).await
    }

    async fn with_one_shard(configure: impl FnOnce(&mut HostState)) -> Cluster {
        let mut cluster = Cluster::configure_without_starting(ClusterConfig { shards: 1, ..ONE_HOST });
        configure(&mut cluster.seeds[0]);
        cluster.start_host(0).await;
        cluster.active(0).await;
        cluster
    }

    /// Configures a cluster's hosts without starting them.
    pub fn configure_without_starting(founding: ClusterConfig) -> Cluster {
        let bind = |_| {
            let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("a free port");
            listener.set_nonblocking(true).expect("a socket that does not block");
            listener
        };
        let listeners: Vec<_> = (0..founding.hosts).map(bind).collect();
        let address = |listener: &std::net::TcpListener| listener.local_addr().expect("bound").to_string();
        let hosts: Vec<String> = listeners.iter().map(address).collect();
        let options = FoundingOptions {
            shard_count: founding.shards,
            replication: founding.replication,
            ..FoundingOptions::default()
        };
        let seed = |(index, listener): (usize, _)| {
            let clock = TestClock::new();
            clock.jump(founding.ahead.get(index).copied().unwrap_or_default());
            HostState {
                address: hosts[index].clone(),
                hosts: hosts.clone(),
                founding: options.clone(),
                folder: tempfile::tempdir().expect("a folder"),
                engine: Arc::new(MemoryEngine::new()),
                clock,
                version_interval: founding.version_interval,
                memory_bytes: 1 << 30,
                max_shard_file_bytes: conclave_types::file::DEFAULT_MAX_SHARD_FILE_BYTES,
                listener: Some(listener),
            }
        };
        let seeds: Vec<HostState> = listeners.into_iter().enumerate().map(seed).collect();
        let running = seeds.iter().map(|_| None).collect();
        Cluster { seeds, running, client: TableClient::start(hosts, cluster_token()) }
    }

    pub async fn start_host(&mut self, host: usize) {
        self.running[host] = Some(self.seeds[host].start().await);
    }

    /// Waits until this host's copy of the cluster table shows every shard as active.
    pub async fn active(&self, host: usize) -> Arc<ClusterTable> {
        let table = self.running[host].as_ref().expect("a running host").host.table();
        wait_for_matching_cluster_table(table, |table| {
            table.shards().all(|(_, shard)| shard.state == GroupState::Active)
        })
        .await
    }

    /// Kills a host like a power failure: unsynced writes are lost.
    pub async fn kill(&mut self, host: usize) {
        let mut running = self.running[host].take().expect("a running host");
        let runtime = running.runtime.take().expect("a runtime");
        spawn_blocking(move || runtime.shutdown_timeout(PATIENCE)).await.expect("the runtime stops");
        drop(running);
        self.seeds[host].engine.crash();
    }

    /// Kills a host and discards its store. At its next start, the host gets an empty store, whose store number is one
    /// higher.
    pub async fn lose_store(&mut self, host: usize) {
        self.kill(host).await;
        let seed = &mut self.seeds[host];
        let folder = seed.open_host_data_folder();
        folder.verdict().condemn("lost in a test").expect("the verdict is written");
        folder.succeed(0).expect("there are others").expect("it is condemned");
        seed.engine = Arc::new(MemoryEngine::new());
    }

    /// Fetches a host's status from its admin service.
    pub async fn status(&self, host: usize) -> GetHostStatusResponse {
        let client = MetaClient::new(cluster_token());
        client.host_status(&self.seeds[host].address).await.expect("the host answers")
    }

    /// Changes the cluster table, as an operator's command does.
    pub async fn propose(&self, command: MetaCommand) {
        MetaClient::new(cluster_token()).propose(&self.seeds[0].hosts, &command, PATIENCE).await.expect("accepted");
    }

    /// Returns a host's copy of the cluster's table.
    pub fn table_of(&self, host: usize) -> Option<Arc<ClusterTable>> {
        self.running[host].as_ref().expect("a running host").host.table().borrow().clone()
    }

    /// Transfers a host's leaderships to other hosts, as before a planned stop. They may hand them back.
    pub async fn drain(&self, host: usize) {
        self.running[host].as_ref().expect("a running host").host.hand_over_leaderships().await;
    }

    /// Returns a host's replica of the shard that holds `room`.
    pub fn group(&self, host: usize, room: &str) -> Group {
        self.find_group(host, room).expect("a replica")
    }

    /// Like [`Cluster::group`], for a follower: its replica can take up the shard after the table shows it as active.
    pub fn find_group(&self, host: usize, room: &str) -> Option<Group> {
        let groups = self.running[host].as_ref().expect("a running host").host.groups();
        groups.into_iter().find(|group| group.record().active.contains_key(&self.shard_of(room)))
    }

    pub fn clock(&self, host: usize) -> &TestClock {
        &self.seeds[host].clock
    }

    pub fn shared_clock(&self, host: usize) -> Arc<TestClock> {
        self.seeds[host].clock.clone()
    }

    /// Returns a host's storage engine, including unsynced writes.
    pub fn engine(&self, host: usize) -> &MemoryEngine {
        &self.seeds[host].engine
    }

    pub fn address(&self, host: usize) -> &str {
        &self.seeds[host].address
    }

    pub fn node_id(&self, host: usize) -> String {
        let table = self.table_of(host).expect("a table");
        let node = table.nodes_not_removed().find(|node| node.address == self.address(host));
        node.expect("a listed host").node.to_string()
    }

    pub fn table(&self) -> TableWatch {
        self.client.table()
    }

    pub fn shard_of(&self, room: &str) -> ShardId {
        let room: RoomName = room.parse().expect("a room name");
        let slot = conclave_placement::slot(&self.seeds[0].founding.project, &room);
        conclave_placement::shard_of(slot, self.seeds[0].founding.shard_count)
    }

    /// Waits until the hosts report a leader of the room's shard in a term above `term`.
    async fn wait_for_leader_in_later_term(&self, room: &str, term: u64) -> LeaderHint {
        let shard = self.shard_of(room);
        let mut leaders = self.client.leaders();
        let newer = leaders.wait_for(|hints| hints.get(shard).is_some_and(|hint| hint.term > term));
        let hints = timeout(PATIENCE, newer).await.expect("the shard got no leader").expect("hints are watched");
        hints.get(shard).expect("just seen").clone()
    }

    fn host_index_by_address(&self, address: &str) -> usize {
        self.seeds.iter().position(|seed| seed.address == address).expect("a host of this cluster")
    }

    /// Returns the host that leads a room's shard, and its term.
    pub async fn leader(&self, room: &str) -> (usize, u64) {
        let hint = self.wait_for_leader_in_later_term(room, 0).await;
        (self.host_index_by_address(&hint.address), hint.term)
    }

    /// Waits for a leader in a term above `term`, and returns its host and term.
    pub async fn wait_for_next_leader(&self, room: &str, term: u64) -> (usize, u64) {
        let hint = self.wait_for_leader_in_later_term(room, term).await;
        (self.host_index_by_address(&hint.address), hint.term)
    }

    /// Retries a call on the current leader until the result is not UNAVAILABLE, as a gateway does. Returns the result
    /// and the caller that got it.
    pub async fn retry_on_current_leader<T>(
        &self,
        room: &str,
        participant: &str,
        call: impl AsyncFn(&Caller) -> Result<T, Status>,
    ) -> (Caller, Result<T, Status>) {
        let mut leaders = self.client.leaders();
        let tries = async {
            loop {
                leaders.borrow_and_update();
                let caller = self.caller_at_leader(room, participant).await;
                match call(&caller).await {
                    Err(status) if status.code() == Code::Unavailable => {}
                    answer => return (caller, answer),
                }
                // Retry after a pause even without a leader change: the same leader may not be ready yet.
                let _ = timeout(RETRY_PAUSE, leaders.changed()).await;
            }
        };
        timeout(PATIENCE, tries).await.expect("no leader serves")
    }

    /// Creates a room if it is missing. Returns the host that leads it, the term, and a caller connected to that host.
    pub async fn with_room(&self, room: &str, participant: &str) -> (usize, u64, Caller) {
        let (caller, _) =
            self.retry_on_current_leader(room, participant, async |caller| caller.create_room(room).await).await;
        let (leader, term) = self.leader(room).await;
        (leader, term, caller)
    }

    /// Returns claims with all permissions for a participant.
    pub fn claims(&self, participant: &str) -> Claims {
        Claims {
            project: self.seeds[0].founding.project.clone(),
            participant: participant.parse().expect("a participant name"),
            role: Role::User,
            rooms: AccessibleRooms::All,
            rights: Rights::admin(),
            expires: Timestamp(u64::MAX),
            makers: Vec::new(),
            issued_for: None,
        }
    }

    /// Returns the claims of a participant whose only permissions are these scopes.
    pub fn claims_with_scopes(&self, participant: &str, scopes: &[&str]) -> Claims {
        Claims { rights: Rights::from_scopes(scopes).expect("known scopes"), ..self.claims(participant) }
    }

    pub fn root_key(&self) -> RootKey {
        RootKey::new(cluster_token().root_key(&self.table_of(0).expect("a table")))
    }

    /// Returns a test client that calls one host directly, as a gateway would. The client acts for `participant` and
    /// has all permissions.
    pub async fn caller(&self, host: usize, participant: &str) -> Caller {
        let table = wait_for_matching_cluster_table(self.table(), |_| true).await;
        let secret = cluster_token().claims_key(&table);
        let seed = &self.seeds[host];
        Caller::connect(&seed.address, secret, self.claims(participant), seed.clock.clone())
    }

    /// Returns a caller connected to the host that leads a room's shard.
    pub async fn caller_at_leader(&self, room: &str, participant: &str) -> Caller {
        let (leader, _) = self.leader(room).await;
        self.caller(leader, participant).await
    }
}

/// Polls until `holds` returns true; for conditions that send no notification.
pub async fn eventually(what: &str, mut holds: impl FnMut() -> bool) {
    let looks = async {
        while !holds() {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    };
    timeout(PATIENCE, looks).await.unwrap_or_else(|_| panic!("never happened: {what}"));
}

async fn wait_for_matching_cluster_table(
    mut table: TableWatch,
    holds: impl Fn(&ClusterTable) -> bool,
) -> Arc<ClusterTable> {
    let found = table.wait_for(|table| table.as_deref().is_some_and(&holds));
    let found = timeout(PATIENCE, found).await.expect("the table never came to this");
    found.expect("the table is watched").clone().expect("just seen")
}

impl HostState {
    fn open_host_data_folder(&self) -> DataFolder {
        let origin = Origin::founder(self.hosts.clone(), &self.address).expect("a founder");
        DataFolder::open(self.folder.path(), &cluster_token(), origin).expect("a folder")
    }

    async fn start(&mut self) -> Running {
        let runtime = Builder::new_multi_thread().worker_threads(1).enable_all().build().expect("a runtime");
        let folder = self.open_host_data_folder();
        let options = HostOptions {
            cluster: ClusterOptions {
                advertise: self.address.clone(),
                zone: String::new(),
                founding: self.founding.clone(),
                join: Vec::new(),
                network: Network::System,
                balance: Default::default(),
            },
            raft: raft_options(),
            token: cluster_token(),
            version_interval: self.version_interval,
            max_shard_file_bytes: self.max_shard_file_bytes,
            memory_bytes: self.memory_bytes,
            instruments: Arc::default(),
        };
        let (engine, clock) = (self.engine.clone(), self.clock.clone());
        let (bound, address) = (self.listener.take(), self.address.clone());
        let started = runtime.spawn(async move {
            let listener = match bound {
                Some(bound) => TcpListener::from_std(bound),
                None => TcpListener::bind(address).await,
            };
            let incoming = listener.expect("the host's own port").into();
            let parts = HostResources { folder, engine, clock, incoming, blocking: Blocking::Threads };
            Host::start(options, parts, spawn_log_writer_and_syncer).await
        });
        let host = started.await.expect("the start does not panic").expect("the host starts");
        Running { host, runtime: Some(runtime) }
    }
}

fn spawn_log_writer_and_syncer(mut writer: LogWriter, mut syncer: LogSyncer) {
    tokio::spawn(async move { while should_log_task_continue(writer.step().await) {} });
    tokio::spawn(async move { while should_log_task_continue(syncer.step().await) {} });
}

fn should_log_task_continue(step: Step) -> bool {
    match step {
        Step::Done => true,
        Step::Closed => false,
        Step::Fatal(reason) => panic!("a memory engine failed: {reason}"),
    }
}
