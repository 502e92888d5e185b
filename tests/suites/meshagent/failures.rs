//! Kills a host and a gateway under 20 clients of the Python SDK.

use std::process::Stdio;

use anyhow::{Context, Result, ensure};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};

use super::fixture::{ROOM, with_sdks};
use super::sdk::Sdk;

#[test]
fn twenty_clients_go_on_and_lose_no_seen_edit_when_a_host_and_a_gateway_are_killed() {
    with_sdks(3, async |fixture| {
        let second = fixture.cluster.start_extra_gateway()?;
        fixture.wait_for_gateway(&second.address).await?;
        let mut command = Sdk::NewestPython.command(fixture, "meshagent/failures.py")?;
        command.args([&fixture.cluster.address(), &second.address]);
        let mut clients = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
        let mut input = clients.stdin.take().context("no input")?;
        let mut output = BufReader::new(clients.stdout.take().context("no output")?).lines();
        let mut ask = async |question: &str, expected: &str| -> Result<()> {
            input.write_all(format!("{question}\n").as_bytes()).await?;
            let answer = output.next_line().await?;
            ensure!(answer.as_deref() == Some(expected), "expected {expected:?}, got {answer:?}");
            Ok(())
        };

        ask("progress", "20 clients work, 0 have reconnected").await?;
        let leader = fixture.cluster.leader_of(ROOM).await?;
        fixture.cluster.kill_host(leader)?;
        ask("progress", "20 clients work, 0 have reconnected").await.context("after the host was killed")?;
        ask("pause", "paused").await?;
        fixture.cluster.restart_gateway()?;
        ask("resume", "20 clients work, 10 have reconnected").await?;
        // The SDK does not reconnect if it is writing when the socket is lost.
        ask("allow restarts", "allowed").await?;
        fixture.cluster.restart_gateway()?;
        ask("progress", "20 clients work, 10 have reconnected").await.context("after the gateway was killed")?;
        ask("finish", "0 edits lost, 0 items lost, 0 calls repeated, 1 run").await
    });
}
