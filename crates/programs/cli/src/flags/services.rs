//! Flags of `conclave services …`.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use conclave_types::RoomName;

use super::client::parse_key_value_pair;

#[derive(Debug, Clone, Subcommand)]
pub enum ServicesCommand {
    /// Create a service from a spec or a template, or replace the one with the same name
    Deploy {
        #[command(flatten)]
        source: SourceArgs,
        /// Do not run the service until it is resumed
        #[arg(long)]
        paused: bool,
        /// Fail instead of replacing a service with the same name
        #[arg(long)]
        if_absent: bool,
        /// Address at which an external service reaches Conclave [default: that of --address]
        #[arg(long, value_name = "URL")]
        gateway_url: Option<String>,
    },
    /// Check a spec or render a template, and print it as JSON
    Render(SourceArgs),
    /// List services with their state
    List {
        /// Name of the room; without it, all services of the project
        room: Option<RoomName>,
    },
    /// Print the state of one service
    Get(ServiceArgs),
    /// Print the spec of one service, as JSON that `deploy` reads
    Spec(ServiceArgs),
    /// Print the logs of a service's last containers, also of earlier runs
    Logs(ServiceArgs),
    /// Start the room's run, and wait until a service is ready
    Wake(ServiceArgs),
    /// Start a service anew
    Restart(ServiceArgs),
    /// Start one container of a service that runs on demand
    Run {
        #[command(flatten)]
        target: ServiceArgs,
        /// Further variable of the container; may be repeated
        #[arg(long = "env", value_name = "KEY=VALUE", value_parser = parse_key_value_pair)]
        environment: Vec<(String, String)>,
    },
    /// Stop a service until it is resumed
    Pause(ServiceArgs),
    /// Let a paused service run again
    Resume(ServiceArgs),
    /// Stop and delete a service
    Delete(ServiceArgs),
}

#[derive(Debug, Clone, Args)]
pub struct ServiceArgs {
    /// Name of the room, or - for the project
    pub room: String,
    /// Id of the service
    pub id: String,
}

#[derive(Debug, Clone, Args)]
pub struct SourceArgs {
    /// Name of the room, or - for a service that runs in every room
    pub room: String,
    /// The spec or the template, as YAML or JSON; - for standard input
    pub file: PathBuf,
    /// Value of a template's variable; may be repeated
    #[arg(long = "value", value_name = "KEY=VALUE", value_parser = parse_key_value_pair)]
    pub values: Vec<(String, String)>,
}
