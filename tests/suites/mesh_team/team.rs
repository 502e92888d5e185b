//! Lets three scripted agents finish 30 tasks while hosts and gateways are killed and agents are suspended.
//!
//! The test plays a fourth agent, the planner, which adds the tasks in rounds. Each round has its own faults. The
//! agents report their progress in journals, and the test starts and ends each fault when a certain journal entry
//! appears. So the same faults happen on a slow and on a fast machine.

mod agents;
mod checks;
mod gateways;
mod planner;

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use conclave_tests::cluster::Cluster;
use conclave_tests::mesh::create_account_key;
use conclave_tests::node::report_skipped;
use conclave_tests::{promise, status};
use conclave_workload::patience::eventually;

use self::agents::{Agents, Entry, Event};
use self::gateways::Gateways;
use self::planner::Planner;
use crate::mesh_team::packages::find_python;
use crate::mesh_team::{print_result, with_cluster};

const MESH: &str = "team";
const AGENTS: [&str; 3] = ["alice", "bob", "carol"];
/// Duration of an agent's claim (lease) on a task: twice the time of a failover. A claim may still expire during a
/// failover. The test tolerates that, because a task fails only after three expired claims.
const CLAIM_TTL: Duration = Duration::from_secs(4);
/// Number of tasks that the test adds in each round before it kills processes, so that the agents are busy during the
/// kills.
const TASKS_BEFORE_KILLS: usize = 3;
/// Number of tasks that the test adds in each round after it has killed processes. The agents must finish these tasks
/// while the killed processes are down.
const TASKS_AFTER_KILLS: usize = 2;
const TASKS: usize = ROUNDS.len() * (TASKS_BEFORE_KILLS + TASKS_AFTER_KILLS);

const ROUNDS: [Round; 6] = [
    Round { suspends: false, kills: &[Victim::Gateway], during_call: "send" },
    Round { suspends: false, kills: &[Victim::Leader], during_call: "done" },
    Round { suspends: true, kills: &[Victim::Follower], during_call: "send" },
    Round { suspends: false, kills: &[Victim::Gateway, Victim::Leader], during_call: "done" },
    Round { suspends: true, kills: &[Victim::Leader], during_call: "send" },
    Round { suspends: true, kills: &[Victim::Gateway], during_call: "done" },
];

struct Round {
    /// True if the test suspends an agent that holds a task. The agent stays suspended until another agent has finished
    /// that task.
    suspends: bool,
    kills: &'static [Victim],
    /// Name of an MCP tool. The test kills the processes in `kills` as soon as an agent reports that it is about to
    /// call this tool.
    during_call: &'static str,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Victim {
    Leader,
    Follower,
    /// The gateway to which an agent is about to send a tool call, as the agent has just reported to the test.
    Gateway,
}

struct Team<'a> {
    cluster: &'a mut Cluster,
    gateways: Gateways,
    planner: Planner,
    agents: Agents,
    killed: Vec<Victim>,
}

#[tokio::test]
async fn three_agents_finish_30_tasks_once_each_despite_kills_and_suspensions() {
    let test = "three_agents_finish_30_tasks_once_each_despite_kills_and_suspensions";
    let python = match find_python() {
        Ok(python) => python,
        Err(lack) => return report_skipped(test, &lack),
    };
    // With one shard, one host leads all rooms, including the room that stores the team of agents.
    with_cluster(1, CLAIM_TTL, async |cluster| {
        let mut team = Team::start(cluster, &python).await?;
        team.run()
            .await
            .with_context(|| format!("{}\n{}", team.agents.format_last_journal_entries(), team.gateways.last_lines()))
    })
    .await;
}

