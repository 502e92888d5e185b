//! Tracks the participant that a session has added to the room. The session needs this to renew the participant's
//! lease, and to add the participant again after a reconnect.

use std::time::Duration;

use bytes::Bytes;
use conclave_proto::v1::server_frame::Body as Response;
use conclave_proto::v1::{AttachParticipantResponse, ErrorReason};

use crate::ClientError;

/// Number of pings that the session sends per lease duration. Each ping renews the participant's lease. With three
/// pings, the lease survives two lost pings.
const PINGS_PER_LEASE: u32 = 3;

#[derive(Debug, Default)]
pub struct Presence {
    attached: Option<Attached>,
    /// Number of AttachParticipant and DetachParticipant frames that have no reply yet.
    changes: usize,
    /// The error with which the server refused to put the participant back into the room after a reconnect.
    lost: Option<ClientError>,
}

#[derive(Debug)]
struct Attached {
    /// The encoded AttachParticipant frame that the server accepted, without a sequence number.
    frame: Bytes,
    name: String,
    lease: Option<Duration>,
}

/// Effect that an unanswered frame will have on the session's participant if the frame succeeds.
#[derive(Debug)]
pub enum Change {
    /// Adds the participant to the room. The bytes are the encoded AttachParticipant frame.
    Attach(Bytes),
    /// Removes the participant with this name from the room.
    Detach(String),
}

impl Presence {
    /// Records that the session has queued an AttachParticipant or DetachParticipant frame whose reply has not arrived
    /// yet.
    pub fn ask(&mut self) {
        self.changes += 1;
    }

    /// Handles the reply to an AttachParticipant or DetachParticipant frame.
    ///
    /// If an AttachParticipant frame failed, returns the last AttachParticipant frame that succeeded. The caller must
    /// resend the returned frame. The reason is that, after a reconnect, the new gateway may have received only the
    /// failed frame. Without the resent frame, that gateway would not know the participant at all.
    pub fn answered(&mut self, change: Change, result: &Result<Response, ClientError>) -> Option<Bytes> {
        self.changes -= 1;
        match (change, result) {
            (Change::Attach(frame), Ok(Response::AttachParticipant(response))) => {
                self.attached = Some(Attached { frame, name: name(response), lease: lease(response) });
                self.lost = None;
                None
            }
            (Change::Attach(_), _) => self.attached.as_ref().map(|attached| attached.frame.clone()),
            (Change::Detach(name), result) => {
                let gone = match result {
                    Ok(_) => true,
                    Err(error) => error.reason == Some(ErrorReason::ParticipantNotFound),
                };
                self.attached.take_if(|attached| gone && attached.name == name);
                None
            }
        }
    }

    /// Records that the session failed to attach its participant again after a reconnect.
    pub fn lose(&mut self, why: ClientError) {
        self.attached = None;
        self.lost = Some(why);
    }

    pub fn lost(&self) -> Option<&ClientError> {
        self.lost.as_ref()
    }

    /// Returns the frame that puts the participant back into the room after a reconnect. Returns `None` while a newer
    /// AttachParticipant or DetachParticipant frame is unanswered, because the session resends that frame instead.
    pub fn renewal(&self) -> Option<Bytes> {
        self.attached.as_ref().filter(|_| self.changes == 0).map(|attached| attached.frame.clone())
    }

    /// Returns the interval at which the session must ping, so that its participant does not time out and leave the
    /// room.
    pub fn pulse(&self) -> Option<Duration> {
        Some(self.attached.as_ref()?.lease? / PINGS_PER_LEASE)
    }
}

fn name(response: &AttachParticipantResponse) -> String {
    response.participant.as_ref().map(|participant| participant.name.clone()).unwrap_or_default()
}

fn lease(response: &AttachParticipantResponse) -> Option<Duration> {
    response.lease.and_then(|lease| Duration::try_from(lease).ok())
}

#[cfg(test)]
mod tests {
    use conclave_proto::v1::{DetachParticipantResponse, Participant};
    use tonic::Code;

    use super::*;

    fn attached(lease: u64) -> Result<Response, ClientError> {
        let participant = Participant { name: "rooms/lab/participants/ann".to_owned(), ..Default::default() };
        let lease = Some(Duration::from_secs(lease).try_into().expect("a duration"));
        Ok(Response::AttachParticipant(Box::new(AttachParticipantResponse { participant: Some(participant), lease })))
    }

    fn refused(reason: ErrorReason) -> Result<Response, ClientError> {
        Err(ClientError::new(Code::NotFound, Some(reason), "refused"))
    }

    fn attach(presence: &mut Presence, frame: &'static [u8], result: Result<Response, ClientError>) -> Option<Bytes> {
        presence.ask();
        presence.answered(Change::Attach(Bytes::from_static(frame)), &result)
    }

    #[test]
    fn participant_is_reattached_with_the_last_successful_attach_frame() {
        let mut presence = Presence::default();
        assert_eq!(attach(&mut presence, b"first", attached(30)), None);
        assert_eq!(attach(&mut presence, b"second", attached(6)), None);
        assert_eq!(presence.renewal().as_deref(), Some(&b"second"[..]));
        assert_eq!(presence.pulse(), Some(Duration::from_secs(2)));
        let again = attach(&mut presence, b"third", refused(ErrorReason::TooLarge));
        assert_eq!(again.as_deref(), Some(&b"second"[..]));
    }

    #[test]
    fn participant_is_not_reattached_while_an_attach_or_detach_frame_is_unanswered() {
        let mut presence = Presence::default();
        attach(&mut presence, b"first", attached(30));
        presence.ask();
        assert_eq!(presence.renewal(), None);
    }

    #[test]
    fn detached_participant_is_not_reattached() {
        let detached = || Ok(Response::DetachParticipant(DetachParticipantResponse {}));
        let own = || Change::Detach("rooms/lab/participants/ann".to_owned());
        for (change, result, gone) in [
            (own(), detached(), true),
            (own(), refused(ErrorReason::ParticipantNotFound), true),
            (own(), refused(ErrorReason::Overloaded), false),
            (Change::Detach("rooms/lab/participants/bob".to_owned()), detached(), false),
        ] {
            let mut presence = Presence::default();
            attach(&mut presence, b"first", attached(30));
            presence.ask();
            presence.answered(change, &result);
            assert_eq!(presence.renewal().is_none(), gone, "{result:?}");
        }
    }
}
