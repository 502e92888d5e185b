//! Gives each project a bridge of its own, and a listener on it that leads to the gateway.

use std::collections::HashMap;
use std::fs::File;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};

use bollard::models::{Ipam, NetworkCreateRequest};
use bollard::query_parameters::ListNetworksOptions;
use parking_lot::Mutex;
use serde_json::Value;
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::task::JoinSet;
use tokio_util::task::AbortOnDropHandle;

use super::engine::{Client, failure, verbatim};
use super::{Docker, PAUSE, lock, lock_by};
use crate::error::or_gone;
use crate::{BackendError, GATEWAY_HOST};

/// Open connections from one project's containers to the gateway. Further ones wait.
const MAX_CONNECTIONS: usize = 1024;

/// The label that tells the networks of one cluster from those of another.
const CLUSTER: &str = "conclave-cluster";
/// Held while networks are created or pruned.
pub const CREATION_LOCK: &str = "networks";
const BRIDGE_NAME: &str = "com.docker.network.bridge.name";

/// The listening task for each of this machine's addresses in a project's network. The engine reuses these addresses.
pub type Relays = Mutex<HashMap<Ipv4Addr, AbortOnDropHandle<()>>>;

/// A project's network, ready for containers.
pub struct Network {
    pub name: String,
    /// This machine's address in it.
    machine: Ipv4Addr,
    /// False for a network of an earlier release, in which a container cannot ask for its former address.
    pub keeps_addresses: bool,
}

impl Network {
    /// Returns the entry for a container's `/etc/hosts`.
    pub fn gateway_host(&self) -> String {
        format!("{GATEWAY_HOST}:{}", self.machine)
    }
}

impl Docker {
    /// Keeps the project's network while no running container does, until the result is dropped.
    pub(super) async fn use_network(&self, project: &str) -> io::Result<File> {
        lock_by(File::try_lock_shared, &self.locks(), &self.project_name(project)).await
    }

    /// Creates the project's network if necessary, with its packet filter and its relay.
    pub(super) async fn prepare_network(&self, project: &str) -> Result<Network, BackendError> {
        let name = self.project_name(project);
        let path = format!("/networks/{name}");
        let network = match self.engine.get(&path).await {
            Ok(network) => network,
            Err(_) => {
                let _lock = lock(&self.locks(), CREATION_LOCK).await?;
                Box::pin(self.prune_networks()).await?;
                // Creation fails if a process with another folder was faster.
                let refusal = Box::pin(self.make_one_network(&name)).await.err();
                self.engine.get(&path).await.map_err(|error| explain(refusal.unwrap_or(error)))?
            }
        };
        let mut subnets = network["IPAM"]["Config"].as_array().into_iter().flatten();
        let machine = subnets.find_map(|subnet| subnet["Gateway"].as_str()?.parse().ok());
        let machine = machine.ok_or_else(|| BackendError::Failed(format!("the network {name} has no IPv4 gateway")))?;
        self.filter(&network).await?;
        self.start_relay(machine)?;
        let keeps_addresses = self.engine.is_podman().await? || network["Options"][BRIDGE_NAME].is_string();
        Ok(Network { name, machine, keeps_addresses })
    }

    /// Returns the networks that this cluster has used. Those of early releases have no label.
    pub(super) async fn own_networks(&self) -> Result<Vec<Value>, BackendError> {
        let Value::Array(mut networks) = self.engine.get("/networks").await? else { return Ok(Vec::new()) };
        let has_lock = |name: &str| self.locks().join(name).exists();
        networks.retain(|network| {
            self.may_own(network)
                && (network["Labels"][CLUSTER].is_string() || network["Name"].as_str().is_some_and(has_lock))
        });
        Ok(networks)
    }

    /// Returns the name of the network's interface on this machine.
    pub(super) async fn bridge(&self, network: &Value) -> Result<String, BackendError> {
        let [name, id] = ["Name", "Id"].map(|field| network[field].as_str().unwrap_or_default());
        if !self.engine.is_podman().await? {
            return Ok(network["Options"][BRIDGE_NAME].as_str().map_or_else(|| format!("br-{id:.12}"), String::from));
        }
        let details = self.engine.get_from_podman(&format!("/networks/{name}/json")).await?;
        let bridge = details["network_interface"].as_str().map(String::from);
        bridge.ok_or_else(|| BackendError::Failed(format!("Podman names no interface for the network {name}")))
    }

    fn may_own(&self, network: &Value) -> bool {
        let digest = network["Name"].as_str().and_then(|name| name.strip_prefix("conclave-"));
        digest.is_some_and(|digest| hex::decode_to_slice(digest, &mut [0; 16]).is_ok())
            && network["Labels"][CLUSTER].as_str().is_none_or(|cluster| cluster == self.options.cluster)
    }

