//! Serves sessions: bidirectional client streams that survive the failure of their host.
//!
//! ```text
//! client frames ──► ledger (until answered) ──► host
//! client        ◄── replies, each once      ◄── host
//!
//!    Hello            Welcome              stream lost, GoAway, no leader
//! ───────► attaching ─────────► attached ─────────────────────────────────► attaching …
//!              │ 10 s without Welcome, or refused         │ final status from host, client gone, token expired
//!              └──────────────► ended ◄───────────────────┘
//! ```
//!
//! - [`ledger`] keeps the client's frames that have no reply yet.
//! - [`active_requests`] keeps the requests that restore the session's subscriptions and the participant's presence on
//!   a new host.
//! - [`attach`] finds the leader and sends it the `Hello` frame.
//! - [`relay`] forwards frames in both directions, as raw bytes and in batches.
//!
//! While the gateway connects to a leader, it does not read from the client. The client sees only a pause.
//!
//! After a failover, the gateway resends frames unchanged, including their timeouts. For example, a request that had
//! already waited 10 s for queue items waits for its full timeout again, and may be answered 10 s late. The gateway
//! never sets a frame's `acknowledged` field, which confirms the replies that the client has received. The gateway does
//! not resend pings or frames that carry only that field, because the client's next frame supersedes them.

mod active_requests;
mod attach;
mod input;
mod ledger;
mod relay;
mod renewal;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use conclave_admission::{Flow, SessionTickets};
use conclave_budget::{Charge, Footprint, Held};
use conclave_proto::envelope::{ClientEnvelope, peek_resource_name};
use conclave_proto::status::ApiError;
use conclave_proto::v1::{GoAway, Hello, ServerFrame, server_frame};
use conclave_telemetry::instruments::GatewayInstruments;
use conclave_types::limits::MAX_FRAME_BYTES;
use http::HeaderMap;
use prost::Message;
use tokio::sync::watch;
use tonic::body::Body;
use tonic::metadata::MetadataValue;
use tonic::{Code, Status};

use crate::auth::{Authority, Caller};
use crate::collect::MAX_STREAM_REQUEST_BYTES;
use crate::core::Core;
use crate::frames::{Deframer, Run, framed};
use crate::levels::Levels;
use crate::metering::SessionMeter;
use crate::output::ToClient;
use crate::unary;
use crate::wire::{self, Onward, Read};

pub use attach::MAX_HOST_FRAME_BYTES;

use active_requests::ActiveRequests;
use attach::Attaching;
use input::Input;
use ledger::Ledger;
use relay::Relay;

pub const CONNECT_PATH: &str = "/conclave.v1.SessionService/Connect";
/// Name of the trailer that carries the newest resume token when a resumable stream ends.
pub const RESUME_TOKEN_TRAILER: &str = "conclave-resume-token-bin";
/// Range from which the gateway picks a random delay for each client when it shuts down. It tells the client to wait
/// for that delay before reconnecting.
pub const RECONNECT_DELAY_MS: std::ops::Range<u64> = 0..500;

/// Opens a session stream for the client, and serves it beside the future that writes to the client.
///
/// The gateway sends the response headers immediately, because some clients wait for the headers before they send
/// Hello. For server streams, in contrast, the gateway delays the headers until a host has accepted the call.
///
/// With an `authority`, the client may renew its token in the stream.
pub fn connect(
    core: &Arc<Core>,
    authority: Option<Arc<Authority>>,
    caller: Caller,
    headers: &HeaderMap,
    body: Body,
) -> http::Response<Body> {
    let _place = match core.places.sessions.take(&caller) {
        Ok(place) => place,
        Err(error) => return wire::refused(&error.into()),
    };
    let (to_client, response_body) = ToClient::new(&caller);
    let onward = caller.onward(headers);
    let client = Client {
        input: Input::new(body, &caller.footprint),
        deframer: Deframer::new(MAX_FRAME_BYTES).counted(caller.footprint.waiting()),
        rest: Run::default(),
        meter: SessionMeter::default(),
        open: true,
        new_token: watch::Sender::default(),
        unforwarded: caller.footprint.kept(),
        to_client,
        _place,
    };
    conclave_network::spawn_beside(core.sessions.track_future(serve(core.clone(), authority, caller, onward, client)));
    wire::response(response_body)
}

