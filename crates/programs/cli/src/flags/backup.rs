//! Flags of `conclave backup`.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand, value_parser};
use conclave_backup::Location;
use conclave_objects::StoreUrl;
use conclave_types::{ProjectId, RoomName};

use super::{HostFlags, OperatorFlags, Output, Place, parse_duration, parse_timestamp};

#[derive(Debug, Subcommand)]
pub enum BackupCommand {
    /// Back up the running cluster; only changed data is written (needs the cluster token)
    Create(Box<CreateArgs>),
    /// List the backups, or the rooms of one backup with their revisions
    List {
        #[command(flatten)]
        common: RepositoryFlags,
        #[command(flatten)]
        past: PastFlags,
        /// List the rooms of this backup, or of `latest`
        #[arg(long, value_name = "ID")]
        backup: Option<String>,
    },
    /// Check a backup and the cluster token, if one is given, and name what a restore would lack
    Verify(Box<VerifyArgs>),
    /// Fill an empty data folder from a backup, for the first host of a new cluster (needs the cluster token)
    Restore(Box<RestoreArgs>),
    /// Copy one room from a backup into the running cluster, as a new room (needs the cluster token)
    RestoreRoom(Box<RestoreRoomArgs>),
    /// Copy a project's settings and missing rooms from a backup into the running cluster (needs the cluster token)
    RestoreProject(Box<RestoreProjectArgs>),
    /// Copy a file or a folder from a backup into a local folder; needs no cluster
    RestoreFile(Box<RestoreFileArgs>),
    /// Let a restored or recovered cluster send webhooks and mail, start services, and continue the backups (needs the
    /// cluster token)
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
    /// Time for which a failed request to an object store is repeated
    #[arg(long, value_name = "DURATION", env = "CONCLAVE_BACKUP_RETRY_FOR", default_value = "5m", value_parser = parse_duration)]
    pub retry_for: Duration,
    /// Output format
    #[arg(long, value_enum, default_value_t = Output::Table)]
    pub output: Output,
}

#[derive(Debug, Args)]
pub struct PastFlags {
    /// Read a bucket with versioning as it was at this time, such as 2030-01-31T09:00:00Z
    #[arg(long, value_name = "TIME", value_parser = parse_timestamp)]
    pub as_of: Option<prost_types::Timestamp>,
}

#[derive(Debug, Args)]
pub struct SourceFlags {
    #[command(flatten)]
    pub common: RepositoryFlags,
    #[command(flatten)]
    pub past: PastFlags,
    /// Id of the backup; `latest` is the newest whole one
    #[arg(long, value_name = "ID", default_value = "latest")]
    pub backup: String,
}

#[derive(Debug, Clone, Args)]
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
    /// Read and write unchanged data again, which repairs it in the repository
    #[arg(long)]
    pub full: bool,
    /// Finish even if the object store has lost content of files
    #[arg(long)]
    pub accept_missing_objects: bool,
    /// Start again in a folder from which this cluster's backups have vanished
    #[arg(long)]
    pub new_repository: bool,
    /// Read this share of the backup before it counts as good, and repair what is damaged: 1 to 100
    #[arg(long, value_name = "PERCENT", value_parser = percent)]
    pub verify: Option<u8>,
    /// Time to wait until every group has a leader; afterwards the command saves a partial backup, and fails
    #[arg(long, value_name = "DURATION", default_value = "60s", value_parser = parse_duration)]
    pub wait: Duration,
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
    /// Restore all else if the backup is partial, or has lost rooms or files
    #[arg(long)]
    pub accept_losses: bool,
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
    #[command(flatten)]
    pub copy: CopyFlags,
}

#[derive(Debug, Args)]
pub struct RestoreProjectArgs {
    /// Name of the project, which is created if it does not exist
    #[arg(long)]
    pub project: ProjectId,
    /// Let the project's API keys and identity providers work again, unless a later backup shows them revoked
    #[arg(long)]
    pub with_keys: bool,
    /// Restore even if another project has this name now; its users get the data
    #[arg(long)]
    pub into_existing: bool,
    #[command(flatten)]
    pub copy: CopyFlags,
}

#[derive(Debug, Args)]
pub struct RestoreFileArgs {
    /// Name of the room in the backup
    #[arg(long)]
    pub room: RoomName,
    /// File or folder in that room; / is all files
    #[arg(long, value_parser = super::files::place)]
    pub path: Place,
    /// Local folder that gets the file or folder; nothing in it is replaced
    #[arg(long, value_name = "FOLDER", default_value = ".")]
    pub to: PathBuf,
    /// Project of the room
    #[arg(long, default_value = "default")]
    pub project: ProjectId,
    #[command(flatten)]
    pub source: SourceFlags,
}

#[derive(Debug, Args)]
pub struct VerifyArgs {
    #[command(flatten)]
    pub source: SourceFlags,
    /// Read this share, another one each day, and check only the sizes of the rest: 1 to 100
    #[arg(long, default_value = "100", value_parser = percent)]
    pub percent: u8,
    #[command(flatten)]
    pub token: super::operator::ClusterTokenFlags,
}

#[derive(Debug, Args)]
pub struct CopyFlags {
    /// Restore all else if the backup is partial, or has lost rooms or files
    #[arg(long)]
    pub accept_losses: bool,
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
    /// Keep the newest backup of each of this many days that have one
    #[arg(long, value_name = "COUNT", group = "rule", conflicts_with = "backup", value_parser = value_parser!(u32).range(1..))]
    pub keep_daily: Option<u32>,
    /// Keep the newest backup of each of this many weeks that have one
    #[arg(long, value_name = "COUNT", group = "rule", conflicts_with = "backup", value_parser = value_parser!(u32).range(1..))]
    pub keep_weekly: Option<u32>,
    /// Keep the newest backup of each of this many months that have one
    #[arg(long, value_name = "COUNT", group = "rule", conflicts_with = "backup", value_parser = value_parser!(u32).range(1..))]
    pub keep_monthly: Option<u32>,
    /// Delete only this backup
    #[arg(long, value_name = "ID", group = "rule", conflicts_with_all = ["keep_last", "keep_within"])]
    pub backup: Option<String>,
    /// Only report what would be deleted
    #[arg(long)]
    pub dry_run: bool,
}

fn percent(text: &str) -> Result<u8, &'static str> {
    text.trim_end_matches('%')
        .parse()
        .ok()
        .filter(|percent| (1..=100).contains(percent))
        .ok_or("must be a whole number from 1 to 100")
}
