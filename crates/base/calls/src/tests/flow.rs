//! Batching, credit and limits.

use conclave_types::limits::*;

use super::*;

#[test]
fn simple_call_takes_one_batch_in_each_direction() {
    let mut room = Room::new();
    room.batches = 0;
    for _ in 0..100 {
        let (made, served) = room.running(Some(item("ping")));
        room.answer(PROVIDER, served, item("pong"));
        room.settle();
        assert_eq!(room.read(CALLER, made), got("pong"));
        room.release(CALLER, made);
    }
    assert_eq!(room.batches, 200);
    room.calls(CALLER).flush();
    room.settle();
    assert!(room.calls(PROVIDER).poll_settled(&context()).is_ready());
}

#[test]
fn largest_item_arrives_whole_and_a_larger_one_is_refused() {
    let mut room = Room::new();
    let data = b"0123456".repeat(MAX_CALL_ITEM_BYTES / 7 + 1);
    let largest = CallItem { content_type: "text/plain".into(), ..item(data[..MAX_CALL_ITEM_BYTES].to_vec()) };
    let (_, served) = room.running(Some(largest.clone()));
    let read = (0..100).find_map(|_| {
        room.settle();
        Some(room.read(PROVIDER, served)).filter(Poll::is_ready)
    });
    assert!(read == Some(Poll::Ready(Ok(Some(largest)))));
    assert_eq!(room.calls(PROVIDER).write(served, Some(item(data)), None).map_err(reason), Err(ErrorReason::TooLarge));
}

#[test]
fn frames_that_a_full_mailbox_drops_arrive_later() {
    let mut room = Room::new();
    let (cancelled, served) = room.running(None);
    let input = item(vec![7; CALL_PART_BYTES]);
    (0..200).for_each(|_| _ = room.start(Some(input.clone())));
    room.upload(CALLER);
    room.release(CALLER, cancelled);
    room.upload(CALLER);
    assert!(room.dropped > 100);
    room.settle();
    assert_eq!(std::iter::from_fn(|| room.accept(PROVIDER)).count(), 200);
    assert_eq!(room.read(PROVIDER, served), failed(ErrorReason::CallCancelled));
}

#[test]
fn writer_that_ignores_its_credit_fails_only_its_call() {
    let mut room = Room::new();
    let (made, served) = room.running(None);
    let (other, _) = room.running(None);
    let CallKey::Served(_, call) = served else { panic!("{served:?}") };
    let part = Some(item(vec![0; CALL_PART_BYTES]));
    let frame =
        |sequence| CallFrame { peer: PROVIDER as u64, call, sequence, item: part.clone(), ..Default::default() };
    room.sessions[CALLER].sent.push_back(CallBatch { frames: (2..10).map(frame).collect() });
    room.settle();
    assert_eq!(room.read(CALLER, made), failed(ErrorReason::OutcomeUnknown));
    assert_eq!(room.read(CALLER, other), Poll::Pending);
}

#[test]
fn session_at_its_limit_of_calls_can_call_again_after_one_ends() {
    let mut room = Room::new();
    let made: Vec<_> = (0..MAX_MADE_CALLS).map(|_| room.start(None)).collect();
    let start = |room: &mut Room| room.calls(CALLER).start(ToolCall::new("kit", "tool"), None).map_err(reason).err();
    assert_eq!(start(&mut room), Some(ErrorReason::CallLimit));
    room.release(CALLER, made[0]);
    assert_eq!(start(&mut room), None);
}

#[test]
fn session_that_never_reads_its_signals_loses_its_stream() {
    let mut room = Room::new();
    let mailbox = room.sessions[CALLER].mailbox.clone().unwrap();
    room.router.forward(&mailbox, vec![CallFrame { peer: 99, ..Default::default() }; 100_000]);
    assert_eq!(mailbox.poll_batch(&context()), Poll::Ready(Err(Overrun)));
}
