use proptest::prelude::*;

use super::*;

const UNLIMITED: Limits = Limits { concurrency: Limits::NONE, per_group: Limits::NONE, per_second: Limits::NONE };

/// A ledger of two shards. Shard `n` is led over link `n` in term 1, and the tens of a room's number are its group.
struct Scene {
    ledger: Ledger,
    now: Instant,
}

fn room(number: u64) -> RoomPermits {
    RoomPermits { room: number, group: (number / 10).to_string(), ..Default::default() }
}

fn wants(number: u64, wanted: u32) -> RoomPermits {
    RoomPermits { wanted, ..room(number) }
}

impl Scene {
    fn without_reports(limits: Limits) -> Scene {
        let mut ledger = Ledger::new(2);
        ledger.set_limits(Some(limits));
        Scene { ledger, now: Instant::now() }
    }

    fn new(limits: Limits) -> Scene {
        let mut scene = Scene::without_reports(limits);
        for shard in [0, 1] {
            scene.report((shard, 1, shard.into()), Kind::Whole, []);
        }
        scene.now += SECOND;
        scene
    }

    fn report(&mut self, (shard, term, link): (u32, u64, u64), kind: Kind, rooms: impl Into<Vec<RoomPermits>>) {
        let rooms: Vec<_> = rooms.into();
        let started = rooms.iter().map(|room| room.ended.min(room.leased)).sum();
        self.ledger.report(link, ShardPermits { shard, term, kind: kind.into(), rooms, started }, self.now);
    }

    fn change(&mut self, shard: u32, rooms: impl Into<Vec<RoomPermits>>) -> Vec<(u64, u32)> {
        self.report((shard, 1, shard.into()), Kind::Changes, rooms);
        self.granted()
    }

    fn granted(&mut self) -> Vec<(u64, u32)> {
        self.ledger.grant(self.now).into_iter().map(|(_, grant)| (grant.room, grant.count)).collect()
    }
}

#[test]
fn permit_counts_until_its_lease_has_ended() {
    let mut scene = Scene::new(Limits { concurrency: 3, ..UNLIMITED });
    assert_eq!(scene.change(0, [wants(1, 9)]), [(1, 3)]);
    assert_eq!(scene.change(1, [wants(20, 9)]), []);
    assert_eq!(scene.change(0, [RoomPermits { leased: 2, ended: 3, ..room(1) }]), [(20, 1)]);
    assert_eq!(scene.change(1, [wants(20, 9)]), []);
    assert_eq!(scene.change(0, [room(1)]), [(20, 2)]);
}

#[test]
fn groups_take_turns_and_then_their_rooms() {
    let mut scene = Scene::new(Limits { concurrency: 1, ..UNLIMITED });
    scene.change(1, [RoomPermits { leased: 1, ..room(99) }]);
    scene.change(0, [10, 11, 12, 20, 30, 31].map(|number| wants(number, 1)));
    let mut order = scene.change(1, [room(99)]);
    while let [(next, 1)] = scene.change(0, [RoomPermits { ended: 1, ..room(order[order.len() - 1].0) }])[..] {
        order.push((next, 1));
    }
    assert_eq!(order, [10, 20, 30, 11, 31, 12].map(|number| (number, 1)));
}

#[test]
fn full_group_holds_up_no_other_and_spans_shards() {
    let mut scene = Scene::new(Limits { concurrency: 9, per_group: 2, ..UNLIMITED });
    assert_eq!(scene.change(0, [wants(10, 9)]), [(10, 2)]);
    assert_eq!(scene.change(1, [wants(11, 9), wants(20, 1)]), [(20, 1)]);
    assert_eq!(scene.change(0, [RoomPermits { ended: 1, ..wants(10, 9) }]), [(11, 1)]);
    scene.ledger.set_limits(Some(Limits { per_group: 3, ..UNLIMITED }));
    assert_eq!(scene.granted(), [(10, 1)]);
}

#[test]
fn start_counts_for_a_second_and_an_unused_permit_does_not() {
    let mut scene = Scene::new(Limits { per_second: 2, ..UNLIMITED });
    assert_eq!(scene.change(0, [wants(1, 9)]), [(1, 2)]);
    scene.now += 5 * SECOND;
    assert_eq!(scene.change(0, [RoomPermits { leased: 1, ended: 2, ..wants(1, 9) }]), [(1, 1)]);
    assert_eq!(scene.change(0, [RoomPermits { leased: 1, ..wants(1, 9) }]), []);
    assert_eq!(scene.ledger.next_grant(scene.now), Some(scene.now + SECOND));
    scene.now += SECOND;
    assert_eq!(scene.granted(), [(1, 1)]);
}

