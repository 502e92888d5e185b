//! Flags of `conclave room table …`.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand};
use conclave_types::RoomName;

use super::client::parse_key_value_pair;
use super::duration;

const METRICS: [&str; 3] = ["l2", "cosine", "dot"];

#[derive(Debug, Clone, Subcommand)]
pub enum TableCommand {
    /// List the room's tables
    List(BranchArgs),
    /// Print the columns and indexes of a table
    Get(TableArgs),
    /// Move a table with all its versions to the trash
    Drop {
        #[command(flatten)]
        target: TableArgs,
        #[command(flatten)]
        mode: super::PurgeFlag,
    },
    /// Rename a table
    Rename {
        #[command(flatten)]
        target: TableArgs,
        /// New name
        new_table: String,
    },
    #[command(flatten)]
    Write(Box<TableWrite>),
    /// Print or export rows: all, or those that a condition, words or a vector select
    #[command(alias = "export")]
    Search(Box<SearchArgs>),
    /// Run one SQL statement over the room's tables
    Query(Box<QueryArgs>),
    /// Print each inserted, updated and deleted row as a line of JSON
    Watch {
        #[command(flatten)]
        target: TableArgs,
        /// Version after which to start; 0 prints the present rows first
        #[arg(long, value_name = "VERSION", default_value_t = 0)]
        after: u64,
    },
    /// List the kept versions
    Versions(TableArgs),
    /// Remove old versions, and store the vector indexes
    Optimize {
        #[command(flatten)]
        target: TableArgs,
        /// Age of the oldest version to keep; 7 days by default
        #[arg(long, value_name = "AGE", value_parser = duration::parse)]
        keep: Option<Duration>,
    },
    /// Build an index of a column
    Index(IndexArgs),
    /// Delete an index
    DropIndex {
        #[command(flatten)]
        target: TableArgs,
        /// Name of the index, as `get` prints it
        index: String,
    },
    /// Create, list and delete branches
    Branch {
        /// Part of the tables' names before the last `/`
        #[arg(long, global = true)]
        namespace: Option<String>,
        #[command(subcommand)]
        command: BranchCommand,
    },
}

// The commands that make a new version.
#[derive(Debug, Clone, Subcommand)]
pub enum TableWrite {
    /// Create an empty table
    Create {
        #[command(flatten)]
        target: TableArgs,
        /// Columns, each with int, float, text, bool, date, timestamp, binary, vector(N) or an Arrow type
        #[arg(required = true, value_name = "NAME=TYPE", value_parser = parse_key_value_pair)]
        columns: Vec<(String, String)>,
    },
    /// Add the rows of a file, and create the table if it is missing
    Import(ImportArgs),
    /// Change the rows that meet a condition
    Update {
        #[command(flatten)]
        target: TableArgs,
        /// Condition; `true` selects all rows
        #[arg(long = "where", value_name = "SQL")]
        filter: String,
        /// New value of a column; may be repeated
        #[arg(long, required = true, value_name = "NAME=SQL", value_parser = parse_key_value_pair)]
        set: Vec<(String, String)>,
    },
    /// Delete the rows that meet a condition; `drop` deletes the table
    #[command(name = "delete-rows", alias = "delete")]
    Delete {
        #[command(flatten)]
        target: TableArgs,
        /// Condition; `true` selects all rows
        #[arg(long = "where", value_name = "SQL")]
        filter: String,
    },
    /// Drop, rename, change and add columns; each flag may be repeated
    Alter(AlterArgs),
    /// Make an earlier version the newest
    Restore {
        #[command(flatten)]
        target: TableArgs,
        /// Number of the earlier version
        #[arg(value_name = "VERSION")]
        earlier: u64,
    },
}

#[derive(Debug, Clone, Subcommand)]
pub enum BranchCommand {
    /// Copy the tables of --branch into a new branch
    Create {
        #[command(flatten)]
        from: BranchArgs,
        /// Name of the new branch
        name: String,
    },
    /// List the branches other than `main`
    List {
        /// Name of the room
        room: RoomName,
    },
    /// Delete a branch, and move its tables to the trash
    Delete {
        /// Name of the room
        room: RoomName,
        /// Name of the branch
        name: String,
        #[command(flatten)]
        mode: super::PurgeFlag,
    },
}

#[derive(Debug, Clone, Args)]
pub struct BranchArgs {
    /// Name of the room
    pub room: RoomName,
    /// Name of the branch
    #[arg(long, default_value = "main")]
    pub branch: String,
}

