//! Tracks a session's participant, so that the session can reattach it after a reconnect and renew its lease.

use std::time::Duration;

use bytes::Bytes;
use conclave_proto::v1::server_frame::Body as Response;
use conclave_proto::v1::{AttachParticipantResponse, ErrorReason};

use crate::ClientError;

/// Number of pings sent within one lease duration. With three, the participant's lease survives two lost pings.
const PINGS_PER_LEASE: u32 = 3;

#[derive(Debug, Default)]
pub struct Presence {
    attached: Option<Attached>,
    /// Number of attach or detach frames that have no reply yet.
    changes: usize,
    /// The error that detached the participant, if the application did not request the detach.
    lost: Option<ClientError>,
}

#[derive(Debug)]
struct Attached {
    /// The encoded frame that attached the participant, without a sequence.
    frame: Bytes,
    name: String,
    lease: Option<Duration>,
}

/// The change that an in-flight frame makes to the participant.
#[derive(Debug)]
pub enum Change {
    /// Attaches the participant; holds the encoded frame.
    Attach(Bytes),
    /// Detaches the participant with this name.
    Detach(String),
}

impl Presence {
    /// Records that an attach or detach frame is in flight.
    pub fn ask(&mut self) {
        self.changes += 1;
    }

    /// Handles the reply to an attach or detach frame.
    ///
    /// If an attach failed, returns the last successful attach frame, which the caller must resend. This is needed
    /// after a reconnect: the new gateway may have received only the failed frame, and would then not know the
    /// participant.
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

    /// Records that reattaching the participant failed.
    pub fn lose(&mut self, why: ClientError) {
        self.attached = None;
        self.lost = Some(why);
    }

    pub fn lost(&self) -> Option<&ClientError> {
        self.lost.as_ref()
    }

    /// Returns the frame that reattaches the participant at a new gateway. `None` while a newer attach or detach is in
    /// flight.
    pub fn renewal(&self) -> Option<Bytes> {
        self.attached.as_ref().filter(|_| self.changes == 0).map(|attached| attached.frame.clone())
    }

    /// Returns the ping interval that keeps the participant's lease alive.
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
    fn participant_is_not_reattached_while_a_change_is_in_flight() {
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
