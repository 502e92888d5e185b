//! Reads the stream of `WatchEntries` or `WatchRoom`. Each method expects one kind of response, and panics if another
//! kind arrives.

use conclave_proto::v1;
use conclave_proto::v1::event::Kind;
use conclave_proto::v1::watch_entries_response::Body;
use conclave_proto::v1::watch_room_response::Body as RoomBody;
use futures::stream::{BoxStream, StreamExt, TryStreamExt};
use tokio::time::timeout;
use tonic::Status;

use super::LAB;
use crate::calls::Caller;
use crate::cluster::PATIENCE;

pub struct Watcher {
    elements: BoxStream<'static, Result<v1::WatchEntriesResponse, Status>>,
    /// The `revision` of the last response that was read from the stream.
    pub cursor: u64,
}

impl Watcher {
    pub async fn open(caller: &Caller, request: v1::WatchEntriesRequest) -> Result<Watcher, Status> {
        let stream = caller.state().watch_entries(caller.request(request)).await?.into_inner();
        Ok(Watcher { elements: stream.boxed(), cursor: 0 })
    }

    /// Opens a watch, and reads its initial snapshot. Then reads the `Live` marker, which says that the watcher has
    /// caught up.
    pub async fn open_live(caller: &Caller, request: v1::WatchEntriesRequest) -> Watcher {
        let mut watcher = Watcher::open(caller, request).await.unwrap();
        watcher.snapshot().await;
        watcher.live().await;
        watcher
    }

    /// Opens a `WatchRoom` stream for the given topics (kinds of events).
    pub async fn watch_room_topics(caller: &Caller, topics: &[v1::Topic], after_revision: u64) -> Watcher {
        let topics = topics.iter().map(|topic| (*topic).into()).collect();
        let request = v1::WatchRoomRequest { name: LAB.into(), after_revision, topics };
        let stream = caller.rooms().watch_room(caller.request(request)).await.unwrap().into_inner();
        let convert = |element: v1::WatchRoomResponse| {
            let body = element.body.map(|body| match body {
                RoomBody::EventBatch(batch) => Body::EventBatch(batch),
                RoomBody::Gap(gap) => Body::Gap(gap),
                RoomBody::Live(live) => Body::Live(live),
            });
            v1::WatchEntriesResponse { revision: element.revision, body }
        };
        Watcher { elements: stream.map_ok(convert).boxed(), cursor: 0 }
    }

    /// Returns the next message of the watch stream, whatever its kind, or the error that ended the stream.
    pub async fn next(&mut self) -> Result<Body, Status> {
        let next = timeout(PATIENCE, self.elements.next()).await.expect("the host is silent");
        let element = next.expect("a watch ends only with an error")?;
        assert!(element.revision >= self.cursor, "the cursor fell from {} to {}", self.cursor, element.revision);
        self.cursor = element.revision;
        Ok(element.body.expect("an element has a body"))
    }

    pub async fn batch(&mut self) -> Vec<v1::Event> {
        match self.next().await.unwrap() {
            Body::EventBatch(batch) => batch.events().unwrap(),
            other => panic!("expected events, got {other:?}"),
        }
    }

    /// Reads batches until they hold at least `count` events.
    pub async fn events(&mut self, count: usize) -> Vec<v1::Event> {
        let mut events = Vec::new();
        while events.len() < count {
            events.extend(self.batch().await);
        }
        events
    }

    pub async fn gap(&mut self) -> v1::Gap {
        let Body::Gap(gap) = self.next().await.unwrap() else { panic!("expected a gap") };
        gap
    }

    /// Reads the next response, which must be the `Live` marker that ends the past events. Returns the marker's
    /// revision.
    pub async fn live(&mut self) -> u64 {
        let Body::Live(live) = self.next().await.unwrap() else { panic!("expected the `Live` marker") };
        live.revision
    }

    /// Reads one part of a snapshot, and returns it with the snapshot's revision.
    pub async fn snapshot_part(&mut self) -> (u64, v1::EntrySnapshot) {
        match <[v1::Event; 1]>::try_from(self.batch().await) {
            Ok([v1::Event { revision, kind: Some(Kind::EntrySnapshot(part)), .. }]) => (revision, part),
            other => panic!("expected a part of a snapshot, got {other:?}"),
        }
    }

    /// Reads a whole snapshot, and returns its revision and entries.
    pub async fn snapshot(&mut self) -> (u64, Vec<v1::Entry>) {
        let (revision, first) = self.snapshot_part().await;
        (revision, self.read_rest_of_snapshot(revision, first).await)
    }

    /// Reads the remaining parts of a snapshot whose first part is `first`, and returns the entries of all parts.
    pub async fn read_rest_of_snapshot(&mut self, revision: u64, first: v1::EntrySnapshot) -> Vec<v1::Entry> {
        let v1::EntrySnapshot { mut entries, mut part, mut more } = first;
        assert_eq!(part, 0);
        while more {
            assert!(self.cursor < revision, "the cursor reached the snapshot's revision with part {part}");
            let (next_revision, next) = self.snapshot_part().await;
            assert_eq!((next_revision, next.part), (revision, part + 1));
            entries.extend(next.entries);
            (part, more) = (next.part, next.more);
        }
        assert_eq!(self.cursor, revision);
        entries
    }
}