#[derive(Debug, Clone, Args)]
pub struct TableArgs {
    #[command(flatten)]
    pub place: BranchArgs,
    /// Name of the table
    pub table: String,
}

#[derive(Debug, Clone, Args)]
pub struct ImportArgs {
    #[command(flatten)]
    pub target: TableArgs,
    /// File with the rows; `-` for standard input
    pub file: PathBuf,
    /// csv, tsv, jsonl, json, xlsx, ods, zip, parquet, feather or arrow, with options as in `csv;date=dmy`; by default
    /// the extension
    #[arg(long)]
    pub format: Option<String>,
    /// Update the rows that have the same value in this column; may be repeated
    #[arg(long, value_name = "COLUMN")]
    pub merge_on: Vec<String>,
    /// Add the columns that the table lacks, and widen those that the rows do not fit
    #[arg(long, conflicts_with = "replace")]
    pub evolve: bool,
    /// Replace the table's columns and rows with those of the file
    #[arg(long, conflicts_with = "merge_on")]
    pub replace: bool,
}

#[derive(Debug, Clone, Args)]
pub struct AlterArgs {
    #[command(flatten)]
    pub target: TableArgs,
    /// Column to drop
    #[arg(long = "drop", value_name = "NAME")]
    pub dropped: Vec<String>,
    /// Column to rename
    #[arg(long, value_name = "OLD=NEW", value_parser = parse_key_value_pair)]
    pub rename: Vec<(String, String)>,
    /// Column to convert to another type
    #[arg(long, value_name = "NAME=TYPE", value_parser = parse_key_value_pair)]
    pub change: Vec<(String, String)>,
    /// New empty column
    #[arg(long, value_name = "NAME=TYPE", value_parser = parse_key_value_pair)]
    pub add: Vec<(String, String)>,
    /// New column with computed values
    #[arg(long, value_name = "NAME=SQL", value_parser = parse_key_value_pair)]
    pub compute: Vec<(String, String)>,
}

#[derive(Debug, Clone, Args)]
pub struct IndexArgs {
    #[command(flatten)]
    pub target: TableArgs,
    /// Name of the column
    pub column: String,
    /// Kind of search that the index serves
    #[arg(long, default_value = "scalar", value_parser = ["scalar", "text", "vector"])]
    pub kind: String,
    /// Distance of a vector index
    #[arg(long, value_parser = METRICS)]
    pub metric: Option<String>,
}

#[derive(Debug, Clone, Args)]
pub struct SearchArgs {
    #[command(flatten)]
    pub target: TableArgs,
    /// Condition for the rows
    #[arg(long = "where", value_name = "SQL")]
    pub filter: Option<String>,
    /// Words to find in the columns with a text index
    #[arg(long)]
    pub text: Option<String>,
    /// Array of numbers, whose nearest rows come first
    #[arg(long, value_name = "JSON")]
    pub vector: Option<String>,
    /// Column for --vector, if several fit
    #[arg(long, value_name = "NAME", requires = "vector")]
    pub vector_column: Option<String>,
    /// Distance for --vector; by default that of the index
    #[arg(long, value_parser = METRICS, requires = "vector")]
    pub metric: Option<String>,
    /// Column to print; may be repeated
    #[arg(long = "column", value_name = "NAME")]
    pub columns: Vec<String>,
    /// Earlier version to read
    #[arg(long, value_name = "VERSION")]
    pub at: Option<u64>,
    /// Number of rows to skip
    #[arg(long, default_value_t = 0)]
    pub offset: u64,
    /// Maximum number of rows
    #[arg(long)]
    pub limit: Option<u64>,
    #[command(flatten)]
    pub export: ExportArgs,
}

#[derive(Debug, Clone, Args)]
pub struct QueryArgs {
    #[command(flatten)]
    pub place: BranchArgs,
    /// Statement in DataFusion's SQL
    pub sql: String,
    /// Value of `$NAME`: a JSON number, string, boolean or null, or else plain text; may be repeated
    #[arg(long = "param", value_name = "NAME=VALUE", value_parser = parse_key_value_pair)]
    pub parameters: Vec<(String, String)>,
    /// Part of the tables' names before the last `/`
    #[arg(long)]
    pub namespace: Option<String>,
    #[command(flatten)]
    pub export: ExportArgs,
}

#[derive(Debug, Clone, Args)]
pub struct ExportArgs {
    /// New file for the rows
    #[arg(long, value_name = "FILE")]
    pub to: Option<PathBuf>,
    /// csv, tsv, jsonl, json, parquet or feather, with options as in `csv;delimiter=tab`; by default the extension
    #[arg(long)]
    pub format: Option<String>,
}
