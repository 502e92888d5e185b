//! Converts between `Rights` and lists of scope names, such as `queues.send` or `sync.read=notes/*`.
//!
//! The command line, the API, room keys and the rules of identity providers all write permissions in this form.

use conclave_proto::status::ApiError;

use crate::claims::{GrantedPath, PathPattern, PathRights, Queues, Rights};

/// The valid scopes, as listed in the error for an unknown scope.
pub const SCOPES: &str = "admin, read, rooms.read, rooms.write, rooms.list, queues.send, queues.send=QUEUE, \
                          queues.submit, queues.submit=QUEUE, queues.receive, queues.receive=QUEUE, queues.read, \
                          queues.read=QUEUE, queues.signal, queues.signal=QUEUE, queues.list, queues.list=QUEUE, \
                          messaging.broadcast, messaging.send, messaging.read, \
                          messaging.list, sync, sync=PATH, sync.read=PATH, state, state=KEY, state.read=KEY, files, \
                          files=PATH, files.read=PATH, calls.call, calls.call=TOOLKIT, calls.serve, manage, \
                          manage=SERVICE, manage.read=SERVICE, models, models=MODEL, sql, sql=NAME, sql.read=NAME, \
                          tables, tables=NAME, tables.read=NAME, memory, memory=NAME, memory.read=NAME, secrets, \
                          secrets=NAME, secrets.read=NAME, streams, streams=PATH, streams.read=PATH, \
                          keys, purge, usage, mesh, mesh.watch";

/// The scope that stands for [`READING_SCOPES`].
const READ: &str = "read";

const READING_SCOPES: [&str; 13] = [
    "rooms.read",
    "rooms.list",
    "queues.read",
    "queues.list",
    "messaging.read",
    "messaging.list",
    "sync.read=*",
    "state.read=*",
    "files.read=*",
    "streams.read=*",
    "sql.read=*",
    "tables.read=*",
    "memory.read=*",
];

/// Follows a queue's name whose last character is a literal `*`. No name contains it.
const LITERAL_MARK: char = '/';
/// Maximum number of scopes in one request field.
pub const MAX_SCOPES: usize = 64;
/// Maximum total length of the scopes in one request field.
pub const MAX_SCOPES_BYTES: usize = 4 << 10;

/// Error for a text that is not a scope.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("scope {0:?} is not one of {SCOPES}")]
pub struct UnknownScope(pub String);

impl Rights {
    /// Returns the rights that the scopes grant together. An empty list grants nothing. Paths keep their order, because
    /// an access check uses the first path that matches.
    pub fn from_scopes(scopes: &[impl AsRef<str>]) -> Result<Rights, UnknownScope> {
        let mut rights = Rights::default();
        let scopes = || scopes.iter().map(AsRef::as_ref);
        // `read` comes last, so that it makes no other scope read-only.
        let reading = scopes().any(|scope| scope == READ).then_some(READING_SCOPES).into_iter().flatten();
        for scope in scopes().filter(|scope| *scope != READ).chain(reading) {
            rights.grant(scope).ok_or_else(|| UnknownScope(scope.to_owned()))?;
        }
        let of_queues = || scopes().filter(|scope| scope.starts_with("queues."));
        if of_queues().any(|scope| scope.ends_with('*')) {
            // A token's queues are either all patterns or all literal.
            if let Some(literal) = of_queues().find(|scope| scope.ends_with(LITERAL_MARK)) {
                return Err(UnknownScope(literal.to_owned()));
            }
            for (_, queues) in rights.queue_rights_by_scope_name() {
                *queues = std::mem::take(queues).into_patterns();
            }
        }
        Ok(rights)
    }

    /// Like [`Rights::from_scopes`], for the field `field` of a request. Also checks the number and size of the scopes.
    pub fn from_request_scopes(field: &str, scopes: &[String]) -> Result<Rights, ApiError> {
        let bytes = scopes.iter().map(String::len).sum();
        for (limit, actual) in [(MAX_SCOPES, scopes.len()), (MAX_SCOPES_BYTES, bytes)] {
            if actual > limit {
                return Err(ApiError::too_large(field, limit, actual));
            }
        }
        Rights::from_scopes(scopes).map_err(|UnknownScope(scope)| {
            let start: String = scope.chars().take(64).collect();
            ApiError::field_invalid(field, &format!("has {start:?}, which is not one of {SCOPES}"))
        })
    }

