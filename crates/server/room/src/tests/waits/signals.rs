use conclave_types::job::{MAX_KEPT_SIGNALS, MAX_RESULT_BYTES};

use super::*;

#[test]
fn signal_is_not_lost_wherever_it_arrives() {
    for position in 0..4 {
        let mut shard = Shard::with_room();
        shard.run(send(&["packed", "other"]));
        let mut operations = vec![lease(1), wait_for(attempt(1, 1), "go"), park(attempt(1, 1), &["go"])];
        operations.insert(position, signal(1, "go", "yes").into());
        let outcomes = shard.entry(operations.into_iter().map(Into::into).collect()).outcomes;
        let has_parked = outcomes.iter().any(|outcome| matches!(outcome, Outcome::JobParked { is_parked: true, .. }));
        assert_eq!((has_parked, shard.sizes()), if position == 3 { (true, (2, 0)) } else { (false, (1, 1)) });
        assert_eq!(step(&shard, 1, "go").unwrap().value, "yes");
        audit(&shard.tables);
    }
}

#[test]
fn only_a_wait_that_the_job_is_parked_for_wakes_it() {
    let mut shard = running();
    play(&mut shard, ["a", "b"].map(|name| wait_for(attempt(1, 1), name)));
    play(&mut shard, [park(attempt(1, 1), &["b"]), signal(1, "a", "").into(), signal(1, "c", "").into()]);
    assert_eq!(deliver(&mut shard), []);
    play(&mut shard, [signal(1, "b", "").into()]);
    assert_eq!(deliver(&mut shard), [(1, 2, 1)]);
}

#[test]
fn signal_does_not_cut_short_the_backoff_of_a_later_attempt() {
    let mut shard = running();
    play(&mut shard, [wait_for(attempt(1, 1), "go"), park(attempt(1, 1), &["go"])]);
    shard.wait(conclave_types::limits::MAX_ITEM_TIME_MS);
    shard.advance();
    play(&mut shard, [lease(1), nack(&[(1, 2)], Some(MINUTE)), signal(1, "go", "").into()]);
    assert_eq!(deliver(&mut shard), []);
}

#[test]
fn signal_after_a_timeout_goes_to_the_next_wait() {
    let mut shard = running();
    play(&mut shard, [begin(attempt(1, 1), "first", Some("reply"), Some(10))]);
    shard.wait(10);
    shard.advance();
    play(&mut shard, ["one", "two"].map(|value| signal(1, "reply", value).into()));
    play(&mut shard, ["second", "third"].map(|name| begin(attempt(1, 1), name, Some("reply"), None)));
    let ends = ["first", "second", "third"]
        .map(|name| step(&shard, 1, name).map(|view| (view.step.state, view.value)).unwrap());
    assert_eq!(
        ends,
        [(StepState::TimedOut, "".into()), (StepState::Complete, "one".into()), (StepState::Complete, "two".into())]
    );
}

#[test]
fn newest_wait_gets_the_signal_also_within_one_millisecond() {
    for names in [["a", "b"], ["b", "a"]] {
        let mut shard = running();
        play(&mut shard, names.map(|name| begin(attempt(1, 1), name, Some("reply"), None)));
        play(&mut shard, [signal(1, "reply", "yes").into()]);
        assert_eq!(names.map(|name| step(&shard, 1, name).unwrap().step.number), [0, 1]);
    }
}

#[test]
fn signal_is_refused_for_a_foreign_missing_or_ended_job_and_a_second_first_one() {
    let mut shard = running();
    assert_refused(&mut shard, SignalJob { if_sender: true, ..signal(1, "go", "") }, OutputRefusal::JobNotFound);
    assert_refused(&mut shard, signal(2, "go", ""), OutputRefusal::JobNotFound);
    let once = || SignalJob { if_first: true, ..signal(1, "go", "") };
    play(&mut shard, [wait_for(attempt(1, 1), "go"), once().into()]);
    assert_refused(&mut shard, once(), OutputRefusal::SignalRepeated);
    play(&mut shard, [ack(&[(1, 1)])]);
    assert_refused(&mut shard, signal(1, "go", ""), OutputRefusal::JobEnded);
}

#[test]
fn kept_signals_are_bounded_but_an_awaited_one_always_arrives() {
    for (count, value) in [(MAX_KEPT_SIGNALS, String::new()), (1, "x".repeat(MAX_RESULT_BYTES))] {
        let mut shard = running();
        (0..count).for_each(|_| play(&mut shard, [signal(1, "many", &value).into()]));
        assert_refused(&mut shard, signal(1, "more", &value), OutputRefusal::TooManySignals);
        play(&mut shard, [wait_for(attempt(1, 1), "more"), signal(1, "more", &value).into()]);
    }
}

fn withdraw(name: &str) -> Operation {
    change(attempt(1, 1), name, StepChange::Forget)
}

fn reply(name: &str) -> Operation {
    begin(attempt(1, 1), name, Some("reply"), None)
}

fn end_of(shard: &Shard, name: &str) -> (StepState, bytes::Bytes) {
    step(shard, 1, name).map(|view| (view.step.state, view.value)).unwrap()
}

#[test]
fn withdrawn_wait_leaves_the_signals_to_the_next_waits_in_their_order() {
    for position in 0..4 {
        let mut shard = running();
        let mut operations = vec![reply("lost"), withdraw("lost"), withdraw("lost")];
        operations.splice(position..position, ["one", "two"].map(|value| signal(1, "reply", value).into()));
        operations.extend([reply("second"), reply("third")]);
        operations.into_iter().for_each(|operation| play(&mut shard, [operation]));
        assert_eq!(
            ["lost", "second", "third"].map(|name| end_of(&shard, name)),
            [
                (StepState::Cancelled, "".into()),
                (StepState::Complete, "one".into()),
                (StepState::Complete, "two".into())
            ]
        );
    }
}

#[test]
fn signal_that_is_given_back_ends_an_older_open_wait() {
    let mut shard = running();
    play(&mut shard, [reply("older"), reply("lost"), signal(1, "reply", "yes").into(), withdraw("lost")]);
    assert_eq!(end_of(&shard, "older"), (StepState::Complete, "yes".into()));
}

#[test]
fn withdrawn_wait_can_begin_anew_but_a_sleep_cannot_be_withdrawn() {
    let mut shard = running();
    play(&mut shard, [reply("lost"), signal(1, "reply", "yes").into(), withdraw("lost"), reply("lost")]);
    assert_eq!(end_of(&shard, "lost"), (StepState::Complete, "yes".into()));
    play(&mut shard, [begin(attempt(1, 1), "nap", None, Some(10))]);
    assert_refused(&mut shard, withdraw("nap"), OutputRefusal::StepKindDiffers);
}
