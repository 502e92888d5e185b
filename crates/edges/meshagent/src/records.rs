//! Keeps the edge's records in system rooms of a project. They are a data format that must survive upgrades.
//!
//! | purpose of the room | key | value |
//! | --- | --- | --- |
//! | `meshagent` | `aliases/HOME` | the place of a renamed room; see [`crate::aliases`] |
//! | `meshagent` | `name` | the project's name, if Conclave does not allow it |
//! | `meshagent` | `keys/ID` | the description of an API key |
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

    /// Logins have their own room, so that they cannot use up the space of the other records.
    pub fn of_logins(edge: &Edge, project: &str) -> Records {
        Records { room: edge.project_room(project, "logins") }
    }

    pub async fn get<T: DeserializeOwned>(&self, key: &str) -> Result<Option<Stored<T>>, ClientError> {
        optional(Box::pin(self.room.get::<T>(key)).await).map(Option::flatten)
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

/// Turns the errors that mean "no such record" into `None`. A cluster with old hosts has no records at all.
pub fn optional<T>(read: Result<T, ClientError>) -> Result<Option<T>, ClientError> {
    use ErrorReason::{NotYetAvailable, ProjectNotFound, SecretNotFound};
    match read {
        Err(ClientError { reason: Some(NotYetAvailable | ProjectNotFound | SecretNotFound), .. }) => Ok(None),
        read => read.map(Some),
    }
}
