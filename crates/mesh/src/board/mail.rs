//! Decides which messages an agent gets, and which messages a meshwork (a team of agents) may delete.

use std::ops::Bound::{Excluded, Unbounded};

use super::Board;
use crate::error::{Code, Error, Result};
use crate::limits::{KEPT_MESSAGES, MAX_INBOX_MESSAGES, MAX_LIST_BYTES, MAX_MESSAGES, MAX_UNCONFIRMED_BROADCASTS};
use crate::names::random_id;
use crate::records::{EVERYBODY, Envelope, Inbox, Message, key};
use crate::transaction::{Transaction, to_json};

/// Maximum number of messages that one call of the `wait` tool returns.
const WAIT_MESSAGES: usize = 20;
/// Maximum number of old messages that are deleted when one new message is stored. The limit is above one, so that a
/// backlog of deletable messages shrinks.
const DELETIONS_PER_MESSAGE: usize = 8;
/// Bytes that the fields `id`, `time` and `again` add to a stored message when a tool returns the message.
const ADDED_BYTES: usize = 80;

/// A stored message's id, name and envelope (sender and recipient), without its text.
#[derive(Debug, Clone)]
pub(crate) struct Letter {
    pub id: u64,
    /// Random id at the end of two keys: the key of the envelope and the key of the message.
    pub name: String,
    pub envelope: Envelope,
}

/// The messages that fit into one answer.
#[derive(Debug, Default)]
pub(crate) struct Page {
    pub letters: Vec<Letter>,
    /// True if further messages did not fit into this page.
    pub more: bool,
    /// True if older unconfirmed messages were left out. The agent must then not confirm up to the page's last id,
    /// because that would also confirm the omitted messages.
    pub skips: bool,
}

impl Page {
    /// Builds a page of up to `limit` messages, and stops before the page exceeds `MAX_LIST_BYTES`. The first message
    /// is included even if it is too large.
    pub fn of<'a>(letters: impl Iterator<Item = &'a Letter>, limit: usize) -> Page {
        let (mut page, mut bytes) = (Page::default(), 0);
        for letter in letters {
            bytes += letter.envelope.bytes + ADDED_BYTES;
            if page.letters.len() == limit || (bytes > MAX_LIST_BYTES && !page.letters.is_empty()) {
                page.more = true;
                break;
            }
            page.letters.push(letter.clone());
        }
        page
    }

    pub fn last_id(&self) -> Option<u64> {
        self.letters.last().map(|letter| letter.id)
    }
}

impl Inbox {
    /// Records that the agent has confirmed all messages with ids up to and including `after`. Messages that were never
    /// delivered to the agent stay unconfirmed.
    pub fn confirm(&mut self, after: u64) {
        self.confirmed = self.confirmed.max(after.min(self.given));
    }

    /// True if this page of messages should end a `wait` call. Messages that the editor window has already received
    /// twice do not end the call. Otherwise a model that never confirms its messages would call `wait` in a tight loop.
    pub fn should_page_end_wait(&self, page: &Page) -> bool {
        page.last_id().is_some_and(|id| id > self.given_twice)
    }

    /// Records that the messages up to `id` are being delivered to the agent's editor window.
    pub fn give(&mut self, id: u64) {
        self.given_twice = self.given_twice.max(self.given_once.min(id));
        self.given_once = self.given_once.max(id);
        self.given = self.given.max(id);
    }
}

impl Board {
    /// Returns the agent's inbox for one running editor (`window`). The counters `given_once` and `given_twice` are
    /// reset if they belong to another editor.
    pub fn inbox(&self, agent: &str, window: &str) -> Inbox {
        match self.inboxes.get(agent).map(|inbox| &inbox.value) {
            Some(inbox) if inbox.window == window => inbox.clone(),
            Some(other) => Inbox { window: window.to_owned(), given_once: 0, given_twice: 0, ..*other },
            None => Inbox { window: window.to_owned(), ..Inbox::default() },
        }
    }

    /// Returns the highest id of a message that was delivered to the agent, in any of its editor windows.
    pub fn given(&self, agent: &str) -> u64 {
        self.inboxes.get(agent).map_or(0, |inbox| inbox.value.given)
    }

    /// Returns a page of the oldest messages that the agent has not confirmed. If that page is full and the agent's
    /// editor has already received all of it twice, returns a page of newer messages instead. Otherwise an AI model
    /// that never confirms messages would never see the newer ones.
    pub fn unconfirmed(&self, agent: &str, inbox: &Inbox) -> Page {
        let oldest = Page::of(self.letters_for_agent(agent, inbox.confirmed), WAIT_MESSAGES);
        if !oldest.more || inbox.should_page_end_wait(&oldest) {
            return oldest;
        }
        let newer = Page::of(self.letters_for_agent(agent, inbox.given_twice), WAIT_MESSAGES);
        if newer.letters.is_empty() { oldest } else { Page { skips: true, ..newer } }
    }

    /// Returns the number of messages that the agent has not been given.
    pub fn unread(&self, agent: &str) -> usize {
        self.letters_for_agent(agent, self.given(agent)).count()
    }

