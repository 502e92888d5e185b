//! Tracks updates that the room rejected with a non-retryable error, and decides when to request them again.
//!
//! A new sync would only resend the rejected update, so dependent updates are rejected with the same reason instead.
//! But the user may delete the excess content. After a deletion, the editor is asked to sync again: immediately, and
//! then at most once per ping interval, because its answer may be as large as the document.
//!
//! An update that was rejected only because of an ongoing cluster upgrade is requested again after the upgrade.

/// The retry state of an editor's rejected updates. See the module documentation.
#[derive(Debug, Default)]
pub struct Refusal {
    /// The most recent rejection reason.
    pub reason: String,
    /// Number of editor messages whose updates were rejected. The editor's next sync step 2 contains all these updates,
    /// so they are confirmed together once it is accepted.
    pub messages: u64,
    may_be_over: bool,
    was_asked: bool,
    ends_with_an_upgrade: bool,
}

impl Refusal {
    pub fn add(&mut self, reason: &str, messages: u64) {
        reason.clone_into(&mut self.reason);
        self.messages += messages;
    }

    /// Records that the editor has deleted something. That may have removed the cause of the rejection, so a retry may
    /// succeed.
    pub fn note_retry_may_succeed(&mut self) {
        self.may_be_over = true;
    }

    /// Records that a retry will succeed after the cluster is upgraded.
    pub fn wait_for_upgrade(&mut self) {
        self.ends_with_an_upgrade = true;
    }

    /// Allows one more retry of the rejected updates. Called on each ping, which limits retries to one per ping
    /// interval.
    pub fn ping(&mut self, is_upgraded: bool) {
        self.was_asked = false;
        self.may_be_over |= is_upgraded && self.ends_with_an_upgrade;
    }

    /// Returns true if the rejected updates should be requested again now. If so, records that this ping interval's
    /// retry is used.
    pub fn take_retry_if_due(&mut self) -> bool {
        let is_due = self.may_be_over && !self.was_asked;
        if is_due {
            (self.may_be_over, self.was_asked) = (false, true);
        }
        is_due
    }
}
