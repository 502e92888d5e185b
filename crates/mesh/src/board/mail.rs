//! Decides which messages an agent gets, and which ones a meshwork may forget.

use std::ops::Bound::{Excluded, Unbounded};

use super::Board;
use crate::error::{Code, Error, Result};
use crate::limits::{KEPT_MESSAGES, MAX_INBOX_MESSAGES, MAX_LIST_BYTES, MAX_MESSAGES, MAX_UNCONFIRMED_BROADCASTS};
use crate::names::random_id;
use crate::records::{EVERYBODY, Envelope, Inbox, Message, key};
use crate::transaction::{Transaction, to_json};

/// Maximum number of messages in the answer of a wait.
const WAIT_MESSAGES: usize = 20;
/// Maximum number of old messages that one new message deletes. More than one, so that a backlog shrinks.
const DELETIONS_PER_MESSAGE: usize = 8;
/// Size of the fields that an answer adds to a stored message: id, time and `again`.
const ADDED_BYTES: usize = 80;

/// The envelope of a stored message.
#[derive(Debug, Clone)]
pub(crate) struct Letter {
    pub id: u64,
    /// The last part of the keys of the envelope and of the message.
    pub name: String,
    pub envelope: Envelope,
}

/// The messages that fit into one answer.
#[derive(Debug, Default)]
pub(crate) struct Page {
    pub letters: Vec<Letter>,
    /// True if messages were left out.
    pub more: bool,
    /// True if older unconfirmed messages were left out. Such a page must not be confirmed by its last id.
    pub skips: bool,
}

impl Page {
    /// Takes up to `limit` letters while they fit. Always takes the first.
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
    /// Confirms the messages up to `after`, but none that the agent was never given.
    pub fn confirm(&mut self, after: u64) {
        self.confirmed = self.confirmed.max(after.min(self.given));
    }

    /// True if the page should end a wait. Messages that the window got twice do not, so that a model that never
    /// confirms does not call `wait` in a tight loop.
    pub fn is_woken_by(&self, page: &Page) -> bool {
        page.last_id().is_some_and(|id| id > self.given_twice)
    }

    /// Notes that the window gets the messages up to `id`.
    pub fn give(&mut self, id: u64) {
        self.given_twice = self.given_twice.max(self.given_once.min(id));
        self.given_once = self.given_once.max(id);
        self.given = self.given.max(id);
    }
}

impl Board {
    /// Returns the agent's inbox as the window sees it.
    pub fn inbox(&self, agent: &str, window: &str) -> Inbox {
        match self.inboxes.get(agent).map(|inbox| &inbox.value) {
            Some(inbox) if inbox.window == window => inbox.clone(),
            Some(other) => Inbox { window: window.to_owned(), given_once: 0, given_twice: 0, ..*other },
            None => Inbox { window: window.to_owned(), ..Inbox::default() },
        }
    }

    /// Returns the highest id of a message that any window of the agent was given.
    pub fn given(&self, agent: &str) -> u64 {
        self.inboxes.get(agent).map_or(0, |inbox| inbox.value.given)
    }

    /// Returns the oldest messages that the inbox has not confirmed. If the window got all of those twice, and they
    /// leave no space for newer ones, returns the newer ones. Otherwise a model that never confirms would not see them.
    pub fn unconfirmed(&self, agent: &str, inbox: &Inbox) -> Page {
        let oldest = Page::of(self.letters_for(agent, inbox.confirmed), WAIT_MESSAGES);
        if !oldest.more || inbox.is_woken_by(&oldest) {
            return oldest;
        }
        let newer = Page::of(self.letters_for(agent, inbox.given_twice), WAIT_MESSAGES);
        if newer.letters.is_empty() { oldest } else { Page { skips: true, ..newer } }
    }

    /// Returns the number of messages that the agent has not been given.
    pub fn unread(&self, agent: &str) -> usize {
        self.letters_for(agent, self.given(agent)).count()
    }

    /// Returns the kept messages that the agent sent or was sent, oldest first.
    pub fn history<'a>(&'a self, agent: &'a str) -> impl DoubleEndedIterator<Item = &'a Letter> {
        self.letters.values().filter(move |letter| letter.envelope.from == agent || self.is_for(letter, agent))
    }

    pub fn letter(&self, id: u64) -> Option<&Letter> {
        self.letters.get(&id)
    }

    fn letters_for<'a>(&'a self, agent: &'a str, after: u64) -> impl Iterator<Item = &'a Letter> {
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

    /// Returns the two agents that lag most with broadcasts, each with the id up to which it needs none.
    fn slowest_readers(&self) -> Vec<(u64, &str)> {
        let agents = self.agents.iter();
        let mut readers: Vec<_> =
            agents.map(|(name, agent)| (self.confirmed(name).max(agent.create_revision), name.as_str())).collect();
        readers.sort_unstable();
        // Two are enough, because only one of them can be a broadcast's sender.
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
    pub fn check_space_for(&self, to: &str) -> Result<()> {
        let full = |holder: &str, limit: usize, remedy: &str| {
            let message = format!("{holder} has {limit} messages that were not confirmed; {remedy}");
            Err(Error::new(Code::InboxFull, message).with("limit", limit))
        };
        let unconfirmed =
            |agent| self.letters_for(agent, self.confirmed(agent)).filter(|l| l.envelope.to == to).count();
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

    /// Returns old messages to delete along with the next new one.
    pub(super) fn forgettable(&self) -> Vec<&Letter> {
        let slowest_readers = self.slowest_readers();
        let old = self.letters.values().take((self.letters.len() + 1).saturating_sub(KEPT_MESSAGES));
        old.filter(|letter| self.is_confirmed_by_all(letter, &slowest_readers)).take(DELETIONS_PER_MESSAGE).collect()
    }

    /// Returns the id of the message whose envelope has this name.
    pub fn letter_id(&self, name: &str) -> Option<u64> {
        self.letter_ids.get(name).copied()
    }

    /// Plans to store a message. `origin` is its id in the linked meshwork that it comes from.
    pub fn store(&self, message: &Message, origin: Option<u64>, transaction: &mut Transaction) {
        let (name, body) = (random_id(), to_json(message));
        let (from, to) = (message.from.clone(), message.to[0].clone());
        let bytes = body.len();
        transaction.post("mesh.message", body);
        transaction.put_after_post(&key::envelope(&name), |offset| Envelope { from, to, bytes, offset, origin });
        transaction.put(&key::message(&name), message);
        transaction.envelope_name = Some(name);
        for letter in self.forgettable() {
            transaction.delete(&key::envelope(&letter.name));
            transaction.delete(&key::message(&letter.name));
        }
    }
}
