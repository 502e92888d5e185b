//! Holds the board of a meshwork: an in-memory copy of its small records, such as agents and inboxes. Applies changes
//! to the board, and does no I/O.

mod delivery;
mod hold;
mod mail;
mod retention;
mod tasks;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, HashMap};

use conclave_proto::v1::Entry;
use serde::de::DeserializeOwned;

use crate::error::{Code, Error, Result};
use crate::records::{
    Agent, Assignment, BOARD, EVERYBODY, Envelope, Identity, Inbox, Live, Member, OWNER, PERSON, Person, Replies, Wait,
    key,
};
use crate::room::{Stored, revision_of};
use crate::transaction::Transaction;
pub(crate) use delivery::{Delivery, Reader};
pub(crate) use mail::{Letter, Page};
pub(crate) use tasks::task_number;

/// Records of one kind, by name.
pub(crate) type Table<T> = BTreeMap<String, Stored<T>>;

/// The gateway's in-memory copy of some records of a meshwork: those whose keys start with [`BOARD`]. `records::key`
/// describes each kind of record.
#[derive(Debug, Default)]
pub(crate) struct Board {
    /// The record that marks the room as the store of a meshwork. `None` if the room has no such record, or no longer
    /// exists.
    pub identity: Option<Identity>,
    pub agents: Table<Agent>,
    pub people: Table<Person>,
    pub live: Table<Live>,
    pub dismissed: Table<String>,
    pub claims: Table<String>,
    pub activity: Table<String>,
    pub reports: Table<String>,
    pub waits: Table<Wait>,
    pub inboxes: Table<Inbox>,
    pub assignments: Table<Assignment>,
    pub members: Table<Member>,
    pub links: Table<String>,
    counters: Table<u64>,
    replies: Table<Replies>,
    hold: Table<u64>,
    /// The envelope (sender, recipient and size) of each stored message, by message id.
    letters: BTreeMap<u64, Letter>,
    /// Maps the name of each `Envelope` record to the id of its message. The name is the random last part of the
    /// record's key.
    letter_ids: HashMap<String, u64>,
}

/// The agents that a change to their meshwork's records affects. The waiting calls of these agents must be woken, so
/// that they check the records again.
#[derive(Debug, PartialEq)]
pub(crate) enum Affected {
    None,
    Agent(String),
    All,
}

impl Board {
    /// Applies the write of an entry, or its removal if `entry` is `None`. Ignores keys of kinds that it does not know,
    /// which a newer gateway may write.
    pub fn apply(&mut self, key: &str, entry: Option<&Entry>) -> Affected {
        let Some((kind, name)) = key.strip_prefix(BOARD).and_then(|key| key.split_once('/')) else {
            return Affected::None;
        };
        match kind {
            "identity" => self.identity = entry.and_then(Stored::decode).map(|stored| stored.value),
            "agents" => set(&mut self.agents, name, entry),
            "people" => set(&mut self.people, name, entry),
            "live" => set(&mut self.live, name, entry),
            "dismissed" => set(&mut self.dismissed, name, entry),
            "claims" => set(&mut self.claims, name, entry),
            "activity" => set(&mut self.activity, name, entry),
            "reports" => set(&mut self.reports, name, entry),
            "waits" => set(&mut self.waits, name, entry),
            "inboxes" => set(&mut self.inboxes, name, entry),
            "assignments" => set(&mut self.assignments, name, entry),
            "members" => set(&mut self.members, name, entry),
            "links" => set(&mut self.links, name, entry),
            "counters" => set(&mut self.counters, name, entry),
            "replies" => set(&mut self.replies, name, entry),
            "hold" => set(&mut self.hold, name, entry),
            "envelopes" => return self.apply_message_envelope_change(name, entry.and_then(Stored::decode)),
            _ => {}
        }
        match kind {
            "agents" | "people" if entry.is_none() => Affected::All,
            "hold" if name == hold::START && entry.is_none() => Affected::All,
            "agents" | "live" | "waits" => Affected::Agent(name.to_owned()),
            "identity" | "members" => Affected::All,
            _ => Affected::None,
        }
    }

