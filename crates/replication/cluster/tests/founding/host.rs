//! One host of a test cluster. It stores its data in memory, but talks to other hosts over the real gRPC transport.

use std::sync::Arc;
use std::time::Duration;

use conclave_cluster::{
    Cluster, ClusterError, ClusterOptions, ClusterTable, ClusterToken, DataFolder, FoundingOptions, LeaderHints,
    Origin, StartError, TableWatch,
};
use conclave_network::Network;
use conclave_raft::{RaftNode, RaftOptions, Step};
use conclave_storage::{Engine, EngineView, Family, KeyRange, MemoryEngine, WriteBatch};
use conclave_transport::{GrpcTransport, LocalIdentity, PeerTransportOptions, peer_service};
use conclave_types::{Clock, NodeUuid, Timestamp};
use parking_lot::Mutex;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio_stream::wrappers::TcpListenerStream;
use tokio_util::sync::CancellationToken;

use crate::TIMEOUT;

pub const SHARDS: u16 = 8;

pub fn token() -> ClusterToken {
    "the token of the tests".parse().unwrap()
}

struct ClockStoppedAtZero;

impl Clock for ClockStoppedAtZero {
    fn wall(&self) -> Timestamp {
        Timestamp(0)
    }

    fn monotonic(&self) -> Duration {
        Duration::ZERO
    }
}

/// The configuration and disk state of a test host, which survive its restarts.
pub struct TestHostSetup {
    pub address: String,
    pub token: ClusterToken,
    pub origin: Origin,
    pub join: Vec<String>,
    folder: Arc<tempfile::TempDir>,
    engine: Arc<MemoryEngine>,
    /// The host's listener. It is bound in advance, because hosts need each other's addresses before any of them
    /// starts. The host takes the listener out of this field when it first starts.
    listener: Mutex<Option<std::net::TcpListener>>,
}

/// Creates `count` hosts configured to found one cluster.
pub fn founders(count: usize) -> Vec<TestHostSetup> {
    let mut seeds: Vec<TestHostSetup> = (0..count).map(|_| TestHostSetup::new(Origin::Joined)).collect();
    let hosts: Vec<String> = seeds.iter().map(|seed| seed.address.clone()).collect();
    for seed in &mut seeds {
        seed.origin = Origin::founder(hosts.clone(), &seed.address).unwrap();
    }
    seeds
}

impl TestHostSetup {
    pub fn new(origin: Origin) -> TestHostSetup {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        listener.set_nonblocking(true).unwrap();
        TestHostSetup {
            address: listener.local_addr().unwrap().to_string(),
            token: token(),
            origin,
            join: Vec::new(),
            folder: Arc::new(tempfile::tempdir().unwrap()),
            engine: Arc::new(MemoryEngine::new()),
            listener: Mutex::new(Some(listener)),
        }
    }

    pub fn hosts(&self) -> Vec<String> {
        match &self.origin {
            Origin::Founder { hosts, .. } => hosts.clone(),
            Origin::Joined => Vec::new(),
        }
    }

    /// Returns the same host's setup with an empty data folder.
    pub fn emptied(&self) -> TestHostSetup {
        TestHostSetup {
            address: self.address.clone(),
            listener: Mutex::default(),
            join: self.join.clone(),
            ..TestHostSetup::new(self.origin.clone())
        }
    }

    /// Returns the same host's setup with a different network address.
    pub fn moved(&self) -> TestHostSetup {
        TestHostSetup {
            join: self.join.clone(),
            folder: self.folder.clone(),
            engine: self.engine.clone(),
            ..TestHostSetup::new(self.origin.clone())
        }
    }

    /// Returns the same host's setup at the address of `other`, which must have stopped.
    pub fn at_address_of(&self, other: &TestHostSetup) -> TestHostSetup {
        TestHostSetup { address: other.address.clone(), listener: Mutex::default(), ..self.moved() }
    }

    /// Returns a setup with a copy of this stopped host's data, at a different network address.
    pub fn copied(&self) -> TestHostSetup {
        let copy = TestHostSetup { join: self.join.clone(), ..TestHostSetup::new(self.origin.clone()) };
        for file in std::fs::read_dir(self.folder.path()).unwrap().map(Result::unwrap) {
            std::fs::copy(file.path(), copy.folder.path().join(file.file_name())).unwrap();
        }
        let mut batch = WriteBatch::new();
        for family in Family::ALL {
            for pair in self.engine.scan(family, KeyRange { from: Vec::new(), to: vec![u8::MAX] }) {
                let (key, value) = pair.unwrap();
                batch.put(family, key, value);
            }
        }
        copy.engine.write(batch).unwrap();
        copy
    }

