//! Tests a single-replica shard on a real Raft group over the memory engine.

mod replicas;

use std::time::Duration;

use conclave_raft::{
    Lane, LogSyncer, LogWriter, PeerAddress, PeerCall, PeerError, PeerTransport, RaftNode, RaftOptions, Step,
    peers::PeerFuture,
};
use conclave_room::operation::{AckDeliveries, CreateRoom, LeaseItems, SendItems};
use conclave_room::{Advance, Command, ItemOptions, Operation, Origin, Outcome, Receiver};
use conclave_storage::MemoryEngine;
use conclave_types::limits::{ACK_RETENTION_MS, DEFAULT_DEDUPLICATION_WINDOW_MS, MAX_BATCH_ITEMS};
use conclave_types::{ReplicaId, Timestamp};
use tokio::time::{Instant, sleep, timeout};

use super::timers::ADVANCE_LIMIT;
use super::*;
use crate::group::HostedGroup;
use crate::workers::Blocking;

/// Timeout that only a hanging test reaches.
const PATIENCE: Duration = Duration::from_secs(20);

struct NoPeers;

impl PeerTransport for NoPeers {
    fn call(&self, target: PeerAddress, _: Lane, _: PeerCall, _: Duration) -> PeerFuture {
        Box::pin(async move { Err(PeerError::Unreachable(target.address)) })
    }
}

struct Running(Instant);

impl Clock for Running {
    fn wall(&self) -> Timestamp {
        Timestamp(1_700_000_000_000 + self.monotonic().as_millis() as u64)
    }

    fn monotonic(&self) -> Duration {
        self.0.elapsed()
    }
}

struct Alone;

impl VoterClocks for Alone {
    fn others(&self) -> Vec<Timestamp> {
        Vec::new()
    }
}

fn spawn_log_writer_and_syncer(mut writer: LogWriter, mut syncer: LogSyncer) {
    tokio::spawn(async move { while let Step::Done = writer.step().await {} });
    tokio::spawn(async move { while let Step::Done = syncer.step().await {} });
}

fn shard_parts(engine: Arc<dyn Engine>, held: &HeldShards, leadership_changed: watch::Sender<()>) -> Arc<ShardParts> {
    Arc::new(ShardParts {
        memory: Arc::new(HostMemory::new(1 << 30)),
        disk_shares: Arc::new(DiskShares::new(String::new(), engine.clone(), watch::channel(None).1)),
        engine,
        workers: Arc::new(Workers::new(Blocking::Inline)),
        leader_tasks: Vec::new(),
        level: ClusterFeatureLevel::default(),
        max_file_bytes: 0,
        admission: Arc::default(),
        instruments: Arc::default(),
        clock: Arc::new(Running(Instant::now())),
        voters: Arc::new(|_| Box::new(Alone)),
        room_watchers: Arc::default(),
        held: Arc::downgrade(held),
        leadership_changed,
    })
}

async fn start_single_replica_leader() -> Arc<Shard> {
    let engine: Arc<dyn Engine> = Arc::new(MemoryEngine::new());
    let options = RaftOptions { transfer_timeout: Duration::from_millis(300), ..RaftOptions::for_tests() };
    let (raft, writer, syncer) = RaftNode::new(options, engine.clone(), Arc::new(NoPeers));
    spawn_log_writer_and_syncer(writer, syncer);
    let held = HeldShards::default();
    let (leadership_changed, mut changes) = watch::channel(());
    let parts = shard_parts(engine, &held, leadership_changed);
    let (id, replica) = (ShardId(0), ReplicaId(1));
    let group = HostedGroup::open(&raft, id.single_group(), replica, parts).await.expect("opened");
    let address = PeerAddress { node: None, address: "127.0.0.1:1".into() };
    group.raft.initialize(BTreeMap::from([(replica, address)])).await.expect("initialized");
    timeout(PATIENCE, changes.wait_for(|()| group.is_led_here())).await.unwrap().unwrap();
    held.read()[&id].clone()
}

/// Proposes a harmless command repeatedly until `wanted` accepts the result.
async fn propose_until_result_matches(shard: &Shard, wanted: impl Fn(&Result<Outcome, ProposalFailure>) -> bool) {
    let proposing = async {
        loop {
            if let Ok(leading) = shard.leading() {
                let operation = Operation::Advance(Advance { limit: 1 });
                let outcome =
                    leading.proposer.propose_when_queue_has_space(Command { origin: Origin::Host, operation }).await;
                if wanted(&outcome) {
                    return;
                }
            }
            tokio::task::yield_now().await;
        }
    };
    timeout(PATIENCE, proposing).await.expect("within patience");
}

#[tokio::test]
async fn shard_serves_again_after_a_failed_leadership_transfer() {
    let shard = start_single_replica_leader().await;
    propose_until_result_matches(&shard, Result::is_ok).await;
    let refused = propose_until_result_matches(&shard, |outcome| *outcome == Err(ProposalFailure::NotLeader));
    let (handed_over, ()) = tokio::join!(shard.group().transfer_leader(), refused);
    assert!(handed_over.is_err(), "nobody is there to take it");
    propose_until_result_matches(&shard, Result::is_ok).await;
}

pub async fn propose(shard: &Shard, operation: Operation) -> Outcome {
    let command = Command { origin: Origin::Host, operation };
    shard.leading().expect("the leader").proposer.propose_when_queue_has_space(command).await.expect("applied")
}

/// Starts a shard with one room.
pub async fn start_with_room() -> (Arc<Shard>, RoomUid) {
    let shard = start_single_replica_leader().await;
    let room = create_room(&shard).await;
    (shard, room)
}

