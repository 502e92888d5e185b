//! Stores, for each document, the latest Yjs awareness state of each source. A source is a sender, such as one editor
//! window. This module does no I/O: the caller passes in the time and publishes the results.
//!
//! The number of sources per document is limited. At the limit, the least recently updated source is evicted. To the
//! document's subscribers, that source's awareness appears to have expired. An evicted source is added again when it
//! next sends awareness.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use conclave_types::limits::AWARENESS_EXPIRY_MS;
use conclave_types::{DocumentNumber, RoomUid, SessionId, Timestamp};

/// Maximum number of awareness senders per document. The value equals the maximum number of participants in a room.
pub const MAX_SOURCES_PER_DOCUMENT: usize = 1_000;

pub type Document = (RoomUid, DocumentNumber);

/// A sender of awareness, such as one editor window of a participant, in one document.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Source {
    pub document: Document,
    pub number: u64,
}

#[derive(Debug)]
struct Shown<T> {
    value: T,
    session: Option<SessionId>,
    expires: Timestamp,
    /// Time at which this Yjs awareness state is next checked for expiry. The check is scheduled under this time in
    /// `expiry_checks`.
    check_at: Timestamp,
}

/// The newest awareness of each sender in each document.
#[derive(Debug)]
pub struct Sources<T> {
    documents: HashMap<Document, BTreeMap<u64, Shown<T>>>,
    /// For each session, the documents in which the session has published a Yjs awareness state.
    sessions: HashMap<SessionId, BTreeSet<Document>>,
    /// Time at which each sender's awareness state is next checked for expiry. Renewing the state does not postpone the
    /// check. Instead, a check that finds a renewed state schedules another check.
    expiry_checks: BTreeSet<(Timestamp, Source)>,
}

impl<T> Default for Sources<T> {
    fn default() -> Self {
        Sources { documents: HashMap::new(), sessions: HashMap::new(), expiry_checks: BTreeSet::new() }
    }
}

impl<T> Sources<T> {
    /// Stores the latest awareness state of a sender (`source`). Returns the sender that was evicted, if any.
    pub fn show(
        &mut self,
        now: Timestamp,
        source: Source,
        session: Option<SessionId>,
        value: T,
    ) -> Option<(Source, T)> {
        let expires = now.plus_ms(AWARENESS_EXPIRY_MS);
        let mut gone = None;
        let of_document = self.documents.entry(source.document).or_default();
        if let Some(shown) = of_document.get_mut(&source.number) {
            (shown.value, shown.expires) = (value, expires);
        } else {
            if of_document.len() >= MAX_SOURCES_PER_DOCUMENT {
                let oldest = of_document.iter().min_by_key(|(_, shown)| shown.expires);
                let oldest = oldest.map(|(number, _)| Source { document: source.document, number: *number });
                gone = oldest.and_then(|oldest| self.hide(oldest));
            }
            let shown = Shown { value, session, expires, check_at: expires };
            self.documents.entry(source.document).or_default().insert(source.number, shown);
            self.expiry_checks.insert((expires, source));
            if let Some(session) = session {
                self.sessions.entry(session).or_default().insert(source.document);
            }
        }
        gone
    }

    /// Removes the stored awareness of one sender, such as an editor window. Returns the sender and its awareness, or
    /// `None` if nothing was stored.
    pub fn hide(&mut self, source: Source) -> Option<(Source, T)> {
        let of_document = self.documents.get_mut(&source.document)?;
        let Shown { value, session, check_at, .. } = of_document.remove(&source.number)?;
        if of_document.is_empty() {
            self.documents.remove(&source.document);
        }
        self.expiry_checks.remove(&(check_at, source));
        if let Some(session) = session
            && let Some(documents) = self.sessions.get_mut(&session)
        {
            documents.remove(&source.document);
            if documents.is_empty() {
                self.sessions.remove(&session);
            }
        }
        Some((source, value))
    }

    /// Removes a session's awareness from all documents. `number` identifies the session as a sender: it is the
    /// `number` in the session's `Source` keys.
    pub fn remove_session_awareness(&mut self, session: SessionId, number: u64) -> Vec<(Source, T)> {
        let documents = self.sessions.get(&session).cloned().unwrap_or_default();
        documents.into_iter().filter_map(|document| self.hide(Source { document, number })).collect()
    }

    /// Removes the awareness of all documents of a room.
    pub fn forget_room(&mut self, room: RoomUid) {
        let of_room = self.documents.iter().filter(|((of, _), _)| *of == room);
        let sources: Vec<_> = of_room
            .flat_map(|(document, shown)| shown.keys().map(|number| Source { document: *document, number: *number }))
            .collect();
        for source in sources {
            self.hide(source);
        }
    }

    /// Removes and returns one expired source. Call it until it returns `None`.
    pub fn remove_one_expired_source(&mut self, now: Timestamp) -> Option<(Source, T)> {
        while let Some(&(check_at, source)) = self.expiry_checks.first()
            && check_at <= now
        {
            let shown = self.documents.get_mut(&source.document).and_then(|shown| shown.get_mut(&source.number));
            match shown.filter(|shown| shown.expires > now) {
                Some(shown) => {
                    self.expiry_checks.remove(&(check_at, source));
                    shown.check_at = shown.expires;
                    self.expiry_checks.insert((shown.check_at, source));
                }
                None => return self.hide(source),
            }
        }
        None
    }

