//! Implements `conclave rooms …`.

use std::collections::BTreeMap;

use anyhow::{Context, Result, ensure};
use conclave_client::Client;
use conclave_proto::{unreachable, v1};
use conclave_types::RoomName;
use conclave_types::limits::{DEFAULT_MAX_LOG_BYTES, DEFAULT_MAX_MESSAGES};
use serde_json::{Value, json};

use super::events::{self, RECONNECT_FOR};
use super::print;
use crate::flags::{FollowArgs, Labels, Output, Retention, RoomsCommand, WatchTopic};

const COLUMNS: [&str; 6] = ["name", "uid", "etag", "revision", "metadata", "annotations"];

pub async fn run(client: &Client, output: Output, command: RoomsCommand) -> Result<()> {
    let rooms = match command {
        RoomsCommand::Create { room, labels } => vec![create(client, &room, labels).await?],
        RoomsCommand::Get { room } => {
            let request = v1::GetRoomRequest { name: name(&room), ..Default::default() };
            vec![client.get_room(request).await?.room.context("the answer has no room")?]
        }
        RoomsCommand::List { page_size, prefix, contains, annotations } => {
            let (name_prefix, name_contains) = (prefix.unwrap_or_default(), contains.unwrap_or_default());
            let request =
                v1::ListRoomsRequest { page_size, name_prefix, name_contains, annotations, ..Default::default() };
            let listed = list(client, request).await?;
            print::records(output, &COLUMNS, &listed.rooms.iter().map(record).collect::<Vec<_>>())?;
            return check_whole(&listed.unreachable);
        }
        RoomsCommand::Summary { problems } => return summarize(client, output, problems).await,
        RoomsCommand::Update { room, labels, retention, etag } => {
            vec![update(client, &room, labels, &retention, etag).await?]
        }
        RoomsCommand::Delete { room, etag } => {
            let etag = etag.unwrap_or_default();
            client.delete_room(v1::DeleteRoomRequest { name: name(&room), etag, ..Default::default() }).await?;
            return Ok(());
        }
        RoomsCommand::Watch { room, topics, follow } => return watch(client, output, &room, &topics, &follow).await,
        RoomsCommand::Archives(command) => return Box::pin(super::archives::run(client, output, command)).await,
    };
    print::records(output, &COLUMNS, &rooms.iter().map(record).collect::<Vec<_>>())
}

async fn create(client: &Client, room: &RoomName, labels: Labels) -> Result<v1::Room> {
    let request = v1::CreateRoomRequest {
        name: name(room),
        metadata: labels.metadata.into_iter().collect(),
        annotations: labels.annotations.into_iter().collect(),
        ..Default::default()
    };
    client.create_room(request).await?.room.context("the answer has no room")
}

/// Joins all pages. The caller must pass the result's `unreachable` to [`check_whole`].
async fn list(client: &Client, mut request: v1::ListRoomsRequest) -> Result<v1::ListRoomsResponse> {
    request.return_partial_success = true;
    let mut all = v1::ListRoomsResponse::default();
    loop {
        let page = client.list_rooms(request.clone()).await?;
        all.rooms.extend(page.rooms);
        all.unreachable.extend(page.unreachable);
        request.page_token = page.next_page_token;
        if request.page_token.is_empty() {
            return Ok(all);
        }
    }
}

/// Fails a command after it has printed a partial answer, so that no script takes that for the whole.
pub fn check_whole(shards: &[String]) -> Result<()> {
    ensure!(
        shards.is_empty(),
        "the output lacks the rooms of {}, which no replica leads: see `conclave status`",
        unreachable::describe(shards)
    );
    Ok(())
}

