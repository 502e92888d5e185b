//! Flags of `conclave room state …`.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand, ValueEnum, value_parser};
use conclave_types::limits::{ENTRY_TTL_RANGE_MS, MAX_CHANGES_RANGE, MAX_ENTRIES_RANGE, STATE_BYTES_RANGE};
use conclave_types::{EntryKey, KeyPrefix, RoomName};

use super::client::{json, parse_key_value_pair};
use super::duration;
use super::events::FollowArgs;

/// Builds the "Examples:" section of a help text. Each element of `arguments` becomes one line that starts with
/// `conclave room state`.
fn examples(arguments: &[&str]) -> String {
    arguments.iter().fold("Examples:".to_owned(), |text, arguments| text + "\n  conclave room state " + arguments)
}

#[derive(Debug, Clone, Subcommand)]
pub enum StateCommand {
    /// Show one entry; exits with status 4 if the entry is absent
    #[command(after_help = examples(&["get my-room game/phase", "get my-room game/map --field value > map.png"]))]
    Get(GetEntryArgs),
    /// Create an entry, or replace its value, headers and time to live
    #[command(after_help = examples(&[
        "put my-room game/phase lobby",
        "put my-room game/map --file map.png --header type=image/png",
        "put my-room locks/report ann --if-absent --ttl 30s --field revision",
    ]))]
    // The generated usage line would show the value first.
    #[command(override_usage = "conclave room state put [OPTIONS] <ROOM> <KEY> \
                                <VALUE|--text <TEXT>|--json <JSON>|--file <FILE>>")]
    Put(Box<PutEntryArgs>),
    /// Add a number to an entry whose value is a decimal integer; an absent entry counts as 0
    #[command(after_help = examples(&["add my-room game/visits", "add my-room game/seats -1 --field sum"]))]
    Add(AddToEntryArgs),
    /// Delete an entry; also succeeds if the entry is absent
    #[command(after_help = examples(&["delete my-room game/phase", "delete my-room locks/report --if-revision 7"]))]
    Delete(DeleteEntryArgs),
    /// List the entries under a prefix in key order
    #[command(after_help = examples(&["list my-room", "list my-room game/ --keys-only"]))]
    List(ListEntriesArgs),
    /// Print the selected entries (a key prefix or one key), then print each change to them until interrupted
    #[command(after_help = examples(&["watch my-room game/", "watch my-room --key game/phase --after 7 --limit 1"]))]
    Watch {
        #[command(flatten)]
        selection: KeySelectionArgs,
        #[command(flatten)]
        follow: FollowArgs,
    },
    /// List the stored history of changes to state entries, oldest first
    #[command(after_help = examples(&["history my-room --key game/phase", "history my-room game/ --after 7"]))]
    History {
        #[command(flatten)]
        selection: KeySelectionArgs,
        /// Show only changes after this room revision
        #[arg(long, alias = "after", value_name = "REVISION", default_value_t = 0)]
        after_revision: u64,
    },
    /// Show the size and the limits of the room's key-value state; if flags give new limits, set them first
    #[command(after_help = examples(&["limits my-room", "limits my-room --max-entries 500000 --max-changes 50000"]))]
    Limits(StateLimitsArgs),
}

#[derive(Debug, Clone, Args)]
pub struct EntryArgs {
    /// Name of the room
    pub room: RoomName,
    /// Key of the entry
    pub key: EntryKey,
}

