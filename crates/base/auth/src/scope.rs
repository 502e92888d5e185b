//! Converts between `Rights` and the JSON object `api` in a token, which lists the token's permissions in one section
//! per feature. The JSON format comes from MeshAgent, another product with rooms. Conclave adds the sections `rooms`
//! and `state`, the right `messaging.read`, and the sections that the module [`later_sections`] handles.
//!
//! If a section is absent, the token has no access to that feature. Within a section, a list of names or paths
//! restricts the access. If that list is absent or null, all names or paths are allowed. Sections for features that
//! this version of Conclave does not have are ignored.

mod known_fields;
mod later_sections;
mod queues;
mod strict;

use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize};

use crate::claims::{GrantedPath, MessagingRights, PathRights, QueueRights, Rights, RoomRights};
pub(crate) use known_fields::check_fields;
use later_sections::ScopeSectionsAddedLater;
use queues::QueuesSection;
pub(crate) use strict::with_denials;

#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct ApiGrantJson {
    #[serde(skip_serializing_if = "Option::is_none", default)]
    rooms: Option<RoomsSection>,
    #[serde(skip_serializing_if = "Option::is_none", default)]
    queues: Option<QueuesSection>,
    #[serde(skip_serializing_if = "Option::is_none", default)]
    messaging: Option<MessagingSection>,
    #[serde(skip_serializing_if = "Option::is_none", default)]
    sync: Option<DocumentRightsJson>,
    #[serde(skip_serializing_if = "Option::is_none", default, deserialize_with = "state_section_from_object")]
    state: Option<KeyValueRightsJson>,
    #[serde(skip_serializing_if = "Option::is_none", default)]
    admin: Option<AdminSection>,
    #[serde(flatten)]
    later: ScopeSectionsAddedLater,
}

#[derive(Debug, Serialize, Deserialize)]
struct RoomsSection {
    #[serde(default = "granted")]
    read: bool,
    #[serde(default)]
    write: bool,
    #[serde(default = "granted")]
    list: bool,
}

#[derive(Debug, Serialize, Deserialize)]
struct MessagingSection {
    #[serde(default = "granted")]
    broadcast: bool,
    #[serde(default = "granted")]
    list: bool,
    #[serde(default = "granted")]
    send: bool,
    #[serde(default = "granted")]
    read: bool,
}

#[derive(Debug, Serialize, Deserialize)]
struct DocumentRightsJson {
    #[serde(default)]
    paths: Option<Vec<PathGrant>>,
}

/// Permissions on a room's key-value store, with the same fields as [`DocumentRightsJson`]. Unknown fields are
/// rejected. If they were ignored, a misspelled `paths` would count as absent, and an absent `paths` grants all keys.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct KeyValueRightsJson {
    #[serde(default)]
    paths: Option<Vec<StrictPathGrant>>,
}

/// Has the same fields as [`PathGrant`], but refuses unknown fields. Otherwise a misspelled `read_only` would be
/// ignored, and the grant would allow writes.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct StrictPathGrant {
    path: String,
    #[serde(default)]
    read_only: bool,
}

/// Deserializes the `state` section of a scope, and accepts only a JSON object. By default Serde also reads a struct
/// from an array. It would read `[]` as a section without path restrictions, which grants all keys.
fn state_section_from_object<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Option<KeyValueRightsJson>, D::Error> {
    let object = Option::<serde_json::Map<String, serde_json::Value>>::deserialize(deserializer)?;
    object.map(|object| serde_json::from_value(object.into()).map_err(D::Error::custom)).transpose()
}

#[derive(Debug, Serialize, Deserialize)]
struct PathGrant {
    path: String,
    #[serde(default)]
    read_only: bool,
}

#[derive(Debug, Serialize, Deserialize)]
struct AdminSection {
    /// MeshAgent's only switch in this section. If it is false, the section grants nothing.
    #[serde(skip_serializing, default = "granted")]
    config: bool,
}

fn granted() -> bool {
    true
}

