//! Tests the states of tasks, and to which agents they are offered.

use serde_json::json;

use super::{Scene, ids, reader};
use crate::board::tasks::MAX_ATTEMPTS;
use crate::records::{Assignment, TaskState};

#[test]
fn task_whose_claim_ended_is_not_claimed_again_when_its_former_holder_makes_a_new_claim() {
    let mut scene = Scene::with_agents(&["ann"]);
    let claimed = |attempt: u32| -> Assignment {
        let task = json!({"state": "claimed", "priority": 0, "holder": "ann", "claim": "one", "attempt": attempt});
        serde_json::from_value(task).unwrap()
    };
    scene.put("board/claims/ann", json!("one"));
    assert_eq!(scene.board.state_of(&claimed(MAX_ATTEMPTS)), TaskState::Claimed);
    scene.board.apply("board/claims/ann", None);
    assert_eq!(scene.board.state_of(&claimed(1)), TaskState::Open);
    scene.put("board/claims/ann", json!("two"));
    assert_eq!(scene.board.state_of(&claimed(1)), TaskState::Open);
    assert_eq!(scene.board.state_of(&claimed(MAX_ATTEMPTS)), TaskState::Failed);
}

#[test]
fn task_is_held_only_by_its_holder_and_only_while_the_claim_lasts() {
    let mut scene = Scene::with_agents(&["ann", "bob"]);
    let claimed = json!({"state": "claimed", "priority": 0, "holder": "ann", "claim": "one", "attempt": 1});
    scene.put("board/assignments/t1", claimed);
    scene.put("board/claims/ann", json!("one"));
    assert_eq!(["ann", "bob"].map(|agent| scene.board.held_tasks(agent).count()), [1, 0]);
    scene.board.apply("board/claims/ann", None);
    assert_eq!(scene.board.held_tasks("ann").count(), 0);
}

#[test]
fn offer_reaches_later_agents_too_but_only_while_its_task_is_open() {
    let mut scene = Scene::with_agents(&["ann", "bob"]);
    let news = json!({"offer": {"task": "t1", "attempt": 0}});
    scene.put("board/envelopes/a", json!({"from": "ann", "to": "*", "bytes": 1, "offset": 0, "news": news}));
    scene.put("board/assignments/t1", json!({"state": "open", "priority": 0, "attempt": 0}));
    scene.put("board/agents/cy", json!({"role": "r"}));
    assert_eq!(["ann", "bob", "cy"].map(|agent| scene.board.unread(agent)), [0, 1, 1]);
    scene.put("board/assignments/t1", json!({"state": "claimed", "priority": 0, "attempt": 1}));
    assert_eq!(scene.board.unread("bob"), 0);
}

#[test]
fn released_task_stays_open_and_comes_last_for_the_agent_that_released_it() {
    let mut scene = Scene::with_agents(&["ann", "bob"]);
    let released = json!({"state": "open", "priority": 9, "attempt": 5, "excused": 5, "declined_by": ["ann"]});
    scene.put("board/assignments/t1", released);
    scene.put("board/assignments/t2", json!({"state": "open", "priority": 0, "attempt": 0}));
    assert_eq!(["ann", "bob"].map(|agent| scene.board.next_task(agent)), [Some("t2"), Some("t1")]);
}

#[test]
fn agent_that_waits_after_a_report_is_reminded_once_of_the_open_tasks_of_others() {
    let mut scene = Scene::with_agents(&["ann", "bob"]);
    scene.put("board/assignments/t1", json!({"state": "open", "priority": 0, "attempt": 0, "author": "ann"}));
    scene.put("board/reports/ann", json!("planned"));
    scene.put("board/reports/bob", json!("finished"));
    assert!(!scene.wait(&reader("ann", Some(0))).is_due());
    let reminder = scene.wait(&reader("bob", Some(0)));
    assert!(reminder.is_due() && ids(&reminder).is_empty());
    assert!(!scene.wait(&reader("bob", Some(0))).is_due());
}
