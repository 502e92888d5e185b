//! Options of a benchmark run, such as its number of agents and its duration.

use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};

use super::COMMITS_PER_SECOND;
use crate::bench::measurement_duration_from_env;

const DEFAULT_LENGTH: Duration = Duration::from_secs(30);
/// Maximum number of waiting agents per meshwork (team of agents). A meshwork has at most 200 agents, and the benchmark
/// needs two of those for other purposes: one sends the messages, and one stays offline.
const MAX_AGENTS: usize = 198;
/// Maximum number of messages in an agent's inbox whose receipt the agent has not confirmed.
const MAX_UNCONFIRMED: usize = 1_000;

pub struct Options {
    pub meshworks: usize,
    /// Number of waiting agents in each meshwork.
    pub agents: usize,
    /// Duration of each of the two measurements of the gateway's CPU time. The rooms are idle during the first, and
    /// receive commits during the second.
    pub length: Duration,
}

impl Options {
    pub fn parse(arguments: &[String]) -> Result<Options> {
        let length = measurement_duration_from_env()?.unwrap_or(DEFAULT_LENGTH);
        let mut options = Options { meshworks: 1_000, agents: 10, length };
        for pair in arguments.chunks(2) {
            let flag = &pair[0];
            let number = pair.get(1).and_then(|value| value.parse::<usize>().ok()).filter(|number| *number > 0);
            let number = number.with_context(|| format!("{flag} needs a whole number above 0"));
            match flag.as_str() {
                "--meshworks" => options.meshworks = number?,
                "--agents" => options.agents = number?,
                "--seconds" => options.length = Duration::from_secs(number? as u64),
                _ => bail!("there is no option `{flag}`; the options are --meshworks, --agents and --seconds"),
            }
        }
        ensure!(options.agents <= MAX_AGENTS, "--agents is at most {MAX_AGENTS}; use more --meshworks");
        let needed = (options.commits() as usize).div_ceil(MAX_UNCONFIRMED);
        ensure!(options.meshworks >= needed, "the offline agents' inboxes would fill up; use --meshworks {needed}");
        Ok(options)
    }

    pub fn waiting_agents(&self) -> usize {
        self.meshworks.saturating_mul(self.agents)
    }

    /// Returns the number of commits in the benchmark's load phase. Each commit sends one message to an offline agent.
    pub fn commits(&self) -> u32 {
        u32::try_from(self.length.as_secs()).unwrap_or(u32::MAX).saturating_mul(COMMITS_PER_SECOND)
    }
}
