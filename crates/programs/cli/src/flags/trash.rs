//! Flags of `conclave trash …`, and of the commands that delete into the trash.

use clap::builder::NonEmptyStringValueParser;
use clap::{ArgGroup, Args, Subcommand, ValueEnum};
use conclave_types::{RoomName, TrashId};
use prost_types::Timestamp;

use super::{moment, room_prefix};

pub const HELP: &str = "`conclave projects` lists, restores and purges deleted projects, and sets the trash's period \
                        and bound. `conclave rooms lock` protects a room against deletion.";

#[derive(Debug, Clone, Subcommand)]
pub enum TrashCommand {
    /// List what can be brought back, the newest first
    List {
        /// List only the deletions in this room, and of this room [default: all rooms that the token covers]
        room: Option<RoomName>,
        #[command(flatten)]
        filter: TrashFilterArgs,
        /// List at most this many entries
        #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u64).range(1..))]
        limit: Option<u64>,
    },
    /// Bring back a room, or the newest selected entry of each path in it; replaces nothing
    Restore(RestoreTrashArgs),
    /// Erase entries for good (needs the scope `purge`)
    Purge(PurgeTrashArgs),
}

#[derive(Debug, Clone, Args)]
pub struct RestoreTrashArgs {
    /// The room to bring back; with an id, a filter or --all, the room that holds the entries
    #[arg(required_unless_present = "room_prefix")]
    pub room: Option<RoomName>,
    #[command(flatten)]
    pub selection: TrashSelection,
    /// Bring back the deleted rooms whose names start with this text, or those of a group such as Org:42/
    #[arg(long, value_name = "TEXT", value_parser = room_prefix::required)]
    #[arg(conflicts_with_all = ["room", "kind", "path", "prefix", "to"])]
    pub room_prefix: Option<String>,
    /// Bring one entry back under this path or name; a room is copied to it, like a fork
    #[arg(long, value_name = "NAME", value_parser = NonEmptyStringValueParser::new())]
    pub to: Option<String>,
    /// Copy a room without its secrets, which otherwise need the scope `secrets`
    #[arg(long, requires = "to", conflicts_with = "room_prefix")]
    pub without_secrets: bool,
}

#[derive(Debug, Clone, Args)]
#[command(group(ArgGroup::new("where").required(true).args(["room", "all_rooms"])))]
#[command(group(ArgGroup::new("which").required(true).multiple(true)
    .args(["ids", "kind", "path", "prefix", "deleter", "since", "all"])))]
pub struct PurgeTrashArgs {
    /// The room that holds the entries, or that was deleted
    pub room: Option<RoomName>,
    #[command(flatten)]
    pub selection: TrashSelection,
    /// Purge in all rooms that the token covers
    #[arg(long)]
    pub all_rooms: bool,
    /// Confirm that the entries cannot come back
    #[arg(long, required = true)]
    pub yes: bool,
}

#[derive(Debug, Clone, Args)]
pub struct TrashSelection {
    /// Id of an entry, as `conclave trash list` prints it, or a range such as 57-184
    #[arg(value_name = "ID", value_parser = id_range)]
    pub ids: Vec<(TrashId, TrashId)>,
    #[command(flatten)]
    pub filter: TrashFilterArgs,
    /// Select all entries
    #[arg(long, conflicts_with = "ids")]
    pub all: bool,
}

// Empty values are refused, because an unset shell variable must not select every entry.
#[derive(Debug, Clone, Default, PartialEq, Args)]
pub struct TrashFilterArgs {
    /// Only entries of this kind
    #[arg(long, value_enum)]
    pub kind: Option<TrashKind>,
    /// Only the document or file with this path, or the database, table or memory with this name
    #[arg(long, value_parser = NonEmptyStringValueParser::new())]
    pub path: Option<String>,
    /// Only paths that start with this text, such as drafts/
    #[arg(long, value_name = "TEXT", value_parser = NonEmptyStringValueParser::new())]
    pub prefix: Option<String>,
    /// Only the deletions of this participant
    #[arg(long, value_name = "NAME", value_parser = NonEmptyStringValueParser::new())]
    pub deleter: Option<String>,
    /// Only the deletions from this time on, such as 2030-01-31T09:00:00Z
    #[arg(long, value_name = "TIME", value_parser = moment::moment)]
    pub since: Option<Timestamp>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum TrashKind {
    Room,
    Document,
    File,
    Database,
    Table,
    Memory,
}

#[derive(Debug, Clone, Copy, Args)]
pub struct PurgeFlag {
    /// Erase at once, instead of moving to the trash (needs the scope `purge`)
    #[arg(long)]
    pub purge: bool,
}

fn id_range(text: &str) -> Result<(TrashId, TrashId), &'static str> {
    let (first, last) = text.split_once('-').unwrap_or((text, text));
    match (first.parse(), last.parse()) {
        (Ok(first @ TrashId::Room(from)), Ok(last @ TrashId::Room(to)))
        | (Ok(first @ TrashId::Tables(from)), Ok(last @ TrashId::Tables(to)))
            if from <= to =>
        {
            Ok((first, last))
        }
        _ => Err("must be an id such as 57 or t12, or a rising range such as 57-184; give a path with --path"),
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use crate::flags::Cli;

    fn is_valid(line: &str) -> bool {
        Cli::try_parse_from(format!("conclave {line}").split(' ')).is_ok()
    }

    #[test]
    fn erasing_needs_a_place_a_selection_and_a_confirmation() {
        for line in ["lab 5 t7-t9 --yes", "lab --all --yes", "--all-rooms --kind room --yes"] {
            assert!(is_valid(&format!("trash purge {line}")), "{line}");
        }
        for line in ["lab 5", "lab --yes", "--all --yes", "lab --prefix= --yes", "lab 9-5 --yes", "lab 5-t7 --yes"] {
            assert!(!is_valid(&format!("trash purge {line}")), "{line}");
        }
    }

    #[test]
    fn deleting_a_group_needs_a_prefix_and_a_confirmation() {
        assert!(is_valid("rooms delete --prefix Org:42/ --yes"));
        for line in ["--yes", "--prefix a", "--prefix= --yes", "lab --prefix a --yes", "--prefix a --yes --purge"] {
            assert!(!is_valid(&format!("rooms delete {line}")), "{line}");
        }
    }
}
