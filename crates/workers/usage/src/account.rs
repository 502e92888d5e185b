//! Admits, counts and audits the requests of one call, stream or session.

use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, LazyLock, OnceLock};
use std::time::Duration;

use conclave_auth::Claims;
use conclave_auth::meter::{Account, Admission, Budget, Origin, Pending, User};
use conclave_edge::Peer;
use conclave_proto::envelope::{Body, ClientEnvelope, body};
use conclave_proto::google::rpc;
use conclave_proto::methods::{Method, Repeat, Scope};
use conclave_proto::status::{ApiError, reason_of_frame};
use conclave_proto::v1::{AuditEvent, ErrorReason};
use conclave_types::RoomName;
use prost::Message;
use tokio::time::Instant;

use crate::audit::{self, CHANGE, REFUSAL};
use crate::ledger::{Ledger, NO_PROJECT};
use crate::methods::{self, text};
use crate::project::{Project, State};
use crate::quotas::{Field, PROJECT, Subject, subjects};
use crate::{room_count, shrinking};

/// The methods of frames, by field number.
static FRAMES: LazyLock<Vec<Option<&Method>>> =
    LazyLock::new(|| (0..256).map(Method::find_by_frame_field_number).collect());

/// Pause between two looks at [`UserAccount::verdict`].
const VERDICT_POLL: Duration = Duration::from_millis(2);

/// The hash of a write to a full room, and whether it passes once that is known.
type Verdict = (u64, Arc<OnceLock<bool>>);

pub struct UserAccount {
    ledger: Ledger,
    project: Arc<Project>,
    /// Empty unless the caller may reach the room, so that nobody uses up the quota of a foreign room.
    room: String,
    /// `None` if it is that of `claims`.
    participant: Option<String>,
    credential: String,
    origin: Origin,
    claims: Option<Arc<Claims>>,
    peer: Peer,
    verdict: parking_lot::Mutex<Option<Verdict>>,
    subjects: OnceLock<Vec<Subject>>,
    is_billed: AtomicBool,
    is_connected: AtomicBool,
    has_reservation: AtomicBool,
    /// The event of a unary change whose outcome is not known yet.
    change: parking_lot::Mutex<Option<Box<AuditEvent>>>,
}

pub fn reason_name(reason: ErrorReason) -> String {
    reason.as_str_name().trim_start_matches("ERROR_REASON_").into()
}

fn method_of_frame(field: u32) -> Option<&'static Method> {
    FRAMES.get(field as usize).copied().flatten()
}

impl UserAccount {
    fn participant(&self) -> &str {
        let of_claims = || self.claims.as_ref().map(|claims| claims.participant.as_str());
        self.participant.as_deref().or_else(of_claims).unwrap_or_default()
    }

    pub fn new(ledger: &Ledger, user: User<'_>) -> UserAccount {
        let User { project, room, participant, credential, origin, claims } = user;
        let is_foreign = claims.as_ref().is_some_and(|claims| !claims.rooms.include(room));
        let is_named = claims.as_ref().is_some_and(|claims| claims.participant.as_str() == participant);
        // The claims of the operator's token name no real project.
        let has_project = origin != Origin::Operator || credential != "operator";
        let project = ledger.project(if has_project { project } else { NO_PROJECT });
        project.key_uses.note(&credential, &ledger.shared.edge);
        UserAccount {
            ledger: ledger.clone(),
            project,
            room: if is_foreign { String::new() } else { room.to_owned() },
            participant: (!is_named).then(|| participant.to_owned()),
            subjects: OnceLock::new(),
            is_billed: (has_project && (origin != Origin::Internal || !participant.starts_with("conclave-"))).into(),
            is_connected: false.into(),
            has_reservation: false.into(),
            change: None.into(),
            peer: Peer::current(),
            verdict: None.into(),
            credential,
            origin,
            claims,
        }
    }

    fn subjects(&self) -> &[Subject] {
        self.subjects.get_or_init(|| subjects(&self.project.id, &self.room, self.participant()))
    }