#[test]
fn new_keeper_waits_for_all_shards_and_counts_what_they_have() {
    let mut scene = Scene::without_reports(Limits { concurrency: 5, per_second: 9, ..UNLIMITED });
    scene.report((0, 1, 0), Kind::Whole, [wants(1, 9)]);
    scene.now += 5 * SECOND;
    assert_eq!(scene.granted(), []);
    scene.report((1, 1, 1), Kind::Whole, [RoomPermits { leased: 2, kept: 1, ..room(2) }]);
    assert_eq!(scene.granted(), [], "the starts of the last second are unknown");
    scene.now += SECOND;
    assert_eq!(scene.granted(), [(1, 2)]);
}

#[test]
fn permits_of_a_lost_host_count_until_the_next_leader_reports() {
    let mut scene = Scene::new(Limits { concurrency: 3, ..UNLIMITED });
    assert_eq!(scene.change(0, [wants(1, 3)]), [(1, 3)]);
    scene.change(0, [wants(2, 3)]);
    scene.ledger.close(0);
    assert_eq!(scene.change(1, [wants(3, 3)]), []);
    scene.report((0, 2, 7), Kind::Whole, [RoomPermits { leased: 1, ..room(1) }]);
    assert_eq!(scene.granted(), [(3, 2)]);
}

#[test]
fn reports_of_an_earlier_leader_or_stream_are_ignored() {
    let mut scene = Scene::new(Limits { concurrency: 1, ..UNLIMITED });
    scene.report((0, 2, 7), Kind::Whole, [RoomPermits { leased: 1, ..room(1) }]);
    for (leader, kind) in [((0, 1, 9), Kind::Whole), ((0, 2, 6), Kind::Whole), ((0, 1, 0), Kind::Changes)] {
        scene.report(leader, kind, [room(1)]);
        assert_eq!(scene.change(1, [wants(2, 1)]), []);
    }
}

proptest! {
    /// Each step is an action and a room. The model holds the leases, the permits and the open request of each room.
    #[test]
    fn limits_hold_and_nothing_leaks(steps in prop::collection::vec((0..5, 0..3_u64, 0..4_u64), 0..200)) {
        let mut scene = Scene::new(Limits { concurrency: 5, per_group: 2, ..UNLIMITED });
        let (mut rooms, mut terms) = (BTreeMap::<u64, (u32, u32, bool)>::new(), [1, 1]);
        for (action, group, member) in steps {
            let (number, shard) = (10 * group + member, member as u32 % 2);
            let (leased, permits, waits) = rooms.entry(number).or_default();
            let (ended, wanted) = (if action == 1 || action == 2 { *permits } else { 0 }, u32::from(action == 0) * 2);
            *permits -= ended;
            *waits |= wanted > 0;
            *leased = if action == 1 { *leased + ended } else { leased.saturating_sub(u32::from(action == 3)) };
            let (mut kind, mut report) = (Kind::Changes, vec![RoomPermits { leased: *leased, ended, wanted, ..room(number) }]);
            if action == 4 {
                terms[shard as usize] += 1;
                (kind, report) = (Kind::Whole, Vec::new());
                for (number, state) in rooms.iter_mut().filter(|(number, _)| *number % 2 == u64::from(shard)) {
                    *state = (state.0 + state.1 / 2, 0, false);
                    report.push(RoomPermits { leased: state.0, ..room(*number) });
                }
            }
            scene.report((shard, terms[shard as usize], shard.into()), kind, report);
            for (number, count) in scene.granted() {
                let (_, permits, waits) = rooms.entry(number).or_default();
                prop_assert!(std::mem::take(waits));
                *permits += count;
            }
            let held = |group: u64| rooms.range(10 * group..10 * group + 10).map(|(_, room)| room.0 + room.1).sum::<u32>();
            let total: u32 = (0..3).map(held).sum();
            prop_assert!(total <= 5 && (0..3).all(|group| held(group) <= 2));
            prop_assert!(total == 5 || rooms.iter().all(|(number, room)| !room.2 || held(number / 10) == 2));
        }
        for shard in [0, 1] {
            scene.report((shard, u64::MAX, 0), Kind::Whole, []);
        }
        scene.granted();
        let Ledger { rooms, groups, held, permits, .. } = scene.ledger;
        prop_assert_eq!((rooms.len(), groups.len(), held, permits), (0, 0, 0, 0));
    }
}
