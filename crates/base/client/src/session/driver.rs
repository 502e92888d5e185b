//! The background task of a session: connects, reads replies and events, and reconnects when the stream is lost.

use std::sync::Arc;
use std::time::Duration;

use conclave_proto::v1::ServerFrame;
use conclave_proto::v1::server_frame::Body as Response;
use http::uri::PathAndQuery;
use tokio::sync::oneshot;
use tokio::time::{Instant, Interval, MissedTickBehavior};
use tonic::{Status, Streaming};

use super::SessionOptions;
use super::codec::FrameCodec;
use super::shared::Shared;
use super::subscription::Overflow;
use crate::client::MAX_ANSWER_BYTES;
use crate::reconnect::Attempts;
use crate::{Client, ClientError, Update, UpdateKind};

const CONNECT: PathAndQuery = PathAndQuery::from_static("/conclave.v1.SessionService/Connect");
/// Name of the gRPC trailer in which a gateway returns the newest resume token when it ends a stream. The client
/// presents the token to continue the session on a new stream.
const RESUME_TOKEN_TRAILER: &str = "conclave-resume-token-bin";
/// Time without any incoming frame after which a stream counts as lost.
const MAX_SILENCE: Duration = Duration::from_secs(45);

/// The reason a stream ended.
enum Ended {
    /// The server ended the stream without an error. A host or gateway does so after the client has ended its own half
    /// of the stream.
    Closed,
    Failed(ClientError),
    /// The server sent GoAway; reconnect after this delay.
    Announced(Duration),
}

/// Runs the session until it is closed, fails permanently, or cannot reconnect in time.
pub async fn run(
    shared: Arc<Shared>,
    client: Client,
    room: String,
    options: SessionOptions,
    opened: oneshot::Sender<Result<(), ClientError>>,
) {
    let mut opened = Some(opened);
    let mut attempts = Attempts::new(options.reconnect_for);
    let error = loop {
        let attached = tokio::time::timeout_at(attempts.deadline(), attach(&shared, &client, &room));
        let ended = match attached.await {
            Err(_late) => Ended::Failed(ClientError::from(Status::unavailable("no reply to Hello in time"))),
            Ok(Err(error)) => Ended::Failed(error),
            Ok(Ok(mut stream)) => {
                match opened.take() {
                    Some(opened) => drop(opened.send(Ok(()))),
                    None => shared.increment_resume_count(),
                }
                let ended = read(&shared, &mut stream).await;
                attempts.restart();
                ended
            }
        };
        if shared.is_closed() {
            break ClientError::closed();
        }
        let try_at = match ended {
            Ended::Failed(error) if !error.is_transient() || attempts.is_past_time_limit() => break error,
            Ended::Failed(error) => {
                tracing::debug!(%error, "session lost its stream");
                attempts.next(error.retry_after)
            }
            Ended::Closed => attempts.next(None),
            Ended::Announced(pause) => Instant::now() + pause.min(options.reconnect_for),
        };
        tokio::time::sleep_until(try_at).await;
    };
    if let Some(opened) = opened {
        let _ = opened.send(Err(error.clone()));
    }
    shared.finish(error);
}

/// Opens a gRPC stream for the session, and waits for the server's first frame, which must be Welcome.
async fn attach(shared: &Arc<Shared>, client: &Client, room: &str) -> Result<Streaming<ServerFrame>, ClientError> {
    let frames = shared.begin(room);
    let number = frames.number;
    let mut grpc = tonic::client::Grpc::new(client.channel()).max_decoding_message_size(MAX_ANSWER_BYTES);
    grpc.ready().await.map_err(|error| ClientError::from(Status::unavailable(error.to_string())))?;
    let response = grpc.streaming(client.request(frames), CONNECT, FrameCodec).await?;
    let mut stream = response.into_inner();
    let first = stream.message().await.map_err(|status| store_resume_token_from_status(shared, status))?;
    match first.and_then(|frame| frame.body) {
        Some(Response::Welcome(welcome)) => shared.welcome(number, welcome),
        Some(_) => return Err(Status::internal("the first frame is not Welcome").into()),
        None => return Err(Status::unavailable("the stream ended before Welcome").into()),
    }
    Ok(stream)
}

/// Keepalive state: the ping timer and the time of the last incoming frame.
struct Keepalive {
    every: Duration,
    ticks: Interval,
    heard: Instant,
}

impl Keepalive {
    fn new(every: Duration) -> Self {
        let mut ticks = tokio::time::interval_at(Instant::now() + every, every);
        // If the task was delayed past several ticks, send one ping instead of one ping per missed tick.
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        Keepalive { every, ticks, heard: Instant::now() }
    }

