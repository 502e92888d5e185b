//! Derives the cases of a protocol from the API's descriptor, so that a new method needs only its sample request.

use anyhow::{Context, Result, bail, ensure};
use bytes::Bytes;
use conclave_client::ClientError;
use conclave_proto::methods::{Call, Kind, METHODS, Method};
use conclave_proto::time::duration_of_ms;
use conclave_proto::v1::{ClientFrame, GetEntryRequest, ListEntriesRequest, ReadFileRequest, client_frame};
use conclave_types::limits::{MAX_FRAME_BYTES, MAX_RECEIVE_WAIT_MS};
use prost::Message;
use prost_reflect::{DescriptorPool, DynamicMessage, MessageDescriptor, MethodDescriptor, Value};
use serde_json::json;
use tonic::Code;

use super::backlog;
use super::crowd::{Case, End, Script, Start};
use super::scene::{Scene, is_selected};
use super::tcp::{message, upgrade, with_body};
use crate::access::{request, samples};

/// Size of a large request, unless its method has a lower limit.
const LARGE_BYTES: usize = MAX_FRAME_BYTES - 1_024;
/// Largest piece of a body on a WebSocket.
const SOCKET_PIECE_BYTES: usize = 64 << 10;
/// Unary methods whose sample requests get large answers.
const LARGE_ANSWERS: [Method; 2] = [ListEntriesRequest::METHOD, ReadFileRequest::METHOD];

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Protocol {
    Grpc,
    GrpcWeb,
    Socket,
    Json,
}

pub async fn cases(scene: &Scene, protocol: Protocol) -> Result<Vec<Case>> {
    let pool = DescriptorPool::decode(conclave_proto::FILE_DESCRIPTOR_SET)?;
    let mut cases = Vec::new();
    for (index, method) in METHODS.iter().enumerate() {
        let (service, _) = method.path[1..].split_once('/').context(method.path)?;
        let service = pool.get_service_by_name(service).context(method.path)?;
        let descriptor = service.methods().find(|found| found.name() == method.name).context(method.path)?;
        let takes_stream = descriptor.is_client_streaming();
        let is_missing = method.kind == Kind::Shard || (method.kind == Kind::Bundle && protocol == Protocol::Json);
        if is_missing || (takes_stream && matches!(protocol, Protocol::GrpcWeb | Protocol::Json)) {
            continue;
        }
        let name = format!("{} unfinished", method.name);
        if (descriptor.is_server_streaming() || has_bytes(&descriptor.input(), 3)) && is_selected(&name) {
            match (Box::pin(largest_request(scene, method)).await?, protocol) {
                (None, _) => {}
                (Some(_), Protocol::Json) => {
                    let body = vec![b' '; LARGE_BYTES];
                    cases.push(Case::new(name, script(scene, protocol, method, &body, End::Unfinished)));
                }
                (Some(bytes), _) => {
                    let body = framed(&vec![0; bytes]);
                    cases.push(Case::new(name, script(scene, protocol, method, &body, End::Unfinished)));
                }
            }
        }
        let has_output = descriptor.is_server_streaming() || LARGE_ANSWERS.contains(method);
        let may_wait = ["wait", "for_update"].iter().any(|name| descriptor.input().get_field_by_name(name).is_some());
        let name = format!("{} {}", method.name, if has_output { "unread" } else { "waiting" });
        if (has_output || may_wait) && is_selected(&name) {
            let room = format!("rooms/r{index}");
            let Some(request) = Box::pin(prepare(scene, method, &descriptor, &room)).await? else { continue };
            if has_output {
                Box::pin(backlog::fill(&scene.owner, &room)).await.context(method.name)?;
            }
            let mut body = match protocol {
                Protocol::Json => to_json(&Value::Message(request))?.to_string().into_bytes(),
                _ => framed(&request.encode_to_vec()),
            };
            if method.kind == Kind::Session {
                body.extend(reads(&room));
            }
            let script = script(scene, protocol, method, &body, if takes_stream { End::Open } else { End::Complete });
            // A room's requests wait in order, so one that bundles have filled with reads refuses further calls.
            let gets_events = has_output && method.kind != Kind::Bundle;
            cases.push(Case { name, script, room: gets_events.then_some(room) });
        }
    }
    Ok(cases)
}

