mod model;

use super::super::lease::RENEWAL_GRAIN_MS;
use super::*;

const START: Timestamp = Timestamp(1_000_000);
const LEASE_MS: u64 = 30_000;
const ADA: SessionId = SessionId([1; 16]);
const BOB: SessionId = SessionId([2; 16]);

fn name(text: &str) -> ParticipantName {
    text.parse().expect("a participant name")
}

fn uid(number: u8) -> ParticipantUid {
    ParticipantUid([number; 16])
}

fn session_attach_request(participant: &str, session: SessionId) -> AttachRequest {
    AttachRequest {
        name: name(participant),
        identity: name(participant.split('#').next().expect("a name")),
        attacher: Attacher::Session(session),
        role: "user".into(),
        attributes: BTreeMap::new(),
        lease_ms: LEASE_MS,
        replace: false,
        memory: None,
    }
}

fn unary_attach_request(participant: &str, uid: Option<ParticipantUid>) -> AttachRequest {
    AttachRequest { attacher: Attacher::Call(uid), ..session_attach_request(participant, ADA) }
}

fn with_color_attribute(attaching: AttachRequest, color: &str) -> AttachRequest {
    AttachRequest { attributes: BTreeMap::from([("color".into(), color.into())]), ..attaching }
}

fn names(room: &RoomPresence, now: Timestamp) -> Vec<String> {
    room.present(now, None).map(|attached| attached.name.to_string()).collect()
}

/// Returns the changes published at `now`: kind, name, and the first byte of the uid.
fn last_published(room: &mut RoomPresence, now: Timestamp) -> Vec<(PresenceChangeKind, String, u8)> {
    let changes = room.changes(now).into_iter();
    changes.map(|change| (change.kind, change.participant.name.to_string(), change.participant.uid.0[0])).collect()
}

fn over(from: Timestamp) -> Timestamp {
    from.plus_ms(LEASE_MS + RENEWAL_GRAIN_MS)
}

#[test]
fn participant_is_present_until_its_lease_expires() {
    let mut room = RoomPresence::default();
    room.attach(START, session_attach_request("ada", ADA), uid(1)).expect("attached");
    assert_eq!(last_published(&mut room, START), [(PresenceChangeKind::Attached, "ada".into(), 1)]);
    assert_eq!(names(&room, over(START).plus_ms(0).min(START.plus_ms(LEASE_MS))), ["ada"]);
    assert_eq!(room.next(), Some(over(START)));

    // Lookups do not return an expired participant, even before it is removed.
    let end = over(START);
    assert!(names(&room, end).is_empty());
    assert!(room.participant_by_name(end, &name("ada")).is_none() && room.participant_by_uid(end, uid(1)).is_none());
    room.expire(end);
    assert_eq!(last_published(&mut room, end), [(PresenceChangeKind::LeaseEnded, "ada".into(), 1)]);
    assert_eq!(room.take_session_lease_changes().0, [ADA]);
    assert!(room.can_be_dropped(end.plus_ms(BATCH_INTERVAL_MS)));
}

#[test]
fn renewed_lease_expires_one_lease_duration_after_the_renewal() {
    let mut room = RoomPresence::default();
    let ada = room.attach(START, session_attach_request("ada", ADA), uid(1)).expect("attached");
    let renewed = START.plus_ms(20_000);
    ada.lease.renew(renewed);
    room.expire(over(START));
    assert_eq!(names(&room, over(START)), ["ada"]);
    assert_eq!(room.checks.first().expect("a look").0, over(renewed));
    room.expire(over(renewed));
    assert!(names(&room, over(renewed)).is_empty() && room.checks.is_empty());
}

#[test]
fn shortening_a_presence_lease_takes_effect_immediately() {
    let mut room = RoomPresence::default();
    room.attach(START, session_attach_request("ada", ADA), uid(1)).expect("attached");
    room.attach(START, AttachRequest { lease_ms: 5_000, ..session_attach_request("ada", ADA) }, uid(2))
        .expect("renewed");
    assert_eq!(room.checks.iter().next(), Some(&(START.plus_ms(5_000 + RENEWAL_GRAIN_MS), uid(1))));
    assert_eq!(room.checks.len(), 1);
}

