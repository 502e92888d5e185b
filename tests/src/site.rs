//! A site is a test cluster of real processes, together with disks, a network and clocks into which tests can inject
//! faults.
//!
//! [`Cluster`] controls the processes. The [`Layout`] specifies whether each host gets its own disk image, network
//! namespace and clock. A test that uses any of these runs inside [`enclosed()`], which removes them afterwards.
//! [`damage`] corrupts the files of a stopped host. [`supervision`] restarts a host that has exited by itself.

pub mod clock;
pub mod damage;
pub mod disk;
pub mod enclosed;
pub mod freeze;
pub mod network;
pub mod supervision;
mod tools;

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use tempfile::TempDir;

use self::clock::Clock;
use self::damage::{Damage, Kind, Part};
use self::disk::{Disk, shut_down_filesystems};
use self::freeze::Frozen;
use self::network::{EDGE, Network};
use self::supervision::{HostExit, Supervisor};
use crate::cluster::{Cluster, NodeConfig, free_address};
use crate::status;
use conclave_workload::dice::Dice;
use conclave_workload::patience::POLL;

pub use self::enclosed::{Need, can_enclose, enclosed};

/// Storage for the hosts' data.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Disks {
    /// Each host uses an ordinary folder on the machine's disk.
    Shared,
    /// One disk image of this size per host.
    Images { mib: u64 },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Wires {
    Loopback,
    /// One network namespace per host.
    Namespaces,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Clocks {
    /// All hosts use the machine's clock.
    Shared,
    /// One adjustable clock per host.
    PerHost,
}

/// Configuration of a test cluster: the numbers of hosts and shards, and the kinds of disks, network and clocks.
#[derive(Debug, Clone, Copy)]
pub struct Layout {
    pub hosts: usize,
    pub shards: u16,
    pub disks: Disks,
    pub wires: Wires,
    pub clocks: Clocks,
}

/// Size of a host's disk image, which is a sparse file. After a write has failed on a full disk, RocksDB resumes
/// writing by itself only when 64 GiB are free. The image must therefore be larger than 64 GiB.
pub const IMAGE_MIB: u64 = 80 << 10;

impl Layout {
    /// Returns a layout in which all hosts share the machine's disk, network and clock. The only possible faults are
    /// kills, pauses and file damage.
    pub fn plain(hosts: usize, shards: u16) -> Layout {
        Layout { hosts, shards, disks: Disks::Shared, wires: Wires::Loopback, clocks: Clocks::Shared }
    }

    /// Returns a cluster configuration in which each host has its own disk image, network namespace and clock, so that
    /// every kind of fault can be injected.
    pub fn full(hosts: usize, shards: u16) -> Layout {
        let disks = Disks::Images { mib: IMAGE_MIB };
        Layout { hosts, shards, disks, wires: Wires::Namespaces, clocks: Clocks::PerHost }
    }

    /// Returns the system features, such as loop devices or iptables, that the machine needs for this layout.
    pub fn needs(&self) -> Vec<Need> {
        let disks = matches!(self.disks, Disks::Images { .. }).then_some(Need::Images);
        let wires = matches!(self.wires, Wires::Namespaces).then_some(Need::Wires);
        let clocks = matches!(self.clocks, Clocks::PerHost).then_some(Need::Clocks);
        [disks, wires, clocks].into_iter().flatten().collect()
    }
}

/// A test cluster together with its disks, network and clocks.
///
/// The field order matters: fields are dropped in order, so the disks thaw before the processes end, and those end
/// before their disks, network and clocks are removed.
pub struct Site {
    frozen: Vec<(usize, Frozen)>,
    cluster: Cluster,
    supervisor: Supervisor,
    disks: Vec<Disk>,
    network: Option<Network>,
    clocks: Vec<Clock>,
    data: Vec<PathBuf>,
    /// File corruptions that the test injected and that the host may not have detected yet, each with the index of the
    /// host.
    damages: Vec<(usize, Damage)>,
    _folder: TempDir,
}

impl Site {
    /// Creates the disks, network and clocks, and starts the hosts and the gateway. Does not wait until the cluster
    /// accepts requests.
    pub fn start(layout: Layout) -> Result<Site> {
        Site::start_with(layout, &[])
    }

    /// Like [`Site::start`], but sets environment variables for the hosts, to override options.
    pub fn start_with(layout: Layout, environment: &[(&str, &str)]) -> Result<Site> {
        Site::start_with_host_configs(layout, |_, mut place| {
            place.environment.extend(owned(environment));
            Ok(place)
        })
    }

    /// Like [`Site::start`], but calls `furnish` for each host. The callback gets the host's index and launch settings,
    /// and returns the settings to use.
    pub fn start_with_host_configs(
        layout: Layout,
        furnish: impl Fn(usize, NodeConfig) -> Result<NodeConfig>,
    ) -> Result<Site> {
        let folder = tempfile::tempdir()?;
        let each = || (0..layout.hosts).map(|index| (index, format!("host-{index}")));
        let disks = match layout.disks {
            Disks::Shared => Vec::new(),
            Disks::Images { mib } => {
                each().map(|(_, name)| Disk::new(folder.path(), &name, mib)).collect::<Result<_>>()?
            }
        };
        let network = match layout.wires {
            Wires::Loopback => None,
            Wires::Namespaces => Some(Network::new(layout.hosts)?),
        };
        let clocks = match layout.clocks {
            Clocks::Shared => Vec::new(),
            Clocks::PerHost => each().map(|(_, name)| Clock::new(folder.path(), &name)).collect::<Result<_>>()?,
        };
        let data = |(index, name): (usize, String)| match disks.get(index) {
            Some(disk) => disk.path().join("data"),
            None => folder.path().join(name),
        };
        let data: Vec<PathBuf> = each().map(data).collect();
        let place =
            |(index, _)| furnish(index, host_node_config(index, &data[index], network.as_ref(), clocks.get(index))?);
        let hosts = each().map(place).collect::<Result<Vec<NodeConfig>>>()?;
        let edge = match network {
            Some(_) => NodeConfig {
                address: format!("{EDGE}:7080"),
                environment: insecure("GATEWAY"),
                ..NodeConfig::default()
            },
            None => NodeConfig { address: free_address()?, ..NodeConfig::default() },
        };
        let cluster = Cluster::start_with_node_configs(tempfile::tempdir()?, hosts, edge, layout.shards)?;
        let supervisor = Supervisor::new(layout.hosts);
        Ok(Site {
            frozen: Vec::new(),
            cluster,
            supervisor,
            disks,
            network,
            clocks,
            data,
            damages: Vec::new(),
            _folder: folder,
        })
    }

    /// Returns the cluster, which gives access to addresses, tokens, clients, leaders, logs and signals.
    pub fn cluster(&self) -> &Cluster {
        &self.cluster
    }

    pub fn cluster_mut(&mut self) -> &mut Cluster {
        &mut self.cluster
    }

    pub fn hosts(&self) -> usize {
        self.cluster.hosts()
    }

    pub fn start_host(&mut self, host: usize) -> Result<()> {
        self.supervisor.leave(host);
        self.cluster.start_host(host)
    }

    /// Kills a host with SIGKILL. If the host has already exited by itself, only cancels its automatic restart.
    pub fn kill_host(&mut self, host: usize) -> Result<()> {
        self.kill_hosts_if_running(&[host])
    }

    /// Restarts hosts that have exited by themselves, as an orchestrator would. Returns the exits since the last call.
    pub fn supervise(&mut self) -> Result<Vec<HostExit>> {
        self.supervisor.look(&mut self.cluster)
    }

    /// Returns all host exits that were not caused by a signal from the test.
    pub fn endings(&self) -> &[HostExit] {
        self.supervisor.endings()
    }

    /// Waits until every replica exists and has caught up. While waiting, restarts hosts that exit by themselves.
    /// Returns the time waited.
    pub async fn wait_until_replicated(&mut self, within: Duration) -> Result<Duration> {
        let began = Instant::now();
        loop {
            self.supervise()?;
            match status::whole(&self.cluster).await {
                Ok(()) => return Ok(began.elapsed()),
                Err(error) if began.elapsed() > within => {
                    return Err(error.context(format!("not all replicas were whole within {within:?}")));
                }
                Err(_) => tokio::time::sleep(POLL).await,
            }
        }
    }

    /// Cuts the power of these hosts, which discards their unsynced writes. Their disks are remounted, but the hosts
    /// are not started.
    pub fn cut_power(&mut self, hosts: &[usize]) -> Result<()> {
        shut_down_filesystems(&self.disks_of(hosts)?)?;
        self.kill_hosts_if_running(hosts)?;
        self.disks_of(hosts)?.into_iter().try_for_each(Disk::remount)
    }

    /// Makes all further disk I/O of the host fail with EIO. The host is not killed.
    pub fn fail_disk(&mut self, host: usize) -> Result<()> {
        shut_down_filesystems(&self.disks_of(&[host])?)
    }

    /// Kills the host if it is running, and remounts its failed disk. Only synced data survives the remount. Does not
    /// restart the host.
    pub fn repair_disk(&mut self, host: usize) -> Result<()> {
        self.kill_hosts_if_running(&[host])?;
        self.disk(host)?.remount()
    }

    /// Blocks all writes to the host's disk. The host cannot be killed until the disk is thawed.
    pub fn freeze_disk(&mut self, host: usize) -> Result<()> {
        let frozen = self.disk(host)?.freeze()?;
        self.frozen.push((host, frozen));
        Ok(())
    }

    pub fn thaw_disk(&mut self, host: usize) {
        self.frozen.retain(|(frozen, _)| *frozen != host);
    }

    /// Fills the free space on the host's disk. Call it again to fill space that the host has freed since.
    pub fn fill_disk(&self, host: usize) -> Result<()> {
        self.disk(host)?.fill()
    }

    pub fn make_disk_space_available(&self, host: usize) -> Result<()> {
        self.disk(host)?.free()
    }

    /// Damages a file of a stopped host. Returns `None` if the host has no file of the kind `part`.
    ///
    /// Before it damages the file, this reverts the bit flips that earlier calls left on other hosts. Conclave does not
    /// guarantee to survive damage to two of the three replicas at once.
    pub fn damage(&mut self, host: usize, part: Part, kind: Kind, dice: &mut Dice) -> Result<Option<Damage>> {
        ensure!(!self.cluster.is_host_running(host), "host {host} runs: its files are not to be touched");
        for (_, hidden) in self.damages.extract_if(.., |(damaged, _)| *damaged != host) {
            hidden.take_back()?;
        }
        let damage = damage::damage(&self.data[host], part, kind, dice)?;
        self.damages.extend(damage.clone().map(|damage| (host, damage)));
        Ok(damage)
    }

    /// Stops a host after it has written the large items that were sent so far into a blob file. A stop flushes the
    /// items only if the host has applied them by then, so this may restart the host and stop it again.
    pub async fn stop_host_with_blob_file(&mut self, host: usize, replicated_within: Duration) -> Result<()> {
        for attempt in 1.. {
            self.wait_until_replicated(replicated_within).await?;
            self.cluster.stop_host(host).await?;
            if !damage::files(self.data(host), Part::Blob)?.is_empty() {
                break;
            }
            ensure!(attempt < 5, "host {host} writes no blob file");
            self.start_host(host)?;
        }
        Ok(())
    }

    /// The data folder of a host.
    pub fn data(&self, host: usize) -> &Path {
        &self.data[host]
    }

    /// Returns the network between the hosts, for creating partitions.
    pub fn network(&self) -> Result<&Network> {
        self.network.as_ref().context("this site has no network of its own")
    }

    /// Heals all network partitions.
    pub fn heal(&self) -> Result<()> {
        self.network()?.heal()
    }

    /// Offsets one host's wall clock from the real time by `seconds`, which may be negative.
    pub fn jump_clock(&self, host: usize, seconds: i64) -> Result<()> {
        self.clocks.get(host).context("this host has no clock of its own")?.set(seconds)
    }

    fn kill_hosts_if_running(&mut self, hosts: &[usize]) -> Result<()> {
        hosts.iter().for_each(|host| self.supervisor.leave(*host));
        let running: Vec<usize> = hosts.iter().copied().filter(|host| self.cluster.is_host_running(*host)).collect();
        self.cluster.kill_hosts(&running)
    }

    fn disk(&self, host: usize) -> Result<&Disk> {
        self.disks.get(host).context("this host has no disk of its own")
    }

    fn disks_of(&self, hosts: &[usize]) -> Result<Vec<&Disk>> {
        hosts.iter().map(|host| self.disk(*host)).collect()
    }
}

fn owned<'a>(environment: &'a [(&str, &str)]) -> impl Iterator<Item = (String, String)> + 'a {
    environment.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned()))
}

fn host_node_config(index: usize, data: &Path, network: Option<&Network>, clock: Option<&Clock>) -> Result<NodeConfig> {
    let (address, inside, mut environment) = match network {
        Some(network) => (network.address(index), network.inside(index), insecure("HOST")),
        None => (free_address()?, Vec::new(), Vec::new()),
    };
    if let Some(clock) = clock {
        environment.extend(clock.environment()?);
    }
    Ok(NodeConfig { address, data: data.to_owned(), inside, environment, ..NodeConfig::default() })
}

/// Returns the environment variable that allows a node to listen without TLS on a non-loopback address.
fn insecure(role: &str) -> Vec<(String, String)> {
    vec![(format!("CONCLAVE_{role}_INSECURE"), "true".to_owned())]
}