    /// Returns the earliest time at which a stored awareness state may expire. The caller should call
    /// [`Sources::remove_one_expired_source`] at that time.
    pub fn next(&self) -> Option<Timestamp> {
        self.expiry_checks.first().map(|(check_at, _)| *check_at)
    }

    /// Returns the unexpired awareness states of a document, ordered by their senders' ids.
    pub fn shown(&self, now: Timestamp, document: Document) -> impl Iterator<Item = &T> {
        let shown = self.documents.get(&document).into_iter().flat_map(BTreeMap::values);
        shown.filter(move |shown| shown.expires > now).map(|shown| &shown.value)
    }
}

#[cfg(test)]
mod tests {
    use conclave_types::{RoomNumber, Slot};

    use super::*;

    const ROOM: RoomUid = RoomUid { slot: Slot(1), number: RoomNumber(1) };
    const NOTES: Document = (ROOM, DocumentNumber(1));
    const START: Timestamp = Timestamp(1_000_000);
    const SESSION: SessionId = SessionId([7; 16]);

    fn source(number: u64) -> Source {
        Source { document: NOTES, number }
    }

    fn shown(sources: &Sources<u32>, now: Timestamp) -> Vec<u32> {
        sources.shown(now, NOTES).copied().collect()
    }

    fn expired(sources: &mut Sources<u32>, now: Timestamp) -> Vec<u64> {
        std::iter::from_fn(|| sources.remove_one_expired_source(now)).map(|(source, _)| source.number).collect()
    }

    #[test]
    fn only_the_latest_awareness_of_each_sender_is_kept() {
        let mut sources = Sources::default();
        sources.show(START, source(1), None, 10);
        sources.show(START, source(2), None, 20);
        sources.show(START, source(1), None, 11);
        assert_eq!(shown(&sources, START), [11, 20]);
        assert!(sources.shown(START, (ROOM, DocumentNumber(2))).next().is_none());
    }

    #[test]
    fn awareness_expires_unless_renewed() {
        let mut sources = Sources::default();
        sources.show(START, source(1), None, 10);
        sources.show(START, source(2), None, 20);
        let later = START.plus_ms(AWARENESS_EXPIRY_MS - 1);
        sources.show(later, source(2), None, 21);
        assert!(expired(&mut sources, later).is_empty());
        let end = START.plus_ms(AWARENESS_EXPIRY_MS);
        assert_eq!(sources.next(), Some(end));
        assert_eq!(shown(&sources, end), [21]);
        assert_eq!(expired(&mut sources, end), [1]);
        assert_eq!(sources.next(), Some(later.plus_ms(AWARENESS_EXPIRY_MS)));
        assert_eq!(expired(&mut sources, later.plus_ms(AWARENESS_EXPIRY_MS)), [2]);
        assert_eq!(sources.next(), None);
        assert!(sources.documents.is_empty() && sources.sessions.is_empty());
    }

    #[test]
    fn removing_a_session_removes_only_its_own_awareness() {
        let mut sources = Sources::default();
        let elsewhere = Source { document: (ROOM, DocumentNumber(2)), number: 1 };
        sources.show(START, source(1), Some(SESSION), 10);
        sources.show(START, elsewhere, Some(SESSION), 11);
        sources.show(START, source(2), None, 20);
        let gone: Vec<_> = sources.remove_session_awareness(SESSION, 1).into_iter().map(|(source, _)| source).collect();
        assert_eq!(gone, [source(1), elsewhere]);
        assert_eq!(shown(&sources, START), [20]);
        assert!(sources.sessions.is_empty());
        assert!(sources.remove_session_awareness(SESSION, 1).is_empty());
    }

    #[test]
    fn document_at_its_limit_of_awareness_senders_evicts_the_least_recently_updated() {
        let mut sources = Sources::default();
        for number in 0..MAX_SOURCES_PER_DOCUMENT as u64 {
            assert!(sources.show(START.plus_ms(number), source(number), None, 0).is_none());
        }
        let now = START.plus_ms(10_000);
        sources.show(now, source(0), None, 1);
        let gone: Vec<_> = sources.show(now, source(5_000), None, 2).into_iter().map(|(gone, _)| gone.number).collect();
        assert_eq!(gone, [1]);
        assert_eq!(sources.shown(now, NOTES).count(), MAX_SOURCES_PER_DOCUMENT);
    }

    #[test]
    fn forgetting_a_room_removes_the_awareness_of_all_its_documents() {
        let mut sources = Sources::default();
        for number in 0..3 {
            sources.show(START, Source { document: (ROOM, DocumentNumber(number)), number: 1 }, None, ());
        }
        sources.forget_room(ROOM);
        assert!(sources.documents.is_empty() && sources.expiry_checks.is_empty());
    }
}
