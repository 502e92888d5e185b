//! Flags of `conclave room documents …`.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use conclave_types::{DocumentPath, RoomName};
use prost_types::Timestamp;

use super::client::parse_key_value_pair;
use super::events::FollowArgs;
use super::moment::moment;

#[derive(Debug, Clone, Subcommand)]
pub enum SyncCommand {
    /// List the room's documents
    List { room: RoomName },
    /// Show a document as JSON, or one value of it
    #[command(name = "get", alias = "show")]
    Show {
        #[command(flatten)]
        target: DocumentArgs,
        /// The value to show, as a JSON Pointer, such as /board/cards/0
        #[arg(default_value = "")]
        pointer: String,
        /// Show the document at this version
        #[arg(long)]
        version: Option<u64>,
    },
    /// Check a document against a schema, and list the violations
    #[command(after_help = "Exit status: 0 if the document is valid, 2 for invalid arguments, and 1 otherwise.")]
    Validate {
        #[command(flatten)]
        target: DocumentArgs,
        /// A schema in MeshAgent's JSON format, or - for standard input; defaults to the document's own schema
        #[arg(long, value_name = "FILE")]
        schema: Option<PathBuf>,
        /// Name of the Yjs root type that holds the XML elements; defaults to xml
        #[arg(long)]
        root: Option<String>,
    },
    /// Search a document's tags, keys, values and lines of text
    ///
    /// In a document with a schema, the pointers refer to the tree's JSON form, as those of `validate` do. They do not
    /// work with `get` and `patch`, which address the Yjs root types.
    #[command(after_help = "Exit status: 0 if something matches, 2 for invalid arguments, and 1 otherwise.")]
    Grep {
        #[command(flatten)]
        target: DocumentArgs,
        /// A regular expression
        pattern: String,
        /// Match capital and small letters alike
        #[arg(long, short)]
        ignore_case: bool,
        /// Take the pattern as plain text
        #[arg(long, short = 'F')]
        fixed_strings: bool,
    },
    /// Create an empty document, unless one exists at this path
    Create(DocumentArgs),
    /// Push Yjs updates (v1) into a document
    Push {
        #[command(flatten)]
        target: DocumentArgs,
        /// A file that holds one update; may be repeated
        #[arg(long, required = true, value_name = "FILE")]
        update_file: Vec<PathBuf>,
        /// Fail if the document does not exist
        #[arg(long)]
        no_create: bool,
    },
    /// Insert text into a document, at its end unless a position is given
    Insert {
        #[command(flatten)]
        target: DocumentArgs,
        /// Text to insert
        text: String,
        /// Name of the text's Yjs root type
        #[arg(long, default_value = "text")]
        root: String,
        /// Position in the text, in UTF-16 code units; a Yjs embed counts as one unit
        #[arg(long)]
        position: Option<u32>,
        /// Number of UTF-16 code units to delete at the position before inserting
        #[arg(long, default_value_t = 0, requires = "position")]
        delete: u32,
    },
    /// Change a document by a JSON Patch (RFC 6902)
    Patch {
        #[command(flatten)]
        target: DocumentArgs,
        /// JSON Patch to apply, such as '[{"op":"add","path":"/board/title","value":"plan"}]'. Each path begins with
        /// the name of a Yjs root type, here "board". The root type need not exist yet
        patch: String,
    },
    /// Show a document of Tiptap or ProseMirror as Markdown
    Markdown(ReadBlocksArgs),
    /// Insert, replace or delete blocks of a document of Tiptap or ProseMirror; appends unless a place is given
    Edit(EditBlocksArgs),
    /// List the versions of a document, the newest first
    Versions(DocumentArgs),
    /// Save a document's current content as a version
    Save {
        #[command(flatten)]
        target: DocumentArgs,
        /// Label of the version
        #[arg(default_value = "")]
        label: String,
    },
    /// Show the changes between two versions, or since a version
    Diff {
        #[command(flatten)]
        target: DocumentArgs,
        /// The older version
        from: u64,
        /// The newer version; defaults to the current content
        to: Option<u64>,
    },
    /// Restore a document's earlier content by applying a new edit
    // The generated usage line would show the version first.
    #[command(override_usage = "conclave room documents restore [OPTIONS] <ROOM> <DOCUMENT> <VERSION|--time <TIME>>")]
    Restore {
        #[command(flatten)]
        target: DocumentArgs,
        #[command(flatten)]
        to: RestoreTargetArgs,
    },
    /// Delete a version of a document
    DeleteVersion {
        #[command(flatten)]
        target: DocumentArgs,
        /// Number of the version to delete
        version: u64,
    },
    /// Print a document's current state, then each Yjs update and awareness (cursor) change
    #[command(name = "watch", alias = "follow")]
    Follow {
        #[command(flatten)]
        target: DocumentArgs,
        #[command(flatten)]
        follow: FollowArgs,
    },
    /// Change a document's path within its room
    Rename {
        #[command(flatten)]
        target: DocumentArgs,
        /// The new path
        new_document: DocumentPath,
    },
    /// Move a document to the trash
    Delete {
        #[command(flatten)]
        target: DocumentArgs,
        #[command(flatten)]
        mode: super::PurgeFlag,
    },
}

