use serde_json::{Value, json};

use super::*;
use crate::limits::{KEPT_MESSAGES, MAX_INBOX_MESSAGES, MAX_UNCONFIRMED_BROADCASTS};
use crate::records::TaskState;

/// A board, and a counter that supplies its revisions. The JSON in these tests is the format of stored records, which
/// later versions must still be able to read.
#[derive(Default)]
struct Scene {
    board: Board,
    revision: u64,
}

impl Scene {
    fn with_agents(names: &[&str]) -> Scene {
        let mut scene = Scene::default();
        for name in names {
            scene.put(&format!("board/agents/{name}"), json!({"role": "r"}));
        }
        scene
    }

    fn put(&mut self, key: &str, value: Value) -> Affected {
        self.revision += 1;
        let (revision, value) = (self.revision, value.to_string().into());
        self.board.apply(key, Some(&Entry { value, revision, create_revision: revision, ..Entry::default() }))
    }

    /// Stores a message of size `bytes` on the board, and returns the message's id.
    fn send(&mut self, from: &str, to: &str, bytes: usize) -> u64 {
        self.revision += 1;
        let id = self.revision;
        self.put(&format!("board/envelopes/{id}"), json!({"from": from, "to": to, "bytes": bytes, "offset": 1}));
        id
    }

    fn confirm(&mut self, agent: &str, id: u64) {
        let inbox = json!({"confirmed": id, "given": id, "window": "w", "given_once": id, "given_twice": 0});
        self.put(&format!("board/inboxes/{agent}"), inbox);
    }

    fn unconfirmed(&self, agent: &str) -> Vec<u64> {
        self.board.unconfirmed(agent, &self.board.inbox(agent, "w")).letters.iter().map(|letter| letter.id).collect()
    }

    fn forgettable(&self) -> Vec<u64> {
        self.board.forgettable().iter().map(|letter| letter.id).collect()
    }
}

#[test]
fn broadcast_reaches_neither_its_sender_nor_later_agents() {
    let mut scene = Scene::with_agents(&["ann", "bob"]);
    let id = scene.send("ann", "*", 1);
    scene.put("board/agents/cy", json!({"role": "r"}));
    assert_eq!(["ann", "bob", "cy"].map(|agent| scene.unconfirmed(agent)), [vec![], vec![id], vec![]]);
}

#[test]
fn changes_wake_only_the_agents_that_they_concern() {
    let mut scene = Scene::with_agents(&["ann", "bob"]);
    let envelope = |to: &str| json!({"from": "ann", "to": to, "bytes": 1, "offset": 1});
    assert_eq!(scene.put("board/envelopes/a", envelope("bob")), Affected::Agent("bob".into()));
    assert_eq!(scene.put("board/envelopes/b", envelope("*")), Affected::All);
    assert_eq!(scene.put("board/reports/ann", json!("busy")), Affected::None);
    assert_eq!(scene.put("board/later-kind/ann", json!(1)), Affected::None);
    assert_eq!(scene.board.apply("board/members/1", None), Affected::All);
}

#[test]
fn unconfirmed_message_stops_ending_an_editors_wait_calls_after_two_deliveries_to_it() {
    let mut scene = Scene::with_agents(&["ann", "bob"]);
    let id = scene.send("ann", "bob", 1);
    let mut inbox = scene.board.inbox("bob", "w");
    let page = scene.board.unconfirmed("bob", &inbox);
    for _ in 0..2 {
        assert!(inbox.should_messages_end_wait_call(&page));
        inbox.give(id);
    }
    assert!(!inbox.should_messages_end_wait_call(&page));
    scene.put("board/inboxes/bob", json!(inbox));
    assert!(scene.board.inbox("bob", "another window").should_messages_end_wait_call(&page));
}

#[test]
fn agent_cannot_confirm_messages_beyond_the_last_one_it_was_given() {
    let mut inbox = Inbox::default();
    inbox.give(5);
    inbox.confirm(9);
    inbox.confirm(2);
    assert_eq!(inbox.confirmed, 5);
}

#[test]
fn page_of_inbox_messages_stops_at_its_size_limit_but_holds_at_least_one_message() {
    let mut scene = Scene::with_agents(&["ann", "bob"]);
    let ids = [60 << 10, 30 << 10, 10 << 10, 10 << 10].map(|bytes| scene.send("ann", "bob", bytes));
    assert_eq!(scene.unconfirmed("bob"), ids[..1]);
    scene.confirm("bob", ids[0]);
    assert_eq!(scene.unconfirmed("bob"), ids[1..3]);
}

#[test]
fn old_messages_may_be_deleted_only_after_their_recipients_confirmed_them() {
    let mut scene = Scene::with_agents(&["ann", "bob", "cy"]);
    scene.send("ann", "cy", 1);
    let broadcast = scene.send("ann", "*", 1);
    let ids: Vec<_> = (0..KEPT_MESSAGES).map(|_| scene.send("ann", "bob", 1)).collect();
    assert!(scene.forgettable().is_empty());
    scene.confirm("bob", scene.revision);
    assert_eq!(scene.forgettable(), [ids[0]]);
    scene.confirm("cy", broadcast);
    assert_eq!(scene.forgettable().len(), 3);
}

#[test]
fn full_inbox_refuses_messages_for_that_agent_only() {
    let mut scene = Scene::with_agents(&["ann", "bob"]);
    let ids: Vec<_> = (0..MAX_INBOX_MESSAGES).map(|_| scene.send("ann", "bob", 1)).collect();
    assert_eq!(scene.board.check_inbox_has_space("bob").unwrap_err().code, Code::InboxFull);
    assert!(scene.board.check_inbox_has_space("ann").is_ok());
    scene.confirm("bob", ids[0]);
    assert!(scene.board.check_inbox_has_space("bob").is_ok());
}

#[test]
fn agent_with_too_many_unconfirmed_messages_blocks_broadcasts_but_not_direct_messages() {
    let mut scene = Scene::with_agents(&["ann", "bob", "absent"]);
    let ids: Vec<_> = (0..MAX_UNCONFIRMED_BROADCASTS).map(|_| scene.send("ann", "*", 1)).collect();
    scene.confirm("bob", scene.revision);
    assert!(scene.board.check_inbox_has_space("*").unwrap_err().message.starts_with("absent has 5000 messages"));
    assert!(scene.board.check_inbox_has_space("bob").is_ok() && scene.forgettable().is_empty());
    scene.confirm("absent", ids[0]);
    assert!(scene.board.check_inbox_has_space("*").is_ok());
    assert_eq!(scene.forgettable(), [ids[0]]);
}

#[test]
fn agent_that_never_confirms_its_messages_still_gets_new_ones() {
    let mut scene = Scene::with_agents(&["ann", "bob"]);
    let [first, second] = [30 << 10; 2].map(|bytes| scene.send("ann", "bob", bytes));
    let mut inbox = scene.board.inbox("bob", "w");
    let pages = [(); 5].map(|()| {
        let page = scene.board.unconfirmed("bob", &inbox);
        let seen = (page.last_id().unwrap(), page.skips, inbox.should_messages_end_wait_call(&page));
        inbox.give(seen.0);
        seen
    });
    let (old, new) = ((first, false, true), (second, true, true));
    assert_eq!(pages, [old, old, new, new, (first, false, false)]);
}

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
