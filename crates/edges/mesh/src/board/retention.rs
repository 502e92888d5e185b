//! Decides which messages a meshwork deletes, and when it refuses new ones.

use std::time::Duration;

use super::{Board, Letter};
use crate::error::{Code, Error, Result};
use crate::limits::{KEPT_MESSAGES, MAX_INBOX_MESSAGES, MAX_MESSAGES, MAX_UNCONFIRMED_BROADCASTS};
use crate::records::{EVERYBODY, key};
use crate::transaction::Transaction;

/// Maximum number of old messages that one commit deletes. The limit is above the number of messages that a commit
/// stores, so that a backlog of deletable messages shrinks.
const DELETIONS_PER_COMMIT: usize = 8;
/// An agent counts as absent if it has neither received nor confirmed a message for this long.
const ABSENT_AFTER: Duration = Duration::from_secs(10 * 60);
/// Name of the counter that holds the id of the last broadcast that was deleted before all agents had confirmed it.
const DROPPED: &str = "dropped";

impl Board {
    /// Refuses a new message to `to` if too many earlier messages have not been confirmed by their recipients.
    pub fn check_inbox_has_space(&self, to: &str) -> Result<()> {
        let full = |holder: &str, limit: usize, remedy: &str| {
            let message = format!("{holder} has {limit} messages that were not confirmed; {remedy}");
            Err(Error::new(Code::InboxFull, message).with("limit", limit))
        };
        let unconfirmed = |member: &str| {
            let letters = self.letters_for(member, self.confirmed(member));
            letters.filter(|letter| letter.envelope.to == to && letter.envelope.news.is_none()).count()
        };
        if to == EVERYBODY {
            for (_, agent) in self.two_slowest_readers(|agent| self.is_present(agent)) {
                if unconfirmed(agent) >= MAX_UNCONFIRMED_BROADCASTS {
                    return full(agent, MAX_UNCONFIRMED_BROADCASTS, "send to the other agents by name");
                }
            }
        } else if unconfirmed(to) >= MAX_INBOX_MESSAGES {
            return full(to, MAX_INBOX_MESSAGES, "send again once they are read");
        }
        if self.is_full() {
            return full("the meshwork", MAX_MESSAGES, "send again once they are read, or remove unused agents");
        }
        Ok(())
    }

    /// True if broadcasts were deleted that an agent, which has confirmed up to `confirmed`, may not have seen.
    pub fn has_missed_broadcasts(&self, agent: &str, confirmed: u64) -> bool {
        self.counter(DROPPED) > confirmed.max(self.joined_at(agent).unwrap_or(0))
    }

    pub(super) fn is_full(&self) -> bool {
        self.letters.len() >= MAX_MESSAGES && self.forgettable().is_empty()
    }

    pub(super) fn delete_old_messages(&self, transaction: &mut Transaction) {
        let letters = self.forgettable();
        for letter in &letters {
            transaction.delete(&key::envelope(&letter.name));
            transaction.delete(&key::message(&letter.name));
        }
        let is_missed = |letter: &&Letter| {
            letter.envelope.news.is_none() && !self.is_confirmed(letter, &self.two_slowest_readers(|_| true))
        };
        if let Some(letter) = letters.into_iter().rfind(is_missed) {
            transaction.put(&key::counter(DROPPED), &letter.id);
        }
    }

    /// Returns the old messages that the next commit with a message deletes. A message that a member sent to one
    /// recipient is never among them before it is confirmed, and neither is a held message.
    pub(super) fn forgettable(&self) -> Vec<&Letter> {
        let beyond = |kept: usize| (self.letters.len() + 1).saturating_sub(kept);
        let all = self.two_slowest_readers(|_| true);
        let present = self.two_slowest_readers(|agent| self.is_present(agent));
        let old = self.letters.values().take(beyond(KEPT_MESSAGES)).enumerate().filter(|(index, letter)| {
            if *index < beyond(MAX_UNCONFIRMED_BROADCASTS) {
                letter.envelope.news.is_some() || self.is_confirmed(letter, &present)
            } else {
                self.is_confirmed(letter, &all)
            }
        });
        old.map(|(_, letter)| letter)
            .take_while(|letter| !self.is_after_start_of_hold(letter))
            .take(DELETIONS_PER_COMMIT)
            .collect()
    }

    fn is_present(&self, agent: &str) -> bool {
        self.live.contains_key(agent) && self.inboxes.get(agent).is_some_and(|inbox| inbox.age() < ABSENT_AFTER)
    }

    /// Returns the two agents that pass `filter` and are furthest behind, each with the id up to which it needs no
    /// broadcast. Two are needed, because the slowest may be a broadcast's own sender.
    fn two_slowest_readers(&self, filter: impl Fn(&str) -> bool) -> Vec<(u64, &str)> {
        let agents = self.agents.iter().filter(|(name, _)| filter(name));
        let mut readers: Vec<_> =
            agents.map(|(name, agent)| (self.confirmed(name).max(agent.create_revision), name.as_str())).collect();
        readers.sort_unstable();
        readers.truncate(2);
        readers
    }

    fn is_confirmed(&self, letter: &Letter, slowest_readers: &[(u64, &str)]) -> bool {
        match letter.envelope.to.as_str() {
            EVERYBODY => slowest_readers.iter().all(|(id, agent)| *id >= letter.id || *agent == letter.envelope.from),
            member => !self.had_joined(member, letter) || self.confirmed(member) >= letter.id,
        }
    }
}
