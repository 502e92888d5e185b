use conclave_types::{ProjectId, RoomUid, Timestamp};

use super::audit::audit;
use super::harness::*;
use crate::operation::{CreateRoom, DeleteRoom, ForgetRoomLives, MoveProject, ResumeRoomLife};
use crate::room::forget_lives::STEP_RECORDS;
use crate::room::lives::MAX_DELETIONS;
use crate::{Operation, Outcome, RoomIdentity, RoomLives, read};

fn project() -> ProjectId {
    "project".parse().unwrap()
}

impl Shard {
    fn create_named(&mut self, project: &str, name: &str) -> RoomUid {
        let (project, room) = (project.parse().unwrap(), name.parse().unwrap());
        let create =
            CreateRoom { slot: SLOT, project, room, metadata: Default::default(), annotations: Default::default() };
        let Outcome::RoomCreated { room, .. } = self.run(Operation::from(create)) else { panic!("{name} exists") };
        room
    }

    fn delete_at(&mut self, room: RoomUid, time: u64) {
        let delete = DeleteRoom { tokens_end: Some(Timestamp(time)), ..DeleteRoom::erasing(room) };
        assert!(matches!(self.run(Operation::from(delete)), Outcome::RoomDeleted { .. }));
    }

    fn restore(&mut self, original: RoomUid, create_time: u64, earlier_end: Option<u64>) -> RoomUid {
        let room = self.create_named("project", "room");
        let original = RoomIdentity { number: original.number, create_time: Timestamp(create_time) };
        self.run(Operation::from(ResumeRoomLife { room, original, earlier_end: earlier_end.map(Timestamp) }));
        room
    }

    fn lives(&self) -> RoomLives {
        read::room_lives(&self.tables, SHARD, &project(), &"room".parse().unwrap()).unwrap().unwrap_or_default()
    }

    /// Returns those of the times whose tokens work.
    fn working(&self, times: &[u64]) -> Vec<u64> {
        times.iter().copied().filter(|time| !self.lives().has_ended(Timestamp(*time))).collect()
    }
}

#[test]
fn deletion_ends_the_tokens_up_to_its_time_also_after_the_purge() {
    let mut shard = Shard::with_room();
    assert_eq!(shard.working(&[0, 10]), [0, 10]);
    shard.delete_at(ROOM, 10);
    shard.advance();
    audit(&shard.tables);
    assert_eq!(shard.working(&[0, 10, 11]), [11]);
    assert_eq!(shard.lives().earliest_new_time(), Timestamp(11));
}

#[test]
fn deletion_under_a_slower_clock_still_ends_the_earliest_new_token() {
    let mut shard = Shard::with_room();
    shard.delete_at(ROOM, 10);
    let second = shard.create_named("project", "room");
    shard.delete_at(second, 7);
    assert_eq!(shard.working(&[10, 11, 12]), [12]);
}

#[test]
fn deletion_without_a_time_leaves_no_record() {
    let mut shard = Shard::with_room();
    shard.run(delete_room());
    assert_eq!(read::has_room_lives(&shard.tables, SHARD, &project()), Ok(false));
}

#[test]
fn restored_room_accepts_the_tokens_of_its_own_life_and_no_other() {
    let (mut shard, times) = (Shard::with_room(), [5, 15, 25, 35, 45]);
    shard.delete_at(ROOM, 10);
    let other = shard.create_named("project", "room");
    shard.delete_at(other, 20);
    let restored = shard.restore(ROOM, START, None);
    assert_eq!(shard.working(&times), [5, 25, 35, 45]);
    assert_eq!(shard.lives().latest_ended_time(), Some(Timestamp(20)));

    shard.delete_at(restored, 30);
    assert_eq!(shard.working(&times), [35, 45]);
    let again = shard.restore(restored, START, Some(20));
    assert_eq!(shard.working(&times), [5, 25, 35, 45]);
    shard.delete_at(again, 40);
    shard.restore(other, START, Some(10));
    assert_eq!(shard.working(&times), [15, 45]);
}

#[test]
fn room_of_another_cluster_revives_no_token_and_keeps_out_those_that_it_refused() {
    let mut shard = Shard::with_room();
    shard.delete_at(ROOM, 10);
    shard.restore(ROOM, START + 1, Some(20));
    assert_eq!(shard.working(&[5, 15, 25]), [25]);
}

#[test]
fn tokens_of_a_deletion_that_is_no_longer_listed_stay_ended() {
    let mut shard = Shard::with_room();
    shard.delete_at(ROOM, 10);
    let later: Vec<RoomUid> = (2..MAX_DELETIONS as u64 + 2)
        .map(|number| {
            let room = shard.create_named("project", "room");
            shard.delete_at(room, number * 10);
            room
        })
        .collect();
    shard.restore(later[0], START, Some(10));
    assert_eq!(shard.working(&[0, 10, 15, 25]), [15]);
}

#[test]
fn project_forgets_its_own_lives_in_steps() {
    let mut shard = Shard::new();
    for (project, number) in (0..=STEP_RECORDS).map(|number| ("project", number)).chain([("project2", 0)]) {
        let room = shard.create_named(project, &format!("room-{number}"));
        shard.delete_at(room, 10);
    }
    for has_more in [true, false] {
        shard.run(Operation::from(ForgetRoomLives { project: project() }));
        assert_eq!(read::has_room_lives(&shard.tables, SHARD, &project()), Ok(has_more));
    }
    assert_eq!(read::has_room_lives(&shard.tables, SHARD, &"project2".parse().unwrap()), Ok(true));
}

#[test]
fn project_moves_in_steps_with_its_rooms_trash_and_lives_and_is_erased_without_a_trace() {
    let (mut shard, id): (_, ProjectId) = (Shard::new(), format!("deleted-{}", "0".repeat(32)).parse().unwrap());
    let rooms: Vec<_> = (0..100).map(|number| shard.create_named("project", &format!("room-{number}"))).collect();
    let terms = crate::TrashTerms {
        deleter: "ada".parse().unwrap(),
        wall_time: Timestamp(5),
        period_ms: 1_000_000,
        max_bytes: u64::MAX,
        size_bytes: 0,
    };
    let trashing =
        DeleteRoom { tokens_end: Some(Timestamp(5)), trash: Some(terms.into()), ..DeleteRoom::erasing(rooms[0]) };
    shard.run(Operation::from(trashing));
    let holdings = |shard: &Shard, project: &ProjectId| {
        let listed = read::list_rooms(&shard.tables, SHARD, project, &[SLOT], None, usize::MAX).unwrap();
        let trashed = read::oldest_trash(&shard.tables, SHARD, project, None).unwrap().count();
        (listed.len(), trashed, read::has_room_lives(&shard.tables, SHARD, project).unwrap())
    };
    for (from, to) in [(project(), Some(id.clone())), (id.clone(), Some(project())), (project(), None)] {
        let (moving, mut steps) = (MoveProject { from, to }, 0);
        while moving.has_work(&shard.tables, SHARD).unwrap() {
            shard.run(Operation::from(moving.clone()));
            audit(&shard.tables);
            steps += 1;
        }
        assert_eq!((steps, holdings(&shard, &moving.from)), (3, (0, 0, false)));
        assert!(moving.to.is_none_or(|to| holdings(&shard, &to) == (99, 1, true)));
    }
    shard.advance();
    shard.assert_no_room_data_is_left();
}
