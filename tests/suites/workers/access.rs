//! Checks that users cannot reach system rooms, and that `RunService` refuses bad requests.

use anyhow::{Result, ensure};
use conclave_client::{Client, Session};
use conclave_proto::methods::Call;
use conclave_proto::v1::ErrorReason::{
    FieldInvalid, NameInvalid, RecordNotFound, RoomNotFound, ScopeMissing, TooLarge,
};
use conclave_proto::v1::{self, ErrorReason};
use conclave_tests::cluster::Cluster;

use super::start_run;

const SYSTEM_ROOM: &str = "rooms/_system-runs";

/// Expects a cluster whose only room is `lab`.
pub async fn check(cluster: &Cluster, client: &Client) -> Result<()> {
    let id = start_run(client, "lab").await?.id;
    let rooms = client.list_rooms(v1::ListRoomsRequest::default()).await?.rooms;
    ensure!(rooms.len() == 1, "the list shows system rooms: {rooms:?}");
    for client in [client, &client_for(cluster, client, "_system-runs").await?] {
        refused(client, v1::CreateRoomRequest { name: "rooms/_system-new".into(), ..Default::default() }, NameInvalid)
            .await?;
        refused(client, v1::DeleteRoomRequest { name: SYSTEM_ROOM.into(), ..Default::default() }, NameInvalid).await?;
        refused(client, v1::ListEntriesRequest { parent: SYSTEM_ROOM.into(), ..Default::default() }, NameInvalid)
            .await?;
        ensure!(Session::open(client, SYSTEM_ROOM).await.is_err_and(|error| error.reason == Some(NameInvalid)));
    }

    let neighbour = client_for(cluster, client, "other").await?;
    for (room, reason) in [("lab", ScopeMissing), ("-", ScopeMissing), ("other", RecordNotFound)] {
        refused(&neighbour, v1::GetRunRequest { name: format!("rooms/{room}/runs/{id}") }, reason).await?;
    }
    for (name, reason) in [("", FieldInvalid), ("rooms/lab", FieldInvalid), ("rooms/lab/runs/../x", RecordNotFound)] {
        refused(client, v1::GetRunRequest { name: name.into() }, reason).await?;
    }
    let start = |parent: &str| v1::StartRunRequest { parent: parent.into(), ..Default::default() };
    let starts = [
        (start("rooms/absent"), RoomNotFound),
        (start("rooms/-"), NameInvalid),
        (start(SYSTEM_ROOM), NameInvalid),
        (v1::StartRunRequest { cause: "x".repeat(65), ..start("rooms/lab") }, TooLarge),
        (v1::StartRunRequest { cause: "a\nb".into(), ..start("rooms/lab") }, FieldInvalid),
        (v1::StartRunRequest { passive_identities: vec!["a/b".into()], ..start("rooms/lab") }, FieldInvalid),
    ];
    for (request, reason) in starts {
        refused(client, request, reason).await?;
    }
    refused(
        client,
        v1::ListRunsRequest { parent: "rooms/-".into(), page_token: "?".into(), ..Default::default() },
        FieldInvalid,
    )
    .await
}

/// Returns a client whose token covers only `room`.
async fn client_for(cluster: &Cluster, client: &Client, room: &str) -> Result<Client> {
    let token = cluster.run_as_operator(&["token", "create", "--name", "bob", "--room", room]).await?;
    Ok(client.with_token(token.trim())?)
}

async fn refused<R: Call>(client: &Client, request: R, reason: ErrorReason) -> Result<()> {
    let call = format!("{} of {:?}", R::METHOD.name, request.resource());
    let error = client.call(request).await.err();
    ensure!(error.as_ref().and_then(|error| error.reason) == Some(reason), "{call}: {error:?} instead of {reason:?}");
    Ok(())
}
