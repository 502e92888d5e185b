//! Implements `conclave room messaging …`.

use std::collections::BTreeMap;

use anyhow::{Context, Result};
use conclave_client::{Client, Session};
use conclave_proto::v1;
use conclave_types::RoomName;
use conclave_types::limits::MAX_PAGE_SIZE;
use serde_json::{Value, json};

use super::events::{self, RECONNECT_FOR};
use super::payload::{self, Content};
use super::{body, participants, print, rooms};
use crate::flags::{FollowArgs, MessageArgs, MessagingCommand, Output, StopConditionArgs};
use crate::roles::shutdown_signal;

pub async fn run(client: &Client, output: Output, command: MessagingCommand) -> Result<()> {
    match command {
        MessagingCommand::Post { room, message } => post(client, output, &room, message).await,
        MessagingCommand::History { room, oldest_first, types, after, before, limit } => {
            let request = v1::ListMessagesRequest {
                parent: rooms::name(&room),
                newest_first: !oldest_first,
                types,
                after_number: after.unwrap_or_default(),
                before_number: before.unwrap_or_default(),
                ..Default::default()
            };
            history(client, output, request, limit).await
        }
        MessagingCommand::Follow { room, follow } => run_follow(client, output, &room, &follow).await,
        MessagingCommand::Send { room, to, message } => send(client, output, &room, to, message).await,
        MessagingCommand::Broadcast { room, message } => send(client, output, &room, Vec::new(), message).await,
        MessagingCommand::Listen { room, participant, limit } => {
            listen(client, output, &room, participant, limit).await
        }
        MessagingCommand::List { room } => participants::list(client, output, &room).await,
    }
}

async fn post(client: &Client, output: Output, room: &RoomName, message: MessageArgs) -> Result<()> {
    let mut posted = Vec::new();
    for message in messages(message)? {
        let request =
            v1::PostMessageRequest { parent: rooms::name(room), message: Some(message), ..Default::default() };
        let response = client.post_message(request).await.with_context(|| label_for_failed_message(posted.len()))?;
        posted.push(vec![json!(response.revision), json!(events::lane(response.lane()))]);
    }
    print::records(output, &["revision", "lane"], &posted)
}

async fn history(client: &Client, output: Output, mut request: v1::ListMessagesRequest, limit: u32) -> Result<()> {
    let mut records = Vec::new();
    while records.len() < limit as usize {
        request.page_size = MAX_PAGE_SIZE.min(limit - records.len() as u32);
        let page = client.list_messages(request.clone()).await?;
        records.extend(page.messages.into_iter().map(|listed| history_record(output, listed)));
        request.page_token = page.next_page_token;
        if request.page_token.is_empty() {
            break;
        }
    }
    let mut columns = vec!["number", "revision", "time", "sender", "type", "body"];
    if matches!(output, Output::Json) {
        columns.extend(["encoding", "content_type", "headers"]);
    }
    print::records(output, &columns, &records)
}

fn history_record(output: Output, listed: v1::ListedMessage) -> Vec<Value> {
    let (message, time) = (listed.message.unwrap_or_default(), listed.time.map(|time| time.to_string()));
    let mut record =
        vec![json!(listed.number), json!(listed.revision), json!(time), json!(listed.sender), json!(message.r#type)];
    match output {
        Output::Table => record.push(json!(body::excerpt(&message.body))),
        Output::Json => {
            let (body, encoding) = body::text_or_base64(&message.body);
            record.extend([json!(body), json!(encoding), json!(message.content_type), json!(message.headers)]);
        }
    }
    record
}

async fn run_follow(client: &Client, output: Output, room: &RoomName, follow: &FollowArgs) -> Result<()> {
    let request = v1::FollowMessagesRequest { parent: rooms::name(room), after_revision: follow.after_revision };
    let mut stream = client.follow_messages(request).await?.reconnecting(RECONNECT_FOR);
    events::print_event_stream(output, &follow.end, async || stream.next().await).await
}

/// Sends ephemeral messages to the participants in `to`, or to all listeners if `to` is empty.
async fn send(client: &Client, output: Output, room: &RoomName, to: Vec<String>, message: MessageArgs) -> Result<()> {
    let mut sent = Vec::new();
    for message in messages(message)? {
        let request = v1::SendEphemeralRequest { parent: rooms::name(room), message: Some(message), to: to.clone() };
        let response = client.send_ephemeral(request).await.with_context(|| label_for_failed_message(sent.len()))?;
        let lane = events::lane(response.lane());
        sent.push(vec![json!(lane), json!(response.receiver_count), json!(response.missing)]);
    }
    print::records(output, &["lane", "receivers", "missing"], &sent)
}

/// Prints ephemeral messages as they arrive. Uses a [`Session`], because a session reconnects automatically and keeps
/// the participant in the room.
async fn listen(
    client: &Client,
    output: Output,
    room: &RoomName,
    participant: Option<String>,
    limit: Option<u64>,
) -> Result<()> {
    let session = Session::open(client, &rooms::name(room)).await?;
    if let Some(participant) = participant {
        let request = v1::AttachParticipantRequest { parent: rooms::name(room), participant, ..Default::default() };
        session.attach_participant(request).await?;
    }
    let resource = format!("{}/ephemeral", rooms::name(room));
    let mut messages = session.subscribe(v1::Subscribe { resource, ..Default::default() }).await?;
    let end = StopConditionArgs { limit, until_live: false };
    let printed = tokio::select! {
        printed = events::print_event_stream(output, &end, async || messages.next().await) => printed,
        stop = shutdown_signal() => stop,
        lost = session.detached() => Err(lost.into()),
    };
    drop(messages);
    session.close().await;
    printed
}

fn messages(message: MessageArgs) -> Result<Vec<v1::NewMessage>> {
    let headers: BTreeMap<_, _> = message.headers.into_iter().collect();
    let new = |Content { body, content_type }| v1::NewMessage {
        r#type: message.kind.clone(),
        body,
        content_type: content_type.to_owned(),
        headers: headers.clone(),
    };
    Ok(payload::read(message.payload)?.into_iter().map(new).collect())
}

fn label_for_failed_message(taken: usize) -> String {
    format!("message {} of those given", taken + 1)
}
