//! Defines the traits that implement an API method on the host. `docs/design/extending.md` shows how to add a method.

use conclave_auth::Claims;
use conclave_proto::methods::{Call, Kind, Method};
use conclave_proto::v1::ErrorReason;
use conclave_room::operation::Conditional;
use conclave_room::{Etag, Operation, Outcome};
use conclave_room_wire::refusal::refused;
use conclave_types::{FeatureLevel, Revision, RoomName};
use futures::future::BoxFuture;

use super::context::Context;
use super::target::Target;
use crate::events::feed::Subject;
use crate::events::hub::Listener;
use crate::faults::{self, Fault};
use crate::presence::LeaseKeepAliveGuard;
use crate::scope;
use crate::wall_times::convert_response;

/// Handler of an API method that has a single response. The method's request type implements this trait. The same
/// handler serves unary calls and requests in session frames.
pub trait Handler: Call {
    /// The kind of resource, such as a queue or a document, that field 1 of the request names.
    type Target: Target;

    /// Validates the fields of the request and returns the work to do. The caller's permission (the method's scope) has
    /// been checked already.
    ///
    /// A session reads no further frame until this method returns, so the method must be fast. For slow work, return a
    /// future through [`read`].
    fn admit(self, ctx: &Context, target: Self::Target) -> impl Future<Output = Admission<Self>> + Send;

    /// Returns the id of the room in the trash that the request reads; empty for the room that has the name now.
    fn trashed_room(&self) -> &str {
        ""
    }

    /// Returns the error for an unexpected outcome. Either the state machine refused the operation, or there is a bug.
    fn fault(outcome: Outcome) -> Fault {
        fault_for_outcome(&Self::METHOD, outcome)
    }
}

/// Handler of an API method that responds with a stream of events. The method's request type implements this trait.
pub trait StreamHandler: Call {
    /// The kind of resource that the method acts on. Field 1 of the request holds the resource's name.
    type Target: Target;

    /// Checks the fields of the request and returns the subscription to open. `stream` is the id that the gateway gave
    /// the client's stream.
    fn admit(self, ctx: &Context, target: Self::Target, stream: String) -> Result<Opening, Fault>;
}

pub type Admission<R> = Result<Admitted<<R as Call>::Response>, Fault>;

/// Turns the state machine's outcome of a write into the response for the client. The outcome may be a refusal.
pub type Reply<T> = Box<dyn FnOnce(&Context, Outcome) -> Result<T, Fault> + Send>;

