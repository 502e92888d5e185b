mod delivery;
mod tasks;

use serde_json::{Value, json};

use super::*;
use crate::limits::{AnswerSize, KEPT_MESSAGES, MAX_INBOX_MESSAGES, MAX_UNCONFIRMED_BROADCASTS};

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
        // An entry from the future has the age 0.
        let update_time = Some(prost_types::Timestamp { seconds: 9_000_000_000, nanos: 0 });
        self.board
            .apply(key, Some(&Entry { value, update_time, revision, create_revision: revision, ..Entry::default() }))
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
        ids(&self.board.delivery(&reader(agent, None)))
    }

    /// Answers a call of `wait`.
    fn wait(&mut self, reader: &Reader<'_>) -> Delivery {
        let delivery = self.board.delivery(reader);
        self.put(&key::inbox(reader.agent), json!(delivery.answered));
        delivery
    }

    fn forgettable(&self) -> Vec<u64> {
        self.board.forgettable().iter().map(|letter| letter.id).collect()
    }
}

fn reader(agent: &str, after: Option<u64>) -> Reader<'_> {
    Reader { agent, window: "w", after, call: None, max_bytes: AnswerSize::EDITOR.bytes }
}

fn ids(delivery: &Delivery) -> Vec<u64> {
    delivery.page.letters.iter().map(|letter| letter.id).collect()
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
fn new_agent_gets_no_messages_of_a_removed_agent_with_the_same_name() {
    let mut scene = Scene::with_agents(&["ann", "bob"]);
    scene.send("ann", "bob", 1);
    assert_eq!(scene.board.apply("board/agents/bob", None), Affected::All);
    scene.put("board/agents/bob", json!({"role": "r"}));
    assert!(scene.unconfirmed("bob").is_empty());
}

#[test]
fn people_get_the_messages_for_their_names_but_no_broadcasts() {
    let mut scene = Scene::with_agents(&["ann"]);
    scene.put("board/identity/meshwork", json!({"owner": "ada", "id": "1"}));
    assert_eq!(scene.board.recipient("@owner").unwrap(), "@ada");
    assert_eq!(scene.board.recipient("@max").unwrap_err().code, Code::AgentUnknown);
    scene.put("board/people/max", json!({"role": ""}));
    let [_, ada, max] = ["*", "@ada", "@max"].map(|to| scene.send("ann", to, 1));
    assert_eq!(["@ada", "@max"].map(|person| scene.unconfirmed(person)), [vec![ada], vec![max]]);
}

#[test]
fn page_of_inbox_messages_stops_at_its_size_limit_but_holds_at_least_one_message() {
    let mut scene = Scene::with_agents(&["ann", "bob"]);
    let ids = [60 << 10, 7 << 10, 3 << 10, 3 << 10].map(|bytes| scene.send("ann", "bob", bytes));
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
fn slow_reader_holds_broadcasts_back_but_an_absent_agent_misses_the_oldest() {
    let mut scene = Scene::with_agents(&["ann", "bob", "slow"]);
    scene.put("board/live/slow", json!({"window": "w", "client": "c"}));
    scene.confirm("slow", 0);
    scene.send("ann", "slow", 1);
    let ids: Vec<_> = (0..MAX_UNCONFIRMED_BROADCASTS).map(|_| scene.send("ann", "*", 1)).collect();
    scene.confirm("bob", scene.revision);
    assert!(scene.board.check_inbox_has_space("*").unwrap_err().message.starts_with("slow has 5000 messages"));
    assert!(scene.board.check_inbox_has_space("bob").is_ok() && scene.forgettable().is_empty());

    scene.board.apply("board/live/slow", None);
    assert!(scene.board.check_inbox_has_space("*").is_ok());
    assert_eq!(scene.forgettable(), [ids[0]]);
    let mut transaction = Transaction::default();
    scene.board.delete_old_messages(&mut transaction);
    assert!(format!("{transaction:?}").contains("board/counters/dropped"));
    scene.put("board/counters/dropped", json!(ids[0]));
    assert!(scene.board.has_missed_broadcasts("slow", 0) && !scene.board.has_missed_broadcasts("slow", ids[1]));
}
