//! Tests what `wait` returns when answers are lost or never confirmed.

use std::time::Duration;

use proptest::collection::vec;
use proptest::prelude::{Just, Strategy, any};
use proptest::{prop_assert, prop_assert_eq, prop_oneof, proptest};

use super::{Scene, ids, reader};
use crate::board::Reader;

#[derive(Debug, Clone)]
enum Step {
    Send {
        to: &'static str,
        bytes: usize,
        count: usize,
    },
    Receive,
    /// The answer is lost. The bridge retries the same call, or the model makes a new one.
    Lose {
        is_retried: bool,
    },
    ChangeWindow,
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let send = (0..3_usize, 0..16_u32, 1..25_usize).prop_map(|(to, size, count)| Step::Send {
        to: ["bob", "*", "cy"][to],
        bytes: 1 << size,
        count,
    });
    let lose = any::<bool>().prop_map(|is_retried| Step::Lose { is_retried });
    let single = prop_oneof![3 => send, 3 => Just(Step::Receive), 4 => lose, 1 => Just(Step::ChangeWindow)];
    // Only a long series of losses looks like an agent that never confirms.
    let outage = (1..12_usize).prop_map(|length| vec![Step::Lose { is_retried: false }; length]);
    vec(prop_oneof![3 => single.prop_map(|step| vec![step]), 1 => outage], 0..40).prop_map(|groups| groups.concat())
}

proptest! {
    #[test]
    fn every_message_arrives_once_and_in_order_whichever_answers_are_lost(steps in steps()) {
        let mut scene = Scene::with_agents(&["ann", "bob", "cy"]);
        let (mut sent, mut heard) = (Vec::<u64>::new(), Vec::<u64>::new());
        let (mut after, mut window, mut call) = (0, String::new(), String::new());
        let mut steps = steps.into_iter();
        while let Some(step) = steps.next().or((heard.len() < sent.len()).then_some(Step::Receive)) {
            match step {
                Step::Send { to, bytes, count } => {
                    sent.extend((0..count).map(|_| scene.send("ann", to, bytes)).filter(|_| to != "cy"));
                }
                Step::ChangeWindow => window.push('w'),
                Step::Receive | Step::Lose { .. } => {
                    let bob = Reader { window: &window, call: Some(call.as_str()), ..reader("bob", Some(after)) };
                    let delivery = scene.wait(&bob);
                    let is_prompt = delivery.pause.is_some_and(|pause| pause <= Duration::from_secs(30));
                    prop_assert_eq!(is_prompt, heard.len() < sent.len());
                    if matches!(step, Step::Receive) {
                        heard.extend(ids(&delivery));
                        after = delivery.after;
                    }
                    if !matches!(step, Step::Lose { is_retried: true }) {
                        call.push('c');
                    }
                }
            }
            prop_assert!(sent.starts_with(&heard));
        }
        prop_assert_eq!(heard, sent);
    }
}

#[test]
fn pause_grows_from_the_third_delivery_but_not_for_retries_or_another_window() {
    let mut scene = Scene::with_agents(&["ann", "bob"]);
    scene.send("ann", "bob", 1);
    let retry = Reader { call: Some("c"), ..reader("bob", Some(0)) };
    assert!((0..5).all(|_| scene.wait(&retry).is_due()));
    let pauses = [(); 8].map(|()| scene.wait(&reader("bob", Some(0))).pause.unwrap().as_secs());
    assert_eq!(pauses, [0, 1, 2, 4, 8, 16, 30, 30]);
    assert!(scene.wait(&Reader { window: "another", ..reader("bob", Some(0)) }).is_due());
}

#[test]
fn agent_cannot_confirm_messages_beyond_the_last_one_it_was_given() {
    let mut scene = Scene::with_agents(&["ann", "bob"]);
    let id = scene.send("ann", "bob", 1);
    assert_eq!(ids(&scene.wait(&reader("bob", Some(id + 9)))), [id]);
    assert_eq!(scene.wait(&reader("bob", Some(id + 9))).after, id);
    assert_eq!(scene.wait(&reader("bob", Some(0))).after, id);
}

#[test]
fn agent_that_never_confirms_its_messages_still_gets_new_ones() {
    let mut scene = Scene::with_agents(&["ann", "bob"]);
    let [first, second] = [30 << 10; 2].map(|bytes| scene.send("ann", "bob", bytes));
    let pages = [(); 10].map(|()| {
        let delivery = scene.wait(&reader("bob", None));
        (ids(&delivery)[0], delivery.after, delivery.is_due())
    });
    let (old, paused, new) = ((first, first, true), (first, first, false), (second, 0, true));
    assert_eq!(pages, [old, old, paused, paused, paused, paused, paused, new, new, paused]);
    let third = scene.send("ann", "bob", 1);
    assert_eq!(ids(&scene.wait(&reader("bob", None))), [third]);
}
