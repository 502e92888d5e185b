//! Measures calls between sessions. Each direction passes the gateway, the room's leader and the gateway again.

use anyhow::{Context, Result};
use bytes::Bytes;
use conclave_bench::bench::Bench;
use conclave_bench::probe::Round;
use conclave_client::{Offer, Session, ToolCall};
use conclave_proto::v1::{CallItem, Toolkit};
use conclave_workload::patience::eventually;
use tokio::task::JoinSet;

use super::{CALLERS, Caller, WORKS};

const TOOLKIT: &str = "bench";

impl Caller for Session {
    async fn call(&self, data: Bytes) -> Result<Bytes> {
        Ok(self.call_tool(ToolCall::new(TOOLKIT, "echo"), CallItem { data, ..Default::default() }).await?.data)
    }
}

/// Starts a cluster, and measures each workload once.
pub async fn turn() -> Result<Vec<Round>> {
    let bench = Bench::start_without_leader_balancing().await?;
    bench.cluster.wait_for_latest_feature_level().await?;
    let mut rounds = Vec::new();
    for (index, work) in WORKS.into_iter().enumerate() {
        let mut responders = JoinSet::new();
        let mut callers: Vec<Session> = Vec::new();
        for room in 0..work.rooms {
            callers.extend(bench.sessions(&format!("calls-{index}-{room}"), CALLERS / work.rooms + 1).await?);
            let session = callers.pop().context("no session")?;
            let toolkit = || Toolkit { name: TOOLKIT.to_owned(), ..Default::default() };
            let offer = eventually("a toolkit", || async { Ok(session.offer(toolkit()).await?) }).await?;
            responders.spawn(echo(offer, session));
        }
        rounds.push(work.measure(callers, bench.processes(None)?).await?);
    }
    Ok(rounds)
}

async fn echo(mut offer: Offer, _session: Session) -> Result<()> {
    loop {
        let call = offer.next().await?;
        call.output.finish_with(call.input.last().await?)?;
    }
}
