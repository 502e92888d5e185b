//! Tools and callers that break the rules.

use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use conclave_client::{ClientError, ToolCall};
use conclave_proto::time::duration_of_ms;
use conclave_proto::v1::ErrorReason::*;
use conclave_proto::v1::*;
use conclave_tests::raw::{RawClient, RawSession};
use conclave_types::limits::*;
use tokio::join;

use super::{ROOM, Scene, item, refused, run, toolkit, unary};

pub async fn silent_tool_times_out_and_is_cancelled(scene: &Scene) -> Result<()> {
    let (_provider, mut offer) = scene.provide("silent").await?;
    let output =
        scene.caller.stream_tool(ToolCall { timeout: Some(Duration::from_millis(50)), ..run("silent") }, item(""))?;
    let mut call = offer.next().await?;
    ensure!(refused(output.last().await, CallTimeout)?.metadata["limit_ms"] == "50");
    call.output.closed().await;
    refused(call.output.send(item("late")).await, CallCancelled)?;

    let request = CallToolRequest { timeout: Some(duration_of_ms(2_000)), ..unary("silent") };
    let (result, call) = join!(scene.ada.call_tool(request), offer.next());
    refused(result, CallTimeout)?;
    call?.output.closed().await;

    let mut abandoned = tokio::select! {
        result = scene.ada.call_tool(unary("silent")) => bail!("{result:?}"),
        call = offer.next() => call?,
    };
    abandoned.output.closed().await;
    Ok(())
}

pub async fn invalid_fields_are_named(scene: &Scene) -> Result<()> {
    let requests = [
        ("toolkit", FieldInvalid, unary("")),
        ("tool", FieldInvalid, CallToolRequest { tool: "a\n".into(), ..unary("a") }),
        ("toolkit", TooLarge, unary(&"x".repeat(MAX_TOOL_NAME_BYTES + 1))),
        ("metadata", TooLarge, CallToolRequest { metadata: vec![0; MAX_CALL_METADATA_BYTES + 1].into(), ..unary("a") }),
        ("timeout", FieldInvalid, CallToolRequest { timeout: Some(duration_of_ms(0)), ..unary("a") }),
        ("wait", FieldInvalid, CallToolRequest { wait: Some(duration_of_ms(MAX_TOOLKIT_WAIT_MS + 1)), ..unary("a") }),
        ("request", TooLarge, CallToolRequest { input: Some(item(vec![0; MAX_UNARY_BYTES])), ..unary("a") }),
    ];
    for (field, reason, request) in requests {
        ensure!(refused(scene.ada.call_tool(request).await, reason)?.metadata["field"] == field, "{field}");
    }
    let toolkits = [
        ("toolkit", FieldInvalid, None),
        ("toolkit.name", FieldInvalid, Some(toolkit(""))),
        ("toolkit", TooLarge, Some(Toolkit { title: "x".repeat(MAX_TOOLKIT_BYTES), ..toolkit("a") })),
        (
            "toolkit.tools",
            FieldInvalid,
            Some(Toolkit { tools: [toolkit("").tools, toolkit("").tools].concat(), ..toolkit("a") }),
        ),
    ];
    for (field, reason, toolkit) in toolkits {
        let registered = scene.caller.register_toolkit(RegisterToolkitRequest { parent: ROOM.into(), toolkit }).await;
        ensure!(refused(registered, reason)?.metadata["field"] == field, "{field}");
    }
    let register = RegisterToolkitRequest { parent: ROOM.into(), toolkit: Some(toolkit("a")) };
    refused(scene.ada.register_toolkit(register).await, SessionRequired)?;

    let (_provider, mut offer) = scene.provide("large").await?;
    let oversized = item(vec![0; MAX_CALL_ITEM_BYTES + 1]);
    refused(scene.caller.stream_tool(run("large"), oversized.clone()), TooLarge)?;
    let output = scene.caller.stream_tool(run("large"), item(""))?;
    refused(offer.next().await?.output.finish_with(oversized), TooLarge)?;
    ensure!(refused(output.last().await, ToolFailed)?.message.contains("item.data"));
    Ok(())
}

