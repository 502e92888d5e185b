//! Injects and heals faults, and restarts exited hosts as an orchestrator would.

use std::time::Duration;

use anyhow::{Result, anyhow};
use futures::future::join_all;
use tokio::process::Command;
use tokio::time::Instant;

use super::kind::Kind;
use super::schedule::{Choice, Situation};
use crate::cluster::{CLUSTER_TOKEN, binary};
use crate::site::Site;
use crate::site::damage::{Kind as Harm, Part};
use crate::site::supervision::HostExit;
use crate::status;
use conclave_workload::dice::Dice;
use conclave_workload::load::{Begun, Faults};

/// Timeout for asking which host leads a shard. The query gets no answer while the shard has no leader.
const LEADER_WITHIN: Duration = Duration::from_secs(1);
/// Timeout for a host to hand over leadership and exit.
const STOP_WITHIN: Duration = Duration::from_secs(10);
/// Timeout for asking all hosts whether their replicas have caught up.
const REPLICATED_WITHIN: Duration = Duration::from_secs(3);
/// Size of a clock jump.
const JUMP_SECONDS: i64 = 2 * 60 * 60;
/// Time after a fault is healed during which the test still attributes a host's exit to that fault.
const AFTERMATH: Duration = Duration::from_secs(10);
/// Maximum random delay between freeing space on a full disk and killing the disk's host. RocksDB checks for free space
/// every five seconds. This maximum is longer, so the kill comes sometimes before and sometimes after RocksDB notices
/// the space.
const KILLED_WITHIN: Duration = Duration::from_secs(8);
/// Number of lines of each log that a failed run prints.
const LOG_LINES: usize = 40;

pub struct FaultInjector {
    site: Site,
    faults: Faults,
    rooms: Vec<String>,
    active: Vec<Active>,
    dice: Dice,
    /// For each host, the time until which the test accepts an exit as the result of an injected fault.
    excused: Vec<Option<Instant>>,
    /// True for each host whose store the test has damaged. Such a host may detect the damage at any later time.
    damaged: Vec<bool>,
    unexplained: Vec<HostExit>,
    /// Number of disk-full faults that made the host exit.
    full_disks_noticed: usize,
}

struct Active {
    choice: Choice,
    begun: Begun,
    /// Time at which the fault is healed. For a fault with several steps, the time of the next step.
    heal_at: Instant,
    disk: Disk,
}

/// State of a host's disk during a fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Disk {
    HasSpace,
    Full,
    /// The disk is full, and the host has already exited for lack of space.
    FullAndNoticed,
}

impl FaultInjector {
    pub fn new(site: Site, faults: Faults, rooms: Vec<String>, seed: u64) -> FaultInjector {
        let hosts = site.hosts();
        FaultInjector {
            site,
            faults,
            rooms,
            active: Vec::new(),
            dice: Dice::new(seed),
            excused: vec![None; hosts],
            damaged: vec![false; hosts],
            unexplained: Vec::new(),
            full_disks_noticed: 0,
        }
    }

    /// Restarts exited hosts and heals the faults whose time is over.
    pub async fn look(&mut self) -> Result<()> {
        for ending in self.site.supervise()? {
            let now = Instant::now();
            let is_excused = self.excused[ending.host].is_some_and(|until| now < until) || self.damaged[ending.host];
            if !is_excused {
                self.unexplained.push(ending.clone());
            }
            let ended = self.active.iter_mut().find(|active| active.choice.hosts.contains(&ending.host));
            if let Some(full) = ended.filter(|active| active.disk == Disk::Full) {
                full.disk = Disk::FullAndNoticed;
                self.full_disks_noticed += 1;
            }
        }
        for full in self.active.iter().filter(|active| active.disk != Disk::HasSpace) {
            self.site.fill_disk(full.choice.hosts[0])?;
        }
        let now = Instant::now();
        while let Some(index) = self.active.iter().position(|active| active.heal_at <= now) {
            let active = self.active.swap_remove(index);
            self.heal(active)?;
        }
        Ok(())
    }

