//! Calls every method of the public API with every kind of credential.
//!
//! The test builds a matrix with one row per method and one column per credential. The rows come from `METHODS`, which
//! is generated from the protobuf descriptor. All cells of a row send the same request. The call with the valid
//! credential comes last. Its success therefore also shows that the refused calls before it did not delete or use up
//! the data that the request needs. Calls that change nothing are also sent in a bundle, which has no row of its own.
//! Run with `--nocapture` to see the matrix as a Markdown table.

use anyhow::{Context, Result, bail, ensure};
use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use bytes::Bytes;
use conclave_auth::AccessibleRooms;
use conclave_client::ClientError;
use conclave_proto::methods::{Effect, Kind, METHODS, Method, Scope};
use conclave_proto::v1::ErrorReason::{OtherRoom, ScopeMissing};
use conclave_proto::v1::ErrorReason::{TokenExpired, TokenInvalid, TokenMissing, TokenRevoked};
use conclave_proto::v1::*;
use conclave_tests::claims::within;
use conclave_tests::raw::RawClient;
use prost::Message as _;
use serde_json::json;

use crate::access::fixture::{Fixture, OTHER_PROJECT, PROJECT, PROJECT_ID, create_key, now};
use crate::access::samples::{self, Sample};
use crate::access::signer::{HOUR_SECONDS, Signer};

/// A second room. The credentials in the access matrix's columns "other room" and "invite" are valid only for this
/// room.
const OTHER_ROOM: &str = "elsewhere";
/// Every scope that a participant token can have, except `admin`, which would include most of the others.
const ALL_SCOPES: &str = "rooms.read rooms.write rooms.list queues.send queues.receive queues.signal queues.list \
                          messaging.broadcast messaging.send messaging.read messaging.list sync state files \
                          calls.call calls.serve secrets manage sql tables memory keys streams purge";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[expect(clippy::print_stdout, reason = "the matrix is a result that people read")]
async fn every_method_gives_every_kind_of_credential_the_expected_answer() -> Result<()> {
    within(async {
        let fixture = Fixture::start(1).await?;
        let _tables = conclave_tests::table_server::TableServer::start(&fixture.cluster, &[]).await?;
        let credentials = Credentials::create(&fixture).await?;
        let client = fixture.user(&credentials.valid).await?;
        let raw = fixture.raw().await?;
        let mut failures = Vec::new();
        for (index, method) in METHODS.iter().filter(|method| method.kind != Kind::Bundle).enumerate() {
            let room = format!("rooms/row-{index}");
            let sample = samples::prepare(&fixture, &client, method, &room).await.context(method.name)?;
            let row = credentials.row(&fixture, method, &sample, &room)?;
            if index == 0 {
                let titles: Vec<&str> = row.iter().map(|(title, _)| *title).collect();
                println!("| method | {} |\n|{}", titles.join(" | "), "---|".repeat(titles.len() + 1));
            }
            let mut answers = Vec::new();
            for (title, cell) in row {
                let Some(cell) = cell else {
                    answers.push("n/a".to_owned());
                    continue;
                };
                let expected = cell.expected.map_or("OK", reason_name);
                let changes_nothing = cell.expected.is_some() || method.effect == Effect::Read;
                let in_bundle = changes_nothing && cell.session_room.is_none() && method.can_be_bundled();
                for way in in_bundle.then_some(Way::InBundle).into_iter().chain([Way::Alone]) {
                    let answer =
                        cell.run(&raw, way, method, &sample).await.unwrap_or_else(|error| format!("{error:#}"));
                    if answer != expected {
                        failures.push(format!("{}, {title}, {way:?}: {answer} instead of {expected}", method.name));
                    }
                    answers.extend((way == Way::Alone).then_some(answer));
                }
            }
            println!("| {} | {} |", method.name, answers.join(" | "));
        }
        ensure!(failures.is_empty(), "{} cells are wrong:\n{}", failures.len(), failures.join("\n"));
        fixture.finish()
    })
    .await
}

