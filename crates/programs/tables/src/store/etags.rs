//! Lets a client delete a database, table or memory, or restore a table, only in the state that it has read.

use conclave_proto::v1::ErrorReason;

use crate::{Error, Head, Result, Store};

/// Returns a text that changes with the database's content.
pub fn etag(head: &Head) -> String {
    format!("{:x}-{}", head.id, head.writes)
}

impl Store {
    /// Fails unless `expected` is empty, or is the etag of the database. A missing database passes.
    pub fn check_etag(&self, key: &str, expected: &str) -> Result<()> {
        if expected.is_empty() {
            return Ok(());
        }
        if !self.has_level_5() {
            let message = "etag needs feature level 5: upgrade all hosts first, or leave the field empty";
            return Err(Error::new(ErrorReason::NotYetAvailable, message).0.with("field", "etag").into());
        }
        if self.head(key).is_some_and(|head| etag(head) != expected) {
            let message = "it has changed since this etag was read: read it again";
            return Err(Error::new(ErrorReason::EtagMismatch, message).0.with("field", "etag").into());
        }
        Ok(())
    }
}
