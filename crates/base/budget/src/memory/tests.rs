use std::future::pending;

use bytes::Bytes;
use tokio::time::{advance, timeout};

use super::*;
use crate::{Charge, Exceeded, cuttable};

const MIB: usize = 1 << 20;

fn request(memory: &Memory, project: &str, participant: &str) -> Footprint {
    let footprint = Footprint::new(memory, None);
    footprint.assign(project, participant);
    footprint
}

/// Returns requests with 1 MiB of unread output each, the longest stalled first.
async fn stall(memory: &Memory, project: &str, participant: &str, count: usize) -> Vec<(Footprint, Charge)> {
    let mut stalled = Vec::new();
    for _ in 0..count {
        let footprint = request(memory, project, participant);
        stalled.push((footprint.clone(), footprint.waiting().of(MIB)));
        advance(Duration::from_millis(1)).await;
    }
    stalled
}

fn cut(requests: &[(Footprint, Charge)]) -> Vec<usize> {
    (0..requests.len()).filter(|index| requests[*index].0.is_cut()).collect()
}

async fn keep_room(memory: &Memory, time: Duration) {
    timeout(time, memory.keep_room()).await.unwrap_err();
}

#[tokio::test(start_paused = true)]
async fn slowest_requests_of_the_greediest_participant_of_the_greediest_project_are_cut_once() {
    let memory = Memory::new(32 * MIB);
    let other_project = stall(&memory, "small", "ada", 5).await;
    let colleague = stall(&memory, "large", "bob", 3).await;
    let greedy = stall(&memory, "large", "eve", 13).await;
    keep_room(&memory, STALLED_AFTER / 2).await;
    assert_eq!(memory.cuts(), 0, "no client has stalled yet");
    keep_room(&memory, 5 * STALLED_AFTER).await;
    assert_eq!((cut(&other_project), cut(&colleague), cut(&greedy)), (vec![], vec![], vec![0, 1, 2, 3, 4]));
    assert_eq!(memory.cuts(), 5);
}

#[tokio::test(start_paused = true)]
async fn stalled_requests_stay_while_there_is_room_or_they_hold_little() {
    let memory = Memory::new(32 * MIB);
    let mut stalled = stall(&memory, "a", "ada", 19).await;
    keep_room(&memory, 5 * STALLED_AFTER).await;
    stalled.truncate(4);
    let _busy = request(&memory, "b", "bob").kept().of(19 * MIB);
    keep_room(&memory, 5 * STALLED_AFTER).await;
    assert_eq!(memory.cuts(), 0);
}

#[tokio::test(start_paused = true)]
async fn client_that_makes_progress_is_not_cut() {
    let memory = Memory::new(32 * MIB);
    let slow = stall(&memory, "a", "ada", 22).await;
    for _ in 0..5 {
        keep_room(&memory, STALLED_AFTER / 2).await;
        slow.iter().for_each(|(_, charge)| charge.note_progress());
    }
    assert_eq!(memory.cuts(), 0);
}

#[tokio::test(start_paused = true)]
async fn burst_beyond_the_share_is_cut_at_once_and_spares_a_newcomer() {
    let memory = Memory::new(32 * MIB);
    let mut greedy = stall(&memory, "a", "eve", 25).await;
    assert_eq!(cut(&greedy), [24]);
    greedy.pop();
    assert_eq!(greedy[0].0.kept().try_set(MIB), Err(Exceeded::Participant));
    assert!(!greedy[0].0.may_read_ahead());
    let newcomer = stall(&memory, "b", "ada", 1).await;
    assert!(cut(&newcomer).is_empty() && newcomer[0].0.may_read_ahead());
}

#[tokio::test]
async fn cut_drops_the_task_of_the_request_and_with_it_the_memory() {
    let memory = Memory::new(MIB);
    cuttable(async {
        let _output = Footprint::new(&memory, None).waiting().of(MIB);
        pending::<()>().await;
    })
    .await;
    assert_eq!((memory.cuts(), memory.budget().used()), (1, 0));
}

#[test]
fn bytes_count_for_the_address_and_then_for_the_caller_until_their_last_slice_is_dropped() {
    let memory = Memory::new(32 * MIB);
    let footprint = Footprint::new(&memory, Some([127, 0, 0, 1].into()));
    let slice = footprint.kept().attach(Bytes::from(vec![0; MIB])).slice(..1);
    assert_eq!(memory.budget().share("", "127.0.0.1").used(), MIB);
    footprint.assign("a", "ada");
    footprint.assign("b", "bob");
    assert_eq!((memory.budget().share("a", "ada").used(), memory.budget().used()), (MIB, MIB));
    drop((slice, footprint));
    assert_eq!(memory.budget().used(), 0);
    assert!(memory.0.footprints.lock().is_empty());
}

#[test]
fn connection_counts_once_and_until_its_request_ends() {
    let memory = Memory::with_connections(1 << 20, 16);
    let open = |project: &str, weight: usize| {
        let footprint = Footprint::new(&memory, None);
        footprint.note_own_connection();
        let counted =
            [1, weight, 1].into_iter().try_for_each(|weight| footprint.count_connection(project, "a", weight));
        counted.map(|()| footprint)
    };
    let greedy = Vec::from_iter(std::iter::from_fn(|| open("greedy", 3).ok()));
    assert_eq!((greedy.len(), memory.connections().used()), (3, 9));
    assert!(open("other", 1).is_ok());
    assert!(Footprint::new(&memory, None).count_connection("greedy", "a", 16).is_ok());
    drop(greedy);
    assert_eq!(memory.connections().used(), 0);
}
