//! Tests which operations claims allow.

use std::collections::BTreeSet;

use conclave_types::RoomName;

use super::*;

fn claims(rooms: AccessibleRooms, rights: Rights) -> Claims {
    Claims {
        project: "acme".parse().expect("a project"),
        participant: "ada".parse().expect("a participant"),
        role: Role::User,
        rooms,
        rights,
        expires: Timestamp(1),
        makers: Vec::new(),
        issued_for: None,
    }
}

fn path(text: &str) -> DocumentPath {
    text.parse().expect("a path")
}

fn syncing(paths: &[(&str, bool)]) -> Claims {
    let granted = |(text, read_only): &(&str, bool)| GrantedPath { pattern: (*text).into(), read_only: *read_only };
    let sync = PathRights::Paths(paths.iter().map(granted).collect());
    claims(AccessibleRooms::All, Rights { sync, ..Default::default() })
}

#[test]
fn default_rights_deny_every_operation() {
    let queue = "jobs".parse().expect("a queue");
    let nothing = claims(AccessibleRooms::All, Rights::default());
    assert!(!nothing.may_read_rooms() && !nothing.may_write_rooms() && !nothing.may_list_rooms());
    assert!(
        !nothing.may_send_to_queue(&queue) && !nothing.may_receive_from_queue(&queue) && !nothing.may_list_queues()
    );
    assert!(!nothing.may_broadcast() && !nothing.may_list_participants());
    assert!(!nothing.may_send_messages() && !nothing.may_read_messages());
    assert!(!nothing.may_open_document(&path("notes/a")) && !nothing.may_edit_document(&path("notes/a")));
}

#[test]
fn admin_has_all_rights_but_only_in_granted_rooms() {
    let (mine, other): (RoomName, RoomName) = ("mine".parse().expect("a room"), "other".parse().expect("a room"));
    let admin = claims(AccessibleRooms::One(mine.clone()), Rights::admin());
    assert!(admin.may_write_rooms() && admin.may_send_to_queue(&"jobs".parse().expect("a queue")));
    assert!(admin.may_broadcast() && admin.may_list_participants());
    assert!(admin.may_send_messages() && admin.may_read_messages());
    assert!(admin.may_open_document(&path("notes/a")) && admin.may_edit_document(&path("notes/a")));
    assert!(admin.covers_room(&mine) && !admin.covers_room(&other) && !admin.may_list_rooms());
}

#[test]
fn queue_grant_matches_only_the_exact_name() {
    let only = Queues::Only(BTreeSet::from(["jobs".parse().expect("a queue")]));
    let rights = Rights { queues: QueueRights { send: only, ..Default::default() }, ..Default::default() };
    let claims = claims(AccessibleRooms::All, rights);
    assert!(claims.may_send_to_queue(&"jobs".parse().expect("a queue")));
    assert!(!claims.may_send_to_queue(&"jobs2".parse().expect("a queue")));
    assert!(!claims.may_receive_from_queue(&"jobs".parse().expect("a queue")));
}

#[test]
fn messaging_send_right_does_not_imply_other_messaging_rights() {
    let messaging = MessagingRights { send: true, ..Default::default() };
    let sender = claims(AccessibleRooms::All, Rights { messaging, ..Default::default() });
    assert!(sender.may_send_messages() && !sender.may_broadcast());
    assert!(!sender.may_read_messages() && !sender.may_list_participants());
}

#[test]
fn first_matching_path_pattern_decides_access() {
    let claims = syncing(&[("notes/private", true), ("notes/*", false), ("*", true)]);
    for (text, edits) in [("notes/private", false), ("notes/private/a", true), ("notes/b", true), ("other", false)] {
        assert_eq!(
            (claims.may_open_document(&path(text)), claims.may_edit_document(&path(text))),
            (true, edits),
            "{text}"
        );
    }
    let shadowed = syncing(&[("notes/*", true), ("notes/mine", false)]);
    assert!(shadowed.may_open_document(&path("notes/mine")) && !shadowed.may_edit_document(&path("notes/mine")));
}

#[test]
fn path_pattern_matches_exactly_unless_it_ends_in_a_star() {
    let claims = syncing(&[("notes", false), ("a*b", false), ("log/2*", false)]);
    for text in ["notes", "a*b", "log/2", "log/2024/x"] {
        assert!(claims.may_edit_document(&path(text)), "{text}");
    }
    for text in ["notes/a", "Notes", "note", "axb", "log/1", "log"] {
        assert!(!claims.may_open_document(&path(text)), "{text}");
    }
}

