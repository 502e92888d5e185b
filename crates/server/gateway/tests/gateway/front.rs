//! Test fixture that starts a real gateway in front of the test's hosts.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use conclave_auth::{AccessibleRooms, NewTokenContents, Rights, Role, mint};
use conclave_cluster::{
    ClusterTable, GroupState, KeyId, LeaderHint, LeaderHints, Node, NodeState, Placement, Replica, Secret,
    TableRevision, TokenKey,
};
use conclave_gateway::{Gateway, GatewayOptions};
use conclave_proto::v1::ClientFrame;
use conclave_proto::v1::ServerFrame;
use conclave_proto::v1::session_service_client::SessionServiceClient;
use conclave_types::{Clock, ClusterUuid, Epoch, NodeUuid, ReplicaId, ShardId, Timestamp};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;
use tonic::transport::{Channel, Endpoint};
use tonic::{CancellationHandle, Request, Streaming};

use crate::await_with_timeout;

pub const SHARDS: u64 = 4;

struct SystemClock(Instant);

impl Clock for SystemClock {
    fn wall(&self) -> Timestamp {
        let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).expect("after 1970");
        Timestamp(now.as_millis() as u64)
    }

    fn monotonic(&self) -> Duration {
        self.0.elapsed()
    }
}

pub struct Front {
    pub address: String,
    pub stop: CancellationToken,
    pub served: JoinHandle<()>,
    hosts: Vec<String>,
    table: watch::Sender<Option<Arc<ClusterTable>>>,
    leaders: watch::Sender<Arc<LeaderHints>>,
}

impl Front {
    /// Starts a gateway for the hosts at these addresses. Each host holds every shard, and the first is the preferred
    /// leader.
    pub async fn start(hosts: Vec<String>, options: GatewayOptions) -> Front {
        let front = Front::start_without_cluster_table(hosts, options).await;
        front.answer();
        front
    }

    /// Starts a gateway that has not received the cluster table yet.
    pub async fn start_without_cluster_table(hosts: Vec<String>, options: GatewayOptions) -> Front {
        Front::start_with_gateway_setup(|_| {}, hosts, options).await
    }

    /// Like [`Front::start_without_cluster_table`], but calls `prepare` before the gateway serves.
    pub async fn start_with_gateway_setup(
        prepare: impl FnOnce(&mut Gateway),
        hosts: Vec<String>,
        options: GatewayOptions,
    ) -> Front {
        let (table, watched) = watch::channel(None);
        let (leaders, hints) = watch::channel(Arc::default());
        let clock = Arc::new(SystemClock(Instant::now()));
        let meta = conclave_cluster::MetaClient::new("the token of a scripted cluster".parse().unwrap());
        let mut gateway = Gateway::new(options, meta, watched, hints, clock);
        prepare(&mut gateway);
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let stop = CancellationToken::new();
        let serving = gateway.serve(listener, stop.clone());
        let served = tokio::spawn(serving);
        Front { address, stop, served, hosts, table, leaders }
    }

    /// Gives the gateway a cluster table of the latest feature level, and waits until it serves that level's methods.
    pub async fn raise_feature_level(&self) {
        let feature_level = conclave_types::FeatureLevel::LATEST;
        self.table.send_replace(Some(Arc::new(ClusterTable { feature_level, ..table(&self.hosts) })));
        let client = conclave_client::Client::connect(&self.address, &token()).await.unwrap();
        crate::await_with_timeout(async { while client.get_caller(Default::default()).await.is_err() {} }).await;
    }

    /// Makes the cluster table available to the gateway under test.
    pub fn answer(&self) {
        self.table.send_replace(Some(Arc::new(table(&self.hosts))));
    }

    /// Announces that host `number` leads all shards in `term`.
    pub fn announce(&self, number: usize, term: u64) {
        self.announce_only(0..SHARDS as u16, number, term);
    }

    /// Announces that host `number` leads these shards in `term`, and that no host leads the others.
    pub fn announce_only(&self, shards: impl IntoIterator<Item = u16>, number: usize, term: u64) {
        let hint = |shard: u16| LeaderHint {
            shard: ShardId(shard),
            term,
            replica: ReplicaId(u64::from(shard) * 10 + number as u64 + 1),
            address: self.hosts[number].clone(),
        };
        self.leaders.send_replace(Arc::new(shards.into_iter().map(hint).collect()));
    }

