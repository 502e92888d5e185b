//! Decodes operations on documents and on the room's message log.

use bytes::Bytes;
use conclave_proto::wire::{Fields, Malformed, Value};
use conclave_room::Operation;
use conclave_room::operation::{PostMessage, PushUpdate};
use conclave_types::{AddedClocks, RequiredClock, UpdateClocks, YjsClient};

use super::{Decoded, Decoder, RoomUidFields, unknown};

impl Decoder<'_> {
    pub(super) fn push_update(&mut self, body: &[u8]) -> Decoded<Operation> {
        let (mut room, mut path, mut create, mut author) = (RoomUidFields::default(), "", false, "");
        let (mut clocks, mut update) = (UpdateClocks::default(), Bytes::new());
        for field in Fields::of(body) {
            match field? {
                (1, value) => room.slot = value.uint()?,
                (2, value) => room.number = value.uint()?,
                (3, value) => path = value.text()?,
                (4, value) => create = value.flag()?,
                (5, value) => author = value.text()?,
                (6, value) => clocks.added = decode_added_clocks(value)?,
                (7, value) => clocks.required = decode_required_clocks(value)?,
                (8, value) => clocks.deletes = value.flag()?,
                (9, value) => update = self.shared(value)?,
                (number, _) => return Err(unknown("PushUpdateOperation", number)),
            }
        }
        Ok(Operation::PushUpdate(PushUpdate {
            room: room.uid()?,
            path: self.document(path)?,
            create,
            author: self.participant(author)?,
            clocks,
            update,
        }))
    }

    pub(super) fn post_message(&mut self, body: &[u8]) -> Decoded<Operation> {
        let (mut room, mut sender, mut message) = (RoomUidFields::default(), "", Bytes::new());
        for field in Fields::of(body) {
            match field? {
                (1, value) => room.slot = value.uint()?,
                (2, value) => room.number = value.uint()?,
                (3, value) => sender = value.text()?,
                (4, value) => message = self.shared(value)?,
                (number, _) => return Err(unknown("PostMessageOperation", number)),
            }
        }
        Ok(Operation::PostMessage(PostMessage { room: room.uid()?, sender: self.participant(sender)?, message }))
    }
}

pub(super) fn decode_added_clocks(value: Value<'_>) -> Decoded<Vec<AddedClocks>> {
    let mut numbers = value.packed()?;
    let mut all = Vec::with_capacity(numbers.count_hint() / 3);
    while let Some(client) = numbers.next() {
        let (Some(from), Some(count)) = (numbers.next(), numbers.next()) else {
            return Err(Malformed("added clocks are not whole").into());
        };
        let from = from?;
        let to = from.checked_add(count?).ok_or(Malformed("a clock is over 64 bits"))?;
        all.push(AddedClocks { client: YjsClient(client?), from, to });
    }
    Ok(all)
}

pub(super) fn decode_required_clocks(value: Value<'_>) -> Decoded<Vec<RequiredClock>> {
    let mut numbers = value.packed()?;
    let mut all = Vec::with_capacity(numbers.count_hint() / 2);
    while let Some(client) = numbers.next() {
        let clock = numbers.next().ok_or(Malformed("required clocks are not whole"))?;
        all.push(RequiredClock { client: YjsClient(client?), clock: clock? });
    }
    Ok(all)
}
