//! Decides which messages an agent gets, and which ones a meshwork may forget.

use std::ops::Bound::{Excluded, Unbounded};

use super::Board;
use crate::error::{Code, Error, Result};
use crate::limits::{KEPT_MESSAGES, MAX_INBOX_MESSAGES, MAX_LIST_BYTES, MAX_MESSAGES};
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

    /// Returns the oldest messages that the inbox has not confirmed.
    pub fn unconfirmed(&self, agent: &str, inbox: &Inbox) -> Page {
        Page::of(self.letters_for(agent, inbox.confirmed), WAIT_MESSAGES)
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

    fn is_confirmed_by_all(&self, letter: &Letter) -> bool {
        let lacks = |agent: &str| self.confirmed(agent) < letter.id && self.is_for(letter, agent);
        match letter.envelope.to.as_str() {
            EVERYBODY => !self.agents.keys().any(|agent| lacks(agent)),
            agent => !(self.agents.contains_key(agent) && lacks(agent)),
        }
    }

    /// Refuses a message to `to` if that agent or the meshwork holds too many unconfirmed messages.
    pub fn check_space_for(&self, to: &str) -> Result<()> {
        let full = |holder: &str, limit: usize| {
            let message =
                format!("{holder} has {limit} messages that were not confirmed; send again once they are read");
            Err(Error::new(Code::InboxFull, message).with("limit", limit))
        };
        let waiting = self.letters_for(to, self.confirmed(to)).filter(|letter| letter.envelope.to == to);
        if self.agents.contains_key(to) && waiting.count() >= MAX_INBOX_MESSAGES {
            return full(to, MAX_INBOX_MESSAGES);
        }
        if self.letters.len() >= MAX_MESSAGES && self.forgettable().is_empty() {
            return full("the meshwork", MAX_MESSAGES);
        }
        Ok(())
    }

    /// Returns old messages to delete along with the next new one.
    pub(super) fn forgettable(&self) -> Vec<&Letter> {
        let old = || self.letters.values().take((self.letters.len() + 1).saturating_sub(KEPT_MESSAGES));
        let confirmed = old().filter(|letter| self.is_confirmed_by_all(letter));
        let mut letters: Vec<_> = confirmed.take(DELETIONS_PER_MESSAGE).collect();
        // Otherwise one agent whose editor never opens would, through broadcasts alone, block the whole meshwork.
        if letters.is_empty() && self.letters.len() >= MAX_MESSAGES {
            letters.extend(old().find(|letter| letter.envelope.to == EVERYBODY));
        }
        letters
    }

    /// Plans to store a message. `origin` is its id in the linked meshwork that it comes from.
    pub fn store(&self, message: &Message, origin: Option<u64>, transaction: &mut Transaction) {
        let (name, body) = (random_id(), to_json(message));
        let (from, to) = (message.from.clone(), message.to[0].clone());
        let envelope = Envelope { from, to, bytes: body.len(), offset: transaction.next_offset(), origin };
        transaction.post("mesh.message", body);
        transaction.put(&key::envelope(&name), &envelope);
        transaction.put(&key::message(&name), message);
        for letter in self.forgettable() {
            transaction.delete(&key::envelope(&letter.name));
            transaction.delete(&key::message(&letter.name));
        }
    }
}
