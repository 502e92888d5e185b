//! Tests when documents are loaded and unloaded.

use conclave_auth::{AccessibleRooms, Claims, Rights, Role};
use conclave_proto::v1;
use conclave_types::{ReplicaId, RoomNumber, Slot, Timestamp};
use tokio::time::advance;

use super::*;
use crate::documents::change::PendingChange;
use crate::documents::edits::parse_json_patch;
use crate::documents::{ChangeRequest, Prepared, describe, prepare};
use crate::shard::tests::{propose, start_with_room};
use crate::workers::on_behalf_of;

const TERM: LeaderTerm = LeaderTerm { term: 1, leader: ReplicaId(1) };
const ROOM: RoomUid = RoomUid { slot: Slot(1), number: RoomNumber(1) };
const MIB: usize = 1 << 20;

/// Uses a document while the host has 10 MiB for all.
async fn touch(residents: &Residents, project: &str, document: u32, bytes: usize) {
    advance(Duration::from_millis(1)).await;
    let lease = on_behalf_of(project.parse().unwrap(), residents.lease(TERM, ROOM, DocumentNumber(document))).await;
    residents.account(&lease, bytes, 10 * MIB);
}

fn loaded(residents: &Residents) -> Vec<u32> {
    residents.entries.lock().keys().map(|(_, _, document)| document.0).collect()
}

#[tokio::test(start_paused = true)]
async fn project_that_holds_the_most_loses_its_least_recently_used_document() {
    let residents = Residents::default();
    for (project, document) in [("quiet", 1), ("busy", 2), ("busy", 3), ("busy", 2), ("busy", 4)] {
        touch(&residents, project, document, 3 * MIB).await;
    }
    assert_eq!(loaded(&residents), [1, 2, 4]);
    touch(&residents, "busy", 5, 11 * MIB).await;
    assert_eq!(loaded(&residents), [1, 2, 4], "a document that cannot fit displaces none");
}

#[tokio::test(start_paused = true)]
async fn number_of_small_documents_is_limited() {
    let residents = Residents::default();
    for document in 0..=MAX_DOCUMENTS as u32 {
        touch(&residents, "shop", document, 1).await;
    }
    assert_eq!(loaded(&residents), Vec::from_iter(1..=MAX_DOCUMENTS as u32));
}

#[tokio::test(start_paused = true)]
async fn documents_give_way_to_connections_and_are_unloaded_when_idle() {
    let (residents, memory) = (Residents::default(), HostMemory::new(40 * MIB));
    let checks = async {
        touch(&residents, "shop", 1, 4 * MIB).await;
        touch(&residents, "shop", 2, 4 * MIB).await;
        sleep(2 * TRIM_INTERVAL).await;
        assert_eq!(loaded(&residents), [1, 2]);
        let _connections = memory.connections.share("shop", "ada").charge(6 * MIB);
        sleep(2 * TRIM_INTERVAL).await;
        assert_eq!(loaded(&residents), [2]);
        sleep(MAX_IDLE).await;
        assert!(loaded(&residents).is_empty());
    };
    tokio::select! {
        () = residents.trim_regularly(&memory, Blocking::Inline) => unreachable!(),
        () = checks => {}
    }
}

fn claims() -> Claims {
    Claims {
        project: "shop".parse().unwrap(),
        participant: "ada".parse().unwrap(),
        role: Role::User,
        rooms: AccessibleRooms::All,
        rights: Rights::default(),
        expires: Timestamp(u64::MAX),
        makers: Vec::new(),
        issued_for: None,
    }
}

/// The one document of a shard that is led here.
struct Board(Arc<Shard>, RoomUid);

impl Board {
    async fn start() -> Board {
        let (shard, room) = start_with_room().await;
        let board = Board(shard, room);
        board.store(board.prepare(0).await).await;
        board
    }

    async fn prepare(&self, count: usize) -> Box<PendingChange> {
        let change = parse_json_patch(&format!(r#"[{{"op":"add","path":"/board/count","value":{count}}}]"#)).unwrap();
        let path = "board".parse().unwrap();
        let request = ChangeRequest { room: self.1, path, create: true, request_id: String::new(), change };
        match prepare(&self.0, &self.0.leading().unwrap(), &claims(), request).await.unwrap() {
            Prepared::Propose(pending) => pending,
            Prepared::Same(_) => panic!("the count is {count} already"),
        }
    }

    async fn store(&self, pending: Box<PendingChange>) {
        let outcome = propose(&self.0, pending.operation.clone()).await;
        pending.settled(&outcome);
    }

    async fn count(&self) -> usize {
        let request = v1::DescribeDocumentRequest { pointer: "/board/count".into(), ..Default::default() };
        let (room_name, path) = ("lab".parse().unwrap(), "board".parse().unwrap());
        describe(&self.0, self.1, &room_name, path, request).await.unwrap().json.parse().unwrap()
    }

    fn loads(&self) -> usize {
        *self.0.workers().residents().loads.lock()
    }
}

#[tokio::test]
async fn patches_and_pointer_reads_share_one_load() {
    let board = Board::start().await;
    for count in 1..10 {
        board.store(board.prepare(count).await).await;
        assert_eq!(board.count().await, count);
    }
    assert_eq!(board.loads(), 1);
}

#[tokio::test]
async fn change_is_not_shown_while_it_is_pending_nor_after_it_was_dropped() {
    let board = Board::start().await;
    let pending = board.prepare(1).await;
    assert_eq!(board.count().await, 0);
    drop(pending);
    assert_eq!(board.count().await, 0);

    // The leader gives up on a change, which is then applied all the same.
    let operation = board.prepare(2).await.operation.clone();
    assert_eq!(board.count().await, 0);
    propose(&board.0, operation).await;
    assert_eq!(board.count().await, 2);
    board.store(board.prepare(3).await).await;
    assert_eq!(board.count().await, 3);
}
