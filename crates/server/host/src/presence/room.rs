//! Tracks one room's participants and the changes not yet published to watchers. Does no I/O: the caller passes the
//! time and new uids.
//!
//! ```text
//!            attach                    detach, end of the session, another takes the name
//!  (absent) ────────► attached ──────────────────────────────────────────────► (absent)
//!                      │  ▲  │                       lease over
//!                      └──┘  └───────────────────────────────────────────────► (absent)
//!             attach again, renew
//! ```
//!
//! Changes are published in batches. The first batch goes out at once, and later batches at most once per
//! [`BATCH_INTERVAL_MS`]. For each participant name, a batch holds the difference between the last published state and
//! the current state. So several changes of a participant collapse into one, and a participant that joined and left
//! between two batches is omitted. A new watcher first gets the last published state, not the current one, because the
//! next batch builds on the published state.
//!
//! Invariants:
//!
//! - At most one participant has a given name.
//! - A session has at most one participant.
//! - Lookups never return an expired participant.
//!
//! A room holds at most [`MAX_PARTICIPANTS`] participants. The room also remembers up to the same number of
//! participants that left, until their departure is published.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use conclave_admission::{Exceeded, Held};
use conclave_types::limits::MAX_PARTICIPANTS;
use conclave_types::{ParticipantName, SessionId, Timestamp};

use super::lease::Lease;
use crate::events::hub::{Holder, ParticipantUid};

/// Minimum interval between batches of changes, so that a watcher gets at most ten per second.
pub const BATCH_INTERVAL_MS: u64 = 100;

/// A participant.
#[derive(Debug, Clone)]
pub struct Attached {
    pub name: ParticipantName,
    pub uid: ParticipantUid,
    /// The `name` claim of the token that attached this participant.
    pub identity: ParticipantName,
    /// The session that attached this participant; `None` if a unary call attached the participant.
    pub session: Option<SessionId>,
    pub role: String,
    pub attributes: BTreeMap<String, String>,
    pub created: Timestamp,
    /// Time of the last change of role or attributes.
    pub updated: Timestamp,
    pub lease: Arc<Lease>,
    _memory: Option<Arc<Held>>,
}

impl Attached {
    pub fn holder(&self) -> Holder {
        Holder { uid: self.uid, session: self.session }
    }

    fn has_same_uid_role_and_attributes(&self, other: &Attached) -> bool {
        self.uid == other.uid && self.role == other.role && self.attributes == other.attributes
    }
}

/// Origin of an attach request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Attacher {
    Session(SessionId),
    /// A unary call. Contains the participant uid from an earlier response, if the caller sent one.
    Call(Option<ParticipantUid>),
}

impl Attacher {
    fn session(&self) -> Option<SessionId> {
        match self {
            Attacher::Session(session) => Some(*session),
            Attacher::Call(_) => None,
        }
    }
}

