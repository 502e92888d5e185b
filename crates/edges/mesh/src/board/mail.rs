//! Decides which messages an agent gets, and which messages a meshwork may delete.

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

/// A stored message without its text: its id, the random `name` in its storage keys, and its envelope.
#[derive(Debug, Clone)]
pub(crate) struct Letter {
    pub id: u64,
    /// Random id of the message. It is the last part of the storage keys of both the envelope and the message itself.
    pub name: String,
    pub envelope: Envelope,
}

/// The inbox messages that fit into one tool response.
#[derive(Debug, Default)]
pub(crate) struct Page {
    pub letters: Vec<Letter>,
    /// True if further messages did not fit into this page.
    pub more: bool,
    /// True if this page skips older messages that the agent has not confirmed as received. Confirming an id also
    /// confirms all earlier messages, so the agent must then not confirm the page's last id.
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
    /// Records that the agent has confirmed receiving all messages with ids up to and including `after`. If `after` is
    /// beyond the last message that was delivered to the agent, confirms only up to that message.
    pub fn confirm(&mut self, after: u64) {
        self.confirmed = self.confirmed.max(after.min(self.given));
    }

    /// True if an agent's `wait` call should return with this page of messages. Messages that the agent's editor has
    /// already received twice do not make the call return. Otherwise an AI model that never confirms its messages would
    /// call `wait` in a tight loop.
    pub fn should_messages_end_wait_call(&self, page: &Page) -> bool {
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
    /// Returns the agent's inbox for `window`. The fields `given_once` and `given_twice` track which messages one
    /// window has received, so they are reset if they describe another window.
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
    /// editor has already received all of it twice, returns a page of newer messages instead. Without this exception,
    /// an AI model that never confirms messages would never see the newer ones.
    pub fn unconfirmed(&self, agent: &str, inbox: &Inbox) -> Page {
        let oldest = Page::of(self.envelopes_addressed_to_agent(agent, inbox.confirmed), WAIT_MESSAGES);
        if !oldest.more || inbox.should_messages_end_wait_call(&oldest) {
            return oldest;
        }
        let newer = Page::of(self.envelopes_addressed_to_agent(agent, inbox.given_twice), WAIT_MESSAGES);
        if newer.letters.is_empty() { oldest } else { Page { skips: true, ..newer } }
    }

    /// Returns the number of the agent's messages that have not been delivered to it yet.
    pub fn unread(&self, agent: &str) -> usize {
        self.envelopes_addressed_to_agent(agent, self.given(agent)).count()
    }

    /// Returns the messages from or to the agent that are still stored, oldest first.
    pub fn history<'a>(&'a self, agent: &'a str) -> impl DoubleEndedIterator<Item = &'a Letter> {
        self.letters.values().filter(move |letter| letter.envelope.from == agent || self.is_for(letter, agent))
    }

    pub fn letter(&self, id: u64) -> Option<&Letter> {
        self.letters.get(&id)
    }

    fn envelopes_addressed_to_agent<'a>(&'a self, agent: &'a str, after: u64) -> impl Iterator<Item = &'a Letter> {
        let letters = self.letters.range((Excluded(after), Unbounded)).map(|(_, letter)| letter);
        letters.filter(move |letter| self.is_for(letter, agent))
    }

    /// True if the message `letter` is addressed to `agent`. A broadcast is addressed to all agents that existed when
    /// it was sent, except its sender.
    fn is_for(&self, letter: &Letter, agent: &str) -> bool {
        let Envelope { from, to, .. } = &letter.envelope;
        let existed = || self.agents.get(agent).is_some_and(|agent| agent.create_revision < letter.id);
        to == agent || (to == EVERYBODY && from != agent && existed())
    }

    fn confirmed(&self, agent: &str) -> u64 {
        self.inboxes.get(agent).map_or(0, |inbox| inbox.value.confirmed)
    }

    /// Returns the two agents that are furthest behind in confirming broadcast messages. Each agent comes with a
    /// message id. The agent has confirmed all broadcasts up to that id, or did not exist yet when they were sent.
    fn two_slowest_broadcast_readers(&self) -> Vec<(u64, &str)> {
        let agents = self.agents.iter();
        let mut readers: Vec<_> =
            agents.map(|(name, agent)| (self.confirmed(name).max(agent.create_revision), name.as_str())).collect();
        readers.sort_unstable();
        // Callers need the recipient that is furthest behind in confirming a broadcast. The agent furthest behind may
        // be the broadcast's own sender, so keep the next agent too.
        readers.truncate(2);
        readers
    }

    fn is_confirmed_by_all_recipients(&self, letter: &Letter, slowest_readers: &[(u64, &str)]) -> bool {
        match letter.envelope.to.as_str() {
            EVERYBODY => slowest_readers.iter().all(|(id, agent)| *id >= letter.id || *agent == letter.envelope.from),
            agent => !self.agents.contains_key(agent) || self.confirmed(agent) >= letter.id,
        }
    }

    /// Refuses a new message to `to` if too many earlier messages have not been confirmed by their recipients. An
    /// unconfirmed message is never dropped to make space.
    pub fn check_inbox_has_space(&self, to: &str) -> Result<()> {
        let full = |holder: &str, limit: usize, remedy: &str| {
            let message = format!("{holder} has {limit} messages that were not confirmed; {remedy}");
            Err(Error::new(Code::InboxFull, message).with("limit", limit))
        };
        let unconfirmed = |agent| {
            self.envelopes_addressed_to_agent(agent, self.confirmed(agent)).filter(|l| l.envelope.to == to).count()
        };
        if to == EVERYBODY {
            let mut slowest = self.two_slowest_broadcast_readers().into_iter().map(|(_, agent)| agent);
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

    /// Returns the old messages that may be deleted, because all their recipients have confirmed receiving them. The
    /// commit that stores the next message deletes them.
    pub(super) fn forgettable(&self) -> Vec<&Letter> {
        let slowest_readers = self.two_slowest_broadcast_readers();
        let old = self.letters.values().take((self.letters.len() + 1).saturating_sub(KEPT_MESSAGES));
        old.filter(|letter| self.is_confirmed_by_all_recipients(letter, &slowest_readers))
            .take(DELETIONS_PER_MESSAGE)
            .collect()
    }

    /// Returns the id of the message whose envelope is stored under `name`.
    pub fn message_id_by_record_name(&self, name: &str) -> Option<u64> {
        self.letter_ids.get(name).copied()
    }

    /// Adds writes to `transaction` that store `message`. If the message comes from a linked meshwork, `origin` is the
    /// message's id in that meshwork.
    pub fn store(&self, message: &Message, origin: Option<u64>, transaction: &mut Transaction) {
        let (name, body) = (random_id(), to_json(message));
        let (from, to) = (message.from.clone(), message.to[0].clone());
        let bytes = body.len();
        transaction.post("mesh.message", body);
        transaction.put_record_referencing_posted_message(&key::envelope(&name), |offset| Envelope {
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
