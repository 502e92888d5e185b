use std::collections::BTreeMap;
use std::future::pending;
use std::time::Duration;

use conclave_auth::EdgeKey;
use conclave_network::{Dial, Dialing, Network};
use conclave_outgoing::Outgoing;
use conclave_proto::v1::event::Kind;
use conclave_proto::v1::{EntryChange, EntrySnapshot, Event};
use futures::FutureExt;

use super::change::MAX_QUEUED_WRITERS;
use super::*;
use crate::{Edge, Environment, Limits, web};

/// Keeps the size of each value, and logs its keys after each commit.
#[derive(Default)]
struct Sizes(BTreeMap<String, usize>);

impl Sizes {
    fn keys(&self) -> String {
        self.0.keys().cloned().collect()
    }
}

impl View for Sizes {
    type Local = Mutex<Vec<String>>;

    const PREFIX: &'static str = "";
    const MARKER: &'static str = "marker";
    const MAX_BYTES: usize = 10_000;

    fn apply(&mut self, key: &str, change: Change<'_>) {
        match change {
            Change::Written(entry) => self.0.insert(key.into(), entry.value.len()),
            Change::Omitted(_) | Change::Removed => self.0.remove(key),
        };
    }

    fn committed(&mut self, log: &Self::Local, revision: u64) {
        log.lock().push(format!("{revision}:{}", self.keys()));
    }

    fn loaded(&mut self, log: &Self::Local, _: u64) {
        log.lock().push(format!("loaded:{}", self.keys()));
    }
}

struct Unreachable;

impl Dial for Unreachable {
    fn dial(&self, _: &str) -> Dialing {
        Box::pin(pending())
    }
}

struct StoppedClock;

impl conclave_types::Clock for StoppedClock {
    fn wall(&self) -> conclave_types::Timestamp {
        conclave_types::Timestamp(0)
    }

    fn monotonic(&self) -> std::time::Duration {
        std::time::Duration::ZERO
    }
}

/// Returns a room of an edge whose gateway never answers.
fn room() -> Room {
    let environment = Environment {
        network: Network::Other(Arc::new(Unreachable)),
        api: web::service(axum::Router::new()),
        key: EdgeKey::new([1; 32]),
        signer: Arc::new(|_: &str, _: &str, _: &serde_json::Value| None),
        revocations: watch::channel(()).1,
        closing: Default::default(),
        finishing: Default::default(),
        memory: conclave_budget::Memory::new(1 << 20),
        tls: false,
        meter: Arc::new(crate::Unmetered),
        clock: Arc::new(StoppedClock),
        outgoing: Arc::new(Outgoing::new(Default::default())),
    };
    Edge::new("test", environment, Limits { mirror_bytes: 24_000, ..Limits::default() }).own_actor("shop").room("lab")
}

fn entry(key: &str, bytes: usize) -> Entry {
    Entry { key: key.into(), value: vec![0; bytes].into(), ..Default::default() }
}

fn change(revision: u64, commit_revision: u64, key: &str, bytes: Option<usize>) -> Event {
    let change = EntryChange { key: key.into(), entry: bytes.map(|bytes| entry(key, bytes)), ..Default::default() };
    Event { revision, commit_revision, kind: Some(Kind::EntryChange(change)), ..Default::default() }
}

#[tokio::test]
async fn view_sees_the_state_after_each_commit_of_a_batch_and_never_half_a_commit() {
    let mirror = Mirror::<Sizes>::new(room());
    let events = [
        change(1, 0, "a", Some(1)),
        change(2, 0, "a", None),
        change(3, 5, "b", Some(1)),
        change(4, 5, "c", Some(1)),
        change(6, 7, "b", None),
    ];
    mirror.apply(&events, 7, &mut BoundedView::new(&mirror.room));
    assert_eq!(*mirror.lock(), ["1:a", "2:", "5:bc", "7:c"]);
    assert_eq!(mirror.revision(), 7);
}

