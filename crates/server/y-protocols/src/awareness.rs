//! Implements the y-protocols awareness protocol: presence and cursor states, keyed by Yjs client id and ordered by
//! clock.
//!
//! A standard editor sends the states that it receives from other clients back to the server, because single-process
//! Yjs servers expect this echo. The gateway does not pass the echo on: it publishes to the room only the states of the
//! editor's own Yjs clients ([`LocalAwarenessStates`]). The gateway remembers the states of other clients
//! ([`RemoteAwarenessStates`]) for three purposes:
//!
//! - to recognize and drop the echoed states
//! - to answer awareness queries
//! - to notify the editor when another client leaves

mod reduce;

use std::collections::BTreeMap;

use conclave_types::limits::MAX_AWARENESS_BYTES;

use crate::MessageError;
use crate::lib0::{MAX_NUMBER, Reader, Write};
use reduce::reduce;

/// Maximum number of clients in one awareness update, and per editor. A browser window is one client.
pub const MAX_ENTRIES: u64 = 1_024;

/// The awareness state of a client that has left.
const GONE: &str = "null";

/// Maximum encoding overhead of one client in an awareness update: the client id, the clock and the length prefix of
/// the state. The same value also bounds the encoded size of the client count with which the update starts.
const MAX_BYTES_AROUND: usize = 24;
/// Maximum total size of other clients' awareness states that the gateway keeps to answer awareness queries. The limit
/// is low for two reasons: standard editors never send awareness queries, and the gateway stores a separate copy for
/// each editor.
const MAX_KEPT_BYTES: usize = 1 << 20;

/// One client's awareness state as JSON, or `null` if the client has left. A higher clock means a newer state.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry {
    pub client: u64,
    pub clock: u64,
    pub state: String,
}

impl Entry {
    fn client_has_left(&self) -> bool {
        self.state == GONE
    }

    /// True if this entry replaces `known`, the client's stored clock and state. As in y-protocols, a higher clock
    /// always wins. At an equal clock, the entry wins only if it says that the client has left.
    fn supersedes(&self, known: Option<&(u64, String)>) -> bool {
        known.is_none_or(|(clock, state)| {
            self.clock > *clock || (self.clock == *clock && self.client_has_left() && state != GONE)
        })
    }
}

/// Decodes an awareness update without parsing the JSON states.
pub fn decode(update: &[u8]) -> Result<Vec<Entry>, MessageError> {
    let mut reader = Reader::new(update);
    let count = reader.number()?;
    if count > MAX_ENTRIES {
        return Err(MessageError::Entries(count));
    }
    let mut entries = Vec::new();
    for _ in 0..count {
        let (client, clock) = (reader.number()?, reader.number()?);
        entries.push(Entry { client, clock, state: reader.text()?.to_owned() });
    }
    Ok(entries)
}

pub fn encode<'a>(entries: impl ExactSizeIterator<Item = (u64, u64, &'a str)>) -> Vec<u8> {
    let mut bytes = Vec::new();
    bytes.put_number(entries.len() as u64);
    for (client, clock, state) in entries {
        bytes.put_number(client);
        bytes.put_number(clock);
        bytes.put_text(state);
    }
    bytes
}

fn encode_client_states(clients: &BTreeMap<u64, (u64, String)>) -> Vec<u8> {
    encode(clients.iter().map(|(client, (clock, state))| (*client, *clock, state.as_str())))
}

/// The awareness states of other clients, and the session (`source`) that published each of them.
#[derive(Debug, Default)]
pub struct RemoteAwarenessStates {
    /// Awareness clock and JSON state of each Yjs client. An empty string replaces a state that would push the total
    /// size over `MAX_KEPT_BYTES`.
    clients: BTreeMap<u64, (u64, String)>,
    /// Total size of the stored states.
    kept_bytes: usize,
    /// Maps each session that publishes awareness to the Yjs client ids in its latest awareness update.
    sources: BTreeMap<u64, Vec<u64>>,
}