#[test]
fn attaching_again_updates_the_participant_and_keeps_its_uid() {
    let mut room = RoomPresence::default();
    room.attach(START, session_attach_request("ada", ADA), uid(1)).expect("attached");
    last_published(&mut room, START);
    let later = START.plus_ms(1_000);
    let same = room.attach(later, session_attach_request("ada", ADA), uid(2)).expect("renewed");
    assert_eq!((same.uid, same.updated), (uid(1), START));
    assert_eq!(last_published(&mut room, later), [], "a renewal is no change");
    let red =
        room.attach(later, with_color_attribute(session_attach_request("ada", ADA), "red"), uid(3)).expect("changed");
    assert_eq!((red.uid, red.created, red.updated), (uid(1), START, later));
    assert_eq!(last_published(&mut room, later), [(PresenceChangeKind::Updated, "ada".into(), 1)]);
}

#[test]
fn session_that_attaches_under_a_new_name_replaces_its_old_participant() {
    let mut room = RoomPresence::default();
    room.attach(START, session_attach_request("ada", ADA), uid(1)).expect("attached");
    last_published(&mut room, START);
    let later = START.plus_ms(1_000);
    room.attach(later, session_attach_request("ada#phone", ADA), uid(2)).expect("attached under another name");
    assert_eq!(names(&room, later), ["ada#phone"]);
    let moved =
        [(PresenceChangeKind::Detached, "ada".into(), 1), (PresenceChangeKind::Attached, "ada#phone".into(), 2)];
    assert_eq!(last_published(&mut room, later), moved);
}

#[test]
fn attaching_under_a_name_in_use_is_refused() {
    let mut room = RoomPresence::default();
    room.attach(START, session_attach_request("ada", ADA), uid(1)).expect("attached");
    let refused = [
        session_attach_request("ada", BOB),
        unary_attach_request("ada", None),
        unary_attach_request("ada", Some(uid(9))),
        // Even with `replace`, a client cannot take over a participant name that is held under another token identity.
        // Two identities can really compete for one name: tokens with the identities `a` and `a#x` may both attach as
        // `a#x`.
        AttachRequest { identity: name("eve"), replace: true, ..session_attach_request("ada", BOB) },
    ];
    for attaching in refused {
        assert_eq!(room.attach(START, attaching, uid(2)).err(), Some(AttachError::NameHeld));
    }
    assert_eq!(room.participant_by_name(START, &name("ada")).expect("still here").uid, uid(1));
}

#[test]
fn refused_attach_leaves_the_caller_attached_under_its_old_name() {
    let mut room = RoomPresence::default();
    room.attach(START, session_attach_request("ada#1", ADA), uid(1)).expect("attached");
    room.attach(START, session_attach_request("ada#2", BOB), uid(2)).expect("attached");
    assert_eq!(room.attach(START, session_attach_request("ada#2", ADA), uid(3)).err(), Some(AttachError::NameHeld));
    assert_eq!(names(&room, START), ["ada#1", "ada#2"]);
}

#[test]
fn attach_with_replace_takes_over_a_name_held_by_the_same_identity() {
    let mut room = RoomPresence::default();
    room.attach(START, session_attach_request("ada", ADA), uid(1)).expect("attached");
    last_published(&mut room, START);
    room.take_session_lease_changes();
    let later = START.plus_ms(1_000);
    room.attach(later, AttachRequest { replace: true, ..session_attach_request("ada", BOB) }, uid(2))
        .expect("taken over");
    let (departed, arrived) = room.take_session_lease_changes();
    assert_eq!((departed, arrived[0].0), (vec![ADA], BOB));
    let changes = room.changes(later);
    assert!(changes.iter().all(|change| change.by == Some(BOB)), "the one who lost the name is told");
    let kinds: Vec<_> = changes.iter().map(|change| (change.kind, change.participant.uid)).collect();
    assert_eq!(kinds, [(PresenceChangeKind::Detached, uid(1)), (PresenceChangeKind::Attached, uid(2))]);
    // Bob's session has taken over the name "ada", so ending Ada's session removes no participant.
    room.session_left(later, ADA);
    assert_eq!(names(&room, later), ["ada"]);
}

#[test]
fn unary_attach_with_a_known_uid_renews_the_participant_or_replaces_it_if_it_has_expired() {
    let mut room = RoomPresence::default();
    room.attach(START, unary_attach_request("ada", None), uid(1)).expect("attached");
    let later = START.plus_ms(20_000);
    let renewed = room.attach(later, unary_attach_request("ada", Some(uid(1))), uid(2)).expect("renewed");
    assert_eq!(renewed.uid, uid(1));
    assert_eq!(names(&room, over(START)), ["ada"]);
    let back = room.attach(over(later), unary_attach_request("ada", Some(uid(1))), uid(3)).expect("attached anew");
    assert_eq!((back.uid, back.created), (uid(3), over(later)));
}

