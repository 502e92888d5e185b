use super::harness::*;
use crate::Warm;

#[test]
fn cached_queue_equals_the_stored_one_after_each_command() {
    let mut shard = Shard::with_room();
    for operation in [send(&["a", "b"]), lease(1), ack(&[(1, 1)]), lease(1), ack(&[(2, 1)])] {
        shard.run(operation);
        assert_eq!(shard.warm.queue(ROOM, &queue()), Some(shard.view(queue().as_str())));
    }
    assert_eq!(Warm::default().queue(ROOM, &queue()), None);
}

#[test]
fn queue_of_a_deleted_room_is_not_taken_from_the_cache() {
    let mut shard = Shard::with_room();
    shard.run(send(&["a"]));
    shard.run(delete_room());
    assert_eq!(shard.warm.queue(ROOM, &queue()), None);
}
