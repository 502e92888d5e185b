//! Shows every call, stream and session to the [`Meter`], which applies quotas and records usage and audit events.

use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use bytes::Bytes;
use conclave_access::Credential;
use conclave_auth::meter::{Account, Admission, METER_PARTICIPANT, Meter, Origin, Unmetered, User};
use conclave_proto::envelope::{ClientEnvelope, peek_resource_name};
use conclave_proto::methods::Method;
use conclave_proto::status::{ApiError, reason_of};
use conclave_proto::v1::{ErrorReason, Hello, ServerFrame, server_frame};
use prost::Message;
use tokio::time::{Instant, sleep, sleep_until};
use tonic::{Code, Status};

use crate::auth::Caller;
use crate::frames::{PREFIX_BYTES, Run, framed};

const CONNECT: &str = "Connect";
/// Number of seconds for which a resumed session waits for its quota. Its previous stream may still be counted.
const RESUME_ATTEMPTS: usize = 12;
/// Pause between two checks whether a refusal may be sent.
const REFUSAL_POLL: Duration = Duration::from_millis(2);

/// The gateway's meter. The reference is weak, because the meter is a client of the same gateway.
#[derive(Default)]
pub struct Metering(OnceLock<Weak<dyn Meter>>);

impl Metering {
    pub fn set(&self, meter: &Arc<dyn Meter>) {
        self.0.get_or_init(|| Arc::downgrade(meter));
    }

    pub fn meter(&self) -> Arc<dyn Meter> {
        self.0.get().and_then(Weak::upgrade).unwrap_or_else(|| Arc::new(Unmetered))
    }

    /// Opens the account of a call that names `resource`.
    pub fn account(&self, caller: &Caller, resource: &str) -> Arc<dyn Account> {
        let identity = caller.identity();
        let credential = identity.credential.audit_name();
        let origin = match identity.credential {
            Credential::Edge => Origin::Internal,
            _ if caller.is_continuation && credential != "operator" => Origin::Continuation,
            _ if identity.is_operator() => Origin::Operator,
            _ => Origin::Client,
        };
        let room = resource.strip_prefix("rooms/").and_then(|rest| rest.split('/').next()).unwrap_or_default();
        let (project, participant) = (caller.claims.project.as_str(), caller.claims.participant.as_str());
        let user = User { project, room, participant, credential, origin, claims: Some(caller.claims.clone()) };
        caller.peer.enter(|| self.meter().open(user))
    }

    /// Admits a stream or a session, which counts as a connection while the account lives.
    pub fn connect(&self, caller: &Caller, operation: &str, resource: &str) -> Result<Arc<dyn Account>, ApiError> {
        let account = self.account(caller, resource);
        account.connect(operation)?;
        account.request(operation)?;
        Ok(account)
    }

    /// Runs `answer` if the quotas admit the call.
    pub async fn unary(
        &self,
        caller: &Caller,
        method: &Method,
        request: &Run,
        answer: impl Future<Output = Result<Bytes, Status>>,
    ) -> Result<Bytes, Status> {
        let account = self.account(caller, resource_of(request.single()));
        let is_change = account.admit(method, request.single()).await?;
        match answer.await {
            Ok(message) => {
                account.sent(message.len());
                if is_change {
                    account.finish(Ok(message.get(PREFIX_BYTES..).unwrap_or_default())).await;
                }
                Ok(message)
            }
            Err(status) => {
                note_failure(&*account, method.name, resource_of(request.single()), &status);
                if is_change {
                    account.finish(Err(reason_of(&status).unwrap_or(ErrorReason::OutcomeUnknown))).await;
                }
                Err(status)
            }
        }
    }
}

/// True for the calls with which the meter stores and measures.
pub fn is_meter(caller: &Caller) -> bool {
    caller.claims.participant.as_str() == METER_PARTICIPANT && matches!(caller.identity().credential, Credential::Edge)
}

