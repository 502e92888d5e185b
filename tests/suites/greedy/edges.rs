//! The cases of the protocols that have no descriptor.

use anyhow::{Context, Result};
use conclave_proto::v1::*;
use serde_json::json;

use super::backlog;
use super::crowd::{Case, End, Script, Start};
use super::scene::Scene;
use super::tcp::{head, message, upgrade, with_body};
use crate::access::request;

const ROOM: &str = "rooms/lab";
const MIB: usize = 1 << 20;

pub async fn files(scene: &Scene) -> Result<Vec<Case>> {
    create_filled_room(scene).await?;
    let download = Start::Text(head("GET /v1/rooms/lab/files/a", &scene.token, ""));
    Ok(vec![
        case(scene, "download unread", download, Vec::new(), End::Complete),
        unfinished(scene, "PUT /v1/rooms/lab/files/b", 8 * MIB),
    ])
}

pub async fn editors(scene: &Scene) -> Result<Vec<Case>> {
    const SYNC_STEP_1: [u8; 4] = [0, 0, 1, 0];
    create_filled_room(scene).await?;
    let text = |text: &str| {
        let mut bytes = Vec::new();
        prost::encoding::encode_varint(text.len() as u64, &mut bytes);
        [&bytes[..], text.as_bytes()].concat()
    };
    let sign_in = message(&[text("notes"), vec![2, 0], text(&scene.token)].concat());
    let editors = [
        ("y-websocket", format!("/yjs/lab/notes?token={}", scene.token), Vec::new(), Vec::new()),
        ("hocuspocus", "/hocuspocus/lab".to_owned(), sign_in, text("notes")),
    ];
    let mut cases = Vec::new();
    for (name, path, opening, document) in editors {
        let sync = [opening, message(&[&document[..], &SYNC_STEP_1].concat())].concat();
        let large = [sync.clone(), message(&vec![0; 8 * MIB])].concat();
        cases.push(case(scene, &format!("{name} unread"), upgrade(&path, &scene.token), sync, End::Open));
        cases.push(case(scene, &format!("{name} unfinished"), upgrade(&path, &scene.token), large, End::Unfinished));
    }
    Ok(cases)
}

pub async fn meshagent(scene: &Scene) -> Result<Vec<Case>> {
    const PACKET_BYTES: usize = 16 << 10;
    create_filled_room(scene).await?;
    let packets = |id: u64, body: &[u8]| {
        let packet = |number: u32, data: &[u8]| message(&[&id.to_be_bytes()[..], &number.to_be_bytes(), data].concat());
        let first = [&(body.len().div_ceil(PACKET_BYTES) as u32).to_be_bytes()[..], b"room.invoke_tool"].concat();
        let parts = [&first[..]].into_iter().chain(body.chunks(PACKET_BYTES));
        (0..).zip(parts).map(|(number, data)| packet(number, data)).collect::<Vec<_>>().concat()
    };
    let arguments = json!({"type": "json", "json": {"path": "a"}});
    let header = json!({"toolkit": "storage", "tool": "read_file", "arguments": arguments}).to_string();
    let read = [&(header.len() as u64).to_be_bytes()[..], header.as_bytes()].concat();
    let start = upgrade("/meshagent/rooms/lab", &scene.token);
    Ok(vec![
        case(scene, "read_file unread", start.clone(), (1..=4).flat_map(|id| packets(id, &read)).collect(), End::Open),
        case(scene, "message unfinished", start, packets(1, &vec![b' '; 7 * MIB]), End::Unfinished),
    ])
}

pub async fn agents_and_parc(scene: &Scene) -> Result<Vec<Case>> {
    Ok(["POST /mcp", "POST /mesh/v1/meshworks", "POST /parc/rooms"].map(|line| unfinished(scene, line, MIB)).into())
}

pub async fn models(scene: &Scene) -> Result<Vec<Case>> {
    const LINE: &str = "POST /models/openai/v1/responses";
    let body = json!({"model": "any", "input": "a".repeat(4 * MIB)}).to_string().into_bytes();
    let start = with_body(LINE, &scene.token, "application/json", body.len());
    Ok(vec![unfinished(scene, LINE, 16 * MIB), case(scene, "silent provider", start, body, End::Complete)])
}

pub async fn hooks_routes_and_mail(scene: &Scene) -> Result<Vec<Case>> {
    const DOMAIN: &str = "lab.routes.test";
    const ADDRESS: &str = "lab@rooms.test";
    create_filled_room(scene).await?;
    let settings = request!(IncomingWebhookSettings { queue: "q", sender: incoming_webhook_settings::Sender::Bearer });
    let name = format!("{ROOM}/incomingWebhooks/a");
    let hook = scene.owner.call(request!(CreateIncomingWebhookRequest { name: name, settings: settings })).await?;
    let hook = hook.incoming_webhook.context("no webhook")?.path;
    let rules = [
        request!(RouteRule { path: "/q", public: true, target: route_rule::Target::Queue("q".into()) }),
        request!(RouteRule { path: "/", public: true, target: route_rule::Target::Files(RouteFiles::default()) }),
    ];
    scene.owner.call(request!(CreateRouteRequest { parent: ROOM, domain: DOMAIN, rules: rules })).await?;
    scene
        .owner
        .call(request!(CreateMailboxRequest { parent: ROOM, address: ADDRESS, queue: "q", public: true }))
        .await?;

    let on_route = |line: &str, length: usize| {
        Start::Text(format!("{line} HTTP/1.1\r\nhost: {DOMAIN}\r\ncontent-length: {length}\r\n\r\n"))
    };
    let commands = format!("EHLO a.test\r\nMAIL FROM:<a@a.test>\r\nRCPT TO:<{ADDRESS}>\r\nDATA\r\n");
    let body = ("a".repeat(78) + "\r\n").repeat(20 * MIB / 80).into();
    Ok(vec![
        unfinished(scene, &format!("POST {hook}"), 16 * MIB),
        case(scene, "route's file unread", on_route("GET /a", 0), Vec::new(), End::Complete),
        case(scene, "route's item unfinished", on_route("POST /q", MIB / 4), vec![b' '; MIB / 4], End::Unfinished),
        Case::new(
            "mail unfinished",
            Script { address: scene.smtp, start: Start::Text(commands), body, end: End::Unfinished },
        ),
    ])
}

async fn create_filled_room(scene: &Scene) -> Result<()> {
    scene.owner.create_room(request!(CreateRoomRequest { name: ROOM })).await?;
    Box::pin(backlog::fill(&scene.owner, ROOM)).await
}

fn case(scene: &Scene, name: &str, start: Start, body: Vec<u8>, end: End) -> Case {
    Case::new(name, Script { address: scene.gateway, start, body: body.into(), end })
}

fn unfinished(scene: &Scene, request_line: &str, length: usize) -> Case {
    let start = with_body(request_line, &scene.token, "application/json", length);
    case(scene, &format!("{request_line} unfinished"), start, vec![b' '; length], End::Unfinished)
}
