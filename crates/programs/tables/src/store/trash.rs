//! Marks the changes by which a database leaves for the trash, or returns from it. Neither touches its content.

use conclave_proto::internal::v1::Discard;
use conclave_proto::v1::ErrorReason;

use super::Touched;
use crate::{Error, Head, Result, Store};

impl Store {
    /// Deletes a database for a client. The trash gets the content that it had at the start of the call.
    pub fn discard(&mut self, key: &str, discard: Discard) -> Result<()> {
        let id = self.touch(key)?.id;
        if self.has_level_5() {
            self.touched.entry(id).and_modify(|touched| touched.discard = Some(discard));
        }
        self.delete(key)
    }

    /// Gives a deleted database the name in `head.key`. The commit fails unless the trash still has `revision`.
    pub fn restore(&mut self, head: Head, revision: u64) -> Result<()> {
        if self.heads.values().any(|live| live.id == head.id) {
            return Err(Error::new(ErrorReason::TrashEntryNotFound, "the entry has been restored already"));
        }
        self.check_space_for(&head.key)?;
        self.touched.insert(head.id, Touched { restored_revision: revision, ..Touched::new(None, &head.key) });
        self.register(head);
        Ok(())
    }
}
