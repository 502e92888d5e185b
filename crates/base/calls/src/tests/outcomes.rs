//! The result of a call after each kind of failure.

use ErrorReason::*;

use super::*;

#[test]
fn call_that_reached_a_lost_provider_is_unknown_and_not_repeated() {
    let mut room = Room::new();
    let (made, _) = room.running(Some(item("a")));
    room.offer(SPARE);
    room.change_leader();
    room.reconnect(SPARE);
    room.settle();
    room.reconnect(CALLER);
    room.settle();
    assert_eq!(room.read(CALLER, made), Poll::Pending);
    room.router.finish_takeover();
    room.settle();
    assert_eq!(room.read(CALLER, made), failed(OutcomeUnknown));
    assert_eq!(room.accept(SPARE), None);
}

#[test]
fn undelivered_call_goes_to_another_provider_or_is_unavailable() {
    let mut room = Room::new();
    room.running(None);
    room.offer(SPARE);
    room.cut(PROVIDER);
    room.settle();
    room.start(None);
    room.settle();
    assert!(room.accept(SPARE).is_some());
    room.cut(SPARE);
    let made = room.start(None);
    room.settle();
    assert_eq!(room.read(CALLER, made), failed(ToolUnavailable));
}

#[test]
fn withdrawing_a_toolkit_returns_unaccepted_calls_and_keeps_running_ones() {
    let mut room = Room::new();
    let (first, served) = room.running(Some(item("a")));
    let second = room.start(Some(item("b")));
    room.settle();
    room.withdraw(PROVIDER);
    room.answer(PROVIDER, served, item("done"));
    room.settle();
    assert_eq!(room.read(CALLER, first), got("done"));
    assert_eq!(room.read(CALLER, second), failed(ToolUnavailable));
}

#[test]
fn lost_caller_that_returns_does_not_run_its_call_again() {
    let mut room = Room::new();
    let (made, served) = room.running(None);
    room.lose(CALLER);
    room.settle();
    assert_eq!(room.read(PROVIDER, served), failed(CallCancelled));
    room.release(PROVIDER, served);
    room.reconnect(CALLER);
    room.settle();
    assert_eq!(room.accept(PROVIDER), None);
    assert_eq!(room.read(CALLER, made), failed(OutcomeUnknown));
}

#[test]
fn timeout_reaches_the_tool_even_if_its_signal_is_lost() {
    let mut room = Room::new();
    let (made, served) = room.running(None);
    room.calls(CALLER).time_out(made);
    assert!(room.send(CALLER));
    room.cut(CALLER);
    room.reconnect(CALLER);
    room.settle();
    assert_eq!(room.read(CALLER, made), failed(CallTimeout));
    assert_eq!(room.read(PROVIDER, served), failed(CallCancelled));
}

#[test]
fn unfinished_stream_never_looks_complete() {
    let mut room = Room::new();
    let (made, served) = room.running(None);
    room.calls(CALLER).release_writer(made);
    room.settle();
    assert_eq!(room.read(PROVIDER, served), failed(CallCancelled));
    let (made, served) = room.running(None);
    room.calls(PROVIDER).write(served, Some(item("half")), None).unwrap();
    room.calls(PROVIDER).release_writer(served);
    room.settle();
    assert_eq!(room.read(CALLER, made), got("half"));
    assert_eq!(room.read(CALLER, made), failed(OutcomeUnknown));
}

#[test]
fn closing_provider_gets_its_results_confirmed_at_once() {
    let mut room = Room::new();
    let (made, served) = room.running(Some(item("a")));
    room.answer(PROVIDER, served, item("b"));
    room.calls(PROVIDER).close(&ApiError::draining().into());
    assert!(room.calls(PROVIDER).poll_settled(&context()).is_pending());
    room.settle();
    assert!(room.calls(PROVIDER).poll_settled(&context()).is_ready());
    assert_eq!(room.read(CALLER, made), got("b"));
}

#[test]
fn third_session_can_neither_answer_nor_cancel_a_call() {
    let mut room = Room::new();
    let (made, served) = room.running(None);
    let CallKey::Served(_, call) = served else { panic!("{served:?}") };
    let answer = CallFrame { call, to_caller: true, sequence: 1, item: Some(item("forged")), ..Default::default() };
    let cancel = CallFrame { call, ..signal(CallSignal::Close, Address(PROVIDER as u64)) };
    room.sessions[SPARE]
        .sent
        .push_back(CallBatch { frames: vec![CallFrame { peer: CALLER as u64, ..answer }, cancel] });
    room.settle();
    assert_eq!(room.read(CALLER, made), Poll::Pending);
    assert_eq!(room.read(PROVIDER, served), Poll::Pending);
}
