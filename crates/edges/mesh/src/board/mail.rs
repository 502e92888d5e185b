//! Stores messages, and decides which members they are for.

use std::ops::Bound::{Excluded, Unbounded};

use super::Board;
use crate::names::random_id;
use crate::records::{EVERYBODY, Envelope, Message, News, PERSON, key};
use crate::transaction::{Transaction, to_json};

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
    /// Builds a page of up to `limit` messages, and stops before the page exceeds `max_bytes`. The first message
    /// is included even if it is too large.
    pub fn of<'a>(letters: impl Iterator<Item = &'a Letter>, limit: usize, max_bytes: usize) -> Page {
        let (mut page, mut bytes) = (Page::default(), 0);
        for letter in letters {
            bytes += letter.envelope.bytes + ADDED_BYTES;
            if page.letters.len() == limit || (bytes > max_bytes && !page.letters.is_empty()) {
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

impl Board {
    /// Returns the highest id of a message that was delivered to the agent, in any of its editor windows.
    pub fn given(&self, agent: &str) -> u64 {
        self.inboxes.get(agent).map_or(0, |inbox| inbox.value.given)
    }

    pub fn confirmed(&self, member: &str) -> u64 {
        self.inboxes.get(member).map_or(0, |inbox| inbox.value.confirmed)
    }

    /// Returns the number of the member's messages that have not been delivered to it yet.
    pub fn unread(&self, member: &str) -> usize {
        self.deliverable_to(member, self.given(member)).count()
    }

    /// Returns all stored messages, oldest first.
    pub fn letters(&self) -> impl DoubleEndedIterator<Item = &Letter> {
        self.letters.values()
    }

    /// True if the agent may read the message: it has sent it, or the message is for it and not held.
    pub fn is_readable_by(&self, letter: &Letter, agent: &str) -> bool {
        self.involves(letter, agent) && (letter.envelope.from == agent || !self.is_held_from(letter, agent))
    }

    /// True if the member sent the message or is a recipient of it.
    pub fn involves(&self, letter: &Letter, member: &str) -> bool {
        (letter.envelope.from == member && self.had_joined(member, letter)) || self.is_for(letter, member)
    }

    pub fn letter(&self, id: u64) -> Option<&Letter> {
        self.letters.get(&id)
    }

    /// Returns the messages for a member whose ids are above `after`, oldest first.
    pub fn letters_for<'a>(&'a self, member: &'a str, after: u64) -> impl Iterator<Item = &'a Letter> {
        let letters = self.letters.range((Excluded(after), Unbounded)).map(|(_, letter)| letter);
        letters.filter(move |letter| self.is_for(letter, member))
    }

    /// Like [`Board::letters_for`], without the messages that are held.
    pub(super) fn deliverable_to<'a>(&'a self, member: &'a str, after: u64) -> impl Iterator<Item = &'a Letter> {
        self.letters_for(member, after).take_while(move |letter| !self.is_held_from(letter, member))
    }

    /// True if the message is for `member`. A broadcast is for all agents except its sender. A member gets no message
    /// from before it joined, except the offers of tasks that are still open.
    fn is_for(&self, letter: &Letter, member: &str) -> bool {
        let Envelope { from, to, news, .. } = &letter.envelope;
        let is_addressed = to == member || (to == EVERYBODY && from != member && !member.starts_with(PERSON));
        is_addressed
            && match news {
                Some(News::Offer { task, attempt }) => self
                    .assignments
                    .get(task)
                    .is_some_and(|task| task.value.attempt == *attempt && self.is_offered_to(&task.value, member)),
                _ => self.had_joined(member, letter),
            }
    }

    pub(super) fn had_joined(&self, member: &str, letter: &Letter) -> bool {
        self.joined_at(member).is_some_and(|revision| revision < letter.id)
    }

    /// Returns the id of the message whose envelope is stored under `name`.
    pub fn message_id_by_record_name(&self, name: &str) -> Option<u64> {
        self.letter_ids.get(name).copied()
    }

    /// Adds writes to `transaction` that store `message`. If the message comes from a linked meshwork, `origin` is the
    /// message's id in that meshwork.
    pub fn store(&self, message: &Message, origin: Option<u64>, transaction: &mut Transaction) {
        self.store_with(message, origin, None, transaction);
    }

    /// Stores a message about a task, unless the meshwork is full. Tasks must be able to end even then.
    pub fn store_news(&self, message: &Message, news: News, transaction: &mut Transaction) {
        if !self.is_full() {
            self.store_with(message, None, Some(news), transaction);
        }
    }

    fn store_with(&self, message: &Message, origin: Option<u64>, news: Option<News>, transaction: &mut Transaction) {
        if !transaction.has_post() {
            self.delete_old_messages(transaction);
        }
        let (name, body) = (random_id(), to_json(message));
        let (from, to) = (message.from.clone(), message.to[0].clone());
        let bytes = body.len();
        transaction.writes_to_agents |= !to.contains(PERSON);
        transaction.post_letter(body);
        let envelope = |offset| Envelope { from, to, bytes, offset, origin, news };
        transaction.put_record_referencing_posted_message(&key::envelope(&name), envelope);
        transaction.put(&key::message(&name), message);
        transaction.envelope_name.get_or_insert(name);
    }
}
