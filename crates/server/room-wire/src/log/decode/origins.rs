//! Decodes the origin of a command: the host, a unary call or a session.

use bytes::Bytes;
use conclave_proto::wire::Fields;
use conclave_room::{Origin, SessionFrame};
use conclave_types::{AttachmentNumber, Sequence};

use super::{Decoded, Decoder, RoomUidFields, decode_session_id, unknown};
use crate::log::DecodeBatchError;

impl Decoder<'_> {
    pub(super) fn origin(&mut self, kind: u32, body: &[u8]) -> Decoded<Origin> {
        match kind {
            1 => match Fields::of(body).next() {
                None => Ok(Origin::Host),
                Some(field) => Err(unknown("HostOrigin", field?.0)),
            },
            2 => self.call(body),
            3 => self.request(body),
            4 => self.decode_session_origin(body),
            5 => self.session_again(body),
            _ => Err(unknown("Command", kind)),
        }
    }

    fn call(&mut self, body: &[u8]) -> Decoded<Origin> {
        let mut participant = "";
        for field in Fields::of(body) {
            match field? {
                (1, value) => participant = value.text()?,
                (number, _) => return Err(unknown("CallOrigin", number)),
            }
        }
        Ok(Origin::Call { participant: self.participant(participant)? })
    }

    fn request(&mut self, body: &[u8]) -> Decoded<Origin> {
        let (mut project, mut participant, mut request_id) = ("", "", Bytes::new());
        for field in Fields::of(body) {
            match field? {
                (1, value) => project = value.text()?,
                (2, value) => participant = value.text()?,
                (3, value) => request_id = self.shared(value)?,
                (number, _) => return Err(unknown("RequestOrigin", number)),
            }
        }
        Ok(Origin::Request { project: self.project(project)?, participant: self.participant(participant)?, request_id })
    }

    fn decode_session_origin(&mut self, body: &[u8]) -> Decoded<Origin> {
        let (mut room, mut session, mut owner) = (RoomUidFields::default(), None, "");
        let (mut attachment, mut sequence, mut acknowledged) = (0, 0, 0);
        for field in Fields::of(body) {
            match field? {
                (1, value) => room.slot = value.uint()?,
                (2, value) => room.number = value.uint()?,
                (3, value) => session = Some(decode_session_id(value)?),
                (4, value) => attachment = value.uint()?,
                (5, value) => owner = value.text()?,
                (6, value) => sequence = value.uint()?,
                (7, value) => acknowledged = value.uint()?,
                (number, _) => return Err(unknown("SessionOrigin", number)),
            }
        }
        Ok(Origin::Session(SessionFrame {
            room: room.uid()?,
            session: session.ok_or(DecodeBatchError::Missing { message: "SessionOrigin", field: "session" })?,
            attachment: AttachmentNumber(attachment),
            owner: self.participant(owner)?,
            sequence: Sequence(sequence),
            acknowledged: Sequence(acknowledged),
        }))
    }
}
