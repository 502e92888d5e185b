use super::*;
use crate::Conclusion;
use crate::operation::AppendToStream;
use crate::tests::output::{append, view};

pub(super) fn open(number: u32, data: &'static str) -> Operation {
    AppendToStream { restart: true, ttl_ms: Some(1_000), ..append("a", data, Some(attempt(1, number))) }.into()
}

pub(super) fn text(shard: &Shard) -> (String, Option<Conclusion>) {
    let view = view(shard).unwrap();
    (String::from_utf8(view.read(view.stream.start, 99).unwrap().0).unwrap(), view.stream.conclusion)
}

fn nap(shard: &mut Shard, number: u32) {
    let name = format!("nap-{number}");
    play(shard, [begin(attempt(1, number), &name, None, Some(MINUTE)), park(attempt(1, number), &[&name])]);
    shard.wait(MINUTE);
    shard.advance();
    play(shard, [lease(1)]);
}

#[test]
fn waking_keeps_a_stream_and_a_failed_attempt_restarts_it() {
    let mut shard = running();
    play(&mut shard, [open(1, "one ")]);
    nap(&mut shard, 1);
    nap(&mut shard, 2);
    play(&mut shard, [release(&[(1, 3)], None), lease(1), open(4, "two")]);
    assert_eq!(text(&shard), ("one two".into(), None));
    play(&mut shard, [nack(&[(1, 4)], None), lease(1), open(5, "anew")]);
    assert_eq!(text(&shard), ("anew".into(), None));
}

#[test]
fn stream_of_an_attempt_that_parked_is_complete_but_that_of_a_failed_one_is_not() {
    for has_failed in [false, true] {
        let mut shard = running();
        play(&mut shard, [open(1, "text")]);
        if has_failed {
            play(&mut shard, [nack(&[(1, 1)], None), lease(1)]);
        } else {
            nap(&mut shard, 1);
        }
        nap(&mut shard, 2);
        play(&mut shard, [ack(&[(1, 3)])]);
        assert_eq!(text(&shard).1 == Some(Conclusion::Complete), !has_failed);
    }
}

#[test]
fn time_to_live_of_a_stream_starts_when_its_job_ends() {
    let mut shard = running();
    play(&mut shard, [open(1, "draft")]);
    nap(&mut shard, 1);
    play(&mut shard, [ack(&[(1, 2)])]);
    for (wait, is_kept) in [(999, true), (1, false)] {
        shard.wait(wait);
        shard.advance();
        assert_eq!(view(&shard).is_some(), is_kept);
    }
}