struct Credentials {
    signer: Signer,
    /// A token with [`ALL_SCOPES`] for all rooms.
    valid: String,
    /// A token with [`ALL_SCOPES`] for [`OTHER_ROOM`].
    other_room: String,
    invite: String,
    /// The credentials that every method refuses. Each tuple holds the column title in the access matrix, the
    /// credential, and the expected error reason.
    always_refused: Vec<(&'static str, String, ErrorReason)>,
}

/// One cell of the access matrix: a call with one credential, and the expected answer.
#[derive(Clone)]
struct Cell {
    /// The caller's token or key; empty for a call without an `authorization` header.
    credential: String,
    /// If set, the request is sent as a frame in a session with this room.
    session_room: Option<String>,
    /// `None` if the call must succeed.
    expected: Option<ErrorReason>,
    /// Text that a successful response must not contain.
    hidden: Option<&'static str>,
}

impl Credentials {
    async fn create(fixture: &Fixture) -> Result<Credentials> {
        let signer = Signer::from_key(&fixture.key)?;
        let scopes: Vec<&str> = ALL_SCOPES.split(' ').collect();
        let valid = signer.sign_with_scopes(AccessibleRooms::All, &scopes)?;
        let other_room = signer.sign_with_scopes(AccessibleRooms::One(OTHER_ROOM.parse()?), &scopes)?;
        let owner = fixture.manager(&fixture.key).await?;
        let room = &format!("rooms/{OTHER_ROOM}");
        owner.create_room(request!(CreateRoomRequest { name: room })).await?;
        let mut create = request!(CreateRoomKeyRequest { parent: room, participant: "ada", invite: Invite::default() });
        create.scopes = crate::access::fixture::strings(&scopes);
        let invite = owner.create_room_key(create).await?.key;
        let mut always_refused = invalid_credentials(&signer)?;
        always_refused.extend(revoked_credentials(fixture, &signer).await?);
        Ok(Credentials { signer, valid, other_room, invite, always_refused })
    }

    /// Returns one method's row of the access matrix. Each cell is a call with some credential and its expected answer,
    /// and comes with its column title. A cell is `None` if its column does not apply to the method.
    fn row(
        &self,
        fixture: &Fixture,
        method: &Method,
        sample: &Sample,
        room: &str,
    ) -> Result<Vec<(&'static str, Option<Cell>)>> {
        let concerns_rooms =
            !matches!(method.kind, Kind::Project | Kind::Limits) || method.path.contains(".PoolService/");
        let is_frame = method.frame_field.is_some();
        let (valid, other_project_reason) = match sample.scope {
            Scope::Operator => (&fixture.operator_token, Some(ScopeMissing)),
            Scope::ByRequest if method.path.contains("ArchiveService") => {
                (&fixture.key, sample.needs_existing_room.then_some(sample.reason_if_absent))
            }
            Scope::System => (&fixture.key, Some(ScopeMissing)),
            Scope::Project | Scope::Usage => (&fixture.key, Some(ScopeMissing)),
            _ => (&self.valid, sample.needs_existing_room.then_some(sample.reason_if_absent)),
        };
        let other_project = Cell { hidden: Some(PROJECT_ID), ..Cell::new(&fixture.other_key, other_project_reason) };
        let short = match sample.insufficient_scopes {
            [] => self.strongest_credential_without_scope(fixture, sample.scope)?,
            scopes => Some(self.signer.sign_with_scopes(AccessibleRooms::All, scopes)?),
        };
        let short_call = short.map(|short| match sample.filtered_name {
            Some(name) => Cell { hidden: Some(name), ..Cell::new(&short, None) },
            None => Cell::new(&short, Some(ScopeMissing)),
        });
        let short_frame = short_call.clone().filter(|_| is_frame).map(|cell| cell.sent_in_session(room));
        let other_room_frame =
            Cell::new(&self.other_room, Some(OtherRoom)).sent_in_session(&format!("rooms/{OTHER_ROOM}"));
        // With an invite as its credential, a client may only ask who the caller is, or redeem the invite.
        // RedeemInvite is refused in this test, because the sample request names a room other than the invite's room.
        let describes_caller = method.kind == Kind::Project && method.scope == Scope::None;
        let reports_usage = method.path.contains(".UsageService/") || method.path.contains(".ModelService/");
        let serves_operators = (method.kind == Kind::Project && !concerns_rooms) || reports_usage;
        let operator_reason = (!serves_operators && method.scope != Scope::Operator).then_some(ScopeMissing);
        // No credential of a user has the scope `system`.
        let valid = Cell::new(valid, (sample.scope == Scope::System).then_some(ScopeMissing));
        let needs_session = method.scope == Scope::CallsServe;

        let always_refused = self.always_refused.iter();
        let mut row: Vec<_> = always_refused
            .map(|(title, credential, reason)| (*title, Some(Cell::new(credential, Some(*reason)))))
            .collect();
        row.extend([
            ("other project", Some(other_project)),
            ("other room", concerns_rooms.then(|| Cell::new(&self.other_room, Some(ScopeMissing)))),
            ("other room, frame", is_frame.then_some(other_room_frame)),
            ("one scope short", short_call),
            ("one scope short, frame", short_frame),
            ("invite", Some(Cell::new(&self.invite, (!describes_caller).then_some(ScopeMissing)))),
            ("operator token", operator_reason.map(|reason| Cell::new(&fixture.operator_token, Some(reason)))),
            ("valid", Some(if needs_session { valid.sent_in_session(room) } else { valid })),
        ]);
        Ok(row)
    }

