//! Tests that each replica compacts documents and removes deleted ones independently, without changing their content.

use bytes::Bytes;
use conclave_document::Replica;
use conclave_proto::v1;
use conclave_room::{DocumentCompactionState, Pairs, TableError, TableReads, read};
use conclave_storage::{EngineView, Family, KeyRange, MemoryEngine};
use conclave_types::{Clocks, DocumentNumber, FeatureLevel, Revision, RoomUid, ShardId};

use super::{NOTES, TEXT, clocks, replica};
use crate::calls::Caller;
use crate::cluster::{Cluster, ONE_HOST, THREE_HOSTS, eventually};

/// Adapter that reads a host's replicated state directly from its storage engine.
struct Tables<'a>(&'a MemoryEngine);

impl TableReads for Tables<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, TableError> {
        self.0.get(Family::State, key).map_err(|error| TableError(error.to_string()))
    }

    fn scan(&self, from: &[u8], to: &[u8]) -> Pairs<'_> {
        let range = KeyRange { from: from.to_vec(), to: to.to_vec() };
        Box::new(self.0.scan(Family::State, range).map(|pair| pair.map_err(|error| TableError(error.to_string()))))
    }
}

const NUMBER: DocumentNumber = DocumentNumber(1);

/// Reader of the stored records of a room's first document. It reads directly from each host's storage engine.
struct Held<'a> {
    cluster: &'a Cluster,
    shard: ShardId,
    room: RoomUid,
}

impl Held<'_> {
    fn header(&self, host: usize) -> Option<DocumentCompactionState> {
        read::local_header(&Tables(self.cluster.engine(host)), self.shard, self.room, NUMBER).expect("readable")
    }

    /// True if the host still stores any content of the document, either compacted or as separate updates.
    fn stores_document_data(&self, host: usize) -> bool {
        let tables = Tables(self.cluster.engine(host));
        let updates = read::document_updates(&tables, self.shard, self.room, NUMBER, Revision(0), 1, usize::MAX);
        self.header(host).is_some() || !updates.expect("readable").is_empty()
    }
}

/// Pushes enough updates to trigger a document compaction.
async fn push_enough_to_trigger_compaction(ada: &Caller, author: &mut Replica, letter: &str) {
    for _ in 0..5 {
        ada.push(NOTES, author.insert(TEXT, 3, &letter.repeat(20_000)).unwrap()).await.unwrap();
    }
}

async fn compacted(cluster: &Cluster) -> (Held<'_>, Caller, Replica) {
    let (_, _, ada) = cluster.with_room("lab", "ada").await;
    let room = ada.get_room("lab").await.unwrap().room.unwrap().uid.parse().unwrap();
    let held = Held { cluster, shard: cluster.shard_of("lab"), room };
    let mut author = replica(1);
    ada.push(NOTES, author.insert(TEXT, 0, "begin").unwrap()).await.unwrap();
    push_enough_to_trigger_compaction(&ada, &mut author, "a").await;
    for host in 0..3 {
        eventually("a base on every replica", || held.header(host).is_some()).await;
    }
    (held, ada, author)
}

/// Asserts that two texts are equal without printing them, because they are long.
fn assert_same_document_text(reader: &Replica, author: &Replica, how: &str) {
    assert!(reader.text(TEXT) == author.text(TEXT), "{how}: the reader has another text");
}

fn after(after_revision: u64) -> v1::OpenDocumentRequest {
    v1::OpenDocumentRequest { name: NOTES.into(), after_revision, ..Default::default() }
}

#[tokio::test]
async fn after_compaction_readers_with_any_state_vector_get_the_same_text() {
    let mut cluster = Cluster::start(THREE_HOSTS).await;
    let (_, ada, mut author) = compacted(&cluster).await;
    let mut old = replica(2);
    ada.sync_replica(NOTES, &mut old).await;
    ada.push(NOTES, author.delete(TEXT, 0, 3).unwrap()).await.unwrap();
    ada.push(NOTES, author.insert(TEXT, 0, "end").unwrap()).await.unwrap();

    ada.sync_replica(NOTES, &mut old).await;
    assert_same_document_text(&old, &author, "by an old vector");
    assert_same_document_text(&ada.read_document(NOTES).await, &author, "by no vector");
    let mut present = replica(3);
    present.apply(&author.diff(&Clocks::new()).unwrap()).unwrap();
    ada.sync_replica(NOTES, &mut present).await;
    assert_same_document_text(&present, &author, "by the newest vector");

    // Kill the leader. The new leader must serve the same text from its own compacted copy of the document.
    let (leader, term) = cluster.leader("lab").await;
    cluster.kill(leader).await;
    cluster.wait_for_next_leader("lab", term).await;
    let (ada, _) = cluster.retry_on_current_leader("lab", "ada", async |caller| caller.get_room("lab").await).await;
    assert_same_document_text(&ada.read_document(NOTES).await, &author, "by no vector, at the next leader");
    let mut early = replica(4);
    early.apply(&replica(5).insert(TEXT, 0, "of its own ").unwrap()).unwrap();
    let live = ada.sync_replica(NOTES, &mut early).await;
    ada.push(NOTES, early.diff(&clocks(&live.state_vector)).unwrap()).await.unwrap();
    assert_same_document_text(&ada.read_document(NOTES).await, &early, "with what was pushed onto the base");
}