/// Returns the method's sample request, which waits as long as it can. Returns `None` if only operators may call the
/// method, or if the cluster lacks what it needs, such as a container engine.
async fn prepare(
    scene: &Scene,
    method: &Method,
    descriptor: &MethodDescriptor,
    room: &str,
) -> Result<Option<DynamicMessage>> {
    let sample = Box::pin(samples::prepare(&scene.fixture, &scene.owner, method, room)).await.context(method.name)?;
    if let Err(error) = call(scene, &scene.token, method, sample.request.clone()).await? {
        let needs_engine = ["Container", "Image"].iter().any(|service| method.path.contains(service));
        let with_key = call(scene, &scene.fixture.key, method, sample.request).await?;
        let is_for_operators = with_key.is_err_and(|error| error.code == Code::PermissionDenied);
        ensure!(needs_engine || is_for_operators, "{}: {error}", method.name);
        eprintln!("{} is left out: {error}", method.name);
        return Ok(None);
    }
    let mut request = DynamicMessage::decode(descriptor.input(), sample.request)?;
    for field in descriptor.input().fields().filter(|field| ["wait", "for_update"].contains(&field.name())) {
        let value = match field.kind().as_message() {
            Some(duration) => {
                let encoded = duration_of_ms(MAX_RECEIVE_WAIT_MS).encode_to_vec();
                Value::Message(DynamicMessage::decode(duration.clone(), &encoded[..])?)
            }
            None => Value::Bool(true),
        };
        request.set_field(&field, value);
    }
    Ok(Some(request))
}

/// Returns the size of a large request that the method takes, or `None` if the token is refused before its body is read.
async fn largest_request(scene: &Scene, method: &Method) -> Result<Option<usize>> {
    let refusal = call(scene, &scene.token, method, vec![0; LARGE_BYTES].into()).await?.err();
    let refusal = refusal.with_context(|| format!("{} has accepted a request of zeros", method.name))?;
    let limit = refusal.metadata.get("limit").map(|limit| limit.parse()).transpose()?;
    Ok((refusal.code != Code::PermissionDenied).then(|| limit.unwrap_or(LARGE_BYTES)))
}

/// Waits for the first answer to a request.
async fn call(scene: &Scene, token: &str, method: &Method, request: Bytes) -> Result<Result<(), ClientError>> {
    let raw = scene.fixture.raw().await?.with_token(token)?;
    let answer = raw.first(method.path.trim_start_matches("/conclave.v1."), vec![request]).await;
    Ok(answer.map(drop).map_err(ClientError::from))
}

/// True if a message has a field of the type `bytes`, at most `depth` messages below it.
fn has_bytes(message: &MessageDescriptor, depth: usize) -> bool {
    message.fields().any(|field| match field.kind() {
        prost_reflect::Kind::Bytes => true,
        prost_reflect::Kind::Message(inner) => depth > 0 && has_bytes(&inner, depth - 1),
        _ => false,
    })
}

fn script(scene: &Scene, protocol: Protocol, method: &Method, body: &[u8], end: End) -> Script {
    let (path, token) = (method.path, &scene.token);
    let start = match protocol {
        Protocol::Grpc => Start::Grpc { path, token: token.clone() },
        Protocol::GrpcWeb => with_body(&format!("POST {path}"), token, "application/grpc-web", body.len()),
        Protocol::Socket => upgrade(&format!("/socket{path}"), token),
        Protocol::Json => {
            with_body(&format!("POST {}", path.replace("/conclave.v1.", "/v1/")), token, "application/json", body.len())
        }
    };
    let body = if protocol == Protocol::Socket {
        let (headers, last) = (format!("authorization: Bearer {token}"), (end == End::Complete).then_some(&[][..]));
        let pieces = [headers.as_bytes()].into_iter().chain(body.chunks(SOCKET_PIECE_BYTES)).chain(last);
        pieces.map(message).collect::<Vec<_>>().concat().into()
    } else {
        Bytes::copy_from_slice(body)
    };
    Script { address: scene.gateway, start, body, end }
}

/// Returns the frames with which a session reads the room's backlog.
fn reads(room: &str) -> Vec<u8> {
    let read = |sequence: u64| {
        let get = request!(GetEntryRequest { name: format!("{room}/state/0") });
        framed(&request!(ClientFrame { sequence: sequence, body: client_frame::Body::GetEntry(get) }).encode_to_vec())
    };
    (1..=32).flat_map(read).collect()
}

fn framed(message: &[u8]) -> Vec<u8> {
    [&[0][..], &(message.len() as u32).to_be_bytes(), message].concat()
}

fn to_json(value: &Value) -> Result<serde_json::Value> {
    use prost_reflect::ReflectMessage;
    Ok(match value {
        Value::Bool(value) => json!(value),
        Value::U32(number) => json!(number),
        Value::U64(number) => json!(number),
        Value::EnumNumber(number) => json!(number),
        Value::String(text) => json!(text),
        Value::List(values) => values.iter().map(to_json).collect::<Result<_>>()?,
        Value::Message(message) if message.descriptor().name() == "Duration" => {
            json!(message.transcode_to::<prost_types::Duration>()?.to_string())
        }
        Value::Message(message) => {
            let fields = message.fields().map(|(field, value)| Ok((field.json_name().to_owned(), to_json(value)?)));
            serde_json::Value::Object(fields.collect::<Result<_>>()?)
        }
        other => bail!("add the JSON form of {other:?} to greedy/api.rs"),
    })
}
