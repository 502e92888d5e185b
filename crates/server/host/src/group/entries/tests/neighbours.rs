//! Counts what one project's writes cost another, with the real admission and backlog before a model of the log.

use std::collections::VecDeque;
use std::time::Duration;

use conclave_admission::{Admission, Answer, Flow};
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::*;

const SMALL: usize = 256;
const LARGE: usize = 64 << 10;
const RUN: Duration = Duration::from_secs(5);

/// Returns a send to a room of shard 0.
fn write(project: &str, room: u64, bytes: usize) -> Proposal {
    let mut proposal = send(0, bytes);
    let Operation::SendItems(send) = &mut proposal.commands[0].operation else { unreachable!() };
    send.room.number = RoomNumber(room);
    Proposal { project: Some(project.parse().unwrap()), ..proposal }
}

fn projects(sections: &Sections) -> Vec<&str> {
    let proposals = sections.values().flat_map(|section| &section.proposals);
    proposals.map(|proposal| proposal.project.as_ref().map_or("", |project| project.as_str())).collect()
}

fn count_large(sections: &Sections) -> usize {
    sections.values().map(|section| section.size.large).sum()
}

/// The clients of one project, each with a room of its own and one write at a time.
struct Load {
    project: &'static str,
    clients: u64,
    bytes: usize,
}

#[derive(Debug, Default)]
struct Counts {
    entries: usize,
    writes: usize,
    /// The most entries and large commands that ended between the proposal of a quiet write and its answer, with the
    /// write's own entry.
    entries_until_quiet: usize,
    large_until_quiet: usize,
}

/// Runs the loads against a log whose syncs take up to 50 ms each.
async fn run(loads: &[Load]) -> Counts {
    let admission = Arc::<Admission>::default();
    let (inlet, mut proposals) = mpsc::channel(1_024);
    let mut clients = JoinSet::new();
    for (index, &Load { project, clients: count, bytes }) in (0..).zip(loads) {
        for room in (index << 16..).take(count as usize) {
            let (admission, inlet) = (admission.clone(), inlet.clone());
            let flow = Flow { host: None, project: project.parse().unwrap(), room: format!("r{room}").parse().ok() };
            clients.spawn(async move {
                for turn in 0..=u64::MAX {
                    let ticket = admission.admit(&flow, bytes).await;
                    let (answer, answered) = oneshot::channel();
                    let _ = inlet.send(Proposal { answer, ..write(project, room, bytes) }).await;
                    let _ = answered.await;
                    ticket.finish(Answer { bytes: 0, has_written: true });
                    sleep(Duration::from_millis(if project == "quiet" { turn * 7 % 40 } else { 1 })).await;
                }
            });
        }
    }
    let (mut backlog, mut under_way) = (Backlog::default(), VecDeque::<(Instant, Sections)>::new());
    let (mut counts, mut since_quiet, end) = (Counts::default(), (0, 0), Instant::now() + RUN);
    let mut syncs = (1..).map(|number: u64| Duration::from_millis(1 + number.pow(2) * 37 % 101 % 50));
    while Instant::now() < end {
        if backlog.may_begin_entry()
            && let Some(sections) = backlog.begin_entry(admission.tenancy())
        {
            let start = under_way.back().map_or_else(Instant::now, |(synced, _)| *synced);
            under_way.push_back((start + syncs.next().unwrap(), sections));
            continue;
        }
        tokio::select! {
            biased;
            Some(first) = proposals.recv() => {
                for proposal in std::iter::once(first).chain(std::iter::from_fn(|| proposals.try_recv().ok())) {
                    if proposal.project.as_ref().is_some_and(|project| project.as_str() == "quiet") {
                        since_quiet = (0, 0);
                    }
                    backlog.add(proposal);
                }
            }
            () = sleep_until(under_way.front().map_or(end, |(synced, _)| *synced)) => {
                let Some((_, sections)) = under_way.pop_front() else { break };
                backlog.end_entry();
                counts.entries += 1;
                counts.writes += projects(&sections).len();
                since_quiet = (since_quiet.0 + 1, since_quiet.1 + count_large(&sections));
                // The first entries may have begun while the busy project was still alone.
                if projects(&sections).contains(&"quiet") && counts.entries > 10 {
                    counts.entries_until_quiet = counts.entries_until_quiet.max(since_quiet.0);
                    counts.large_until_quiet = counts.large_until_quiet.max(since_quiet.1);
                }
            }
        }
    }
    counts
}

const QUIET: Load = Load { project: "quiet", clients: 1, bytes: SMALL };

#[tokio::test(start_paused = true)]
async fn second_project_at_most_doubles_the_entries_of_a_write_while_syncs_are_slow() {
    let busy = || Load { project: "busy", clients: 85, bytes: SMALL };
    let (alone, beside) = (run(&[busy()]).await, run(&[QUIET, busy()]).await);
    assert!(alone.writes > 20 * alone.entries, "{alone:?}");
    assert!(beside.entries * alone.writes <= 2 * alone.entries * beside.writes, "{alone:?}, but {beside:?}");
}

#[tokio::test(start_paused = true)]
async fn at_most_one_large_command_and_two_entries_precede_a_quiet_write() {
    let bulk = |project| Load { project, clients: 20, bytes: LARGE };
    let small = Load { project: "small", clients: 20, bytes: SMALL };
    let counts = run(&[QUIET, bulk("a"), bulk("b"), bulk("c"), small]).await;
    assert_eq!(counts.large_until_quiet, 1, "{counts:?}");
    assert!(counts.entries_until_quiet <= 3, "{counts:?}");
}

#[test]
fn projects_take_turns_with_large_commands_whatever_their_numbers_of_rooms() {
    let mut backlog = Backlog::default();
    (0..4).for_each(|room| backlog.add(write("many", room, LARGE)));
    (0..2).for_each(|_| backlog.add(write("one", 9, LARGE)));
    for expected in ["many", "one", "many", "one", "many", "many"] {
        assert_eq!(projects(&backlog.begin_entry(Tenancy::Shared).unwrap()), [expected]);
        assert!(backlog.begin_entry(Tenancy::Shared).is_none(), "a second large command is in flight");
        backlog.end_entry();
    }
    assert!(backlog.is_empty());
}

#[test]
fn project_with_one_room_gets_half_of_a_full_entry() {
    let mut backlog = Backlog::default();
    (0..MAX_BATCH_COMMANDS as u64).for_each(|room| backlog.add(write("many", room + 1, 1)));
    (0..MAX_BATCH_COMMANDS).for_each(|_| backlog.add(write("one", 0, 1)));
    let sections = backlog.begin_entry(Tenancy::Shared).unwrap();
    assert_eq!(projects(&sections).iter().filter(|project| **project == "one").count(), MAX_BATCH_COMMANDS / 2);
}

#[test]
fn small_command_passes_the_bulk_of_other_rooms_but_no_command_of_its_own_room() {
    let mut backlog = Backlog::default();
    let of_the_host = Proposal { project: None, ..write("a", 2, SMALL) };
    for proposal in [write("a", 1, LARGE), write("a", 2, LARGE), of_the_host, write("b", 3, SMALL)] {
        backlog.add(proposal);
    }
    for expected in [["a", "b"], ["a", ""]] {
        assert_eq!(projects(&backlog.begin_entry(Tenancy::Shared).unwrap()), expected);
        backlog.end_entry();
    }
}