#[test]
fn participant_uid_cannot_be_used_by_a_caller_with_another_participant_name() {
    let mut room = RoomPresence::default();
    room.attach(START, unary_attach_request("ada", None), uid(1)).expect("attached");
    assert_eq!(
        room.attach(START, unary_attach_request("bob", Some(uid(1))), uid(2)).err(),
        Some(AttachError::UidForeign)
    );
    assert_eq!(room.detach(START, &name("ada"), &name("bob"), Some(uid(1)), None), Err(ParticipantNotAttached));
    assert_eq!(names(&room, START), ["ada"]);
}

#[test]
fn detach_needs_the_session_or_the_uid_of_the_participant_to_detach() {
    let mut room = RoomPresence::default();
    let ada = name("ada");
    room.attach(START, session_attach_request("ada", ADA), uid(1)).expect("attached");
    assert_eq!(room.detach(START, &ada, &ada, None, None), Err(ParticipantNotAttached));
    assert_eq!(room.detach(START, &ada, &ada, None, Some(BOB)), Err(ParticipantNotAttached));
    assert_eq!(room.detach(START, &ada, &ada, Some(uid(2)), Some(ADA)), Err(ParticipantNotAttached));
    assert_eq!(room.detach(START, &name("bob"), &ada, None, Some(ADA)), Err(ParticipantNotAttached));
    assert_eq!(room.detach(START, &ada, &ada, None, Some(ADA)), Ok(()));
    assert_eq!(room.detach(START, &ada, &ada, None, Some(ADA)), Err(ParticipantNotAttached));
    room.attach(START, session_attach_request("ada", ADA), uid(3)).expect("attached again");
    assert_eq!(room.detach(START, &ada, &ada, Some(uid(3)), None), Ok(()));
}

#[test]
fn participant_limit_refuses_only_new_participants() {
    let mut room = RoomPresence::default();
    let attach = |room: &mut RoomPresence, number: usize, at| {
        let session = SessionId((number as u128).to_be_bytes());
        let fresh = ParticipantUid((number as u128).to_be_bytes());
        room.attach(at, session_attach_request(&format!("p{number}"), session), fresh)
    };
    for number in 0..MAX_PARTICIPANTS {
        attach(&mut room, number, START).expect("room for one more");
    }
    assert_eq!(attach(&mut room, MAX_PARTICIPANTS, START).err(), Some(AttachError::Limit));
    attach(&mut room, 0, START).expect("renewed");
    let renamed = session_attach_request("other", SessionId(0_u128.to_be_bytes()));
    room.attach(START, renamed, uid(255)).expect("under another name");
    let replacing = AttachRequest { replace: true, ..session_attach_request("p1", ADA) };
    room.attach(START, replacing, uid(254)).expect("in another's place");
    assert_eq!(room.present(START, None).count(), MAX_PARTICIPANTS);
    // Expired participants do not count toward the limit, even before they are removed.
    attach(&mut room, MAX_PARTICIPANTS, over(START)).expect("room again");
}

#[test]
fn rapid_presence_changes_are_coalesced_into_ten_batches_per_second() {
    let mut room = RoomPresence::default();
    room.attach(START, session_attach_request("ada", ADA), uid(1)).expect("attached");
    assert_eq!(last_published(&mut room, START).len(), 1);
    let mut batches = Vec::new();
    for ms in 1..=1_000 {
        let now = START.plus_ms(ms);
        room.attach(now, with_color_attribute(session_attach_request("ada", ADA), &ms.to_string()), uid(2))
            .expect("changed");
        let changes = room.changes(now);
        if let [change] = &changes[..] {
            assert_eq!(change.participant.attributes["color"], ms.to_string());
            batches.push(ms);
        }
    }
    assert_eq!(batches, (1..=10).map(|batch| batch * BATCH_INTERVAL_MS).collect::<Vec<_>>());
}