impl ApiGrantJson {
    /// Returns the granted rights, or `None` if the grant contains an invalid queue name. Repairing or skipping the
    /// invalid name could grant more or less than the token's issuer intended.
    pub(crate) fn rights(&self) -> Option<Rights> {
        let rooms = self.rooms.as_ref().map(|section| RoomRights {
            read: section.read,
            write: section.write,
            list: section.list,
        });
        let queues = match &self.queues {
            None => QueueRights::default(),
            Some(section) => section.rights()?,
        };
        let messaging = self.messaging.as_ref().map(|section| MessagingRights {
            broadcast: section.broadcast,
            list: section.list,
            send: section.send,
            read: section.read,
        });
        Some(Rights {
            admin: self.admin.as_ref().is_some_and(|section| section.config),
            rooms: rooms.unwrap_or_default(),
            queues,
            messaging: messaging.unwrap_or_default(),
            sync: self.sync.as_ref().map_or(PathRights::None, |section| {
                path_rights_from_grants(&section.paths, |grant| (&grant.path, grant.read_only))
            }),
            state: self.state.as_ref().map_or(PathRights::None, |section| {
                path_rights_from_grants(&section.paths, |grant| (&grant.path, grant.read_only))
            }),
            ..self.later.rights()
        })
    }

    pub(crate) fn of(rights: &Rights) -> ApiGrantJson {
        let RoomRights { read, write, list } = rights.rooms;
        let MessagingRights { broadcast, list: participants, send, read: receive } = rights.messaging;
        ApiGrantJson {
            rooms: Some(RoomsSection { read, write, list }),
            queues: (rights.queues != QueueRights::default()).then(|| QueuesSection::of(&rights.queues)),
            messaging: (rights.messaging != MessagingRights::default()).then_some(MessagingSection {
                broadcast,
                list: participants,
                send,
                read: receive,
            }),
            sync: path_rights_to_grant_section(
                &rights.sync,
                |path, read_only| PathGrant { path, read_only },
                |paths| DocumentRightsJson { paths },
            ),
            state: path_rights_to_grant_section(
                &rights.state,
                |path, read_only| StrictPathGrant { path, read_only },
                |paths| KeyValueRightsJson { paths },
            ),
            admin: rights.admin.then_some(AdminSection { config: true }),
            later: ScopeSectionsAddedLater::of(rights),
        }
    }
}

fn path_rights_from_grants<G>(grants: &Option<Vec<G>>, path_and_read_only: fn(&G) -> (&str, bool)) -> PathRights {
    let granted = |(path, read_only): (&str, bool)| GrantedPath { pattern: path.into(), read_only };
    match grants {
        None => PathRights::All,
        Some(paths) => PathRights::Paths(paths.iter().map(path_and_read_only).map(granted).collect()),
    }
}

