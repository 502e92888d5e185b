mod neighbours;

use conclave_admission::Tenancy;
use conclave_raft::Holding;
use conclave_room::operation::{AckDeliveries, Commit, SendItems};
use conclave_room::{Advance, Command, Operation, Origin};
use conclave_types::limits::{MAX_BATCH_BYTES, MAX_BATCH_COMMANDS};
use conclave_types::{Generation, RoomNumber, RoomUid, Slot};
use tokio::sync::{Semaphore, oneshot};

use super::backlog::{MAX_TIMERS, SECOND_ENTRY_COMMANDS};
use super::*;
use crate::shard::proposer::ProposingShard;

fn proposal_of(shard: u16, operations: Vec<Operation>) -> Proposal {
    let holding = Holding { shard: ShardId(shard), generation: Generation::FIRST };
    let time = crate::shard::time::moved::time().1;
    Proposal {
        shard: Arc::new(ProposingShard { holding, time, waiters: Arc::default(), ended: CancellationToken::new() }),
        project: None,
        commands: operations.into_iter().map(|operation| Command { origin: Origin::Host, operation }).collect(),
        room: Arc::new(Semaphore::new(1)).try_acquire_owned().unwrap(),
        answer: oneshot::channel().0,
        passage: Default::default(),
    }
}

fn proposal(commands: usize) -> Proposal {
    proposal_of(0, vec![Operation::Advance(Advance { limit: 1 }); commands])
}

fn send(shard: u16, bytes: usize) -> Proposal {
    let (room, items) = (RoomUid { slot: Slot(1), number: RoomNumber(1) }, vec![vec![0; bytes].into()]);
    let (queue, sender) = ("jobs".parse().unwrap(), "ada".parse().unwrap());
    proposal_of(
        shard,
        vec![Operation::SendItems(SendItems { room, queue, create: true, sender, items, options: Default::default() })],
    )
}

/// Returns the next entry of a project that is alone, which is empty if no proposal waits.
fn take(backlog: &mut Backlog) -> Sections {
    backlog.begin_entry(Tenancy::Alone).unwrap_or_default()
}

fn sizes(sections: &Sections) -> Vec<usize> {
    sections.values().flat_map(|queue| &queue.proposals).map(|proposal| proposal.commands.len()).collect()
}

/// Returns the shard and the number of proposals of each section of each entry.
fn entries(proposals: impl IntoIterator<Item = Proposal>) -> Vec<Vec<(u16, usize)>> {
    let mut backlog = Backlog::default();
    proposals.into_iter().for_each(|proposal| backlog.add(proposal));
    let entries = std::iter::repeat_with(|| take(&mut backlog)).take_while(|sections| !sections.is_empty());
    entries
        .map(|sections| sections.iter().map(|(holding, queue)| (holding.shard.0, queue.proposals.len())).collect())
        .collect()
}

#[test]
fn quiet_shard_is_in_the_next_entry_behind_a_long_queue_of_another() {
    let flood = (0..2 * MAX_BATCH_COMMANDS).map(|_| send(0, 1));
    assert_eq!(entries(flood.chain([send(1, 1)]))[0], [(0, MAX_BATCH_COMMANDS - 1), (1, 1)]);
}

#[test]
fn small_command_passes_the_bulk_of_other_shards_but_not_that_of_its_own() {
    let bulk = |shard| send(shard, MAX_BATCH_BYTES);
    let entries = entries([bulk(0), bulk(0), bulk(1), send(1, 1), send(2, 1)]);
    assert_eq!(entries, [vec![(0, 1), (2, 1)], vec![(1, 2)], vec![(0, 1)]]);
}

#[test]
fn largest_commands_travel_alone() {
    assert_eq!(entries([send(0, 3 << 20), send(1, 1)]), [[(0, 1)], [(1, 1)]]);
}

#[test]
fn shards_share_one_budget_of_timers_which_other_commands_do_not_wait_for() {
    let advance = |shard| proposal_of(shard, vec![Operation::Advance(Advance { limit: MAX_TIMERS as u32 / 2 })]);
    assert_eq!(entries([advance(0), advance(1), advance(2), send(3, 1)]), [vec![(0, 1), (1, 1), (3, 1)], vec![(2, 1)]]);
}

#[test]
fn log_entry_is_filled_up_to_its_command_limit_without_splitting_a_proposal() {
    let mut backlog = Backlog::default();
    backlog.add(proposal(SECOND_ENTRY_COMMANDS - 1));
    assert!(!backlog.may_start_second_log_entry());
    backlog.add(proposal(1));
    assert!(backlog.may_start_second_log_entry());
    backlog.add(proposal(MAX_BATCH_COMMANDS - SECOND_ENTRY_COMMANDS - 1));
    backlog.add(proposal(2));
    let rest = MAX_BATCH_COMMANDS - SECOND_ENTRY_COMMANDS - 1;
    assert_eq!(sizes(&take(&mut backlog)), [SECOND_ENTRY_COMMANDS - 1, 1, rest]);
    assert_eq!(sizes(&take(&mut backlog)), [2], "it begins the next entry");
    assert!(backlog.is_empty() && take(&mut backlog).is_empty());
}

#[test]
fn log_entry_may_wait_for_an_expected_send_only_if_it_holds_just_a_few_leases_and_acks() {
    let acks = |commands| {
        let mut acks = proposal(commands);
        let room = RoomUid { slot: Slot(1), number: RoomNumber(1) };
        let ack =
            || Operation::AckDeliveries(AckDeliveries { room, queue: "jobs".parse().unwrap(), deliveries: Vec::new() });
        acks.commands.iter_mut().for_each(|command| command.operation = ack());
        acks
    };
    let may_wait = |proposals: Vec<Proposal>| {
        let mut backlog = Backlog::default();
        proposals.into_iter().for_each(|proposal| backlog.add(proposal));
        backlog.may_delay_entry_for_expected_send()
    };
    assert!(may_wait(vec![acks(1), acks(2)]));
    assert!(!may_wait(vec![acks(1), proposal(1)]));
    assert!(!may_wait(vec![acks(SECOND_ENTRY_COMMANDS)]));
}

#[test]
fn each_write_of_a_commit_counts_towards_the_command_limit_of_a_log_entry() {
    let mut commit = proposal(1);
    let (room, writes) =
        (RoomUid { slot: Slot(1), number: RoomNumber(1) }, vec![commit.commands[0].operation.clone(); 128]);
    commit.commands[0].operation = Commit { room, digest: Default::default(), conditions: Vec::new(), writes }.into();
    let mut backlog = Backlog::default();
    backlog.add(proposal(MAX_BATCH_COMMANDS - 127));
    backlog.add(commit);
    assert_eq!(sizes(&take(&mut backlog)), [MAX_BATCH_COMMANDS - 127], "the commit waits for the next entry");
}

#[test]
fn oversized_proposal_gets_its_own_entry() {
    let mut backlog = Backlog::default();
    backlog.add(proposal(MAX_BATCH_COMMANDS + 1));
    assert_eq!(sizes(&take(&mut backlog)), [MAX_BATCH_COMMANDS + 1]);
}
