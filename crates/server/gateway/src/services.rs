//! Serves the methods that name no room's data: those of native services, and those that address a whole shard.

use std::sync::{Arc, OnceLock, Weak};

use bytes::Bytes;
use conclave_auth::{AccessibleRooms, ServiceCall};
use conclave_proto::envelope::peek_resource_name;
use conclave_proto::methods::Method;
use conclave_proto::status::ApiError;
use conclave_types::ShardId;
use futures::future::BoxFuture;
use tonic::Status;

use crate::frames::{Run, prefixed};
use crate::unary::{Answer, Call};

/// Checks the scope of a call with `KIND_SERVICE`, and returns the encoded response.
pub type ServiceHandler = dyn Fn(ServiceCall) -> BoxFuture<'static, Result<Vec<u8>, Status>> + Send + Sync;

/// The gateway's native services. The reference is weak, because the services are clients of the same gateway.
#[derive(Default)]
pub struct Services(OnceLock<Weak<ServiceHandler>>);

impl Services {
    /// Sets the handler, unless one is set already.
    pub fn set(&self, handler: &Arc<ServiceHandler>) {
        self.0.get_or_init(|| Arc::downgrade(handler));
    }
}

/// Calls a native service, and returns the response with its gRPC prefix.
pub async fn answer(call: &Call<'_>, method: &Method, request: Run) -> Result<Bytes, Status> {
    let handler = call.core.services.0.get().and_then(Weak::upgrade);
    let handler = handler.ok_or_else(|| ApiError::unimplemented("the method"))?;
    let caller = call.caller.identity();
    let request = request.single().to_vec();
    let mut claims = caller.claims.clone();
    if matches!(method.name, "CreateWebhook" | "UpdateWebhook") {
        Arc::make_mut(&mut claims).makers = call.caller.makers()?;
    }
    let service_call = ServiceCall {
        root_key: call.caller.root_key()?,
        method: *method,
        claims,
        rank: caller.rank(),
        feature_level: call.core.levels.of_cluster(),
        request,
    };
    Ok(prefixed(&crate::room_lives::guard(call, method, async { handler(service_call).await }).await?))
}

/// Forwards a worker's request to the leader of the shard that field 1 names.
pub async fn forward_to_shard(call: &Call<'_>, request: Run) -> Result<Answer, Status> {
    if call.caller.claims.rooms != AccessibleRooms::System {
        return Err(ApiError::scope_missing("system").into());
    }
    let parent = peek_resource_name(request.single()).map_err(ApiError::from)?.unwrap_or_default();
    let shard = ShardId::from_resource_name(parent).map_err(ApiError::from)?;
    call.forward_read_to_shard(shard, request.into_bytes()).await
}

/// Lets the native services continue an authorized call that concerns `project`.
pub async fn answer_in_project(
    call: &Call<'_>,
    method: &Method,
    project: &conclave_types::ProjectId,
    request: &[u8],
) -> Result<Vec<u8>, Status> {
    let handler = call.core.services.0.get().and_then(Weak::upgrade);
    let handler = handler.ok_or_else(|| ApiError::unimplemented("the method"))?;
    let caller = call.caller.identity();
    let claims = Arc::new(conclave_auth::Claims { project: project.clone(), ..(*caller.claims).clone() });
    handler(ServiceCall {
        root_key: call.caller.root_key()?,
        method: *method,
        claims,
        rank: caller.rank(),
        feature_level: call.core.levels.of_cluster(),
        request: request.to_vec(),
    })
    .await
}
