//! Tests that the log encoding of the operations on secrets and room keys does not change.

use conclave_room::operation::{CreateRoomKey, DeleteSecret, PutSecret, RedeemInvite, RevokeRoomKey};
use conclave_room::{EncryptedSecret, InviteSettings, Operation, RoomKeyFormat};
use conclave_types::{EntryKey, ParticipantName, Revision, RoomKeyNumber, RoomNumber, RoomUid, Slot};

use super::hex;
use crate::log::rare;

#[test]
fn encoding_of_operations_on_secrets_and_room_keys_is_stable() {
    let (room, number) = (RoomUid { slot: Slot(7), number: RoomNumber(3) }, RoomKeyNumber(5));
    let name: EntryKey = "n".parse().expect("a valid name");
    let participant: ParticipantName = "p".parse().expect("a valid name");
    let put = PutSecret {
        room,
        name: name.clone(),
        writer: participant.clone(),
        value: EncryptedSecret("v".into()),
        if_version: Some(Revision(0)),
    };
    let create = CreateRoomKey {
        room,
        participant,
        role: "r".into(),
        scopes: vec!["s".into()],
        format: RoomKeyFormat { prefix: "k".into(), short: true },
        ttl_ms: Some(8),
        replace: true,
        invite: Some(InviteSettings { prefix: "i".into(), ttl_ms: 9 }),
        makers: Vec::new(),
    };
    let rows: [(Operation, &str); 5] = [
        (put.into(), "ca020f 0807 1003 1a016e 220170 2a0176 3000"),
        (DeleteSecret { room, name, if_version: Some(Revision(2)) }.into(), "d20209 0807 1003 1a016e 2002"),
        (create.into(), "da021d 0807 1003 1a0170 220172 2a0173 32016b 3801 4008 4801 52050a01691009"),
        (RedeemInvite { room, number }.into(), "e20206 0807 1003 1805"),
        (RevokeRoomKey { room, number, keep_made: false }.into(), "ea0206 0807 1003 1805"),
    ];
    for (operation, expected) in rows {
        let mut bytes = Vec::new();
        rare::encode(&mut bytes, &operation);
        assert_eq!(hex(&bytes), expected.replace(' ', ""), "{operation:?}");
    }
}
