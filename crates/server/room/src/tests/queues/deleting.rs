use conclave_types::limits::MAX_QUEUES_PER_ROOM;
use conclave_types::{QueueName, Revision};

use super::super::audit::audit;
use super::super::harness::*;
use crate::queue::MAX_DELETED_QUEUES;
use crate::{ChangeKind, DeliveryResult, Effect, Outcome, Refusal, SettingsPatch, read};

fn deleted(revision: u64) -> Outcome {
    Outcome::QueueDeleted { revision: Revision(revision) }
}

fn names(shard: &Shard) -> Vec<String> {
    let queues = read::list_queues(&shard.tables, SHARD, ROOM, None, 99).unwrap();
    queues.into_iter().map(|queue| queue.name.to_string()).collect()
}

#[test]
fn only_an_empty_queue_can_be_deleted() {
    let mut shard = Shard::with_room();
    assert_eq!(shard.run(delete_queue()), Outcome::Refused(Refusal::QueueNotFound));
    shard.run(send_with_same_options(&["a", "b"], || message("m")));
    assert_eq!(shard.run(delete_queue()), Outcome::Refused(Refusal::QueueNotEmpty));
    shard.lease(9);
    assert_eq!(shard.run(delete_queue()), Outcome::Refused(Refusal::QueueNotEmpty), "what is held counts");
    shard.run(ack(&[(1, 1)]));
    let applied = shard.entry(vec![delete_queue().into()]);
    assert_eq!(applied.outcomes, [deleted(5)]);
    assert_eq!(hints(applied.effects.clone()), [Effect::QueueDeleted { room: ROOM, queue: queue() }]);
    let told: Vec<_> = changes(applied.effects).into_iter().map(|change| (change.revision, change.kind)).collect();
    assert_eq!(told, [(Revision(5), ChangeKind::QueueDeleted { queue: queue() })]);
    audit(&shard.tables);
    assert_eq!(names(&shard), [""; 0]);
    assert_eq!(shard.run(ack(&[(1, 1)])), Outcome::Refused(Refusal::QueueNotFound));
    assert_eq!(shard.run(delete_queue()), Outcome::Refused(Refusal::QueueNotFound));
}

#[test]
fn deleted_queue_leaves_no_stored_keys_once_the_record_of_its_deletion_expires() {
    let mut shard = Shard::with_room();
    let empty = shard.tables.dump().len();
    shard.run(send_with_same_options(&["a"], || message("m")));
    shard.lease(1);
    shard.run(ack(&[(1, 1)]));
    shard.run(delete_queue());
    let told = |shard: &Shard| read::queues_changed_after(&shard.tables, SHARD, ROOM, Revision(1)).unwrap();
    shard.wait(10 * MINUTE - 1);
    shard.advance();
    audit(&shard.tables);
    assert!(told(&shard).iter().all(|(revision, queue)| *revision == Revision(5) && queue.is_deleted));
    assert_eq!(told(&shard).len(), 1, "who follows the room and comes back is told");
    shard.wait(10 * MINUTE);
    shard.advance();
    assert_eq!((told(&shard), shard.next_due()), (vec![], None));
    assert_eq!(shard.tables.dump().len(), empty);
}

#[test]
fn late_ack_for_an_item_of_a_deleted_queue_has_no_effect_on_the_recreated_queue() {
    let mut shard = Shard::with_room();
    shard.run(send(&["a"]));
    shard.run(lease_command_for_receiver(1, crate::Receiver::Unnamed, false, 1_000));
    shard.wait(1_001);
    shard.advance();
    shard.run(purge(9));
    shard.run(delete_queue());
    let Outcome::Sent { first_item, .. } = shard.run(send(&["b"])) else { panic!("not sent") };
    assert_eq!((first_item, ids(&shard.lease(1))), (2, vec![(2, 1)]));
    assert_eq!(results(shard.run(ack(&[(1, 1)]))), [DeliveryResult::Stale], "it comes late, and does no harm");
    assert_eq!(shard.sizes(), (0, 1));
    audit(&shard.tables);
}

#[test]
fn deleted_dead_letter_queue_is_recreated_on_demand() {
    let mut shard = Shard::with_room();
    let graves = Some(Some("graves".parse().unwrap()));
    shard.run(make(SettingsPatch { dead_letter_queue: graves, ..SettingsPatch::default() }));
    for _ in 0..2 {
        shard.run(send(&["a"]));
        let item = ids(&shard.lease(1));
        shard.run(reject(&item));
        assert_eq!(shard.places("graves"), (1, 0, 0, 0));
        shard.run(on("graves", purge(9)));
        assert!(matches!(shard.run(on("graves", delete_queue())), Outcome::QueueDeleted { .. }));
        audit(&shard.tables);
    }
}

#[test]
fn queue_that_is_its_own_default_dead_letter_queue_can_be_deleted() {
    let mut shard = Shard::with_room();
    let name = "x".repeat(128);
    shard.run(on(&name, send(&["a"])));
    shard.run(on(&name, lease(1)));
    shard.run(on(&name, reject(&[(1, 1)])));
    let letters = format!("{}.dead", "x".repeat(123));
    assert_eq!(shard.places(&letters), (1, 0, 0, 0));
    shard.run(on(&letters, purge(9)));
    assert!(matches!(shard.run(on(&letters, delete_queue())), Outcome::QueueDeleted { .. }));
    audit(&shard.tables);
}

#[test]
fn too_many_recently_deleted_queues_block_queue_creation() {
    let mut shard = Shard::with_room();
    let once = || [make(SettingsPatch::default()).into(), delete_queue().into()];
    for _ in 0..MAX_DELETED_QUEUES / 1_000 {
        shard.entry((0..1_000).flat_map(|_| once()).collect());
    }
    assert_eq!(shard.run(send(&["a"])), Outcome::Refused(Refusal::QueueLimit));
    shard.wait(10 * MINUTE);
    shard.advance();
    assert!(matches!(shard.run(send(&["a"])), Outcome::Sent { .. }));
    audit(&shard.tables);
}

#[test]
fn queue_limit_ignores_deleted_queues_and_the_dead_letter_queues_of_existing_queues() {
    let mut shard = Shard::with_room();
    let name = |number: u32| format!("q{number}").parse::<QueueName>().unwrap();
    shard.run(send(&["a"]));
    let made = (1..MAX_QUEUES_PER_ROOM).map(|number| on(name(number).as_str(), make(SettingsPatch::default())).into());
    shard.entry(made.collect());
    assert_eq!(shard.run(on("new", send(&["b"]))), Outcome::Refused(Refusal::QueueLimit));
    shard.lease(1);
    shard.run(reject(&[(1, 1)]));
    assert_eq!(shard.places("jobs.dead"), (1, 0, 0, 0));
    shard.run(delete_queue());
    let refused = shard.run(on("new", send(&["b"])));
    assert_eq!(refused, Outcome::Refused(Refusal::QueueLimit), "the dead letters are nobody's now, and count");
    shard.run(on("q1", delete_queue()));
    assert!(matches!(shard.run(on("new", send(&["b"]))), Outcome::Sent { .. }));
    assert_eq!(shard.run(on("newer", send(&["c"]))), Outcome::Refused(Refusal::QueueLimit));
    audit(&shard.tables);
}