impl RemoteAwarenessStates {
    /// Applies the newest awareness payload of the session `source`. An empty payload means that the session has left.
    /// Returns an awareness update that tells the editor what changed, or `None` if nothing changed.
    pub fn hear(&mut self, source: u64, payload: &[u8]) -> Option<Vec<u8>> {
        // Ignore a payload that is not in the y-protocols format. Such a payload comes from a client that is not a Yjs
        // editor, and editors cannot display it.
        let entries = if payload.is_empty() { Vec::new() } else { decode(payload).ok()? };
        let shows: Vec<u64> = entries.iter().map(|entry| entry.client).collect();
        let before = match shows.is_empty() {
            true => self.sources.remove(&source),
            false => self.sources.insert(source, shows.clone()),
        };
        let mut news = BTreeMap::new();
        for client in before.unwrap_or_default().into_iter().filter(|client| !shows.contains(client)) {
            // Do not remove a Yjs client whose awareness state another session also publishes. Two sessions publish the
            // same client when an editor reconnects before its old socket has closed.
            if self.sources.values().any(|shown| shown.contains(&client)) {
                continue;
            }
            let known = self.clients.remove(&client);
            self.kept_bytes -= known.as_ref().map_or(0, |(_, state)| state.len());
            if let Some((clock, _)) = known.filter(|(_, state)| state != GONE) {
                // Tell the editor that the client has left, with an awareness clock one above the client's last. The
                // clock cannot exceed `MAX_NUMBER`. That is harmless, because editors also accept a removal with an
                // unchanged clock.
                news.insert(client, ((clock + 1).min(MAX_NUMBER), GONE.to_owned()));
            }
        }
        for entry in entries {
            if entry.supersedes(self.clients.get(&entry.client)) {
                self.keep(&entry);
                news.insert(entry.client, (entry.clock, entry.state));
            }
        }
        (!news.is_empty()).then(|| encode_client_states(&news))
    }

    fn keep(&mut self, entry: &Entry) {
        self.kept_bytes -= self.clients.get(&entry.client).map_or(0, |(_, state)| state.len());
        let fits = self.kept_bytes + entry.state.len() <= MAX_KEPT_BYTES;
        let state = if fits || entry.client_has_left() { entry.state.clone() } else { String::new() };
        self.kept_bytes += state.len();
        self.clients.insert(entry.client, (entry.clock, state));
    }

    /// Encodes the stored Yjs awareness states of all present clients, to answer an awareness query.
    pub fn all(&self) -> Vec<u8> {
        let present = self.clients.iter().filter(|(_, (_, state))| state != GONE && !state.is_empty());
        let present: Vec<_> = present.map(|(client, (clock, state))| (*client, *clock, state.as_str())).collect();
        encode(present.into_iter())
    }
}

/// The awareness states of this editor's own clients.
#[derive(Debug, Default)]
pub struct LocalAwarenessStates {
    clients: BTreeMap<u64, (u64, String)>,
    /// `Some` while the room has not replied to the last awareness update. `Some(true)` if the editor's awareness state
    /// has changed since that update was sent.
    telling: Option<bool>,
    reduction: Reduction,
}

/// Tracks whether the editor has been told that the gateway shrank its oversized awareness state.
#[derive(Debug, Default)]
enum Reduction {
    #[default]
    Never,
    /// Holds the shrunken awareness state, which has not been sent to the editor yet.
    Untold(Vec<u8>),
    /// The gateway has sent the shrunken awareness state back to the editor, and never does so again. The editor's
    /// application may react to that state by publishing its full state again. If the gateway sent the shrunken state
    /// each time, the gateway and the editor would loop forever.
    Told,
}

impl LocalAwarenessStates {
    /// Applies an awareness update from the editor. Ignores states of other clients that the editor merely sends back.
    /// Returns true if the editor's own states must be published to the room again.
    pub fn take(&mut self, update: &[u8], heard: &RemoteAwarenessStates) -> Result<bool, MessageError> {
        let mut changed = false;
        for entry in decode(update)? {
            let known = self.clients.get(&entry.client);
            let own = known.is_some();
            if !own && (entry.client_has_left() || !entry.supersedes(heard.clients.get(&entry.client))) {
                continue;
            }
            // Also accept a state whose awareness clock equals the known clock. An editor resends its state as a
            // heartbeat, and the resent state must be published again.
            if known.is_none_or(|(clock, _)| entry.clock >= *clock) {
                if !own && self.clients.len() as u64 >= MAX_ENTRIES {
                    return Err(MessageError::Entries(MAX_ENTRIES + 1));
                }
                self.clients.insert(entry.client, (entry.clock, entry.state));
                changed = true;
            }
        }
        if changed {
            self.fit();
        }
        Ok(changed)
    }

    /// Returns an awareness update that makes the editor replace its oversized awareness state with the smaller version
    /// that the gateway made of it. Returns `Some` at most once per editor. The update has a newer awareness clock than
    /// the editor's own state, so the editor keeps the smaller version until the application sets a new state.
    pub fn take_update_replacing_oversized_state(&mut self) -> Option<Vec<u8>> {
        let Reduction::Untold(_) = self.reduction else { return None };
        match std::mem::replace(&mut self.reduction, Reduction::Told) {
            Reduction::Untold(reduced) => Some(reduced),
            Reduction::Never | Reduction::Told => None,
        }
    }

