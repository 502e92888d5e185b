//! The port through which a gateway and its edges apply quotas, count usage and report events for the audit.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use conclave_proto::envelope::Body;
use conclave_proto::methods::Method;
use conclave_proto::status::ApiError;
use conclave_proto::v1::ErrorReason;

use crate::Claims;

/// The name under which the meter makes its own calls. They appear in no metric of calls.
pub const METER_PARTICIPANT: &str = "conclave-usage";

/// Marks an edge's further calls for a request that is already counted, such as the parts of an upload. A gateway reads
/// it only on connections from its own process.
pub const CONTINUATION_HEADER: &str = "conclave-continuation";

pub type Pending<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// The quotas, usage and audit of all projects, at one gateway.
pub trait Meter: Send + Sync {
    /// Opens the account of one call, stream or session.
    fn open(&self, user: User<'_>) -> Arc<dyn Account>;

    /// Records a call without a valid credential.
    fn unauthenticated(&self, operation: &str, error: &ApiError);

    /// Tries for a short time to store everything that is still in memory.
    fn close(&self) -> Pending<'_, ()>;
}

/// The caller that an [`Account`] belongs to.
pub struct User<'a> {
    pub project: &'a str,
    /// Empty if the call names no room.
    pub room: &'a str,
    pub participant: &'a str,
    /// The value of `AuditEvent.credential`.
    pub credential: String,
    pub origin: Origin,
    /// `None` if an edge checks the caller's permissions.
    pub claims: Option<Arc<Claims>>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Origin {
    Client,
    Operator,
    /// An edge or a worker, with a credential of its own. The request that caused the call is already counted.
    Internal,
    /// An edge with its client's credential; see [`CONTINUATION_HEADER`].
    Continuation,
}

/// The limits on the model tokens of a project, a room or a participant.
#[derive(Debug, Clone)]
pub struct Budget {
    /// As in `Quota.subject`.
    pub subject: String,
    /// The limit, and the error for reaching it.
    pub per_day: Option<(u64, ApiError)>,
    pub per_month: Option<(u64, ApiError)>,
}

/// The decision about one frame of a session.
#[derive(Debug)]
pub enum Admission {
    Admitted,
    /// Ask again after this time. Later frames wait too.
    Delayed(Duration),
    Refused(ApiError),
}

/// The meter's view of one call, stream or session. Requests and frames are encoded, and have no gRPC prefix.
pub trait Account: Send + Sync {
    /// Admits one request of another protocol, or the opening of a stream or session.
    fn request(&self, operation: &str) -> Result<(), ApiError>;

    /// Books a place in the rate for a job, which cannot be refused. Returns the time until then.
    fn book(&self) -> Duration;

    /// Counts requests that a job has carried out.
    fn performed(&self, requests: u64);

    /// Returns a budget for each subject of the account, also for those without limits.
    fn budgets(&self) -> Vec<Budget>;

    /// Returns the names of the project's rooms that have a budget. `*` stands for every room.
    fn rooms_with_budgets(&self) -> Vec<String> {
        Vec::new()
    }

    /// Records a refusal by a quota that the caller itself applies.
    fn refused(&self, operation: &str, error: &ApiError);

    /// Counts the account as a connection until it is dropped.
    fn connect(&self, operation: &str) -> Result<(), ApiError>;

    /// Admits a unary call. Returns true if the call is a change, whose end must be passed to [`Account::finish`].
    fn admit<'a>(&'a self, method: &'a Method, request: &'a [u8]) -> Pending<'a, Result<bool, ApiError>>;

    /// Records the response of a change, or the reason for its failure.
    fn finish<'a>(&'a self, outcome: Result<&'a [u8], ErrorReason>) -> Pending<'a, ()>;

    fn admit_frame(&self, frame: &[u8]) -> Admission;

    /// Records a host's reply to a frame.
    fn answered(&self, frame: &[u8], reply: Body<'_>);

    /// Counts the bytes of a request of another protocol.
    fn received(&self, bytes: usize);

    /// Counts bytes on their way to the client.
    fn sent(&self, bytes: usize);

    /// Records a call for which the caller lacks a permission.
    fn denied(&self, operation: &str, resource: &str, message: &str);

    /// Records a change that an edge has made in its own records.
    fn changed(&self, operation: &str, resource: &str) {
        self.changed_with_detail(operation, resource, "");
    }

    fn changed_with_detail(&self, operation: &str, resource: &str, detail: &str);
}

/// A meter that admits everything and records nothing.
pub struct Unmetered;

impl Meter for Unmetered {
    fn open(&self, _: User<'_>) -> Arc<dyn Account> {
        Arc::new(Unmetered)
    }

    fn unauthenticated(&self, _: &str, _: &ApiError) {}

    fn close(&self) -> Pending<'_, ()> {
        Box::pin(async {})
    }
}

impl Account for Unmetered {
    fn request(&self, _: &str) -> Result<(), ApiError> {
        Ok(())
    }

    fn connect(&self, _: &str) -> Result<(), ApiError> {
        Ok(())
    }

    fn admit<'a>(&'a self, _: &'a Method, _: &'a [u8]) -> Pending<'a, Result<bool, ApiError>> {
        Box::pin(async { Ok(false) })
    }

    fn finish<'a>(&'a self, _: Result<&'a [u8], ErrorReason>) -> Pending<'a, ()> {
        Box::pin(async {})
    }

    fn admit_frame(&self, _: &[u8]) -> Admission {
        Admission::Admitted
    }

    fn answered(&self, _: &[u8], _: Body<'_>) {}

    fn book(&self) -> Duration {
        Duration::ZERO
    }

    fn performed(&self, _: u64) {}

    fn budgets(&self) -> Vec<Budget> {
        Vec::new()
    }

    fn refused(&self, _: &str, _: &ApiError) {}

    fn received(&self, _: usize) {}

    fn sent(&self, _: usize) {}

    fn denied(&self, _: &str, _: &str, _: &str) {}

    fn changed_with_detail(&self, _: &str, _: &str, _: &str) {}
}