pub async fn identities_and_scopes_come_from_the_token(scene: &Scene) -> Result<()> {
    let (provider, mut offer) = scene.provide("open").await?;
    let _closed = provider.offer(toolkit("closed")).await?;
    let as_bob = |name| Toolkit { provider: "bob#open".into(), identity: "bob".into(), ..toolkit(name) };
    refused(scene.caller.offer(as_bob("open")).await, ToolkitNameHeld)?;
    let _claimed = scene.caller.offer(as_bob("claimed")).await?;
    let get = |name: &str| GetToolkitRequest { parent: ROOM.into(), toolkit: name.into(), ..Default::default() };
    let claimed = scene.bob.get_toolkit(get("claimed")).await?.toolkit.context("a toolkit")?;
    ensure!(claimed.provider == "ada" && claimed.identity == "ada", "{claimed:?}");

    let token =
        scene.cluster.run_as_operator(&["token", "create", "--name", "eve", "--scope", "calls.call=open"]).await?;
    let eve = scene.ada.with_token(token.trim())?;
    refused(eve.get_toolkit(get("closed")).await, ScopeMissing)?;
    let listed = eve.list_toolkits(ListToolkitsRequest { parent: ROOM.into(), ..Default::default() }).await?.toolkits;
    let [Toolkit { address: peer, .. }] = listed[..] else { bail!("{listed:?}") };
    let raw = RawClient::connect(&scene.cluster.address()).await?.with_token(token.trim())?;
    let (mut session, _) = raw.attach(Hello { room: ROOM.into(), ..Default::default() }).await?;
    let as_ada = CallOpen {
        tool: "run".into(),
        caller: "ada".into(),
        identity: "ada".into(),
        may_act_for_others: true,
        ..Default::default()
    };
    let bare = CallFrame { peer, call: 1, sequence: 1, ..Default::default() };
    let open =
        |name: &str| CallFrame { open: Some(CallOpen { toolkit: name.into(), ..as_ada.clone() }), ..bare.clone() };
    let frames = [
        (ScopeMissing, open("closed")),
        (ScopeMissing, CallFrame { to_caller: true, ..bare.clone() }),
        (FieldInvalid, CallFrame { signal: CallSignal::Withdrawn.into(), ..bare.clone() }),
        (TooLarge, CallFrame { item: Some(item(vec![0; CALL_PART_BYTES + 1])), ..open("open") }),
    ];
    for (reason, frame) in frames {
        send(&mut session, vec![frame]);
        let error = next_refusal(&mut session).await?;
        ensure!(error.reason == Some(reason), "{error:?} instead of {reason:?}");
    }
    send(&mut session, vec![open("open")]);
    let call = offer.next().await?;
    ensure!(
        call.open.caller == "eve" && call.open.identity == "eve" && !call.open.may_act_for_others,
        "{:?}",
        call.open
    );
    send(&mut session, vec![bare; MAX_CALL_BATCH_FRAMES + 1]);
    ensure!(session.refusal().await?.metadata["field"] == "call_batch.frames");

    let _own_call = provider.stream_tool(run("open"), item(""))?;
    let open = offer.next().await?.open;
    ensure!(open.caller == "bob#open" && open.identity == "bob", "{open:?}");
    Ok(())
}

fn send(session: &mut RawSession, frames: Vec<CallFrame>) {
    session.ask(0, client_frame::Body::CallBatch(CallBatch { frames }));
}

async fn next_refusal(session: &mut RawSession) -> Result<ClientError> {
    let server_frame::Body::CallBatch(mut batch) = session.reply(0).await?? else { bail!("the frame is no batch") };
    Ok(batch.frames.pop().and_then(|frame| frame.status).context("a refusal")?.into())
}