#[derive(Debug, Clone, Args)]
pub struct RichTextArgs {
    #[command(flatten)]
    pub target: DocumentArgs,
    /// Name of the document's Yjs root type
    #[arg(long, default_value = "default")]
    pub root: String,
    /// The editor's name for a node or mark of Tiptap, such as bold=strong or image=image; may be repeated
    #[arg(long = "name", value_name = "KEY=NAME", value_parser = parse_key_value_pair)]
    pub schema: Vec<(String, String)>,
}

#[derive(Debug, Clone, Args)]
pub struct ReadBlocksArgs {
    #[command(flatten)]
    pub text: RichTextArgs,
    /// Show each block's id above it
    #[arg(long)]
    pub ids: bool,
    /// Show the document at this version
    #[arg(long)]
    pub version: Option<u64>,
}

#[derive(Debug, Clone, Args)]
pub struct EditBlocksArgs {
    #[command(flatten)]
    pub text: RichTextArgs,
    /// The blocks as Markdown; put -- before Markdown that begins with a hyphen
    #[arg(required_unless_present_any = ["file", "delete"], conflicts_with_all = ["file", "delete"])]
    pub markdown: Option<String>,
    /// A file that holds the Markdown; - means standard input
    #[arg(long, value_name = "FILE", conflicts_with = "delete")]
    pub file: Option<PathBuf>,
    #[command(flatten)]
    pub place: BlockPlaceArgs,
    /// Fail unless the block, or else the document, has this Markdown
    #[arg(long, value_name = "MARKDOWN", allow_hyphen_values = true)]
    pub expected: Option<String>,
}

#[derive(Debug, Clone, Args)]
#[group(multiple = false)]
pub struct BlockPlaceArgs {
    /// Insert before the block with this id, as `markdown --ids` shows it
    #[arg(long, value_name = "ID")]
    pub before: Option<String>,
    /// Insert after this block
    #[arg(long, value_name = "ID")]
    pub after: Option<String>,
    /// Replace this block
    #[arg(long, value_name = "ID")]
    pub replace: Option<String>,
    /// Delete this block
    #[arg(long, value_name = "ID")]
    pub delete: Option<String>,
    /// Replace the whole document, and change only what differs
    #[arg(long)]
    pub replace_all: bool,
}

#[derive(Debug, Clone, Args)]
#[group(required = true, multiple = false)]
pub struct RestoreTargetArgs {
    /// Number of the version to restore, as `versions` lists it
    pub version: Option<u64>,
    /// Restore the content that the document had at this time, such as 2026-03-01T09:30:00Z
    #[arg(long, value_parser = moment)]
    pub time: Option<Timestamp>,
}

#[derive(Debug, Clone, Args)]
pub struct DocumentArgs {
    /// Name of the room
    pub room: RoomName,
    /// Path of the document
    pub document: DocumentPath,
}