/// The client's side of the stream.
struct Client {
    input: Input,
    deframer: Deframer,
    /// Frames that the gateway read together with the client's first frame (Hello). They are forwarded to the host once
    /// the host has answered with Welcome.
    rest: Run,
    meter: SessionMeter,
    /// True until the client closes its side of the stream.
    open: bool,
    new_token: watch::Sender<String>,
    /// Counts `rest`, and the frames that `meter` delays.
    unforwarded: Charge,
    to_client: ToClient,
    _place: Held,
}

impl Client {
    /// Reads the client's next frames. Returns an empty batch when the client has finished sending.
    async fn read(&mut self) -> Result<Run, End> {
        tokio::select! {
            biased;
            delayed = self.meter.take_delayed() => if let Some(run) = delayed {
                return Ok(run);
            },
            never = self.input.read_ahead() => match never {},
        }
        match self.input.read().await {
            Read::Data(bytes) => {
                self.deframer.push(bytes).map_err(|error| End::Status(unary::status_from_frame_error("frame", error)))
            }
            Read::End(_) => {
                self.open = false;
                self.deframer.finish().map_err(|error| End::Status(unary::status_from_frame_error("frame", error)))?;
                Ok(Run::default())
            }
            Read::Broken => Err(End::ClientGone),
        }
    }

    /// Like [`Self::read`], but without `has_space` it only counts what arrives, and never returns.
    async fn read_if(&mut self, has_space: bool) -> Result<Run, End> {
        if has_space { self.read().await } else { match self.input.read_ahead().await {} }
    }

    /// Waits until at least one complete frame has arrived from the client, and returns all complete frames. Returns
    /// `None` if the client closes without sending any.
    async fn first(&mut self) -> Result<Option<Run>, End> {
        while self.open {
            let run = self.read().await?;
            if !run.is_empty() {
                return Ok(Some(run));
            }
        }
        Ok(None)
    }
}

/// The reason why a client's stream ends.
#[derive(Debug)]
enum End {
    /// The final status, from the host or from the gateway.
    Status(Status),
    ClientGone,
    /// The gateway is shutting down.
    Closing,
}

/// The session state that survives a change of host.
struct Session {
    /// The client's original `Hello` frame, including gRPC's length prefix.
    hello: Bytes,
    room: String,
    /// The resume token from the latest `Welcome`, if any.
    resume_token: Option<Bytes>,
    /// True once the session has failed over to another host. The gateway has then resent frames, so the new host may
    /// reply to a frame that the old host had already answered.
    repeated: bool,
    /// The highest sequence number that the client sent before it connected to this gateway.
    sent_earlier: u64,
    ledger: Ledger,
    active_requests: ActiveRequests,
    levels: Arc<Levels>,
    instruments: Arc<GatewayInstruments>,
}

impl Session {
    /// Returns the `Hello` frame that opens the session's next stream to a host, with its gRPC prefix.
    fn hello(&self) -> Bytes {
        match &self.resume_token {
            None => self.hello.clone(),
            Some(token) => framed(&conclave_proto::v1::ClientFrame {
                body: Some(conclave_proto::v1::client_frame::Body::Hello(Hello {
                    room: self.room.clone(),
                    resume_token: token.clone(),
                    sent_sequence: self.ledger.highest_sent_sequence(),
                    unanswered: self.ledger.has_unanswered_durable_frame(),
                })),
                ..Default::default()
            }),
        }
    }
}

async fn serve(core: Arc<Core>, authority: Option<Arc<Authority>>, caller: Caller, onward: Onward, mut client: Client) {
    let mut session = None;
    let gone = client.to_client.clone();
    let tokens = client.new_token.subscribe();
    let end = tokio::select! {
        biased;
        () = gone.closed() => End::ClientGone,
        () = core.closing.cancelled() => End::Closing,
        error = caller.wait_for_end_of_access() => End::Status(error.into()),
        never = renewal::run(authority.as_deref(), &caller, tokens) => match never {},
        end = drive(&core, &caller, &onward, &mut client, &mut session) => end,
    };
    let token = session.and_then(|session| session.resume_token);
    if let End::Status(status) = &end {
        client.meter.end(status);
    }
    // Sending fails only if the client has disconnected.
    let status = match end {
        End::ClientGone => return,
        End::Status(status) => status,
        End::Closing => {
            let wait = core.jitter.random_duration_in_ms_range(RECONNECT_DELAY_MS);
            let _ = client.to_client.send(go_away_frame(wait)).await;
            ApiError::draining().into()
        }
    };
    let _ = client.to_client.end(trailers_with_resume_token(status, token)).await;
}

