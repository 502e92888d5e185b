use std::sync::atomic::{AtomicU64, Ordering};

use conclave_access::{Verified, Verifier};
use conclave_cluster::{Secret, TableRevision};
use conclave_types::{ClusterUuid, FeatureLevel, ReplicaId};
use futures::FutureExt;

use super::*;

struct ManualClock(AtomicU64);

impl Clock for ManualClock {
    fn wall(&self) -> Timestamp {
        Timestamp(self.0.load(Ordering::SeqCst))
    }

    fn monotonic(&self) -> Duration {
        Duration::ZERO
    }
}

fn cluster_token() -> ClusterToken {
    "the token of this test".parse().unwrap()
}

fn table(revision: u64, projects: &[&str]) -> Option<Arc<ClusterTable>> {
    Some(Arc::new(ClusterTable {
        cluster: ClusterUuid([9; 16]),
        revision: TableRevision(revision),
        replication: 1,
        secret: Secret::new([5; 32]),
        feature_level: FeatureLevel::LATEST,
        next_replica: ReplicaId(1_000),
        nodes: Default::default(),
        meta_replicas: Vec::new(),
        shards: Vec::new(),
        projects: projects.iter().map(|project| project.parse().unwrap()).collect(),
        token_keys: Default::default(),
        access: Default::default(),
        moves: Default::default(),
    }))
}

fn project_tokens_and_clock(tables: TableWatch) -> (Arc<ProjectTokenCache>, Arc<ManualClock>) {
    let clock = Arc::new(ManualClock(AtomicU64::new(1_700_000_000_000)));
    (ProjectTokenCache::new(tables, cluster_token(), clock.clone()), clock)
}

#[tokio::test]
async fn mesh_token_has_all_permissions_in_a_known_project_and_is_not_issued_for_an_unknown_one() {
    let (tables, watched) = watch::channel(None);
    let (tokens, clock) = project_tokens_and_clock(watched);
    assert_eq!(tokens.token("shop"), None, "no table has arrived");
    let table = table(1, &["shop"]);
    tables.send_replace(table.clone());
    assert_eq!((tokens.token("other"), tokens.token("Not a name")), (None, None));
    let (token, verifier) = (tokens.token("shop").unwrap(), Verifier::new(cluster_token(), None));
    let verified = verifier.verify(&token, &table.unwrap(), clock.wall()).await.unwrap();
    let Verified::Caller(caller) = verified else { panic!("not a participant token") };
    assert_eq!((caller.claims.project.as_str(), caller.claims.participant.as_str()), ("shop", PARTICIPANT));
    assert_eq!((&caller.claims.rooms, &caller.claims.rights), (&AccessibleRooms::All, &Rights::owner()));
}

#[test]
fn token_is_renewed_only_after_an_hour_or_when_projects_or_credentials_change() {
    let (tables, watched) = watch::channel(table(1, &["shop"]));
    let (tokens, clock) = project_tokens_and_clock(watched);
    let first = tokens.token("shop").unwrap();
    clock.0.fetch_add(RENEW_AFTER_MS - 1, Ordering::SeqCst);
    tables.send_replace(table(2, &["shop"]));
    assert_eq!(tokens.token("shop").unwrap(), first);
    clock.0.fetch_add(1, Ordering::SeqCst);
    let second = tokens.token("shop").unwrap();
    assert_ne!(second, first);
    clock.0.fetch_add(1, Ordering::SeqCst);
    tables.send_replace(table(3, &["shop", "other"]));
    assert_ne!(tokens.token("shop").unwrap(), second);
}

#[test]
fn revocation_watchers_are_notified_only_when_the_set_of_accepted_credentials_changes() {
    let (tables, watched) = watch::channel(table(1, &["shop"]));
    let (tokens, _) = project_tokens_and_clock(watched);
    let mut following = Box::pin(tokens.follow_table());
    assert_eq!(following.as_mut().now_or_never(), None);
    let revocations = tokens.revocations();
    for (next, fires) in [(table(2, &["shop"]), false), (table(3, &["shop", "other"]), true)] {
        tables.send_replace(next);
        assert_eq!(following.as_mut().now_or_never(), None);
        assert_eq!(revocations.has_changed().unwrap(), fires);
    }
}