/// The work to do for a validated request. `T` is the type of its response.
#[expect(clippy::large_enum_variant, reason = "it is taken apart at once, and a box would cost each write")]
pub enum Admitted<T> {
    /// An operation to propose.
    Write(Operation, Reply<T>),
    /// A read. In a session, the read starts after all earlier frames are answered, so that it sees the session's own
    /// writes.
    Read(BoxFuture<'static, Result<T, Fault>>),
    /// A request that may wait up to a minute, for queue items or for a toolkit. In a session it runs concurrently with
    /// later frames.
    Receive(BoxFuture<'static, Result<T, Fault>>),
    /// The handler has already produced the result.
    Done(T),
    /// The request is a retry, and its first attempt may have had an effect that must not be repeated. The client is
    /// told that the outcome is unknown, and the session stream stays open.
    OutcomeUnknown,
}

/// Parameters of the subscription that a streaming call opens.
pub struct Opening {
    pub subject: Subject,
    pub after: Revision,
    pub listener: Listener,
    /// Guard that keeps a participant's lease from expiring while the stream is open.
    pub held: Option<LeaseKeepAliveGuard>,
}

impl Opening {
    pub fn of(subject: Subject, after_revision: u64) -> Opening {
        Opening { subject, after: Revision(after_revision), listener: Listener::Anonymous, held: None }
    }
}

/// Accepts a request as a write: `operation` is proposed, and `reply` converts its outcome into the response.
pub fn write<T>(
    operation: impl Into<Operation>,
    reply: impl FnOnce(&Context, Outcome) -> Result<T, Fault> + Send + 'static,
) -> Result<Admitted<T>, Fault> {
    Ok(Admitted::Write(operation.into(), Box::new(reply)))
}

/// Makes the operation depend on the request's `etag`, unless that is empty. Only the state machine compares the etag,
/// because only it can recognise the retry of a write that has succeeded.
pub fn if_etag<R: Call>(ctx: &Context, etag: &str, operation: impl Into<Operation>) -> Result<Operation, Fault> {
    if etag.is_empty() {
        return Ok(operation.into());
    }
    check_level(ctx, &R::METHOD.with_condition())?;
    Ok(Conditional { etag: Etag::parse(etag), operation: Box::new(operation.into()) }.into())
}

/// Accepts a request as a read that `work` performs. `work` gets a copy of the context, because it may run later.
pub fn read<T, F>(ctx: &Context, work: impl FnOnce(Context) -> F) -> Result<Admitted<T>, Fault>
where
    F: Future<Output = Result<T, Fault>> + Send + 'static,
{
    Ok(Admitted::Read(Box::pin(work(ctx.clone()))))
}

/// Returns the room and the resource that a request names.
pub fn resolve<T: Target, R: Call>(claims: &Claims, request: &R) -> Result<(RoomName, T), Fault> {
    scope::check_room_level_scope(claims, R::METHOD.scope)?;
    T::parse(request.resource())
}

/// Checks that the cluster supports the method (its feature level), and that the caller has the permission (scope) that
/// the method needs.
pub fn authorize(ctx: &Context, method: &Method, target: &impl Target) -> Result<(), Fault> {
    check_level(ctx, method)?;
    scope::check_method(&ctx.claims, method, target.resource())
}

pub fn check_level(ctx: &Context, method: &Method) -> Result<(), Fault> {
    // The host must check the feature level itself. A gateway of an older release may not know the method, and forwards
    // the method's frames unchecked.
    if method.feature_level > FeatureLevel::FIRST && method.feature_level > ctx.shard.feature_level() {
        return Err(Fault::not_yet_available(method, &[]));
    }
    Ok(())
}

/// Authorizes and validates a unary call or a session frame, and returns the work to do for it.
pub async fn admit<R: Handler>(ctx: &Context, request: R, target: R::Target) -> Admission<R> {
    let is_resent_write = R::METHOD.kind == Kind::Write && ctx.frame.is_some_and(|frame| frame.is_repeated);
    let admitted = match authorize(ctx, &R::METHOD, &target) {
        // A commit checks the feature level again for each of its writes.
        Ok(()) => request.admit(ctx, target).await,
        Err(fault) => Err(fault),
    };
    match admitted {
        Ok(work) => Ok(with_wall_times::<R>(ctx, work)),
        // The client has resent a write that the feature level known to this host does not allow yet. The previous
        // leader may have known a higher level and applied the first attempt. So report an unknown outcome instead of a
        // refusal.
        Err(fault) if is_resent_write && fault.reason == ErrorReason::NotYetAvailable => Ok(Admitted::OutcomeUnknown),
        Err(fault) => Err(fault),
    }
}

/// Arranges for the times in the response to be converted, if the shard's time differs from the wall clock.
fn with_wall_times<R: Call>(ctx: &Context, work: Admitted<R::Response>) -> Admitted<R::Response> {
    let offset = ctx.leading.time.offset();
    if offset.is_zero() {
        return work;
    }
    let convert = move |response| convert_response::<R>(offset, response);
    match work {
        Admitted::Write(operation, reply) => {
            Admitted::Write(operation, Box::new(move |ctx, outcome| reply(ctx, outcome).map(convert)))
        }
        Admitted::Read(work) => Admitted::Read(Box::pin(async move { work.await.map(convert) })),
        Admitted::Receive(work) => Admitted::Receive(Box::pin(async move { work.await.map(convert) })),
        Admitted::Done(response) => Admitted::Done(convert(response)),
        Admitted::OutcomeUnknown => Admitted::OutcomeUnknown,
    }
}

pub fn fault_for_outcome(method: &Method, outcome: Outcome) -> Fault {
    match outcome {
        Outcome::Refused(refusal) => refused(refusal),
        other => faults::unexpected_outcome(method.name, &other),
    }
}