    /// Returns the scopes that grant these rights.
    pub fn to_scopes(&self) -> Vec<String> {
        let mut rights = self.clone();
        let flags = rights.flags().into_iter().filter(|(_, granted)| **granted);
        let mut scopes: Vec<String> = flags.map(|(name, _)| name.to_owned()).collect();
        for (name, queues) in rights.queue_rights_by_scope_name() {
            match queues {
                Queues::None => {}
                Queues::All => scopes.push(name.to_owned()),
                Queues::Only(queues) => scopes.extend(queues.iter().map(|queue| match queue.as_str().ends_with('*') {
                    true => format!("{name}={queue}{LITERAL_MARK}"),
                    false => format!("{name}={queue}"),
                })),
                Queues::Patterns(queues) => scopes.extend(queues.iter().map(|queue| format!("{name}={queue}"))),
            }
        }
        for (name, paths) in rights.path_rights_by_scope_name() {
            match paths {
                PathRights::None => {}
                PathRights::All => scopes.push(name.to_owned()),
                PathRights::Paths(paths) => scopes.extend(paths.iter().map(|GrantedPath { pattern, read_only }| {
                    format!("{name}{}={pattern}", if *read_only { ".read" } else { "" })
                })),
            }
        }
        scopes
    }

    /// Adds one scope. Returns `None` if the scope is unknown.
    fn grant(&mut self, scope: &str) -> Option<()> {
        let (name, argument) = scope.split_once('=').map_or((scope, None), |(name, argument)| (name, Some(argument)));
        if let Some(flag) = named(self.flags(), scope) {
            *flag = true;
        } else if let Some(queues) = named(self.queue_rights_by_scope_name(), name) {
            let literal =
                argument.and_then(|queue| queue.strip_suffix(LITERAL_MARK)).filter(|queue| queue.ends_with('*'));
            match (literal.or(argument).map(str::parse).transpose().ok()?, &mut *queues) {
                (None, _) | (_, Queues::All) => *queues = Queues::All,
                (Some(queue), Queues::None) => *queues = Queues::Only([queue].into()),
                (Some(queue), Queues::Only(names) | Queues::Patterns(names)) => names.extend([queue]),
            }
        } else {
            let readable = name
                .strip_suffix(".read")
                .filter(|name| argument.is_some() && !["calls.call", "models"].contains(name));
            let paths = named(self.path_rights_by_scope_name(), readable.unwrap_or(name))?;
            let granted = |path| GrantedPath { pattern: PathPattern::from(path), read_only: readable.is_some() };
            match (argument.map(granted), &mut *paths) {
                // The first match decides, so earlier read-only patterns must stay in force.
                (None, PathRights::Paths(list)) if list.iter().any(|path| path.read_only) => {
                    list.push(GrantedPath { pattern: PathPattern::from("*"), read_only: false });
                }
                (None, _) | (_, PathRights::All) => *paths = PathRights::All,
                (Some(path), PathRights::None) => *paths = PathRights::Paths(vec![path]),
                (Some(path), PathRights::Paths(list)) => list.push(path),
            }
        }
        Some(())
    }

