//! Flags of `conclave room sql …`.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use conclave_types::RoomName;

#[derive(Debug, Clone, Subcommand)]
pub enum SqlCommand {
    /// Create a database, empty or from an SQLite file or dump
    Create {
        #[command(flatten)]
        target: DatabaseArgs,
        /// SQLite file or SQL script to start from; `-` reads standard input
        #[arg(long, value_name = "FILE")]
        from: Option<PathBuf>,
        /// Replace an existing database
        #[arg(long)]
        replace: bool,
    },
    /// List the databases and their sizes
    List {
        /// Name of the room
        room: RoomName,
    },
    /// Print the size of a database
    Get(DatabaseArgs),
    /// Run SQL as one transaction, and print the rows of its last statement
    Run(RunSqlArgs),
    /// Insert the rows of a file into a table, which is created if it is missing
    Import {
        #[command(flatten)]
        target: DatabaseArgs,
        /// Name of the table
        table: String,
        /// File to read; `-` reads standard input
        file: PathBuf,
        /// csv, tsv, json, jsonl, xlsx, ods, zip or parquet, with options as in `csv;date=dmy`; by default the extension
        #[arg(long)]
        format: Option<String>,
        /// Empty a table that has a key and the file's columns, and drop any other first
        #[arg(long)]
        replace: bool,
    },
    /// Save a database as an SQLite file
    Backup {
        #[command(flatten)]
        target: DatabaseArgs,
        /// File to create; it must not exist
        file: PathBuf,
    },
    /// Move a database to the trash
    Delete {
        #[command(flatten)]
        target: DatabaseArgs,
        #[command(flatten)]
        mode: super::PurgeFlag,
    },
}

#[derive(Debug, Clone, Args)]
pub struct DatabaseArgs {
    /// Name of the room
    pub room: RoomName,
    /// Name of the database
    pub database: String,
}

#[derive(Debug, Clone, Args)]
pub struct RunSqlArgs {
    #[command(flatten)]
    pub target: DatabaseArgs,
    /// One statement, or several without parameters
    #[arg(required_unless_present = "file", conflicts_with = "file")]
    pub sql: Option<String>,
    /// File with the SQL; `-` reads standard input
    #[arg(long, value_name = "FILE")]
    pub file: Option<PathBuf>,
    /// Values of the parameters: a JSON array for `?`, or an object for `:name`
    #[arg(long, value_name = "JSON")]
    pub params: Option<String>,
    /// Write the rows to standard output as csv, tsv, json, jsonl or parquet
    #[arg(long)]
    pub format: Option<String>,
    /// Refuse statements that write
    #[arg(long)]
    pub read_only: bool,
    /// Makes a command that is repeated within 10 minutes take effect once
    #[arg(long, value_name = "ID")]
    pub request_id: Option<String>,
}
