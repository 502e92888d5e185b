//! Flags of `conclave backup`.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand, value_parser};
use conclave_backup::Location;
use conclave_objects::StoreUrl;
use conclave_types::{ProjectId, RoomName};

use super::{HostFlags, OperatorFlags, Output, parse_duration};

#[derive(Debug, Subcommand)]
pub enum BackupCommand {
    /// Back up the running cluster; only changed data is written (needs the cluster token)
    Create(Box<CreateArgs>),
    /// List the backups, or the rooms of one backup with their revisions
    List {
        #[command(flatten)]
        common: RepositoryFlags,
        /// List the rooms of this backup, or of `latest`
        #[arg(long, value_name = "ID")]
        backup: Option<String>,
    },
    /// Read a whole backup, and check every checksum
    Verify(SourceFlags),
    /// Fill an empty data folder from a backup, for the first host of a new cluster (needs the cluster token)
    Restore(Box<RestoreArgs>),
    /// Copy one room from a backup into the running cluster, as a new room (needs the cluster token)
    RestoreRoom(Box<RestoreRoomArgs>),
    /// Let a restored cluster send webhooks and mail, and start services (needs the cluster token)
    AllowEffects(Box<OperatorFlags>),
    /// Delete old backups, and the data that only they need
    Prune(PruneArgs),
}

#[derive(Debug, Args)]
pub struct RepositoryFlags {
    /// Place of the backups: a folder, or s3://BUCKET[/PREFIX] with the AWS_* or BACKUP_AWS_* variables
    #[arg(long, value_name = "PLACE", env = "CONCLAVE_BACKUP_REPOSITORY")]
    pub repository: Location,
    /// File with a random secret of at least 32 characters that encrypts the backups
    #[arg(long, value_name = "FILE", env = "CONCLAVE_BACKUP_KEY_FILE")]
    pub key_file: Option<PathBuf>,
    /// Output format
    #[arg(long, value_enum, default_value_t = Output::Table)]
    pub output: Output,
}

#[derive(Debug, Args)]
pub struct SourceFlags {
    #[command(flatten)]
    pub common: RepositoryFlags,
    /// Id of the backup
    #[arg(long, value_name = "ID", default_value = "latest")]
    pub backup: String,
}

#[derive(Debug, Args)]
pub struct FileStoreFlags {
    /// The cluster's object store for files, if it has one
    #[arg(long, value_name = "URL", env = "CONCLAVE_CLUSTER_OBJECT_STORE")]
    pub object_store: Option<StoreUrl>,
}

#[derive(Debug, Args)]
pub struct CreateArgs {
    #[command(flatten)]
    pub common: RepositoryFlags,
    #[command(flatten)]
    pub files: FileStoreFlags,
    /// Rate at which the cluster is read, in MiB per second: 1 to 4096
    #[arg(long, value_name = "MIB", default_value_t = 32, value_parser = value_parser!(u64).range(1..=4_096))]
    pub mib_per_second: u64,
    /// Write unchanged data again, which repairs it in the repository
    #[arg(long)]
    pub full: bool,
    /// Finish even if the object store has lost content of files
    #[arg(long)]
    pub accept_missing_objects: bool,
    #[command(flatten)]
    pub operator: OperatorFlags,
}

#[derive(Debug, Args)]
pub struct RestoreArgs {
    #[command(flatten)]
    pub source: SourceFlags,
    #[command(flatten)]
    pub files: FileStoreFlags,
    /// For a start script of all hosts: do nothing if the folder is used or the cluster runs; otherwise the first of
    /// --initial-hosts restores, and the others wait until it runs
    #[arg(long)]
    pub if_needed: bool,
    #[command(flatten, next_help_heading = "Settings of the host, as for `conclave host`")]
    pub host: HostFlags,
}

#[derive(Debug, Args)]
pub struct RestoreRoomArgs {
    /// Name of the room in the backup
    #[arg(long)]
    pub room: RoomName,
    /// Name of the new room, which must not exist
    #[arg(long, value_name = "ROOM")]
    pub to: RoomName,
    /// Project of the room in the backup
    #[arg(long, default_value = "default")]
    pub project: ProjectId,
    /// Project of the new room, if it is another
    #[arg(long, value_name = "PROJECT")]
    pub to_project: Option<ProjectId>,
    /// File with the cluster token of the backup, if the running cluster has another
    #[arg(long, value_name = "FILE")]
    pub backup_token_file: Option<String>,
    #[command(flatten)]
    pub source: SourceFlags,
    #[command(flatten)]
    pub files: FileStoreFlags,
    #[command(flatten)]
    pub operator: OperatorFlags,
}

#[derive(Debug, Args)]
#[command(group = clap::ArgGroup::new("rule").required(true).multiple(true))]
pub struct PruneArgs {
    #[command(flatten)]
    pub common: RepositoryFlags,
    /// Keep this many of the newest backups
    #[arg(long, value_name = "COUNT", group = "rule", value_parser = value_parser!(u32).range(1..))]
    pub keep_last: Option<u32>,
    /// Keep the backups of this period, such as 30d, and always the newest
    #[arg(long, value_name = "DURATION", group = "rule", value_parser = parse_duration)]
    pub keep_within: Option<Duration>,
    /// Delete only this backup
    #[arg(long, value_name = "ID", group = "rule", conflicts_with_all = ["keep_last", "keep_within"])]
    pub backup: Option<String>,
    /// Only report what would be deleted
    #[arg(long)]
    pub dry_run: bool,
}
