//! Flags of the client commands `conclave rooms …` and `conclave room …`.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use clap::{Args, Subcommand, ValueEnum};
use conclave_client::Client;
use conclave_network::Network;
use conclave_tls::{ClientTls, FileKind, TlsError};
use conclave_types::RoomName;
use conclave_types::limits::{MAX_LOG_BYTES_RANGE, MAX_MESSAGES_RANGE};
use conclave_types::text::trim_invisible;

use super::events::FollowArgs;
use super::{PurgeFlag, duration, room_prefix};

const NO_TOKEN: &str = "no token: give --token or set CONCLAVE_TOKEN, or store one with `conclave context create`";

/// Connection and output flags shared by all client commands.
#[derive(Debug, Clone, Args)]
pub struct ClientFlags {
    /// Gateway to talk to
    #[arg(long, global = true, value_name = "URL", env = "CONCLAVE_ADDRESS", default_value = "http://127.0.0.1:7080")]
    pub address: String,
    /// Participant token
    #[arg(long, global = true, env = "CONCLAVE_TOKEN", hide_env_values = true)]
    pub token: Option<String>,
    /// CA certificates (PEM) to trust for an https:// address [default: the system's]
    #[arg(long, global = true, value_name = "FILE", env = "CONCLAVE_TLS_CA")]
    pub tls_ca: Option<PathBuf>,
    /// Client certificate (PEM), for a gateway that requires one
    #[arg(long, global = true, value_name = "FILE", env = "CONCLAVE_TLS_CERT")]
    pub tls_cert: Option<PathBuf>,
    /// Private key of --tls-cert (PEM)
    #[arg(long, global = true, value_name = "FILE", env = "CONCLAVE_TLS_KEY")]
    pub tls_key: Option<PathBuf>,
    /// Output format
    #[arg(long, global = true, value_enum, default_value_t = Output::Table)]
    pub output: Output,
}

impl ClientFlags {
    /// Connects to the gateway.
    pub async fn connect(&self) -> Result<Client> {
        let token = self.token.as_deref().context(NO_TOKEN)?;
        Ok(Client::connect_over(&self.network()?, &self.address, trim_invisible(token)).await?.with_request_ids())
    }

    /// Returns the address with its scheme, and without a slash at its end.
    pub fn url(&self) -> String {
        let scheme = match self.uses_tls() {
            _ if self.address.contains("://") => "",
            true => "https://",
            false => "http://",
        };
        format!("{scheme}{}", self.address.trim_end_matches('/'))
    }

    /// The address's scheme decides. An address without a scheme uses TLS if any TLS file is given.
    fn uses_tls(&self) -> bool {
        match self.address.split_once("://") {
            Some((scheme, _)) => scheme.eq_ignore_ascii_case("https"),
            None => self.tls_ca.is_some() || self.tls_cert.is_some() || self.tls_key.is_some(),
        }
    }

    /// Returns the means of connecting to the configured address: plain text or TLS.
    pub fn network(&self) -> Result<Network> {
        if !self.uses_tls() {
            return Ok(Network::System);
        }
        let cert_and_key = match (self.tls_cert.as_deref(), self.tls_key.as_deref()) {
            (Some(cert), Some(key)) => Some((cert, key)),
            (None, None) => None,
            _ => bail!("a client certificate needs both --tls-cert and --tls-key: give both, or neither"),
        };
        match ClientTls::from_files(self.tls_ca.as_deref(), cert_and_key) {
            Ok(tls) => Ok(tls.network()),
            Err(error @ TlsError::File { kind: FileKind::Certificate, .. }) => bail!("--tls-cert: {error}"),
            Err(error @ TlsError::File { kind: FileKind::Key, .. }) => bail!("--tls-key: {error}"),
            Err(error) => bail!("--tls-ca: {error}"),
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Output {
    /// Aligned columns for people
    Table,
    /// JSON for programs: one document, or one object per line for streams
    Json,
}

#[derive(Debug, Clone, Subcommand)]
pub enum RoomsCommand {
    /// List the rooms with their size, participants, last activity and problems
    Summary {
        /// Only rooms with dead letters, or with a queue that is full, stopped or without a consumer
        #[arg(long)]
        problems: bool,
    },
    /// Create a room
    Create {
        /// Name of the room: 1 to 63 characters of a-z, 0-9 and hyphen
        room: RoomName,
        #[command(flatten)]
        labels: Labels,
    },
    /// Show one room
    Get { room: RoomName },
    /// List the rooms that the token covers
    List(ListRoomsArgs),
    /// Replace a room's metadata, annotations or message retention
    Update {
        room: RoomName,
        #[command(flatten)]
        labels: Labels,
        #[command(flatten)]
        retention: Retention,
        /// Update only if the room's current etag matches
        #[arg(long, value_parser = parse_etag)]
        etag: Option<String>,
    },
    /// Move a room with all its contents to the trash, or all rooms with a prefix
    Delete(DeleteRoomsArgs),
    /// Refuse the deletion of a room; its contents can still be changed and deleted
    Lock { room: RoomName },
    /// Allow the deletion of a locked room again (needs the scope `purge`)
    Unlock { room: RoomName },
    #[command(flatten)]
    Archives(super::ArchivesCommand),
    /// Follow what happens in a room: documents, messages, queues, state, files and participants
    Watch {
        room: RoomName,
        /// Topic to watch; may be repeated; defaults to all topics that the token allows
        #[arg(long = "topic", value_enum)]
        topics: Vec<WatchTopic>,
        #[command(flatten)]
        follow: FollowArgs,
    },
}

#[derive(Debug, Clone, Args)]
pub struct ListRoomsArgs {
    /// Number of rooms to fetch per request, 1 to 1000; the command still lists all rooms
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..=1_000))]
    pub page_size: u32,
    /// List only rooms whose name starts with this text, or those of a group such as Org:42/
    #[arg(long, value_name = "TEXT", value_parser = room_prefix::filter)]
    pub prefix: Option<String>,
    /// List only rooms whose name contains this text
    #[arg(long, value_name = "TEXT")]
    pub contains: Option<String>,
    /// List only rooms that have this annotation; may be repeated
    #[arg(long = "annotation", value_name = "KEY[=VALUE]")]
    pub annotations: Vec<String>,
    /// Order of the rooms [default: any, and with --follow by name]
    #[arg(long, value_enum)]
    pub order: Option<RoomOrder>,
    /// List at most this many rooms
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u32).range(1..))]
    pub limit: Option<u32>,
    /// Print the list again after each change, with up to 1000 rooms; as JSON, one array per line
    #[arg(long)]
    pub follow: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum RoomOrder {
    /// By name
    Name,
    /// By the id from which a library has derived the name
    Id,
    /// The latest change first
    Activity,
}

