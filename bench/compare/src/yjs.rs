//! Compares Conclave with other Yjs servers, through the WebSocket protocol that editors use.
//!
//! All servers are measured with the same minimal clients. These clients speak y-protocols and only count the
//! characters that they receive ([`update`]), without building a document. Conclave runs as three hosts and a gateway;
//! each other server is one Node process.
//!
//! Start reading at [`work`], which defines the workloads and targets. [`sites`] runs the other servers, and [`ours`]
//! runs Conclave.

mod broadcast;
mod client;
mod ours;
mod paper;
mod providers;
pub mod rooms;
mod rows;
mod sites;
mod update;
mod work;

use anyhow::{Context, Result, ensure};
use conclave_bench::bench::Bench;
use conclave_bench::probe::Round;
use conclave_bench::report::Row;

use crate::before;
use crate::comparison::{self, ROUNDS};
use broadcast::Pace;
use client::Client;
use ours::{Memory, Ours};
use paper::Paper;
use sites::{Kit, Peer, Site};
use work::{GROUPS, System, WORKS, Work};

/// Name of the document into which the benchmark replays the recorded edits of an author writing a paper.
const PAPER: &str = "paper";

/// Results of running the workloads once on one of the compared servers.
#[derive(Default)]
pub struct Turn {
    rounds: Vec<(Work, Round)>,
    memory: Option<Memory>,
}

impl Turn {
    fn round(&self, work: Work) -> Option<&Round> {
        self.rounds.iter().find(|(done, _)| *done == work).map(|(_, round)| round)
    }
}

/// Inputs shared by the runs of all systems.
struct Setting {
    kit: Kit,
    paper: Paper,
    /// Workload groups selected on the command line.
    asked: Vec<String>,
}

/// Measures Hocuspocus, Conclave and y-websocket in turn, several times over. Runs the workload groups named in
/// `groups`, or all groups if `groups` is empty.
pub async fn run(groups: &[String]) -> Result<Vec<Row>> {
    for group in groups {
        ensure!(GROUPS.contains(&group.as_str()), "there is no `{group}`; there are {}", GROUPS.join(", "));
    }
    let asked = if groups.is_empty() { GROUPS.map(str::to_owned).to_vec() } else { groups.to_vec() };
    let setting = Setting { kit: Kit::find()?, paper: Paper::load()?, asked };
    let order = if before::is_comparing_with_earlier_build() {
        vec![System::Before, System::Ours]
    } else {
        vec![System::Hocuspocus, System::Ours, System::YWebsocket]
    };
    let turns =
        comparison::run_systems_alternately(ROUNDS, &order, System::name, async |system| turn(system, &setting).await)
            .await?;
    let (ours, peers): (Vec<_>, Vec<_>) = turns.into_iter().partition(|turns| turns.system == System::Ours);
    Ok(rows::rows(&ours[0], &peers, &setting.kit))
}

async fn turn(system: System, setting: &Setting) -> Result<Turn> {
    match system {
        System::Hocuspocus => Box::pin(setting.works(system, &Peer::hocuspocus(&setting.kit).await?)).await,
        System::YWebsocket => {
            Box::pin(setting.works(system, &Peer::start_y_websocket_server(&setting.kit).await?)).await
        }
        System::Ours => Box::pin(setting.ours(Bench::start().await?)).await,
        System::Before => Box::pin(setting.ours(Bench::start_with_binary(before::binary()?).await?)).await,
    }
}

impl Setting {
    fn wants(&self, group: &str) -> bool {
        self.asked.iter().any(|asked| asked == group)
    }

    /// Runs the workloads that the command line selects, except those that exist only for Conclave.
    async fn works(&self, system: System, site: &impl Site) -> Result<Turn> {
        let mut turn = Turn::default();
        // Keep a reading client connected, so that the server keeps the document in memory.
        let mut reader = None;
        if self.wants("open") && !self.wants("paper") {
            reader = Some(paper::replay(site, PAPER, &self.paper).await?.1);
        }
        for work in WORKS.into_iter().filter(|work| self.wants(work.group()) && work.suits(system)) {
            let round = self.work(site, work, &mut reader).await;
            turn.rounds.push((work, round.with_context(|| format!("{}, {}", work.title(), work.config()))?));
        }
        Ok(turn)
    }

    async fn work(&self, site: &impl Site, work: Work, reader: &mut Option<Client>) -> Result<Round> {
        match work {
            Work::Steady { peers } => broadcast::round(site, &format!("steady-{peers}"), peers, Pace::Steady).await,
            Work::Saturated { peers } => broadcast::round(site, "saturated", peers, Pace::Saturated).await,
            Work::Providers => providers::round(site, &self.kit, "providers").await,
            Work::Paper => {
                let (round, follower) = paper::replay(site, PAPER, &self.paper).await?;
                *reader = Some(follower);
                Ok(round)
            }
            Work::Open { clients } => paper::open(site, PAPER, &self.paper, clients).await,
            Work::Grpc | Work::Cold => anyhow::bail!("only ours does that"),
        }
    }

    async fn ours(&self, bench: Bench) -> Result<Turn> {
        let mut ours = Ours::on(bench).await?;
        let mut turn = self.works(System::Ours, &ours).await?;
        if self.wants("paper") {
            turn.rounds.push((Work::Grpc, ours.grpc(&self.paper).await.context(Work::Grpc.title())?));
        }
        if self.wants("open") {
            turn.rounds.push((Work::Cold, ours.cold(PAPER, &self.paper).await.context(Work::Cold.title())?));
        }
        if self.wants("memory") {
            turn.memory = Some(ours.memory().await.context(work::MEMORY)?);
        }
        Ok(turn)
    }
}