    /// Shrinks the editor's awareness states if together they exceed `MAX_AWARENESS_BYTES`. Each state that is larger
    /// than an equal share of that limit loses its largest values.
    fn fit(&mut self) {
        let bytes = |(_, state): &(u64, String)| state.len() + MAX_BYTES_AROUND;
        let total = MAX_BYTES_AROUND + self.clients.values().map(bytes).sum::<usize>();
        if total <= MAX_AWARENESS_BYTES {
            return;
        }
        // Give each Yjs client an equal share of the size limit. The share is smallest with the maximum of 1,024
        // clients, and then still leaves 39 bytes for each client's state.
        let share = (MAX_AWARENESS_BYTES - MAX_BYTES_AROUND) / self.clients.len() - MAX_BYTES_AROUND;
        let mut reduced = Vec::new();
        for (client, (clock, state)) in &mut self.clients {
            if state.len() > share {
                *state = reduce(state, share);
                reduced.push((*client, (*clock + 1).min(MAX_NUMBER), state.as_str()));
            }
        }
        if matches!(self.reduction, Reduction::Never) {
            self.reduction = Reduction::Untold(encode(reduced.into_iter()));
        }
    }

    /// Returns the awareness payload to send to the room. If the room has not yet replied to the previous payload,
    /// returns `None` and remembers to send the newest state after the reply.
    pub fn tell(&mut self) -> Option<Vec<u8>> {
        if let Some(newer) = &mut self.telling {
            *newer = true;
            return None;
        }
        self.telling = Some(false);
        Some(self.payload())
    }

    /// Records that the room has replied to the last awareness update. Returns true if the editor's awareness state has
    /// changed since, and must be sent again.
    pub fn answered(&mut self) -> bool {
        self.telling.take() == Some(true)
    }