    pub fn situation(&self, leaders: &[Option<usize>], is_whole: bool) -> Situation {
        let active = self.active.iter().map(|active| active.choice.clone()).collect();
        Situation { active, leaders: leaders.iter().flatten().copied().collect(), is_whole }
    }

    /// Returns the leader of each room, or `None` where the query fails or times out.
    pub async fn leaders(&self) -> Vec<Option<usize>> {
        join_all(self.rooms.iter().map(|room| self.leader_of(room))).await
    }

    async fn leader_of(&self, room: &str) -> Option<usize> {
        let cluster = self.site.cluster();
        let addresses: Vec<&str> = (0..self.site.hosts()).map(|host| cluster.host_address(host)).collect();
        let hosts = addresses.join(",");
        let mut command = Command::new(binary().ok()?);
        command.args(["leader", "--hosts", &hosts, "--cluster-token", CLUSTER_TOKEN, "--room", room]);
        let output = tokio::time::timeout(LEADER_WITHIN, command.kill_on_drop(true).output()).await.ok()?.ok()?;
        let address = String::from_utf8(output.stdout).ok()?;
        addresses.iter().position(|host| *host == address.trim())
    }

    /// Returns true if no fault is active.
    pub fn has_no_active_fault(&self) -> bool {
        self.active.is_empty()
    }

    /// Returns true if every replica exists and has caught up.
    pub async fn is_fully_replicated(&self) -> bool {
        let whole = tokio::time::timeout(REPLICATED_WITHIN, status::whole(self.site.cluster())).await;
        whole.is_ok_and(|whole| whole.is_ok())
    }

    pub async fn inflict(&mut self, choice: Choice, leaders: &[Option<usize>]) -> Result<()> {
        let is_hit = |leader: &Option<usize>| leader.is_some_and(|leader| choice.hosts.contains(&leader));
        let rooms = leaders.iter().enumerate().filter(|(_, leader)| is_hit(leader)).map(|(room, _)| room).collect();
        let detail = format!("hosts {:?} for {:.1?}", choice.hosts, choice.lasts);
        eprintln!("{}: {detail}", choice.kind);
        for host in choice.hosts.iter().filter(|_| choice.kind.may_make_host_exit()) {
            self.excused[*host] = Some(Instant::now() + choice.lasts + AFTERMATH);
        }
        let begun = self.faults.begin(&choice.kind.to_string(), detail, rooms);
        self.begin(&choice).await?;
        let disk = if choice.kind.fills_a_disk() { Disk::Full } else { Disk::HasSpace };
        self.active.push(Active { heal_at: Instant::now() + choice.lasts, choice, begun, disk });
        Ok(())
    }

    async fn begin(&mut self, Choice { kind, hosts, .. }: &Choice) -> Result<()> {
        let first = hosts.first().copied().unwrap_or_default();
        match kind {
            Kind::KillLeader | Kind::Kill | Kind::KillMajority | Kind::KillAll => {
                hosts.iter().try_for_each(|host| self.site.kill_host(*host))
            }
            Kind::Stop => self.stop(first).await,
            Kind::Pause | Kind::PauseMajority => {
                let running = hosts.iter().filter(|host| self.site.cluster().is_host_running(**host));
                running.into_iter().try_for_each(|host| self.site.cluster().pause_host(*host))
            }
            Kind::RestartGateway => self.site.cluster_mut().restart_gateway(),
            Kind::Isolate => self.site.network()?.isolate(first),
            Kind::CutFromPeers => self.site.network()?.isolate_from_peers(first),
            Kind::OneWay => self.site.network()?.drop_packets_one_way(hosts[0], hosts[1]),
            Kind::PowerCut | Kind::PowerCutMajority | Kind::PowerCutAll => self.site.cut_power(hosts),
            Kind::DiskError => self.site.fail_disk(first),
            Kind::DiskHang => self.site.freeze_disk(first),
            Kind::DiskFull | Kind::DiskFullThenKill => self.site.fill_disk(first),
            Kind::ClockJump => {
                let sign = if self.dice.roll(2) == 0 { 1 } else { -1 };
                self.site.jump_clock(first, sign * JUMP_SECONDS)
            }
            Kind::Damage => self.damage(first),
        }
    }