async fn summarize(client: &Client, output: Output, problems_only: bool) -> Result<()> {
    let problem = |problem: &v1::QueueProblem| {
        let kind = problem.kind().as_str_name().trim_start_matches("KIND_").to_lowercase();
        match output {
            Output::Json => json!({"queue": problem.queue, "kind": kind, "items": problem.item_count}),
            Output::Table => json!(format!("{}: {} ({})", problem.queue, kind.replace('_', " "), problem.item_count)),
        }
    };
    let mut rows = Vec::new();
    let listed = list(client, v1::ListRoomsRequest { with_summary: true, problems_only, ..Default::default() }).await?;
    for room in listed.rooms {
        let summary = room.summary.context("the answer has no summary")?;
        rows.push(vec![
            json!(room.name.trim_start_matches("rooms/")),
            json!(summary.stored_bytes),
            json!(summary.participant_count),
            json!(summary.last_activity_time.map(|time| time.to_string())),
            summary.problems.iter().map(problem).collect(),
        ]);
    }
    print::records(output, &["name", "bytes", "participants", "last_activity", "problems"], &rows)?;
    check_whole(&listed.unreachable)
}

/// Updates a room, replacing only the fields whose flags were given.
async fn update(
    client: &Client,
    room: &RoomName,
    labels: Labels,
    retention: &Retention,
    etag: Option<String>,
) -> Result<v1::Room> {
    let message_retention = message_retention(retention)?;
    let given = [
        (!labels.metadata.is_empty(), "metadata"),
        (!labels.annotations.is_empty(), "annotations"),
        (message_retention.is_some(), "message_retention"),
    ];
    let paths = given.into_iter().filter(|(given, _)| *given).map(|(_, path)| path.to_owned());
    let request = v1::UpdateRoomRequest {
        name: name(room),
        update_mask: Some(prost_types::FieldMask { paths: paths.collect() }),
        metadata: labels.metadata.into_iter().collect::<BTreeMap<_, _>>(),
        annotations: labels.annotations.into_iter().collect::<BTreeMap<_, _>>(),
        etag: etag.unwrap_or_default(),
        message_retention,
        ..Default::default()
    };
    client.update_room(request).await?.room.context("the answer has no room")
}

fn message_retention(given: &Retention) -> Result<Option<v1::MessageRetention>> {
    let Retention { max_messages, max_message_bytes, max_message_age } = *given;
    if max_messages.is_none() && max_message_bytes.is_none() && max_message_age.is_none() {
        return Ok(None);
    }
    Ok(Some(v1::MessageRetention {
        max_messages: max_messages.unwrap_or(DEFAULT_MAX_MESSAGES),
        max_bytes: max_message_bytes.unwrap_or(DEFAULT_MAX_LOG_BYTES),
        max_age: max_message_age.map(TryInto::try_into).transpose()?,
    }))
}

async fn watch(
    client: &Client,
    output: Output,
    room: &RoomName,
    topics: &[WatchTopic],
    follow: &FollowArgs,
) -> Result<()> {
    let topic = |topic: &WatchTopic| match topic {
        WatchTopic::Documents => v1::Topic::Documents.into(),
        WatchTopic::Messages => v1::Topic::Messages.into(),
        WatchTopic::Queues => v1::Topic::Queues.into(),
        WatchTopic::State => v1::Topic::State.into(),
        WatchTopic::Files => v1::Topic::Files.into(),
        WatchTopic::Participants => v1::Topic::Participants.into(),
    };
    let request = v1::WatchRoomRequest {
        name: name(room),
        after_revision: follow.after_revision,
        topics: topics.iter().map(topic).collect(),
    };
    let mut stream = client.watch_room(request).await?.reconnecting(RECONNECT_FOR);
    events::print_event_stream(output, &follow.end, async || stream.next().await).await
}

pub fn name(room: &RoomName) -> String {
    format!("rooms/{room}")
}

fn record(room: &v1::Room) -> Vec<Value> {
    vec![
        json!(room.name),
        json!(room.uid),
        json!(room.etag),
        json!(room.revision),
        json!(room.metadata),
        json!(room.annotations),
    ]
}