    pub async fn channel(&self) -> Channel {
        channel_to(&self.address).await
    }

    /// Opens a raw session stream without the client library, so that the test sees every frame.
    pub async fn stream(&self, first: ClientFrame) -> (mpsc::Sender<ClientFrame>, Streaming<ServerFrame>) {
        let (frames, stream, _) = open_session_stream_on_channel(self.channel().await, first).await;
        (frames, stream)
    }
}

pub async fn channel_to(address: &str) -> Channel {
    Endpoint::from_shared(format!("http://{address}")).unwrap().connect().await.unwrap()
}

/// Opens a session stream like [`Front::stream`], but over the given channel. Also returns a handle that cancels the
/// call.
pub async fn open_session_stream_on_channel(
    channel: Channel,
    first: ClientFrame,
) -> (mpsc::Sender<ClientFrame>, Streaming<ServerFrame>, CancellationHandle) {
    let (frames, waiting) = mpsc::channel(64);
    frames.send(first).await.unwrap();
    let mut request = request_with_valid_token(ReceiverStream::new(waiting));
    let cancel = request.cancellation_handle();
    let mut service = SessionServiceClient::new(channel);
    (frames, await_with_timeout(service.connect(request)).await.unwrap().into_inner(), cancel)
}

/// Wraps a message in a request with a valid token.
pub fn request_with_valid_token<T>(message: T) -> Request<T> {
    let mut request = Request::new(message);
    request.metadata_mut().insert("authorization", format!("Bearer {}", token()).parse().unwrap());
    request
}

pub fn token() -> String {
    signed(6, Duration::from_secs(3_600))
}

pub fn token_of(participant: &str) -> String {
    signed_for(participant, 6, Duration::from_secs(3_600))
}

pub fn signed(secret: u8, lifetime: Duration) -> String {
    signed_for("ada", secret, lifetime)
}

fn signed_for(participant: &str, secret: u8, lifetime: Duration) -> String {
    let project = "demo".parse().unwrap();
    let key = conclave_auth::TokenKey { kid: "first".to_owned(), project, secret: Arc::from([secret; 32]) };
    let participant = participant.parse().unwrap();
    let (rooms, rights) = (AccessibleRooms::All, Rights::admin());
    let spec = NewTokenContents { participant, role: Role::User, rooms, rights, lifetime };
    // Backdate the token by ten seconds, so that a token with a short lifetime is already expired.
    let signed_at = Timestamp(SystemClock(Instant::now()).wall().0 - 10_000);
    mint(&key, &spec, signed_at)
}

fn table(hosts: &[String]) -> ClusterTable {
    let node = |number: usize| NodeUuid([number as u8 + 1; 16]);
    let project: conclave_types::ProjectId = "demo".parse().unwrap();
    let kid: KeyId = "first".parse().unwrap();
    let shard = |shard: u64| {
        let replica = |number: usize| Replica {
            replica: ReplicaId(shard * 10 + number as u64 + 1),
            node: node(number),
            store: 1,
        };
        Placement {
            epoch: Epoch(1),
            state: GroupState::Active,
            replicas: (0..hosts.len()).map(replica).collect(),
            preferred_leader: ReplicaId(shard * 10 + 1),
        }
    };
    let nodes = hosts.iter().enumerate().map(|(number, address)| {
        let address = address.clone();
        (node(number), Node { node: node(number), address, zone: String::new(), state: NodeState::Up, store: 1 })
    });
    ClusterTable {
        cluster: ClusterUuid([9; 16]),
        revision: TableRevision(1),
        replication: 3,
        secret: Secret::new([5; 32]),
        feature_level: conclave_types::FeatureLevel::FIRST,
        next_replica: ReplicaId(1_000),
        nodes: nodes.collect(),
        meta_replicas: vec![Replica { replica: ReplicaId(1), node: node(0), store: 1 }],
        moves: Default::default(),
        grouping: conclave_cluster::Grouping::single((0..SHARDS).map(shard).collect()),
        projects: BTreeSet::from([project.clone()]),
        token_keys: BTreeMap::from([(
            kid.clone(),
            TokenKey { kid, project, secret: Secret::new([6; 32]), is_encrypted: false },
        )]),
        token_history: Default::default(),
        access: Default::default(),
    }
}
