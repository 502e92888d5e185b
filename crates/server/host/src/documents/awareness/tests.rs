use conclave_types::limits::AWARENESS_EXPIRY_MS;
use conclave_types::{RoomNumber, Slot};

use super::*;
use crate::events::hub::{Listener, ListenerHandle, Taken};
use crate::shard::time::moved::{ManualClock, time};

const ROOM: RoomUid = RoomUid { slot: Slot(1), number: RoomNumber(1) };
const NOTES: DocumentNumber = DocumentNumber(7);
const ADA: SessionId = SessionId([1; 16]);
const BOB: SessionId = SessionId([2; 16]);

struct Viewed {
    clock: Arc<ManualClock>,
    awareness: Awareness,
    hub: Hub,
    viewer: ListenerHandle,
}

fn awareness_with_viewer(listener: Listener) -> Viewed {
    let (clock, time) = time();
    let hub = Hub::default();
    let viewer = hub.join(ROOM, Channel::Document(NOTES), listener, Arc::default());
    Viewed { clock, awareness: Awareness::new(time), hub, viewer }
}

impl Viewed {
    fn show(&self, session: Option<SessionId>, payload: &'static str) -> usize {
        let participant = "ada".parse().expect("a participant");
        let path = "notes.md".parse().expect("a path");
        let source = Source { document: (ROOM, NOTES), number: awareness_source_id(session, &participant) };
        let memory = crate::memory::HostMemory::new(1 << 30).connections.share("shop", "ada");
        self.awareness.show(&self.hub, source, path, (&participant, &memory), session, payload.into())
    }

    /// Returns the source id and the payload of each awareness event that the test's listener, `viewer`, received.
    fn received(&mut self) -> Vec<(u64, String)> {
        let mut taken = Vec::new();
        while self.viewer.take(1 << 20, |_| true, &mut taken) != Taken::Nothing {}
        decoded(&taken)
    }

    fn snapshot(&self) -> Vec<(u64, String)> {
        decoded(&self.awareness.snapshot(ROOM, NOTES))
    }
}

fn decoded(events: &[Arc<PublishedEvent>]) -> Vec<(u64, String)> {
    let mut batch = conclave_proto::events::EventBatch::default();
    events.iter().for_each(|event| batch.push(&event.event));
    let shown = |event: v1::Event| match event.kind {
        Some(Kind::DocumentAwareness(shown)) => {
            assert_eq!((shown.document.as_str(), event.revision), ("notes.md", 0));
            (shown.source, String::from_utf8(shown.payload.to_vec()).expect("text"))
        }
        other => panic!("{other:?}"),
    };
    batch.events().expect("events").into_iter().map(shown).collect()
}

#[test]
fn viewers_get_every_awareness_update_and_late_joiners_get_the_latest() {
    let mut viewed = awareness_with_viewer(Listener::Anonymous);
    let (ada, bob) = (awareness_source_id_of_session(ADA), awareness_source_id_of_session(BOB));
    assert_eq!(viewed.show(Some(ADA), "1"), 1);
    viewed.show(Some(BOB), "2");
    viewed.show(Some(ADA), "3");
    assert_eq!(viewed.received(), [(ada, "1".into()), (bob, "2".into()), (ada, "3".into())]);
    assert_eq!(viewed.snapshot(), [(ada, "3".into()), (bob, "2".into())]);
}

#[test]
fn session_does_not_receive_its_own_awareness() {
    let mut viewed = awareness_with_viewer(Listener::Session(ADA));
    assert_eq!(viewed.show(Some(ADA), "1"), 0);
    assert_eq!(viewed.show(None, "2"), 1);
    assert_eq!(viewed.received().len(), 1);
}

#[test]
fn empty_payload_or_clean_session_end_removes_awareness() {
    let mut viewed = awareness_with_viewer(Listener::Anonymous);
    let (ada, bob) = (awareness_source_id_of_session(ADA), awareness_source_id_of_session(BOB));
    viewed.show(Some(ADA), "1");
    viewed.show(Some(BOB), "2");
    viewed.show(Some(ADA), "");
    viewed.received();
    assert_eq!(viewed.snapshot(), [(bob, "2".into())]);
    viewed.awareness.session_left(ADA);
    viewed.awareness.session_left(BOB);
    assert!(viewed.snapshot().is_empty());
    viewed.awareness.publish_removals_and_expiries(&viewed.hub);
    assert_eq!(viewed.received(), [(bob, String::new())]);
    assert_ne!(ada, bob);
}

#[test]
fn session_that_leaves_and_sends_awareness_again_publishes_the_removal_first() {
    let mut viewed = awareness_with_viewer(Listener::Anonymous);
    let ada = awareness_source_id_of_session(ADA);
    viewed.show(Some(ADA), "1");
    viewed.awareness.session_left(ADA);
    viewed.show(Some(ADA), "2");
    viewed.awareness.publish_removals_and_expiries(&viewed.hub);
    assert_eq!(viewed.received(), [(ada, "1".into()), (ada, String::new()), (ada, "2".into())]);
}

#[test]
fn expired_awareness_is_published_as_an_empty_payload() {
    let mut viewed = awareness_with_viewer(Listener::Anonymous);
    viewed.show(None, "1");
    assert!(viewed.awareness.publish_removals_and_expiries(&viewed.hub).is_some());
    viewed.clock.pass(AWARENESS_EXPIRY_MS);
    assert!(viewed.snapshot().is_empty());
    assert_eq!(viewed.awareness.publish_removals_and_expiries(&viewed.hub), None);
    let received: Vec<_> = viewed.received().into_iter().map(|(_, payload)| payload).collect();
    assert_eq!(received, ["1", ""]);
}
