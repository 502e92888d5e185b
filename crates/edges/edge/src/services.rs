//! Serves the methods with `KIND_SERVICE`: unary methods of `conclave.v1` that a client of the core implements.
//!
//! The gateway verifies the credential, checks the feature level, and measures and traces the call. This module checks
//! the scope and the room. A handler may be dropped at any await. [`receipts`] makes its writes safe to repeat.

mod receipts;

use std::collections::HashMap;
use std::sync::Arc;

use conclave_auth::{Claims, Rank, ServiceCall};
use conclave_client::ClientError;
use conclave_proto::envelope::peek_resource_name;
use conclave_proto::methods::{Call, Method, Repeat, Scope};
use conclave_proto::status::ApiError;
use conclave_proto::v1::{ErrorReason, GetCallerRequest};
use conclave_types::RoomName;
use futures::future::BoxFuture;
use prost::Message;
use tonic::Status;

use crate::{Actor, Edge, Room};
use receipts::Receipt;

type Handler = Box<dyn Fn(ServiceContext, &ServiceCall) -> Result<Answer, ClientError> + Send + Sync>;
type Answer = BoxFuture<'static, Result<Vec<u8>, ClientError>>;

/// The handlers of all native services of a gateway.
pub struct Services {
    edge: Edge,
    /// The service's name and the handler, by gRPC path.
    methods: HashMap<&'static str, (&'static str, Handler)>,
}

/// The authorized caller of a native service.
#[derive(Clone)]
pub struct ServiceContext {
    pub edge: Edge,
    pub claims: Arc<Claims>,
    pub rank: Rank,
    pub feature_level: conclave_types::FeatureLevel,
}

impl Services {
    pub fn new(edge: Edge) -> Services {
        Services { edge, methods: HashMap::new() }
    }

    /// Serves the method whose request is `R`. `service` is the name in the scope `manage=SERVICE`.
    ///
    /// A method with `SCOPE_BY_REQUEST` is refused to all callers; it needs [`Self::add_guarded`].
    pub fn add<R: Call, F>(
        &mut self,
        service: &'static str,
        handler: impl Fn(ServiceContext, R) -> F + Send + Sync + 'static,
    ) where
        F: Future<Output = Result<R::Response, ClientError>> + Send + 'static,
    {
        self.add_guarded(service, |_, _| require_declared_scope(R::METHOD.scope), handler);
    }

    /// Like [`Self::add`], but the handler runs only after `guard` has accepted the caller.
    pub fn add_guarded<R: Call, F>(
        &mut self,
        service: &'static str,
        guard: impl Fn(&ServiceContext, &R) -> Result<(), ClientError> + Send + Sync + 'static,
        handler: impl Fn(ServiceContext, R) -> F + Send + Sync + 'static,
    ) where
        F: Future<Output = Result<R::Response, ClientError>> + Send + 'static,
    {
        let handler = move |ctx: ServiceContext, call: &ServiceCall| -> Result<Answer, ClientError> {
            let malformed =
                |_| refusal(ApiError::new(ErrorReason::Malformed, format!("not a {}Request", R::METHOD.name)));
            let request = R::decode(&call.request[..]).map_err(malformed)?;
            guard(&ctx, &request)?;
            let has_receipt = R::METHOD.repeat == Repeat::Receipt && !request.request_id().is_empty();
            // The request is encoded again, because clients write the entries of a map in any order.
            let receipt = has_receipt
                .then(|| Receipt::new(&ctx, call, request.request_id(), &request.encode_to_vec()))
                .transpose()?;
            let response = handler(ctx, request);
            let answer: Answer = Box::pin(async move { response.await.map(|response| response.encode_to_vec()) });
            Ok(match receipt {
                Some(receipt) => receipt.answer_once(answer),
                None => answer,
            })
        };
        self.methods.insert(R::METHOD.path, (service, Box::new(handler)));
    }

    /// Answers a call with the encoded response.
    pub fn answer(&self, call: ServiceCall) -> BoxFuture<'static, Result<Vec<u8>, Status>> {
        let answer = self.begin(call);
        Box::pin(async move { async { answer?.await }.await.map_err(|error| error.to_status()) })
    }

    fn begin(&self, call: ServiceCall) -> Result<Answer, ClientError> {
        let (service, handler) =
            self.methods.get(call.method.path).ok_or_else(|| refusal(ApiError::unimplemented("the method")))?;
        authorize(&call, service).map_err(refusal)?;
        handler(
            ServiceContext {
                edge: self.edge.clone(),
                claims: call.claims.clone(),
                rank: call.rank,
                feature_level: call.feature_level,
            },
            &call,
        )
    }
}

impl ServiceContext {
    /// Returns the id of the caller's project.
    pub fn project(&self) -> &str {
        self.claims.project.as_str()
    }

    /// Refuses a feature of an older method while some nodes may not know it.
    pub fn require_level(
        &self,
        feature_level: conclave_types::FeatureLevel,
        name: &'static str,
    ) -> Result<(), ClientError> {
        let needed = Method { name, feature_level, ..GetCallerRequest::METHOD };
        if self.feature_level < feature_level {
            Err(refusal(ApiError::not_yet_available(&needed, &[])))
        } else {
            Ok(())
        }
    }

