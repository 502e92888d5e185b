//! Decodes commands that reuse fields of an earlier command in the same log entry.

use bytes::Bytes;
use conclave_proto::wire::{Fields, Malformed};
use conclave_room::operation::{PushUpdate, SendItems};
use conclave_room::{Command, Operation, Origin, SessionFrame};
use conclave_types::{Sequence, UpdateClocks};

use super::documents::{decode_added_clocks, decode_required_clocks};
use super::{Decoded, Decoder, unknown};

/// Positions of the most recent session frame, queue send and document update among the decoded commands. A later
/// command may reuse fields of these commands.
#[derive(Default)]
pub(super) struct PreviousCommands {
    frame: Option<usize>,
    send: Option<usize>,
    push: Option<usize>,
}

impl PreviousCommands {
    pub(super) fn note(&mut self, index: usize, command: &Command) {
        if matches!(command.origin, Origin::Session(_)) {
            self.frame = Some(index);
        }
        match command.operation {
            Operation::SendItems(_) => self.send = Some(index),
            Operation::PushUpdate(_) => self.push = Some(index),
            _ => {}
        }
    }
}

const NO_PREVIOUS_COMMAND: Malformed = Malformed("it repeats what no command before it says");

impl Decoder<'_> {
    fn earlier(&self, index: Option<usize>) -> Decoded<&Command> {
        Ok(index.and_then(|index| self.commands.get(index)).ok_or(NO_PREVIOUS_COMMAND)?)
    }

    pub(super) fn session_again(&self, body: &[u8]) -> Decoded<Origin> {
        let (mut sequence, mut acknowledged) = (0, 0);
        for field in Fields::of(body) {
            match field? {
                (1, value) => sequence = value.uint()?,
                (2, value) => acknowledged = value.uint()?,
                (number, _) => return Err(unknown("SessionAgainOrigin", number)),
            }
        }
        let Origin::Session(before) = &self.earlier(self.before.frame)?.origin else {
            return Err(NO_PREVIOUS_COMMAND.into());
        };
        let step = |from: Sequence, step: u64| {
            from.0.checked_add(step).map(Sequence).ok_or(Malformed("a step leads over 64 bits"))
        };
        Ok(Origin::Session(SessionFrame {
            sequence: step(before.sequence, sequence)?,
            acknowledged: step(before.acknowledged, acknowledged)?,
            ..before.clone()
        }))
    }

    pub(super) fn send_again(&self, body: &[u8]) -> Decoded<Operation> {
        let mut items = Vec::with_capacity(1);
        for field in Fields::of(body) {
            match field? {
                (1, value) => items.push(self.shared(value)?),
                (number, _) => return Err(unknown("SendAgainOperation", number)),
            }
        }
        let Operation::SendItems(SendItems { room, queue, create, sender, .. }) =
            &self.earlier(self.before.send)?.operation
        else {
            return Err(NO_PREVIOUS_COMMAND.into());
        };
        Ok(Operation::SendItems(SendItems {
            room: *room,
            queue: queue.clone(),
            create: *create,
            sender: sender.clone(),
            items,
            options: Vec::new(),
        }))
    }

    pub(super) fn push_again(&self, body: &[u8]) -> Decoded<Operation> {
        let (mut clocks, mut update) = (UpdateClocks::default(), Bytes::new());
        for field in Fields::of(body) {
            match field? {
                (1, value) => clocks.added = decode_added_clocks(value)?,
                (2, value) => clocks.required = decode_required_clocks(value)?,
                (3, value) => clocks.deletes = value.flag()?,
                (4, value) => update = self.shared(value)?,
                (number, _) => return Err(unknown("PushAgainOperation", number)),
            }
        }
        let Operation::PushUpdate(PushUpdate { room, path, create, author, .. }) =
            &self.earlier(self.before.push)?.operation
        else {
            return Err(NO_PREVIOUS_COMMAND.into());
        };
        Ok(Operation::PushUpdate(PushUpdate {
            room: *room,
            path: path.clone(),
            create: *create,
            author: author.clone(),
            clocks,
            update,
        }))
    }
}
