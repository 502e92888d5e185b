//! The operator's settings.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use conclave_backends::{AllowedImages, Capabilities, DockerOptions, GATEWAY_HOST, Limits, Reach};
use conclave_edge::outgoing::AddressRule;

const SUBMISSION_PORT: u16 = 587;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Options {
    pub backend: BackendOptions,
    /// The URL of the gateways, without a final slash.
    pub gateway_url: String,
    /// The PEM file with the CA behind `gateway_url`. Each start reads it, so it can be renewed.
    pub gateway_ca: Option<PathBuf>,
    /// The host and port at which containers submit mail.
    pub smtp: Option<(String, u16)>,
    /// The image that runs in place of each of these names.
    pub images: BTreeMap<String, String>,
    /// Replaces `{SERVER_VERSION}` in the names of images.
    pub server_version: String,
    pub allowed_images: AllowedImages,
    pub capabilities: Capabilities,
    /// The addresses that the containers of a Docker engine reach. `None` filters no packets.
    pub outgoing: Option<AddressRule>,
    /// Longest time for which a container that a user has started keeps its room's run active.
    pub keep_awake: Duration,
    /// The limits of a container that asks for none.
    pub limits: Limits,
    pub max_limits: Limits,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum BackendOptions {
    Docker {
        socket: PathBuf,
        folder: PathBuf,
    },
    Kubernetes {
        namespace: String,
        sidecar_image: String,
        sidecar_pull_secrets: Vec<String>,
        pod_spec: serde_json::Map<String, serde_json::Value>,
    },
}

impl Options {
    /// Returns the gateway's address if it is on loopback, which containers reach only through a relay.
    pub(crate) fn relay_to(&self) -> Option<SocketAddr> {
        let address = self.gateway_url.strip_prefix("http://")?.replace("localhost:", "127.0.0.1:");
        address.parse().ok().filter(|address: &SocketAddr| address.ip().is_loopback())
    }

    pub(crate) fn url_in_containers(&self) -> String {
        self.relay_to().map_or_else(|| self.gateway_url.clone(), |to| format!("http://{GATEWAY_HOST}:{}", to.port()))
    }

    /// Returns the host and port at which containers reach a gateway.
    pub(crate) fn gateway_in_containers(&self) -> (String, u16) {
        let url = self.url_in_containers().parse::<http::Uri>().unwrap_or_default();
        let port = url.port_u16().unwrap_or(if url.scheme_str() == Some("https") { 443 } else { 80 });
        (url.host().unwrap_or("localhost").to_owned(), port)
    }

    pub(crate) fn smtp_in_containers(&self) -> (String, u16) {
        self.smtp.clone().unwrap_or_else(|| (self.gateway_in_containers().0, SUBMISSION_PORT))
    }

    pub(crate) fn image(&self, name: &str) -> String {
        let filled = name.replace("{SERVER_VERSION}", &self.server_version);
        self.images.get(name).or(self.images.get(&filled)).cloned().unwrap_or(filled)
    }

    pub(crate) fn allowed_with_replacements(&self) -> AllowedImages {
        self.allowed_images.clone().offering(self.images.values())
    }

    /// `root` is the cluster's own folder.
    pub(crate) fn for_docker(&self, cluster: String, socket: PathBuf, root: &Path) -> DockerOptions {
        DockerOptions {
            cluster,
            socket,
            folder: root.join("mounts"),
            trash: root.join(crate::folders::TRASH),
            relay_to: self.relay_to(),
            reach: self.outgoing.as_ref().map(AddressRule::ipv4_ranges).map(|(allowed, refused)| Reach {
                allowed,
                refused,
                servers: vec![self.gateway_in_containers(), self.smtp_in_containers()],
            }),
            capabilities: self.capabilities,
            allowed_images: self.allowed_with_replacements(),
            limits: self.limits,
        }
    }
}