    fn flags(&mut self) -> [(&'static str, &mut bool); 15] {
        [
            ("admin", &mut self.admin),
            ("rooms.read", &mut self.rooms.read),
            ("rooms.write", &mut self.rooms.write),
            ("rooms.list", &mut self.rooms.list),
            ("queues.list", &mut self.queues.list),
            ("messaging.broadcast", &mut self.messaging.broadcast),
            ("messaging.send", &mut self.messaging.send),
            ("messaging.read", &mut self.messaging.read),
            ("messaging.list", &mut self.messaging.list),
            ("calls.serve", &mut self.calls.serve),
            ("keys", &mut self.keys),
            ("purge", &mut self.purge),
            ("usage", &mut self.usage),
            ("mesh", &mut self.mesh),
            ("mesh.watch", &mut self.mesh_watch),
        ]
    }

    fn queue_rights_by_scope_name(&mut self) -> [(&'static str, &mut Queues); 6] {
        [
            ("queues.send", &mut self.queues.send),
            ("queues.receive", &mut self.queues.receive),
            ("queues.read", &mut self.queues.read),
            ("queues.submit", &mut self.queues.submit),
            ("queues.signal", &mut self.queues.signal),
            ("queues.list", &mut self.queues.list_only),
        ]
    }

    fn path_rights_by_scope_name(&mut self) -> [(&'static str, &mut PathRights); 11] {
        [
            ("sync", &mut self.sync),
            ("state", &mut self.state),
            ("files", &mut self.files),
            ("streams", &mut self.streams),
            ("manage", &mut self.manage),
            ("sql", &mut self.sql),
            ("tables", &mut self.tables),
            ("memory", &mut self.memory),
            ("models", &mut self.models),
            ("calls.call", &mut self.calls.call),
            ("secrets", &mut self.secrets),
        ]
    }
}

fn named<T>(list: impl IntoIterator<Item = (&'static str, T)>, wanted: &str) -> Option<T> {
    list.into_iter().find(|(name, _)| *name == wanted).map(|(_, value)| value)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::MessagingRights;

    fn path(text: &str, read_only: bool) -> GrantedPath {
        GrantedPath { pattern: text.into(), read_only }
    }

    #[test]
    fn star_is_a_pattern_unless_it_is_marked_as_literal() {
        for (scope, covers) in [("queues.send=user-*", true), ("queues.send=user-*/", false)] {
            let rights = Rights::from_scopes(&[scope]).unwrap();
            assert_eq!(rights.may_send_to_queue(&"user-1".parse().unwrap()), covers);
            assert_eq!(rights.to_scopes(), [scope]);
        }
    }

    #[test]
    fn every_listed_scope_grants_exactly_itself() {
        for scope in SCOPES.split(", ").filter(|scope| *scope != READ).map(str::to_lowercase) {
            assert_eq!(Rights::from_scopes(&[&scope]).unwrap().to_scopes(), [scope]);
        }
        assert_eq!(Rights::owner().to_scopes(), ["admin", "keys", "purge", "secrets"]);
    }

    #[test]
    fn scope_paths_keep_their_order_and_a_scope_without_a_path_covers_all_paths() {
        let rights = Rights::from_scopes(&["messaging.read", "state.read=config/*", "state=locks/a=b"]).unwrap();
        let state = PathRights::Paths(vec![path("config/*", true), path("locks/a=b", false)]);
        let messaging = MessagingRights { read: true, ..Default::default() };
        assert_eq!(rights, Rights { messaging, state, ..Default::default() });
        assert_eq!(Rights::from_scopes(&["sync", "sync.read=a"]).unwrap().sync, PathRights::All);
        assert_eq!(Rights::from_scopes(&["queues.send=a", "queues.send"]).unwrap().queues.send, Queues::All);
    }

    #[test]
    fn scope_without_a_path_keeps_earlier_patterns_read_only() {
        for name in ["sync", "state", "files", "secrets"] {
            let read_only = format!("{name}.read=config/*");
            let rights = Rights::from_scopes(&[read_only.as_str(), name]).unwrap();
            assert_eq!(rights.to_scopes(), [read_only, format!("{name}=*")]);
        }
    }

    #[test]
    fn unknown_scope_error_lists_the_valid_scopes() {
        for scope in ["", "message.read", "sync.write=a", "sync.read", "queues.send=", "admin=a", "calls.call.read=a"] {
            let refused = Rights::from_scopes(&[scope]).expect_err(scope).to_string();
            assert!(refused.contains(scope) && refused.ends_with(SCOPES), "{refused}");
        }
    }

    #[test]
    fn too_many_or_too_long_scopes_in_a_request_are_refused() {
        let rows = [vec!["sync".to_owned(); MAX_SCOPES + 1], vec![format!("sync={}", "a".repeat(MAX_SCOPES_BYTES))]];
        for scopes in rows {
            let refused = Rights::from_request_scopes("scopes", &scopes).unwrap_err();
            assert!(refused.message.starts_with("scopes is over its limit"), "{}", refused.message);
        }
    }
}
