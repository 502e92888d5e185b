//! Implements `conclave room tools …`.

use std::future::pending;

use anyhow::{Context, Result, anyhow};
use conclave_client::{CallReceiver, CallSender, Client, Session, ToolCall};
use conclave_proto::v1::{CallItem, ErrorReason, ListToolkitsRequest, Tool, Toolkit};
use conclave_types::text;
use serde_json::{Value, json};

use super::{access_output, body, payload, print, rooms};
use crate::flags::{CallToolArgs, Output, Payload, ToolsCommand};

const COLUMNS: [&str; 5] = ["toolkit", "tool", "provider", "streams", "description"];

pub async fn run(client: &Client, output: Output, command: ToolsCommand) -> Result<()> {
    match command {
        ToolsCommand::List { room, provider } => {
            let provider = provider.unwrap_or_default();
            list(client, output, ListToolkitsRequest { parent: rooms::name(&room), provider, ..Default::default() })
                .await
        }
        ToolsCommand::Call(arguments) => {
            let input = read_input(&arguments.input)?;
            let session = Session::open(client, &rooms::name(&arguments.room)).await?;
            let result = tokio::select! {
                result = call(&session, output, arguments, input) => result,
                Ok(()) = tokio::signal::ctrl_c() => Err(anyhow!("the call was interrupted, and the tool may have run")),
            };
            // Closing tells the tool at once that its caller is gone.
            session.close().await;
            result
        }
    }
}

async fn list(client: &Client, output: Output, mut request: ListToolkitsRequest) -> Result<()> {
    let mut toolkits = Vec::new();
    loop {
        let page = client.list_toolkits(request.clone()).await?;
        toolkits.extend(page.toolkits);
        if page.next_page_token.is_empty() {
            break;
        }
        request.page_token = page.next_page_token;
    }
    match output {
        Output::Table => access_output::list(output, &COLUMNS, toolkits.iter().flat_map(records)),
        Output::Json => print::text(&print::document(&toolkits.iter().map(toolkit_document).collect())?),
    }
}

/// Returns one record for each tool. A toolkit without tools accepts any name, and is shown with the tool `*`.
fn records(toolkit: &Toolkit) -> Vec<Vec<Value>> {
    let any = [Tool { name: "*".into(), description: toolkit.description.clone(), ..Default::default() }];
    let record = |tool: &Tool| {
        let streams = match (tool.input_stream, tool.output_stream) {
            (true, true) => "both",
            (true, false) => "input",
            (false, true) => "output",
            (false, false) => "no",
        };
        let description = body::excerpt(tool.description.as_bytes());
        vec![json!(toolkit.name), json!(tool.name), json!(toolkit.provider), json!(streams), json!(description)]
    };
    if toolkit.tools.is_empty() { &any[..] } else { &toolkit.tools }.iter().map(record).collect()
}

fn toolkit_document(toolkit: &Toolkit) -> Value {
    json!({
        "name": toolkit.name,
        "title": toolkit.title,
        "description": toolkit.description,
        "provider": toolkit.provider,
        "identity": toolkit.identity,
        "private": toolkit.private,
        "annotations": toolkit.annotations,
        "tools": toolkit.tools.iter().map(tool_document).collect::<Value>(),
    })
}

fn tool_document(tool: &Tool) -> Value {
    let schema = |text: &str| serde_json::from_str(text).unwrap_or_else(|_| access_output::optional(text));
    json!({
        "name": tool.name,
        "title": tool.title,
        "description": tool.description,
        "input_schema": schema(&tool.input_schema),
        "output_schema": schema(&tool.output_schema),
        "input_stream": tool.input_stream,
        "output_stream": tool.output_stream,
        "annotations": tool.annotations,
    })
}

async fn call(session: &Session, output: Output, arguments: CallToolArgs, mut input: Vec<CallItem>) -> Result<()> {
    let target = ToolCall {
        provider: arguments.provider.unwrap_or_default(),
        timeout: Some(arguments.timeout),
        wait: arguments.wait.unwrap_or_default(),
        ..ToolCall::new(&arguments.toolkit, &arguments.tool)
    };
    let format = (!arguments.raw).then_some(output);
    if input.len() <= 1 && !arguments.stream {
        return print_items(session.stream_tool(target, input.pop().unwrap_or_default())?, format).await;
    }
    let (sender, receiver) = session.open_call(target)?;
    tokio::select! {
        Err(error) = send_items(sender, input) => Err(error),
        result = print_items(receiver, format) => result,
    }
}

async fn send_items(mut sender: CallSender, items: Vec<CallItem>) -> Result<()> {
    for item in items {
        match sender.send(item).await {
            Ok(()) => {}
            Err(error) if error.reason == Some(ErrorReason::TooLarge) => return Err(error.into()),
            // The call is over, and its output tells why.
            Err(_) => return pending().await,
        }
    }
    sender.finish();
    Ok(())
}

/// Prints the items as they arrive: in a format, or else as their exact bytes.
async fn print_items(mut receiver: CallReceiver, format: Option<Output>) -> Result<()> {
    while let Some(item) = receiver.next().await? {
        match format {
            None => print::bytes(&item.data)?,
            Some(Output::Table) => print::line(&body::line(&item.data))?,
            Some(Output::Json) => print::line(&print::json_line(&item_document(&item)))?,
        }
    }
    Ok(())
}

/// Reads the items of a call. A file whose name ends in `.json` is sent as JSON.
fn read_input(input: &Payload) -> Result<Vec<CallItem>> {
    let mut contents = payload::read(input.clone())?;
    // The files come last.
    for (content, path) in contents.iter_mut().rev().zip(input.file.iter().rev()) {
        if path.extension().is_some_and(|extension| extension.eq_ignore_ascii_case("json")) {
            content.body = text::decode(&content.body).with_context(|| path.display().to_string())?.into();
            serde_json::from_slice::<Value>(&content.body)
                .with_context(|| format!("{} is not JSON; to send its bytes, pipe it to --file -", path.display()))?;
            content.content_type = "application/json";
        }
    }
    Ok(contents.into_iter().map(item).collect())
}

fn item(content: payload::Content) -> CallItem {
    CallItem { content_type: content.content_type.to_owned(), data: content.body, ..Default::default() }
}

fn item_document(item: &CallItem) -> Value {
    let (data, encoding) = body::value(&item.data, &item.content_type);
    let (metadata, metadata_encoding) = body::text_or_base64(&item.metadata);
    json!({
        "content_type": item.content_type,
        "data": data,
        "encoding": encoding,
        "metadata": metadata,
        "metadata_encoding": metadata_encoding,
    })
}
