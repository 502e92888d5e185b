//! Keeps the cluster's [`PacketFilter`] in place while it has networks.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{SocketAddr, SocketAddrV4};
use std::time::Duration;

use serde_json::Value;
use tokio::time::Instant;

use super::{Docker, lock};
use crate::packet_filter::{FILTERED, PacketFilter, ranges};
use crate::{BackendError, GATEWAY_HOST, Reach, Tool, labels, resolver};

/// Time after which the table is written again, because a reload of the machine's firewall can remove it.
const RENEW_AFTER: Duration = Duration::from_secs(50);
const DNS_PORT: u16 = 53;

#[derive(Default)]
pub struct Installed {
    time: Option<Instant>,
    /// The [`life`] of each network that the table covers.
    networks: BTreeSet<String>,
    /// The last addresses of the servers, which stay in force while DNS fails.
    addresses: BTreeMap<(String, u16), Vec<SocketAddrV4>>,
}

impl Docker {
    /// Returns the start of the names of this cluster's bridges. Those that Docker names itself have no `x`.
    pub(super) fn bridge_prefix(&self) -> String {
        format!("br-x{:.4}", labels::digest(&self.options.cluster))
    }

    /// Returns once the table covers this network.
    pub(super) async fn filter(&self, network: &Value) -> Result<(), BackendError> {
        let mut installed = self.filter.lock().await;
        if installed.is_fresh() && installed.networks.contains(&life(network)) {
            return Ok(());
        }
        Box::pin(self.install_filter(&mut installed)).await
    }

    /// Writes the table anew if that is due, or removes it with the last network.
    pub(super) async fn renew_filter(&self, has_containers: bool) -> Result<(), BackendError> {
        let mut installed = self.filter.lock().await;
        let is_due = if has_containers {
            !installed.is_fresh()
        } else {
            !installed.networks.is_empty() && self.own_networks().await?.is_empty()
        };
        if is_due { Box::pin(self.install_filter(&mut installed)).await } else { Ok(()) }
    }

    async fn install_filter(&self, installed: &mut Installed) -> Result<(), BackendError> {
        let _lock = lock(&self.locks(), "filter").await?;
        let networks = self.own_networks().await?;
        let table = format!("conclave-{:.16}", labels::digest(&self.options.cluster));
        let mut filter = PacketFilter { table, ..Default::default() };
        match &self.options.reach {
            Some(reach) => {
                self.add_rules(&mut filter, reach, &networks, installed).await?;
                Box::pin(self.write_filter(filter)).await.map_err(explain)?;
            }
            // The table of an earlier setting goes, on a machine that can have one.
            None if installed.time.is_none() => drop(Box::pin(self.write_filter(filter)).await),
            None => {}
        }
        installed.time = Some(Instant::now());
        installed.networks = networks.iter().map(life).collect();
        Ok(())
    }

    async fn add_rules(
        &self,
        filter: &mut PacketFilter,
        reach: &Reach,
        networks: &[Value],
        installed: &mut Installed,
    ) -> Result<(), BackendError> {
        let prefix = self.bridge_prefix();
        let mut bridges = BTreeSet::new();
        for network in networks {
            let bridge = self.bridge(network).await?;
            bridges.insert(if bridge.starts_with(&prefix) { format!("{prefix}*") } else { bridge });
        }
        filter.bridges.extend(bridges);
        (filter.allowed, filter.refused) = (ranges(&reach.allowed), ranges(&reach.refused));
        // Podman answers on the bridge. Docker asks the machine's name servers from inside the container.
        filter.machine_ports.extend(self.engine.is_podman().await?.then_some(DNS_PORT));
        filter.servers.extend(resolver::name_servers().into_iter().map(|server| SocketAddrV4::new(server, DNS_PORT)));
        for server in &reach.servers {
            if server.0 == GATEWAY_HOST {
                filter.machine_ports.push(server.1);
                continue;
            }
            let addresses = installed.addresses.entry(server.clone()).or_default();
            if let Ok(found) = tokio::net::lookup_host(server).await {
                *addresses =
                    found.filter_map(|found| if let SocketAddr::V4(v4) = found { Some(v4) } else { None }).collect();
            }
            filter.servers.extend(&*addresses);
            // `/etc/hosts` often gives the machine's own name a loopback address, while containers find another in DNS.
            filter.machine_ports.extend(addresses.iter().any(|found| found.ip().is_loopback()).then_some(server.1));
        }
        Ok(())
    }

    /// A process without the right lets the engine do it.
    async fn write_filter(&self, filter: PacketFilter) -> Result<(), BackendError> {
        let rules = serde_json::to_string(&filter).map_err(io::Error::from)?;
        match tokio::task::spawn_blocking(move || filter.install()).await.map_err(io::Error::from)? {
            Ok(()) => Ok(()),
            Err(_) => match Box::pin(self.tool_output(Tool::Filter { rules: &rules }, None)).await? {
                output if output == FILTERED => Ok(()),
                output => Err(BackendError::Failed(output)),
            },
        }
    }
}

impl Installed {
    fn is_fresh(&self) -> bool {
        self.time.is_some_and(|time| time.elapsed() < RENEW_AFTER)
    }
}

/// Podman can give a later network of the same name the same id.
fn life(network: &Value) -> String {
    format!("{}{}", network["Id"], network["Created"])
}

fn explain(error: BackendError) -> BackendError {
    let BackendError::Failed(reason) = error else { return error };
    BackendError::Failed(format!(
        "cannot keep containers out of private networks: the operator must enable nftables in the kernel, or turn \
         containers.packet_filter off and use another firewall: {reason}"
    ))
}
