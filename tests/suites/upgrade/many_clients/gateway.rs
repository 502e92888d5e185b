//! Runs a gateway behind a load balancer. The test can replace the gateway in the way that Kubernetes replaces a pod of
//! a Deployment.

use std::net::SocketAddr;
use std::path::Path;

use anyhow::{Result, ensure};
use conclave_tests::cluster::{CLUSTER_TOKEN, Cluster, free_address};
use conclave_tests::process::{Launch, Process};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::JoinSet;

use crate::upgrade::mixed::connect;

/// A gateway process behind a small load balancer. Clients connect to the balancer's fixed address, and the balancer
/// forwards each new connection to the current gateway process.
pub struct BalancedGateway {
    address: SocketAddr,
    token: String,
    process: Process,
    process_address: watch::Sender<String>,
    _balancer: JoinSet<std::io::Result<()>>,
}

impl BalancedGateway {
    pub async fn start(cluster: &Cluster, binary: &Path, token: &str) -> Result<BalancedGateway> {
        let (process, process_address) = start_gateway(cluster, binary, token).await?;
        let (process_address, target) = watch::channel(process_address);
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let address = listener.local_addr()?;
        let mut balancer = JoinSet::new();
        balancer.spawn(forward_connections(listener, target));
        Ok(BalancedGateway { address, token: token.to_owned(), process, process_address, _balancer: balancer })
    }

    /// Returns the `ip:port` to which clients connect.
    pub fn address(&self) -> String {
        self.address.to_string()
    }

    /// Starts a gateway with `binary`, sends new connections to that gateway, and then stops the old gateway.
    pub async fn replace(&mut self, cluster: &Cluster, binary: &Path) -> Result<()> {
        let (process, address) = start_gateway(cluster, binary, &self.token).await?;
        self.process_address.send_replace(address);
        let mut old = std::mem::replace(&mut self.process, process);
        old.terminate().await?;
        ensure!(!old.log().contains("panicked"), "{}", old.log());
        Ok(())
    }
}

/// Starts a gateway process and waits until it serves. Returns the process and its address.
async fn start_gateway(cluster: &Cluster, binary: &Path, token: &str) -> Result<(Process, String)> {
    let (address, hosts, binary) = (free_address()?, cluster.host_addresses().join(","), binary.display().to_string());
    let command = [&binary, "gateway", "--listen", &address, "--cluster-token", CLUSTER_TOKEN, "--hosts", &hosts];
    let launch = Launch { command: command.map(str::to_owned).into(), environment: Vec::new() };
    let log = cluster.folder().join(format!("gateway-{address}.log"));
    let mut process = Process::new(format!("gateway at {address}"), launch, log);
    process.start()?;
    connect(&address, token).await.map_err(|error| error.context(process.log()))?;
    Ok((process, address))
}

/// Forwards each connection to the address that `target` holds when the connection arrives.
async fn forward_connections(listener: TcpListener, target: watch::Receiver<String>) -> std::io::Result<()> {
    let mut connections = JoinSet::new();
    loop {
        let (mut client, _) = listener.accept().await?;
        let address = target.borrow().clone();
        // The task's result is ignored. If forwarding fails, the task ends and closes the client's connection, which
        // tells the client of the failure.
        connections.spawn(async move {
            let mut gateway = TcpStream::connect(address).await?;
            client.set_nodelay(true)?;
            gateway.set_nodelay(true)?;
            tokio::io::copy_bidirectional(&mut client, &mut gateway).await
        });
    }
}
