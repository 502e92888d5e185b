//! Measures core NATS request-reply, with the callers at one server and the responders at another.

use anyhow::{Context, Result};
use async_nats::{Client, Subject, Subscriber};
use bytes::Bytes;
use conclave_bench::probe::Round;
use conclave_workload::patience::eventually;
use futures::StreamExt;
use tokio::task::JoinSet;

use super::{CALLERS, Caller, WORKS};
use crate::nats::{Fsync, Nats};
use crate::servers::processes;

struct Requester {
    client: Client,
    subject: Subject,
}

impl Caller for Requester {
    async fn call(&self, input: Bytes) -> Result<Bytes> {
        Ok(self.client.request(self.subject.clone(), input).await?.payload)
    }
}

/// Starts the servers, and measures each workload once.
pub async fn turn() -> Result<Vec<Round>> {
    let nats = Nats::start(Fsync::ServerDefault).await?;
    let mut processes = processes(&nats.servers, 0)?;
    for ((name, _), role) in processes.iter_mut().skip(1).zip(["callers' server", "responders' server", "idle server"])
    {
        role.clone_into(name);
    }
    let mut rounds = Vec::new();
    for (index, work) in WORKS.into_iter().enumerate() {
        let mut responders = JoinSet::new();
        let mut callers = Vec::new();
        for room in 0..work.rooms {
            let subject = Subject::from(format!("calls-{index}-{room}"));
            let client = nats.connect(1).await?;
            responders.spawn(echo(client.subscribe(subject.clone()).await?, client));
            for _ in 0..CALLERS / work.rooms {
                callers.push(Requester { client: nats.connect(0).await?, subject: subject.clone() });
            }
        }
        for caller in &callers {
            eventually("a route to the responder", || caller.call(Bytes::new())).await?;
        }
        rounds.push(work.measure(callers, processes.clone()).await?);
    }
    Ok(rounds)
}

async fn echo(mut requests: Subscriber, client: Client) -> Result<()> {
    while let Some(request) = requests.next().await {
        client.publish(request.reply.context("a request has no reply subject")?, request.payload).await?;
    }
    Ok(())
}
