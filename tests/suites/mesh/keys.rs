//! Invites, the limits of a guest's key, and revocation.

use std::time::{SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use conclave_proto::v1::{
    CreateApiKeyRequest, GetRoomRequest, ListRoomsRequest, RevokeRoomKeyRequest, RevokeTokenRequest,
    RotateApiKeyRequest, WatchRoomResponse, watch_room_response,
};
use conclave_tests::cluster::CLUSTER_TOKEN;
use conclave_tests::mesh::{Window, create_account_key, wait_until_gateway_lists_meshworks};
use conclave_tests::raw::RawClient;
use conclave_types::Timestamp;
use futures::future::try_join_all;
use http::Method;
use prost::Message;
use serde_json::{Value, json};
use tonic::Code;

use crate::mesh::edge::{
    hosts_record_the_caller_and_revoking_the_name_of_the_edge_stops_nothing,
    meshwork_over_the_mirror_budget_is_refused_and_counted_as_failed,
};
use crate::mesh::fixture::{Fixture, PendingWaitCall, history, list, text};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn keys_and_invites_grant_only_their_own_rights_and_stop_working_when_revoked() -> Result<()> {
    let fixture = Fixture::start().await?;
    run_checks!(
        &fixture,
        [
            guest_key_and_mesh_key_read_nothing_over_grpc,
            revoking_a_guest_via_another_gateway_refuses_its_calls_ends_its_wait_and_frees_its_task,
            account_token_revoked_during_a_wait_ends_the_wait,
            room_key_revoked_in_its_room_ends_the_wait,
            meshwork_keeps_its_owner_when_the_api_key_is_rotated,
            guest_who_names_another_agent_gets_403,
            concurrent_redemptions_create_one_key,
            join_page_shows_markup_in_a_role_as_text,
            hosts_record_the_caller_and_revoking_the_name_of_the_edge_stops_nothing,
            meshwork_over_the_mirror_budget_is_refused_and_counted_as_failed,
        ]
    )
}

/// This check must run first on its cluster, because it searches the project's room list and expects only its own rooms
/// there.
async fn guest_key_and_mesh_key_read_nothing_over_grpc(fixture: &Fixture) -> Result<()> {
    fixture.team("grpc", ["alice"]).await?;
    let guest = join(fixture, "grpc", "designer").await?;
    let admin_token = fixture.cluster.token("administrator").await?;
    let rooms = fixture.cluster.connect(&admin_token).await?.list_rooms(ListRoomsRequest::default()).await?.rooms;
    let room = rooms.into_iter().find(|room| room.name.contains("grpc")).context("the meshwork has no room")?;
    // Each method below takes the room's name as field 1 of its request, so one encoded request works for all of them.
    let request = Bytes::from(GetRoomRequest { name: room.name, ..Default::default() }.encode_to_vec());
    let raw = RawClient::connect(&fixture.cluster.address()).await?;
    let entries = raw.with_token(&admin_token)?.call("StateService/ListEntries", vec![request.clone()]).await?;
    ensure!(String::from_utf8_lossy(&entries).contains("alice"), "the request does not read the meshwork's state");

    for (holder, key) in [("guest", text(&guest["key"])?), ("account", &fixture.key)] {
        for method in [
            "RoomService/GetRoom",
            "StateService/ListEntries",
            "StateService/ListEntryChanges",
            "StateService/WatchEntries",
            "MessagingService/FollowMessages",
            "MessagingService/ReceiveEphemeral",
            "ParticipantService/ListParticipants",
            "QueueService/ListQueues",
            "RoomKeyService/ListRoomKeys",
        ] {
            let answer =
                raw.with_token(key)?.first(method, vec![request.clone()]).await.map_err(|status| status.code());
            let is_refused = matches!(answer, Err(Code::PermissionDenied | Code::Unauthenticated));
            ensure!(is_refused, "{method} with the key of the {holder}: {answer:?}");
        }
        // The gateway accepts WatchRoom with either key, but sends only the kinds of events that the key may read. The
        // room's past events would arrive before the `Live` marker. If `Live` is the first response, the key may
        // therefore read none of them.
        let first = raw.with_token(key)?.first("RoomService/WatchRoom", vec![request.clone()]).await?;
        let first = WatchRoomResponse::decode(first.context("the stream is empty")?)?;
        ensure!(matches!(first.body, Some(watch_room_response::Body::Live(_))), "the {holder} was sent {first:?}");
    }
    Ok(())
}

async fn revoking_a_guest_via_another_gateway_refuses_its_calls_ends_its_wait_and_frees_its_task(
    fixture: &Fixture,
) -> Result<()> {
    let [alice] = fixture.team("revoked", ["alice"]).await?;
    let joined = join(fixture, "revoked", "designer").await?;
    let guest = fixture.copy_using_second_gateway(&Window::new(&fixture.cluster.address(), text(&joined["key"])?));
    alice.call("add_task", json!({"title": "draw"})).await?;
    guest.call("claim_task", json!({"task": "t1"})).await?;
    guest.call("remember", json!({"key": "colour", "value": "blue"})).await?;
    let wait = PendingWaitCall::begin(&guest).await?;

    let member = format!("/meshworks/revoked/members/{}", text(&joined["member"])?);
    fixture.owner.delete(&member).await?.expect_status(200)?;
    guest.call_tool_without_checking_status("recall", json!({})).await?.expect_status(401)?;
    guest
        .call_tool_without_checking_status("done", json!({"task": "t1", "report": "drawn"}))
        .await?
        .expect_status(401)?;
    guest.get("/meshworks/revoked/board").await?.expect_status(401)?;
    let claimed = alice.call("claim_task", json!({"task": "t1"})).await?;
    ensure!(claimed["task"]["holder"] == "alice", "{claimed}");
    wait.assert_ends_with_error("revoked").await?;

    let successor = fixture.window("revoked", "designer");
    successor.call("take_over", json!({})).await?;
    let note = successor.call("recall", json!({"key": "colour"})).await?;
    ensure!(note["value"] == "blue", "the agent's memory did not stay: {note}");
    Ok(())
}

async fn account_token_revoked_during_a_wait_ends_the_wait(fixture: &Fixture) -> Result<()> {
    let token = create_account_key(&fixture.cluster, "leaver").await;
    let alice = Window::of_agent(&fixture.cluster.address(), &token, "leaving", "alice");
    Window::new(&fixture.cluster.address(), &token).create_meshwork("leaving", &["alice"]).await?;
    let alice = fixture.copy_using_second_gateway(&alice);
    let wait = PendingWaitCall::begin(&alice).await?;

    let request = RevokeTokenRequest { parent: "projects/default".to_owned(), token, ..Default::default() };
    operator(fixture).await?.revoke_token(request).await?;
    wait.assert_ends_with_error("revoked").await?;
    alice.call_tool_without_checking_status("status", json!({})).await?.expect_status(401).map(drop)
}

async fn room_key_revoked_in_its_room_ends_the_wait(fixture: &Fixture) -> Result<()> {
    fixture.team("room-key", ["alice"]).await?;
    let joined = join(fixture, "room-key", "designer").await?;
    let (_, api_key) = create_api_key(fixture).await?;
    let wait = PendingWaitCall::begin(&Window::new(&fixture.cluster.address(), text(&joined["key"])?)).await?;
    let name = format!("rooms/room-key/keys/{}", text(&joined["member"])?);
    fixture.cluster.connect(&api_key).await?.call(RevokeRoomKeyRequest { name, ..Default::default() }).await?;
    wait.assert_ends_with_error("revoked").await
}

async fn meshwork_keeps_its_owner_when_the_api_key_is_rotated(fixture: &Fixture) -> Result<()> {
    let address = fixture.cluster.address();
    let (name, old) = create_api_key(fixture).await?;
    Window::new(&address, &old).create_meshwork("rotated", &["alice"]).await?;
    let new = operator(fixture).await?.call(RotateApiKeyRequest { name, ..Default::default() }).await?.key;
    wait_until_gateway_lists_meshworks(&address, &new).await?;
    let alice = Window::of_agent(&address, &new, "rotated", "alice");
    alice.call("add_agent", json!({"name": "bob", "role": "builds"})).await?;
    let listed = alice.get("/meshworks").await?.expect_status(200)?;
    ensure!(listed["meshworks"] == json!([{"name": "rotated", "agents": ["alice", "bob"]}]), "{listed}");
    fixture.owner.get("/meshworks/rotated/board").await?.expect_status(404).map(drop)
}

/// Returns the resource name and the text of a new API key that the first gateway accepts.
async fn create_api_key(fixture: &Fixture) -> Result<(String, String)> {
    let request = CreateApiKeyRequest { parent: "projects/default".to_owned(), ..Default::default() };
    let created = operator(fixture).await?.call(request).await?;
    wait_until_gateway_lists_meshworks(&fixture.cluster.address(), &created.key).await?;
    Ok((created.api_key.context("no API key")?.name, created.key))
}

/// Returns a client that may manage projects.
pub async fn operator(fixture: &Fixture) -> Result<conclave_client::Client> {
    let table = fixture.cluster.table().await?;
    let now = Timestamp(SystemTime::now().duration_since(UNIX_EPOCH)?.as_millis() as u64);
    let operator_token = conclave_access::operator_token(&table, &CLUSTER_TOKEN.parse()?, now);
    fixture.cluster.connect(&operator_token).await
}

async fn guest_who_names_another_agent_gets_403(fixture: &Fixture) -> Result<()> {
    let [alice, _] = fixture.team("pretending", ["alice", "bob"]).await?;
    alice.call("status", json!({})).await?;
    let joined = join(fixture, "pretending", "designer").await?;
    let key = text(&joined["key"])?;
    let pretender = Window::of_agent(&fixture.cluster.address(), key, "pretending", "alice");
    for tool in ["whoami", "take_over", "recall", "read"] {
        pretender.call_tool_without_checking_status(tool, json!({})).await?.expect_status(403).context(tool)?;
    }
    pretender.http(Method::DELETE, "/mcp?mesh=pretending&agent=alice", String::new()).await?.expect_status(403)?;
    for path in ["/meshworks/pretending/agents/alice", "/meshworks/pretending/agents/alice/messages"] {
        pretender.get(path).await?.expect_status(403).context(path)?;
    }
    let message = json!({"from": "alice", "to": "bob", "text": "forged"});
    pretender.post("/meshworks/pretending/messages", message).await?.expect_status(403)?;

    ensure!(history(&alice).await?.is_empty(), "the guest wrote as another agent");
    let own_slot = Window::of_agent(&fixture.cluster.address(), key, "pretending", "designer");
    own_slot.call("status", json!({})).await.map(drop)
}

async fn concurrent_redemptions_create_one_key(fixture: &Fixture) -> Result<()> {
    fixture.team("crowded", ["alice"]).await?;
    let invite = invite(fixture, "crowded", "designer", "draws").await?;
    let stranger = Window::new(&fixture.cluster.address(), "");
    let strangers = [fixture.copy_using_second_gateway(&stranger), stranger];
    let redeem = |number: usize| {
        let name = format!("guest-{number}");
        strangers[number % 2].post("/join", json!({"invite": invite, "display_name": name, "request_id": name}))
    };
    let answers = try_join_all((0..8).map(redeem)).await?;

    let statuses: Vec<u16> = answers.iter().map(|answer| answer.status).collect();
    let winner = statuses.iter().position(|status| *status == 201).with_context(|| format!("{statuses:?}"))?;
    ensure!(statuses.iter().filter(|status| **status == 410).count() == 7, "{statuses:?}");
    let members = fixture.owner.get("/meshworks/crowded/members").await?.expect_status(200)?;
    let names: Vec<&Value> = list(&members["members"]).iter().map(|member| &member["display_name"]).collect();
    ensure!(names == [&json!(format!("guest-{winner}"))], "{members}");
    let guest = Window::new(&fixture.cluster.address(), text(&answers[winner].json["key"])?);
    guest.call("status", json!({})).await.map(drop)
}

async fn join_page_shows_markup_in_a_role_as_text(fixture: &Fixture) -> Result<()> {
    fixture.team("page", ["alice"]).await?;
    let invite = invite(fixture, "page", "designer", r#"</p><script>alert(1)</script><img src="x">"#).await?;
    let stranger = Window::new(&fixture.cluster.address(), "");
    let page = stranger.http(Method::GET, &format!("/join/{invite}"), String::new()).await?;
    ensure!(page.status == 200, "{page:?}");
    ensure!(page.text.contains("&lt;script&gt;alert(1)"), "the role is missing: {}", page.text);
    ensure!(!page.text.contains("<script>alert") && !page.text.contains("<img src="), "{}", page.text);
    // Joining still works, which shows that viewing the invite's web page did not use up the invite.
    stranger.post("/join", json!({"invite": invite, "display_name": "Ann"})).await?.expect_status(201).map(drop)
}

pub async fn invite(fixture: &Fixture, mesh: &str, agent: &str, role: &str) -> Result<String> {
    let request = json!({"agent": agent, "role": role, "days": 1});
    let created = fixture.owner.post(&format!("/meshworks/{mesh}/invites"), request).await?.expect_status(201)?;
    Ok(text(&created["invite"])?.to_owned())
}

/// Invites a guest and redeems the invite. Returns the answer of `POST /join`.
pub async fn join(fixture: &Fixture, mesh: &str, agent: &str) -> Result<Value> {
    let request = json!({"invite": invite(fixture, mesh, agent, "draws").await?, "display_name": "Ann"});
    Window::new(&fixture.cluster.address(), "").post("/join", request).await?.expect_status(201)
}
