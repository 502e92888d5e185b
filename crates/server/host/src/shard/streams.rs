//! Tracks the open stream of each session on a shard's leader. The leader ends a stream when the session opens a newer
//! stream or the room is deleted.
//!
//! A gateway may give up on a resume and send it again. The abandoned resume can reach the Raft log after the second
//! one, and then fences the stream of the second one. No stream replaces the fenced one in that case, so its gateway
//! must resume again instead of ending the session. To recognise this case, the leader also tracks the resumes whose
//! callers are still waiting.

use std::collections::HashMap;
use std::collections::hash_map::Entry;

use conclave_types::{AttachmentNumber, RoomUid, SessionId};
use parking_lot::Mutex;
use tokio::sync::watch;

/// Reason why the host ends a session stream.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SessionStreamEndReason {
    /// A newer stream of the same session exists.
    Superseded,
    /// A resume has fenced this stream, but the caller of that resume is gone.
    FencedByAbandonedResume,
    RoomDeleted,
}

#[derive(Debug)]
struct Attached {
    room: RoomUid,
    attachment: AttachmentNumber,
    end: watch::Sender<Option<SessionStreamEndReason>>,
}

/// The resumes of one session whose callers are still waiting.
#[derive(Debug, Default)]
struct Resuming {
    callers: usize,
    /// The number that the session's latest resume got while these callers waited.
    newest: Option<AttachmentNumber>,
}

#[derive(Debug, Default)]
pub struct Streams {
    attached: Mutex<HashMap<SessionId, Attached>>,
    /// To take both locks, take `attached` first.
    resuming: Mutex<HashMap<SessionId, Resuming>>,
}

/// Counts a caller as waiting for its resume. Create the guard before proposing the resume, and drop it after the new
/// stream has [joined](Streams::join).
#[must_use]
pub struct ResumeGuard<'a> {
    streams: &'a Streams,
    session: SessionId,
}

impl Drop for ResumeGuard<'_> {
    fn drop(&mut self) {
        if let Entry::Occupied(mut resuming) = self.streams.resuming.lock().entry(self.session) {
            resuming.get_mut().callers -= 1;
            if resuming.get().callers == 0 {
                resuming.remove();
            }
        }
    }
}

impl Streams {
    pub fn begin_resume(&self, session: SessionId) -> ResumeGuard<'_> {
        self.resuming.lock().entry(session).or_default().callers += 1;
        ResumeGuard { streams: self, session }
    }

    /// Registers a session's stream and ends any older stream of the session. If a later resume has already fenced the
    /// given stream, ends that stream instead.
    pub fn join(
        &self,
        session: SessionId,
        room: RoomUid,
        attachment: AttachmentNumber,
    ) -> watch::Receiver<Option<SessionStreamEndReason>> {
        let (end, ended) = watch::channel(None);
        let mut attached = self.attached.lock();
        let fenced = match self.resuming.lock().get(&session) {
            _ if attached.get(&session).is_some_and(|present| present.attachment > attachment) => {
                Some(SessionStreamEndReason::Superseded)
            }
            // One of the waiting callers is the caller of the given stream.
            Some(resuming) if resuming.newest > Some(attachment) => Some(reason_for_fencing(resuming.callers - 1)),
            _ => None,
        };
        if fenced.is_some() {
            end.send_replace(fenced);
        } else if let Some(older) = attached.insert(session, Attached { room, attachment, end }) {
            older.end.send_replace(Some(SessionStreamEndReason::Superseded));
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
        let callers = self.resuming.lock().get_mut(&session).map_or(0, |resuming| {
            resuming.newest = Some(attachment);
            resuming.callers
        });
        if attached.get(&session).is_some_and(|present| present.attachment < attachment)
            && let Some(older) = attached.remove(&session)
        {
            older.end.send_replace(Some(reason_for_fencing(callers)));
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

/// Returns why a fenced stream ends, given the number of other callers that still wait to resume its session.
fn reason_for_fencing(waiting_callers: usize) -> SessionStreamEndReason {
    match waiting_callers {
        0 => SessionStreamEndReason::FencedByAbandonedResume,
        _ => SessionStreamEndReason::Superseded,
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
        let _waiting = streams.begin_resume(SESSION);
        streams.supersede(SESSION, AttachmentNumber(3));
        assert_eq!(*stream.borrow(), Some(SessionStreamEndReason::Superseded));
    }

    #[test]
    fn stream_is_not_reported_as_superseded_if_the_caller_of_the_later_resume_is_gone() {
        let streams = Streams::default();
        let stream = streams.join(SESSION, ROOM, AttachmentNumber(2));
        drop(streams.begin_resume(SESSION));
        streams.supersede(SESSION, AttachmentNumber(3));
        assert_eq!(*stream.borrow(), Some(SessionStreamEndReason::FencedByAbandonedResume));
        assert!(streams.resuming.lock().is_empty());
    }

    #[test]
    fn stream_that_was_fenced_before_it_joined_is_superseded_only_if_another_caller_waits() {
        use SessionStreamEndReason::{FencedByAbandonedResume, Superseded};
        for (other_caller_waits, expected) in [(false, FencedByAbandonedResume), (true, Superseded)] {
            let streams = Streams::default();
            let _own = streams.begin_resume(SESSION);
            let _other = other_caller_waits.then(|| streams.begin_resume(SESSION));
            // Both resumes are applied before either caller gets its outcome.
            streams.supersede(SESSION, AttachmentNumber(2));
            streams.supersede(SESSION, AttachmentNumber(3));
            assert_eq!(*streams.join(SESSION, ROOM, AttachmentNumber(2)).borrow(), Some(expected));
        }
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
