//! Flags of the container back end, and of `conclave room container …`.

use clap::{Args, Subcommand};
use conclave_proto::v1::RegistryLogin;
use conclave_types::RoomName;

use super::client::parse_key_value_pair;
use super::roles::present;
use crate::config::options::{self, Spec};

/// Flags shared by `gateway`, `worker` and `dev`.
#[derive(Debug, Clone, Default, Args)]
pub struct ContainerFlags {
    /// Run containers on docker (also Podman; the default if no value follows) or kubernetes
    #[arg(long, value_name = "BACKEND", num_args = 0..=1, default_missing_value = "docker")]
    pub containers: Option<String>,
    /// URL at which containers reach a gateway. With docker, one on loopback is relayed
    #[arg(long, value_name = "URL")]
    pub container_gateway_url: Option<String>,
    /// PEM file with the CA that containers trust for the gateway's URL
    #[arg(long, value_name = "FILE")]
    pub container_gateway_ca: Option<String>,
    /// Address at which containers submit mail. Without it, port 587 of the gateway's URL
    #[arg(long, value_name = "HOST:PORT")]
    pub container_smtp: Option<String>,
    /// Images that run in place of others, each as NAME=IMAGE
    #[arg(long, value_name = "NAME=IMAGE,…")]
    pub container_images: Option<String>,
    /// Maximum memory of one container, in MiB [default: 1024]
    #[arg(long, value_name = "MIB")]
    pub container_memory_mib: Option<String>,
    /// Maximum processor time of one container, in thousandths of a core [default: 1000]
    #[arg(long, value_name = "NUMBER")]
    pub container_cpu_millis: Option<String>,
    /// With docker, the maximum number of processes and threads in one container [default: 512]
    #[arg(long, value_name = "NUMBER")]
    pub container_processes: Option<String>,
    /// With docker, the engine's Unix socket. Without it, that of DOCKER_HOST, Docker or Podman
    #[arg(long, value_name = "FILE")]
    pub container_socket: Option<String>,
    /// With docker, the folder for the content of mounts, which gateways and workers share
    #[arg(long, value_name = "DIR")]
    pub container_folder: Option<String>,
    /// With kubernetes, the namespace of the containers' pods
    #[arg(long, value_name = "NAME")]
    pub container_namespace: Option<String>,
    /// With kubernetes, the image of Conclave that keeps room files in step
    #[arg(long, value_name = "IMAGE")]
    pub container_sidecar_image: Option<String>,
    /// Text that replaces {SERVER_VERSION} in the names of images [default: 0.31.4]
    #[arg(long, value_name = "TAG")]
    pub container_server_version: Option<String>,
    /// Images that projects may fetch, each as NAME, PREFIX/* or either with =PROJECT. Without it, all
    #[arg(long, value_name = "NAME,…")]
    pub container_allowed_images: Option<String>,
    /// Most memory in MiB that a container may ask for. Without it, memory_mib
    #[arg(long, value_name = "MIB")]
    pub container_max_memory_mib: Option<String>,
    /// Most thousandths of a core that a container may ask for. Without it, cpu_millis
    #[arg(long, value_name = "NUMBER")]
    pub container_max_cpu_millis: Option<String>,
    /// With docker, the capabilities of containers: none, or usual for programs that change users [default: none]
    #[arg(long, value_name = "SET")]
    pub container_capabilities: Option<String>,
    /// With kubernetes, the pull secrets of sidecar_image, in Conclave's own namespace
    #[arg(long, value_name = "NAME,…")]
    pub container_sidecar_pull_secrets: Option<String>,
    /// With kubernetes, further fields of each pod as JSON, such as nodeSelector and tolerations
    #[arg(long, value_name = "JSON")]
    pub container_pod_spec: Option<String>,
}

impl ContainerFlags {
    /// Returns the configuration options that were set on the command line, with their values.
    pub(crate) fn given(&self) -> Vec<(&'static Spec, String)> {
        present([
            (&options::CONTAINERS_BACKEND, &self.containers),
            (&options::CONTAINERS_GATEWAY_URL, &self.container_gateway_url),
            (&options::CONTAINERS_GATEWAY_CA, &self.container_gateway_ca),
            (&options::CONTAINERS_SMTP, &self.container_smtp),
            (&options::CONTAINERS_IMAGES, &self.container_images),
            (&options::CONTAINERS_MEMORY_MIB, &self.container_memory_mib),
            (&options::CONTAINERS_CPU_MILLIS, &self.container_cpu_millis),
            (&options::CONTAINERS_PROCESSES, &self.container_processes),
            (&options::CONTAINERS_SOCKET, &self.container_socket),
            (&options::CONTAINERS_FOLDER, &self.container_folder),
            (&options::CONTAINERS_NAMESPACE, &self.container_namespace),
            (&options::CONTAINERS_SIDECAR_IMAGE, &self.container_sidecar_image),
            (&options::CONTAINERS_SERVER_VERSION, &self.container_server_version),
            (&options::CONTAINERS_ALLOWED_IMAGES, &self.container_allowed_images),
            (&options::CONTAINERS_MAX_MEMORY_MIB, &self.container_max_memory_mib),
            (&options::CONTAINERS_MAX_CPU_MILLIS, &self.container_max_cpu_millis),
            (&options::CONTAINERS_CAPABILITIES, &self.container_capabilities),
            (&options::CONTAINERS_SIDECAR_PULL_SECRETS, &self.container_sidecar_pull_secrets),
            (&options::CONTAINERS_POD_SPEC, &self.container_pod_spec),
        ])
    }
}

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