impl<'a> Team<'a> {
    async fn start(cluster: &'a mut Cluster, python: &Path) -> Result<Team<'a>> {
        let key = create_account_key(cluster, "owner").await;
        let planner = Planner::create_meshwork(&cluster.address(), &key).await?;
        let gateways = Gateways::start(cluster, &key).await?;
        let agents = Agents::start(python, gateways.addresses(), &key, cluster.folder())?;
        Ok(Team { cluster, gateways, planner, agents, killed: Vec::new() })
    }

    async fn run(&mut self) -> Result<()> {
        let began = Instant::now();
        self.agents.wait_for_each("to connect", |event| matches!(event, Event::Ready)).await?;
        for (number, round) in ROUNDS.iter().enumerate() {
            self.play(round).await.with_context(|| format!("round {}", number + 1))?;
        }
        // An agent reads its inbox in order. So once all agents have received "no more tasks", they have sent all their
        // questions. After "no more questions" they have sent all answers, and after "stop" they have received all
        // answers.
        for broadcast in ["no more tasks", "no more questions", "stop"] {
            self.planner.broadcast(broadcast).await?;
            let is_broadcast = |event: &Event| matches!(event, Event::Received { text, .. } if text == broadcast);
            self.agents.wait_for_each(&format!("to receive `{broadcast}`"), is_broadcast).await?;
        }
        self.agents.wait_for_exit().await?;
        self.gateways.check_none_crashed()?;

        checks::each_task_was_done_once(self.agents.journal(), &self.planner.tasks().await?)?;
        let questions =
            checks::each_question_was_answered_once(self.agents.journal(), &self.planner.messages().await?)?;
        print_result(&self.summary(questions, began.elapsed()))
    }

    async fn play(&mut self, round: &Round) -> Result<()> {
        eventually("hosts that have caught up", || status::whole(&*self.cluster)).await?;
        let leader = self.cluster.leader_of(MESH).await?;
        let follower = (leader + 1) % self.cluster.hosts();
        self.agents.mark_round_start_in_journal();
        if round.suspends {
            self.agents.suspend_next_task_holder()?;
        }
        let mut tasks = self.planner.add_tasks(TASKS_BEFORE_KILLS).await?;
        let gateway = self.agents.wait_for_announced_tool_call(round.during_call, &tasks).await?;
        for victim in round.kills {
            match victim {
                Victim::Leader => self.cluster.kill_host(leader)?,
                Victim::Follower => self.cluster.kill_host(follower)?,
                Victim::Gateway => self.gateways.kill(gateway)?,
            }
            self.killed.push(*victim);
        }
        tasks.extend(self.planner.add_tasks(TASKS_AFTER_KILLS).await?);
        for id in &tasks {
            let is_finished = |entry: &Entry| matches!(&entry.event, Event::Finished { task, .. } if task == id);
            self.agents.wait_for(&format!("an agent to finish {id}"), is_finished).await?;
        }
        if round.suspends {
            self.check_late_task_report_fails().await?;
        }
        for victim in round.kills {
            match victim {
                Victim::Leader => self.cluster.start_host(leader)?,
                Victim::Follower => self.cluster.start_host(follower)?,
                Victim::Gateway => {
                    let is_loss = |entry: &Entry| entry.event == Event::GatewayLost { gateway };
                    self.agents.wait_for("an agent to lose the killed gateway", is_loss).await?;
                    self.gateways.restart(gateway).await?;
                }
            }
        }
        Ok(())
    }

    /// Resumes the suspended agent, whose task another agent has finished in the meantime. Checks that the resumed
    /// agent's late call of the tool `done` changes nothing.
    async fn check_late_task_report_fails(&mut self) -> Result<()> {
        let (agent, id) = self.agents.wait_for_suspended_agent().await?;
        let before = self.planner.task(&id).await?;
        ensure!(before["state"] == "done", "the task of the suspended agent is {before}");
        self.agents.resume(agent)?;
        let is_outcome = |entry: &Entry| match &entry.event {
            Event::Finished { task, .. } | Event::ClaimLost { task, .. } => entry.agent == agent && *task == id,
            _ => false,
        };
        let outcome = self.agents.wait_for("the outcome of the late report", is_outcome).await?.event;
        promise!(matches!(outcome, Event::ClaimLost { .. }), "the late report of {agent} was accepted: {outcome:?}");
        let after = self.planner.task(&id).await?;
        promise!(after == before, "the late report of {agent} changed {before} to {after}");
        checks::check_status_omits_refused_reports(self.agents.journal(), &self.planner.board().await?)
    }

    fn summary(&self, questions: usize, took: Duration) -> String {
        let kills = |victim: Victim| self.killed.iter().filter(|killed| **killed == victim).count();
        let events = |is_kind: fn(&Event) -> bool| self.agents.journal().iter().filter(|e| is_kind(&e.event)).count();
        format!(
            "team of {} agents: {TASKS} tasks done once and {questions} questions answered once in {took:.0?}; \
             killed leaders: {}, followers: {}, gateways: {}; suspensions: {}; late reports refused: {}; \
             calls repeated: {}",
            AGENTS.len(),
            kills(Victim::Leader),
            kills(Victim::Follower),
            kills(Victim::Gateway),
            events(|event| matches!(event, Event::Suspending { .. })),
            events(|event| matches!(event, Event::ClaimLost { .. })),
            events(|event| matches!(event, Event::GatewayLost { .. } | Event::Unavailable)),
        )
    }
}
