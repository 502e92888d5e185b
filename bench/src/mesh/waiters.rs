//! Runs simulated agents that call `meshcode_wait` in a loop, each on a connection of its own.

use std::time::Duration;

use anyhow::{Context, Result, anyhow, ensure};
use conclave_tests::mesh::Window;
use conclave_workload::patience::eventually;
use futures::{StreamExt, TryStreamExt, stream};
use serde_json::json;
use tokio::sync::mpsc;
use tokio::task::{JoinError, JoinSet};
use tokio::time::{Instant, timeout};

use super::options::Options;
use super::{agent_name, mesh_name};

const HOLD_SECONDS: u32 = 3_600;
/// Number of meshworks (teams of agents) whose agents start their `wait` calls at the same time.
const OPENING_MESHWORKS: usize = 8;
/// Time after which a message that has not woken its recipient counts as lost.
const WAKE_WITHIN: Duration = Duration::from_secs(10);

/// The waiting agents. Dropping them closes their connections.
pub struct Waiters {
    tasks: JoinSet<Result<()>>,
    wakes: mpsc::Receiver<Instant>,
}

impl Waiters {
    /// Starts a `wait` call for each waiting agent, through the gateway at `address`. Returns once `owner`, a client of
    /// the teams' owner, sees the status "waiting" for all of them.
    pub async fn open(address: &str, key: &str, owner: &Window, options: &Options) -> Result<Waiters> {
        // A capacity of 1 is enough, because the benchmark wakes only one agent at a time.
        let (woken, wakes) = mpsc::channel(1);
        let mut tasks = JoinSet::new();
        let openings = stream::iter(0..options.meshworks).map(|mesh| {
            for agent in 0..options.agents {
                let window = Window::of_agent(address, key, &mesh_name(mesh), &agent_name(agent));
                tasks.spawn(wait_forever(window.with_max_wait_seconds(HOLD_SECONDS), woken.clone()));
            }
            until_agents_wait(owner, mesh, options.agents)
        });
        let opened = openings.buffer_unordered(OPENING_MESHWORKS).try_collect::<()>().await;
        let mut waiters = Waiters { tasks, wakes };
        // Report a failed `wait` call first. Its error gives the cause, whereas the error in `opened` may only say that
        // an agent is not waiting.
        waiters.ensure_all_still_wait()?;
        opened.map(|()| waiters)
    }

    /// Fails if any agent's `wait` call has failed or has returned a message.
    pub fn ensure_all_still_wait(&mut self) -> Result<()> {
        ensure!(self.wakes.is_empty(), "an agent was given a message that was not meant for it");
        self.tasks.try_join_next().map_or(Ok(()), |ended| Err(reason(ended)))
    }

    /// Waits until the next agent's `wait` call returns a message, and returns the time at which that happened.
    pub async fn next_wake(&mut self) -> Result<Instant> {
        tokio::select! {
            woken = timeout(WAKE_WITHIN, self.wakes.recv()) => woken.ok().flatten().context("an agent did not wake"),
            Some(ended) = self.tasks.join_next() => Err(reason(ended)),
        }
    }
}

async fn wait_forever(window: Window, woken: mpsc::Sender<Instant>) -> Result<()> {
    let mut arguments = json!({});
    loop {
        let answer = window.call("wait", arguments).await?;
        if answer["messages"].get(0).is_some() {
            woken.send(Instant::now()).await?;
        }
        arguments = json!({"after": answer["after"]});
    }
}

async fn until_agents_wait(owner: &Window, mesh: usize, count: usize) -> Result<()> {
    let path = format!("/meshworks/{}/board", mesh_name(mesh));
    eventually("a board on which all agents wait", || async {
        let board = owner.get(&path).await?.expect_status(200)?;
        let agents = board["agents"].as_array().context("the board has no agents")?;
        let waiting = agents.iter().filter(|agent| agent["status"] == "waiting").count();
        ensure!(waiting == count, "{waiting} of {count} agents wait");
        Ok(())
    })
    .await
}

fn reason(ended: Result<Result<()>, JoinError>) -> anyhow::Error {
    anyhow!("an agent stopped waiting: {ended:?}")
}