    /// Applies the limits on stored bytes and on the rate to a message that stands for `count` requests.
    fn check(&self, method: Option<&Method>, request: &[u8], count: u64) -> Admission {
        if !self.project.has_quotas.load(Relaxed) {
            return Admission::Admitted;
        }
        if method.is_some_and(methods::releases) {
            self.project.state.lock().space.released = true;
            return Admission::Admitted;
        }
        let is_internal = self.origin == Origin::Internal;
        let adds_data = method.is_some_and(|method| {
            // A worker replaces the schedules of a service, whose record was admitted.
            let is_follow_up = method.repeat == Repeat::Receipt && !self.is_billed.load(Relaxed);
            methods::adds_data(method, request)
                && !(is_internal && (is_follow_up || methods::is_bookkeeping(method, request)))
        });
        let State { quotas, limiter, space, .. } = &mut *self.project.state.lock();
        let sizes = if adds_data { quotas.limits(self.subjects(), Field::StoredBytes) } else { Vec::new() };
        if !sizes.is_empty() {
            match space.check(&self.project, &sizes) {
                Admission::Admitted => {}
                Admission::Refused(error) => {
                    match method.map_or(Some(false), |method| self.passes_full_quota(method, request)) {
                        Some(true) => space.released = true,
                        Some(false) => return Admission::Refused(error),
                        None => return Admission::Delayed(VERDICT_POLL),
                    }
                }
                delayed @ Admission::Delayed(_) => return delayed,
            }
        }
        if count > 0 && self.counts_requests() {
            let rates = quotas.limits(self.subjects(), Field::Rate);
            if let Err((limit, wait)) = limiter.take(&rates, count, &self.ledger.shared.peers.read(), Instant::now()) {
                return Admission::Refused(limit.reached().retry_after(wait));
            }
        }
        space.add(&sizes, request.len() as u64);
        Admission::Admitted
    }

    /// Returns `None` while a task finds out.
    fn passes_full_quota(&self, method: &Method, request: &[u8]) -> Option<bool> {
        let is_candidate =
            shrinking::may_pass(method) && self.room.parse::<RoomName>().is_ok_and(|room| !room.is_system());
        let Some(claims) = self.claims.clone().filter(|_| is_candidate) else { return Some(false) };
        let hash = xxhash_rust::xxh3::xxh3_64(request);
        let mut verdict = self.verdict.lock();
        verdict.take_if(|(of, _)| *of != hash);
        let (_, passes) = verdict.get_or_insert_with(|| {
            let passes = Arc::new(OnceLock::new());
            let room = self.project.usage_room().sibling(&self.room);
            let (result, method, request) = (passes.clone(), *method, request.to_vec());
            tokio::spawn(
                async move { result.set(Box::pin(shrinking::passes(&room, &claims, &method, &request)).await) },
            );
            (hash, passes)
        });
        passes.get().copied().inspect(|_| *verdict = None)
    }

    fn counts_requests(&self) -> bool {
        !matches!(self.origin, Origin::Internal | Origin::Continuation)
    }

    /// True if the host is certain to refuse a change. The caller can then neither reserve a room nor flood the audit.
    fn lacks_scope(&self, method: &Method) -> bool {
        self.claims.as_ref().is_some_and(|claims| match method.scope {
            Scope::RoomsWrite => self.room.is_empty() || !claims.may_write_rooms(),
            Scope::Keys => self.room.is_empty() || !claims.may_manage_room_keys(),
            Scope::SecretsRead | Scope::SecretsWrite => self.room.is_empty() || !claims.may_read_any_secret(),
            _ => false,
        })
    }

    async fn reserve_room(&self, method: &Method) -> Result<(), ApiError> {
        let (limit, quota_time) = {
            let quotas = &self.project.state.lock().quotas;
            let time = quotas.0.get(PROJECT).and_then(|quota| quota.update_time).unwrap_or_default();
            (quotas.limits(self.subjects(), Field::Rooms).pop(), time.to_string())
        };
        let Some(limit) = limit.filter(|_| self.room.parse::<RoomName>().is_ok()) else {
            return Ok(());
        };
        let name = self.room_resource();
        match room_count::reserve(&self.project, &name, limit.value, quota_time).await {
            Ok(true) => self.has_reservation.store(true, Relaxed),
            Ok(false) => return Err(self.refuse(method.name, &name, limit.reached())),
            Err(_) => return Err(ApiError::no_leader()),
        }
        Ok(())
    }

    fn count(&self, requests: u64, bytes: usize) {
        if self.counts_requests() {
            self.project.requests.fetch_add(requests, Relaxed);
        }
        if self.is_billed.load(Relaxed) {
            self.project.received_bytes.fetch_add(bytes as u64, Relaxed);
        }
    }

