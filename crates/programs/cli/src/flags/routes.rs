//! Flags of `conclave routes …`.

use clap::{ArgGroup, Args, Subcommand};
use conclave_types::RoomName;

use super::client::parse_key_value_pair;

#[derive(Debug, Clone, Subcommand)]
pub enum RoutesCommand {
    /// Give a room a domain
    #[command(group(ArgGroup::new("first_rule").args(["port", "queue", "files"]).required(true)))]
    Create {
        #[command(flatten)]
        route: RouteArgs,
        #[command(flatten)]
        settings: Box<RouteSettings>,
    },
    /// List routes
    List {
        /// Name of the room; without it, all rooms
        room: Option<RoomName>,
    },
    /// Print one route
    Get(RouteArgs),
    /// Set or remove the rule for one path, or move a route to another room
    Update {
        #[command(flatten)]
        route: RouteArgs,
        #[command(flatten)]
        settings: Box<RouteSettings>,
        /// Remove the rules for this path
        #[arg(long, value_name = "PATH")]
        remove_path: Option<String>,
        /// Room that gets the requests from now on
        #[arg(long, value_name = "ROOM")]
        move_to: Option<String>,
    },
    /// Answer all requests with the status 503
    Pause(RouteArgs),
    /// Serve a paused route again
    Resume(RouteArgs),
    /// Delete a route, and free its domain
    Delete(RouteArgs),
}

#[derive(Debug, Clone, Args)]
pub struct RouteArgs {
    /// Name of the room
    pub room: RoomName,
    /// Domain of the route, such as shop.localhost
    pub domain: String,
}

#[derive(Debug, Clone, Args)]
pub struct RouteSettings {
    /// Pass requests to the service that publishes this port
    #[arg(long, group = "target")]
    pub port: Option<u16>,
    /// Send the body of each POST to this queue
    #[arg(long, group = "target")]
    pub queue: Option<String>,
    /// Serve this folder of the room as a web site; `/` for all files
    #[arg(long, value_name = "FOLDER", group = "target")]
    pub files: Option<String>,
    /// Path that the rule covers, with the paths below it [default: /]
    #[arg(long, requires = "target")]
    pub path: Option<String>,
    /// Do not cover the paths below --path
    #[arg(long, requires = "target")]
    pub exact: bool,
    /// Take --path off the path that the service gets
    #[arg(long, requires = "port")]
    pub strip_prefix: bool,
    /// Serve the queue or the files without a token
    #[arg(long, requires = "target")]
    pub public: bool,
    /// File that answers a request for a folder [default: index.html]
    #[arg(long, value_name = "NAME", requires = "files")]
    pub index: Option<String>,
    /// File in the folder that answers a request for a missing file
    #[arg(long, value_name = "PATH", requires = "files")]
    pub not_found: Option<String>,
    /// Let scripts of other sites read the files
    #[arg(long, requires = "files")]
    pub cors: bool,
    /// Let the scripts of one site read the files, such as `https://app.example.com`; may be repeated
    #[arg(long, value_name = "ORIGIN", requires = "files", conflicts_with = "cors")]
    pub cors_origin: Vec<String>,
    /// Label that replaces all earlier ones; may be repeated
    #[arg(long = "annotation", value_name = "KEY=VALUE", value_parser = parse_key_value_pair)]
    pub annotations: Vec<(String, String)>,
}
