use conclave_room::operation::{AckDeliveries, Commit};
use conclave_room::{Advance, Origin};
use conclave_types::{RoomNumber, Slot};

use super::*;

fn proposal(commands: usize) -> Proposal {
    let command = || Command { origin: Origin::Host, operation: Operation::Advance(Advance { limit: 1 }) };
    let room = Arc::new(Semaphore::new(1)).try_acquire_owned().unwrap();
    Proposal {
        commands: (0..commands).map(|_| command()).collect(),
        outcomes: commands,
        room,
        answer: oneshot::channel().0,
        passage: Passage::default(),
    }
}

fn sizes(proposals: &[Proposal]) -> Vec<usize> {
    proposals.iter().map(|proposal| proposal.commands.len()).collect()
}

#[test]
fn log_entry_is_filled_up_to_its_command_limit_without_splitting_a_proposal() {
    let mut gathered = Gathered::default();
    gathered.add(proposal(SECOND_ENTRY_COMMANDS - 1));
    assert!(!gathered.may_start_second_log_entry() && !gathered.is_full());
    gathered.add(proposal(1));
    assert!(gathered.may_start_second_log_entry() && !gathered.is_full());
    gathered.add(proposal(MAX_BATCH_COMMANDS - SECOND_ENTRY_COMMANDS - 1));
    gathered.add(proposal(2));
    assert!(gathered.is_full(), "the last would be one too many");
    let rest = MAX_BATCH_COMMANDS - SECOND_ENTRY_COMMANDS - 1;
    assert_eq!(sizes(&gathered.take()), [SECOND_ENTRY_COMMANDS - 1, 1, rest]);
    assert_eq!(sizes(&gathered.take()), [2], "it begins the next entry");
    assert!(gathered.is_empty() && gathered.take().is_empty());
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
        let mut gathered = Gathered::default();
        proposals.into_iter().for_each(|proposal| gathered.add(proposal));
        gathered.may_delay_entry_for_expected_send()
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
    let mut gathered = Gathered::default();
    gathered.add(proposal(MAX_BATCH_COMMANDS - 127));
    gathered.add(commit);
    assert_eq!(sizes(&gathered.take()), [MAX_BATCH_COMMANDS - 127], "the commit waits for the next entry");
}

#[test]
fn oversized_proposal_gets_its_own_entry() {
    let mut gathered = Gathered::default();
    gathered.add(proposal(MAX_BATCH_COMMANDS + 1));
    assert!(gathered.is_full() && gathered.next.is_none());
    assert_eq!(sizes(&gathered.take()), [MAX_BATCH_COMMANDS + 1]);
}
