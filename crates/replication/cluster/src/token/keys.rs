//! Derives a cluster's keys from the tokens that a node holds and from the table's [history](crate::token_history).

use conclave_auth::RootKey;
use conclave_types::Timestamp;

use super::{ClusterToken, Purpose, SingleToken, mac};
use crate::ClusterTable;
use crate::token_history::TokenChange;

impl ClusterToken {
    /// Returns the bytes of the root key in force. They depend on both the token and the cluster table's random secret,
    /// so neither a stolen disk nor a guessed token is enough to compute them.
    pub fn root_key(&self, table: &ClusterTable) -> [u8; 32] {
        self.in_force(table).0.root_key(table)
    }

    /// Returns the root keys of all generations, from which the secrets of API keys and rooms are derived.
    pub fn keyring(&self, table: &ClusterTable) -> RootKey {
        let history = &table.token_history;
        let (token, generation) = self.in_force(table);
        let mut keys = vec![token.root_key(table); generation + 1];
        for (index, change) in history.changes[..generation].iter().enumerate().rev() {
            keys[index] = xor(pad(&keys[index + 1], &change.old_fingerprint), &change.sealed_root_key);
        }
        // Another node may learn of the change first, and use the next key before this node does.
        let next = self.next.as_deref().filter(|next| history.generation_of(&next.fingerprint).is_none());
        keys.extend(next.map(|next| next.root_key(table)));
        RootKey::of_generations(keys, history.first_valid_generation as usize, generation)
    }

    /// Returns the key with which a gateway signs claims for the hosts.
    pub fn claims_key(&self, table: &ClusterTable) -> [u8; 32] {
        match self.in_force(table) {
            (_, 0) if !table.token_history.claims_need_token => founding_claims_key(table),
            (token, _) => token.claims_key(table),
        }
    }

    /// Returns the keys with which a host verifies claims: those of its tokens, unless their generation is revoked.
    pub fn accepted_claims_keys(&self, table: &ClusterTable) -> impl Iterator<Item = [u8; 32]> {
        let history = &table.token_history;
        let others = self.held().filter_map(move |token| match history.generation_of(&token.fingerprint) {
            Some(generation) if generation < history.first_valid_generation as usize => None,
            Some(0) if !history.claims_need_token => Some(founding_claims_key(table)),
            _ => Some(token.claims_key(table)),
        });
        std::iter::once(self.claims_key(table)).chain(others)
    }

    /// Returns the change that puts the next token in force, if there is a next token.
    pub fn change(&self, table: &ClusterTable, now: Timestamp) -> Option<TokenChange> {
        let next = self.next.as_deref()?;
        let old_fingerprint = self.first.fingerprint;
        let sealed_root_key = xor(pad(&next.root_key(table), &old_fingerprint), &self.first.root_key(table));
        Some(TokenChange { old_fingerprint, new_fingerprint: next.fingerprint, sealed_root_key, time: now })
    }

    /// Returns the newest token that the table knows, and its generation. Defaults to the first token.
    pub(crate) fn in_force(&self, table: &ClusterTable) -> (&SingleToken, usize) {
        let history = &table.token_history;
        let known = self.held().filter_map(|token| Some((token, history.generation_of(&token.fingerprint)?)));
        known.max_by_key(|(_, generation)| *generation).unwrap_or((&*self.first, 0))
    }
}

impl SingleToken {
    fn root_key(&self, table: &ClusterTable) -> [u8; 32] {
        self.proof(Purpose::RootKey, &[table.secret.bytes()])
    }

    fn claims_key(&self, table: &ClusterTable) -> [u8; 32] {
        xor(self.claims_mask, table.secret.bytes())
    }
}

/// Returns the table's secret itself, with which a cluster from before release 0.5.0 signs claims until its token
/// changes.
fn founding_claims_key(table: &ClusterTable) -> [u8; 32] {
    xor([0; 32], table.secret.bytes())
}

/// Returns the one-time pad for a replaced root key. Its inputs determine that key, so it never encrypts another.
fn pad(new_root_key: &[u8; 32], old_fingerprint: &[u8; 32]) -> [u8; 32] {
    hmac::Mac::finalize(mac(new_root_key, Purpose::Seal, &[old_fingerprint])).into_bytes().into()
}

fn xor(mut bytes: [u8; 32], other: &[u8]) -> [u8; 32] {
    bytes.iter_mut().zip(other).for_each(|(byte, other)| *byte ^= other);
    bytes
}

#[cfg(test)]
mod tests {
    use conclave_types::FeatureLevel;
    use tonic::metadata::MetadataMap;

    use super::*;
    use crate::apply::tests::founded;
    use crate::proof::{METADATA_KEY, check_in_force, token_proof_header_value};
    use crate::token_history::change_token;

    fn token(number: u32) -> ClusterToken {
        format!("the cluster token {number}").parse().unwrap()
    }

    fn both(first: u32, next: u32) -> ClusterToken {
        token(first).with_next(Some(token(next)))
    }

    fn after_changes(count: u32) -> ClusterTable {
        let mut table = ClusterTable { feature_level: FeatureLevel(3), ..founded() };
        for old in 0..count {
            let change = both(old, old + 1).change(&table, Timestamp(1)).unwrap();
            change_token(&mut table, &change).unwrap();
        }
        ClusterTable::decode(&table.encode()).unwrap()
    }

    #[test]
    fn token_opens_all_earlier_generations_and_no_later_one() {
        let table = after_changes(3);
        for generation in 0..=3 {
            let original = RootKey::new(token(generation).root_key(&after_changes(generation)));
            let opened = token(3).keyring(&table).at(generation).unwrap();
            assert_eq!(opened.signing_secret("a"), original.signing_secret("a"));
            assert_eq!(token(generation).keyring(&table).at(generation + 1), None);
        }
    }

    #[test]
    fn host_accepts_both_claims_keys_during_a_change_and_afterwards_only_the_new_one() {
        for old in 0..2 {
            let [before, mut after] = [old, old + 1].map(after_changes);
            let keys = [token(old).claims_key(&before), token(old + 1).claims_key(&after)];
            let accepted = |host: ClusterToken, table: &ClusterTable| {
                keys.map(|key| host.accepted_claims_keys(table).any(|accepted| accepted == key))
            };
            assert_eq!(accepted(both(old, old + 1), &before), [true, true]);
            assert_eq!(accepted(both(old, old + 1), &after), [true, true]);
            assert_eq!(accepted(token(old + 1), &after), [false, true]);
            after.token_history.first_valid_generation = old + 1;
            assert_eq!(accepted(both(old, old + 1), &after), [false, true]);
        }
    }

    #[test]
    fn only_callers_that_derive_the_right_keys_get_the_table() {
        let served = |changes| {
            [token(0), both(0, 1), both(1, 0), token(1)].map(|caller| {
                let mut metadata = MetadataMap::new();
                metadata.insert(METADATA_KEY, token_proof_header_value(&caller));
                check_in_force(&both(0, 1), Some(&after_changes(changes)), &metadata).is_ok()
            })
        };
        assert_eq!(served(0), [true, true, false, false]);
        assert_eq!(served(1), [false, true, true, true]);
    }
}
