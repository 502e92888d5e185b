//! Flags of `conclave room container …`.

use clap::{Args, Subcommand};
use conclave_proto::v1::RegistryLogin;
use conclave_types::RoomName;

use super::client::parse_key_value_pair;

#[derive(Debug, Clone, Subcommand)]
pub enum ContainerCommand {
    /// Start a container, and print its id
    Run(Box<RunContainerArgs>),
    /// List the room's containers
    List { room: RoomName },
    /// Show one container
    Get(ContainerArgs),
    /// Print a container's log
    Logs {
        #[command(flatten)]
        target: ContainerArgs,
        /// Go on until the container ends
        #[arg(long, short)]
        follow: bool,
        /// Start this many lines before the end
        #[arg(long, value_name = "LINES")]
        tail: Option<u32>,
    },
    /// Run a further program in a container, and exit with its status
    Exec {
        #[command(flatten)]
        target: ContainerArgs,
        /// Give the program a terminal
        #[arg(long, short)]
        terminal: bool,
        /// Program and arguments [default: sh]
        #[arg(last = true)]
        command: Vec<String>,
    },
    /// Forward a port on 127.0.0.1 to a port of a container
    Forward {
        #[command(flatten)]
        target: ContainerArgs,
        /// The local port, where 0 lets the system choose, and the container's
        #[arg(value_name = "LOCAL:PORT", value_parser = ports)]
        ports: (u16, u16),
    },
    /// Wait until a container has ended and its files are in the room, and exit with its status
    Wait(ContainerArgs),
    /// End a container, and keep its log
    Stop(EndContainerArgs),
    /// End a container, and remove it
    Delete(EndContainerArgs),
    /// List, pull, build, save, load, push and delete the project's images
    Image {
        #[command(subcommand)]
        command: ImageCommand,
    },
}

#[derive(Debug, Clone, Args)]
pub struct ContainerArgs {
    pub room: RoomName,
    pub id: String,
}

#[derive(Debug, Clone, Args)]
pub struct EndContainerArgs {
    #[command(flatten)]
    pub target: ContainerArgs,
    /// Send SIGKILL at once, instead of SIGTERM first
    #[arg(long)]
    pub force: bool,
}

#[derive(Debug, Clone, Args)]
pub struct RunContainerArgs {
    pub room: RoomName,
    pub image: String,
    /// Id of the container; if the room has it already, nothing new starts [default: random]
    #[arg(long)]
    pub id: Option<String>,
    /// A variable; may be repeated
    #[arg(long, short, value_name = "NAME=VALUE", value_parser = parse_key_value_pair)]
    pub env: Vec<(String, String)>,
    /// Mount the room's files, or one FOLDER of them, at PATH; may be repeated
    #[arg(long, value_name = "PATH[=FOLDER]")]
    pub files: Vec<String>,
    /// Like --files, but the container cannot write there
    #[arg(long, value_name = "PATH[=FOLDER]")]
    pub read_only_files: Vec<String>,
    /// Mount the project's storage, or one FOLDER of it, at PATH; may be repeated
    #[arg(long, value_name = "PATH[=FOLDER]")]
    pub project_files: Vec<String>,
    /// Like --project-files, but the container cannot write there
    #[arg(long, value_name = "PATH[=FOLDER]")]
    pub read_only_project_files: Vec<String>,
    /// Publish a port for the room's routes; may be repeated
    #[arg(long, value_name = "[ROOM_PORT:]PORT", value_parser = ports)]
    pub port: Vec<(u16, u16)>,
    /// Maximum memory [default: the operator's setting]
    #[arg(long, value_name = "MIB")]
    pub memory_mib: Option<u32>,
    /// Maximum processor time, in thousandths of a core [default: the operator's setting]
    #[arg(long, value_name = "NUMBER")]
    pub cpu_millis: Option<u32>,
    /// Time from SIGTERM to SIGKILL [default: 5]
    #[arg(long, value_name = "SECONDS")]
    pub stop_seconds: Option<u32>,
    /// Working folder of the program
    #[arg(long, value_name = "PATH")]
    pub workdir: Option<String>,
    /// Credential that the container gets as CONCLAVE_TOKEN and MESHAGENT_TOKEN
    #[arg(long, value_name = "TOKEN", env = "CONCLAVE_WITH_TOKEN", hide_env_values = true)]
    pub with_token: Option<String>,
    #[command(flatten)]
    pub logins: LoginArgs,
    /// Let the container write outside of its mounts and /tmp
    #[arg(long)]
    pub writable_root: bool,
    /// Let only you and admins run further programs in the container
    #[arg(long)]
    pub private: bool,
    /// Print the log instead of the id, and exit with the container's status
    #[arg(long)]
    pub wait: bool,
    /// Program and arguments [default: the image's]
    #[arg(last = true)]
    pub command: Vec<String>,
}

#[derive(Debug, Clone, Args)]
pub struct LoginArgs {
    /// Login at the image's registry, or at REGISTRY; may be repeated
    #[arg(long, value_name = "[REGISTRY/]USER:PASSWORD", value_parser = login)]
    #[arg(env = "CONCLAVE_REGISTRY_LOGIN", hide_env_values = true)]
    pub login: Vec<RegistryLogin>,
}

#[derive(Debug, Clone, Subcommand)]
pub enum ImageCommand {
    /// List the project's images
    List { room: RoomName },
    /// Fetch an image from its registry
    Pull(TagArgs),
    /// Build an image from a folder of the room
    Build {
        #[command(flatten)]
        image: TagArgs,
        #[arg(default_value = "/")]
        folder: String,
        /// The room's file with the instructions [default: FOLDER/Dockerfile]
        #[arg(long, value_name = "PATH")]
        dockerfile: Option<String>,
    },
    /// Write an image to a file of the room
    Save { room: RoomName, tag: String, path: String },
    /// Read the images in a file of the room
    Load { room: RoomName, path: String },
    /// Send an image to its registry
    Push(TagArgs),
    /// Delete a tag, or all tags of the image with this id
    Delete { room: RoomName, image: String },
    /// List the room's pulls, builds, saves, loads and pushes of the last hour
    Jobs { room: RoomName },
    /// Cancel a job, and forget it
    Cancel { room: RoomName, job: String },
}

#[derive(Debug, Clone, Args)]
pub struct TagArgs {
    pub room: RoomName,
    /// Name of the image, such as app:1
    pub tag: String,
    #[command(flatten)]
    pub logins: LoginArgs,
}

fn ports(text: &str) -> Result<(u16, u16), &'static str> {
    let (local, port) = text.split_once(':').unwrap_or((text, text));
    local.parse().ok().zip(port.parse().ok().filter(|port| *port != 0)).ok_or("must be two ports, such as 8080:80")
}

fn login(text: &str) -> Result<RegistryLogin, &'static str> {
    // A password may contain a slash.
    let has_registry = |(registry, rest): &(&str, &str)| {
        rest.contains(':') && registry.split_once(':').is_none_or(|(_, port)| port.parse::<u16>().is_ok())
    };
    let (registry, rest) = text.split_once('/').filter(has_registry).unwrap_or(("", text));
    let (username, password) = rest.split_once(':').ok_or("must be USER:PASSWORD")?;
    Ok(RegistryLogin { registry: registry.into(), username: username.into(), password: password.into() })
}
