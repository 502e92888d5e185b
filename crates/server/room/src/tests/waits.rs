//! Jobs that wait for a time, a signal or a child, and jobs that are redriven or copied.

mod children;
mod model;
mod returning;
mod signals;
mod streams;

use conclave_types::JobAttempt;
use proptest::prelude::*;

use super::audit::audit;
use super::harness::*;
use super::output::{attempt, id};
use crate::operation::{BeginJobWait, ParkJob, SignalJob, SpawnJob, UpdateJob};
use crate::read::{self, StepView};
use crate::{ItemOptions, Job, Operation, Outcome, OutputRefusal, Refusal, Signal, StepChange, StepState};

fn kept_for_a_minute() -> ItemOptions {
    ItemOptions { keep_result_ms: Some(MINUTE), ..Default::default() }
}

/// Returns a shard whose job 1 is in its first attempt.
fn running() -> Shard {
    let mut shard = Shard::with_room();
    shard.run(send_with_same_options(&["parent"], kept_for_a_minute));
    shard.lease(1);
    shard
}

fn begin(attempt: JobAttempt, step: &str, signal: Option<&str>, timeout_ms: Option<u64>) -> Operation {
    BeginJobWait { room: ROOM, attempt, step: step.into(), signal: signal.map(Into::into), timeout_ms }.into()
}

fn wait_for(attempt: JobAttempt, name: &str) -> Operation {
    begin(attempt, name, Some(name), None)
}

fn park(attempt: JobAttempt, steps: &[&str]) -> Operation {
    ParkJob { room: ROOM, attempt, steps: steps.iter().map(|step| (*step).into()).collect() }.into()
}

fn signal(item: u64, name: &str, value: &str) -> SignalJob {
    let signal = Signal { signaller: "bob".parse().unwrap(), value: value.to_owned().into() };
    SignalJob { room: ROOM, job: id(item), name: name.into(), signal, if_sender: false, if_first: false }
}

fn spawn(attempt: JobAttempt, step: &str) -> SpawnJob {
    let (step, sender, item) = (step.into(), "worker".parse().unwrap(), "child".into());
    SpawnJob { room: ROOM, attempt, step, sees_error: true, queue: queue(), sender, item, options: kept_for_a_minute() }
}

fn change(attempt: JobAttempt, step: &str, change: StepChange) -> Operation {
    UpdateJob { room: ROOM, attempt, progress: None, result: Some("oops".into()), step: step.into(), change }.into()
}

fn job(shard: &Shard, item: u64) -> Option<Job> {
    read::job(&shard.tables, SHARD, ROOM, &id(item)).unwrap()
}

fn step(shard: &Shard, item: u64, name: &str) -> Option<StepView> {
    read::job_step(&shard.tables, SHARD, (ROOM, &id(item)), name).unwrap()
}

/// Applies operations that must all succeed, each in a log entry of its own.
#[track_caller]
fn play<const N: usize>(shard: &mut Shard, operations: [Operation; N]) {
    for operation in operations {
        let outcome = shard.run(operation.clone());
        assert!(!matches!(outcome, Outcome::Refused(_) | Outcome::CommitRefused { .. }), "{operation:?}: {outcome:?}");
        audit(&shard.tables);
    }
}

#[track_caller]
fn assert_refused(shard: &mut Shard, operation: impl Into<Operation>, refusal: OutputRefusal) {
    assert_eq!(shard.run(operation.into()), Outcome::Refused(Refusal::Output(refusal)));
}

/// Returns the item, the attempt and the uncounted attempts of all that can be leased.
fn deliver(shard: &mut Shard) -> Vec<(u64, u32, u32)> {
    shard.lease(100).iter().map(|one| (one.delivery.item, one.delivery.attempt, one.uncounted)).collect()
}

