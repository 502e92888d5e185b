//! Stops agents that only answer each other, because each of their turns is a paid request to a model.
//!
//! A *reply* is a commit with a message for an agent, by an agent that was given a message since its previous reply.
//! Each agent counts its replies in a record of its own, so that senders do not contend for one counter.
//!
//! The reply that reaches the team's limit starts a *hold*. Later messages are stored as usual, but no agent is given
//! one until the count restarts. A hold therefore loses and reorders nothing.

use serde_json::{Value, json};

use super::{Board, Letter};
use crate::limits::DEFAULT_REPLY_LIMIT;
use crate::records::{EVERYBODY, Message, MessageKind, News, OWNER, PERSON, Replies, key};
use crate::room::{format_time, revision_of};
use crate::transaction::Transaction;

/// The owner's limit, where 0 means none.
const LIMIT: &str = "limit";
/// Its revision identifies the present count.
const RESTART: &str = "restart";
/// Exists during a hold. The messages after its revision are held.
pub(super) const START: &str = "start";

impl Board {
    pub fn reply_limit(&self) -> u64 {
        self.hold.get(LIMIT).map_or(DEFAULT_REPLY_LIMIT, |limit| limit.value)
    }

    /// Returns the number of the team's replies since the count last restarted.
    pub fn reply_count(&self) -> u64 {
        let restart = revision_of(self.hold.get(RESTART));
        self.replies
            .values()
            .filter(|replies| replies.value.restart == restart)
            .map(|replies| replies.value.count)
            .sum()
    }

    pub fn is_holding(&self) -> bool {
        self.hold.contains_key(START)
    }

    /// True if the recipient `member` must not be given the message yet. Nothing is held from a person.
    pub(super) fn is_held_from(&self, letter: &Letter, member: &str) -> bool {
        self.is_after_start_of_hold(letter) && !member.starts_with(PERSON)
    }

    pub(super) fn is_after_start_of_hold(&self, letter: &Letter) -> bool {
        self.hold.get(START).is_some_and(|start| start.revision < letter.id)
    }

    /// Returns the time at which the hold started and the number of held messages, or `None` if there is no hold.
    pub fn describe_hold(&self) -> Option<Value> {
        let start = self.hold.get(START)?;
        let recipients = self.letters.range(start.revision..).map(|(_, letter)| &letter.envelope.to);
        let messages = recipients.filter(|to| *to == EVERYBODY || self.agents.contains_key(*to)).count();
        Some(json!({"since": format_time(start.time), "messages": messages}))
    }

    /// Counts a commit in which `agent` writes to other agents, if it is a reply. At the limit, starts a hold and tells
    /// the owner.
    pub fn count_reply(&self, agent: &str, meshwork: &str, transaction: &mut Transaction) {
        let (limit, given, own) = (self.reply_limit(), self.given(agent), self.replies.get(agent));
        if limit == 0 || self.is_holding() || given <= own.map_or(0, |own| own.value.given) {
            return;
        }
        let restart = revision_of(self.hold.get(RESTART));
        let count = own.filter(|own| own.value.restart == restart).map_or(0, |own| own.value.count) + 1;
        transaction.require(&key::replies(agent), revision_of(own));
        transaction.put(&key::replies(agent), &Replies { count, restart, given });
        if self.reply_count() + 1 < limit {
            return;
        }
        transaction.require(&key::hold(RESTART), restart);
        transaction.require(&key::hold(START), 0);
        transaction.put(&key::hold(START), &limit);
        let Ok(owner) = self.recipient(OWNER) else { return };
        let text = format!(
            "The agents have answered each other {limit} times without a person's message or progress on a task, so \
             their further messages are held. `conclave mesh hold {meshwork} --allow` delivers them, and `--limit` \
             changes the number."
        );
        let (kind, from) = (MessageKind::Notice, OWNER.to_owned());
        let notice = Message { kind, from, to: [owner], text, reply_to: None, task: None };
        self.store_news(&notice, News::Notice, transaction);
    }

    /// Restarts the count of replies, and ends the hold if there is one.
    pub fn restart_reply_count(&self, transaction: &mut Transaction) {
        if self.is_holding() || self.reply_count() > 0 {
            transaction.put(&key::hold(RESTART), &0);
            transaction.delete(&key::hold(START));
        } else {
            transaction.require(&key::hold(START), 0);
        }
    }

    pub fn set_reply_limit(&self, limit: u64, transaction: &mut Transaction) {
        transaction.require(&key::hold(LIMIT), revision_of(self.hold.get(LIMIT)));
        transaction.put(&key::hold(LIMIT), &limit);
        self.restart_reply_count(transaction);
    }
}
