//! Says which credentials and webhooks work. It follows links to makers, where the product compares lists of names.

use std::collections::BTreeMap;

/// An index into [`Model::things`].
pub type Id = usize;

#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Kind {
    ApiKey,
    Token,
    RoomKey,
    Guest,
    Webhook,
}

#[derive(Debug, Clone)]
pub struct Thing {
    pub kind: Kind,
    /// The resource name, or a token's id.
    pub name: String,
    pub secret: String,
    /// Empty for API keys and webhooks.
    pub participant: String,
    /// The room in which it is tried.
    pub room: String,
    /// True if it has no other room, and so ends with that one.
    pub is_of_one_room: bool,
    /// `None` stands for the operator. A token's maker is the key that has signed it.
    pub maker: Option<Id>,
    pub rotator: Option<Id>,
    /// The first of an API key's rotations.
    pub lineage: Id,
    pub lifetime_ms: Option<u64>,
    /// The end of its lifetime.
    pub expires_ms: u64,
    /// Earlier than `expires_ms` after a rotation.
    pub ends_ms: u64,
    pub is_revoked: bool,
    /// For API keys, only that of the lineage's first key counts.
    pub has_ended_its_made: bool,
    pub has_lost_its_room: bool,
}

#[derive(Default)]
pub struct Model {
    pub things: Vec<Thing>,
    /// Whether each revocation has ended what was made, by participant and room. An empty room is the whole project.
    pub revoked: BTreeMap<(String, String), bool>,
}

impl Model {
    pub fn works(&self, id: Id, now_ms: u64) -> bool {
        let thing = &self.things[id];
        let has_signer = thing.kind != Kind::Token || thing.maker.is_none_or(|key| self.works(key, now_ms));
        let has_makers = thing.kind == Kind::Token || !self.has_ended_maker(thing, &thing.room);
        let is_refused =
            thing.is_revoked || thing.has_lost_its_room || self.revocations(thing, &thing.room).next().is_some();
        has_signer && has_makers && !is_refused && now_ms < thing.ends_ms
    }

    /// True if `maker` may make something, and that is a key if it has an end.
    pub fn may_make(&self, maker: Option<Id>, key_ends_ms: Option<u64>) -> bool {
        let Some(thing) = maker.map(|id| &self.things[id]) else { return true };
        let limit_ms = match thing.kind {
            Kind::Token => return self.may_make(thing.maker, key_ends_ms),
            Kind::ApiKey if self.things[thing.lineage].has_ended_its_made => return false,
            Kind::ApiKey => {
                let rotations = self.rotations(thing.lineage).map(|id| &self.things[id]);
                let valid = rotations.filter(|key| !key.is_revoked && !self.has_ended_maker(key, ""));
                valid.map(|key| key.expires_ms).max().unwrap_or_default()
            }
            _ => thing.expires_ms,
        };
        key_ends_ms.is_none_or(|end| end <= limit_ms)
    }

    pub fn rotations(&self, lineage: Id) -> impl Iterator<Item = Id> {
        (0..self.things.len()).filter(move |id| self.things[*id].lineage == lineage)
    }

    fn has_ended_maker(&self, thing: &Thing, room: &str) -> bool {
        [thing.maker, thing.rotator].into_iter().flatten().map(|id| &self.things[id]).any(|maker| {
            self.things[maker.lineage].has_ended_its_made
                || self.revocations(maker, room).any(|ends_made| ends_made)
                || self.has_ended_maker(maker, room)
        })
    }

    fn revocations(&self, thing: &Thing, room: &str) -> impl Iterator<Item = bool> {
        ["", room]
            .map(|room| self.revoked.get(&(thing.participant.clone(), room.into())).copied())
            .into_iter()
            .flatten()
    }
}
