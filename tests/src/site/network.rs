//! A virtual network: each host has its own network namespace, connected by a veth pair to a bridge in the test's
//! namespace.
//!
//! The gateway and the clients run in the test's namespace. A test can cut a host off from the other hosts, from the
//! gateway, or from both. A test can also block only one direction. A partition is a firewall rule that silently drops
//! packets, as a broken network does. Connections stay open until they time out.

use anyhow::{Context, Result, ensure};

use super::tools::run_command_line;

/// IP address of the bridge in the test's network namespace. The gateway listens on this address.
pub const EDGE: &str = "10.77.0.254";
const PORT: u16 = 7100;

#[derive(Debug)]
pub struct Network {
    hosts: usize,
}

impl Network {
    /// Creates the bridge and the hosts' namespaces. Must run in the test's own network namespace.
    pub fn new(hosts: usize) -> Result<Network> {
        run_command_line("ip link add switch type bridge")?;
        run_command_line(&format!("ip address add {EDGE}/24 dev switch"))?;
        run_command_line("ip link set switch up")?;
        for index in 0..hosts {
            let (name, address) = (namespace(index), ip(index));
            run_command_line(&format!("ip netns add {name}"))?;
            run_command_line(&format!("ip link add wire-{index} type veth peer name eth0 netns {name}"))?;
            run_command_line(&format!("ip link set wire-{index} master switch up"))?;
            run_command_line(&format!("ip -n {name} address add {address}/24 dev eth0"))?;
            run_command_line(&format!("ip -n {name} link set eth0 up"))?;
            run_command_line(&format!("ip -n {name} link set lo up"))?;
        }
        Ok(Network { hosts })
    }

    /// Returns the listen address of a host.
    pub fn address(&self, index: usize) -> String {
        format!("{}:{PORT}", ip(index))
    }

    /// Returns the command prefix that runs a program in a host's network namespace. The prefix uses `nsenter`, because
    /// `ip netns exec` gives the program a copy of every mount. A copied mount would prevent the test from unmounting
    /// another host's disk.
    pub fn inside(&self, index: usize) -> Vec<String> {
        vec!["nsenter".to_owned(), format!("--net=/run/netns/{}", namespace(index)), "--".to_owned()]
    }

    /// Drops all packets to and from the host.
    pub fn isolate(&self, index: usize) -> Result<()> {
        firewall(index, "--append INPUT --in-interface eth0 --jump DROP")?;
        firewall(index, "--append OUTPUT --out-interface eth0 --jump DROP")
    }

    /// Drops all packets between the host and its peers. The gateway still reaches the host.
    pub fn isolate_from_peers(&self, index: usize) -> Result<()> {
        for peer in (0..self.hosts).filter(|peer| *peer != index) {
            self.drop_packets_one_way(peer, index)?;
            self.drop_packets_one_way(index, peer)?;
        }
        Ok(())
    }

    /// Drops packets from `from` to `to`, but not in the other direction.
    pub fn drop_packets_one_way(&self, from: usize, to: usize) -> Result<()> {
        firewall(to, &format!("--append INPUT --source {} --jump DROP", ip(from)))
    }

    /// Heals all partitions.
    pub fn heal(&self) -> Result<()> {
        (0..self.hosts).try_for_each(|index| firewall(index, "--flush"))
    }

    /// Returns the number of packets that a host's firewall has dropped, as proof that a partition took effect.
    pub fn dropped(&self, index: usize) -> Result<u64> {
        let name = namespace(index);
        let rules =
            run_command_line(&format!("nsenter --net=/run/netns/{name} -- iptables --wait --list --verbose --exact"))?;
        let of_rule = |line: &str| {
            let mut words = line.split_whitespace();
            let packets = words.next()?.parse::<u64>().ok()?;
            (words.nth(1)? == "DROP").then_some(packets)
        };
        Ok(rules.lines().filter_map(of_rule).sum())
    }
}

/// Drops all packets of the open connections to `host:port`, as if the remote machine were gone. New connections
/// succeed, as if the address now led to another machine.
///
/// Acts on the current network namespace, which must be the test's own.
pub fn drop_packets(address: &str) -> Result<()> {
    let port = port_of(address)?;
    let connections = run_command_line(&format!("ss --no-header --numeric --tcp state established dport = :{port}"))?;
    ensure!(!connections.trim().is_empty(), "nobody is connected to {address}");
    for connection in connections.lines() {
        let client = connection.split_whitespace().find(|word| word.contains(':'));
        let client = port_of(client.with_context(|| format!("no address in {connection:?}"))?)?;
        for (from, to) in [(client, port), (port, client)] {
            let rule = format!("--protocol tcp --source-port {from} --destination-port {to} --jump DROP");
            run_command_line(&format!("iptables --wait --append INPUT {rule}"))?;
        }
    }
    Ok(())
}

fn port_of(address: &str) -> Result<u16> {
    let port = address.rsplit(':').next().and_then(|port| port.parse().ok());
    port.with_context(|| format!("no port in {address:?}"))
}

fn firewall(index: usize, rule: &str) -> Result<()> {
    let name = namespace(index);
    run_command_line(&format!("nsenter --net=/run/netns/{name} -- iptables --wait {rule}")).map(drop)
}

fn namespace(index: usize) -> String {
    format!("host-{index}")
}

fn ip(index: usize) -> String {
    format!("10.77.0.{}", index + 1)
}
