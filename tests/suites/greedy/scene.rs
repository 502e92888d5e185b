//! Runs a cluster under a memory limit, with a greedy project and a witness from another.

use std::net::{SocketAddr, TcpListener};

use anyhow::{Context, Result, ensure};
use conclave_client::Client;
use conclave_proto::v1::*;
use conclave_tests::cluster::free_address;
use conclave_tests::memory_limit::MemoryLimit;
use conclave_tests::table_server::TableServer;
use conclave_tests::worker::Worker;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use super::backlog;
use super::crowd::{Case, Crowd};
use super::witness::Witness;
use crate::access::fixture::{Fixture, PROJECT, strings};
use crate::access::request;

const LIMIT_MIB: u64 = 1_024;
/// The budget that a process derives from such a limit in a container.
const BUDGET_MIB: &str = "256";

pub struct Scene {
    /// Ends before the processes do.
    limit: MemoryLimit,
    pub fixture: Fixture,
    pub gateway: SocketAddr,
    pub smtp: SocketAddr,
    /// The greedy participant's token.
    pub token: String,
    /// Another participant of the greedy project.
    pub owner: Client,
    worker: Worker,
    tables: TableServer,
    /// A provider of models that never answers.
    _provider: TcpListener,
}

impl Scene {
    pub async fn start(mut limit: MemoryLimit) -> Result<Scene> {
        let maximum = getrlimit(Resource::Nofile).maximum;
        setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum })?;
        let (smtp, provider) = (free_address()?, TcpListener::bind("127.0.0.1:0")?);
        let provider_url = format!("http://{}/v1", provider.local_addr()?);
        let budgets = [("CONCLAVE_GATEWAY_MEMORY_MIB", BUDGET_MIB), ("CONCLAVE_HOST_MEMORY_MIB", BUDGET_MIB)];
        let edges = [("CONCLAVE_GATEWAY_SMTP_LISTEN", &*smtp), ("CONCLAVE_GATEWAY_OPENAI_URL", &*provider_url)];
        let fixture = Box::pin(Fixture::start_with(1, &[budgets, edges].concat())).await?;
        let cluster = &fixture.cluster;
        let worker = Worker::start_and_wait(cluster, &budgets).await?;
        let tables = TableServer::start(cluster, &budgets).await?;
        let processes = [
            ("gateway", cluster.gateway_pid()),
            ("host", cluster.host_pid(0)),
            ("worker", worker.process.pid()),
            ("table server", tables.process.pid()),
        ];
        for (name, pid) in processes {
            limit.add(name, pid.with_context(|| format!("the {name} does not run"))?, LIMIT_MIB)?;
        }
        let (manager, scopes) = (fixture.user(&fixture.key).await?, strings(&["admin", "manage", "secrets", "keys"]));
        let create =
            |name: &str| request!(CreateTokenRequest { parent: PROJECT, participant: name, scopes: scopes.clone() });
        let token = manager.create_token(create("greedy")).await?;
        // The sample requests expect this name.
        let owner = fixture.user(&manager.create_token(create("ada")).await?.token).await?;
        Ok(Scene {
            limit,
            gateway: cluster.gateway_address().parse()?,
            smtp: smtp.parse()?,
            token: token.token,
            fixture,
            owner,
            worker,
            tables,
            _provider: provider,
        })
    }

    /// Runs one case after the other, and goes on after a failure as long as all processes live.
    pub async fn withstand(&mut self, cases: Vec<Case>) -> Result<()> {
        let cases: Vec<Case> = cases.into_iter().filter(|case| is_selected(&case.name)).collect();
        ensure!(!cases.is_empty(), "no case is selected");
        let mut failures = Vec::new();
        for (number, case) in cases.iter().enumerate() {
            let result = Box::pin(self.run(case, number)).await;
            let line = format!("{}: {result:?}; MiB {:?}", case.name, self.limit.take_peaks_mib());
            eprintln!("{line}");
            let ended = self.ended()?;
            ensure!(ended.is_empty(), "{ended:?} in {line}\nearlier failures: {failures:#?}");
            failures.extend(result.is_err().then_some(line));
        }
        ensure!(failures.is_empty(), "{failures:#?}");
        let panics = self.fixture.cluster.panics();
        ensure!(panics.is_empty(), "{panics:?}");
        Ok(())
    }

    /// Returns a description of the crowd.
    async fn run(&self, case: &Case, number: usize) -> Result<String, String> {
        let run = async {
            // The previous crowd's share must come back by itself.
            self.fixture.user(&self.token).await?;
            let mut witness = Box::pin(Witness::start(&self.fixture, number)).await?;
            let crowd = Crowd::gather(case).await?;
            if let Some(room) = &case.room {
                Box::pin(backlog::add_events(&self.owner, room)).await.context("another participant of the project")?;
            }
            Box::pin(witness.check()).await.context("the other project")?;
            anyhow::Ok(crowd.to_string())
        };
        run.await.map_err(|error| format!("{error:#}"))
    }

    fn ended(&mut self) -> Result<Vec<String>> {
        let mut ended = self.fixture.cluster.ended()?;
        for process in [&mut self.worker.process, &mut self.tables.process] {
            ended.extend(process.ended()?.map(|status| format!("{}: {status}", process.name())));
        }
        Ok(ended)
    }
}

pub fn is_selected(case: &str) -> bool {
    std::env::var("CONCLAVE_GREEDY").unwrap_or_default().split(',').any(|part| case.contains(part))
}
