//! Converts the operations by which table servers use the trash.

use conclave_proto::internal::v1 as wire;
use conclave_proto::wire::Malformed;
use conclave_room::operation::{AddToTrash, TakeFromTrash};
use conclave_room::{Held, HeldKind};
use conclave_types::Revision;

use super::Rare;
use super::trash::{terms_from_message, terms_to_message};
use crate::log::{Decoded, room_uid};

impl Rare for AddToTrash {
    type Message = wire::AddToTrashOperation;

    fn to_message(&self) -> Self::Message {
        let Held { prefix, owner, kind, path, branch, payload } = Held::clone(&self.held);
        Self::Message {
            slot: self.room.slot.0.into(),
            room: self.room.number.0,
            prefix: prefix.to_string(),
            owner: owner.to_string(),
            kind: kind as i32,
            path,
            branch,
            payload,
            size_bytes: self.size_bytes,
            trash: self.trash.as_deref().map(terms_to_message),
        }
    }

    fn from_message(message: Self::Message) -> Decoded<Self> {
        let Self::Message { slot, room, prefix, owner, kind, path, branch, payload, size_bytes, trash } = message;
        let kind = HeldKind::from_number(kind).ok_or(Malformed("the trash holds no such kind"))?;
        let held = Box::new(Held { prefix: prefix.parse()?, owner: owner.parse()?, kind, path, branch, payload });
        let trash = trash.map(terms_from_message).transpose()?.map(Box::new);
        Ok(AddToTrash { room: room_uid(slot, room)?, held, size_bytes, trash })
    }
}

impl Rare for TakeFromTrash {
    type Message = wire::TakeFromTrashOperation;

    fn to_message(&self) -> Self::Message {
        Self::Message { slot: self.room.slot.0.into(), room: self.room.number.0, revision: self.revision.0 }
    }

    fn from_message(message: Self::Message) -> Decoded<Self> {
        Ok(TakeFromTrash { room: room_uid(message.slot, message.room)?, revision: Revision(message.revision) })
    }
}

#[cfg(test)]
mod tests {
    use prost::Message;

    use super::*;

    #[test]
    fn operations_have_stable_bytes() {
        let bytes = b"\x08\x01\x10\x02\x1a\x02l/\x22\x01r\x28\x05\x32\x01t\x3a\x01b\x42\x01p\x48\x09\x52\x03\x0a\x01a";
        let add = AddToTrash::from_message(Message::decode(&bytes[..]).unwrap()).unwrap();
        assert_eq!((add.held.kind, &*add.held.path, add.size_bytes), (HeldKind::Table, "t", 9));
        assert_eq!(add.to_message().encode_to_vec(), bytes);
        let take = TakeFromTrash { room: add.room, revision: Revision(3) };
        assert_eq!(take.to_message().encode_to_vec(), [8, 1, 16, 2, 24, 3]);
        assert_eq!(TakeFromTrash::from_message(take.to_message()).unwrap(), take);
    }
}
