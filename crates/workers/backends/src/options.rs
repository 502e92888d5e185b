//! The operator's settings of the back ends.

use std::net::SocketAddr;
use std::path::PathBuf;

use ipnet::Ipv4Net;

use crate::AllowedImages;

/// Host name by which a container on a Docker engine reaches the engine's machine.
pub const GATEWAY_HOST: &str = "conclave.internal";

/// The capabilities of a container on a Docker engine.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Capabilities {
    #[default]
    None,
    /// Docker's default ones, except those for devices and raw packets.
    Usual,
}

/// Upper bounds of a container.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    pub memory_bytes: u64,
    /// Thousandths of a core.
    pub cpu_millis: u32,
    /// Processes and threads. On Kubernetes, the kubelet's `podPidsLimit` applies instead.
    pub processes: u32,
}

impl Default for Limits {
    fn default() -> Self {
        Self { memory_bytes: 1 << 30, cpu_millis: 1000, processes: 512 }
    }
}

/// The addresses to which containers on a Docker engine may connect, beside their project's containers and DNS.
#[derive(Clone, Debug, Default)]
pub struct Reach {
    /// The ranges that are not public. The machine's own addresses are refused too.
    pub refused: Vec<Ipv4Net>,
    /// The exceptions to `refused`.
    pub allowed: Vec<Ipv4Net>,
    /// Further exceptions: hosts, or [`GATEWAY_HOST`], each with a port.
    pub servers: Vec<(String, u16)>,
}

#[derive(Clone, Debug)]
pub struct DockerOptions {
    /// Tells apart the clusters that share an engine.
    pub cluster: String,
    /// The engine's Unix socket. The engine runs on this machine.
    pub socket: PathBuf,
    /// Folder for the content of mounts, which outlives the process.
    pub folder: PathBuf,
    /// A gateway that listens on loopback. The back end listens on the same port of each project's bridge, which is
    /// [`GATEWAY_HOST`] to containers, and relays connections to this address.
    pub relay_to: Option<SocketAddr>,
    /// Takes the folders that this process cannot remove, because another user owns parts of them.
    pub trash: PathBuf,
    /// `None` leaves the packets of containers to the machine's own firewall.
    pub reach: Option<Reach>,
    pub capabilities: Capabilities,
    pub allowed_images: AllowedImages,
    pub limits: Limits,
}

#[derive(Clone, Debug, Default)]
pub struct KubernetesOptions {
    /// Tells apart the clusters that share a namespace.
    pub cluster: String,
    /// Namespace of tenants' pods.
    pub namespace: String,
    /// Image whose entry point is `conclave`.
    pub sidecar_image: String,
    /// Pull secrets for `sidecar_image`, in the namespace of this process.
    pub sidecar_pull_secrets: Vec<String>,
    /// Further fields for the spec of each pod, such as `nodeSelector`.
    pub pod_spec: serde_json::Map<String, serde_json::Value>,
    pub allowed_images: AllowedImages,
    pub limits: Limits,
}
