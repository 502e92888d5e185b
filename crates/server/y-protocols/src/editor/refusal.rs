//! Tracks updates that the room rejected with a non-retryable error, such as "document too large". Decides when to ask
//! the editor to resend them.
//!
//! The editor's later updates depend on the rejected update, so they fail too, for missing dependencies. Such a failure
//! normally makes the gateway ask the editor to sync again. Here the editor would only resend the rejected update, so
//! the gateway reports the original rejection reason instead.
//!
//! Resending can succeed once the user has deleted the excess content. When the user first deletes something, the
//! gateway immediately asks the editor to sync again. After further deletions, the gateway asks at most once per ping
//! interval, because the editor's answer (sync step 2) may be as large as the document.

/// The retry state of an editor's rejected updates. See the module documentation.
#[derive(Debug, Default)]
pub struct Refusal {
    /// The most recent rejection reason.
    pub reason: String,
    /// Number of editor messages whose updates were rejected. The editor's next sync step 2 repeats all rejected
    /// updates. Once the room stores that step 2, the gateway confirms all these messages as saved.
    pub messages: u64,
    may_be_over: bool,
    was_asked: bool,
}

impl Refusal {
    pub fn add(&mut self, reason: &str, messages: u64) {
        reason.clone_into(&mut self.reason);
        self.messages += messages;
    }

    /// Records that the editor has deleted some content. If the room rejected an earlier update as too large, the
    /// deleted content may have been the cause, so a retry may now succeed.
    pub fn mark_as_worth_retrying(&mut self) {
        self.may_be_over = true;
    }

    /// Allows one more request to the editor to resend its rejected updates. The gateway calls this method each time it
    /// pings the editor, which limits such requests to one per ping interval.
    pub fn ping(&mut self) {
        self.was_asked = false;
    }

    /// Returns true if the gateway should now ask the editor to resend the rejected updates. Returns true at most once
    /// between two pings that the gateway sends to the editor.
    pub fn take_retry_if_due(&mut self) -> bool {
        let is_due = self.may_be_over && !self.was_asked;
        if is_due {
            (self.may_be_over, self.was_asked) = (false, true);
        }
        is_due
    }
}