#[derive(Debug, Clone, Args)]
pub struct DeleteRoomsArgs {
    /// Name of the room
    #[arg(required_unless_present = "prefix")]
    pub room: Option<RoomName>,
    /// Delete only if the room's current etag equals this value
    #[arg(long, value_parser = parse_etag)]
    pub etag: Option<String>,
    #[command(flatten)]
    pub mode: PurgeFlag,
    /// Delete the unlocked rooms whose names start with this text, or those of a group such as Org:42/
    #[arg(long, value_name = "TEXT", value_parser = room_prefix::required)]
    #[arg(requires = "yes", conflicts_with_all = ["room", "etag", "purge"])]
    pub prefix: Option<String>,
    /// Confirm the deletion of all rooms with --prefix
    #[arg(long)]
    pub yes: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum WatchTopic {
    Documents,
    Messages,
    Queues,
    State,
    Files,
    Participants,
}

/// Retention limits of the room's message log. If any of these flags is given, the limits whose flags are omitted
/// return to their defaults.
#[derive(Debug, Clone, Args)]
pub struct Retention {
    /// Maximum number of messages to keep, up to 10,000,000
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u64).range(MAX_MESSAGES_RANGE))]
    pub max_messages: Option<u64>,
    /// Maximum total size of messages to keep, from 1 MiB to 16 GiB
    #[arg(long, value_name = "BYTES", value_parser = clap::value_parser!(u64).range(MAX_LOG_BYTES_RANGE))]
    pub max_message_bytes: Option<u64>,
    /// Maximum age of messages to keep, at least 1m (one minute)
    #[arg(long, value_name = "AGE", value_parser = duration::parse)]
    pub max_message_age: Option<Duration>,
}

#[derive(Debug, Clone, Args)]
pub struct Labels {
    /// Key-value pair for the room's metadata; may be repeated
    #[arg(long, value_name = "KEY=VALUE", value_parser = parse_key_value_pair)]
    pub metadata: Vec<(String, String)>,
    /// Key-value pair for the room's annotations; may be repeated
    #[arg(long = "annotation", value_name = "KEY=VALUE", value_parser = parse_key_value_pair)]
    pub annotations: Vec<(String, String)>,
}

/// Content to send. Each flag may be repeated, and each use produces one item or message.
#[derive(Debug, Clone, Args)]
#[group(required = true, multiple = true)]
pub struct Payload {
    /// A JSON document
    #[arg(long, value_parser = json)]
    pub json: Vec<String>,
    /// A text
    #[arg(long)]
    pub text: Vec<String>,
    /// A file whose bytes are the payload; - means standard input
    #[arg(long, value_name = "FILE")]
    pub file: Vec<PathBuf>,
}

pub(super) fn parse_key_value_pair(text: &str) -> Result<(String, String), String> {
    let (key, value) = text.split_once('=').ok_or("must be key=value")?;
    if key.is_empty() {
        return Err("must have a key before the equals sign".to_owned());
    }
    Ok((key.to_owned(), value.to_owned()))
}

/// Validates that the text is JSON and returns it unchanged.
pub(super) fn json(text: &str) -> Result<String, String> {
    serde_json::from_str::<serde::de::IgnoredAny>(text).map_err(|error| format!("must be JSON: {error}"))?;
    Ok(text.to_owned())
}

/// Refuses an empty etag, which the API reads as "no condition". An unset shell variable produces one.
fn parse_etag(text: &str) -> Result<String, &'static str> {
    match text {
        "" => Err("must not be empty; give the etag that `conclave rooms get` prints, or omit the flag"),
        _ => Ok(text.to_owned()),
    }
}
