//! Adds the hidden aliases of commands, and gives the common flags one name.
//!
//! An alias must not destroy more than its word says. So `create` is never an alias of a command that replaces, and
//! `room table delete` stays the deletion of rows.

use clap::{Arg, Command};

/// Commands with their other names: the other of singular and plural, the API's noun, or the common verb. A name that a
/// release showed is at the command's definition instead.
pub(super) const ALIASES: &[(&str, &[&str])] = &[
    ("backup", &["backups"]),
    ("backup prune", &["delete"]),
    ("completions", &["completion"]),
    ("context", &["contexts"]),
    ("keys", &["key", "api-keys", "api-key"]),
    ("keys revoke", &["delete"]),
    ("mailboxes", &["mailbox", "mail"]),
    ("node", &["nodes", "hosts"]),
    ("node remove", &["delete"]),
    ("participants", &["participant"]),
    ("pools configure", &["update"]),
    ("projects", &["project"]),
    ("providers", &["provider", "identity-providers", "identity-provider"]),
    ("providers put", &["update"]),
    ("quota", &["quotas"]),
    ("quota set", &["update", "put"]),
    ("revocations", &["revocation"]),
    ("room commit", &["commits"]),
    ("room container", &["containers"]),
    ("room container image", &["images"]),
    ("room container run", &["create"]),
    ("room documents", &["document"]),
    ("room documents patch", &["update"]),
    ("room files", &["file"]),
    ("room files get", &["download"]),
    ("room files move", &["rename"]),
    ("room files put", &["update", "upload"]),
    ("room history events", &["list"]),
    ("room keys", &["key", "room-keys", "room-key"]),
    ("room keys revoke", &["delete"]),
    ("room memory", &["memories"]),
    ("room participants", &["participant"]),
    ("room queue", &["queues"]),
    ("room queue tail", &["watch"]),
    ("room secrets", &["secret"]),
    ("room secrets put", &["update"]),
    ("room sql", &["databases", "database"]),
    ("room sql backup", &["export"]),
    ("room sql delete", &["drop"]),
    ("room sql run", &["execute"]),
    ("room state", &["entries", "entry"]),
    ("room streams get", &["read"]),
    ("room table", &["tables"]),
    ("room table branch", &["branches"]),
    ("room table update", &["update-rows"]),
    ("room tools", &["tool", "toolkits", "toolkit"]),
    ("routes", &["route"]),
    ("runs", &["run"]),
    ("runs start", &["create"]),
    ("schedules", &["schedule"]),
    ("services", &["service"]),
    ("services deploy", &["update"]),
    ("tables", &["table-server"]),
    ("token", &["tokens"]),
    ("token inspect", &["get"]),
    ("token revoke", &["delete"]),
    ("trash restore", &["undelete"]),
    ("webhooks", &["webhook"]),
];

/// Released names of flags, each with the name that the help shows and the name of its value.
pub(super) const RENAMED_FLAGS: &[(&str, &str, Option<&str>)] = &[
    ("max", "limit", Some("COUNT")),
    ("expires", "ttl", Some("TTL")),
    ("invite-expires", "invite-ttl", Some("TTL")),
    ("watch", "follow", None),
];

pub(super) fn apply(command: Command, path: &str) -> Command {
    let aliases = ALIASES.iter().filter(|(of, _)| *of == path).flat_map(|(_, aliases)| aliases.iter().copied());
    command.aliases(aliases).mut_args(|flag| add_short(rename(flag)))
}

fn rename(flag: Arg) -> Arg {
    match RENAMED_FLAGS.iter().find(|(released, ..)| flag.get_long() == Some(*released)) {
        Some(&(released, shown, Some(value))) => flag.long(shown).alias(released).value_name(value),
        Some(&(released, shown, None)) => flag.long(shown).alias(released),
        None => flag,
    }
}

fn add_short(flag: Arg) -> Arg {
    match flag.get_long() {
        Some("output") => flag.short('o'),
        Some("follow") => flag.short('f'),
        _ => flag,
    }
}