#[test]
fn change_reverted_within_a_batch_is_not_published() {
    let mut room = RoomPresence::default();
    let (ada, bob) = (name("ada"), name("bob"));
    room.attach(START, session_attach_request("ada", ADA), uid(1)).expect("attached");
    last_published(&mut room, START);
    // Bob attaches and detaches before the room publishes its next batch of changes, so there is nothing to publish.
    room.attach(START, session_attach_request("bob", BOB), uid(2)).expect("attached");
    room.detach(START, &bob, &bob, None, Some(BOB)).expect("detached");
    // Ada changes an attribute and changes it back, which also leaves nothing to publish.
    room.attach(START, with_color_attribute(session_attach_request("ada", ADA), "red"), uid(3)).expect("changed");
    room.attach(START, session_attach_request("ada", ADA), uid(3)).expect("changed back");
    assert!(room.unpublished.is_empty());
    // Ada detaches and attaches again. She gets a new uid, so watchers are told of both the detach and the attach.
    room.detach(START, &ada, &ada, None, Some(ADA)).expect("detached");
    room.attach(START, session_attach_request("ada", ADA), uid(4)).expect("attached again");
    let now = START.plus_ms(BATCH_INTERVAL_MS);
    assert_eq!(
        last_published(&mut room, now),
        [(PresenceChangeKind::Detached, "ada".into(), 1), (PresenceChangeKind::Attached, "ada".into(), 4)]
    );
}

#[test]
fn lease_expiry_is_published_even_if_the_session_reattaches_at_once() {
    let mut room = RoomPresence::default();
    room.attach(START, session_attach_request("ada", ADA), uid(1)).expect("attached");
    last_published(&mut room, START);
    let end = over(START);
    // The participant's lease has expired. Its session attaches it again before the room has published the expiry.
    room.attach(end, session_attach_request("ada", ADA), uid(2)).expect("attached anew");
    assert_eq!(
        last_published(&mut room, end),
        [(PresenceChangeKind::LeaseEnded, "ada".into(), 1), (PresenceChangeKind::Attached, "ada".into(), 2)]
    );
}

fn shown(room: &RoomPresence, listener: Option<SessionId>) -> Vec<(String, u8)> {
    room.last_published(listener).map(|attached| (attached.name.to_string(), attached.uid.0[0])).collect()
}

#[test]
fn snapshot_for_a_new_watcher_omits_presence_changes_that_are_not_published_yet() {
    let mut room = RoomPresence::default();
    room.attach(START, session_attach_request("ada", ADA), uid(1)).expect("attached");
    last_published(&mut room, START);
    // Bob attaches and Ada changes an attribute, but neither change is published yet. A new watcher's snapshot must
    // omit both changes. If a change is undone before it is published, no event is sent, so a watcher whose snapshot
    // had the change would never be corrected.
    room.attach(START, session_attach_request("bob", BOB), uid(2)).expect("attached");
    room.attach(START, with_color_attribute(session_attach_request("ada", ADA), "red"), uid(3)).expect("changed");
    assert_eq!(shown(&room, None), [("ada".into(), 1)]);
    assert!(room.last_published(None).all(|attached| attached.attributes.is_empty()));
    // Ada leaves. New watchers still see her, because her departure is not published yet.
    room.session_left(START, ADA);
    assert_eq!(shown(&room, None), [("ada".into(), 1)]);
    let now = START.plus_ms(BATCH_INTERVAL_MS);
    assert_eq!(
        last_published(&mut room, now),
        [(PresenceChangeKind::Detached, "ada".into(), 1), (PresenceChangeKind::Attached, "bob".into(), 2)]
    );
    assert_eq!(shown(&room, None), [("bob".into(), 2)]);
}

#[test]
fn snapshot_for_a_new_watcher_includes_unpublished_changes_made_by_the_watchers_own_session() {
    let mut room = RoomPresence::default();
    room.attach(START, session_attach_request("ada", ADA), uid(1)).expect("attached");
    assert_eq!(shown(&room, Some(ADA)), [("ada".into(), 1)]);
    last_published(&mut room, START);
    room.attach(START, with_color_attribute(session_attach_request("ada", ADA), "red"), uid(2)).expect("changed");
    assert!(room.last_published(Some(ADA)).all(|attached| attached.attributes["color"] == "red"));
    room.session_left(START, ADA);
    assert_eq!((shown(&room, Some(ADA)), shown(&room, Some(BOB))), (vec![], vec![("ada".into(), 1)]));
    // Ada has left, and Bob's session now attaches under the name "ada". Neither change is published yet. The
    // participant list shown to Ada's session must be empty. It must omit Bob, whose attach will arrive as an event. It
    // must omit Ada, because no event will tell her session of its own departure.
    let bob = AttachRequest { name: name("ada"), ..session_attach_request("bob", BOB) };
    room.attach(START, bob, uid(3)).expect("the name is free");
    assert_eq!(shown(&room, Some(ADA)), []);
    assert_eq!(shown(&room, Some(BOB)), [("ada".into(), 3)]);
    assert_eq!(shown(&room, None), [("ada".into(), 1)]);
}
