//! Gives each project a bridge of its own, and a listener on it that leads to the gateway.

use std::collections::HashMap;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};

use bollard::models::NetworkCreateRequest;
use bollard::query_parameters::ListNetworksOptions;
use parking_lot::Mutex;
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::task::JoinSet;
use tokio_util::task::AbortOnDropHandle;

use super::engine::{Client, failure, verbatim};
use super::{Docker, PAUSE, lock};
use crate::BackendError;
use crate::error::or_gone;

/// Open connections from one project's containers to the gateway. Further ones wait.
const MAX_CONNECTIONS: usize = 1024;

/// The address and the listening task of each project.
pub type Relays = Mutex<HashMap<String, (Ipv4Addr, AbortOnDropHandle<()>)>>;

impl Docker {
    /// Creates the project's network if necessary, and returns this machine's address in it.
    pub(super) async fn prepare_network(&self, project: &str) -> Result<Ipv4Addr, BackendError> {
        let client = self.engine.client().await?;
        let name = self.project_name(project);
        let network = match client.inspect_network(&name, None).await {
            Ok(network) => network,
            Err(_) => {
                let _lock = lock(&self.options.folder.join("locks"), "networks").await?;
                // Creation fails if a process with another folder was faster.
                let refusal = Box::pin(make_one_network(client, &name)).await.err();
                client.inspect_network(&name, None).await.map_err(|error| verbatim(refusal.unwrap_or(error)))?
            }
        };
        let subnets = network.ipam.and_then(|ipam| ipam.config).unwrap_or_default();
        let address = subnets.into_iter().find_map(|subnet| subnet.gateway?.parse().ok());
        let address = address.ok_or_else(|| BackendError::Failed(format!("the network {name} has no IPv4 gateway")))?;
        self.start_relay(project, address)?;
        Ok(address)
    }

    /// Lets the containers that an earlier process started reach the gateway again.
    pub(super) async fn resume_relay(&self, project: &str) -> Result<(), BackendError> {
        if self.options.relay_to.is_some() && !self.relays.lock().contains_key(project) {
            self.prepare_network(project).await?;
        }
        Ok(())
    }

    pub(super) async fn remove_network(&self, project: &str) -> Result<(), BackendError> {
        self.relays.lock().remove(project);
        or_gone(self.engine.client().await?.remove_network(&self.project_name(project)).await.map_err(failure))
            .map(drop)
    }

    fn start_relay(&self, project: &str, address: Ipv4Addr) -> io::Result<()> {
        let Some(gateway) = self.options.relay_to else { return Ok(()) };
        let mut relays = self.relays.lock();
        if relays.get(project).is_some_and(|(known, _)| *known == address) {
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
        relays.insert(project.to_owned(), (address, AbortOnDropHandle::new(tokio::spawn(relay(listener, gateway)))));
        Ok(())
    }
}

/// Before release 25, Docker creates any number of networks of one name, and then refuses the name as ambiguous.
async fn make_one_network(client: &Client, name: &str) -> Result<(), bollard::errors::Error> {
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
