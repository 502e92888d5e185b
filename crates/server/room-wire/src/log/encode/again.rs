//! Encodes a command without the fields that it shares with an earlier command in the same log entry.

use conclave_room::operation::{PushUpdate, SendItems};
use conclave_room::{Command, Operation, Origin, SessionFrame};

use super::{bytes, clocks, element, estimate_added_clocks_size, estimate_required_clocks_size, nested, uint};

/// The most recent session frame, queue send and document update written to the log entry. A later command may omit a
/// field, such as the queue name, whose value is the same as in these commands.
#[derive(Default)]
pub(super) struct PreviousCommands<'a> {
    frame: Option<&'a SessionFrame>,
    send: Option<&'a Operation>,
    push: Option<&'a Operation>,
}

impl<'a> PreviousCommands<'a> {
    pub(super) fn note(&mut self, command: &'a Command) {
        if let Origin::Session(frame) = &command.origin {
            self.frame = Some(frame);
        }
        match &command.operation {
            operation @ Operation::SendItems(_) => self.send = Some(operation),
            operation @ Operation::PushUpdate(_) => self.push = Some(operation),
            _ => {}
        }
    }

    /// Encodes `origin`, the session frame that a command came from, in short form. The short form holds only the
    /// increases of `sequence` and `acknowledged` over the previous session frame in the log entry. Returns false and
    /// writes nothing if the short form is not possible, for example because the previous frame belongs to another
    /// session.
    pub(super) fn try_encode_origin_as_delta(&self, out: &mut Vec<u8>, origin: &Origin) -> bool {
        let (Some(before), Origin::Session(frame)) = (self.frame, origin) else { return false };
        let is_step = frame.session == before.session
            && frame.room == before.room
            && frame.attachment == before.attachment
            && frame.owner == before.owner
            && frame.sequence >= before.sequence
            && frame.acknowledged >= before.acknowledged;
        if is_step {
            nested(out, 5, 0, |out| {
                uint(out, 1, frame.sequence.0 - before.sequence.0);
                uint(out, 2, frame.acknowledged.0 - before.acknowledged.0);
            });
        }
        is_step
    }

    /// Writes a queue send or a document update in short form. The short form omits the room, the queue name or
    /// document path, and the author. It applies only if these fields equal those of the previous send or update in the
    /// log entry. Otherwise the function writes nothing and returns false.
    pub(super) fn try_encode_in_short_form(&self, out: &mut Vec<u8>, operation: &Operation) -> bool {
        match (operation, self.send, self.push) {
            (
                Operation::SendItems(SendItems { room, queue, create, sender, items, options }),
                Some(Operation::SendItems(SendItems { room: in_room, queue: to, create: made, sender: by, .. })),
                _,
            ) if options.is_empty() && (room, queue, create, sender) == (in_room, to, made, by) => {
                let expected = items.iter().map(|item| item.len() + 3).sum();
                nested(out, 29, expected, |out| items.iter().for_each(|item| element(out, 1, item)));
                true
            }
            (
                Operation::PushUpdate(PushUpdate { room, path, create, author, clocks: known, update }),
                _,
                Some(Operation::PushUpdate(PushUpdate { room: in_room, path: to, create: made, author: by, .. })),
            ) if (room, path, create, author) == (in_room, to, made, by) => {
                nested(
                    out,
                    30,
                    estimate_added_clocks_size(known) + estimate_required_clocks_size(known) + update.len() + 8,
                    |out| {
                        clocks(out, 1, known);
                        bytes(out, 4, update);
                    },
                );
                true
            }
            _ => false,
        }
    }
}
