//! The gRPC side of `tests/meshagent/native_tools.py`.

use anyhow::{Context, Result};
use conclave_client::{IncomingCall, Offer, Session, ToolCall};
use conclave_proto::v1::{CallItem, CallToolRequest, ErrorReason, Tool, Toolkit};
use serde_json::{Value, json};

use super::commands;
use crate::meshagent::fixture::{Fixture, ROOM_PATH};
use crate::meshagent::sdk::Sdk;

pub async fn call_in_both_directions(fixture: &Fixture) -> Result<()> {
    let session = Session::open(&fixture.client, ROOM_PATH).await?;
    let tool =
        |name: &str| Tool { name: name.into(), input_schema: r#"{"type":"object"}"#.into(), ..Default::default() };
    let tools = ["echo", "repeat", "fail", "call_back"].map(tool).into();
    let mut offer = session.offer(Toolkit { name: "native".into(), tools, ..Default::default() }).await?;
    let script = Sdk::NewestPython.run(fixture, "meshagent/native_tools.py", &["--timeout", "120"]);
    let (output, ()) = tokio::try_join!(script, Box::pin(serve(fixture, &session, &mut offer)))?;
    assert!(output.contains("2 passed, 0 failed"), "{output}");
    Ok(())
}

/// Serves the script's calls, the last of which asks for calls in the other direction.
async fn serve(fixture: &Fixture, session: &Session, offer: &mut Offer) -> Result<()> {
    loop {
        let IncomingCall { open, mut input, mut output } = offer.next().await?;
        assert_eq!(open.identity, "alice");
        match open.tool.as_str() {
            "echo" => output.finish_with(input.last().await?)?,
            "repeat" => {
                while let Some(item) = input.next().await? {
                    output.send(item).await?;
                }
                output.finish();
            }
            "fail" => output.fail(4711, "out of tea"),
            _ => {
                call_sdk(fixture, session).await?;
                commands::list_and_call(fixture).await?;
                output.finish();
                return Ok(());
            }
        }
    }
}

async fn call_sdk(fixture: &Fixture, session: &Session) -> Result<()> {
    let request = |tool: &str, input: &str| CallToolRequest {
        parent: ROOM_PATH.into(),
        toolkit: "kettle".into(),
        tool: tool.into(),
        input: Some(item("application/json", input)),
        ..Default::default()
    };
    let sum = fixture.client.call_tool(request("add", r#"{"a": 2, "b": 40}"#)).await?.output.context("no output")?;
    assert_eq!(sum.content_type, "application/json");
    assert_eq!(serde_json::from_slice::<Value>(&sum.data)?, json!({"sum": 42, "caller": "native"}));
    for (tool, input, words) in [("break", "{}", "kettle is empty"), ("count", "{}", "'to'"), ("add", "{", "not JSON")]
    {
        let error = fixture.client.call_tool(request(tool, input)).await.unwrap_err();
        assert!(error.reason == Some(ErrorReason::ToolFailed) && error.message.contains(words), "{error}");
    }

    let (mut sender, mut receiver) = session.open_call(ToolCall::new("kettle", "upper"))?;
    for word in ["tea", "coffee"] {
        sender.send(item("text/plain", word)).await?;
        assert_eq!(receiver.next().await?, Some(item("text/plain; charset=utf-8", &word.to_uppercase())));
    }
    sender.finish();
    assert_eq!(receiver.next().await?, None);
    Ok(())
}

fn item(content_type: &str, data: &str) -> CallItem {
    CallItem { content_type: content_type.into(), data: data.to_owned().into(), ..Default::default() }
}
