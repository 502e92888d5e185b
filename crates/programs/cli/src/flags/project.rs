//! Flags of the commands that manage a project: `projects`, `keys`, `participants`, `revocations` and `providers`.

use std::convert::Infallible;
use std::path::PathBuf;
use std::time::Duration;

use clap::builder::NonEmptyStringValueParser;
use clap::{Args, Subcommand, ValueEnum};
use conclave_types::{ParticipantName, ProjectId, RoomName};

use super::usage::{Limit, size};
use super::{ClientFlags, OperatorFlags, SecretText, duration};

pub(super) const CREDENTIAL_HELP: &str =
    "The command authenticates with the first of these that is given: --api-key, the cluster token, --token.";

const PROVIDER_FILE_HELP: &str = r#"Example of a file:
  issuer = "https://login.example.com"
  audience = "conclave"

  [[rules]]
  conditions = [{ claim = "groups", value = "editors" }]
  scopes = ["rooms.read", "sync"]

Optional fields: jwks_uri, participant_claim, participant_prefix; in a rule: room, room_claim, role."#;

/// Flags that choose the connection, the credential and the project for a command that manages a project. Each flag may
/// come before or after a subcommand.
#[derive(Debug, Clone, Args)]
#[command(mut_args = |flag| flag.global(true))]
pub struct ProjectFlags {
    /// Project to manage [default: the project of the API key, or else `default`]
    #[arg(long)]
    pub project: Option<ProjectId>,
    /// API key to authenticate with
    #[arg(long, value_name = "KEY", env = "CONCLAVE_API_KEY", hide_env_values = true)]
    pub api_key: Option<SecretText>,
    #[command(flatten)]
    pub client: ClientFlags,
    #[command(flatten)]
    pub operator: OperatorFlags,
}

#[derive(Debug, Clone, Subcommand)]
pub enum ProjectsCommand {
    /// Create a project; also succeeds if the project exists
    Create {
        /// Name of the project: 1 to 63 characters of a-z, 0-9 and hyphen
        name: ProjectId,
    },
    /// Move a project to the trash, with all its rooms, keys and other data
    Delete {
        /// Name of the project
        name: ProjectId,
        /// Confirm the deletion
        #[arg(long, required = true)]
        yes: bool,
        /// Erase the project for good, instead of keeping it in the trash
        #[arg(long)]
        purge: bool,
        /// Return at once, while workers move the data
        #[arg(long)]
        no_wait: bool,
    },
    /// Bring a deleted project back; its schedules, webhooks, routes, mailboxes and services are paused
    Restore {
        /// Name of the project, which no other project may have now
        name: ProjectId,
        /// Id from `projects list --deleted` [default: the last deletion of this name]
        #[arg(long, value_parser = NonEmptyStringValueParser::new())]
        id: Option<String>,
        /// Let the project's API keys and identity providers work again
        #[arg(long)]
        with_keys: bool,
        /// Return at once, while workers move the data
        #[arg(long)]
        no_wait: bool,
    },
    /// Erase deleted projects for good; a project that has the name now is not affected
    Purge {
        /// Name that the projects had
        name: ProjectId,
        /// Id from `projects list --deleted` [default: all deletions of this name]
        #[arg(long, value_parser = NonEmptyStringValueParser::new())]
        id: Option<String>,
        /// Confirm the purge
        #[arg(long, required = true)]
        yes: bool,
        /// Return at once, while workers erase the data
        #[arg(long)]
        no_wait: bool,
    },
    /// Refuse every deletion of a project, until it is unlocked
    Lock {
        /// Name of the project
        name: ProjectId,
    },
    /// Allow the deletion of a project again
    Unlock {
        /// Name of the project
        name: ProjectId,
    },
    /// Show a project with its lock and the settings of its trash; the project's own API key is enough
    Get {
        /// Name of the project
        name: ProjectId,
    },
    /// Change the settings of a project's trash
    #[command(group = clap::ArgGroup::new("settings").required(true).multiple(true))]
    Update {
        /// Name of the project
        name: ProjectId,
        /// Time for which later deletions can be undone, from 0s to 366d; the project's own API key is enough
        #[arg(long, value_name = "DURATION", group = "settings", value_parser = duration::parse)]
        trash_period: Option<Duration>,
        /// Size above which the oldest entries are erased, such as 50GiB, or `none` for the default
        #[arg(long, value_name = "SIZE", group = "settings", value_parser = size)]
        trash_max_bytes: Option<Limit>,
    },
    /// List all projects
    List {
        /// List the projects in the trash instead
        #[arg(long)]
        deleted: bool,
    },
}