async fn create_room(shard: &Shard) -> RoomUid {
    let (project, room) = ("acme".parse().unwrap(), "lab".parse().unwrap());
    let create = CreateRoom { slot: Slot(7), project, room, metadata: BTreeMap::new(), annotations: BTreeMap::new() };
    let Outcome::RoomCreated { room, .. } = propose(shard, Operation::CreateRoom(create)).await else { panic!() };
    room
}

/// Sends one item for each element of `options`.
async fn send(shard: &Shard, room: RoomUid, options: Vec<ItemOptions>) {
    let (queue, sender, items) = ("jobs".parse().unwrap(), "ada".parse().unwrap(), vec!["x".into(); options.len()]);
    let options = (0..).zip(options).collect();
    let outcome = propose(shard, Operation::SendItems(SendItems { room, queue, create: true, sender, items, options }));
    assert!(matches!(outcome.await, Outcome::Sent { .. }));
}

/// Sends and receives a full batch of items, and returns the operation that acknowledges them.
async fn send_and_receive_full_batch(shard: &Shard, room: RoomUid) -> Operation {
    send(shard, room, vec![ItemOptions::default(); MAX_BATCH_ITEMS]).await;
    let lease = LeaseItems {
        room,
        queue: "jobs".parse().unwrap(),
        create: false,
        max_items: MAX_BATCH_ITEMS as u32,
        lease_ms: 30_000,
        consumer: "worker".to_owned(),
        receiver: Receiver::Unnamed,
        again: false,
        take: false,
        window: 0,
    };
    let Outcome::Leased { deliveries, .. } = propose(shard, Operation::LeaseItems(lease)).await else { panic!() };
    assert_eq!(deliveries.len(), MAX_BATCH_ITEMS);
    let deliveries = deliveries.into_iter().map(|item| item.delivery).collect();
    Operation::AckDeliveries(AckDeliveries { room, queue: "jobs".parse().unwrap(), deliveries })
}

fn with_message_id(id: usize) -> ItemOptions {
    ItemOptions { message_id: Some(id.to_string().into()), ..ItemOptions::default() }
}

fn has_timers(shard: &Shard) -> bool {
    conclave_room::next_advance(shard.id(), &shard.tables()).unwrap().is_some()
}

const DEDUPLICATION_WINDOW: Duration = Duration::from_millis(DEFAULT_DEDUPLICATION_WINDOW_MS);

#[tokio::test(start_paused = true)]
async fn expiry_of_message_ids_costs_about_one_log_entry_a_second() {
    let (shard, room) = start_with_room().await;
    for id in 0..200 {
        send(&shard, room, vec![with_message_id(id)]).await;
        sleep(Duration::from_millis(50)).await;
    }
    let last_entry = || shard.group().status().last.unwrap();
    let before = last_entry();
    sleep(DEDUPLICATION_WINDOW + Duration::from_secs(2)).await;
    assert!(!has_timers(&shard));
    assert!(last_entry() - before <= 11, "{} entries", last_entry() - before);
}

#[tokio::test(start_paused = true)]
async fn more_ack_records_than_one_command_can_delete_are_deleted_without_a_pause() {
    let (shard, room) = start_with_room().await;
    // A full batch of acks fills one record. Records are deleted in the order of their items, so acknowledging the
    // first batch last makes all records due at once.
    let ack_of_first_batch = send_and_receive_full_batch(&shard, room).await;
    for _ in 0..ADVANCE_LIMIT {
        propose(&shard, send_and_receive_full_batch(&shard, room).await).await;
    }
    sleep(Duration::from_secs(15)).await;
    propose(&shard, ack_of_first_batch).await;
    sleep(Duration::from_millis(ACK_RETENTION_MS + 1_500)).await;
    assert!(!has_timers(&shard));
}

#[tokio::test(start_paused = true)]
async fn new_timer_fires_on_time_although_the_leader_waits_for_a_later_one() {
    let (shard, room) = start_with_room().await;
    send(&shard, room, vec![with_message_id(0)]).await;
    let planned = *shard.signals.next_advance.borrow();
    send(&shard, room, vec![ItemOptions { ttl_ms: Some(500), ..ItemOptions::default() }]).await;
    let revision = shard.room_revision(room).unwrap();
    sleep(Duration::from_millis(520)).await;
    assert_eq!(shard.room_revision(room).unwrap(), revision.next(), "the item has expired");
    assert_eq!(*shard.signals.next_advance.borrow(), planned);
}

#[tokio::test(start_paused = true)]
async fn timer_behind_a_burst_of_another_room_fires_before_the_burst_ends() {
    let (shard, busy) = start_with_room().await;
    let (project, room) = ("other".parse().unwrap(), "lab".parse().unwrap());
    let create = CreateRoom { slot: Slot(9), project, room, metadata: BTreeMap::new(), annotations: BTreeMap::new() };
    let Outcome::RoomCreated { room: quiet, .. } = propose(&shard, create.into()).await else { panic!() };
    let due = shard.leading().unwrap().time.stamp().plus_ms(60_000);
    let delayed = ItemOptions { not_before: conclave_room::EarliestDelivery::At(due), ..ItemOptions::default() };
    for _ in 0..24 {
        send(&shard, busy, vec![delayed.clone(); MAX_BATCH_ITEMS]).await;
    }
    send(&shard, quiet, vec![delayed]).await;
    let leading = shard.leading().unwrap();
    let mut waiter = leading.waiters.join(quiet, &"jobs".parse().unwrap());
    waiter.woken().await;
    let delayed = || conclave_room::read::backlog(&shard.tables(), shard.id()).unwrap().delayed;
    assert!(delayed() > 0, "the quiet room came last");
    sleep(Duration::from_secs(10)).await;
    assert_eq!(delayed(), 0);
}