#[tokio::test]
async fn reader_resuming_at_a_revision_that_compaction_has_dropped_gets_the_full_document() {
    let cluster = Cluster::start(THREE_HOSTS).await;
    let (held, ada, mut author) = compacted(&cluster).await;
    let first = [0, 1, 2].map(|host| held.header(host).unwrap().base_revision);
    push_enough_to_trigger_compaction(&ada, &mut author, "b").await;
    for (host, first) in first.into_iter().enumerate() {
        eventually("another base", || held.header(host).unwrap().base_revision > first).await;
    }
    let newest = ada.push(NOTES, author.delete(TEXT, 0, 3).unwrap()).await.unwrap();
    ada.push(NOTES, author.insert(TEXT, 0, "end").unwrap()).await.unwrap();
    assert_same_document_text(&ada.read_document(NOTES).await, &author, "by no vector");

    let mut since_the_beginning = ada.open_document(after(1)).await.unwrap();
    let mut reader = replica(4);
    since_the_beginning.until_live(&mut reader).await;
    assert!(since_the_beginning.states > 0);
    assert_same_document_text(&reader, &author, "by a cursor from before what is kept");

    // `newest` is the revision of the text deletion above. A reader that resumes after `newest` receives only the
    // insertion of "end", not the full document.
    let mut since_the_deletion = ada.open_document(after(newest)).await.unwrap();
    since_the_deletion.until_live(&mut replica(5)).await;
    assert_eq!((since_the_deletion.states, since_the_deletion.updates), (0, 1));
}

#[tokio::test]
async fn large_document_is_compacted_in_small_writes_and_keeps_its_text() {
    let cluster = Cluster::start(ONE_HOST).await;
    let level = || cluster.table_of(0).map(|table| table.feature_level);
    eventually("the latest feature level", || level() == Some(FeatureLevel::LATEST)).await;
    let (_, _, ada) = cluster.with_room("lab", "ada").await;
    let room = ada.get_room("lab").await.unwrap().room.unwrap().uid.parse().unwrap();
    let held = Held { cluster: &cluster, shard: cluster.shard_of("lab"), room };
    let mut author = replica(1);
    ada.push(NOTES, author.insert(TEXT, 0, "begin").unwrap()).await.unwrap();
    push_enough_to_trigger_compaction(&ada, &mut author, "a").await;
    eventually("a small base", || held.header(0).is_some()).await;
    for _ in 0..64 {
        ada.push(NOTES, author.insert(TEXT, 3, &"b".repeat(64 << 10)).unwrap()).await.unwrap();
    }
    eventually("a large base", || held.header(0).unwrap().base_bytes > 2 << 20).await;
    let largest = cluster.engine(0).largest_batch_bytes();
    assert!(largest < 1 << 20, "a write of {largest} bytes");
    assert_same_document_text(&ada.read_document(NOTES).await, &author, "after the compaction");
}

#[tokio::test]
async fn deleting_a_document_removes_its_data_from_all_replicas() {
    let cluster = Cluster::start(THREE_HOSTS).await;
    let (held, ada, _) = compacted(&cluster).await;
    let purger = ada.claiming(cluster.claims_with_scopes("ada", &["admin", "purge"]));
    purger.call(v1::DeleteDocumentRequest { name: NOTES.into(), purge: true, ..Default::default() }).await.unwrap();
    for host in 0..3 {
        eventually("nothing is left of it", || !held.stores_document_data(host)).await;
    }
}

#[tokio::test]
async fn deleting_a_room_removes_its_document_data_from_all_replicas() {
    let cluster = Cluster::start(THREE_HOSTS).await;
    let (held, ada, _) = compacted(&cluster).await;
    let purger = ada.claiming(cluster.claims_with_scopes("ada", &["admin", "purge"]));
    purger.call(v1::DeleteRoomRequest { name: "rooms/lab".into(), purge: true, ..Default::default() }).await.unwrap();
    for host in 0..3 {
        eventually("nothing is left of it", || !held.stores_document_data(host)).await;
    }
}

#[tokio::test]
async fn loaded_document_gets_the_updates_that_a_compaction_has_merged() {
    let cluster = Cluster::start(ONE_HOST).await;
    let (_, _, ada) = cluster.with_room("lab", "ada").await;
    let room = ada.get_room("lab").await.unwrap().room.unwrap().uid.parse().unwrap();
    let (held, mut author) = (Held { cluster: &cluster, shard: cluster.shard_of("lab"), room }, replica(1));
    ada.push(NOTES, author.insert(TEXT, 0, "begin").unwrap()).await.unwrap();
    assert_eq!(ada.value_at("/text").await.unwrap(), r#""begin""#);
    for letter in ["a", "b"] {
        let base = || held.header(0).map(|header| header.base_revision);
        let before = base();
        push_enough_to_trigger_compaction(&ada, &mut author, letter).await;
        eventually("a new base", || base() > before).await;
    }
    assert!(ada.value_at("/text").await.unwrap() == format!("{:?}", author.text(TEXT)));
}