pub(super) fn wait_operation() -> impl Strategy<Value = Operation> {
    let fence =
        || (1..5u64, prop::sample::select(vec![1, 1, 1, 2, 3])).prop_map(|(item, number)| attempt(item, number));
    let name = || prop::sample::select(vec!["step", "v", "w"]);
    let timeout = || prop::option::of(0..500u64);
    let step_change = prop_oneof![
        Just(StepChange::Forget),
        any::<(bool, bool)>().prop_map(|(has_failed, is_nested)| StepChange::Store { has_failed, is_nested }),
    ];
    prop_oneof![
        2 => (fence(), name(), name(), timeout()).prop_map(|(fence, step, signal, ms)| begin(fence, step, Some(signal), ms)),
        1 => (fence(), name(), 0..500u64).prop_map(|(fence, step, ms)| begin(fence, step, None, Some(ms))),
        3 => (fence(), name()).prop_map(|(fence, step)| spawn(fence, step).into()),
        3 => (fence(), name()).prop_map(|(fence, step)| park(fence, &[step])),
        2 => (1..6u64, name()).prop_map(|(item, name)| signal(item, name, "yes").into()),
        1 => (fence(), name(), step_change).prop_map(|(fence, step, how)| change(fence, step, how)),
        1 => fence().prop_map(|fence| reject(&[(fence.job.item, fence.number)])),
        1 => Just(on("jobs.dead", move_items(None, 9))),
    ]
}

#[test]
fn sleeping_job_holds_no_lease_and_uses_no_attempt() {
    let mut shard = running();
    shard.run(configure(crate::SettingsPatch { max_attempts: Some(2), ..Default::default() }));
    for number in 1..=5 {
        let name = format!("nap-{number}");
        play(&mut shard, [begin(attempt(1, number), &name, None, Some(1_000)), park(attempt(1, number), &[&name])]);
        assert_eq!(shard.sizes(), (0, 0));
        shard.wait(999);
        shard.advance();
        assert_eq!(deliver(&mut shard), []);
        shard.wait(1);
        shard.advance();
        assert_eq!(deliver(&mut shard), [(1, number + 1, number)]);
        let ended = step(&shard, 1, &name).unwrap().step;
        assert_eq!((ended.state, ended.number), (StepState::Complete, number));
    }
    play(&mut shard, [nack(&[(1, 6)], None)]);
    assert_eq!(deliver(&mut shard), [(1, 7, 5)]);
}

#[test]
fn repeated_wait_keeps_its_deadline_and_its_kind() {
    let mut shard = running();
    play(&mut shard, [begin(attempt(1, 1), "nap", None, Some(1_000))]);
    shard.wait(900);
    play(&mut shard, [begin(attempt(1, 1), "nap", None, Some(1_000))]);
    assert_eq!(step(&shard, 1, "nap").unwrap().step.deadline().unwrap().0, START + 1_000);
    for other in [
        wait_for(attempt(1, 1), "nap"),
        spawn(attempt(1, 1), "nap").into(),
        change(attempt(1, 1), "nap", StepChange::default()),
    ] {
        assert_refused(&mut shard, other, OutputRefusal::StepKindDiffers);
    }
    assert_refused(&mut shard, park(attempt(1, 1), &["nap", "unknown"]), OutputRefusal::WaitNotFound);
}

#[test]
fn parked_jobs_have_no_timer_for_months() {
    let mut shard = running();
    play(&mut shard, [wait_for(attempt(1, 1), "go"), park(attempt(1, 1), &["go"])]);
    shard.wait(60 * MINUTE);
    shard.advance();
    assert!(shard.next_due().unwrap() > shard.now + 300 * 24 * 60 * MINUTE);
}

#[test]
fn only_a_failure_of_work_can_be_forgotten() {
    let mut shard = running();
    let failure = StepChange::Store { has_failed: true, is_nested: false };
    play(&mut shard, [change(attempt(1, 1), "card", failure), change(attempt(1, 1), "wallet", StepChange::default())]);
    assert_eq!(step(&shard, 1, "card").unwrap().step.state, StepState::Failed);
    play(&mut shard, ["card", "wallet"].map(|name| change(attempt(1, 1), name, StepChange::Forget)));
    assert_eq!((step(&shard, 1, "card"), step(&shard, 1, "wallet").unwrap().step.number), (None, 2));
}

