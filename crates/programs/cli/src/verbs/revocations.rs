//! Implements `conclave participants …` and `conclave revocations`.

use anyhow::Result;
use conclave_auth::maker;
use conclave_client::Client;
use conclave_proto::v1;
use serde_json::{Value, json};

use super::access_output::{self, time};
use super::credential::ProjectClient;
use super::{made, notices};
use crate::flags::{ParticipantAccessCommand, ProjectFlags};

/// Runs `conclave participants …`.
pub async fn revoke_or_restore_participant(flags: &ProjectFlags, command: ParticipantAccessCommand) -> Result<()> {
    let ProjectClient { client, name: project } = ProjectClient::connect(flags).await?;
    let parent = project.clone();
    let (name, room, revokes, keep_made) = match command {
        ParticipantAccessCommand::Records { name, key } => {
            let (maker, creator) = match (name, key.unwrap_or_default()) {
                (Some(name), _) => (maker::participant(name.as_str()), name.to_string()),
                (None, id) => (maker::api_key(&id), format!("key-{id:.8}")),
            };
            return list_records(&client, flags, &project, maker, &creator).await;
        }
        ParticipantAccessCommand::Revoke { name, room, keep_made, .. } => (name, room, true, keep_made),
        ParticipantAccessCommand::Restore { name, room, .. } => (name, room, false, false),
    };
    let participant = name.map(|name| name.to_string()).unwrap_or_default();
    let record = vec![access_output::optional(&participant), json!(revokes)];
    let maker = (revokes && !participant.is_empty()).then(|| maker::participant(&participant));
    match (room.as_ref().map(ToString::to_string), revokes) {
        (None, true) => client.call(v1::RevokeParticipantRequest { parent, participant, keep_made }).await.map(drop),
        (None, false) => client.call(v1::RestoreParticipantRequest { parent, participant }).await.map(drop),
        (Some(room), true) => {
            client.call(v1::RevokeInRoomRequest { parent, room, participant, keep_made }).await.map(drop)
        }
        (Some(room), false) => client.call(v1::RestoreInRoomRequest { parent, room, participant }).await.map(drop),
    }?;
    notices::report_implied_project(flags, &project);
    if let Some(maker) = maker {
        made::report(&client, &project, maker, room.as_ref().map(|room| room.as_str())).await;
    }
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

async fn list_records(
    client: &Client,
    flags: &ProjectFlags,
    project: &str,
    maker: String,
    creator: &str,
) -> Result<()> {
    let is_of_project = super::credential::caller(client).await?.project == project;
    anyhow::ensure!(is_of_project, "this command reads the project's rooms: give one of its keys with --api-key");
    let request = v1::ListMadeRequest { parent: project.into(), maker, ..Default::default() };
    let made = match client.list_all(request, |page| page.made).await {
        Err(error) if made::records_no_makers(&error) => Vec::new(),
        listed => listed?,
    };
    let mut rows: Vec<_> =
        made.iter().map(|made| vec![json!(made.name), time(made.create_time), json!(made.ended)]).collect();
    macro_rules! add {
        ($list:ident of $request:ident $(, $field:ident: $value:expr)?) => {
            let request = v1::$request { parent: "rooms/-".into(), $($field: $value,)? ..Default::default() };
            let records = client.list_all(request, |page| page.$list).await?.into_iter();
            let own = records.filter(|record| record.creator == creator);
            let own = own.filter(|record| made.iter().all(|made| made.name != record.name));
            rows.extend(own.map(|record| vec![json!(record.name), time(record.create_time), Value::Null]));
        };
    }
    add!(schedules of ListSchedulesRequest);
    add!(webhooks of ListWebhooksRequest);
    add!(incoming_webhooks of ListIncomingWebhooksRequest);
    add!(mailboxes of ListMailboxesRequest);
    add!(routes of ListRoutesRequest);
    add!(services of ListServicesRequest, view: v1::list_services_request::View::All.into());
    access_output::list(flags.client.output, &["name", "create_time", "ended"], rows)
}
