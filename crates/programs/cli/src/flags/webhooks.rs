//! Flags of `conclave webhooks …`.

use std::path::PathBuf;

use clap::{Args, Subcommand, ValueEnum};
use conclave_types::RoomName;

#[derive(Debug, Clone, Subcommand)]
pub enum WebhooksCommand {
    /// Create a webhook that posts events to --url, and print its secret
    Create(WebhookChange),
    /// List outgoing webhooks
    List {
        /// List only the webhooks of this room
        #[arg(long)]
        room: Option<RoomName>,
    },
    /// Print one webhook
    Get(WebhookArgs),
    /// Change the settings that are given
    Update {
        #[command(flatten)]
        change: WebhookChange,
        /// Time for which requests are also signed with the previous secret, such as 24h
        #[arg(long, value_name = "DURATION", value_parser = super::duration::parse, requires = "secret_file")]
        secret_overlap: Option<std::time::Duration>,
        /// Stop sending the header Authorization
        #[arg(long, conflicts_with = "authorization_file")]
        no_authorization: bool,
    },
    /// Stop sending events; `recover` sends those of the meantime
    Pause(WebhookArgs),
    /// Send events again
    Resume(WebhookArgs),
    /// Delete a webhook
    Delete(WebhookArgs),
    /// List the deliveries of a webhook, newest first
    Deliveries {
        #[command(flatten)]
        target: WebhookArgs,
        /// Maximum number of deliveries
        #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..))]
        limit: u32,
    },
    /// List the attempts of one delivery
    Attempts(WebhookDeliveryArgs),
    /// Send the event of a delivery again
    Redeliver(WebhookDeliveryArgs),
    /// Send the events of all failed deliveries again, including those of a pause
    Recover {
        #[command(flatten)]
        target: WebhookArgs,
        /// Time of the oldest event, such as 2030-01-31T09:00:00Z
        #[arg(long, value_name = "TIME", value_parser = super::moment::moment)]
        since: Option<prost_types::Timestamp>,
        /// Also repeat successful deliveries, which are kept for a day
        #[arg(long)]
        include_succeeded: bool,
    },
    /// Ask a web service to join a room
    Call(RoomCallArgs),
    /// Manage URLs that send to a queue
    #[command(subcommand)]
    Incoming(IncomingCommand),
}

#[derive(Debug, Clone, Subcommand)]
pub enum IncomingCommand {
    /// Create a URL, and print it with its secret
    Create {
        #[command(flatten)]
        target: IncomingArgs,
        /// Queue that gets the requests
        #[arg(long)]
        queue: String,
        /// Kind of sender, which decides how requests are verified
        #[arg(long, value_enum)]
        sender: WebhookSender,
        /// File with the sender's secret; - is standard input [default: a random secret]
        #[arg(long, value_name = "FILE")]
        secret_file: Option<PathBuf>,
    },
    /// List incoming webhooks
    List {
        /// Name of the room; without it, all rooms
        room: Option<RoomName>,
    },
    /// Print one incoming webhook
    Get(IncomingArgs),
    /// Change the queue or the secret
    Update {
        #[command(flatten)]
        target: IncomingArgs,
        /// Queue that gets the requests
        #[arg(long)]
        queue: Option<String>,
        /// File with the new secret; - is standard input
        #[arg(long, value_name = "FILE")]
        secret_file: Option<PathBuf>,
    },
    /// Answer requests with the status 503
    Pause(IncomingArgs),
    /// Accept requests again
    Resume(IncomingArgs),
    /// Delete an incoming webhook
    Delete(IncomingArgs),
    /// List the accepted and refused requests, newest first
    Arrivals {
        #[command(flatten)]
        target: IncomingArgs,
        /// Maximum number of requests
        #[arg(long, default_value_t = 100)]
        limit: usize,
    },
    /// Print the body of a request
    Body(ArrivalArgs),
    /// Send a request to the queue again
    Replay(ArrivalArgs),
}

#[derive(Debug, Clone, Args)]
pub struct ArrivalArgs {
    #[command(flatten)]
    pub target: IncomingArgs,
    /// Id of the request, as `arrivals` prints it
    pub arrival: String,
}

#[derive(Debug, Clone, Args)]
pub struct WebhookArgs {
    /// Name of the webhook
    pub id: String,
    /// Room that the webhook belongs to; without it, the whole project
    #[arg(long)]
    pub room: Option<RoomName>,
}

#[derive(Debug, Clone, Args)]
pub struct WebhookChange {
    #[command(flatten)]
    pub target: WebhookArgs,
    /// URL of the receiver
    #[arg(long)]
    pub url: Option<String>,
    /// Types of events, such as file.written or 'room.*'
    #[arg(long, value_name = "TYPE,…", value_delimiter = ',')]
    pub events: Vec<String>,
    /// File with the secret; - is standard input [default for a new webhook: a random secret]
    #[arg(long, value_name = "FILE")]
    pub secret_file: Option<PathBuf>,
    /// File with the value of the header Authorization, such as `Bearer TOKEN`
    #[arg(long, value_name = "FILE")]
    pub authorization_file: Option<PathBuf>,
}

#[derive(Debug, Clone, Args)]
pub struct WebhookDeliveryArgs {
    #[command(flatten)]
    pub target: WebhookArgs,
    /// Id of the delivery, which the receiver sees as the header webhook-id
    pub delivery: String,
}

#[derive(Debug, Clone, Args)]
pub struct RoomCallArgs {
    /// Name of the room
    pub room: RoomName,
    /// URL of the service
    pub url: String,
    /// File with the token for the service; - is standard input
    #[arg(long, value_name = "FILE")]
    pub join_token_file: PathBuf,
    /// JSON object for the service
    #[arg(long, value_name = "JSON", default_value = "{}")]
    pub arguments: String,
    /// File with the secret that signs the request
    #[arg(long, value_name = "FILE")]
    pub secret_file: Option<PathBuf>,
}

#[derive(Debug, Clone, Args)]
pub struct IncomingArgs {
    /// Name of the room
    pub room: RoomName,
    /// Name of the webhook
    pub id: String,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
pub enum WebhookSender {
    Standard,
    Github,
    Stripe,
    Slack,
    Meta,
    MicrosoftGraph,
    Bearer,
}
