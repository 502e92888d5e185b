//! Property test of presence: runs random operations on a room. Checks that watchers end up with the same list of
//! participants as the room. Also checks that each participant expires on time after its last activity.

use std::collections::HashSet;

use proptest::prelude::*;

use super::*;

#[derive(Debug, Clone)]
enum Act {
    Attach {
        session: u8,
        name: u8,
        color: u8,
        lease_s: u64,
        replace: bool,
    },
    Call {
        name: u8,
        uid: u8,
        color: u8,
        replace: bool,
    },
    Detach {
        session: u8,
        name: u8,
    },
    Leave {
        session: u8,
    },
    Renew {
        session: u8,
    },
    Pass {
        ms: u64,
    },
    Tell,
    /// A watcher subscribes now, and takes its snapshot after `later` more operations.
    Watch {
        later: usize,
    },
}

fn act() -> impl Strategy<Value = Act> {
    let attach = (0..4_u8, 0..5_u8, 0..3_u8, 5..9_u64, any::<bool>())
        .prop_map(|(session, name, color, lease_s, replace)| Act::Attach { session, name, color, lease_s, replace });
    let call = (0..5_u8, any::<u8>(), 0..3_u8, any::<bool>()).prop_map(|(name, uid, color, replace)| Act::Call {
        name,
        uid,
        color,
        replace,
    });
    prop_oneof![
        4 => attach,
        2 => call,
        1 => (0..4_u8, 0..5_u8).prop_map(|(session, name)| Act::Detach { session, name }),
        1 => (0..4_u8).prop_map(|session| Act::Leave { session }),
        2 => (0..4_u8).prop_map(|session| Act::Renew { session }),
        2 => prop_oneof![0..150_u64, 0..9_000_u64].prop_map(|ms| Act::Pass { ms }),
        3 => Just(Act::Tell),
        1 => (0..4_usize).prop_map(|later| Act::Watch { later }),
    ]
}

/// A watcher that joined late: its snapshot, and the changes published since it joined.
#[derive(Debug)]
struct LateWatcher {
    /// Number of test operations that remain before the watcher takes its snapshot.
    shown_in: usize,
    /// Changes published since the watcher joined.
    heard: Vec<Change>,
    known: Option<Known>,
}

impl LateWatcher {
    fn look(&mut self, room: &RoomPresence) {
        match self.shown_in.checked_sub(1) {
            Some(left) => self.shown_in = left,
            None if self.known.is_none() => self.known = Some(known(room.last_published(None))),
            None => {}
        }
    }

    /// Applies the changes that this watcher received to its snapshot of the participants, and returns the result. The
    /// snapshot may already include some of the changes.
    fn end(mut self, room: &RoomPresence) -> Known {
        let mut known = self.known.take().unwrap_or_else(|| known(room.last_published(None)));
        for Change { kind, participant, .. } in self.heard {
            let name = participant.name.to_string();
            match kind {
                PresenceChangeKind::Attached | PresenceChangeKind::Updated => {
                    known.insert(name, (participant.uid, participant.attributes.clone()));
                }
                PresenceChangeKind::Detached | PresenceChangeKind::LeaseEnded => {
                    known.remove(&name);
                }
            }
        }
        known
    }
}

fn known<'a>(participants: impl Iterator<Item = &'a Arc<Attached>>) -> Known {
    participants.map(|one| (one.name.to_string(), (one.uid, one.attributes.clone()))).collect()
}

/// Participants by name.
type Known = BTreeMap<String, (ParticipantUid, BTreeMap<String, String>)>;

/// A simulated client that learns who is present in the room only from the published presence changes.
#[derive(Debug, Default)]
struct Watcher {
    known: Known,
    last_batch: Option<Timestamp>,
}

impl Watcher {
    fn hear(&mut self, now: Timestamp, changes: Vec<Change>) {
        if changes.is_empty() {
            return;
        }
        if let Some(last) = self.last_batch.replace(now) {
            assert!(now.since_ms(last) >= BATCH_INTERVAL_MS, "two batches in {} ms", now.since_ms(last));
        }
        for Change { kind, participant, .. } in changes {
            let name = participant.name.to_string();
            let state = (participant.uid, participant.attributes.clone());
            match kind {
                PresenceChangeKind::Attached => assert!(self.known.insert(name, state).is_none(), "came twice"),
                PresenceChangeKind::Updated => {
                    let before = self.known.insert(name, state).expect("only who is here changes");
                    assert_eq!(before.0, participant.uid);
                }
                PresenceChangeKind::Detached | PresenceChangeKind::LeaseEnded => {
                    let before = self.known.remove(&name).expect("only who is here leaves");
                    assert_eq!(before.0, participant.uid);
                }
            }
        }
    }
}