#[test]
fn document_rights_can_grant_all_documents_or_none() {
    let all = claims(AccessibleRooms::All, Rights { sync: PathRights::All, ..Default::default() });
    assert!(all.may_open_document(&path("a")) && all.may_edit_document(&path("a")) && all.may_open_any_document());
    let none = syncing(&[]);
    assert!(
        !none.may_open_document(&path("a")) && !none.may_edit_document(&path("a")) && !none.may_open_any_document()
    );
    assert!(syncing(&[("a", true)]).may_open_any_document());
    assert!(claims(AccessibleRooms::All, Rights::admin()).may_open_any_document());
    assert!(!claims(AccessibleRooms::All, Rights::default()).may_open_any_document());
}

/// Returns claims with the scope `state` for these patterns, each with its `read_only` flag.
fn claims_with_state_paths(paths: &[(&str, bool)]) -> Claims {
    claims(AccessibleRooms::All, Rights { state: syncing(paths).rights.sync, ..Default::default() })
}

/// Returns whether the claims allow reading the key, and whether they allow writing it.
fn entry_access(claims: &Claims, key: &str) -> (bool, bool) {
    let key = key.parse().expect("a key");
    (claims.may_read_state_entry(&key), claims.may_write_state_entry(&key))
}

fn may_list(claims: &Claims, prefix: &str) -> bool {
    claims.may_read_state_entries_with_prefix(&prefix.parse().expect("a prefix"))
}

#[test]
fn admin_and_unrestricted_state_rights_grant_every_key_and_prefix() {
    for claims in [
        claims(AccessibleRooms::All, Rights::admin()),
        claims(AccessibleRooms::All, Rights { state: PathRights::All, ..Default::default() }),
        claims_with_state_paths(&[("*", false)]),
    ] {
        assert_eq!(entry_access(&claims, "a"), (true, true));
        assert!(may_list(&claims, "") && may_list(&claims, "a/") && claims.may_read_any_state_entry());
    }
}

#[test]
fn state_access_is_denied_with_default_rights_only_sync_rights_or_no_state_paths() {
    let default = claims(AccessibleRooms::All, Rights::default());
    for claims in [default, syncing(&[("*", false)]), claims_with_state_paths(&[])] {
        assert_eq!(entry_access(&claims, "a"), (false, false));
        assert!(!may_list(&claims, "") && !may_list(&claims, "a/") && !claims.may_read_any_state_entry());
    }
}

#[test]
fn first_matching_state_path_decides_access_to_a_key() {
    let claims =
        claims_with_state_paths(&[("locks/main", true), ("locks/*", false), ("config/*", true), ("config/a", false)]);
    for (key, expected) in [
        ("locks/main", (true, false)),
        ("locks/main/a", (true, true)),
        ("locks/", (true, true)),
        ("config/a", (true, false)),
        ("locks", (false, false)),
        ("Locks/a", (false, false)),
    ] {
        assert_eq!(entry_access(&claims, key), expected, "{key}");
    }
}

#[test]
fn state_permission_for_one_key_does_not_allow_longer_keys_or_prefix_listing() {
    let claims = claims_with_state_paths(&[("phase", false)]);
    assert_eq!(entry_access(&claims, "phase"), (true, true));
    assert_eq!(entry_access(&claims, "phase2"), (false, false));
    assert!(claims.may_read_any_state_entry() && !may_list(&claims, "phase"));
}

#[test]
fn prefix_is_not_writable_if_a_key_under_it_is_read_only() {
    let claims = claims_with_state_paths(&[("config/main", true), ("config/old/*", true), ("config/*", false)]);
    let may_write = |prefix: &str| claims.may_write_state_entries_with_prefix(&prefix.parse().expect("a prefix"));
    assert_eq!(["", "config/", "config/m", "config/o", "config/old/a"].map(may_write), [false; 5]);
    assert!(may_write("config/new/"));
}

#[test]
fn prefix_is_readable_only_if_one_granted_path_covers_every_key_under_the_prefix() {
    let claims = claims_with_state_paths(&[("config/main", false), ("config/*", true)]);
    for prefix in ["config/", "config/main", "config/a/b"] {
        assert!(may_list(&claims, prefix), "{prefix}");
    }
    for prefix in ["", "c", "config", "other/", "*"] {
        assert!(!may_list(&claims, prefix), "{prefix}");
    }
}

#[test]
fn roles_round_trip_through_strings() {
    for role in [Role::User, Role::Agent, Role::Tool] {
        assert_eq!(role.to_string().parse(), Ok(role));
    }
    for text in ["", "User", "admin"] {
        assert_eq!(text.parse::<Role>(), Err(UnknownRole));
    }
}
