//! Keeps the edge's records in system rooms of a project. They are a data format that must survive upgrades.
//!
//! | purpose of the room | key | value |
//! | --- | --- | --- |
//! | `meshagent` | `aliases/HOME` | the place of a renamed room; see [`crate::aliases`] |
//! | `meshagent` | `name` | the project's name, if Conclave does not allow it |
//! | `meshagent` | `keys/ID` | the description of an API key |
//! | `meshagent` | `accounts/KEY`; `key-owners/ID` | a service account; the account of an API key |
//! | `meshagent` | the secrets `accounts/KEY/ID`, `users/API_KEY/ID` | a secret of a service account, or of a key |
//! | `meshagent` | `grants/ROOM_ID/USER`; `user-grants/USER/ROOM_ID` | a [room grant](crate::room_grants), twice |
//! | `parcels` | a hash and a number | a part of a [large message](crate::messaging::parcel) |
//! | `meshagent` | the secret `project/ID` | a secret of the project |
//! | `logins` | a hash | an encrypted API key; see [`crate::login`] |

use conclave_client::ClientError;
use conclave_edge::{Committed, Edge, Room, Stored, Transaction};
use conclave_proto::v1::ErrorReason;
use serde::de::DeserializeOwned;

/// Number of records that a listing reads at a time.
pub const CONCURRENT_READS: usize = 16;

pub struct Records {
    pub room: Room,
}

impl Records {
    pub fn of(edge: &Edge, project: &str) -> Records {
        Records { room: edge.project_room(project, "meshagent") }
    }

    pub async fn get<T: DeserializeOwned>(&self, key: &str) -> Result<Option<Stored<T>>, ClientError> {
        optional(Box::pin(self.room.get::<T>(key)).await).map(Option::flatten)
    }

    /// Returns all records under a prefix, whose keys lack it.
    pub async fn all<T: DeserializeOwned>(&self, prefix: &str) -> Result<Vec<(String, T)>, ClientError> {
        let (mut all, mut token) = (Vec::new(), String::new());
        loop {
            let (page, next) =
                Box::pin(self.room.page::<T>(prefix, conclave_types::limits::MAX_PAGE_SIZE, token)).await?;
            all.extend(page.into_iter().map(|(key, stored)| (key, stored.value)));
            if next.is_empty() {
                return Ok(all);
            }
            token = next;
        }
    }

    pub async fn put_text(&self, key: &str, text: &str) -> Result<(), ClientError> {
        let mut transaction = Transaction::default();
        transaction.put(key, &text);
        self.commit(transaction).await.map(drop)
    }

    /// Deletes a record. Returns false if it no longer has this revision.
    pub async fn delete(&self, key: &str, revision: u64) -> Result<bool, ClientError> {
        let mut transaction = Transaction::default();
        transaction.require(key, revision);
        transaction.delete(key);
        Ok(self.commit(transaction).await?.is_some())
    }

    /// Returns `None` if a condition does not hold.
    pub async fn commit(&self, transaction: Transaction) -> Result<Option<Committed>, ClientError> {
        Box::pin(transaction.commit(&self.room)).await
    }
}

/// Turns the errors that mean "no such record" into `None`. A cluster below feature level 3 has no records at all.
pub fn optional<T>(read: Result<T, ClientError>) -> Result<Option<T>, ClientError> {
    use ErrorReason::{NotYetAvailable, ProjectNotFound, SecretNotFound};
    match read {
        Err(ClientError { reason: Some(NotYetAvailable | ProjectNotFound | SecretNotFound), .. }) => Ok(None),
        read => read.map(Some),
    }
}
