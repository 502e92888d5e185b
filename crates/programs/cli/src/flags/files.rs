//! Flags of `conclave room files …`.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand};
use conclave_types::{ContentId, FilePath, NameError, RoomName};

use super::client::parse_key_value_pair;
use super::{FollowArgs, duration};

#[derive(Debug, Clone, Subcommand)]
pub enum FilesCommand {
    /// Upload a file, a folder or standard input
    Put(PutFilesArgs),
    /// Download a file or a folder
    Get {
        room: RoomName,
        /// File or folder in the room; / is all files
        #[arg(value_parser = place)]
        path: Place,
        /// Local file or folder to write; - is standard output [default: the last name of PATH]
        target: Option<PathBuf>,
    },
    /// List the files and folders in a folder, or describe one file
    List {
        room: RoomName,
        #[arg(value_parser = place, default_value = "/")]
        path: Place,
        /// Also list the files in the folders below
        #[arg(long, short)]
        recursive: bool,
    },
    /// Give a file or a folder another path
    Move {
        room: RoomName,
        #[arg(value_parser = place)]
        from: Place,
        /// The new path; if it ends in /, a file keeps its name in that folder
        #[arg(value_parser = place)]
        to: Place,
        /// Replace files that exist at the new paths
        #[arg(long)]
        overwrite: bool,
    },
    /// Move a file or a folder to the trash; also succeeds if it is absent
    Delete {
        room: RoomName,
        #[arg(value_parser = place)]
        path: Place,
        /// Allow PATH to be a folder, and delete all files below it
        #[arg(long, short)]
        recursive: bool,
        #[command(flatten)]
        mode: super::PurgeFlag,
    },
    /// Follow the writes, moves and deletions of files
    Watch {
        room: RoomName,
        /// Watch only the paths that start with this text
        prefix: Option<String>,
        #[command(flatten)]
        follow: FollowArgs,
    },
    /// Keep a local folder and a folder of the room in step, in both directions
    Sync(SyncFilesArgs),
    /// Print a URL that gives access to one file without a token
    Url {
        room: RoomName,
        path: FilePath,
        /// Time for which the URL works, at most 7 days; it ends earlier if the token does
        #[arg(long, value_name = "DURATION", default_value = "1h", value_parser = duration::parse)]
        ttl: Duration,
        /// Sign for an upload with PUT instead of a download
        #[arg(long)]
        write: bool,
        /// Refuse an upload of more bytes
        #[arg(long, value_name = "BYTES", requires = "write")]
        max_bytes: Option<u64>,
        /// End the URL with its first complete upload
        #[arg(long, requires = "write")]
        once: bool,
    },
    /// List the unfinished uploads
    Uploads {
        room: RoomName,
        /// Delete the upload with this id
        #[arg(long, value_name = "ID")]
        delete: Option<ContentId>,
    },
    /// Show the size and the limits of the room's files, or change the limits
    Limits(FileLimitsArgs),
}

#[derive(Debug, Clone, Args)]
pub struct PutFilesArgs {
    pub room: RoomName,
    /// Local file or folder; - is standard input
    pub source: PathBuf,
    /// Path in the room; if it ends in /, a file keeps its name in that folder [default: the last name of SOURCE]
    #[arg(value_parser = place)]
    pub path: Option<Place>,
    /// Media type [default: by the extension]
    #[arg(long, value_name = "TYPE")]
    pub content_type: Option<String>,
    /// Label to store with each file; may be repeated
    #[arg(long, value_name = "KEY=VALUE", value_parser = parse_key_value_pair)]
    pub metadata: Vec<(String, String)>,
    /// Write only if the file has this etag
    #[arg(long, value_name = "ETAG", conflicts_with = "if_absent")]
    pub if_etag: Option<ContentId>,
    /// Write only if the file does not exist
    #[arg(long)]
    pub if_absent: bool,
    /// Continue the newest unfinished upload of the same path and size, if there is one
    #[arg(long)]
    pub resume: bool,
    #[command(flatten)]
    pub choice: FileChoice,
}

#[derive(Debug, Clone, Default, Args)]
pub struct FileChoice {
    /// Leave out what has this name, such as '*.tmp', or with a slash this path, such as /build; may be repeated
    #[arg(long, value_name = "PATTERN")]
    pub exclude: Vec<crate::verbs::files::local::Exclusion>,
    /// Only report what would be done
    #[arg(long)]
    pub dry_run: bool,
}

#[derive(Debug, Clone, Args)]
pub struct SyncFilesArgs {
    pub room: RoomName,
    /// Local folder; it is created if needed
    pub folder: PathBuf,
    /// Folder in the room
    #[arg(value_parser = place, default_value = "/")]
    pub path: Place,
    /// Never change the room
    #[arg(long)]
    pub read_only: bool,
    /// Let every local user read, change and run the downloaded files, as the user of a container must
    #[arg(long)]
    pub shared: bool,
    /// Delete in the room even if nearly all local files have vanished, or a whole disk
    #[arg(long)]
    pub allow_mass_delete: bool,
    /// Act as a container's mount: imply --shared and --allow-mass-delete, and only name files that can never be copied
    #[arg(long)]
    pub for_container: bool,
    #[command(flatten)]
    pub choice: FileChoice,
    /// Keep running; SIGINT or SIGTERM ends the command after a last pass
    #[arg(long, conflicts_with = "dry_run")]
    pub watch: bool,
    /// Pause between two passes of --follow: 10ms to 1h
    #[arg(long, value_name = "DURATION", default_value = "1s", value_parser = duration::within(10..=3_600_000))]
    pub interval: Duration,
}

#[derive(Debug, Clone, Args)]
pub struct FileLimitsArgs {
    pub room: RoomName,
    /// Maximum number of files
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u64).range(1..))]
    pub max_files: Option<u64>,
    /// Maximum total size of the content that the hosts store
    #[arg(long, value_name = "BYTES", value_parser = clap::value_parser!(u64).range(1..))]
    pub max_embedded_bytes: Option<u64>,
    /// Maximum total size of the content in the object store
    #[arg(long, value_name = "BYTES", value_parser = clap::value_parser!(u64).range(1..))]
    pub max_object_bytes: Option<u64>,
    /// Time for which a download can still read a replaced or deleted version, at most 1h
    #[arg(long, value_name = "DURATION", value_parser = duration::parse)]
    pub download_grace: Option<Duration>,
}

/// A path in a room, as the user typed it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Place {
    /// `/`.
    Root,
    /// A path that ends in a slash.
    Folder(FilePath),
    FileOrFolder(FilePath),
}

impl Place {
    /// Returns the start of all paths below this place.
    pub fn prefix(&self) -> String {
        match self {
            Place::Root => String::new(),
            Place::Folder(path) | Place::FileOrFolder(path) => format!("{path}/"),
        }
    }

    /// Returns the path that a file called `name` gets if it is put here.
    pub fn path_for(&self, name: &str) -> String {
        match self {
            Place::FileOrFolder(path) => path.to_string(),
            folder => folder.prefix() + name,
        }
    }
}

/// Refuses an empty text, because an unset shell variable must not mean all files.
pub(super) fn place(text: &str) -> Result<Place, NameError> {
    match text.strip_suffix('/') {
        Some("") => Ok(Place::Root),
        Some(folder) => folder.parse().map(Place::Folder),
        None => text.parse().map(Place::FileOrFolder),
    }
}