pub fn resource_of(request: &[u8]) -> &str {
    peek_resource_name(request).ok().flatten().unwrap_or_default()
}

/// Records a failure for the audit, if a permission was missing.
pub fn note_failure(account: &dyn Account, operation: &str, resource: &str, status: &Status) {
    if status.code() == Code::PermissionDenied {
        account.denied(operation, resource, status.message());
    }
}

/// The account of a session, and the frames that wait for their quota.
pub struct SessionMeter {
    pub account: Arc<dyn Account>,
    room: String,
    /// The highest sequence number that the client sent before it connected to this gateway.
    sent_earlier: u64,
    delayed: Option<(Instant, Run)>,
    /// The reply to a refused write. Writes are answered in order, so it and all later frames wait for earlier writes.
    pub refused: Option<Bytes>,
}

impl Default for SessionMeter {
    fn default() -> Self {
        SessionMeter {
            account: Arc::new(Unmetered),
            room: String::new(),
            sent_earlier: 0,
            delayed: None,
            refused: None,
        }
    }
}

impl SessionMeter {
    /// Admits a session. `hello` is its first frame, with the gRPC prefix.
    pub async fn open(metering: &Metering, caller: &Caller, hello: &[u8]) -> Result<SessionMeter, ApiError> {
        let hello = ClientEnvelope::peek(&hello[PREFIX_BYTES..])?.hello().unwrap_or_default();
        let Hello { room, resume_token, sent_sequence, .. } = Hello::decode(hello).unwrap_or_default();
        let mut attempts = if resume_token.is_empty() { 0 } else { RESUME_ATTEMPTS };
        loop {
            match metering.connect(caller, CONNECT, &room) {
                Ok(account) => {
                    return Ok(SessionMeter {
                        account,
                        room,
                        sent_earlier: sent_sequence,
                        delayed: None,
                        refused: None,
                    });
                }
                Err(error) if attempts == 0 => return Err(error),
                Err(_) => attempts -= 1,
            }
            sleep(Duration::from_secs(1)).await;
        }
    }

    /// Returns the frames that may go to the host now. The others come back from [`Self::take_delayed`].
    pub fn admit(&mut self, run: Run) -> Run {
        if self.refused.is_some() {
            self.delayed.get_or_insert((Instant::now() + REFUSAL_POLL, run));
            return Run::default();
        }
        for message in run.messages() {
            let frame = run.payload(message.clone());
            let (delay, next) = match self.account.admit_frame(frame) {
                Admission::Admitted => continue,
                Admission::Delayed(time) => (time, message.start),
                Admission::Refused(error) => {
                    self.refused = Some(self.refusal(frame, error));
                    (Duration::ZERO, message.end)
                }
            };
            self.delayed = Some((Instant::now() + delay, run.clone().split_at_message(next).1));
            return run.split_at_message(message.start).0;
        }
        run
    }

    pub fn delayed_bytes(&self) -> usize {
        self.delayed.as_ref().map_or(0, |(_, run)| run.bytes().len())
    }

    /// Waits for the delayed frames, if there are any. They come before all unread frames. Cancel-safe.
    pub async fn take_delayed(&mut self) -> Option<Run> {
        sleep_until(self.delayed.as_ref()?.0).await;
        self.delayed.take().map(|(_, run)| run)
    }

    /// Records the final status, and stops counting the connection.
    pub fn end(&mut self, status: &Status) {
        note_failure(&*self.account, CONNECT, &self.room, status);
        *self = SessionMeter::default();
    }

    fn refusal(&self, frame: &[u8], error: ApiError) -> Bytes {
        let reply_to = ClientEnvelope::peek(frame).map_or(0, |envelope| envelope.sequence);
        // The client's previous gateway may have admitted a write that the client now resends.
        let error = if reply_to <= self.sent_earlier { ApiError::outcome_unknown() } else { error };
        framed(&ServerFrame { reply_to, body: Some(server_frame::Body::Status(error.into())), ..Default::default() })
    }
}
