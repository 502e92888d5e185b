//! Flags of `conclave room secrets …`.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use conclave_types::{EntryKey, RoomName};

use super::SecretText;

#[derive(Debug, Clone, Subcommand)]
pub enum SecretsCommand {
    /// Create a secret, or replace its value
    // The generated usage line would show the value first.
    #[command(override_usage = "conclave room secrets put [OPTIONS] <ROOM> <NAME> <VALUE|--file <FILE>>")]
    Put {
        #[command(flatten)]
        target: SecretArgs,
        #[command(flatten)]
        source: SecretValueArgs,
        /// Write only if the secret has this version (0: only if the secret is absent); otherwise exit with status 3
        #[arg(long, value_name = "VERSION")]
        if_version: Option<u64>,
    },
    /// Print the exact bytes of a secret; if the output is a terminal, print a printable form
    Get(SecretArgs),
    /// List the secrets that the token may read, without their values
    List {
        /// Name of the room
        room: RoomName,
    },
    /// Delete a secret; also succeeds if the secret is absent
    Delete {
        #[command(flatten)]
        target: SecretArgs,
        /// Delete only if the secret has this version; otherwise exit with status 3
        #[arg(long, value_name = "VERSION")]
        if_version: Option<u64>,
    },
}

#[derive(Debug, Clone, Args)]
pub struct SecretArgs {
    /// Name of the room
    pub room: RoomName,
    /// Name of the secret
    pub name: EntryKey,
}

/// The source of a secret's value. Exactly one must be given.
#[derive(Debug, Clone, Args)]
#[group(required = true, multiple = false)]
pub struct SecretValueArgs {
    /// The value, as text; use --file instead to keep the value out of the shell's history
    pub value: Option<SecretText>,
    /// A file whose bytes are the value; - is standard input
    #[arg(long, value_name = "FILE")]
    pub file: Option<PathBuf>,
}
