//! Implements `conclave rooms …`.

mod delete;
mod list;

use std::collections::BTreeMap;

use anyhow::{Context, Result, ensure};
use conclave_client::Client;
use conclave_proto::{unreachable, v1};
use conclave_types::RoomName;
use conclave_types::limits::{DEFAULT_MAX_LOG_BYTES, DEFAULT_MAX_MESSAGES};
use serde_json::{Value, json};

use super::events::{self, RECONNECT_FOR};
use super::{access_output, print};
use crate::flags::{FollowArgs, Labels, Output, Retention, RoomsCommand, WatchTopic};

pub async fn run(client: &Client, output: Output, command: RoomsCommand) -> Result<()> {
    let rooms = match command {
        RoomsCommand::Create { room, labels } => vec![create(client, &room, labels).await?],
        RoomsCommand::Get { room } => {
            let request = v1::GetRoomRequest { name: name(&room), ..Default::default() };
            vec![client.get_room(request).await?.room.context("the answer has no room")?]
        }
        RoomsCommand::List(arguments) => return Box::pin(list::run(client, output, arguments)).await,
        RoomsCommand::Summary { problems } => return summarize(client, output, problems).await,
        RoomsCommand::Update { room, labels, retention, etag } => {
            vec![update(client, &room, labels, &retention, etag).await?]
        }
        RoomsCommand::Delete(arguments) => return Box::pin(delete::run(client, output, arguments)).await,
        RoomsCommand::Lock { room } => {
            vec![lock(client, v1::LockRoomRequest { name: name(&room), ..Default::default() }).await?]
        }
        RoomsCommand::Unlock { room } => {
            vec![lock(client, v1::LockRoomRequest { name: name(&room), unlock: true, ..Default::default() }).await?]
        }
        RoomsCommand::Watch { room, topics, follow } => return watch(client, output, &room, &topics, &follow).await,
        RoomsCommand::Archives(command) => return Box::pin(super::archives::run(client, output, command)).await,
    };
    print_rooms(output, &rooms)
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

async fn lock(client: &Client, request: v1::LockRoomRequest) -> Result<v1::Room> {
    client.call(request).await?.room.context("the answer has no room")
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
    let request = v1::ListRoomsRequest { with_summary: true, problems_only, ..Default::default() };
    let (rooms, unreachable) = list::read(client, request, None).await?;
    for room in rooms {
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
    check_whole(&unreachable)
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

fn print_rooms(output: Output, rooms: &[v1::Room]) -> Result<()> {
    let (columns, records) = table(output, rooms);
    print::records(output, &columns, &records)
}

/// Returns the columns and the records. Only an ordered list knows the activity, and a table shows locks if any exist.
fn table(output: Output, rooms: &[v1::Room]) -> (Vec<&'static str>, Vec<Vec<Value>>) {
    let shows_activity = rooms.iter().any(|room| room.activity_time.is_some());
    let shows_lock = output == Output::Json || rooms.iter().any(|room| room.locked);
    let mut columns = vec!["name", "uid", "etag", "revision", "metadata", "annotations"];
    columns.extend(shows_lock.then_some("locked").into_iter().chain(shows_activity.then_some("activity_time")));
    let record = |room: &v1::Room| {
        let mut record = vec![
            json!(room.name),
            json!(room.uid),
            json!(room.etag),
            json!(room.revision),
            json!(room.metadata),
            json!(room.annotations),
        ];
        record.extend(shows_lock.then(|| json!(room.locked)));
        record.extend(shows_activity.then(|| access_output::time(room.activity_time)));
        record
    };
    (columns, rooms.iter().map(record).collect())
}
