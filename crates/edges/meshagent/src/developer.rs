//! The toolkit `developer`. A log entry is an ephemeral broadcast with the header [`LOG_HEADER`].

use conclave_client::UpdateKind;
use conclave_proto::v1::{NewMessage, ReceiveEphemeralRequest, SendEphemeralRequest};
use serde::Deserialize;
use serde_json::{Map, Value, json};

use crate::call::Call;
use crate::content::Content;
use crate::error::{Error, Result};
use crate::messaging::envelope;

/// Marks an ephemeral message as a log entry.
pub const LOG_HEADER: &str = "meshagent-log";

#[derive(Deserialize)]
struct Entry {
    r#type: String,
    #[serde(default)]
    data: Map<String, Value>,
}

#[derive(Deserialize)]
struct Line {
    message: String,
    #[serde(default)]
    extra: Map<String, Value>,
}

pub async fn invoke(call: &mut Call) -> Result<Content> {
    call.connection.grants.require("developer", "logs")?;
    let (kind, data) = match call.tool.as_str() {
        "logs" => return watch(call).await,
        "log" => call.parse().map(|entry: Entry| (entry.r#type, Value::Object(entry.data)))?,
        "info" | "warning" | "error" => {
            let Line { message, extra } = call.parse()?;
            (call.tool.clone(), json!({"message": message, "extra": extra}))
        }
        _ => return Err(call.unknown_tool()),
    };
    let message = NewMessage {
        r#type: kind,
        body: data.to_string().into(),
        content_type: envelope::JSON.into(),
        headers: [(LOG_HEADER.into(), "true".into())].into(),
    };
    let request = SendEphemeralRequest { parent: call.connection.room.clone(), message: Some(message), to: Vec::new() };
    call.connection.submit(request).await.await?;
    Ok(Content::empty())
}

/// Streams new entries until the client closes its input.
async fn watch(call: &mut Call) -> Result<Content> {
    // A subscription of the session would leave out the participant's own entries.
    let request = ReceiveEphemeralRequest { parent: call.connection.room.clone(), ..Default::default() };
    let mut updates = call.connection.client.receive_ephemeral(request).await?;
    loop {
        let update = tokio::select! {
            item = call.input.next(), if call.arguments.is_open() => match item? {
                Some(_) => continue,
                None => return Ok(Content::empty()),
            },
            () = call.connection.closed.cancelled() => return Err(Error::disconnected()),
            update = updates.next() => update.ok_or_else(Error::disconnected)??,
        };
        call.output.open().await?;
        if let UpdateKind::Gap(gap) = &update.kind {
            call.connection.warn(&envelope::describe_gap(gap)).await?;
        }
        for (_, message) in envelope::messages(&update) {
            if message.headers.contains_key(LOG_HEADER) && envelope::object(&message.body).is_some() {
                call.output.send(Content::binary(json!({"type": message.r#type}), message.body)).await?;
            }
        }
    }
}
