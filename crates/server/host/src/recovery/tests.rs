use conclave_cluster::{ClusterToken, GroupState, Origin, Placement, Secret, TableRevision};
use conclave_room::operation::CreateRoom;
use conclave_room::{Command, Outcome};
use conclave_storage::{KeyRange, MemoryEngine};
use conclave_types::{Epoch, GroupId, ReplicaId, Revision, RoomUid, Slot};
use tempfile::TempDir;

use super::*;

const NOW: Timestamp = Timestamp(1_800_000_000_000);
const WRITTEN: Timestamp = Timestamp(5);
const KEPT: ShardId = ShardId(0);
const MISSING: ShardId = ShardId(1);

/// A stopped host that has the metadata and one of two shards.
struct Survivor {
    path: TempDir,
    engine: Arc<MemoryEngine>,
}

fn token() -> ClusterToken {
    "the token of the tests".parse().unwrap()
}

pub(crate) fn table() -> ClusterTable {
    let shard =
        Placement { epoch: Epoch(1), state: GroupState::Active, replicas: vec![], preferred_leader: ReplicaId(1) };
    let unplaced = ClusterTable {
        cluster: ClusterUuid([9; 16]),
        revision: TableRevision(1),
        replication: 1,
        secret: Secret::new([5; 32]),
        feature_level: FeatureLevel::LATEST,
        next_replica: ReplicaId(1_000),
        nodes: Default::default(),
        meta_replicas: Vec::new(),
        grouping: conclave_cluster::Grouping::single(vec![shard; 2]),
        projects: Default::default(),
        token_keys: Default::default(),
        token_history: Default::default(),
        access: Default::default(),
        moves: Default::default(),
    };
    let node = NodeUuid([1; 16]);
    let host = Node { node, address: "a:1".into(), zone: String::new(), state: NodeState::Up, store: 1 };
    recovery::table_of_one_host(&unplaced, unplaced.cluster, host).unwrap()
}

impl Survivor {
    fn of(table: &ClusterTable) -> Survivor {
        let survivor = Survivor { path: TempDir::new().unwrap(), engine: Arc::new(MemoryEngine::new()) };
        DataFolder::open(survivor.path.path(), &token(), Origin::Joined).unwrap();
        survivor.engine.write(recovery::installing(&*survivor.engine, table).unwrap()).unwrap();
        survivor.erase(MISSING.single_group());
        survivor
    }

    fn erase(&self, group: GroupId) {
        let range = KeyRange { from: group.0.to_be_bytes().into(), to: (group.0 + 1).to_be_bytes().into() };
        let mut writes = WriteBatch::new();
        writes.delete_range(Family::Log, range.clone());
        writes.delete_range(Family::State, range);
        self.engine.write(writes).unwrap();
    }

    fn create_room(&self, shard: ShardId) -> (RoomUid, Revision) {
        let create = CreateRoom {
            slot: Slot(7),
            project: "acme".parse().unwrap(),
            room: "lab".parse().unwrap(),
            metadata: Default::default(),
            annotations: Default::default(),
        };
        let commands = vec![Command { origin: conclave_room::Origin::Host, operation: create.into() }];
        let tables = EngineTables(&*self.engine);
        let (applied, writes) = conclave_room::apply(shard, WRITTEN, commands, &tables).unwrap();
        self.engine.write(batch_of(writes)).unwrap();
        self.engine.sync().unwrap();
        let Outcome::RoomCreated { room, revision } = applied.outcomes[0] else { panic!("{applied:?}") };
        (room, revision)
    }

    fn plan(&self) -> Result<Recovery, RecoveryError> {
        Recovery::plan(DataFolder::open_for_recovery(self.path.path(), &token())?, self.engine.clone(), NOW)
    }

    fn open_as_host(&self) -> Result<DataFolder, FolderError> {
        DataFolder::open_existing_node_folder(self.path.path(), &token())
    }
}

#[test]
fn plan_reports_a_missing_shard_and_writes_nothing() {
    let survivor = Survivor::of(&table());
    survivor.create_room(KEPT);
    let kept = ShardReport { shard: KEPT, has_replica: true, last_write: Some(WRITTEN), unconfirmed_entries: 0 };
    let missing = ShardReport { shard: MISSING, has_replica: false, last_write: None, unconfirmed_entries: 0 };
    assert_eq!(survivor.plan().unwrap().shards, [kept, missing]);
    assert_eq!(survivor.engine.unsynced_batches(), 0);
    assert!(!survivor.open_as_host().unwrap().is_recovered());
}

#[test]
fn folder_without_metadata_or_of_a_newer_version_is_refused() {
    let survivor = Survivor::of(&ClusterTable { feature_level: FeatureLevel(FeatureLevel::LATEST.0 + 1), ..table() });
    assert!(matches!(survivor.plan(), Err(RecoveryError::TooOld(_))));
    survivor.erase(GroupId::META);
    assert!(matches!(survivor.plan(), Err(RecoveryError::NoMetadata)));
}

#[test]
fn recovery_that_crashed_after_any_write_keeps_hosts_out_and_can_be_repeated() {
    // One write for the room, one for each shard, and one for the table.
    const WRITES: usize = 4;
    for kept_writes in 0..=WRITES {
        let survivor = Survivor::of(&table());
        let (room, _) = survivor.create_room(KEPT);
        let interrupted = survivor.plan().unwrap();
        interrupted.folder.begin_recovery().unwrap();
        interrupted.rewrite_store(&ClusterTable { cluster: ClusterUuid([8; 16]), ..table() }).unwrap();
        assert_eq!(survivor.engine.unsynced_batches(), WRITES);
        survivor.engine.crash_keeping(kept_writes);
        assert!(matches!(survivor.open_as_host(), Err(FolderError::RecoveryInterrupted { .. })));

        let cluster = survivor.plan().unwrap().run("b:1".into(), String::new()).unwrap();
        survivor.engine.crash();
        let folder = survivor.open_as_host().unwrap();
        let stored = recovery::newest_table(&*survivor.engine).unwrap().unwrap();
        assert_eq!((folder.cluster(), stored.cluster), (Some(cluster), cluster));
        assert_eq!(stored.replicas_held_by(folder.node()), 3);
        assert_eq!(token().root_key(&stored), token().root_key(&table()));
        let skipped = read::skipped_revisions(&EngineTables(&*survivor.engine), KEPT, room).unwrap();
        assert!(skipped.contains(Revision(2)));
        assert!(survivor.create_room(MISSING).1.0 > NOW.0, "the name of a lost room repeats revisions");
    }
}

#[test]
fn new_cluster_regroups_like_the_former_one_unless_that_is_paused() {
    for is_paused in [false, true] {
        let mut former = table();
        former.grouping.regroups = true;
        let survivor = Survivor::of(&former);
        let mut recovery = survivor.plan().unwrap();
        if is_paused {
            recovery.pause_regrouping();
        }
        recovery.run("b:1".into(), String::new()).unwrap();
        assert_eq!(recovery::newest_table(&*survivor.engine).unwrap().unwrap().grouping.regroups, !is_paused);
    }
}