    /// Returns a credential with as many permissions as possible, but without `scope`. Returns `None` if `scope` is
    /// `Scope::None`.
    fn strongest_credential_without_scope(&self, fixture: &Fixture, scope: Scope) -> Result<Option<String>> {
        let (removed, added) = match scope {
            Scope::None => return Ok(None),
            Scope::Operator => return Ok(Some(fixture.key.clone())),
            Scope::ByRequest | Scope::Unspecified => bail!("the sample must state the scope that its request needs"),
            Scope::Project | Scope::Usage | Scope::System => ("", Some("admin")),
            Scope::ManageRead => ("manage", Some("manage=other")),
            Scope::ManageWrite => ("manage", Some("manage.read=*")),
            Scope::RoomsRead => ("rooms.read", None),
            Scope::RoomsWrite => ("rooms.write", None),
            Scope::RoomsList => ("rooms.list", None),
            Scope::QueuesSend => ("queues.send", Some("queues.submit")),
            Scope::QueuesSubmit => ("queues.send", Some("queues.submit=another")),
            Scope::QueuesRead => ("queues.receive", Some("queues.read=another")),
            Scope::QueuesReceive => ("queues.receive", None),
            Scope::QueuesList => ("queues.list", None),
            Scope::MessagingBroadcast => ("messaging.broadcast", None),
            Scope::MessagingRead => ("messaging.read", None),
            Scope::MessagingList => ("messaging.list", None),
            Scope::SyncRead => ("sync", None),
            Scope::SyncWrite => ("sync", Some("sync.read=*")),
            Scope::FilesRead => ("files", None),
            Scope::FilesWrite => ("files", Some("files.read=*")),
            Scope::StreamsRead => ("streams", None),
            Scope::StreamsWrite => ("streams", Some("streams.read=*")),
            Scope::StateRead => ("state", None),
            Scope::StateWrite => ("state", Some("state.read=*")),
            // The scope `admin` includes neither the scope `secrets` nor the scope `keys`.
            Scope::SecretsRead => ("secrets", Some("admin")),
            Scope::SecretsWrite => ("secrets", Some("secrets.read=*")),
            Scope::Keys => ("keys", Some("admin")),
            Scope::CallsCall => ("calls.call", None),
            Scope::CallsServe => ("calls.serve", None),
        };
        let scopes: Vec<&str> = ALL_SCOPES.split(' ').filter(|scope| *scope != removed).chain(added).collect();
        self.signer.sign_with_scopes(AccessibleRooms::All, &scopes).map(Some)
    }
}

fn invalid_credentials(signer: &Signer) -> Result<Vec<(&'static str, String, ErrorReason)>> {
    let seconds = now()?.0 / 1_000;
    let forger = Signer { secret: signer.secret.chars().rev().collect(), ..signer.clone() };
    let genuine = signer.sign(json!({}))?;
    let header = BASE64_URL_SAFE_NO_PAD.encode(json!({"alg": "none", "kid": signer.key_id}).to_string());
    let unsigned = format!("{header}.{}.", genuine.split('.').nth(1).context("a token has three parts")?);
    let other_project_id = OTHER_PROJECT.trim_start_matches("projects/");
    Ok(vec![
        ("none", String::new(), TokenMissing),
        ("forged token", forger.sign(json!({}))?, TokenInvalid),
        ("forged key", format!("ck_{}_{}", forger.key_id, forger.secret), TokenInvalid),
        ("alg: none", unsigned, TokenInvalid),
        ("expired", signer.sign(json!({"exp": seconds - 1}))?, TokenExpired),
        ("not yet valid", signer.sign(json!({"nbf": seconds + HOUR_SECONDS / 2}))?, TokenInvalid),
        ("other audience", signer.sign(json!({"aud": "another-cluster"}))?, TokenInvalid),
        ("sub of other project", signer.sign(json!({"sub": other_project_id}))?, TokenInvalid),
    ])
}

/// Creates credentials, uses each once so that the gateway may cache it, and revokes them through the other gateway.
async fn revoked_credentials(fixture: &Fixture, signer: &Signer) -> Result<Vec<(&'static str, String, ErrorReason)>> {
    let owner = fixture.manager(&fixture.key).await?;
    let key = create_key(&owner, ApiKeyFormat::Conclave).await?;
    let token = signer.sign(json!({"jti": "to be revoked"}))?;
    let credentials = [
        ("revoked token", token.clone()),
        ("revoked participant", signer.sign(json!({"name": "mallory"}))?),
        ("token of revoked key", Signer::from_key(&key.text)?.sign(json!({}))?),
        ("revoked key", key.text),
    ];
    for (_, credential) in &credentials {
        fixture.user(credential).await?;
    }
    owner.revoke_token(request!(RevokeTokenRequest { parent: PROJECT, token: token })).await?;
    owner.revoke_participant(request!(RevokeParticipantRequest { parent: PROJECT, participant: "mallory" })).await?;
    owner.revoke_api_key(request!(RevokeApiKeyRequest { name: key.name })).await?;
    for (title, credential) in &credentials {
        fixture.wait_until_revoked(credential).await.context(*title)?;
    }
    Ok(credentials.map(|(title, credential)| (title, credential, TokenRevoked)).into())
}

impl Cell {
    fn new(credential: &str, expected: Option<ErrorReason>) -> Cell {
        Cell { credential: credential.to_owned(), session_room: None, expected, hidden: None }
    }

