//! Handles the methods of `ProjectService`: checks the caller and the request, and plans the change of the cluster
//! table.

mod api_keys;
mod deletions;
mod made;
mod pools;
mod projects;
mod providers;
mod quotas;
mod revocations;
mod rooms;
mod settings;
mod tokens;

use conclave_auth::{AccessibleRooms, NEVER, RootKey};
use conclave_cluster::access::{AccessRefusal, ChangeAccess};
use conclave_cluster::{Applied, ClusterTable, ClusterToken, MetaCommand, MetaRefusal};
use conclave_proto::internal::v1::{self as wire, change_access::Change};
use conclave_proto::methods::{Call, Kind, Method, Scope};
use conclave_proto::status::ApiError;
use conclave_proto::time::{ms_of_duration, timestamp};
use conclave_proto::v1::{ErrorReason, UpdateProjectRequest};
use conclave_types::{FeatureLevel, NameError, ProjectId, Timestamp};
use prost::Message;

use crate::signing_keys::check_project_exists;
use crate::{Credential, Identity};

const DAY_MS: u64 = 24 * 60 * 60 * 1_000;
const ETAG_LEVEL: FeatureLevel = FeatureLevel(5);

/// Everything that a method of `ProjectService` needs besides its request.
pub struct Context<'a> {
    pub table: &'a ClusterTable,
    pub cluster_token: &'a ClusterToken,
    pub caller: &'a Identity,
    /// The wall clock.
    pub now: Timestamp,
}

/// The steps that complete a validated API call: commit `command` to the metadata group, if there is one, and then send
/// the response.
pub struct Plan {
    pub command: Option<MetaCommand>,
    /// The encoded response. It may contain a key or token.
    pub response: Vec<u8>,
    /// The response to send instead of `response` if committing the command changed nothing.
    pub response_if_unchanged: Option<Vec<u8>>,
}

/// The methods by which services get their own keys, and private sites find their providers.
const SYSTEM_METHODS: [&str; 3] = ["CreateApiKey", "RevokeApiKey", "ListIdentityProviders"];

/// The methods by which workers move deleted projects.
const TRASH_METHODS: [&str; 2] = ["ListDeletedProjects", "AdvanceDeletedProject"];

/// Checks a call of a `ProjectService` method, and returns the command to commit, if any, and the response to send.
/// `request` is the encoded request message.
pub fn plan(ctx: &Context<'_>, method: &Method, request: &[u8]) -> Result<Plan, ApiError> {
    match method.scope {
        Scope::None => {}
        _ if ctx.caller.is_deletion() && method.name == "DeleteProject" => {}
        _ if ctx.caller.is_system() && TRASH_METHODS.contains(&method.name) => {}
        Scope::System if method.kind == Kind::Project => return Err(ApiError::scope_missing("system")),
        Scope::Project if ctx.caller.manages_project() => {}
        Scope::Project if ctx.caller.is_system() && SYSTEM_METHODS.contains(&method.name) => {}
        // Workers apply the quota of containers.
        Scope::Project if method.name == "ListQuotas" && matches!(ctx.caller.credential, Credential::Edge) => {}
        Scope::Project => return Err(ApiError::scope_missing("project")),
        Scope::ManageRead | Scope::ManageWrite => pools::authorize(ctx, method.scope)?,
        _ => ctx.check_operator()?,
    }
    let call = Asked { ctx, method, request };
    call.to(projects::get_caller)
        .or_else(|| call.to(projects::create))
        .or_else(|| call.to(projects::get))
        .or_else(|| call.to(projects::list))
        .or_else(|| call.to(settings::update))
        .or_else(|| call.to(deletions::delete))
        .or_else(|| call.to(deletions::list))
        .or_else(|| call.to(deletions::restore))
        .or_else(|| call.to(deletions::purge))
        .or_else(|| call.to(deletions::advance))
        .or_else(|| call.to(api_keys::create))
        .or_else(|| call.to(api_keys::list))
        .or_else(|| call.to(api_keys::rotate))
        .or_else(|| call.to(api_keys::revoke))
        .or_else(|| call.to(tokens::create))
        .or_else(|| call.to(tokens::revoke))
        .or_else(|| call.to(tokens::restore))
        .or_else(|| call.to(tokens::revoke_participant))
        .or_else(|| call.to(tokens::restore_participant))
        .or_else(|| call.to(revocations::list))
        .or_else(|| call.to(made::list))
        .or_else(|| call.to(rooms::revoke))
        .or_else(|| call.to(rooms::restore))
        .or_else(|| call.to(providers::put))
        .or_else(|| call.to(providers::delete))
        .or_else(|| call.to(providers::list))
        .or_else(|| call.to(quotas::put))
        .or_else(|| call.to(quotas::delete))
        .or_else(|| call.to(quotas::list))
        .or_else(|| call.to(pools::configure))
        .or_else(|| call.to(pools::get))
        .or_else(|| call.to(pools::list))
        .or_else(|| call.to(pools::delete))
        .unwrap_or_else(|| Err(ApiError::unimplemented("the method")))
}