    /// Waits until this host has stored a state of `node` that `copy` lacks.
    pub async fn wait_until_it_knows_better(&self, node: NodeUuid, copy: &TestHostSetup) {
        let mut poll = tokio::time::interval(Duration::from_millis(10));
        let known = async {
            while !conclave_cluster::starts::would_refuse(&*self.engine, node, 1, &*copy.engine).unwrap() {
                poll.tick().await;
            }
        };
        tokio::time::timeout(TIMEOUT, known).await.expect("the host never met the later state");
    }

    pub async fn start(&self) -> Host {
        self.try_start().await.unwrap()
    }

    pub async fn try_start(&self) -> Result<Host, StartError> {
        let folder = DataFolder::open(self.folder.path(), &self.token, self.origin.clone()).unwrap();
        let identity = LocalIdentity::new(folder.node(), self.token.proof_for_peer_handshake(), folder.cluster());
        let transport = GrpcTransport::new(PeerTransportOptions::default(), identity, Arc::new(ClockStoppedAtZero));
        let engine: Arc<dyn Engine> = self.engine.clone();
        let (raft, mut writer, mut syncer) = RaftNode::new(RaftOptions::for_tests(), engine.clone(), transport.clone());
        let steps = vec![
            tokio::spawn(async move { while matches!(writer.step().await, Step::Done) {} }),
            tokio::spawn(async move { while matches!(syncer.step().await, Step::Done) {} }),
        ];
        let options = ClusterOptions {
            advertise: self.address.clone(),
            zone: String::new(),
            founding: FoundingOptions { shard_count: SHARDS, ..FoundingOptions::default() },
            join: self.join.clone(),
            network: Network::System,
            balance: Default::default(),
        };
        let (led, told) = watch::channel(LeaderHints::default());
        let cluster =
            Cluster::start(options, self.token.clone(), folder, raft.clone(), &transport, engine, told).await?;
        let stop = CancellationToken::new();
        let bound = self.listener.lock().take();
        let listener = match bound {
            Some(listener) => TcpListener::from_std(listener).unwrap(),
            None => TcpListener::bind(&self.address).await.unwrap(),
        };
        let served = tokio::spawn(
            tonic::transport::Server::builder()
                .add_service(peer_service(&transport, raft.handler()))
                .add_service(cluster.meta_service())
                .serve_with_incoming_shutdown(TcpListenerStream::new(listener), stop.clone().cancelled_owned()),
        );
        Ok(Host { cluster, led, transport, raft, steps, stop, served })
    }
}

pub struct Host {
    pub cluster: Cluster,
    /// Channel through which a test sets the shard leaders that this host reports.
    pub led: watch::Sender<LeaderHints>,
    transport: Arc<GrpcTransport>,
    raft: Arc<RaftNode>,
    steps: Vec<JoinHandle<()>>,
    stop: CancellationToken,
    served: JoinHandle<Result<(), tonic::transport::Error>>,
}

impl Host {
    pub async fn failure(&self) -> Arc<ClusterError> {
        let mut failure = self.cluster.failure();
        let failed = tokio::time::timeout(TIMEOUT, failure.wait_for(Option::is_some)).await;
        failed.expect("the host should have failed").unwrap().clone().unwrap()
    }

    pub async fn stop(self) {
        let meta = self.cluster.meta_group();
        self.stop.cancel();
        self.cluster.shutdown().await;
        if let Some(meta) = meta {
            meta.shutdown().await;
        }
        self.transport.shutdown().await;
        self.served.await.unwrap().unwrap();
        // The tasks in `steps` end only when the Raft log's write queue closes. That queue closes once all handles of
        // Raft groups are dropped, so drop them first.
        drop((self.raft, self.cluster));
        for step in self.steps {
            step.await.unwrap();
        }
    }
}

pub async fn wait_for_table_matching(
    mut watch: TableWatch,
    holds: impl Fn(&ClusterTable) -> bool,
) -> Arc<ClusterTable> {
    let found = watch.wait_for(|table| table.as_deref().is_some_and(&holds));
    let found = tokio::time::timeout(TIMEOUT, found).await.expect("the table never came to this");
    found.unwrap().clone().unwrap()
}
