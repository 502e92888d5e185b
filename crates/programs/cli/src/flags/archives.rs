//! Flags of the commands of `conclave rooms` that copy whole rooms.

use std::path::PathBuf;

use clap::Subcommand;
use conclave_types::RoomName;

#[derive(Debug, Clone, Subcommand)]
pub enum ArchivesCommand {
    /// Write everything in a room to an archive
    Export {
        room: RoomName,
        /// The file to create, or - for standard output
        file: PathBuf,
        /// Include the room's secrets, unencrypted
        #[arg(long)]
        secrets: bool,
        /// Leave out the room's secrets
        #[arg(long, conflicts_with = "secrets")]
        without_secrets: bool,
        /// Leave out the files whose content the object store has lost
        #[arg(long)]
        accept_losses: bool,
    },
    /// Create a room from an archive
    Import {
        /// Name of the new room
        room: RoomName,
        /// The archive, or - for standard input
        file: PathBuf,
    },
    /// Create a room as a copy of another
    Fork {
        /// The room to copy
        room: RoomName,
        /// Name of the new room
        new_room: RoomName,
        /// Leave out the room's secrets, which otherwise need the scope `secrets`
        #[arg(long)]
        without_secrets: bool,
    },
    /// List the imports and forks of the last hour
    Imports {
        /// List only those into this room
        room: Option<RoomName>,
    },
    /// Cancel an import or a fork
    CancelImport {
        /// Name of the new room
        room: RoomName,
        /// Id of the import, as `conclave rooms imports` prints it
        id: String,
    },
}