#[derive(Debug, Clone, Subcommand)]
pub enum ApiKeysCommand {
    /// Create an API key and print it; no command shows the key again
    Create(CreateApiKeyArgs),
    /// List the project's API keys, without their secrets
    List,
    /// Create and print a new API key that replaces an old one; the old key stays valid for an overlap period
    Rotate {
        /// Id of the old key, as `conclave keys list` prints it
        #[arg(value_parser = key_id)]
        id: String,
        /// Time for which the old key and its tokens stay valid, 0s to 8784h (366 days)
        #[arg(long, default_value = "24h", value_parser = duration::parse)]
        overlap: Duration,
    },
    /// Revoke an API key and every token that the key signed, and end what it made
    Revoke {
        /// Id of the key, as `conclave keys list` prints it
        #[arg(value_parser = key_id)]
        id: String,
        /// Keep the keys, guests and outgoing webhooks that the key has made
        #[arg(long)]
        keep_made: bool,
    },
}

#[derive(Debug, Clone, Args)]
pub struct CreateApiKeyArgs {
    /// A note about the key's use, at most 128 bytes
    #[arg(long, value_name = "TEXT")]
    pub display_name: Option<String>,
    /// The way in which the key is written
    #[arg(long, value_enum, default_value_t = ApiKeyFormat::Conclave)]
    pub format: ApiKeyFormat,
    /// Lifetime of the key, such as 2160h [default: the key never expires]
    #[arg(long, value_parser = duration::parse)]
    pub expires: Option<Duration>,
    /// Let the key manage all projects; only an operator may create such a key
    #[arg(long = "operator")]
    pub is_operator: bool,
    /// Make a narrow key, which has only these scopes and signs no tokens; repeatable
    #[arg(long = "scope", value_name = "SCOPE", conflicts_with = "is_operator")]
    pub scopes: Vec<String>,
    /// Limit a narrow key to this room, or to a prefix followed by *
    #[arg(long, requires = "scopes", value_parser = NonEmptyStringValueParser::new())]
    pub room: Option<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum ApiKeyFormat {
    /// Begins with `ck_`
    Conclave,
    /// Begins with `ma-`; MeshAgent's libraries read this format
    Meshagent,
}

#[derive(Debug, Clone, Subcommand)]
pub enum ParticipantAccessCommand {
    /// Refuse all present and future tokens and room keys of a participant, and end what it made
    Revoke {
        /// Name of the participant
        #[arg(required_unless_present = "all")]
        name: Option<ParticipantName>,
        /// Only in this room
        #[arg(long)]
        room: Option<RoomName>,
        /// Instead of one participant, end all tokens that were issued for the room until now
        #[arg(long, requires = "room", conflicts_with = "name")]
        all: bool,
        /// Keep the keys, guests and outgoing webhooks that the participant has made
        #[arg(long, conflicts_with = "all")]
        keep_made: bool,
    },
    /// Accept a revoked participant's credentials again
    Restore {
        /// Name of the participant
        #[arg(required_unless_present = "all")]
        name: Option<ParticipantName>,
        /// Only in this room
        #[arg(long)]
        room: Option<RoomName>,
        /// Undo `revoke --all`
        #[arg(long, requires = "room", conflicts_with = "name")]
        all: bool,
    },
    /// List the keys, webhooks, schedules, mailboxes, routes and services that a participant or an API key has made
    Records {
        /// Name of the participant
        #[arg(required_unless_present = "key")]
        name: Option<ParticipantName>,
        /// Instead of a participant, the id of an API key
        #[arg(long, value_name = "ID", value_parser = key_id, conflicts_with = "name")]
        key: Option<String>,
    },
}

#[derive(Debug, Clone, Subcommand)]
pub enum ProvidersCommand {
    /// Add or replace an identity provider (needs the cluster token or an operator key)
    #[command(after_help = PROVIDER_FILE_HELP)]
    Put {
        /// Id of the provider: 1 to 63 characters of a-z, 0-9 and hyphen
        id: String,
        /// The provider's settings, as JSON or TOML; - is standard input
        #[arg(long, value_name = "FILE")]
        file: PathBuf,
    },
    /// List the project's identity providers; JSON output includes the rules
    List,
    /// Remove an identity provider; also succeeds if the provider is absent
    Delete {
        /// Id of the provider
        id: String,
    },
}

/// Returns the id of an API key, given either the id or the whole key. Dropping the key's secret here keeps it out of
/// resource names and error messages.
fn key_id(text: &str) -> Result<String, Infallible> {
    Ok(conclave_auth::api_key::split(text).map_or_else(|| text.to_owned(), |key| key.kid))
}