    fn refuse(&self, operation: &str, resource: &str, error: ApiError) -> ApiError {
        // A job tries again by itself, which is no further request.
        if self.origin != Origin::Internal || self.participant() != "conclave-worker" {
            self.project.refused.fetch_add(1, Relaxed);
        }
        self.ledger.shared.instruments.count_refusal(&error);
        let (reason, detail) = (reason_name(error.reason), error.message.clone());
        self.project.audit(AuditEvent { reason, detail, ..self.event(REFUSAL, operation, resource) });
        error
    }

    fn event(&self, kind: &str, operation: &str, resource: &str) -> AuditEvent {
        AuditEvent {
            kind: kind.into(),
            method: operation.into(),
            resource: resource.into(),
            participant: self.participant().to_owned(),
            credential: self.credential.clone(),
            ..audit::from_peer(self.peer)
        }
    }

    /// Records a change in the project that it concerns. The cluster's audit outlives a project.
    fn record_change(&self, event: AuditEvent) {
        let named = event.resource.strip_prefix("projects/").and_then(|rest| rest.split('/').next());
        let project = match named.filter(|_| self.origin == Origin::Operator) {
            Some(_)
                if matches!(
                    event.method.as_str(),
                    "CreateProject" | "DeleteProject" | "RestoreProject" | "PurgeProject"
                ) =>
            {
                None
            }
            Some(id) => self.ledger.find(id),
            None => Some(self.project.clone()),
        };
        project.unwrap_or_else(|| self.ledger.project(NO_PROJECT)).audit(event);
    }

    fn room_resource(&self) -> String {
        if self.room.is_empty() { String::new() } else { format!("rooms/{}", self.room) }
    }
}

impl Account for UserAccount {
    fn request(&self, operation: &str) -> Result<(), ApiError> {
        if let Admission::Refused(error) = self.check(None, &[], 1) {
            return Err(self.refuse(operation, &self.room_resource(), error));
        }
        self.count(1, 0);
        Ok(())
    }

    fn book(&self) -> Duration {
        let State { quotas, limiter, .. } = &mut *self.project.state.lock();
        limiter.book(&quotas.limits(self.subjects(), Field::Rate), &self.ledger.shared.peers.read(), Instant::now())
    }

    fn performed(&self, requests: u64) {
        self.count(requests, 0);
    }

    fn budgets(&self) -> Vec<Budget> {
        let quotas = &self.project.state.lock().quotas;
        let budget = |subject: &Subject| {
            let limit = |field| {
                quotas.limits(std::slice::from_ref(subject), field).pop().map(|limit| (limit.value, limit.reached()))
            };
            Budget {
                subject: subject.name.clone(),
                per_day: limit(Field::DailyTokens),
                per_month: limit(Field::MonthlyTokens),
            }
        };
        self.subjects().iter().map(budget).collect()
    }

    fn rooms_with_budgets(&self) -> Vec<String> {
        let quotas = &self.project.state.lock().quotas;
        let budgets = quotas.0.iter();
        let budgets =
            budgets.filter(|(_, quota)| quota.model_tokens_per_day.or(quota.model_tokens_per_month).is_some());
        budgets.filter_map(|(subject, _)| Some(subject.strip_prefix("rooms/")?.to_owned())).collect()
    }

    fn refused(&self, operation: &str, error: &ApiError) {
        self.refuse(operation, &self.room_resource(), error.clone());
    }

    fn received(&self, bytes: usize) {
        self.count(0, bytes);
    }

    fn connect(&self, operation: &str) -> Result<(), ApiError> {
        if self.origin == Origin::Internal || self.is_connected.load(Relaxed) {
            return Ok(());
        }
        let connected = {
            let state = &mut *self.project.state.lock();
            let connected = state.limiter.connect(&state.quotas, self.subjects(), &self.ledger.shared.peers.read());
            connected.map(|()| state.count_connections(1))
        };
        self.is_connected.store(connected.is_ok(), Relaxed);
        connected.map_err(|limit| self.refuse(operation, &self.room_resource(), limit.reached()))
    }

