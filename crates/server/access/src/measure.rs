//! Measures the time that verifying a participant token takes, for the benchmark `tls`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use conclave_auth::{AccessibleRooms, NewTokenContents, Rights, Role};
use conclave_cluster::{ClusterTable, ClusterToken, Secret, TableRevision};
use conclave_types::{ClusterUuid, FeatureLevel, ProjectId, ReplicaId, Timestamp};

use crate::{Verifier, signing_key_for_operator};

/// Number of different tokens. The number is large, so that the tokens overflow the processor's fastest caches, as they
/// do on a busy gateway.
const TOKENS: u32 = 10_000;
const CACHED_ROUNDS: u32 = 20;

/// The mean time to verify one token.
#[derive(Debug, Clone, Copy)]
pub struct Verification {
    pub first: Duration,
    pub cached: Duration,
}

/// Measures the mean time to verify a token, both the first time and once the token is cached.
pub async fn verification() -> Verification {
    let project: ProjectId = "bench".parse().expect("a valid project id");
    let cluster_token: ClusterToken = "the token of no real cluster".parse().expect("a valid cluster token");
    let table = ClusterTable {
        cluster: ClusterUuid([1; 16]),
        revision: TableRevision(1),
        replication: 1,
        secret: Secret::new([2; 32]),
        feature_level: FeatureLevel::LATEST,
        next_replica: ReplicaId(1),
        nodes: BTreeMap::new(),
        meta_replicas: Vec::new(),
        moves: Default::default(),
        grouping: conclave_cluster::Grouping::single(Vec::new()),
        projects: BTreeSet::from([project.clone()]),
        token_keys: BTreeMap::new(),
        token_history: Default::default(),
        access: Default::default(),
    };
    let key = signing_key_for_operator(&table, &cluster_token, &project).expect("the project exists");
    let token = |number| {
        let spec = NewTokenContents {
            participant: format!("user-{number}").parse().expect("a valid name"),
            role: Role::User,
            rooms: AccessibleRooms::One("lab".parse().expect("a valid name")),
            rights: Rights::from_scopes(&["queues.send", "sync=notes/*", "state"]).expect("valid scopes"),
            lifetime: Duration::from_secs(3_600),
        };
        conclave_auth::mint(&key, &spec, Timestamp(0))
    };
    let tokens: Vec<String> = (0..TOKENS).map(token).collect();
    let verifier = Verifier::new(cluster_token, None);
    let mean_of = async |rounds: u32| {
        let began = Instant::now();
        for token in (0..rounds).flat_map(|_| &tokens) {
            verifier.verify(token, &table, Timestamp(0)).await.expect("a valid token");
        }
        began.elapsed() / (rounds * TOKENS)
    };
    Verification { first: mean_of(1).await, cached: mean_of(CACHED_ROUNDS).await }
}
