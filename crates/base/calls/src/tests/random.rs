//! Runs calls that echo a stream, under random schedules with broken streams, new leaders and changing providers.

use std::collections::{BTreeMap, BTreeSet};

use super::*;

const CALLS: usize = 24;
/// Each stream is longer than its credit.
const ITEMS: usize = 8;
static PAYLOAD: [u8; 100 << 10] = [0; 100 << 10];

struct Run {
    room: Room,
    /// For each call: its key, and the numbers of items written and read.
    made: Vec<(CallKey, usize, usize)>,
    served: Vec<(usize, CallKey)>,
    ran: BTreeSet<usize>,
    results: BTreeMap<usize, Option<ErrorReason>>,
}

#[test]
fn calls_run_at_most_once_and_deliver_in_order_under_random_faults() {
    let mut outcomes = BTreeSet::new();
    for seed in 0..100 {
        let loses_sessions = seed % 2 == 1;
        let mut run = Run::with_faults(seed, loses_sessions);
        run.heal();
        assert_eq!((run.results.len(), run.served.len()), (run.made.len(), 0), "seed {seed}: a call hangs");
        for (number, result) in run.results {
            match result {
                None => assert!(run.ran.contains(&number), "seed {seed}"),
                Some(ErrorReason::ToolUnavailable) => assert!(!run.ran.contains(&number), "seed {seed}"),
                Some(other) => {
                    assert!(loses_sessions && other == ErrorReason::OutcomeUnknown, "seed {seed}: {other:?}")
                }
            }
            outcomes.insert(result);
        }
        for index in CALLER..=SPARE {
            assert!(run.room.calls(index).poll_settled(&context()).is_ready(), "seed {seed}: a call is left over");
        }
    }
    assert_eq!(outcomes.len(), 3);
}

impl Run {
    fn with_faults(mut seed: u64, loses_sessions: bool) -> Run {
        let mut below = |bound: u64| {
            seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
            ((seed >> 33) % bound) as usize
        };
        let room = Room::new();
        let mut run = Run { room, made: vec![], served: vec![], ran: BTreeSet::new(), results: BTreeMap::new() };
        for _ in 0..3_000 {
            let index = below(3);
            match below(500) {
                0 => run.room.change_leader(),
                1..4 => _ = run.room.cut(index),
                4 if loses_sessions => run.room.lose(index),
                5 if loses_sessions => run.room.router.finish_takeover(),
                6..8 => run.room.withdraw(index),
                8..14 if index != CALLER => run.room.offer(index),
                14..19 if run.made.len() < CALLS => run.start(),
                19..60 => run.room.reconnect(index),
                60..90 => run.work(),
                90..210 => _ = run.room.send(index),
                210..350 => _ = run.room.forward(index),
                _ => _ = run.room.receive(index),
            }
        }
        run
    }

    fn heal(&mut self) {
        (CALLER..=SPARE).for_each(|index| self.room.reconnect(index));
        for _ in 0..4 * ITEMS {
            self.work();
            self.room.calls(CALLER).flush();
            self.room.settle();
        }
    }

    fn start(&mut self) {
        let call = ToolCall { metadata: vec![self.made.len() as u8].into(), ..ToolCall::new("kit", "tool") };
        self.made.push((self.room.calls(CALLER).start(call, None).unwrap(), 0, 0));
    }

    /// Lets the caller and the tools take one step in each call.
    fn work(&mut self) {
        for number in 0..self.made.len() {
            if !self.results.contains_key(&number) {
                self.step_caller(number);
            }
        }
        for index in [PROVIDER, SPARE] {
            while let Some((key, open)) = self.room.accept(index) {
                assert!(self.ran.insert(open.metadata[0].into()), "a call ran twice");
                self.served.push((index, key));
            }
        }
        self.served.retain(|&(index, key)| {
            let Poll::Ready(read) = self.room.read(index, key) else { return true };
            let goes_on = read.is_ok_and(|item| {
                let is_end = item.is_none();
                self.room.calls(index).write(key, item, is_end.then(CallEnd::default)).is_ok() && !is_end
            });
            if !goes_on {
                self.room.release(index, key);
            }
            goes_on
        });
    }

    fn step_caller(&mut self, number: usize) {
        let (key, written, read) = &mut self.made[number];
        let calls = self.room.calls(CALLER);
        if *written < ITEMS && calls.poll_writable(*key, &context()).is_ready() {
            let next = CallItem { content_type: format!("{number}/{written}"), ..item(&PAYLOAD[..]) };
            *written += 1;
            // The reader gets the same error.
            let _ = calls.write(*key, Some(next), (*written == ITEMS).then(CallEnd::default));
        }
        match self.room.read(CALLER, *key) {
            Poll::Pending => {}
            Poll::Ready(Ok(Some(item))) => {
                assert_eq!(item.content_type, format!("{number}/{read}"));
                *read += 1;
            }
            Poll::Ready(end) => {
                assert!(end.is_err() || *read == ITEMS);
                self.results.insert(number, end.err());
                self.room.release(CALLER, *key);
            }
        }
    }
}
