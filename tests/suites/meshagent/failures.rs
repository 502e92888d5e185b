//! Kills a host and a gateway under 20 clients of the TypeScript SDK and 20 of the Python SDK.

use std::process::Stdio;

use anyhow::{Context, Result, ensure};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines};
use tokio::process::{Child, ChildStdout};
use tokio::try_join;

use super::fixture::{Fixture, ROOM, with_sdks};
use super::sdk::Sdk;

const NONE_RECONNECTED: &str = "20 clients work, 0 have reconnected";
const HALF_RECONNECTED: &str = "20 clients work, 10 have reconnected";
const NOTHING_LOST: &str = "0 edits lost, 0 items lost, 0 calls repeated, 1 run";

#[test]
fn twenty_clients_go_on_and_lose_no_seen_edit_when_a_host_and_a_gateway_are_killed() {
    with_sdks(3, async |fixture| {
        let second = fixture.cluster.start_extra_gateway()?;
        fixture.wait_for_gateway(&second.address).await?;
        let mut node = Clients::start(fixture, Sdk::TypeScript, "meshagent/failures.mjs", &second.address)?;
        let mut python = Clients::start(fixture, Sdk::NewestPython, "meshagent/failures.py", &second.address)?;
        try_join!(node.ask("progress", NONE_RECONNECTED), python.ask("progress", NONE_RECONNECTED))?;

        // The cluster has one shard, so this host leads the rooms of both scripts.
        let leader = fixture.cluster.leader_of(ROOM).await?;
        fixture.cluster.kill_host(leader)?;
        try_join!(node.ask("progress", NONE_RECONNECTED), python.ask("progress", NONE_RECONNECTED))
            .context("after the host was killed")?;

        // Only the Python clients pause: their SDK gives up if a write is the first to notice the lost socket.
        python.ask("pause", "paused").await?;
        fixture.cluster.restart_gateway()?;
        try_join!(node.ask("progress", HALF_RECONNECTED), python.ask("resume", HALF_RECONNECTED))?;
        try_join!(node.ask("finish", NOTHING_LOST), python.ask("finish", NOTHING_LOST)).map(drop)
    });
}

/// A script that runs 20 clients, and answers each line of input with a line of output.
struct Clients {
    sdk: Sdk,
    process: Child,
    output: Lines<BufReader<ChildStdout>>,
}

impl Clients {
    fn start(fixture: &Fixture, sdk: Sdk, script: &str, second_gateway: &str) -> Result<Clients> {
        let mut command = sdk.command(fixture, script)?;
        command.arg(fixture.cluster.address()).arg(second_gateway);
        let mut process = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
        let output = BufReader::new(process.stdout.take().context("no output")?).lines();
        Ok(Clients { sdk, process, output })
    }

    async fn ask(&mut self, question: &str, expected: &str) -> Result<()> {
        self.process.stdin.as_mut().context("no input")?.write_all(format!("{question}\n").as_bytes()).await?;
        let answer = self.output.next_line().await?;
        ensure!(answer.as_deref() == Some(expected), "{:?}: expected {expected:?}, got {answer:?}", self.sdk);
        Ok(())
    }
}