    fn admit<'a>(&'a self, method: &'a Method, request: &'a [u8]) -> Pending<'a, Result<bool, ApiError>> {
        Box::pin(async move {
            if methods::is_free(method) {
                self.is_billed.store(false, Relaxed);
            } else {
                loop {
                    match self.check(Some(method), request, 1) {
                        Admission::Admitted => break,
                        Admission::Delayed(time) => tokio::time::sleep(time).await,
                        Admission::Refused(error) => return Err(self.refuse(method.name, text(request, 1), error)),
                    }
                }
                if methods::creates_room(method) && !self.lacks_scope(method) {
                    Box::pin(self.reserve_room(method)).await?;
                }
                self.count(1, request.len());
            }
            // Routes and services read the secrets that they were set up with, and no caller sees these.
            let is_own_read =
                method.scope == Scope::SecretsRead && self.origin == Origin::Internal && !self.is_billed.load(Relaxed);
            let is_audited = method.is_audited && !is_own_read && !self.lacks_scope(method);
            if is_audited {
                let detail = audit::detail_of_request(method, request).unwrap_or_default();
                *self.change.lock() =
                    Some(AuditEvent { detail, ..self.event(CHANGE, method.name, text(request, 1)) }.into());
            }
            Ok(is_audited)
        })
    }

    fn finish<'a>(&'a self, outcome: Result<&'a [u8], ErrorReason>) -> Pending<'a, ()> {
        Box::pin(async move {
            if outcome == Err(ErrorReason::OutcomeUnknown) {
                return;
            }
            let change = self.change.lock().take();
            match (change, outcome) {
                (Some(mut event), Ok(response)) => {
                    audit::complete(&mut event, response);
                    self.record_change(*event);
                }
                // The service itself has applied a quota.
                (Some(event), Err(reason @ ErrorReason::QuotaExceeded)) => {
                    self.project.audit(AuditEvent { kind: REFUSAL.into(), reason: reason_name(reason), ..*event });
                }
                _ => {}
            }
            if self.has_reservation.load(Relaxed) {
                Box::pin(room_count::release(&self.project, &self.room_resource())).await;
            }
        })
    }

    fn admit_frame(&self, frame: &[u8]) -> Admission {
        let Ok(ClientEnvelope { sequence, body: Some(Body { field, message }), .. }) = ClientEnvelope::peek(frame)
        else {
            return Admission::Admitted;
        };
        let count = match field {
            body::PING | body::CREDIT | body::UNSUBSCRIBE => return Admission::Admitted,
            body::CALL_BATCH => methods::opened_calls(message),
            _ => 1,
        };
        let method = method_of_frame(field).filter(|_| sequence > 0);
        match self.check(method, message, count) {
            // A session is slowed down instead, because an editor cannot repeat a refused update.
            Admission::Refused(ApiError { retry_after: Some(wait), .. }) => {
                self.ledger.shared.instruments.delayed.add(1);
                Admission::Delayed(wait)
            }
            Admission::Refused(error) => {
                Admission::Refused(self.refuse(method.map_or("", |method| method.name), text(message, 1), error))
            }
            Admission::Admitted => {
                self.count(count, message.len());
                Admission::Admitted
            }
            delayed @ Admission::Delayed(_) => delayed,
        }
    }

    fn answered(&self, frame: &[u8], reply: Body<'_>) {
        let is_error = reply.field == body::STATUS;
        if !is_error && !method_of_frame(reply.field).is_some_and(|method| method.is_audited) {
            return;
        }
        let Ok(ClientEnvelope { body: Some(request), .. }) = ClientEnvelope::peek(frame) else { return };
        let operation = method_of_frame(request.field).map_or("Subscribe", |method| method.name);
        if !is_error {
            self.changed(operation, text(request.message, 1));
        } else if let Ok(status) = rpc::Status::decode(reply.message)
            && reason_of_frame(&status) == Some(ErrorReason::ScopeMissing)
        {
            self.denied(operation, text(request.message, 1), &status.message);
        }
    }

    fn sent(&self, bytes: usize) {
        if self.is_billed.load(Relaxed) {
            self.project.sent_bytes.fetch_add(bytes as u64, Relaxed);
        }
    }

    fn denied(&self, operation: &str, resource: &str, message: &str) {
        let (reason, detail) = (reason_name(ErrorReason::ScopeMissing), message.to_owned());
        self.project.audit(AuditEvent { reason, detail, ..self.event(REFUSAL, operation, resource) });
    }

    fn changed_with_detail(&self, operation: &str, resource: &str, detail: &str) {
        self.project.audit(AuditEvent { detail: detail.into(), ..self.event(CHANGE, operation, resource) });
    }
}

impl Drop for UserAccount {
    fn drop(&mut self) {
        // A caller must not be able to hide a change by hanging up before the answer.
        if let Some(event) = self.change.get_mut().take() {
            self.record_change(AuditEvent { reason: reason_name(ErrorReason::OutcomeUnknown), ..*event });
        }
        if self.is_connected.load(Relaxed) {
            let mut state = self.project.state.lock();
            state.limiter.disconnect(self.subjects());
            state.count_connections(-1);
        }
    }
}