    /// Encodes the awareness states of this editor's Yjs clients as the payload to send to the room. The payload is
    /// empty if all of these clients have left.
    pub fn payload(&self) -> Vec<u8> {
        if self.clients.values().all(|(_, state)| state == GONE) {
            Vec::new()
        } else {
            encode_client_states(&self.clients)
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn update(entries: &[(u64, u64, &str)]) -> Vec<u8> {
        encode(entries.iter().copied())
    }

    fn told(update: Option<Vec<u8>>) -> Vec<(u64, u64, String)> {
        let entries = update.map(|update| decode(&update).unwrap()).unwrap_or_default();
        entries.into_iter().map(|entry| (entry.client, entry.clock, entry.state)).collect()
    }

    #[test]
    fn awareness_update_is_decoded_in_the_y_protocols_format() {
        let bytes = [&[1, 7, 3, 13], &r#"{"user":"ada"}"#.as_bytes()[..13]].concat();
        let entries = decode(&bytes).unwrap();
        assert_eq!(entries, [Entry { client: 7, clock: 3, state: r#"{"user":"ada""#.to_owned() }]);
        assert_eq!(decode(&[1, 7]), Err(MessageError::Truncated));
        assert_eq!(decode(&[0xff, 0xff, 0x7f]), Err(MessageError::Entries(0x1f_ffff)));
    }

    #[test]
    fn remote_states_and_removals_are_sent_to_the_editor_once() {
        let mut heard = RemoteAwarenessStates::default();
        assert_eq!(told(heard.hear(1, &update(&[(7, 1, "{}")]))), [(7, 1, "{}".to_owned())]);
        assert_eq!(heard.hear(1, &update(&[(7, 1, "{}")])), None, "told already");
        assert_eq!(told(heard.hear(1, &[])), [(7, 2, "null".to_owned())]);
        assert_eq!(heard.hear(1, &[]), None);
        assert_eq!(decode(&heard.all()).unwrap(), []);
        assert_eq!(heard.hear(2, b"not awareness"), None);
    }

    #[test]
    fn client_stays_present_when_its_old_session_ends_after_it_reconnected() {
        let mut heard = RemoteAwarenessStates::default();
        heard.hear(1, &update(&[(7, 1, "{}")]));
        assert_eq!(told(heard.hear(2, &update(&[(7, 2, "{}")]))), [(7, 2, "{}".to_owned())]);
        assert_eq!(heard.hear(1, &[]), None, "the old socket's end");
        assert_eq!(told(heard.hear(2, &[])), [(7, 3, "null".to_owned())]);
    }

    /// The clock must stop at `MAX_NUMBER`, because an editor drops its connection if it reads a larger number.
    #[test]
    fn awareness_clock_is_not_incremented_beyond_its_maximum() {
        let mut heard = RemoteAwarenessStates::default();
        heard.hear(1, &update(&[(7, MAX_NUMBER, "{}")]));
        assert_eq!(told(heard.hear(1, &[])), [(7, MAX_NUMBER, "null".to_owned())]);
    }

    #[test]
    fn states_of_other_clients_are_not_published_when_the_editor_echoes_them() {
        let mut heard = RemoteAwarenessStates::default();
        heard.hear(1, &update(&[(7, 4, "{}")]));
        let mut shown = LocalAwarenessStates::default();
        assert_eq!(shown.take(&update(&[(7, 4, "{}")]), &heard), Ok(false));
        assert_eq!(shown.payload(), [] as [u8; 0]);
        assert_eq!(shown.take(&update(&[(7, 4, "{}"), (9, 1, "{}")]), &heard), Ok(true));
        assert_eq!(decode(&shown.payload()).unwrap(), [Entry { client: 9, clock: 1, state: "{}".to_owned() }]);
        assert_eq!(shown.take(&update(&[(9, 1, "{}")]), &heard), Ok(true), "a sign of life");
        assert_eq!(shown.take(&update(&[(9, 0, "{}")]), &heard), Ok(false), "older");
        assert_eq!(shown.take(&update(&[(9, 2, "null")]), &heard), Ok(true));
        assert_eq!(shown.payload(), [] as [u8; 0]);
    }

    #[test]
    fn awareness_state_with_a_48_kib_picture_is_forwarded_unchanged() {
        let portrait = "x".repeat(48 << 10);
        let state = format!(r#"{{"user":{{"name":"ada","portrait":"{portrait}"}}}}"#);
        let mut shown = LocalAwarenessStates::default();
        assert_eq!(shown.take(&update(&[(7, 1, &state)]), &RemoteAwarenessStates::default()), Ok(true));
        assert_eq!(decode(&shown.payload()).unwrap()[0].state, state);
        assert_eq!(shown.take_update_replacing_oversized_state(), None);
    }

    #[test]
    fn oversized_awareness_state_is_shrunk_and_the_editor_is_told_only_once() {
        let portrait = "x".repeat(MAX_AWARENESS_BYTES);
        let state = format!(r#"{{"user":{{"name":"ada","portrait":"{portrait}"}}}}"#);
        let rest = r#"{"user":{"name":"ada"}}"#;
        let mut shown = LocalAwarenessStates::default();
        assert_eq!(shown.take(&update(&[(7, 1, &state)]), &RemoteAwarenessStates::default()), Ok(true));
        assert_eq!(told(Some(shown.payload())), [(7, 1, rest.to_owned())]);
        assert_eq!(
            told(shown.take_update_replacing_oversized_state()),
            [(7, 2, rest.to_owned())],
            "newer than what the editor has"
        );
        assert_eq!(shown.take(&update(&[(7, 3, &state)]), &RemoteAwarenessStates::default()), Ok(true));
        assert_eq!(told(Some(shown.payload())), [(7, 3, rest.to_owned())]);
        assert_eq!(shown.take_update_replacing_oversized_state(), None);
    }

    #[test]
    fn awareness_states_of_the_maximum_number_of_clients_are_shrunk_to_fit_the_size_limit() {
        let state = format!(r#"{{"name":"ada","portrait":"{}"}}"#, "x".repeat(100));
        let entries: Vec<_> =
            (0..MAX_ENTRIES).map(|client| (MAX_NUMBER - client, MAX_NUMBER, state.as_str())).collect();
        let mut shown = LocalAwarenessStates::default();
        assert_eq!(shown.take(&update(&entries), &RemoteAwarenessStates::default()), Ok(true));
        assert!(shown.payload().len() <= MAX_AWARENESS_BYTES, "{} bytes", shown.payload().len());
        let all = decode(&shown.payload()).unwrap();
        assert!(all.len() as u64 == MAX_ENTRIES && all.iter().all(|entry| entry.state == r#"{"name":"ada"}"#));
    }

    #[test]
    fn remote_awareness_states_are_stored_up_to_a_size_limit() {
        let mut heard = RemoteAwarenessStates::default();
        let portrait = format!(r#"{{"portrait":"{}"}}"#, "x".repeat(60 << 10));
        for client in 1..=20 {
            assert!(
                heard.hear(client, &update(&[(client, 1, &portrait)])).is_some(),
                "the editor is told of everybody"
            );
        }
        assert!(heard.all().len() <= MAX_KEPT_BYTES + 20 * MAX_BYTES_AROUND);
        assert_eq!(decode(&heard.all()).unwrap().len(), 17);
        assert_eq!(heard.hear(20, &update(&[(20, 1, &portrait)])), None, "told already");
        for client in 1..=20 {
            assert_eq!(told(heard.hear(client, &[])), [(client, 2, "null".to_owned())]);
        }
        assert_eq!(heard.kept_bytes, 0);
    }

    proptest! {
        #[test]
        fn random_bytes_do_not_cause_a_panic(bytes in proptest::collection::vec(any::<u8>(), 0..64)) {
            let mut heard = RemoteAwarenessStates::default();
            heard.hear(1, &bytes);
            let _ = LocalAwarenessStates::default().take(&bytes, &heard);
        }
    }
}
