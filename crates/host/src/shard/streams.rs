//! Tracks the open stream of each session on a shard's leader. The leader ends a stream when the session opens a newer
//! stream or the room is deleted.

use std::collections::HashMap;

use conclave_types::{AttachmentNumber, RoomUid, SessionId};
use parking_lot::Mutex;
use tokio::sync::watch;

/// Reason why the host ends a session stream.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SessionStreamEndReason {
    /// A newer stream of the same session exists.
    Superseded,
    RoomDeleted,
}

#[derive(Debug)]
struct Attached {
    room: RoomUid,
    attachment: AttachmentNumber,
    end: watch::Sender<Option<SessionStreamEndReason>>,
}

#[derive(Debug, Default)]
pub struct Streams {
    attached: Mutex<HashMap<SessionId, Attached>>,
}

impl Streams {
    /// Registers a session's stream and ends any older stream of the session. If the session already has a newer
    /// stream, ends the given stream instead.
    pub fn join(
        &self,
        session: SessionId,
        room: RoomUid,
        attachment: AttachmentNumber,
    ) -> watch::Receiver<Option<SessionStreamEndReason>> {
        let (end, ended) = watch::channel(None);
        let mut attached = self.attached.lock();
        match attached.get(&session) {
            Some(present) if present.attachment > attachment => {
                end.send_replace(Some(SessionStreamEndReason::Superseded));
            }
            _ => {
                let older = attached.insert(session, Attached { room, attachment, end });
                if let Some(older) = older {
                    older.end.send_replace(Some(SessionStreamEndReason::Superseded));
                }
            }
        }
        ended
    }

    /// Unregisters a stream that ended by itself. Calls the callback `left` only if the stream was the session's
    /// newest. If a newer stream exists, the session is still present. No new stream can register until `left` returns.
    pub fn leave(&self, session: SessionId, attachment: AttachmentNumber, left: impl FnOnce()) {
        let mut attached = self.attached.lock();
        if attached.get(&session).is_some_and(|present| present.attachment == attachment) {
            attached.remove(&session);
            left();
        }
    }

    /// Ends the session's registered stream if that stream is older than the stream numbered `attachment`. Each new
    /// stream of a session gets a higher number.
    pub fn supersede(&self, session: SessionId, attachment: AttachmentNumber) {
        let mut attached = self.attached.lock();
        if attached.get(&session).is_some_and(|present| present.attachment < attachment)
            && let Some(older) = attached.remove(&session)
        {
            older.end.send_replace(Some(SessionStreamEndReason::Superseded));
        }
    }

    /// Ends all streams of a room.
    pub fn end_room(&self, room: RoomUid) {
        self.attached.lock().retain(|_, stream| {
            let stays = stream.room != room;
            if !stays {
                stream.end.send_replace(Some(SessionStreamEndReason::RoomDeleted));
            }
            stays
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use conclave_types::{RoomNumber, Slot};

    const SESSION: SessionId = SessionId([1; 16]);
    const ROOM: RoomUid = RoomUid { slot: Slot(1), number: RoomNumber(1) };

    #[test]
    fn newer_stream_of_a_session_ends_its_older_stream() {
        let streams = Streams::default();
        let older = streams.join(SESSION, ROOM, AttachmentNumber(1));
        let newer = streams.join(SESSION, ROOM, AttachmentNumber(2));
        assert_eq!(*older.borrow(), Some(SessionStreamEndReason::Superseded));
        assert_eq!(*newer.borrow(), None);
    }

    #[test]
    fn older_session_stream_that_joins_after_a_newer_one_is_ended() {
        let streams = Streams::default();
        let newer = streams.join(SESSION, ROOM, AttachmentNumber(2));
        let older = streams.join(SESSION, ROOM, AttachmentNumber(1));
        assert_eq!(*older.borrow(), Some(SessionStreamEndReason::Superseded));
        assert_eq!(*newer.borrow(), None);
    }

    #[test]
    fn session_stream_is_superseded_only_by_a_stream_with_a_higher_attachment_number() {
        let streams = Streams::default();
        let stream = streams.join(SESSION, ROOM, AttachmentNumber(2));
        streams.supersede(SESSION, AttachmentNumber(2));
        assert_eq!(*stream.borrow(), None);
        streams.supersede(SESSION, AttachmentNumber(3));
        assert_eq!(*stream.borrow(), Some(SessionStreamEndReason::Superseded));
    }

    #[test]
    fn callback_for_a_closed_stream_runs_only_if_it_was_the_newest_stream_of_its_session() {
        let streams = Streams::default();
        let leaves = |attachment| {
            let mut left = false;
            streams.leave(SESSION, AttachmentNumber(attachment), || left = true);
            left
        };
        let _older = streams.join(SESSION, ROOM, AttachmentNumber(1));
        streams.supersede(SESSION, AttachmentNumber(2));
        assert!(!leaves(1), "the session was taken up by a stream that has not joined yet");
        let _newer = streams.join(SESSION, ROOM, AttachmentNumber(2));
        assert!(!leaves(1));
        assert!(leaves(2));
        assert!(!leaves(2), "once");
    }

    #[test]
    fn deleting_a_room_ends_only_its_own_session_streams() {
        let streams = Streams::default();
        let other_room = RoomUid { number: RoomNumber(2), ..ROOM };
        let gone = streams.join(SESSION, ROOM, AttachmentNumber(1));
        let stays = streams.join(SessionId([2; 16]), other_room, AttachmentNumber(1));
        streams.end_room(ROOM);
        assert_eq!(*gone.borrow(), Some(SessionStreamEndReason::RoomDeleted));
        assert_eq!(*stays.borrow(), None);
    }
}
