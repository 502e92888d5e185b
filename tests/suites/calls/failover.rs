//! Calls while the room's leader changes, and while gateways, hosts and providers die.

use anyhow::{Result, ensure};
use conclave_client::{CallReceiver, CallSender, Client, ClientError, IncomingCall, Session};
use conclave_proto::time::duration_of_ms;
use conclave_proto::v1::{AttachParticipantRequest, CallItem, ErrorReason};
use conclave_tests::status::transfer_leadership;
use conclave_workload::patience::eventually;
use futures::FutureExt;
use tokio::sync::watch;
use tokio::try_join;

use super::{ROOM, Scene, item, refused, run, streaming, unary};

/// More items than the credit of both directions covers, so that they prove an exchange after a fault.
const ITEMS_PER_FAULT: u64 = 100;

/// Keeps a busy two-way stream, a `StreamTool` and a `CallTool` running through three leader transfers, the loss of the
/// sessions' gateway and the loss of the leader.
pub async fn streams_continue(scene: &mut Scene) -> Result<()> {
    let (_provider, mut offer) = scene.provide("long").await?;
    let gateway = scene.cluster.start_extra_gateway()?;
    let token = scene.cluster.token("cy").await?;
    let plain = eventually("the second gateway", || async {
        let client = Client::connect(&gateway.address, &token).await?;
        client.list_rooms(Default::default()).await?;
        Ok(client)
    })
    .await?;
    let (mut plain_output, mut streamed) = try_join!(plain.stream_tool(streaming("long")), async {
        let mut output = offer.next().await?.output;
        output.send(numbered(0)).await.map(|()| output)
    })?;
    let plain_result = tokio::spawn(async move { plain.call_tool(unary("long")).await });
    let waiting = offer.next().await?;

    let (input, output) = scene.caller.open_call(run("long"))?;
    let tool = tokio::spawn(echo(offer.next().await?));
    let (progress, mut echoed) = watch::channel(0);
    let writer = tokio::spawn(write_until_unwatched(input, progress.clone()));
    let reader = tokio::spawn(read_in_order(output, progress));
    for fault in 0..5 {
        let leader = scene.cluster.leader_of("tools").await?;
        streamed.send(numbered(fault + 1)).await?;
        match fault {
            0..3 => transfer_leadership(&scene.cluster, (leader + 1) % 3).await?,
            3 => scene.cluster.restart_gateway()?,
            _ => scene.cluster.kill_host(leader)?,
        }
        let goal = *echoed.borrow() + ITEMS_PER_FAULT;
        if echoed.wait_for(|count| *count >= goal).await.is_err() {
            break;
        }
        ensure!(plain_output.next().await? == Some(numbered(fault)));
    }
    drop(echoed);
    ensure!(reader.await?? == writer.await??, "items are missing");
    tool.await??;
    streamed.finish();
    ensure!(plain_output.next().await? == Some(numbered(5)) && plain_output.next().await?.is_none());
    waiting.output.finish_with(item("done"))?;
    ensure!(plain_result.await??.output == Some(item("done")));
    ensure!(offer.next().now_or_never().is_none(), "a call ran twice, or the toolkit is gone");
    Ok(())
}

pub async fn vanished_provider_leaves_only_delivered_calls_unknown(scene: &Scene) -> Result<()> {
    let provider = Session::open(&scene.bob, ROOM).await?;
    let lease = Some(duration_of_ms(5_000));
    provider.attach_participant(AttachParticipantRequest { parent: ROOM.into(), lease, ..Default::default() }).await?;
    let mut offer = provider.offer(super::toolkit("gone")).await?;
    let delivered = scene.caller.stream_tool(run("gone"), item(""))?;
    let _running = offer.next().await?;
    drop(provider);
    refused(delivered.last().await, ErrorReason::OutcomeUnknown)?;
    let error = refused(scene.caller.call_tool(run("gone"), item("")).await, ErrorReason::ToolUnavailable)?;
    ensure!(error.code == tonic::Code::Unavailable);
    Ok(())
}

fn numbered(number: u64) -> CallItem {
    item(number.to_be_bytes().repeat(2 << 10))
}

async fn echo(mut call: IncomingCall) -> Result<(), ClientError> {
    while let Some(item) = call.input.next().await? {
        call.output.send(item).await?;
    }
    call.output.finish();
    Ok(())
}

async fn write_until_unwatched(mut input: CallSender, progress: watch::Sender<u64>) -> Result<u64> {
    let mut count = 0;
    while !progress.is_closed() {
        input.send(numbered(count)).await?;
        count += 1;
    }
    input.finish();
    Ok(count)
}

async fn read_in_order(mut output: CallReceiver, progress: watch::Sender<u64>) -> Result<u64> {
    let mut count = 0;
    while let Some(item) = output.next().await? {
        ensure!(item == numbered(count), "item {count} is another one");
        count += 1;
        progress.send_replace(count);
    }
    Ok(count)
}