    /// Returns a [system room](Edge::project_room) of the caller's project.
    pub fn room(&self, purpose: &str) -> Room {
        self.edge.project_room(self.project(), purpose)
    }

    /// Acts under the caller's name, with every permission in the project's ordinary rooms.
    pub fn actor(&self) -> Actor {
        let issued = self.claims.issued_for.as_ref().map(|issued| (issued.room.as_str(), issued.time));
        self.edge.actor_for_token(self.project(), self.claims.participant.as_str(), issued)
    }
}

/// Turns an error of the API into the error that a handler returns.
pub fn refusal(error: impl Into<ApiError>) -> ClientError {
    let error: ApiError = error.into();
    Status::from(error).into()
}

fn require_declared_scope(scope: Scope) -> Result<(), ClientError> {
    if scope == Scope::ByRequest {
        Err(refusal(ApiError::internal("a method without a check of its scope")))
    } else {
        Ok(())
    }
}

fn authorize(call: &ServiceCall, service: &str) -> Result<(), ApiError> {
    check_scope(call, service)?;
    // An operator reads the usage and the audit of every project.
    if matches!((call.rank, service), (Rank::Operator, "usage" | "models" | "cluster")) {
        return Ok(());
    }
    match (service, peek_resource_name(&call.request)?.unwrap_or_default()) {
        // Its handlers leave out the rooms that the caller does not cover.
        ("trash", "rooms/-") => Ok(()),
        (_, resource) => check_resource(&call.claims, resource),
    }
}

fn check_scope(call: &ServiceCall, service: &str) -> Result<(), ApiError> {
    match call.method.scope {
        Scope::None | Scope::ByRequest => Ok(()),
        Scope::ManageRead => need(call.claims.may_read_records(service), &format!("manage.read={service}")),
        Scope::ManageWrite => need(call.claims.may_write_records(service), &format!("manage={service}")),
        Scope::Project => need(call.rank >= Rank::Project, "project"),
        Scope::Usage => need(call.rank >= Rank::Project || call.claims.rights.usage, "project"),
        Scope::Operator => need(call.rank == Rank::Operator, "operator"),
        _ => Err(ApiError::internal("a native service with the scope of a room's data")),
    }
}

/// Requires a grant for the room that `resource` names. Any other resource needs a grant for all rooms.
fn check_resource(claims: &Claims, resource: &str) -> Result<(), ApiError> {
    let mut segments = resource.split('/');
    match (segments.next(), segments.next()) {
        (Some("rooms"), Some(room)) if room != "-" => {
            let room: RoomName = room.parse()?;
            room.check_not_system()?;
            need(claims.covers_room(&room), "a grant for this room")
        }
        (Some("projects"), Some(project)) if project != claims.project.as_str() => {
            Err(ApiError::scope_missing("a credential of this project"))
        }
        _ => need(claims.covers_all_rooms(), "a grant for all rooms"),
    }
}

fn need(granted: bool, scope: &str) -> Result<(), ApiError> {
    if granted { Ok(()) } else { Err(ApiError::scope_missing(scope)) }
}

#[cfg(test)]
mod tests {
    use conclave_auth::{AccessibleRooms, NEVER, Rights, Role};

    use conclave_proto::v1::GetRunRequest;

    use super::*;

    fn claims(rooms: AccessibleRooms, scope: &str) -> Claims {
        let (project, participant) = ("shop".parse().unwrap(), "ada".parse().unwrap());
        let rights = Rights::from_scopes(&[scope]).unwrap();
        Claims {
            project,
            participant,
            role: Role::User,
            rooms,
            rights,
            expires: NEVER,
            makers: Vec::new(),
            issued_for: None,
        }
    }

    #[test]
    fn token_for_one_room_reaches_only_the_records_of_that_room() {
        let resources = ["rooms/lab/runs/1", "rooms/other", "rooms/-", "", "projects/other", "rooms/_system-runs"];
        let allowed = |claims: Claims| resources.map(|resource| check_resource(&claims, resource).is_ok());
        let lab = AccessibleRooms::One("lab".parse().unwrap());
        assert_eq!(allowed(claims(lab, "admin")), [true, false, false, false, false, false]);
        assert_eq!(allowed(claims(AccessibleRooms::All, "admin")), [true, true, true, true, false, false]);
    }

    #[test]
    fn scope_must_name_the_service_and_admin_does_not_replace_a_key() {
        let allowed = |granted: &str, rank: Rank| {
            [Scope::ManageRead, Scope::ManageWrite, Scope::Project, Scope::Operator].map(|scope| {
                let method = Method { scope, ..GetRunRequest::METHOD };
                let claims = Arc::new(claims(AccessibleRooms::All, granted));
                check_scope(
                    &ServiceCall {
                        root_key: conclave_auth::RootKey::new([0; 32]),
                        method,
                        claims,
                        rank,
                        request: Vec::new(),
                        feature_level: conclave_types::FeatureLevel::LATEST,
                    },
                    "runs",
                )
                .is_ok()
            })
        };
        assert_eq!(allowed("manage=usage", Rank::Participant), [false; 4]);
        assert_eq!(allowed("manage.read=runs", Rank::Participant), [true, false, false, false]);
        assert_eq!(allowed("admin", Rank::Participant), [true, true, false, false]);
        assert_eq!(allowed("admin", Rank::Project), [true, true, true, false]);
    }
}