#[derive(Debug, Clone, Args)]
pub struct GetEntryArgs {
    #[command(flatten)]
    pub target: EntryArgs,
    /// Announce that a conditional write of this key follows. The server answers such reads of one key one at a time,
    /// which avoids most write conflicts
    #[arg(long)]
    pub for_update: bool,
    /// Print only this field, instead of a table or JSON
    #[arg(long, value_enum)]
    pub field: Option<EntryOutputField>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum EntryOutputField {
    /// The exact bytes of the value, without a trailing newline; if the output is a terminal, a printable form of the
    /// value
    Value,
    /// The revision of the last write
    Revision,
    /// The revision of the write that created the entry
    CreateRevision,
}

#[derive(Debug, Clone, Args)]
pub struct PutEntryArgs {
    #[command(flatten)]
    pub target: EntryArgs,
    #[command(flatten)]
    pub source: ValueSourceArgs,
    /// A header of the entry; may be repeated
    #[arg(long = "header", value_name = "KEY=VALUE", value_parser = parse_key_value_pair)]
    pub headers: Vec<(String, String)>,
    /// Time after which the entry expires, 1ms to 8784h (366 days) [default: the entry does not expire]
    #[arg(long, value_parser = duration::within(ENTRY_TTL_RANGE_MS))]
    pub ttl: Option<Duration>,
    #[command(flatten)]
    pub write: EntryWriteArgs,
    /// Print only this field, instead of a table or JSON
    #[arg(long, value_enum, conflicts_with = "previous")]
    pub field: Option<WriteOutputField>,
}

/// The source of an entry's value. Exactly one must be given.
#[derive(Debug, Clone, Args)]
#[group(required = true, multiple = false)]
pub struct ValueSourceArgs {
    /// The value, as text
    #[arg(allow_negative_numbers = true)]
    pub value: Option<String>,
    /// The value, as text; if the text starts with a hyphen, write --text=TEXT
    #[arg(long)]
    pub text: Option<String>,
    /// The value, as a JSON document
    #[arg(long, value_parser = json)]
    pub json: Option<String>,
    /// A file whose bytes are the value; - is standard input
    #[arg(long, value_name = "FILE")]
    pub file: Option<PathBuf>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum WriteOutputField {
    /// The revision of this write
    Revision,
}

#[derive(Debug, Clone, Args)]
pub struct AddToEntryArgs {
    #[command(flatten)]
    pub target: EntryArgs,
    /// Number to add; negative to subtract
    #[arg(default_value_t = 1, allow_negative_numbers = true)]
    pub delta: i64,
    /// Time after which the entry expires, 1ms to 8784h (366 days) [default: the entry keeps its expiry time]
    #[arg(long, value_parser = duration::within(ENTRY_TTL_RANGE_MS))]
    pub ttl: Option<Duration>,
    #[command(flatten)]
    pub write: EntryWriteArgs,
    /// Print only this field, instead of a table or JSON
    #[arg(long, value_enum, conflicts_with = "previous")]
    pub field: Option<AddToEntryOutputField>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum AddToEntryOutputField {
    /// The entry's new value
    Sum,
    /// The revision of this write
    Revision,
}

#[derive(Debug, Clone, Args)]
pub struct DeleteEntryArgs {
    #[command(flatten)]
    pub target: EntryArgs,
    #[command(flatten)]
    pub write: EntryWriteArgs,
    /// Print only this field, instead of a table or JSON
    #[arg(long, value_enum, conflicts_with = "previous")]
    pub field: Option<WriteOutputField>,
}

/// Flags shared by `put`, `add` and `delete`. At most one condition may be given.
#[derive(Debug, Clone, Args)]
pub struct EntryWriteArgs {
    /// Write only if the entry was last written at this revision (0: only if the entry is absent); otherwise exit with
    /// status 3
    #[arg(long, value_name = "REVISION", group = "condition")]
    pub if_revision: Option<u64>,
    /// Write only if the entry is absent; otherwise exit with status 3
    #[arg(long, group = "condition")]
    pub if_absent: bool,
    /// Write only if the entry exists; otherwise exit with status 3
    #[arg(long, group = "condition")]
    pub if_present: bool,
    /// Write only if no entry under this key prefix has changed since the revision given by --since; otherwise exit
    /// with status 3
    #[arg(long, value_name = "PREFIX", group = "condition", requires = "since")]
    pub if_unchanged: Option<KeyPrefix>,
    /// Room revision for --if-unchanged, such as the one that `list --output json` prints
    // The conflicts are listed explicitly, because `requires` alone would accept `--since` with, say, `--if-absent`.
    // The reason is that `--if-absent` conflicts with `--if-unchanged`, and clap does not demand a flag that conflicts
    // with a given one.
    #[arg(
        long,
        value_name = "REVISION",
        requires = "if_unchanged",
        conflicts_with_all = ["if_revision", "if_absent", "if_present"]
    )]
    pub since: Option<u64>,
    /// Also print the entry as it was before this write
    #[arg(long)]
    pub previous: bool,
}

#[derive(Debug, Clone, Args)]
pub struct ListEntriesArgs {
    /// Name of the room
    pub room: RoomName,
    /// Select only keys that start with this prefix [default: all keys]
    pub prefix: Option<KeyPrefix>,
    /// Leave out values and headers
    #[arg(long)]
    pub keys_only: bool,
}

/// Selects the keys under a prefix, or a single key.
#[derive(Debug, Clone, Args)]
pub struct KeySelectionArgs {
    /// Name of the room
    pub room: RoomName,
    /// Select only keys that start with this prefix [default: all keys]
    pub prefix: Option<KeyPrefix>,
    /// A single key, instead of a prefix
    #[arg(long, conflicts_with = "prefix")]
    pub key: Option<EntryKey>,
}

#[derive(Debug, Clone, Args)]
pub struct StateLimitsArgs {
    /// Name of the room
    pub room: RoomName,
    /// Maximum number of entries, 1 to 10000000 [new room: 100000]
    #[arg(long, value_name = "COUNT", value_parser = value_parser!(u64).range(MAX_ENTRIES_RANGE))]
    pub max_entries: Option<u64>,
    /// Maximum total size of keys, values and headers, 1 MiB to 16 GiB [new room: 1 GiB]
    #[arg(long, value_name = "BYTES", value_parser = value_parser!(u64).range(STATE_BYTES_RANGE))]
    pub max_bytes: Option<u64>,
    /// Number of recent changes that the room keeps, 1 to 100000. Watchers, conditional writes and `history` read these
    /// changes [new room: 10000]
    #[arg(long, value_name = "COUNT", value_parser = value_parser!(u64).range(MAX_CHANGES_RANGE))]
    pub max_changes: Option<u64>,
    /// Maximum total size of the recent changes that the room keeps, 1 MiB to 16 GiB [new room: 256 MiB]
    #[arg(long, value_name = "BYTES", value_parser = value_parser!(u64).range(STATE_BYTES_RANGE))]
    pub max_change_bytes: Option<u64>,
}