    fn sent_in_session(self, room: &str) -> Cell {
        Cell { session_room: Some(room.to_owned()), ..self }
    }

    /// Sends the request, and returns `OK` or the name of the error's reason.
    async fn run(&self, raw: &RawClient, way: Way, method: &Method, sample: &Sample) -> Result<String> {
        let client = if self.credential.is_empty() { raw.clone() } else { raw.with_token(&self.credential)? };
        let answer = match &self.session_room {
            Some(room) => send_frame(&client, room, method, &sample.request).await?,
            None => way.call(&client, method, &sample.request).await?,
        };
        match answer {
            Ok(response) => {
                let shown = self.hidden.filter(|hidden| String::from_utf8_lossy(&response).contains(hidden));
                ensure!(shown.is_none(), "the response contains {shown:?}");
                Ok("OK".to_owned())
            }
            // The cluster has no container engine, which only an authorized caller learns.
            Err(ClientError { reason: Some(ErrorReason::ContainersUnsupported), .. }) => Ok("OK".to_owned()),
            // Nor has it backups, or a host that it can spare.
            Err(ClientError { reason: Some(ErrorReason::BackupsUnavailable), .. }) => Ok("OK".to_owned()),
            Err(ClientError { reason: Some(ErrorReason::HostChangeRefused), .. }) => Ok("OK".to_owned()),
            Err(error) => Ok(error.reason.map_or_else(|| error.to_string(), |reason| reason_name(reason).to_owned())),
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Way {
    Alone,
    InBundle,
}

impl Way {
    pub async fn call(
        self,
        client: &RawClient,
        method: &Method,
        request: &Bytes,
    ) -> Result<Result<Bytes, ClientError>> {
        if self == Way::Alone {
            return call(client, method, request).await;
        }
        let calls = vec![request!(BundledCall { method: method.path, request: request.clone() })];
        let bundle = CallBundleRequest { calls }.encode_to_vec().into();
        let answer = match call(client, &<CallBundleRequest as conclave_proto::methods::Call>::METHOD, &bundle).await? {
            Ok(response) => CallBundleResponse::decode(response)?.answers.pop().context("no answer")?,
            Err(error) => return Ok(Err(error)),
        };
        Ok(answer.status.map_or(Ok(answer.response), |status| Err(status.into())))
    }
}

/// Calls a method of any kind, and returns its first response.
pub(super) async fn call(client: &RawClient, method: &Method, request: &Bytes) -> Result<Result<Bytes, ClientError>> {
    if method.kind == Kind::Session {
        let Some(client_frame::Body::Hello(hello)) = ClientFrame::decode(request.clone())?.body else {
            bail!("a session begins with Hello");
        };
        return Ok(client.attach(hello).await.map(|(_, welcome)| welcome.encode_to_vec().into()).map_err(Into::into));
    }
    match client.first(method.path.trim_start_matches("/conclave.v1."), vec![request.clone()]).await {
        Ok(response) => Ok(Ok(response.context("the call ended without a response")?)),
        Err(status) => Ok(Err(status.into())),
    }
}

/// Opens a session in `room` and sends the request as its first frame. Returns the reply, or its error.
async fn send_frame(
    client: &RawClient,
    room: &str,
    method: &Method,
    request: &Bytes,
) -> Result<Result<Bytes, ClientError>> {
    let (mut session, _) = client.attach(request!(Hello { room: room })).await.context("open the session")?;
    let mut frame = ClientFrame { sequence: 1, ..Default::default() }.encode_to_vec();
    prost::encoding::bytes::encode(method.frame_field.context("the method has no frame")?, request, &mut frame);
    session.send_bytes(frame);
    Ok(session.reply(1).await?.map(|body| request!(ServerFrame { body: body }).encode_to_vec().into()))
}

fn reason_name(reason: ErrorReason) -> &'static str {
    reason.as_str_name().trim_start_matches("ERROR_REASON_")
}
