//! Implements `conclave room participants …`.

use anyhow::{Context, Result};
use conclave_client::{Client, Session};
use conclave_proto::v1;
use conclave_types::RoomName;
use serde_json::json;

use super::events::{self, RECONNECT_FOR};
use super::{print, rooms};
use crate::flags::{AttachArgs, Output, ParticipantsCommand};
use crate::roles::shutdown_signal;

pub async fn run(client: &Client, output: Output, command: ParticipantsCommand) -> Result<()> {
    match command {
        ParticipantsCommand::List { room } => list(client, output, &room).await,
        ParticipantsCommand::Watch { room, end } => {
            let request = v1::WatchParticipantsRequest { parent: rooms::name(&room) };
            let mut stream = client.watch_participants(request).await?.reconnecting(RECONNECT_FOR);
            events::print_event_stream(output, &end, async || stream.next().await).await
        }
        ParticipantsCommand::Attach(attach) => run_attach(client, output, attach).await,
    }
}

pub async fn list(client: &Client, output: Output, room: &RoomName) -> Result<()> {
    let request = v1::ListParticipantsRequest { parent: rooms::name(room), ..Default::default() };
    let participants = client.list_all(request, |page| page.participants).await?;
    print_participants(output, &participants)
}

/// Joins the room as a participant, and keeps the session open to stay in the room. Closing the session removes the
/// participant from the room.
async fn run_attach(client: &Client, output: Output, attach: AttachArgs) -> Result<()> {
    let session = Session::open(client, &rooms::name(&attach.room)).await?;
    let request = v1::AttachParticipantRequest {
        parent: rooms::name(&attach.room),
        participant: attach.name.unwrap_or_default(),
        role: attach.role.unwrap_or_default(),
        attributes: attach.attributes.into_iter().collect(),
        lease: Some(attach.lease.try_into()?),
        replace: attach.replace,
        ..Default::default()
    };
    let attached = session.attach_participant(request).await?;
    // Install the signal handlers before printing. Otherwise a Ctrl-C right after the output would end the process
    // without removing its participant from the room.
    let stopped = shutdown_signal();
    print_participants(output, &[attached.participant.context("the answer has no participant")?])?;
    let held = tokio::select! {
        stop = stopped => stop,
        lost = session.detached() => Err(lost.into()),
    };
    session.close().await;
    held
}

fn print_participants(output: Output, participants: &[v1::Participant]) -> Result<()> {
    let record = |participant: &v1::Participant| {
        let since = participant.create_time.map(|time| time.to_string());
        vec![
            json!(events::participant_name_without_room(participant)),
            json!(participant.identity),
            json!(participant.role),
            json!(participant.attributes),
            json!(since),
            json!(participant.uid),
        ]
    };
    let columns = ["name", "identity", "role", "attributes", "attached", "uid"];
    print::records(output, &columns, &participants.iter().map(record).collect::<Vec<_>>())
}
