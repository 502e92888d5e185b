//! Runs one process of `tests/mesh/agent.py` for each agent. Each process prints a journal of what it does, and this
//! module merges the journals.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use conclave_workload::patience::READY_WITHIN;
use futures::stream::{self, BoxStream, SelectAll, StreamExt};
use rustix::process::{Pid, Signal, WaitOptions, kill_process, waitpid};
use serde::Deserialize;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::{Child, ChildStdout};
use tokio::time::{Instant, timeout, timeout_at};

use super::{AGENTS, MESH};
use crate::mesh_team::packages::{isolated_command, sources};

/// Time limit for an agent to write an expected entry to its journal (its log of events). The limit is longer than an
/// agent keeps retrying a failed call.
const ENTRY_WITHIN: Duration = Duration::from_secs(60);
/// Number of entries of the agents' event journal that a failed test prints.
const SHOWN_ENTRIES: usize = 60;

#[derive(Debug, Clone)]
pub struct Entry {
    pub agent: &'static str,
    pub event: Event,
}

/// One line of the journal in which an agent records its actions. An event refers to a gateway by its index in the
/// agent's list of gateways.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(tag = "event", rename_all = "snake_case")]
pub enum Event {
    /// The agent has connected to all gateways.
    Ready,
    /// The agent is about to call a tool to work on a task that it has claimed.
    Calling {
        tool: String,
        task: String,
        gateway: usize,
    },
    /// A call lost its connection, and the agent repeats the call at the next gateway.
    GatewayLost {
        gateway: usize,
    },
    /// A call got status 503 or the tool error `unavailable`. The agent repeats the call.
    Unavailable,
    /// The agent is about to stop itself with SIGSTOP. Once resumed, it will call the tool `done` to report this task
    /// as finished.
    Suspending {
        task: String,
    },
    /// The agent reported a task as finished with the tool `done`, and the server accepted the report.
    Finished {
        task: String,
        report: String,
    },
    /// The agent reported a task as finished with the tool `done`, and the server refused with the error `claim_lost`.
    ClaimLost {
        task: String,
        report: String,
    },
    Sent {
        id: u64,
        text: String,
    },
    Received {
        id: u64,
        text: String,
    },
    /// The agent's output has ended. The test adds this journal entry itself; the agent does not print it.
    Exited,
}

/// The running agents. Dropping this value kills them. Their errors go to the test's standard error.
pub struct Agents {
    processes: BTreeMap<&'static str, Child>,
    unread: SelectAll<BoxStream<'static, Result<Entry>>>,
    journal: Vec<Entry>,
    /// Position in `journal` at which the current round of the test began. Methods that wait for a journal entry ignore
    /// the entries before this position.
    round_start: usize,
    suspend_file: PathBuf,
}

impl Agents {
    pub fn start(python: &Path, gateways: &[String], key: &str, folder: &Path) -> Result<Agents> {
        let suspend_file = folder.join("suspend");
        let mut processes = BTreeMap::new();
        let mut unread = SelectAll::new();
        for agent in AGENTS {
            let mut command = isolated_command(python);
            command.arg(sources().join("agent.py")).args([MESH, agent]).env("CONCLAVE_MESH_KEY", key);
            command.arg("--gateways").args(gateways).arg("--suspend-file").arg(&suspend_file);
            command.arg("--teammates").args(AGENTS.iter().filter(|other| **other != agent));
            let mut process = command.stdout(Stdio::piped()).spawn().context("cannot start an agent")?;
            unread.push(entries(agent, process.stdout.take().context("no standard output")?));
            processes.insert(agent, process);
        }
        Ok(Agents { processes, unread, journal: Vec::new(), round_start: 0, suspend_file })
    }

    /// Returns the events that the test has read so far from the agents' output.
    pub fn journal(&self) -> &[Entry] {
        &self.journal
    }

    pub fn mark_round_start_in_journal(&mut self) {
        self.round_start = self.journal.len();
    }

    /// Makes the next agent that is about to finish a task stop itself with SIGSTOP first.
    pub fn suspend_next_task_holder(&self) -> Result<()> {
        Ok(std::fs::write(&self.suspend_file, "")?)
    }

    /// Waits until an agent has reported in this round that it is about to suspend itself with SIGSTOP. Returns that
    /// agent and the task that it holds.
    pub async fn wait_for_suspended_agent(&mut self) -> Result<(&'static str, String)> {
        let suspension = |entry: &Entry| match &entry.event {
            Event::Suspending { task } => Some((entry.agent, task.clone())),
            _ => None,
        };
        self.find_or_wait("an agent to be suspended", suspension).await
    }