    fn apply_message_envelope_change(&mut self, name: &str, envelope: Option<Stored<Envelope>>) -> Affected {
        if let Some(id) = self.letter_ids.remove(name) {
            self.letters.remove(&id);
        }
        let Some(Stored { value: envelope, revision, .. }) = envelope else { return Affected::None };
        let id = revision.saturating_sub(envelope.offset);
        let affected = if envelope.to == EVERYBODY { Affected::All } else { Affected::Agent(envelope.to.clone()) };
        self.letter_ids.insert(name.to_owned(), id);
        self.letters.insert(id, Letter { id, name: name.to_owned(), envelope });
        affected
    }

    /// Returns the agent called `name`. If there is none, the error lists the names of all agents.
    pub fn agent(&self, name: &str) -> Result<&Stored<Agent>> {
        self.agents.get(name).ok_or_else(|| {
            let agents: Vec<_> = self.agents.keys().collect();
            Error::new(Code::AgentUnknown, "the meshwork has no agent of that name; use one of `agents`")
                .with("agents", agents)
        })
    }

    /// Returns the name under which an agent or a person gets messages. The error lists all members.
    pub fn recipient(&self, name: &str) -> Result<String> {
        match &self.identity {
            Some(identity) if name == OWNER => Ok(format!("{PERSON}{}", identity.owner)),
            _ if self.joined_at(name).is_some() => Ok(name.to_owned()),
            _ => {
                let message = "the meshwork has no agent of that name; use one of `agents` or `people`";
                let people: Vec<_> = self.people_and_roles().map(|(name, _)| name).collect();
                let agents: Vec<_> = self.agents.keys().collect();
                Err(Error::new(Code::AgentUnknown, message).with("agents", agents).with("people", people))
            }
        }
    }

    /// Returns `@NAME` and the role of each person, the owner first.
    pub fn people_and_roles(&self) -> impl Iterator<Item = (String, &str)> {
        let owner = self.identity.iter().map(|identity| (&identity.owner, "owner"));
        let others = self.people.iter().map(|(name, person)| (name, person.value.role.as_str()));
        owner.chain(others).map(|(name, role)| (format!("{PERSON}{name}"), role))
    }

    /// Returns the revision at which an agent or a person joined, or `None` if there is no such member.
    pub fn joined_at(&self, name: &str) -> Option<u64> {
        match name.strip_prefix(PERSON) {
            None => self.agents.get(name).map(|agent| agent.create_revision),
            Some(account) if self.identity.as_ref().is_some_and(|identity| identity.owner == account) => Some(0),
            Some(account) => self.people.get(account).map(|person| person.create_revision),
        }
    }

    pub fn counter(&self, name: &str) -> u64 {
        self.counters.get(name).map_or(0, |counter| counter.value)
    }

    /// Adds a write to `transaction` that sets a counter to `value`. The transaction fails if the stored counter is no
    /// longer at the revision that this board holds.
    pub fn set_counter(&self, name: &str, value: u64, transaction: &mut Transaction) {
        transaction.require(&key::counter(name), revision_of(self.counters.get(name)));
        transaction.put(&key::counter(name), &value);
    }

    /// Deletes a counter, under the same condition as [`Board::set_counter`].
    pub fn delete_counter(&self, name: &str, transaction: &mut Transaction) {
        transaction.require(&key::counter(name), revision_of(self.counters.get(name)));
        transaction.delete(&key::counter(name));
    }
}

fn set<T: DeserializeOwned>(table: &mut Table<T>, name: &str, entry: Option<&Entry>) {
    match entry.and_then(Stored::decode) {
        Some(record) => table.insert(name.to_owned(), record),
        None => table.remove(name),
    };
}
