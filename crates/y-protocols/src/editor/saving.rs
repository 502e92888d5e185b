//! Saves an editor's updates: checks each part, pushes the storable parts, and reports to the editor what was not saved
//! and why.

use bytes::Bytes;
use conclave_document::{Accepted, LeftOut, UpdateError, accept, collect};
use conclave_proto::status::reason_of_frame;
use conclave_proto::v1::client_frame::Body as Request;
use conclave_proto::v1::{ClientFrame, ErrorReason, PushUpdateRequest};
use conclave_types::limits::MAX_UPDATE_BYTES;

use super::pushes::{Origin, Settled};
use super::refusal::Refusal;
use super::{Editor, Outputs, Phase, close};
use crate::message::EMPTY_UPDATE;

/// Message sent once to an editor whose document has clock gaps.
pub(super) const HOLES: &str = "changes that build on others which were never sent are not saved until those come";
/// Message sent to an editor whose large value cannot be saved until the cluster is upgraded.
pub(super) const UPGRADED: &str =
    "the cluster is being upgraded: values of this size are saved once that is done, or delete it to save the rest now";
/// Maximum number of reasons reported per update. An old document can have thousands of omitted parts.
pub(super) const MAX_REASONS: usize = 16;
pub(super) const MORE_LEFT_OUT: &str = "more parts of the same update were left out";
/// Type of the stateless message that tells a Hocuspocus editor why something is not saved.
const LEFT_OUT_TYPE: &str = "conclave.left_out";

impl Editor {
    pub(super) fn push(&mut self, update: Bytes, origin: Origin, out: &mut Outputs) {
        let Origin { messages, is_answer } = origin;
        // A sync step 2 always contains the whole delete set, including deletions that the room already has. Compare it
        // with the updates sent to the editor to see whether it contains anything new.
        let told = if is_answer { self.news.answered() } else { None };
        let nothing_new = match told {
            _ if update[..] == EMPTY_UPDATE => true,
            Some(told) => told.already_contain(&update),
            // The updates sent to the editor were not kept, so there is nothing to compare with. If a read-only
            // editor's step 2 has only deletions, assume that it received them from the room.
            None => is_answer && self.options.read_only && update.first() == Some(&0),
        };
        if nothing_new {
            return self.accept(origin, out);
        }
        if self.options.read_only {
            return self.report_refusal("the token allows to read the document, not to edit it", messages, out);
        }
        // Remove deleted content from a sync step 2. For example, Yjs includes an undone paste in every step 2 for as
        // long as the user can redo it.
        let update = if is_answer { collect(&update) } else { update };
        let known = is_answer.then_some(&self.room);
        match accept(&update, known, self.max_update_bytes) {
            Ok(accepted) if self.needs_upgrade(&accepted) => self.hold(messages, out),
            Ok(accepted) => self.push_accepted(accepted, origin, out),
            Err(error) => self.refuse(&error.to_string(), messages, out),
        }
    }

    /// True if a value was left out only because some host still runs an older version with a lower size limit. The
    /// editor keeps such a value until the upgrade is done.
    fn needs_upgrade(&self, accepted: &Accepted) -> bool {
        let is_for_later = |part: &LeftOut| match part.reason {
            UpdateError::TooLarge { bytes, .. } => bytes <= MAX_UPDATE_BYTES,
            _ => false,
        };
        self.max_update_bytes < MAX_UPDATE_BYTES && accepted.left_out.iter().any(is_for_later)
    }

    fn push_accepted(&mut self, accepted: Accepted, origin: Origin, out: &mut Outputs) {
        let Accepted { parts, left_out, repair, missing } = accepted;
        self.report_left_out(&left_out, out);
        out.to_editor.extend(repair.map(|repair| self.options.dialect.update(&repair)));
        if origin.is_answer {
            if self.missing.is_empty() && !missing.is_empty() {
                self.report_reason(HOLES, out);
            }
            self.missing = missing;
        }
        if parts.is_empty() {
            return self.accept(origin, out);
        }
        self.pushes.enter(parts, origin);
        self.send_pushes(out);
    }

    /// Reports each distinct reason for the omitted parts once.
    fn report_left_out(&self, parts: &[LeftOut], out: &mut Outputs) {
        let mut reasons: Vec<String> = Vec::new();
        for reason in parts.iter().map(LeftOut::to_string) {
            if reasons.len() == MAX_REASONS {
                reasons.push(MORE_LEFT_OUT.to_owned());
                break;
            }
            if !reasons.contains(&reason) {
                reasons.push(reason);
            }
        }
        reasons.iter().for_each(|reason| self.report_reason(reason, out));
    }