/// A call whose request is not decoded yet.
struct Asked<'a> {
    ctx: &'a Context<'a>,
    method: &'a Method,
    request: &'a [u8],
}

type Handler<R> = fn(&Context<'_>, R) -> Result<Plan, ApiError>;

impl Asked<'_> {
    /// Passes the call to `handler` if the handler's request type `R` belongs to the called method. Otherwise returns
    /// `None`.
    fn to<R: Call + Default>(&self, handler: Handler<R>) -> Option<Result<Plan, ApiError>> {
        let malformed = |_| ApiError::new(ErrorReason::Malformed, format!("not a {}Request", self.method.name));
        (R::METHOD.path == self.method.path).then(|| handler(self.ctx, R::decode(self.request).map_err(malformed)?))
    }
}

impl Plan {
    fn new(command: Option<MetaCommand>, response: impl Message) -> Plan {
        Plan { command, response: response.encode_to_vec(), response_if_unchanged: None }
    }
}

impl Context<'_> {
    fn root(&self) -> RootKey {
        self.cluster_token.keyring(self.table)
    }

    fn check_operator(&self) -> Result<(), ApiError> {
        if self.caller.is_operator() { Ok(()) } else { Err(ApiError::scope_missing("operator")) }
    }

    /// Returns the project that the field `parent` names, if the caller may manage that project.
    fn project(&self, parent: &str) -> Result<ProjectId, ApiError> {
        self.manageable(parse_project_name("parent", parent)?)
    }

    /// Parses a resource name of the form `projects/{project}/{collection}/{id}`, and returns the project and the id.
    /// Fails if the caller may not manage the project.
    fn child(&self, name: &str, collection: &str) -> Result<(ProjectId, String), ApiError> {
        let rule =
            "must be projects/{project}/{collection}/{id}, with an id of 1 to 63 characters of a-z, 0-9 and hyphen";
        let invalid = || ApiError::name_invalid(&NameError { field: "name", rule });
        let (parent, id) = name.split_once(&format!("/{collection}/")).ok_or_else(invalid)?;
        id.parse::<conclave_cluster::KeyId>().map_err(|_| invalid())?;
        Ok((self.manageable(parse_project_name("name", parent)?)?, id.to_owned()))
    }

    fn manageable(&self, project: ProjectId) -> Result<ProjectId, ApiError> {
        // Check the permission first, so that a tenant cannot find out which other projects exist.
        if !self.caller.is_operator() && self.caller.claims.project != project {
            return Err(ApiError::scope_missing("project"));
        }
        check_project_exists(self.table, &project)?;
        Ok(project)
    }

    /// Returns the metadata command for a change, and the cluster table as it will be after the command. Applies the
    /// command to a local copy of the table, so that an invalid change fails here with a typed error. If the metadata
    /// group refused the command, it would return only an error text.
    fn change(&self, project: &ProjectId, change: Change) -> Result<(Option<MetaCommand>, ClusterTable), ApiError> {
        let command =
            MetaCommand::ChangeAccess(ChangeAccess { project: project.clone(), now: self.now, change }.into());
        let table = match conclave_cluster::apply::apply(Some(self.table), &command).map_err(api_error_from_refusal)? {
            Applied::Changed(table) => table,
            // The command changes nothing in this gateway's copy of the cluster table. Commit it anyway, because the
            // copy may be out of date.
            Applied::Unchanged => self.table.clone(),
        };
        Ok((Some(command), table))
    }

    /// The same for a change that applies only while its record has `etag`, unless that is empty.
    fn change_if(
        &self,
        project: &ProjectId,
        etag: String,
        change: Change,
    ) -> Result<(Option<MetaCommand>, ClusterTable), ApiError> {
        if etag.is_empty() {
            return self.change(project, change);
        }
        if self.table.feature_level < ETAG_LEVEL {
            let needed = Method { name: "the field etag", feature_level: ETAG_LEVEL, ..UpdateProjectRequest::METHOD };
            return Err(ApiError::not_yet_available(&needed, &[]));
        }
        let then = Some(Box::new(wire::ChangeAccess { change: Some(change), ..Default::default() }));
        self.change(project, Change::Conditional(Box::new(wire::ConditionalChange { etag, then })))
    }
}

