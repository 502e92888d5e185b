//! The toolkit `developer`. A log entry is an ephemeral message with the header [`LOG_HEADER`].
//!
//! A broadcast would reach gRPC clients that lack the grant `developer`. So the edge adds a participant under its own
//! name for each stream of logs, and entries are addressed to those participants.

mod service_logs;

use std::time::Duration;

use conclave_client::{Session, Subscription, UpdateKind};
use conclave_proto::v1::{AttachParticipantRequest, ErrorReason, NewMessage, SendEphemeralRequest, Subscribe};
use conclave_types::limits::MAX_RECEIVERS;
use futures::StreamExt;
use serde::Deserialize;
use serde_json::{Map, Value, json};
use tokio::time::timeout;
use uuid::Uuid;

use crate::call::Call;
use crate::connection::Connection;
use crate::content::Content;
use crate::error::{Error, Result};
use crate::limits::FINISH_TIMEOUT;
use crate::messaging::{envelope, parcel};

/// Marks an ephemeral message as a log entry.
pub const LOG_HEADER: &str = "meshagent-log";
/// The identity of the participants that receive log entries.
pub const WATCHER: &str = "conclave-meshagent";
/// Time for which a request waits for the roster. It then goes on, because logs may be lost during a failover.
const ROSTER_TIMEOUT: Duration = Duration::from_secs(5);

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
        "logs" => return Box::pin(watch(call)).await,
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
    write(&call.connection, message).await.map(|()| Content::empty())
}

async fn write(connection: &Connection, message: NewMessage) -> Result<()> {
    // The turn keeps entries in order while the roster loads.
    let turn = connection.window_turn.lock().await;
    let mut roster = connection.active_room.roster();
    drop(timeout(ROSTER_TIMEOUT, roster.wait_for(|roster| roster.is_loaded())).await);
    let watchers: Vec<String> = roster.borrow().log_watchers.iter().map(ToString::to_string).collect();
    if watchers.is_empty() {
        return Ok(());
    }
    let message = parcel::pack(connection, message).await?;
    let mut replies = Vec::new();
    for to in watchers.chunks(MAX_RECEIVERS) {
        connection.session.ready().await;
        let request =
            SendEphemeralRequest { parent: connection.room.clone(), message: Some(message.clone()), to: to.to_vec() };
        replies.push(connection.session.call(request));
    }
    drop(turn);
    for reply in replies {
        if let Err(error) = reply.await
            && error.reason != Some(ErrorReason::ParticipantNotFound)
        {
            return Err(error.into());
        }
    }
    Ok(())
}

async fn watch(call: &mut Call) -> Result<Content> {
    let connection = call.connection.clone();
    let client = connection.shared.edge.actor(&connection.caller.project, WATCHER).client()?;
    let session = Session::open(&client, &connection.room).await?;
    let result = match subscribe(&connection, &session).await {
        Ok(updates) => forward(call, updates).await,
        Err(error) => Err(error),
    };
    // If this fails, the participant leaves when its lease expires.
    let _ = timeout(FINISH_TIMEOUT, session.close()).await;
    result
}

/// Adds a participant that receives log entries, and waits until the writers can see it.
async fn subscribe(connection: &Connection, session: &Session) -> Result<Subscription> {
    let id = format!("{WATCHER}#logs-{}", Uuid::new_v4().simple());
    let parent = connection.room.clone();
    let request = AttachParticipantRequest { parent, participant: id.clone(), replace: true, ..Default::default() };
    session.attach_participant(request).await?;
    let request = Subscribe { resource: format!("{}/ephemeral", connection.room), ..Default::default() };
    let updates = session.subscribe(request).await?;
    let mut roster = connection.active_room.roster();
    drop(timeout(ROSTER_TIMEOUT, roster.wait_for(|roster| roster.log_watchers.contains(id.as_str()))).await);
    Ok(updates)
}

/// Streams new entries until the client closes its input.
async fn forward(call: &mut Call, mut updates: Subscription) -> Result<Content> {
    let mut lines = service_logs::follow(call.connection.clone()).fuse();
    call.output.open().await?;
    loop {
        let update = tokio::select! {
            item = call.input.next(), if call.arguments.is_open() => match item? {
                Some(_) => continue,
                None => return Ok(Content::empty()),
            },
            () = call.connection.closed.cancelled() => return Err(Error::disconnected()),
            Some(entry) = lines.next() => {
                call.output.send(entry).await?;
                continue;
            }
            update = updates.next() => update.ok_or_else(Error::disconnected)??,
        };
        if let UpdateKind::Gap(gap) = &update.kind {
            call.connection.warn(&envelope::describe_gap(gap)).await?;
        }
        for (sender, message) in envelope::messages(&update) {
            if message.headers.contains_key(LOG_HEADER)
                && let Some(message) = parcel::unpack(&call.connection, &sender, message).await?
                && envelope::object(&message.body).is_some()
            {
                call.output.send(Content::binary(json!({"type": message.r#type}), message.body)).await?;
            }
        }
    }
}