    /// Reports to the editor why a change was not saved. Hocuspocus has no message type for this, so it gets a
    /// stateless message.
    fn report_reason(&self, reason: &str, out: &mut Outputs) {
        let dialect = &self.options.dialect;
        out.to_editor.extend(dialect.refused(reason).or_else(|| {
            let payload = serde_json::json!({ "type": LEFT_OUT_TYPE, "reason": reason });
            dialect.stateless(&payload.to_string())
        }));
    }

    pub(super) fn send_pushes(&mut self, out: &mut Outputs) {
        while let Some(update) = self.pushes.next(self.sequence + 1) {
            self.sequence += 1;
            let push = PushUpdateRequest {
                name: self.name.clone(),
                update,
                // Once the document is open, it is known to have existed. If it was deleted since, an update must not
                // recreate it.
                create: if self.phase == Phase::Live { Some(false) } else { self.options.create },
                request_id: String::new(),
            };
            out.to_room.push(ClientFrame {
                sequence: self.sequence,
                acknowledged: self.pushes.acknowledge(),
                body: Some(Request::PushUpdate(push)),
                ..Default::default()
            });
        }
    }

    pub(super) fn handle_push_outcome(&mut self, settled: Option<Settled>, out: &mut Outputs) {
        let Some(Settled { origin, deletes, refusal }) = settled else { return };
        let reason = refusal.as_ref().and_then(reason_of_frame);
        match (refusal, reason, &self.refused) {
            (None, ..) => {
                self.times_asked = 0;
                self.accept(origin, out);
            }
            (Some(_), Some(ErrorReason::NeedSync), Some(refused)) if self.awaited.is_none() => {
                let reason = refused.reason.clone();
                self.refuse(&reason, origin.messages, out);
            }
            // Ask the editor to sync again. DOCUMENT_NOT_FOUND is not fatal here: an event with the document's deletion
            // or its new path is about to arrive from the room.
            (Some(_), Some(ErrorReason::NeedSync | ErrorReason::DocumentNotFound), _) => {
                let was_asked = self.awaited.is_some();
                *self.awaited.get_or_insert(0) += origin.messages;
                if !was_asked {
                    self.ask(out);
                }
            }
            (
                Some(status),
                Some(ErrorReason::UpdateInvalid | ErrorReason::DocumentTooLarge | ErrorReason::ScopeMissing),
                _,
            ) => return self.refuse(&status.message, origin.messages, out),
            // The update is within the size limit of an upgraded cluster, but this host still applies the old, lower
            // limit. Request the update again later.
            (Some(_), Some(ErrorReason::TooLarge), _) => return self.hold(origin.messages, out),
            // Close the document. The editor still has the update and resends it after reconnecting.
            (Some(status), ..) => return close(&status, out),
        }
        // A new deletion may have removed the cause of an earlier rejection, so retry the rejected updates. Deletions
        // in a sync step 2 do not count, because it always repeats the whole delete set.
        if deletes && !origin.is_answer {
            self.refused.iter_mut().for_each(Refusal::note_retry_may_succeed);
            self.retry_refused(out);
        }
    }

    /// Confirms to the editor that an update is durable. A sync step 2 contains all previously rejected updates, so
    /// accepting it confirms those too.
    fn accept(&mut self, origin: Origin, out: &mut Outputs) {
        let refused = if origin.is_answer { self.refused.take() } else { None };
        if refused.is_some() {
            self.told = None;
        }
        self.send_sync_status(true, origin.messages + refused.map_or(0, |refused| refused.messages), out);
    }

    /// Rejects an update as non-retryable and reports the reason.
    fn refuse(&mut self, reason: &str, messages: u64, out: &mut Outputs) {
        self.refused.get_or_insert_default().add(reason, messages);
        self.report_refusal(reason, messages, out);
    }

    /// Rejects an update for now, and requests it again after the cluster is upgraded.
    fn hold(&mut self, messages: u64, out: &mut Outputs) {
        self.refuse(UPGRADED, messages, out);
        self.refused.iter_mut().for_each(Refusal::wait_for_upgrade);
    }

    fn report_refusal(&mut self, reason: &str, messages: u64, out: &mut Outputs) {
        if self.told.as_deref() != Some(reason) {
            self.report_reason(reason, out);
            self.told = Some(reason.to_owned());
        }
        self.send_sync_status(false, messages, out);
    }

    fn send_sync_status(&self, durable: bool, messages: u64, out: &mut Outputs) {
        for _ in 0..messages {
            out.to_editor.extend(self.options.dialect.sync_status(durable));
        }
    }
}