fn api_error_from_refusal(refusal: MetaRefusal) -> ApiError {
    let message = refusal.to_string();
    match refusal {
        MetaRefusal::Access(AccessRefusal::UnknownProject(_)) => ApiError::new(ErrorReason::ProjectNotFound, message),
        MetaRefusal::Access(AccessRefusal::UnknownKey(_)) => ApiError::new(ErrorReason::KeyNotFound, message),
        MetaRefusal::Access(AccessRefusal::ProviderTaken) => ApiError::field_invalid(
            "identity_provider.audience",
            "must differ from the audience of every other provider with this issuer",
        ),
        MetaRefusal::Access(AccessRefusal::Locked(_)) => ApiError::new(ErrorReason::DeletionLocked, message),
        MetaRefusal::Access(AccessRefusal::NotInTrash(_)) => ApiError::new(ErrorReason::TrashEntryNotFound, message),
        MetaRefusal::Access(
            AccessRefusal::NameTaken(_) | AccessRefusal::Restoring(_) | AccessRefusal::ProviderTakenSinceDeletion,
        ) => ApiError::new(ErrorReason::ConditionFailed, message),
        MetaRefusal::Access(AccessRefusal::EtagMismatch) => {
            ApiError::new(ErrorReason::EtagMismatch, message).with("field", "etag")
        }
        MetaRefusal::Access(AccessRefusal::Full { what, limit }) => full(what, limit),
        _ => ApiError::internal("a change of credentials"),
    }
}

fn full(what: &str, limit: usize) -> ApiError {
    let remedy = match what {
        "projects" => "delete a project",
        _ if what.contains("quotas") => "remove some, or use the subjects rooms/* and participants/*",
        _ if what.contains("pools") => "reset the settings of pools that are no longer used",
        _ => "remove some, or revoke a key instead of its tokens",
    };
    let message = format!("the limit of {limit} {what} is reached: {remedy}");
    ApiError::new(ErrorReason::ProjectFull, message).with("field", what).with("limit", limit)
}

/// Parses `projects/{project}`.
fn parse_project_name(field: &'static str, name: &str) -> Result<ProjectId, ApiError> {
    let rule = "must begin with projects/{project}; a project has 1 to 63 characters of a-z, 0-9 and inner hyphens";
    let project = name.strip_prefix("projects/").and_then(|project| project.parse().ok());
    project.ok_or_else(|| ApiError::name_invalid(&NameError { field, rule }))
}

/// Parses a name. An error names `field`, the request field that held the text.
pub(crate) fn parse_name_field<T: std::str::FromStr<Err = NameError>>(
    field: &'static str,
    text: &str,
) -> Result<T, ApiError> {
    text.parse().map_err(|error| ApiError::name_invalid(&NameError { field, ..error }))
}

/// Parses the field `room` of a credential: a name, a prefix followed by `*`, or nothing for all rooms.
fn parse_rooms(text: &str) -> Result<AccessibleRooms, ApiError> {
    match text {
        "" => Ok(AccessibleRooms::All),
        "*" => Err(ApiError::field_invalid("room", "must have a prefix before *; leave it empty for all rooms")),
        text => parse_name_field("room", text),
    }
}

/// Converts an optional duration field to milliseconds. Fails unless the duration is between `min_ms` milliseconds and
/// `max_days` days.
fn parse_bounded_duration_ms(
    field: &str,
    duration: Option<prost_types::Duration>,
    min_ms: u64,
    max_days: u64,
) -> Result<Option<u64>, ApiError> {
    let invalid = || ApiError::field_invalid(field, &format!("must be {min_ms} ms to {max_days} days"));
    let allowed = min_ms..=max_days * DAY_MS;
    duration.map(|duration| ms_of_duration(&duration).filter(|ms| allowed.contains(ms)).ok_or_else(invalid)).transpose()
}

/// Converts an expiry time for a response. A time after the year 9999, which protobuf cannot hold, counts as none.
fn expire_time(expires: Timestamp) -> Option<prost_types::Timestamp> {
    const YEAR_10000_MS: u64 = 253_402_300_800_000;
    (expires != NEVER && expires.0 < YEAR_10000_MS).then(|| timestamp(expires))
}