/// Serves the client's stream until it ends. After each host failure, resumes the session on the shard's current
/// leader.
async fn drive(
    core: &Core,
    caller: &Caller,
    onward: &Onward,
    client: &mut Client,
    session: &mut Option<Session>,
) -> End {
    let first = match client.first().await {
        Ok(Some(run)) => run,
        Ok(None) => return End::Status(ApiError::hello_expected().into()),
        Err(end) => return end,
    };
    let (hello, rest) = match open(core, &caller.footprint, first) {
        Ok(opened) => opened,
        Err(status) => return End::Status(status),
    };
    client.unforwarded.set(rest.bytes().len());
    client.rest = rest;
    let session = session.insert(hello);
    let attaching = match attaching(core, caller, onward, session).await {
        Ok(attaching) => attaching,
        Err(status) => return End::Status(status),
    };
    client.meter = match SessionMeter::open(&core.metering, caller, &session.hello).await {
        Ok(meter) => meter,
        Err(error) => return End::Status(error.into()),
    };
    let mut lost = None;
    loop {
        let attached = match attaching.attach(session.hello(), lost.take()).await {
            Ok(attached) => attached,
            Err(status) => return End::Status(status),
        };
        let room = unary::parse_room_name_from_resource(&session.room).ok();
        let flow = Flow { host: Some(attached.host.node), project: caller.project().clone(), room };
        let tickets = SessionTickets::new(core.admission.clone(), flow);
        match Relay::new(client, session, attached, tickets).run(&core.router, attaching.shard).await {
            relay::Stopped::End(end) => return end,
            relay::Stopped::Lost(failed) => {
                tracing::debug!(failure = ?failed.failed.failure, "session lost its host");
                session.repeated = true;
                lost = Some(failed);
            }
        }
    }
}

async fn attaching<'a>(
    core: &'a Core,
    caller: &'a Caller,
    onward: &'a Onward,
    session: &Session,
) -> Result<Attaching<'a>, Status> {
    let room = unary::parse_room_name_from_resource(&session.room)?;
    let shard = unary::shard_of(core, caller, &room).await?;
    Ok(Attaching { core, onward, footprint: &caller.footprint, shard })
}

/// Parses the first frame, which must be `Hello`. Returns the new session and the remaining frames.
fn open(core: &Core, footprint: &Footprint, first: Run) -> Result<(Session, Run), Status> {
    let (hello_frame, rest) = first.split_first();
    let envelope = ClientEnvelope::peek(hello_frame.single()).map_err(ApiError::from)?;
    let hello = envelope.hello().ok_or_else(ApiError::hello_expected)?;
    if hello_frame.single().len() > MAX_STREAM_REQUEST_BYTES {
        return Err(ApiError::request_too_large("hello", MAX_STREAM_REQUEST_BYTES, hello_frame.single().len()).into());
    }
    let room = peek_resource_name(hello).map_err(ApiError::from)?.unwrap_or_default().to_owned();
    let hello = Hello::decode(hello).map_err(|_| unary::malformed("not a Hello"))?;
    let session = Session {
        hello: footprint.kept().attach(hello_frame.copied()),
        room,
        resume_token: None,
        repeated: false,
        sent_earlier: hello.sent_sequence,
        ledger: Ledger::new(hello.sent_sequence, footprint),
        active_requests: ActiveRequests::new(footprint),
        levels: core.levels.clone(),
        instruments: core.instruments.clone(),
    };
    Ok((session, rest))
}

fn trailers_with_resume_token(mut status: Status, token: Option<Bytes>) -> HeaderMap {
    // Attach the resume token to errors after which the client can resume the session. This includes UNAUTHENTICATED,
    // after which the client can resume with a new participant token.
    if let (Code::Unavailable | Code::Unauthenticated, Some(token)) = (status.code(), token) {
        status.metadata_mut().insert_bin(RESUME_TOKEN_TRAILER, MetadataValue::from_bytes(&token));
    }
    wire::trailers(&status)
}

fn go_away_frame(reconnect_after: Duration) -> Bytes {
    let reconnect_after = prost_types::Duration::try_from(reconnect_after).ok();
    let reason = "the gateway is shutting down".to_owned();
    let body = Some(server_frame::Body::GoAway(GoAway { reconnect_after, reason }));
    framed(&ServerFrame { body, ..Default::default() })
}