/// A validated request to add a participant to a room, or to update that participant.
#[derive(Debug, Clone)]
pub struct AttachRequest {
    pub name: ParticipantName,
    pub identity: ParticipantName,
    pub attacher: Attacher,
    pub role: String,
    pub attributes: BTreeMap<String, String>,
    pub lease_ms: u64,
    /// True to take `name` away from a participant that is already in the room under that name. Both participants must
    /// have the same `identity`.
    pub replace: bool,
    /// Counts for as long as the participant keeps these attributes.
    pub memory: Option<Arc<Held>>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum AttachError {
    #[error("another participant holds the name")]
    NameHeld,
    #[error("the room has as many participants as it takes")]
    Limit,
    #[error("the share of memory has no room for another participant")]
    Memory(Exceeded),
    #[error("the uid is another identity's")]
    UidForeign,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the participant is not attached by this caller")]
pub struct ParticipantNotAttached;

/// A presence change that is published to watchers.
#[derive(Debug, Clone)]
pub struct Change {
    pub kind: PresenceChangeKind,
    /// The participant's state after the change, or its last state if it left.
    pub participant: Arc<Attached>,
    /// The session that caused the change.
    pub by: Option<SessionId>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PresenceChangeKind {
    Attached,
    Updated,
    Detached,
    LeaseEnded,
}

#[derive(Debug)]
struct Entry {
    attached: Arc<Attached>,
    /// Time of the next check whether this participant's lease has expired. The participant is listed in `checks` under
    /// this time.
    check_at: Timestamp,
}

/// A change that watchers have not been told about yet. There is at most one for each participant name.
#[derive(Debug)]
struct UnpublishedChange {
    /// The participant with this name, as it was last published to watchers.
    last_published: Option<Arc<Attached>>,
    /// Set if the participant in `last_published` has left the room. Holds the reason, and the session that caused it
    /// to leave.
    left: Option<(PresenceChangeKind, Option<SessionId>)>,
    /// The session that made the latest change.
    by: Option<SessionId>,
}

#[derive(Debug, Default)]
pub struct RoomPresence {
    by_name: BTreeMap<ParticipantName, Entry>,
    by_uid: HashMap<ParticipantUid, ParticipantName>,
    by_session: HashMap<SessionId, ParticipantName>,
    /// Time of each lease's next expiry check. A renewal does not move the check, and so never has to update this set.
    /// Instead, a check that finds the lease renewed schedules a new check. Each lease is checked about once per lease
    /// duration.
    checks: BTreeSet<(Timestamp, ParticipantUid)>,
    unpublished: BTreeMap<ParticipantName, UnpublishedChange>,
    /// Earliest time at which the next batch of presence changes may be published.
    quiet_until: Timestamp,
    /// Sessions whose participant was removed (`departed`) or attached (`arrived`) since the last call of
    /// `take_session_lease_changes`.
    departed: Vec<SessionId>,
    arrived: Vec<(SessionId, Arc<Lease>)>,
}

impl RoomPresence {
    /// Adds a participant to the room, or updates the caller's existing participant and renews its lease. A new
    /// participant gets `fresh` as its uid. If the caller already has a participant with a different name, that
    /// participant is removed and a new one is created.
    pub fn attach(
        &mut self,
        now: Timestamp,
        attaching: AttachRequest,
        fresh: ParticipantUid,
    ) -> Result<Arc<Attached>, AttachError> {
        self.expire(now);
        let own = self.own(&attaching)?;
        match self.by_name.get(&attaching.name).map(|entry| entry.attached.clone()) {
            Some(present) if own.as_ref() == Some(&present.name) => return Ok(self.change(now, &present, attaching)),
            Some(present) if !attaching.replace || present.identity != attaching.identity => {
                return Err(AttachError::NameHeld);
            }
            Some(_) => {}
            None if own.is_none() && self.by_name.len() >= MAX_PARTICIPANTS => return Err(AttachError::Limit),
            None => attaching.memory.iter().try_for_each(|held| held.share().check(0)).map_err(AttachError::Memory)?,
        }
        let by = attaching.attacher.session();
        for leaving in own.into_iter().chain([attaching.name.clone()]) {
            self.remove_participant(&leaving, PresenceChangeKind::Detached, by);
        }
        Ok(self.insert_participant(now, attaching, fresh))
    }

    /// Returns the name under which the caller is already attached, if any.
    fn own(&self, attaching: &AttachRequest) -> Result<Option<ParticipantName>, AttachError> {
        let uid = match attaching.attacher {
            Attacher::Session(session) => return Ok(self.by_session.get(&session).cloned()),
            Attacher::Call(uid) => uid,
        };
        let Some(name) = uid.and_then(|uid| self.by_uid.get(&uid)) else { return Ok(None) };
        match self.by_name.get(name) {
            Some(entry) if entry.attached.identity != attaching.identity => Err(AttachError::UidForeign),
            _ => Ok(Some(name.clone())),
        }
    }

    /// Removes a participant. The request must either come from the session that attached the participant, or carry the
    /// participant's identity and uid.
    pub fn detach(
        &mut self,
        now: Timestamp,
        name: &ParticipantName,
        identity: &ParticipantName,
        uid: Option<ParticipantUid>,
        session: Option<SessionId>,
    ) -> Result<(), ParticipantNotAttached> {
        self.expire(now);
        let attached = &self.by_name.get(name).ok_or(ParticipantNotAttached)?.attached;
        let allowed = match uid {
            Some(uid) => uid == attached.uid && *identity == attached.identity,
            None => session.is_some() && session == attached.session,
        };
        if !allowed {
            return Err(ParticipantNotAttached);
        }
        self.remove_participant(name, PresenceChangeKind::Detached, session);
        Ok(())
    }

    /// Removes the participant of a session that ended cleanly.
    pub fn session_left(&mut self, now: Timestamp, session: SessionId) {
        self.expire(now);
        if let Some(name) = self.by_session.get(&session).cloned() {
            self.remove_participant(&name, PresenceChangeKind::Detached, Some(session));
        }
    }

    /// Removes the participants whose leases have expired.
    pub fn expire(&mut self, now: Timestamp) {
        while let Some(&(at, uid)) = self.checks.first()
            && at <= now
        {
            self.checks.pop_first();
            let Some(name) = self.by_uid.get(&uid).cloned() else { continue };
            let Some(entry) = self.by_name.get_mut(&name) else { continue };
            if entry.attached.lease.is_over(now) {
                self.remove_participant(&name, PresenceChangeKind::LeaseEnded, None);
            } else {
                entry.check_at = entry.attached.lease.end(now);
                self.checks.insert((entry.check_at, uid));
            }
        }
    }

    /// Returns the presence changes to publish now. Returns no changes if the previous batch was published less than
    /// [`BATCH_INTERVAL_MS`] ago.
    pub fn changes(&mut self, now: Timestamp) -> Vec<Change> {
        if self.unpublished.is_empty() || now < self.quiet_until {
            return Vec::new();
        }
        self.quiet_until = now.plus_ms(BATCH_INTERVAL_MS);
        let mut changes = Vec::with_capacity(self.unpublished.len());
        for (name, UnpublishedChange { last_published, left, by }) in std::mem::take(&mut self.unpublished) {
            let present = self.by_name.get(&name).map(|entry| entry.attached.clone());
            match (last_published, left) {
                (Some(_), None) => {
                    changes.extend(present.map(|participant| Change {
                        kind: PresenceChangeKind::Updated,
                        participant,
                        by,
                    }));
                }
                (last_published, left) => {
                    let left = last_published.zip(left);
                    changes.extend(left.map(|(participant, (kind, by))| Change { kind, participant, by }));
                    changes.extend(present.map(|participant| Change {
                        kind: PresenceChangeKind::Attached,
                        participant,
                        by,
                    }));
                }
            }
        }
        changes
    }

    /// Returns the earliest time at which one of these is due: checking a participant's lease
    /// ([`RoomPresence::expire`]), publishing changes ([`RoomPresence::changes`]), or dropping this state because the
    /// room has no participants.
    pub fn next(&self) -> Option<Timestamp> {
        let telling = !self.unpublished.is_empty() || self.by_name.is_empty();
        let check = self.checks.first().map(|(at, _)| *at);
        telling.then_some(self.quiet_until).into_iter().chain(check).min()
    }

    /// True if this room's presence state is no longer needed. That is the case once the room has no participants, all
    /// changes are published, and the minimum pause after the last published batch of changes has passed.
    pub fn can_be_dropped(&self, now: Timestamp) -> bool {
        self.by_name.is_empty() && self.unpublished.is_empty() && self.quiet_until <= now
    }

    /// Returns the unexpired participants in name order, starting after `after`.
    pub fn present(&self, now: Timestamp, after: Option<&ParticipantName>) -> impl Iterator<Item = &Arc<Attached>> {
        use std::ops::Bound::{Excluded, Unbounded};
        let from = after.map_or(Unbounded, Excluded);
        let entries = self.by_name.range::<ParticipantName, _>((from, Unbounded));
        entries.map(|(_, entry)| &entry.attached).filter(move |attached| !attached.lease.is_over(now))
    }

    /// Returns the participants as watchers last saw them, in name order. The next batch of events that watchers get
    /// describes the changes relative to this list.
    ///
    /// As an exception, changes made by the session `listener` are included even if watchers have not been told of them
    /// yet. A session receives no events for its own changes, so it would otherwise never see them.
    pub fn last_published(&self, listener: Option<SessionId>) -> impl Iterator<Item = &Arc<Attached>> {
        let names: BTreeSet<_> = self.by_name.keys().chain(self.unpublished.keys()).collect();
        names.into_iter().filter_map(move |name| {
            let present = || self.by_name.get(name).map(|entry| &entry.attached);
            let is_own = |by: Option<SessionId>| by.is_some() && by == listener;
            match self.unpublished.get(name) {
                None => present(),
                Some(unpublished) if is_own(unpublished.by) => present(),
                Some(UnpublishedChange { left: Some((_, by)), .. }) if is_own(*by) => None,
                Some(unpublished) => unpublished.last_published.as_ref(),
            }
        })
    }

    pub fn participant_by_name(&self, now: Timestamp, name: &ParticipantName) -> Option<&Arc<Attached>> {
        let attached = &self.by_name.get(name)?.attached;
        (!attached.lease.is_over(now)).then_some(attached)
    }

    pub fn name_of_session(&self, session: SessionId) -> Option<&ParticipantName> {
        self.by_session.get(&session)
    }

    pub fn participant_by_uid(&self, now: Timestamp, uid: ParticipantUid) -> Option<&Arc<Attached>> {
        self.participant_by_name(now, self.by_uid.get(&uid)?)
    }

    /// Returns two lists of changes since the last call: the sessions whose participant was removed, and the sessions
    /// that attached a participant, each with the participant's lease.
    pub fn take_session_lease_changes(&mut self) -> (Vec<SessionId>, Vec<(SessionId, Arc<Lease>)>) {
        (std::mem::take(&mut self.departed), std::mem::take(&mut self.arrived))
    }

    fn change(&mut self, now: Timestamp, present: &Attached, attaching: AttachRequest) -> Arc<Attached> {
        present.lease.set(attaching.lease_ms, now);
        let same = present.role == attaching.role && present.attributes == attaching.attributes;
        let changed = Arc::new(Attached {
            role: attaching.role,
            attributes: attaching.attributes,
            updated: if same { present.updated } else { now },
            _memory: attaching.memory,
            ..present.clone()
        });
        if !same {
            self.record_pending_change(&present.name, attaching.attacher.session());
        }
        self.place(now, changed.clone());
        self.drop_unpublished_change_if_reverted(&present.name);
        changed
    }

    fn insert_participant(&mut self, now: Timestamp, attaching: AttachRequest, uid: ParticipantUid) -> Arc<Attached> {
        let session = attaching.attacher.session();
        let attached = Arc::new(Attached {
            name: attaching.name,
            uid,
            identity: attaching.identity,
            session,
            role: attaching.role,
            attributes: attaching.attributes,
            created: now,
            updated: now,
            lease: Arc::new(Lease::new(attaching.lease_ms, now)),
            _memory: attaching.memory,
        });
        self.record_pending_change(&attached.name, session);
        self.by_uid.insert(uid, attached.name.clone());
        if let Some(session) = session {
            self.by_session.insert(session, attached.name.clone());
            self.arrived.push((session, attached.lease.clone()));
        }
        self.place(now, attached.clone());
        attached
    }

    fn place(&mut self, now: Timestamp, attached: Arc<Attached>) {
        let check_at = attached.lease.end(now);
        let uid = attached.uid;
        if let Some(before) = self.by_name.insert(attached.name.clone(), Entry { attached, check_at }) {
            self.checks.remove(&(before.check_at, before.attached.uid));
        }
        self.checks.insert((check_at, uid));
    }

    fn remove_participant(&mut self, name: &ParticipantName, kind: PresenceChangeKind, by: Option<SessionId>) {
        if !self.by_name.contains_key(name) {
            return;
        }
        self.record_pending_change(name, by);
        let Some(Entry { attached, check_at }) = self.by_name.remove(name) else { return };
        attached.lease.finish();
        self.checks.remove(&(check_at, attached.uid));
        self.by_uid.remove(&attached.uid);
        if let Some(session) = attached.session {
            self.by_session.remove(&session);
            self.departed.push(session);
        }
        if let Some(unpublished) = self.unpublished.get_mut(name)
            && unpublished.last_published.as_ref().is_some_and(|last_published| last_published.uid == attached.uid)
        {
            unpublished.left = Some((kind, by));
        }
        self.drop_unpublished_change_if_reverted(name);
    }

    /// Marks the participant `name` as having a change that watchers have not been told of. Also remembers the
    /// participant's state as watchers last saw it. Call this before adding, changing or removing the participant.
    fn record_pending_change(&mut self, name: &ParticipantName, by: Option<SessionId>) {
        let last_published = || self.by_name.get(name).map(|entry| entry.attached.clone());
        self.unpublished
            .entry(name.clone())
            .or_insert_with(|| UnpublishedChange { last_published: last_published(), left: None, by })
            .by = by;
    }

    /// Drops the unpublished change of the participant `name` if the participant is back in the state that watchers
    /// last saw. Call this after changing or removing the participant.
    fn drop_unpublished_change_if_reverted(&mut self, name: &ParticipantName) {
        let Some(unpublished) = self.unpublished.get(name) else { return };
        let present = self.by_name.get(name).map(|entry| &entry.attached);
        let same = match (&unpublished.last_published, present) {
            (None, None) => true,
            (Some(last_published), Some(present)) => last_published.has_same_uid_role_and_attributes(present),
            _ => false,
        };
        if same {
            self.unpublished.remove(name);
        }
    }
}

#[cfg(test)]
mod tests;
