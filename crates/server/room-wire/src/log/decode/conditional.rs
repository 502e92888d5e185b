//! Decodes an operation with a condition.

use conclave_proto::wire::{Fields, Malformed};
use conclave_room::operation::Conditional;
use conclave_room::{Etag, Operation};

use super::{DecodeBatchError, Decoded, Decoder, commit, unknown};

/// Number of the field `conditional` in the message `Command`.
pub(super) const FIELD: u32 = 180;

impl Decoder<'_> {
    pub(super) fn conditional(&mut self, body: &[u8]) -> Decoded<Operation> {
        let (mut etag, mut then) = (Etag(0), None);
        for field in Fields::of(body) {
            match field? {
                (1, value) => etag = Etag(value.uint()?),
                (2, value) => then = Some(self.inner_operation(value.bytes()?)?),
                (number, _) => return Err(unknown("ConditionalOperation", number)),
            }
        }
        let then = then.ok_or(DecodeBatchError::Missing { message: "ConditionalOperation", field: "then" })?;
        Ok(Conditional { etag, operation: Box::new(then) }.into())
    }

    /// Decodes a `Command` that is part of another operation, and has no origin.
    pub(super) fn inner_operation(&mut self, body: &[u8]) -> Decoded<Operation> {
        let mut fields = Fields::of(body);
        match (fields.next().transpose()?, fields.next()) {
            // Refuse deeper nesting before decoding it. Otherwise damaged bytes could overflow the stack.
            (Some((number, value)), None) if ![FIELD, commit::FIELD].contains(&number) => {
                self.operation(number, value.bytes()?)
            }
            _ => Err(Malformed("a command inside another is not one plain operation").into()),
        }
    }
}