fn path_rights_to_grant_section<G, S>(
    rights: &PathRights,
    new_grant: fn(String, bool) -> G,
    section: fn(Option<Vec<G>>) -> S,
) -> Option<S> {
    let grant = |granted: &GrantedPath| new_grant(granted.pattern.to_string(), granted.read_only);
    match rights {
        PathRights::None => None,
        PathRights::All => Some(section(None)),
        PathRights::Paths(paths) => Some(section(Some(paths.iter().map(grant).collect()))),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::Queues;

    #[test]
    fn section_that_names_submit_grants_nothing_else() {
        let grant = ApiGrantJson::deserialize(serde_json::json!({"queues": {"submit": ["orders"]}})).unwrap();
        assert_eq!(grant.rights().unwrap().to_scopes(), ["queues.submit=orders"]);
    }

    #[test]
    fn signal_is_a_right_of_its_own() {
        let queue = "refunds".parse().unwrap();
        let named = rights(r#"{"queues": {"signal": ["ref*"], "patterns": true}}"#);
        assert_eq!(named.to_scopes(), ["queues.signal=ref*"]);
        assert!(named.may_signal_queue(&queue) && !named.may_signal_queue(&"orders".parse().unwrap()));
        assert_eq!(ApiGrantJson::of(&named).rights(), Some(named));
        assert_eq!(rights(r#"{"queues": {"signal": []}}"#), Rights::default());
        assert!(!rights(r#"{"queues": {}}"#).may_signal_queue(&queue));
        assert!(rights(r#"{"admin": {}}"#).may_signal_queue(&queue));
    }

    fn rights(json: &str) -> Rights {
        let scope: ApiGrantJson = serde_json::from_str(json).expect("a scope");
        scope.rights().expect("valid names")
    }

    #[test]
    fn absent_grant_section_denies_access_and_empty_section_grants_defaults() {
        assert_eq!(rights("{}"), Rights::default());
        let rooms = rights(r#"{"rooms": {}}"#);
        assert_eq!(rooms.rooms, RoomRights { read: true, write: false, list: true });
        assert_eq!(rooms.queues, QueueRights::default());
        let queues = rights(r#"{"queues": {}}"#);
        assert_eq!(
            queues.queues,
            QueueRights {
                submit: Queues::None,
                signal: Queues::None,
                list_only: Queues::None,
                send: Queues::All,
                receive: Queues::All,
                read: Queues::None,
                list: true
            }
        );
        let messaging = rights(r#"{"messaging": {}}"#);
        assert_eq!(messaging.messaging, MessagingRights { broadcast: true, list: true, send: true, read: true });
        assert_eq!(messaging.sync, PathRights::None);
        for all in [r#"{"sync": {}}"#, r#"{"sync": {"paths": null}}"#] {
            assert_eq!(rights(all), Rights { sync: PathRights::All, ..Default::default() });
        }
        assert!(rights(r#"{"admin": {"config": true}}"#).admin);
    }

    #[test]
    fn queue_name_lists_restrict_queue_rights() {
        let rights =
            rights(r#"{"queues": {"send": ["a", "b"], "receive": [], "list": false}, "storage": {"paths": 1}}"#);
        let names = ["a", "b"].map(|name| name.parse().expect("a queue"));
        assert_eq!(rights.queues.send, Queues::Only(BTreeSet::from(names)));
        assert_eq!((rights.queues.receive, rights.queues.list), (Queues::None, false));
    }

    #[test]
    fn messaging_and_document_rights_round_trip_through_json() {
        let rights = rights(
            r#"{"messaging": {"broadcast": false, "read": false},
                "sync": {"paths": [{"path": "a", "read_only": true}, {"path": "b/*"}]}}"#,
        );
        assert_eq!(rights.messaging, MessagingRights { broadcast: false, list: true, send: true, read: false });
        let granted = |path: &str, read_only| GrantedPath { pattern: path.into(), read_only };
        assert_eq!(rights.sync, PathRights::Paths(vec![granted("a", true), granted("b/*", false)]));
        assert_eq!(ApiGrantJson::of(&rights).rights(), Some(rights));
    }

    #[test]
    fn every_form_of_document_rights_round_trips_through_json() {
        let some = vec![GrantedPath { pattern: "a*".into(), read_only: true }];
        for sync in [PathRights::None, PathRights::All, PathRights::Paths(vec![]), PathRights::Paths(some)] {
            let rights = Rights { sync, ..Default::default() };
            let json = serde_json::to_string(&ApiGrantJson::of(&rights)).expect("plain JSON");
            assert_eq!(self::rights(&json), rights, "{json}");
        }
    }

    #[test]
    fn state_grant_without_paths_allows_all_keys_and_a_null_state_grant_allows_none() {
        for all in [r#"{"state": {}}"#, r#"{"state": {"paths": null}}"#] {
            assert_eq!(rights(all), Rights { state: PathRights::All, ..Default::default() });
        }
        assert_eq!(rights(r#"{"state": null}"#), Rights::default());
    }

    #[test]
    fn every_kind_of_state_permission_round_trips_through_json() {
        let granted = |path: &str, read_only| GrantedPath { pattern: path.into(), read_only };
        let some = vec![granted("locks/main", true), granted("locks/*", false)];
        for state in [PathRights::None, PathRights::All, PathRights::Paths(vec![]), PathRights::Paths(some)] {
            let rights = Rights { state, ..Default::default() };
            let json = serde_json::to_string(&ApiGrantJson::of(&rights)).expect("plain JSON");
            assert_eq!(self::rights(&json), rights, "{json}");
        }
    }

    #[test]
    fn misspelled_field_in_the_state_section_is_refused_and_named_in_the_error() {
        let error = serde_json::from_str::<ApiGrantJson>(r#"{"state": {"pahts": []}}"#).expect_err("an unknown field");
        assert!(error.to_string().contains("pahts"), "{error}");
    }

    #[test]
    fn api_grant_with_an_invalid_queue_name_is_rejected() {
        let scope: ApiGrantJson = serde_json::from_str(r#"{"queues": {"send": ["a/b"]}}"#).expect("a scope");
        assert_eq!(scope.rights(), None);
    }
}