    async fn make_one_network(&self, name: &str) -> Result<(), BackendError> {
        let client = self.engine.client().await?;
        if Box::pin(keep_one_network(client, name)).await.map_err(verbatim)? {
            return Ok(());
        }
        let ipam = if self.engine.is_podman().await? { None } else { Box::pin(self.free_range()).await? };
        let bridge = format!("{}{:.7}", self.bridge_prefix(), uuid::Uuid::new_v4().to_string());
        // Docker always isolates bridges from each other, Podman with this option.
        let options = Some([("isolate".to_owned(), "true".to_owned()), (BRIDGE_NAME.to_owned(), bridge)].into());
        let request = NetworkCreateRequest { ipam, options, ..self.network_request(name) };
        client.create_network(request).await.map(drop).map_err(verbatim)
    }

    /// Lets Docker choose a range for a trial network. Containers may ask for an address only in a range that was given.
    async fn free_range(&self) -> Result<Option<Ipam>, BackendError> {
        let client = self.engine.client().await?;
        let name = format!("conclave-{}", uuid::Uuid::new_v4().simple());
        let request = NetworkCreateRequest { internal: Some(true), ..self.network_request(&name) };
        client.create_network(request).await.map_err(verbatim)?;
        let trial = client.inspect_network(&name, None).await;
        client.remove_network(&name).await.map_err(verbatim)?;
        Ok(trial.map_err(verbatim)?.ipam)
    }

    fn network_request(&self, name: &str) -> NetworkCreateRequest {
        let labels = Some([(CLUSTER.into(), self.options.cluster.clone())].into());
        NetworkCreateRequest { name: name.into(), driver: Some("bridge".into()), labels, ..Default::default() }
    }

    /// Also removes the idle networks of releases that set no label. Docker keeps a network that is in use.
    pub(super) async fn prune_networks(&self) -> Result<(), BackendError> {
        // Podman would remove such a network too, and has addresses for thousands.
        if self.engine.is_podman().await? {
            return Ok(());
        }
        let client = self.engine.client().await?;
        for network in self.engine.get("/networks").await?.as_array().map_or(&[][..], Vec::as_slice) {
            let [name, id] = ["Name", "Id"].map(|field| network[field].as_str().unwrap_or_default());
            if self.may_own(network)
                && let Ok(unused) = File::create(self.locks().join(name))
                && unused.try_lock().is_ok()
            {
                let _ = client.remove_network(id).await;
            }
        }
        Ok(())
    }

    pub(super) async fn remove_network(&self, project: &str) -> Result<(), BackendError> {
        or_gone(self.engine.client().await?.remove_network(&self.project_name(project)).await.map_err(failure))
            .map(drop)
    }

    pub(super) fn start_relay(&self, address: Ipv4Addr) -> io::Result<()> {
        let Some(gateway) = self.options.relay_to else { return Ok(()) };
        let mut relays = self.relays.lock();
        if relays.contains_key(&address) {
            return Ok(());
        }
        let socket = TcpSocket::new_v4()?;
        socket.set_reuseaddr(true)?;
        // Every process with this back end relays, so that any of them may end.
        socket.set_reuseport(true)?;
        // Podman creates the bridge only with its first container, which may connect at once.
        #[cfg(target_os = "linux")]
        socket2::SockRef::from(&socket).set_freebind_v4(true)?;
        let listener = match socket.bind((address, gateway.port()).into()).and_then(|()| socket.listen(1024)) {
            // The gateway listens on all addresses.
            Err(error) if error.kind() == io::ErrorKind::AddrInUse => return Ok(()),
            result => result?,
        };
        relays.insert(address, AbortOnDropHandle::new(tokio::spawn(relay(listener, gateway))));
        Ok(())
    }
}

fn explain(error: BackendError) -> BackendError {
    match error {
        BackendError::Failed(reason) if reason.contains("address pool") => BackendError::Failed(format!(
            "too many projects run containers at once; widen default-address-pools in Docker's daemon.json: {reason}"
        )),
        error => error,
    }
}

/// Before release 25, Docker creates any number of networks of one name, and then refuses the name as ambiguous.
/// Returns false if there is none.
async fn keep_one_network(client: &Client, name: &str) -> Result<bool, bollard::errors::Error> {
    let filters = Some([("name".to_owned(), vec![name.to_owned()])].into());
    let listed = client.list_networks(Some(ListNetworksOptions { filters })).await?;
    let ids = Vec::from_iter(
        listed.into_iter().filter(|network| network.name.as_deref() == Some(name)).filter_map(|network| network.id),
    );
    let mut left = ids.len();
    for id in &ids {
        // The engine keeps a network that is in use.
        if left > 1 && client.remove_network(id).await.is_ok() {
            left -= 1;
        }
    }
    Ok(left > 0)
}

async fn relay(listener: TcpListener, gateway: SocketAddr) {
    let mut connections = JoinSet::new();
    loop {
        tokio::select! {
            Some(_) = connections.join_next() => {}
            accepted = listener.accept(), if connections.len() < MAX_CONNECTIONS => match accepted {
                Ok((container, _)) => drop(connections.spawn(copy(container, gateway))),
                Err(_) => tokio::time::sleep(PAUSE).await,
            },
        }
    }
}

async fn copy(mut container: TcpStream, gateway: SocketAddr) -> io::Result<()> {
    let mut gateway = TcpStream::connect(gateway).await?;
    gateway.set_nodelay(true)?;
    container.set_nodelay(true)?;
    tokio::io::copy_bidirectional(&mut container, &mut gateway).await.map(drop)
}