    fn set(&mut self, every: Duration) {
        if every != self.every {
            *self = Keepalive::new(every);
        }
    }
}

/// Reads replies and events until the stream ends.
async fn read(shared: &Shared, stream: &mut Streaming<ServerFrame>) -> Ended {
    let mut announced = None;
    let mut pulse = Keepalive::new(shared.pulse());
    loop {
        let frame = tokio::select! {
            // Poll the ping timer first, so that a steady flow of incoming frames cannot delay the pings forever.
            biased;
            _ = pulse.ticks.tick() => {
                if pulse.heard.elapsed() >= MAX_SILENCE {
                    return Ended::Failed(Status::unavailable("the stream is silent").into());
                }
                shared.ping();
                continue;
            }
            frame = stream.message() => frame,
        };
        pulse.heard = Instant::now();
        match frame {
            Ok(Some(frame)) => match take(shared, frame) {
                Handled::Event => {}
                Handled::Answer => pulse.set(shared.pulse()),
                Handled::Farewell(pause) => announced = Some(pause),
                Handled::Overflow(overflow) => wait_for_subscription_buffer_space(shared, overflow, &mut pulse).await,
            },
            Ok(None) => return announced.map_or(Ended::Closed, Ended::Announced),
            Err(status) => {
                let error = store_resume_token_from_status(shared, status);
                return match announced {
                    Some(pause) if error.is_transient() => Ended::Announced(pause),
                    _ => Ended::Failed(error),
                };
            }
        }
    }
}

/// Pauses reading the gRPC stream because a subscription's buffer is full. Returns when the buffer has room, the
/// application drops the subscription, or the session starts closing. Keeps sending pings during the pause, so that the
/// server does not consider the client dead.
async fn wait_for_subscription_buffer_space(shared: &Shared, overflow: Overflow, pulse: &mut Keepalive) {
    let taken = overflow.reader.send(overflow.told);
    let closing = shared.wait_until_closing_or_ended();
    tokio::pin!(taken, closing);
    loop {
        tokio::select! {
            // Ignore the result. Sending the update into the subscription's buffer fails only if the application has
            // dropped the subscription, and then the update is not needed.
            _ = &mut taken => break,
            () = &mut closing => break,
            _ = pulse.ticks.tick() => shared.ping(),
        }
    }
    // The session read no frames while it waited for buffer space. Restart the timer that detects a silent server, so
    // that the session does not mistake this wait for a lost stream.
    pulse.heard = Instant::now();
}

/// Result of handling one incoming frame.
enum Handled {
    Event,
    Answer,
    /// The stream is about to end; reconnect after this delay.
    Farewell(Duration),
    Overflow(Overflow),
}

fn take(shared: &Shared, frame: ServerFrame) -> Handled {
    let Some(body) = frame.body else { return Handled::Event };
    let kind = match body {
        Response::EventBatch(batch) => UpdateKind::Events(batch),
        Response::Gap(gap) => UpdateKind::Gap(gap),
        Response::Live(live) => UpdateKind::Live(live),
        Response::CallBatch(batch) => {
            shared.with_calls(|calls| calls.receive(batch));
            return Handled::Event;
        }
        Response::GoAway(farewell) => {
            let after = farewell.reconnect_after.and_then(|after| Duration::try_from(after).ok());
            return Handled::Farewell(after.unwrap_or_default());
        }
        Response::Welcome(welcome) => {
            shared.welcome_after_failover(welcome);
            return Handled::Answer;
        }
        Response::Status(status) if frame.reply_to > 0 => {
            shared.answer(frame.reply_to, Err(status.into()));
            return Handled::Answer;
        }
        Response::Status(status) if frame.subscription > 0 => {
            return shared.hand(frame.subscription, Err(status.into())).map_or(Handled::Event, Handled::Overflow);
        }
        Response::Status(status) => {
            shared.record_failed_participant_reattach(status.into());
            return Handled::Answer;
        }
        response => {
            if frame.reply_to > 0 {
                shared.answer(frame.reply_to, Ok(response));
            }
            return Handled::Answer;
        }
    };
    let update = Update { revision: frame.revision, kind };
    shared.hand(frame.subscription, Ok(update)).map_or(Handled::Event, Handled::Overflow)
}

fn store_resume_token_from_status(shared: &Shared, status: Status) -> ClientError {
    let token = status.metadata().get_bin(RESUME_TOKEN_TRAILER);
    if let Some(token) = token.and_then(|token| token.to_bytes().ok()) {
        shared.store_resume_token(token);
    }
    status.into()
}