proptest! {
    #[test]
    fn random_presence_operations_keep_names_unique_expire_leases_and_keep_watchers_in_sync(
        acts in prop::collection::vec(act(), 1..80),
    ) {
        let mut room = RoomPresence::default();
        let mut watcher = Watcher::default();
        let mut late: Vec<LateWatcher> = Vec::new();
        let mut now = START;
        let mut fresh = 0;
        // Each participant's last activity and lease length.
        let mut signs: HashMap<ParticipantUid, (Timestamp, u64)> = HashMap::new();
        for act in acts {
            fresh += 1;
            match act {
                Act::Attach { session, name, color, lease_s, replace } => {
                    let attaching = session_attach_request(&format!("ada#{name}"), SessionId([session; 16]));
                    let attaching = AttachRequest { lease_ms: lease_s * 1_000, replace, ..attaching };
                    let attaching = with_color_attribute(attaching, &color.to_string());
                    if let Ok(attached) = room.attach(now, attaching, uid(fresh)) {
                        signs.insert(attached.uid, (now, lease_s * 1_000));
                    }
                }
                Act::Call { name, uid: known, color, replace } => {
                    let attaching = AttachRequest { replace, ..unary_attach_request(&format!("ada#{name}"), Some(uid(known))) };
                    if let Ok(attached) = room.attach(now, with_color_attribute(attaching, &color.to_string()), uid(fresh)) {
                        signs.insert(attached.uid, (now, LEASE_MS));
                    }
                }
                Act::Detach { session, name: detached } => {
                    let detached = name(&format!("ada#{detached}"));
                    let done = room.detach(now, &detached, &name("ada"), None, Some(SessionId([session; 16])));
                    prop_assert!(done.is_err() || room.participant_by_name(now, &detached).is_none());
                }
                Act::Leave { session } => room.session_left(now, SessionId([session; 16])),
                Act::Renew { session } => {
                    if let Some(name) = room.by_session.get(&SessionId([session; 16])) {
                        let attached = &room.by_name[name].attached;
                        if !attached.lease.is_over(now) {
                            signs.get_mut(&attached.uid).expect("attached once").0 = now;
                        }
                        attached.lease.renew(now);
                    }
                }
                Act::Pass { ms } => now = now.plus_ms(ms),
                Act::Tell => {
                    room.expire(now);
                    let changes = room.changes(now);
                    late.iter_mut().for_each(|late| late.heard.extend(changes.iter().cloned()));
                    watcher.hear(now, changes);
                }
                Act::Watch { later } => late.push(LateWatcher { shown_in: later, heard: Vec::new(), known: None }),
            }
            prop_assert_eq!(&watcher.known, &known(room.last_published(None)), "shown is what was told");
            late.iter_mut().for_each(|late| late.look(&room));
            check(&room, now, &signs)?;
        }
        now = now.plus_ms(BATCH_INTERVAL_MS);
        room.expire(now);
        let changes = room.changes(now);
        late.iter_mut().for_each(|late| late.heard.extend(changes.iter().cloned()));
        watcher.hear(now, changes);
        let present = known(room.present(now, None));
        prop_assert_eq!(&watcher.known, &present);
        for late in late {
            prop_assert_eq!(&late.end(&room), &present, "a watcher that came later");
        }
        prop_assert!(room.unpublished.is_empty());
    }
}

fn check(
    room: &RoomPresence,
    now: Timestamp,
    signs: &HashMap<ParticipantUid, (Timestamp, u64)>,
) -> Result<(), TestCaseError> {
    let mut sessions = HashSet::new();
    for attached in room.present(now, None) {
        let (sign, lease_ms) = signs[&attached.uid];
        prop_assert!(now < sign.plus_ms(lease_ms + RENEWAL_GRAIN_MS), "a ghost: {attached:?} at {now:?}");
        if let Some(session) = attached.session {
            prop_assert!(sessions.insert(session), "two participants of one session");
        }
    }
    for (name, entry) in &room.by_name {
        let attached = &entry.attached;
        prop_assert_eq!(room.by_uid.get(&attached.uid), Some(name));
        prop_assert!(attached.session.is_none_or(|session| room.by_session.get(&session) == Some(name)));
        prop_assert!(room.checks.contains(&(entry.check_at, attached.uid)));
        prop_assert!(entry.check_at <= attached.lease.end(now));
        // A participant stays visible until its lease expires.
        let (sign, lease_ms) = signs[&attached.uid];
        prop_assert!(now >= sign.plus_ms(lease_ms) || room.participant_by_name(now, name).is_some());
    }
    let count = room.by_name.len();
    prop_assert_eq!((room.by_uid.len(), room.checks.len()), (count, count));
    let with_session = room.by_name.values().filter(|entry| entry.attached.session.is_some()).count();
    prop_assert_eq!(room.by_session.len(), with_session);
    Ok(())
}
