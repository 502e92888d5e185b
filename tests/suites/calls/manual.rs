//! Runs the Rust examples of `docs/calls.md`.

use anyhow::{Result, ensure};
use conclave_client::{Client, Session, ToolCall};
use conclave_proto::v1::{CallItem, Tool, Toolkit};
use conclave_tests::checkout;
use conclave_workload::patience::eventually;

use super::Scene;

pub async fn examples_offer_and_call_a_tool(scene: &Scene) -> Result<()> {
    let unindented = |code: &str| code.lines().map(str::trim).collect::<String>();
    let page = std::fs::read_to_string(checkout::root().join("docs/calls.md"))?;
    for example in page.split("```").filter_map(|block| block.strip_prefix("rust\n")) {
        ensure!(unindented(include_str!("manual.rs")).contains(&unindented(example)), "this test lacks:\n{example}");
    }

    let client = scene.cluster.client_with_room("ada", "demo").await?;
    let session = Session::open(&client, "rooms/demo").await?;
    tokio::select! {
        ended = Box::pin(offer_echo(client)) => ended,
        called = Box::pin(eventually("the echo", || call_echo(&session))) => called,
    }
}

async fn offer_echo(client: Client) -> Result<()> {
    let session = Session::open(&client, "rooms/demo").await?;
    let tools = vec![Tool { name: "echo".into(), ..Default::default() }];
    let mut offer = session.offer(Toolkit { name: "text".into(), tools, ..Default::default() }).await?;
    loop {
        let call = offer.next().await?;
        tokio::spawn(async move { call.output.finish_with(call.input.last().await?) });
    }
}

async fn call_echo(session: &Session) -> Result<()> {
    let input = CallItem { data: "hello".into(), ..Default::default() };
    let output = session.call_tool(ToolCall::new("text", "echo"), input).await?;
    ensure!(output.data == "hello", "{output:?}");
    Ok(())
}
