//! Implements `conclave participants …` and `conclave revocations`.

use anyhow::Result;
use conclave_client::Client;
use conclave_proto::v1;
use serde_json::{Value, json};

use super::access_output::{self, time};
use super::credential::ProjectClient;
use super::notices;
use crate::flags::{ParticipantAccessCommand, ProjectFlags};

/// Runs `conclave participants …`.
pub async fn revoke_or_restore_participant(flags: &ProjectFlags, command: ParticipantAccessCommand) -> Result<()> {
    let ProjectClient { client, name: project } = ProjectClient::connect(flags).await?;
    let parent = project.clone();
    let (name, room, revokes) = match command {
        ParticipantAccessCommand::Records { name } => {
            return list_records(&client, flags, &project, name.as_str()).await;
        }
        ParticipantAccessCommand::Revoke { name, room, .. } => (name, room, true),
        ParticipantAccessCommand::Restore { name, room, .. } => (name, room, false),
    };
    let participant = name.map(|name| name.to_string()).unwrap_or_default();
    let record = vec![access_output::optional(&participant), json!(revokes)];
    match (room.map(|room| room.to_string()), revokes) {
        (None, true) => client.call(v1::RevokeParticipantRequest { parent, participant }).await.map(drop),
        (None, false) => client.call(v1::RestoreParticipantRequest { parent, participant }).await.map(drop),
        (Some(room), true) => client.call(v1::RevokeInRoomRequest { parent, room, participant }).await.map(drop),
        (Some(room), false) => client.call(v1::RestoreInRoomRequest { parent, room, participant }).await.map(drop),
    }?;
    notices::report_implied_project(flags, &project);
    access_output::one(flags.client.output, &["participant", "revoked"], record)
}

/// Runs `conclave revocations`.
pub async fn list(flags: &ProjectFlags) -> Result<()> {
    let ProjectClient { client, name: parent } = ProjectClient::connect(flags).await?;
    let pages = client.list_all(v1::ListRevocationsRequest { parent, ..Default::default() }, |page| vec![page]).await?;
    access_output::list(flags.client.output, &["kind", "id", "expire_time"], pages.iter().flat_map(rows))
}

fn rows(revoked: &v1::ListRevocationsResponse) -> impl Iterator<Item = Vec<Value>> {
    let participants = revoked.participants.iter().map(|name| vec![json!("participant"), json!(name), Value::Null]);
    let tokens =
        revoked.tokens.iter().map(|token| vec![json!("token"), json!(token.token_id), time(token.expire_time)]);
    let rooms = revoked.rooms.iter().map(|v1::RoomRevocation { room, participant, .. }| match participant.as_str() {
        "" => vec![json!("room"), json!(room), Value::Null],
        name => vec![json!("participant_in_room"), json!(format!("{room}/{name}")), Value::Null],
    });
    participants.chain(tokens).chain(rooms)
}

async fn list_records(client: &Client, flags: &ProjectFlags, project: &str, creator: &str) -> Result<()> {
    let is_of_project = super::credential::caller(client).await?.project == project;
    anyhow::ensure!(is_of_project, "this command reads the project's rooms: give one of its keys with --api-key");
    let mut rows = Vec::new();
    macro_rules! add {
        ($list:ident of $request:ident $(, $field:ident: $value:expr)?) => {
            let request = v1::$request { parent: "rooms/-".into(), $($field: $value,)? ..Default::default() };
            let records = client.list_all(request, |page| page.$list).await?.into_iter();
            let own = records.filter(|record| record.creator == creator);
            rows.extend(own.map(|record| vec![json!(record.name), time(record.create_time)]));
        };
    }
    add!(schedules of ListSchedulesRequest);
    add!(webhooks of ListWebhooksRequest);
    add!(incoming_webhooks of ListIncomingWebhooksRequest);
    add!(mailboxes of ListMailboxesRequest);
    add!(routes of ListRoutesRequest);
    add!(services of ListServicesRequest, view: v1::list_services_request::View::All.into());
    access_output::list(flags.client.output, &["name", "create_time"], rows)
}
