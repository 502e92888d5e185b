//! Gives each project a bridge of its own, and a listener on it that leads to the gateway.

use std::collections::HashMap;
use std::fs::File;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};

use bollard::models::NetworkCreateRequest;
use bollard::query_parameters::ListNetworksOptions;
use parking_lot::Mutex;
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::task::JoinSet;
use tokio_util::task::AbortOnDropHandle;

use super::engine::{Client, failure, verbatim};
use super::{Docker, PAUSE, lock, lock_by};
use crate::BackendError;
use crate::error::or_gone;

/// Open connections from one project's containers to the gateway. Further ones wait.
const MAX_CONNECTIONS: usize = 1024;

/// The label that tells the networks of one cluster from those of another.
const CLUSTER: &str = "conclave-cluster";

/// The listening task for each of this machine's addresses in a project's network. The engine reuses these addresses.
pub type Relays = Mutex<HashMap<Ipv4Addr, AbortOnDropHandle<()>>>;

impl Docker {
    /// Keeps the project's network while no running container does, until the result is dropped.
    pub(super) async fn use_network(&self, project: &str) -> io::Result<File> {
        lock_by(File::try_lock_shared, &self.locks(), &self.project_name(project)).await
    }

    /// Creates the project's network if necessary, and returns this machine's address in it.
    pub(super) async fn prepare_network(&self, project: &str) -> Result<Ipv4Addr, BackendError> {
        let client = self.engine.client().await?;
        let name = self.project_name(project);
        let network = match client.inspect_network(&name, None).await {
            Ok(network) => network,
            Err(_) => {
                let _lock = lock(&self.locks(), "networks").await?;
                Box::pin(self.prune_networks()).await?;
                // Creation fails if a process with another folder was faster.
                let refusal = Box::pin(make_one_network(client, &name, &self.options.cluster)).await.err();
                client
                    .inspect_network(&name, None)
                    .await
                    .map_err(|error| explain(verbatim(refusal.unwrap_or(error))))?
            }
        };
        let subnets = network.ipam.and_then(|ipam| ipam.config).unwrap_or_default();
        let address = subnets.into_iter().find_map(|subnet| subnet.gateway?.parse().ok());
        let address = address.ok_or_else(|| BackendError::Failed(format!("the network {name} has no IPv4 gateway")))?;
        self.start_relay(address)?;
        Ok(address)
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
            let is_own =
                name.strip_prefix("conclave-").is_some_and(|rest| hex::decode_to_slice(rest, &mut [0; 16]).is_ok())
                    && network["Labels"][CLUSTER].as_str().is_none_or(|cluster| cluster == self.options.cluster);
            if is_own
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
async fn make_one_network(client: &Client, name: &str, cluster: &str) -> Result<(), bollard::errors::Error> {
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
    if left == 0 {
        // Docker always isolates bridges from each other, Podman with this option.
        let options = Some([("isolate".to_owned(), "true".to_owned())].into());
        client
            .create_network(NetworkCreateRequest {
                name: name.into(),
                driver: Some("bridge".into()),
                labels: Some([(CLUSTER.into(), cluster.into())].into()),
                options,
                ..Default::default()
            })
            .await?;
    }
    Ok(())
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
