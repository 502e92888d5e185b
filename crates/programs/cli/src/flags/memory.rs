//! Flags of `conclave room memory …`.

use std::path::PathBuf;

use clap::{ArgGroup, Args, Subcommand};
use conclave_types::RoomName;
use prost_types::Timestamp;

use super::client::parse_key_value_pair;
use super::moment::moment;

#[derive(Debug, Clone, Subcommand)]
pub enum MemoryCommand {
    /// Create an empty memory
    Create {
        #[command(flatten)]
        target: MemoryArgs,
        /// Empty the memory if it exists
        #[arg(long)]
        replace: bool,
    },
    /// List the room's memories
    List {
        /// Name of the room
        room: RoomName,
    },
    /// Print the datasets of a memory
    Get(MemoryArgs),
    /// Move a memory to the trash
    Delete {
        #[command(flatten)]
        target: MemoryArgs,
        #[command(flatten)]
        mode: super::PurgeFlag,
    },
    /// Remember texts, images, files or the rows of a table
    Ingest(Box<IngestArgs>),
    /// Print the entities that fit a question best
    Recall {
        #[command(flatten)]
        target: MemoryArgs,
        /// Question, in plain words
        query: String,
        /// Maximum number of entities
        #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u32).range(1..=1_000))]
        limit: u32,
        #[command(flatten)]
        filter: Box<RecallFilterArgs>,
    },
    /// List the documents and conversations that have passages
    Sources(MemoryArgs),
    /// Run a Cypher statement that only reads
    Query {
        #[command(flatten)]
        target: MemoryArgs,
        /// Statement, such as `MATCH (e:Entity) RETURN e.name`
        statement: String,
        /// Object with the values of `$name`
        #[arg(long, value_name = "JSON")]
        params: Option<String>,
    },
    /// Write entities, relationships or other records
    Import {
        #[command(flatten)]
        target: MemoryArgs,
        /// File with JSON Lines or a JSON array; `-` for standard input
        file: PathBuf,
        /// For records without `_dataset`: Entity, RELATIONSHIP, or another name
        #[arg(long, default_value = "Entity")]
        dataset: String,
        /// Drop the properties that a new record lacks
        #[arg(long)]
        replace: bool,
    },
    /// Print all records as JSON Lines; those that are no entities name their dataset in `_dataset`
    Export {
        #[command(flatten)]
        target: MemoryArgs,
        /// Only this dataset: Entity, RELATIONSHIP, or another name
        #[arg(long)]
        dataset: Option<String>,
    },
    /// Delete entities, relationships, datasets or sources
    Forget(ForgetArgs),
    /// Merge the text index, and compute missing embeddings
    Optimize(MemoryArgs),
}

#[derive(Debug, Clone, Args)]
pub struct MemoryArgs {
    /// Name of the room
    pub room: RoomName,
    /// Name of the memory
    pub memory: String,
}

#[derive(Debug, Clone, Args)]
#[command(group(ArgGroup::new("content").required(true).multiple(true)))]
pub struct IngestArgs {
    #[command(flatten)]
    pub target: MemoryArgs,
    /// Text to remember, or the caption of --image
    #[arg(long, group = "content")]
    pub text: Option<String>,
    /// Local image
    #[arg(long, group = "content", value_name = "FILE")]
    pub image: Option<PathBuf>,
    /// Local file with text, HTML, PDF, an office document, a book or a mail, or `-` for standard input; may be repeated
    #[arg(long, group = "content")]
    pub file: Vec<PathBuf>,
    /// Name of the conversation or document that these three continue
    #[arg(long, value_name = "NAME")]
    pub source: Option<String>,
    /// Metadata for the passages of these three; may be repeated
    #[arg(long, value_name = "KEY=VALUE", value_parser = parse_key_value_pair)]
    #[arg(conflicts_with_all = ["room_file", "table"])]
    pub metadata: Vec<(String, String)>,
    /// Time of these three; by default now
    #[arg(long, value_name = "TIME", value_parser = moment, conflicts_with_all = ["room_file", "table"])]
    pub at: Option<Timestamp>,
    /// File or folder of the room; may be repeated
    #[arg(long, group = "content", value_name = "PATH")]
    pub room_file: Vec<String>,
    /// Table of the room
    #[arg(long, group = "content")]
    pub table: Option<String>,
    /// Column of the table; may be repeated
    #[arg(long, requires = "table")]
    pub column: Vec<String>,
    /// Condition for the table's rows
    #[arg(long = "where", value_name = "SQL", requires = "table")]
    pub filter: Option<String>,
    /// Let a model describe images, and add entities and facts
    #[arg(long)]
    pub extract: bool,
    /// Model to use instead of the operator's first
    #[arg(long, requires = "extract")]
    pub model: Option<String>,
}

#[derive(Debug, Clone, Args)]
#[command(group(ArgGroup::new("records").required(true).multiple(true)))]
pub struct ForgetArgs {
    #[command(flatten)]
    pub target: MemoryArgs,
    /// Entity to delete with its relationships; may be repeated
    #[arg(long, group = "records", value_name = "ID")]
    pub entity: Vec<String>,
    /// Relationship to delete, where an empty TYPE means all; may be repeated
    #[arg(long, group = "records", num_args = 3, value_names = ["SOURCE", "TYPE", "TARGET"])]
    pub relationship: Vec<String>,
    /// Further dataset to delete; may be repeated
    #[arg(long, group = "records")]
    pub dataset: Vec<String>,
    /// Conversation, document or `files/PATH` to delete, where a final `*` matches any rest; may be repeated
    #[arg(long, group = "records", value_name = "NAME", conflicts_with_all = ["entity", "relationship", "dataset"])]
    pub source: Vec<String>,
    /// Like --source, but a final `*` stands only for itself
    #[arg(long, group = "records", value_name = "NAME", conflicts_with_all = ["entity", "relationship", "dataset"])]
    pub exact_source: Vec<String>,
}

#[derive(Debug, Clone, Args)]
pub struct RecallFilterArgs {
    /// Only this conversation, document or `files/PATH`, where a final `*` matches any rest; may be repeated
    #[arg(long, value_name = "NAME")]
    pub source: Vec<String>,
    /// Only entities with this metadata; may be repeated
    #[arg(long, value_name = "KEY=VALUE", value_parser = parse_key_value_pair)]
    pub metadata: Vec<(String, String)>,
    /// Only entities from this time on, such as 2030-01-31T09:00:00Z
    #[arg(long, value_name = "TIME", value_parser = moment)]
    pub since: Option<Timestamp>,
    /// Only entities before this time
    #[arg(long, value_name = "TIME", value_parser = moment)]
    pub before: Option<Timestamp>,
}
