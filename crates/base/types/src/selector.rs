//! Selects entries of a room's key-value state by key or by key prefix.

use crate::{EntryKey, KeyPrefix};

/// Selects the entries of a room's key-value state that a request applies to: a single key, or all keys with a prefix.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum KeySelector {
    Key(EntryKey),
    Prefix(KeyPrefix),
}

impl KeySelector {
    pub fn matches(&self, key: &EntryKey) -> bool {
        match self {
            KeySelector::Key(selected) => selected == key,
            KeySelector::Prefix(prefix) => prefix.matches(key),
        }
    }
}

impl KeyPrefix {
    pub fn matches(&self, key: &EntryKey) -> bool {
        key.as_bytes().starts_with(self.as_bytes())
    }
}
