//! Encrypts the signing key that clusters before release 0.5.0 were founded with, so that disks and backups lack it.

use conclave_auth::root_key::NONCE_BYTES;
use conclave_raft::{Group, Leadership};
use conclave_types::FeatureLevel;

use crate::command::MetaCommand;
use crate::service::MetaEndpoint;
use crate::table::{ClusterTable, Secret, TableError, TokenKey};
use crate::token::ClusterToken;

/// The level from which a cluster stores no secret that signs.
pub(crate) const NO_STORED_SIGNER_LEVEL: FeatureLevel = FeatureLevel(5);

/// Encrypts each built-in key whenever this host leads the metadata group. Each change of the table repeats a failure.
pub(crate) async fn keep_encrypting(endpoint: &MetaEndpoint, group: &Group) {
    let (mut leadership, mut tables) = (group.leadership(), endpoint.table.clone());
    loop {
        let leads = matches!(*leadership.borrow_and_update(), Leadership::Leader { .. });
        let table = tables.borrow_and_update().clone();
        if let Some(key) = table.filter(|_| leads).and_then(|table| next_encrypted(&endpoint.token, &table))
            && let Err(reason) = endpoint.commit(&MetaCommand::CreateTokenKey { key }).await
        {
            tracing::info!(%reason, "the built-in key could not be encrypted yet");
        }
        tokio::select! {
            biased;
            changed = leadership.changed() => if changed.is_err() { return },
            changed = tables.changed() => if changed.is_err() { return },
        }
    }
}

fn next_encrypted(token: &ClusterToken, table: &ClusterTable) -> Option<TokenKey> {
    let key =
        table.token_keys.values().find(|key| !key.is_encrypted && table.feature_level >= NO_STORED_SIGNER_LEVEL)?;
    let mut nonce = [0; NONCE_BYTES];
    getrandom::fill(&mut nonce).ok()?;
    let encrypted = token.keyring(table).encrypt_signing_key(&key.project, key.kid.as_str(), nonce, key.secret.bytes());
    Some(TokenKey { secret: Secret::new(encrypted), is_encrypted: true, ..key.clone() })
}

/// Puts an encrypted key in the place of the plain one. A key that was revoked meanwhile does not come back.
pub(crate) fn replace(table: &mut ClusterTable, encrypted: &TokenKey) -> Result<(), TableError> {
    if table.feature_level < NO_STORED_SIGNER_LEVEL {
        return Err(TableError::new("feature_level", "must be at least 5 to encrypt a key"));
    }
    if let Some(key) = table.token_keys.get_mut(&encrypted.kid).filter(|key| !key.is_encrypted) {
        *key = encrypted.clone();
    }
    Ok(())
}

impl TokenKey {
    /// Returns the secret that signs, or `None` if `root` is not the cluster's.
    pub fn plain_secret(&self, root: &conclave_auth::RootKey) -> Option<Secret> {
        match self.is_encrypted {
            true => root.decrypt_signing_key(&self.project, self.kid.as_str(), self.secret.bytes()).map(Secret::new),
            false => Some(self.secret.clone()),
        }
    }
}

/// Returns the table as a node of release 0.4.0 reads it. That node has proved that it has the cluster token.
pub(crate) fn with_plain_keys(token: &ClusterToken, table: &ClusterTable) -> ClusterTable {
    let root = token.keyring(table);
    let plain =
        |key: &TokenKey| Some(TokenKey { secret: key.plain_secret(&root)?, is_encrypted: false, ..key.clone() });
    let token_keys = table.token_keys.values().filter_map(plain).map(|key| (key.kid.clone(), key)).collect();
    ClusterTable { token_keys, ..table.clone() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::apply::tests::{bootstrap, changed, founded};
    use crate::command::Bootstrap;

    fn token() -> ClusterToken {
        "the token of the tests".parse().unwrap()
    }

    #[test]
    fn upgraded_cluster_stores_its_key_encrypted_and_the_previous_release_still_reads_it() {
        assert_eq!(next_encrypted(&token(), &founded()), None, "old hosts could not read it");
        let plain = ClusterTable { feature_level: NO_STORED_SIGNER_LEVEL, ..founded() };
        let secret = plain.token_keys.values().next().unwrap().secret.clone();
        let command = MetaCommand::CreateTokenKey { key: next_encrypted(&token(), &plain).unwrap() };
        let table = changed(Some(&plain), &MetaCommand::decode(&command.encode()).unwrap());
        assert!(!table.encode().windows(secret.bytes().len()).any(|bytes| bytes == secret.bytes()));
        assert_eq!(next_encrypted(&token(), &table), None);
        let table = ClusterTable::decode(&table.encode()).unwrap();
        assert_eq!(with_plain_keys(&token(), &table).token_keys, plain.token_keys);
        assert!(with_plain_keys(&"the guess of a thief".parse().unwrap(), &table).token_keys.is_empty());

        let revoked = ClusterTable { token_keys: Default::default(), ..plain };
        assert_eq!(crate::apply::apply(Some(&revoked), &command), Ok(crate::Applied::Unchanged));
    }

    #[test]
    fn new_cluster_stores_nothing_that_signs_tokens_or_claims() {
        let command = MetaCommand::Bootstrap(Box::new(Bootstrap { token_key: None, ..bootstrap() }));
        let table = changed(None, &MetaCommand::decode(&command.encode()).unwrap());
        let table = ClusterTable::decode(&table.encode()).unwrap();
        assert!(table.token_keys.is_empty() && table.feature_level == NO_STORED_SIGNER_LEVEL);
        assert!(token().accepted_claims_keys(&table).all(|key| key != table.secret.bytes()));
        assert_ne!(
            token().claims_key(&table),
            "the guess of a thief".parse::<ClusterToken>().unwrap().claims_key(&table)
        );
    }
}