    /// Returns the kept messages that the agent sent or was sent, oldest first.
    pub fn history<'a>(&'a self, agent: &'a str) -> impl DoubleEndedIterator<Item = &'a Letter> {
        self.letters.values().filter(move |letter| letter.envelope.from == agent || self.is_for(letter, agent))
    }

    pub fn letter(&self, id: u64) -> Option<&Letter> {
        self.letters.get(&id)
    }

    fn letters_for_agent<'a>(&'a self, agent: &'a str, after: u64) -> impl Iterator<Item = &'a Letter> {
        let letters = self.letters.range((Excluded(after), Unbounded)).map(|(_, letter)| letter);
        letters.filter(move |letter| self.is_for(letter, agent))
    }

    /// A broadcast is for the agents that existed when it was sent, except its sender.
    fn is_for(&self, letter: &Letter, agent: &str) -> bool {
        let Envelope { from, to, .. } = &letter.envelope;
        let existed = || self.agents.get(agent).is_some_and(|agent| agent.create_revision < letter.id);
        to == agent || (to == EVERYBODY && from != agent && existed())
    }

    fn confirmed(&self, agent: &str) -> u64 {
        self.inboxes.get(agent).map_or(0, |inbox| inbox.value.confirmed)
    }

    /// Returns the two agents that are furthest behind in confirming broadcasts. Each comes with a message id: the
    /// agent needs no broadcast up to that id.
    fn slowest_readers(&self) -> Vec<(u64, &str)> {
        let agents = self.agents.iter();
        let mut readers: Vec<_> =
            agents.map(|(name, agent)| (self.confirmed(name).max(agent.create_revision), name.as_str())).collect();
        readers.sort_unstable();
        // Callers need the slowest recipient of a broadcast. The slowest agent may be the broadcast's sender, so keep
        // the second slowest too.
        readers.truncate(2);
        readers
    }

    fn is_confirmed_by_all(&self, letter: &Letter, slowest_readers: &[(u64, &str)]) -> bool {
        match letter.envelope.to.as_str() {
            EVERYBODY => slowest_readers.iter().all(|(id, agent)| *id >= letter.id || *agent == letter.envelope.from),
            agent => !self.agents.contains_key(agent) || self.confirmed(agent) >= letter.id,
        }
    }

    /// Refuses a message to `to` if too many messages await confirmation. No unconfirmed message is ever dropped.
    pub fn check_inbox_has_space(&self, to: &str) -> Result<()> {
        let full = |holder: &str, limit: usize, remedy: &str| {
            let message = format!("{holder} has {limit} messages that were not confirmed; {remedy}");
            Err(Error::new(Code::InboxFull, message).with("limit", limit))
        };
        let unconfirmed =
            |agent| self.letters_for_agent(agent, self.confirmed(agent)).filter(|l| l.envelope.to == to).count();
        if to == EVERYBODY {
            let mut slowest = self.slowest_readers().into_iter().map(|(_, agent)| agent);
            if let Some(agent) = slowest.find(|agent| unconfirmed(agent) >= MAX_UNCONFIRMED_BROADCASTS) {
                return full(agent, MAX_UNCONFIRMED_BROADCASTS, "send to the other agents by name");
            }
        } else if self.agents.contains_key(to) && unconfirmed(to) >= MAX_INBOX_MESSAGES {
            return full(to, MAX_INBOX_MESSAGES, "send again once they are read");
        }
        if self.letters.len() >= MAX_MESSAGES && self.forgettable().is_empty() {
            return full("the meshwork", MAX_MESSAGES, "send again once they are read");
        }
        Ok(())
    }

    /// Returns old messages that all their recipients have confirmed. They are deleted in the commit that stores the
    /// next message.
    pub(super) fn forgettable(&self) -> Vec<&Letter> {
        let slowest_readers = self.slowest_readers();
        let old = self.letters.values().take((self.letters.len() + 1).saturating_sub(KEPT_MESSAGES));
        old.filter(|letter| self.is_confirmed_by_all(letter, &slowest_readers)).take(DELETIONS_PER_MESSAGE).collect()
    }

    /// Returns the id of the message whose routing record (its envelope) is stored under `name`.
    pub fn message_id_by_envelope_name(&self, name: &str) -> Option<u64> {
        self.letter_ids.get(name).copied()
    }

    /// Adds the writes that store `message` to `transaction`. If the message comes from a linked meshwork, `origin` is
    /// its id in that meshwork.
    pub fn store(&self, message: &Message, origin: Option<u64>, transaction: &mut Transaction) {
        let (name, body) = (random_id(), to_json(message));
        let (from, to) = (message.from.clone(), message.to[0].clone());
        let bytes = body.len();
        transaction.post("mesh.message", body);
        transaction.put_with_offset_from_post(&key::envelope(&name), |offset| Envelope {
            from,
            to,
            bytes,
            offset,
            origin,
        });
        transaction.put(&key::message(&name), message);
        transaction.envelope_name = Some(name);
        for letter in self.forgettable() {
            transaction.delete(&key::envelope(&letter.name));
            transaction.delete(&key::message(&letter.name));
        }
    }
}