    /// Resumes the agent's suspended process with SIGCONT. Fails if the kernel does not report the process as suspended
    /// beforehand.
    pub fn resume(&self, agent: &str) -> Result<()> {
        let pid = self.processes[agent].id().and_then(|id| Pid::from_raw(id.cast_signed())).context("no process id")?;
        let change = waitpid(Some(pid), WaitOptions::UNTRACED | WaitOptions::NOHANG)?;
        ensure!(change.is_some_and(|(_, status)| status.stopped()), "{agent} is not suspended");
        Ok(kill_process(pid, Signal::CONT)?)
    }

    /// Waits until an agent announces a call of the tool `wanted` for one of `tasks`. Returns the index of the gateway
    /// that the call goes to.
    pub async fn wait_for_announced_tool_call(&mut self, wanted: &str, tasks: &[String]) -> Result<usize> {
        let gateway = |entry: &Entry| match &entry.event {
            Event::Calling { tool, task, gateway } if tool == wanted && tasks.contains(task) => Some(*gateway),
            _ => None,
        };
        self.find_or_wait(&format!("an agent to call {wanted}"), gateway).await
    }

    /// Returns the first entry in the agents' journal that satisfies `matches` and was added since the last
    /// `mark_round_start_in_journal` call. Waits for such an entry if there is none yet.
    pub async fn wait_for(&mut self, what: &str, matches: impl Fn(&Entry) -> bool) -> Result<Entry> {
        self.find_or_wait(what, |entry| matches(entry).then(|| entry.clone())).await
    }

    /// Waits until every agent has reported an event that satisfies `matches`. Only events since the last
    /// `mark_round_start_in_journal` call count.
    pub async fn wait_for_each(&mut self, what: &str, matches: impl Fn(&Event) -> bool) -> Result<()> {
        for agent in AGENTS {
            self.wait_for(&format!("{agent} {what}"), |entry| entry.agent == agent && matches(&entry.event)).await?;
        }
        Ok(())
    }

    /// Reads the event log (journal) of every agent process to its end, and checks that each process exits
    /// successfully.
    pub async fn wait_for_exit(&mut self) -> Result<()> {
        self.wait_for_each("to exit", |event| *event == Event::Exited).await?;
        for (agent, process) in &mut self.processes {
            let status = timeout(READY_WITHIN, process.wait()).await.context("an agent does not exit")??;
            ensure!(status.success(), "{agent} ended with {status}");
        }
        Ok(())
    }

    /// Formats the last events that the agents have reported, for the message of a failed test.
    pub fn format_last_journal_entries(&self) -> String {
        let entries = &self.journal[self.journal.len().saturating_sub(SHOWN_ENTRIES)..];
        let lines: Vec<String> = entries.iter().map(|entry| format!("{}: {:?}", entry.agent, entry.event)).collect();
        format!("--- journals\n{}", lines.join("\n"))
    }

    async fn find_or_wait<T>(&mut self, what: &str, select: impl Fn(&Entry) -> Option<T>) -> Result<T> {
        let deadline = Instant::now() + ENTRY_WITHIN;
        loop {
            if let Some(found) = self.journal[self.round_start..].iter().find_map(&select) {
                return Ok(found);
            }
            let Ok(Some(entry)) = timeout_at(deadline, self.unread.next()).await else {
                bail!("waited in vain for {what}");
            };
            let entry = entry?;
            let has_crashed = entry.event == Event::Exited && !self.has_received_stop_message(entry.agent);
            ensure!(!has_crashed, "{} exited while the test waited for {what}; see standard error", entry.agent);
            self.journal.push(entry);
        }
    }

    fn has_received_stop_message(&self, agent: &str) -> bool {
        let last = self.journal.iter().rfind(|entry| entry.agent == agent).map(|entry| &entry.event);
        matches!(last, Some(Event::Received { text, .. }) if text == "stop")
    }
}

/// Parses an agent's output into entries, and ends with [`Event::Exited`].
fn entries(agent: &'static str, output: ChildStdout) -> BoxStream<'static, Result<Entry>> {
    let events = stream::unfold(BufReader::new(output).lines(), |mut lines| async move {
        let line = lines.next_line().await.ok()??;
        Some((serde_json::from_str::<Event>(&line).context(line), lines))
    });
    events.chain(stream::iter([Ok(Event::Exited)])).map(move |event| event.map(|event| Entry { agent, event })).boxed()
}
