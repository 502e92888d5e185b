//! The toolkits of one room.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use conclave_proto::status::ApiError;
use conclave_proto::v1::{ErrorReason, Toolkit};
use conclave_types::limits::{MAX_ROOM_TOOLKIT_BYTES, MAX_SESSION_TOOLKITS};
use prost::Message;

use super::Allowance;
use crate::{Address, errors};

/// Toolkits with this prefix are private and unlisted.
const RESERVED_PREFIX: &str = "conclave.";
/// Takes the place of the provider in the index entry under which all participants find a public toolkit.
const PUBLIC: &str = "";
/// Memory that an entry of the index takes besides its toolkit.
const INDEX_ENTRY_BYTES: usize = 512;

/// Provider, toolkit name and session.
type Key = (String, String, Address);

#[derive(Debug, Default)]
pub struct Directory {
    /// Each toolkit under its provider, and a public one also under [`PUBLIC`], with the number of its registration.
    index: BTreeMap<Key, (u64, Arc<Toolkit>)>,
    by_session: BTreeMap<Address, Vec<Arc<Toolkit>>>,
    registrations: u64,
    bytes: usize,
    allowance: Option<Box<dyn Allowance>>,
}

impl Directory {
    /// Returns the toolkits of `provider`, or the public ones if it is empty. They are ordered by name and address, and
    /// follow `after`.
    pub fn list<'a>(&'a self, provider: &'a str, after: (String, Address)) -> impl Iterator<Item = &'a Arc<Toolkit>> {
        let start = Bound::Excluded((provider.to_owned(), after.0, after.1));
        let entries = self.index.range((start, Bound::Unbounded)).take_while(move |(key, _)| key.0 == provider);
        entries.map(|(_, (_, toolkit))| toolkit).filter(|toolkit| !toolkit.name.starts_with(RESERVED_PREFIX))
    }

    /// Counts the toolkits in `allowance` from now on.
    pub fn count_in(&mut self, allowance: Box<dyn Allowance>) {
        self.allowance = Some(allowance);
        self.count();
    }

    pub fn remove(&mut self, session: Address, name: &str) {
        let Some(toolkits) = self.by_session.get_mut(&session) else { return };
        if let Some(position) = toolkits.iter().position(|toolkit| toolkit.name == name) {
            let toolkit = toolkits.swap_remove(position);
            self.remove_from_index(&toolkit);
        }
    }

    pub(super) fn insert(&mut self, mut toolkit: Toolkit) -> Result<(), ApiError> {
        toolkit.private |= toolkit.name.starts_with(RESERVED_PREFIX);
        self.check(&toolkit)?;
        let session = Address(toolkit.address);
        self.remove(session, &toolkit.name);
        self.registrations += 1;
        self.bytes += toolkit.encoded_len();
        let toolkit = Arc::new(toolkit);
        self.index.extend(keys(&toolkit).map(|key| (key, (self.registrations, toolkit.clone()))));
        self.by_session.entry(session).or_default().push(toolkit);
        self.count();
        Ok(())
    }

    /// Removes all toolkits of a session. Returns true if it had any.
    pub(super) fn remove_session(&mut self, session: Address) -> bool {
        let toolkits = self.by_session.remove(&session).unwrap_or_default();
        toolkits.iter().for_each(|toolkit| self.remove_from_index(toolkit));
        !toolkits.is_empty()
    }

    /// Returns the toolkits of one name, each with the number of its registration.
    pub(super) fn named(&self, provider: &str, name: &str) -> impl Iterator<Item = &(u64, Arc<Toolkit>)> {
        let key = |address| (provider.to_owned(), name.to_owned(), Address(address));
        self.index.range(key(0)..=key(u64::MAX)).map(|(_, entry)| entry)
    }

    fn check(&self, toolkit: &Toolkit) -> Result<(), ApiError> {
        for (provider, name, _) in keys(toolkit) {
            if let Some((_, holder)) = self.named(&provider, &name).next()
                && holder.identity != toolkit.identity
            {
                let message = format!("{:?} offers toolkit {name:?}: use another name", holder.provider);
                return Err(ApiError::new(ErrorReason::ToolkitNameHeld, message).with("toolkit", &name));
            }
        }
        let own = self.by_session.get(&Address(toolkit.address)).map_or(&[][..], Vec::as_slice);
        let replaced = own.iter().find(|own| own.name == toolkit.name);
        if replaced.is_none() && own.len() >= MAX_SESSION_TOOLKITS {
            return Err(errors::limit("toolkits of the session", MAX_SESSION_TOOLKITS));
        }
        if self.bytes - replaced.map_or(0, |old| old.encoded_len()) + toolkit.encoded_len() > MAX_ROOM_TOOLKIT_BYTES {
            return Err(errors::limit("bytes of the room's toolkits", MAX_ROOM_TOOLKIT_BYTES));
        }
        Ok(())
    }

    fn remove_from_index(&mut self, toolkit: &Toolkit) {
        self.bytes -= toolkit.encoded_len();
        for key in keys(toolkit) {
            self.index.remove(&key);
        }
        self.count();
    }

    fn count(&mut self) {
        if let Some(allowance) = &mut self.allowance {
            allowance.set_used(self.bytes + self.index.len() * INDEX_ENTRY_BYTES);
        }
    }
}

fn keys(toolkit: &Toolkit) -> impl Iterator<Item = Key> {
    let providers = [toolkit.provider.as_str()].into_iter().chain((!toolkit.private).then_some(PUBLIC));
    providers.map(|provider| (provider.to_owned(), toolkit.name.clone(), Address(toolkit.address)))
}
