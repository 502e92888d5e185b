//! The part of the cluster table that records the changes of the cluster token.
//!
//! The founding token is generation 0, and each change begins the next generation. A change stores the replaced root
//! key encrypted with the new one, so a token opens all earlier generations and no later one.

use bytes::Bytes;
use conclave_proto::internal::v1 as wire;
use conclave_types::{FeatureLevel, Timestamp};

use crate::table::{ClusterTable, TableError};

/// Bounds the work of verifying a credential, which may try every generation.
const MAX_CHANGES: usize = 256;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TokenHistory {
    /// Oldest first.
    pub changes: Vec<TokenChange>,
    /// Credentials that derive from a generation below this one are refused.
    pub first_valid_generation: u32,
    /// False in clusters from before release 0.5.0, which sign claims with the table's secret in generation 0.
    pub claims_need_token: bool,
}

/// The replacement of one cluster token by another.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TokenChange {
    pub(crate) old_fingerprint: [u8; 32],
    pub(crate) new_fingerprint: [u8; 32],
    pub(crate) sealed_root_key: [u8; 32],
    pub time: Timestamp,
}

impl TokenHistory {
    /// Returns the generation of the token in force.
    pub fn generation(&self) -> u32 {
        self.changes.len() as u32
    }

    /// Returns the generation of a token. Knows no token before the first change.
    pub(crate) fn generation_of(&self, fingerprint: &[u8; 32]) -> Option<usize> {
        match self.changes.iter().rposition(|change| change.new_fingerprint == *fingerprint) {
            Some(index) => Some(index + 1),
            None => (self.changes.first()?.old_fingerprint == *fingerprint).then_some(0),
        }
    }

    /// Returns `None` for an empty history, so that the table encodes as it does in older versions.
    pub(crate) fn to_wire(&self) -> Option<wire::TokenHistory> {
        (*self != TokenHistory::default()).then(|| wire::TokenHistory {
            changes: self.changes.iter().map(TokenChange::to_wire).collect(),
            first_valid_generation: self.first_valid_generation,
            claims_need_token: self.claims_need_token,
        })
    }

    pub(crate) fn from_wire(history: Option<wire::TokenHistory>) -> Result<Self, TableError> {
        let wire::TokenHistory { changes, first_valid_generation, claims_need_token } = history.unwrap_or_default();
        let changes = changes.iter().map(TokenChange::from_wire).collect::<Result<_, _>>()?;
        Ok(TokenHistory { changes, first_valid_generation, claims_need_token })
    }
}

impl TokenChange {
    pub(crate) fn to_wire(&self) -> wire::TokenChange {
        wire::TokenChange {
            old_fingerprint: Bytes::copy_from_slice(&self.old_fingerprint),
            new_fingerprint: Bytes::copy_from_slice(&self.new_fingerprint),
            sealed_root_key: Bytes::copy_from_slice(&self.sealed_root_key),
            time_ms: self.time.0,
        }
    }

    pub(crate) fn from_wire(change: &wire::TokenChange) -> Result<Self, TableError> {
        let read = |field, bytes: &[u8]| bytes.try_into().map_err(|_| TableError::new(field, "must have 32 bytes"));
        Ok(TokenChange {
            old_fingerprint: read("old_fingerprint", &change.old_fingerprint)?,
            new_fingerprint: read("new_fingerprint", &change.new_fingerprint)?,
            sealed_root_key: read("sealed_root_key", &change.sealed_root_key)?,
            time: Timestamp(change.time_ms),
        })
    }
}

fn require_support(table: &ClusterTable) -> Result<(), TableError> {
    if table.feature_level < FeatureLevel(3) {
        return Err(TableError::new("feature_level", "must be at least 3 to change the cluster token"));
    }
    Ok(())
}

pub(crate) fn change_token(table: &mut ClusterTable, change: &TokenChange) -> Result<(), TableError> {
    require_support(table)?;
    let history = &mut table.token_history;
    let in_force = history.changes.last().map_or(change.old_fingerprint, |last| last.new_fingerprint);
    if change.new_fingerprint == in_force {
        return Ok(());
    }
    if history.generation_of(&change.new_fingerprint).is_some() {
        return Err(TableError::new("next_token", "was this cluster's token before: make a new one"));
    }
    if change.old_fingerprint != in_force {
        return Err(TableError::new("token", "has already been replaced"));
    }
    if history.changes.len() >= MAX_CHANGES {
        return Err(TableError::new("token", format!("can change at most {MAX_CHANGES} times")));
    }
    history.changes.push(change.clone());
    Ok(())
}