#[tokio::test]
async fn snapshot_replaces_the_view_with_its_last_part_and_inherits_its_budget() {
    let mirror = Mirror::<Sizes>::new(room());
    let part = |part, key, more| {
        let snapshot = EntrySnapshot { entries: vec![entry(key, 4_000)], part, more };
        Event { kind: Some(Kind::EntrySnapshot(snapshot)), ..Default::default() }
    };
    let mut snapshot = BoundedView::new(&mirror.room);
    mirror.apply(&[change(1, 0, "a", Some(9_000)), part(0, "x", true), part(0, "b", true)], 1, &mut snapshot);
    assert_eq!(mirror.read(Sizes::keys), "a");
    mirror.apply(&[part(1, "c", false)], 9, &mut snapshot);
    assert_eq!(*mirror.lock(), ["1:a", "loaded:bc"]);
}

#[tokio::test]
async fn entries_beyond_the_budget_of_the_room_or_the_gateway_are_omitted_until_space_is_free() {
    let edge = room().actor.edge;
    let [mut first, mut second] =
        ["one", "two"].map(|name| BoundedView::<Sizes>::new(&edge.own_actor("shop").room(name)));
    for view in [&mut first, &mut second] {
        ["a", "a", "b", "c"].iter().for_each(|key| view.apply(key, Some(&entry(key, 4_500))));
        assert!(!view.is_complete() && !view.is_worth_reloading());
    }
    assert_eq!([first.view.keys(), second.view.keys()], ["ab", "a"]);
    let mut of_another_project = BoundedView::<Sizes>::new(&edge.own_actor("other").room("lab"));
    of_another_project.apply("a", Some(&entry("a", 3_000)));
    assert!(of_another_project.is_complete());
    drop(of_another_project);
    first.apply("a", Some(&entry("a", 9_000)));
    assert_eq!(first.view.keys(), "b", "an omitted write leaves no older value");
    assert!(second.is_worth_reloading());
    second.apply("a", None);
    drop(first);
    assert_eq!(edge.0.mirror_budget.used(), 0);
}

#[tokio::test]
async fn entries_count_in_the_memory_of_the_gateway_and_are_omitted_while_it_is_used_up() {
    let room = room();
    let memory = room.actor.edge.0.environment.memory.budget();
    let mut view = BoundedView::<Sizes>::new(&room);
    view.apply("a", Some(&entry("a", 4_000)));
    assert!(view.is_complete() && memory.used() > 4_000);
    let requests = memory.share("shop", "ada").charge(memory.limit());
    view.apply("b", Some(&entry("b", 1_000)));
    assert!(!view.is_complete() && !view.is_worth_reloading());
    drop(requests);
    assert!(view.is_worth_reloading());
    drop(view);
    assert_eq!(memory.used(), 0);
}

#[tokio::test(start_paused = true)]
async fn writers_get_their_turn_in_order_and_a_full_queue_refuses() {
    let mirror = Mirror::<Sizes>::new(room());
    let first = mirror.turn().await.unwrap();
    let writer = || Box::pin(tokio::task::unconstrained(mirror.turn()));
    let mut queued: Vec<_> = (0..MAX_QUEUED_WRITERS).map(|_| writer()).collect();
    assert!(queued.iter_mut().all(|writer| writer.now_or_never().is_none()));
    assert!(matches!(writer().now_or_never(), Some(Err(_))));
    drop(first);
    assert!(queued[1].as_mut().now_or_never().is_none());
    assert!(matches!(queued[0].as_mut().now_or_never(), Some(Ok(_))));
}

#[tokio::test(start_paused = true)]
async fn mirror_is_shared_while_it_is_held_and_dropped_afterwards() {
    let (mirrors, room) = (Mirrors::<Sizes>::default(), room());
    let mirror = mirrors.start(room.clone()).unwrap();
    tokio::time::sleep(Duration::from_secs(200)).await;
    assert!(Arc::ptr_eq(&mirror, &mirrors.get(&room).await.unwrap().unwrap()));
    let unused = Arc::downgrade(&mirror);
    drop(mirror);
    tokio::time::sleep(Duration::from_secs(200)).await;
    assert!(unused.upgrade().is_none());
}
