//! Saves an editor's updates. The gateway validates the content of each update, and pushes the valid content to the
//! room. If some content is not saved, the gateway tells the editor why.

use bytes::Bytes;
use conclave_document::{Accepted, LeftOut, accept, collect};
use conclave_proto::status::reason_of_frame;
use conclave_proto::v1::client_frame::Body as Request;
use conclave_proto::v1::{ClientFrame, ErrorReason, PushUpdateRequest};
use conclave_types::limits::MAX_UPDATE_BYTES;

use super::pushes::{Origin, Settled};
use super::refusal::Refusal;
use super::{Editor, Outputs, Phase, close};
use crate::Close;
use crate::message::EMPTY_UPDATE;

/// Warning for an editor whose sync step 2 contains changes with missing dependencies, which neither the editor nor the
/// room has. The gateway sends the warning only once.
pub(super) const HOLES: &str = "changes that build on others which were never sent are not saved until those come";
/// Maximum number of rejection reasons that the gateway sends to an editor for one update. An update that uploads an
/// old document can have thousands of parts that Conclave cannot store.
pub(super) const MAX_REASONS: usize = 16;
pub(super) const MORE_LEFT_OUT: &str = "more parts of the same update were left out";
/// Value of the `type` field in the Hocuspocus "stateless" message that tells an editor why some of its content is not
/// saved.
const LEFT_OUT_TYPE: &str = "conclave.left_out";

impl Editor {
    pub(super) fn push(&mut self, update: Bytes, origin: Origin, out: &mut Outputs) {
        let Origin { messages, is_answer } = origin;
        // A sync step 2 always contains the editor's whole delete set, including deletions that the room already has.
        // So a step 2 that is not empty may still have nothing new. To find out, compare it with the updates that the
        // gateway sent to the editor.
        let told = if is_answer { self.news.answered() } else { None };
        let nothing_new = match told {
            _ if update[..] == EMPTY_UPDATE => true,
            Some(told) => told.contain_all_of_step_2(&update),
            // Without copies of the updates that it sent to the editor, the gateway cannot check whether the deletions
            // in a sync step 2 are new. If the editor is read-only and its step 2 has only deletions, assume that the
            // room already has them.
            None => is_answer && self.options.read_only && update.first() == Some(&0),
        };
        if nothing_new {
            return self.accept(origin, out);
        }
        if self.options.read_only {
            return self.report_rejected_update("the token allows to read the document, not to edit it", messages, out);
        }
        // Strip deleted content from a sync step 2, so that the room does not have to store it. For example, after the
        // user undoes a paste, Yjs keeps the pasted content so that the user can redo the paste. Yjs then sends that
        // content in every step 2.
        let update = if is_answer { collect(&update) } else { update };
        let known = is_answer.then_some(&self.room);
        match accept(&update, known, MAX_UPDATE_BYTES) {
            Ok(accepted) => self.push_validated_update_parts(accepted, origin, out),
            Err(error) => self.refuse(&error.to_string(), messages, out),
        }
    }

    fn push_validated_update_parts(&mut self, accepted: Accepted, origin: Origin, out: &mut Outputs) {
        let Accepted { parts, left_out, repair, missing } = accepted;
        self.report_omitted_update_parts(&left_out, out);
        out.to_editor.extend(repair.map(|repair| self.options.dialect.update(&repair)));
        if origin.is_answer {
            if self.missing.is_empty() && !missing.is_empty() {
                self.tell_editor_why_not_saved(HOLES, out);
            }
            self.missing = missing;
        }
        if parts.is_empty() {
            return self.accept(origin, out);
        }
        self.pushes.enter(parts, origin);
        self.send_queued_parts_to_room(out);
    }

    /// Tells the editor why parts of its update were not saved. Sends each distinct reason once.
    fn report_omitted_update_parts(&self, parts: &[LeftOut], out: &mut Outputs) {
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
        reasons.iter().for_each(|reason| self.tell_editor_why_not_saved(reason, out));
    }

    /// Reports to the editor why a change was not saved. Hocuspocus has no message type for rejections, so a Hocuspocus
    /// editor gets the reason in a stateless (application-defined) message.
    fn tell_editor_why_not_saved(&self, reason: &str, out: &mut Outputs) {
        let dialect = &self.options.dialect;
        out.to_editor.extend(dialect.refused(reason).or_else(|| {
            let payload = serde_json::json!({ "type": LEFT_OUT_TYPE, "reason": reason });
            dialect.stateless(&payload.to_string())
        }));
    }

    pub(super) fn send_queued_parts_to_room(&mut self, out: &mut Outputs) {
        while let Some(update) = self.pushes.next(self.sequence + 1) {
            self.sequence += 1;
            let push = PushUpdateRequest {
                name: self.name.clone(),
                update,
                // `Phase::Live` means that the document existed when the editor opened it. If the document has been
                // deleted since then, this update must not recreate it.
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
            // Ask the editor to sync again. DOCUMENT_NOT_FOUND means that the document was just deleted or renamed.
            // Even then, do not close the document yet: the room is about to send an event that says whether it was
            // deleted or renamed.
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
            // A host's limit is lower than the gateway's only for the seconds that an old store is at feature level 1.
            (Some(status), Some(ErrorReason::TooLarge), _) => {
                out.close = Some(Close::new(Close::TRY_AGAIN, status.message));
                return;
            }
            // Any other error closes the document. The editor still has the update and resends it after reconnecting.
            (Some(status), ..) => return close(&status, out),
        }
        // The editor has deleted content, perhaps the oversized content for which an earlier update was rejected. So
        // ask the editor to resend the rejected updates. Deletions in a sync step 2 do not trigger this retry, because
        // every step 2 repeats all old deletions.
        if deletes && !origin.is_answer {
            self.refused.iter_mut().for_each(Refusal::mark_as_worth_retrying);
            self.ask_editor_to_resend_rejected_updates(out);
        }
    }

    /// Confirms to the editor that an update is stored. If the update is a sync step 2, also confirms all previously
    /// rejected updates, because a sync step 2 contains their changes again.
    fn accept(&mut self, origin: Origin, out: &mut Outputs) {
        let refused = if origin.is_answer { self.refused.take() } else { None };
        if refused.is_some() {
            self.told = None;
        }
        self.send_sync_status(true, origin.messages + refused.map_or(0, |refused| refused.messages), out);
    }

    /// Rejects an editor's update with an error that a retry would not fix, and tells the editor the reason.
    fn refuse(&mut self, reason: &str, messages: u64, out: &mut Outputs) {
        self.refused.get_or_insert_default().add(reason, messages);
        self.report_rejected_update(reason, messages, out);
    }

    fn report_rejected_update(&mut self, reason: &str, messages: u64, out: &mut Outputs) {
        if self.told.as_deref() != Some(reason) {
            self.tell_editor_why_not_saved(reason, out);
            self.told = Some(reason.to_owned());
        }
        self.send_sync_status(false, messages, out);
    }

    fn send_sync_status(&self, durable: bool, messages: u64, out: &mut Outputs) {
        for _ in 0..messages {
            out.to_editor.extend(self.options.dialect.encode_sync_status(durable));
        }
    }
}