    /// Stops a host gracefully, or kills it if that fails. A graceful stop can fail when other faults leave no host to
    /// take over leadership.
    async fn stop(&mut self, host: usize) -> Result<()> {
        if !self.site.cluster().is_host_running(host) {
            return Ok(());
        }
        match tokio::time::timeout(STOP_WITHIN, self.site.cluster_mut().stop_host(host)).await {
            Ok(Ok(())) => Ok(()),
            _ => self.site.kill_host(host),
        }
    }

    fn damage(&mut self, host: usize) -> Result<()> {
        self.site.kill_host(host)?;
        self.damaged[host] = true;
        let part = *self.dice.pick(&[Part::Log, Part::Table, Part::Blob, Part::Manifest, Part::Synced]);
        let harm = *self.dice.pick(&[Harm::FlipBit, Harm::Truncate, Harm::Remove]);
        match self.site.damage(host, part, harm, &mut self.dice)? {
            Some(damage) => eprintln!("  {damage}"),
            // The store has no file of the chosen kind. Damage the write-ahead log instead, because every store that
            // was written to has one.
            None => eprintln!("  {:?}", self.site.damage(host, Part::Log, harm, &mut self.dice)?),
        }
        Ok(())
    }

    fn heal(&mut self, mut active: Active) -> Result<()> {
        let first = active.choice.hosts.first().copied().unwrap_or_default();
        if active.disk != Disk::HasSpace {
            self.site.make_disk_space_available(first)?;
            self.excused[first] = Some(Instant::now() + AFTERMATH);
            if active.choice.kind == Kind::DiskFullThenKill {
                (active.disk, active.heal_at) = (Disk::HasSpace, Instant::now() + self.dice.time(KILLED_WITHIN));
                self.active.push(active);
                return Ok(());
            }
        }
        let Active { choice, begun, .. } = active;
        match choice.kind {
            Kind::RestartGateway | Kind::DiskFull => {}
            Kind::DiskFullThenKill => {
                self.site.kill_host(first)?;
                self.start(&choice.hosts)?;
            }
            Kind::Pause | Kind::PauseMajority => {
                let running = choice.hosts.iter().filter(|host| self.site.cluster().is_host_running(**host));
                running.into_iter().try_for_each(|host| self.site.cluster().resume_host(*host))?;
            }
            Kind::Isolate | Kind::CutFromPeers | Kind::OneWay => self.site.heal()?,
            Kind::ClockJump => self.site.jump_clock(first, 0)?,
            Kind::DiskHang => self.site.thaw_disk(first),
            Kind::DiskError => {
                self.site.repair_disk(first)?;
                self.start(&choice.hosts)?;
            }
            _ => self.start(&choice.hosts)?,
        }
        self.faults.end(begun);
        Ok(())
    }

    fn start(&mut self, hosts: &[usize]) -> Result<()> {
        for host in hosts {
            if !self.site.cluster().is_host_running(*host) {
                self.site.start_host(*host)?;
            }
        }
        Ok(())
    }

    pub async fn heal_all(&mut self) -> Result<()> {
        while let Some(active) = self.active.pop() {
            self.heal(active)?;
        }
        self.look().await
    }

    /// Returns the number of times that a host exited by itself, without getting a signal.
    pub fn endings(&self) -> usize {
        self.site.endings().len()
    }

    /// Returns the number of disk-full faults that made the host exit. In the other disk-full faults, the test freed
    /// the disk before the host needed space.
    pub fn count_exits_from_full_disk(&self) -> usize {
        self.full_disks_noticed
    }

    /// Returns the host exits that no fault explains.
    pub fn unexplained(&self) -> &[HostExit] {
        &self.unexplained
    }

    /// Appends the last log lines of all processes to an error.
    pub fn explain<T>(&self, result: Result<T>) -> Result<T> {
        result.map_err(|error| anyhow!("{error:#}\n{}", self.last_lines()))
    }

    pub fn last_lines(&self) -> String {
        self.site.cluster().last_lines(LOG_LINES)
    }
}