#[test]
fn item_is_spared_a_hundred_times() {
    let mut shard = running();
    shard.run(configure(crate::SettingsPatch { max_attempts: Some(2), ..Default::default() }));
    for number in 1..=102 {
        let Operation::NackDeliveries(failure) = nack(&[(1, number)], None) else { unreachable!() };
        play(&mut shard, [crate::operation::NackDeliveries { spare: true, ..failure }.into()]);
        assert_eq!(deliver(&mut shard), Vec::from_iter((number < 102).then_some((1, number + 1, number.min(100)))));
    }
}

#[test]
fn level_4_stores_a_step_as_release_0_4_does() {
    let mut shard = Shard::with_room();
    shard.level = conclave_types::FeatureLevel(4);
    play(&mut shard, [send_with_same_options(&["job"], kept_for_a_minute), lease(1)]);
    let outcome = shard.run(change(attempt(1, 1), "old", StepChange::default()));
    assert!(matches!(outcome, Outcome::RoomUpdated { .. }), "{outcome:?}");
    play(&mut shard, [reject(&[(1, 1)])]);
    assert_eq!(job(&shard, 1).unwrap().flow, crate::Flow::default());

    shard.level = conclave_types::FeatureLevel::LATEST;
    play(
        &mut shard,
        [on("jobs.dead", move_items(None, 1)), lease(1), change(attempt(1, 2), "new", StepChange::default())],
    );
    let steps = read::ended_steps(&shard.tables, SHARD, (ROOM, &id(1)), "").map(|view| view.unwrap());
    assert_eq!(Vec::from_iter(steps.map(|view| (view.name, view.step.number))), [("new".into(), 1), ("old".into(), 0)]);
}

#[test]
fn records_keep_their_bytes() {
    use crate::codec::Record;
    use crate::{Flow, Parent, Parking, Signals, Step, StepSource};
    let flow = Flow {
        last_step: 1,
        waits: 2,
        open_waits: 3,
        signal_names: 4,
        kept_signals: 5,
        kept_signal_bytes: 6,
        parking: Some(Parking { attempt: 7, after_step: 8, awaited: vec!["w".into()] }),
        parent: Some(Parent { job: id(9), step: "s".into(), depth: 10, sees_error: true }),
        dead_letter: Some(id(11)),
        is_error_public: true,
    };
    let job = Job { flow, ..Job::new("a".parse().unwrap(), 1) };
    let expected = "0101610100000000 00 010203040506 010708010177 01046a6f62730901730a01 01046a6f62730b 01";
    assert_eq!((format!("{:x}", job.encode()), Job::decode(job.encode())), (expected.replace(' ', ""), Ok(job)));
    let signals = Signals(vec![signal(1, "g", "v").signal]);
    assert_eq!((&signals.encode()[..], Signals::decode(signals.encode())), (&b"\x01\x03bob\x01v"[..], Ok(signals)));
    for (source, state, expected) in [
        (StepSource::Work, StepState::Complete, "0101 02 0700"),
        (StepSource::NestedWork, StepState::Failed, "0102 03 0700"),
        (StepSource::Sleep, StepState::Open { deadline: Some(conclave_types::Timestamp(4)) }, "0103 0105 0700"),
        (StepSource::Signal { name: "g".into(), signaller: None }, StepState::TimedOut, "0104016700 05 0700"),
        (StepSource::Child { id: id(2), error: "e".into() }, StepState::Cancelled, "0105046a6f6273020165 04 0700"),
    ] {
        let step = Step { source, state, number: 7, time: None };
        assert_eq!(
            (format!("{:x}", step.encode()), Step::decode(step.encode())),
            (expected.replace(' ', ""), Ok(step))
        );
    }
}
