//! Handlers of the methods that create, change and delete services.

use std::sync::Arc;

use conclave_auth::Rank;
use conclave_auth::free_names::label_of;
use conclave_client::ClientError;
use conclave_containers::Containers;
use conclave_edge::{ServiceContext, Transaction, refusal};
use conclave_proto::status::ApiError;
use conclave_proto::v1::{self, ErrorReason, Service};
use conclave_records::fields::{invalid, time_of};
use conclave_records::{ALL_ROOMS, Result, etag, put, rooms, trash};
use conclave_types::FeatureLevel;
use uuid::Uuid;

use crate::changes::Change;
use crate::goal::{self, Unchanged};
use crate::images::Images;
use crate::observe::{open_name, open_parent};
use crate::records::{self, RoomServices, USED, id_of, serves};
use crate::spec::{Container, Reader, SCHEDULE_ANNOTATION, Spec, check_url};
use crate::trash::Services;
use crate::{events, keys, launch, tokens};

/// Maximum number of services of one room, and of the project itself. All start with a run.
const MAX_SERVICES: usize = 32;

#[derive(Clone)]
pub struct Tools {
    pub reader: Arc<Reader>,
    pub containers: Containers,
}

/// The changes to one service.
struct Edit {
    spec: Option<Spec>,
    paused: Option<bool>,
    gateway_url: String,
    containers: Containers,
}

pub async fn create(
    ctx: ServiceContext,
    request: v1::CreateServiceRequest,
    Tools { reader, containers }: Tools,
) -> Result<v1::CreateServiceResponse> {
    let room = &open_parent(&ctx, &request.parent)?;
    let spec = reader.install(ctx.project(), request.source.unwrap_or_default()).await?;
    let title = spec.metadata.name.clone();
    let edit = Edit::new(Some(spec), request.paused.then_some(true), request.gateway_url, containers)?;
    let room_uid = if room.room == ALL_ROOMS { String::new() } else { rooms::get(&room.actor, &room.room).await?.uid };
    let (others, stale): (Vec<_>, Vec<_>) = room.own().await?.into_iter().partition(|other| serves(other, &room_uid));
    for Service { room_uid, .. } in stale {
        if rooms::find(&room.actor, &room.room, &room_uid).await?.is_none() {
            trash::give_way::<Services>(&ctx.edge, ctx.project(), &room.room, &room_uid).await?;
        }
    }
    if let Some(same) = others.iter().find(|other| other.title == title) {
        if !request.replace {
            return Err(title_taken());
        }
        return Ok(v1::CreateServiceResponse {
            service: Some(Box::pin(edit.commit(&ctx, room, &same.name, "")).await?),
        });
    }
    if others.len() >= MAX_SERVICES {
        let message = format!("{} has reached its limit of {MAX_SERVICES} services: delete some", room.path());
        return Err(refusal(ApiError::new(ErrorReason::RecordLimit, message).with("limit", MAX_SERVICES)));
    }
    // A renamed service keeps its id, so the derived one can be taken.
    let derived = label_of(&title).ok().filter(|id| others.iter().all(|other| id_of(other) != *id));
    let id = derived.unwrap_or_else(|| Uuid::new_v4().to_string());
    let name = records::name(&room.room, &id);
    let mut service = Service {
        name,
        room_uid,
        creator: ctx.claims.participant.to_string(),
        create_time: Some(time_of(ctx.edge.now_ms())),
        ..Default::default()
    };
    edit.apply(&ctx, &mut service)?;
    let mut transaction = Change::announce(room, &id, &[service.spec.as_str()]);
    events::announce(&mut transaction, room, "service.created", &service);
    Images { room, containers: &edit.containers }.outdate(&Spec::of(&service)?).await;
    put(&mut transaction, USED, &true, None);
    room.store.create(&service.name, &service, transaction).await?;
    Ok(v1::CreateServiceResponse { service: Some(service) })
}

pub async fn update(
    ctx: ServiceContext,
    request: v1::UpdateServiceRequest,
    Tools { reader, containers }: Tools,
) -> Result<v1::UpdateServiceResponse> {
    let (room, _) = open_name(&ctx, &request.name)?;
    let mut spec = None;
    if let Some(source) = request.source {
        let title = &spec.insert(reader.install(ctx.project(), source).await?).metadata.name;
        if room.own().await?.iter().any(|other| other.title == *title && other.name != request.name) {
            return Err(title_taken());
        }
    }
    let edit = Edit::new(spec, request.paused, request.gateway_url, containers)?;
    Ok(v1::UpdateServiceResponse {
        service: Some(Box::pin(edit.commit(&ctx, &room, &request.name, &request.etag)).await?),
    })
}

pub async fn delete(ctx: ServiceContext, request: v1::DeleteServiceRequest) -> Result<v1::DeleteServiceResponse> {
    let (room, id) = open_name(&ctx, &request.name)?;
    room.store.find(&request.name).await?;
    let plan = |service: &Service| {
        etag::check(&request.etag, &service.etag)?;
        Ok(Some(Change::announce(&room, id, &[service.spec.as_str()])))
    };
    room.store.delete_checked(&request.name, &plan).await?;
    settle(&room, id).await;
    Ok(v1::DeleteServiceResponse {})
}

pub async fn render(
    ctx: ServiceContext,
    request: v1::RenderServiceRequest,
    reader: Arc<Reader>,
) -> Result<v1::RenderServiceResponse> {
    Ok(v1::RenderServiceResponse {
        spec: reader.render(ctx.project(), request.source.unwrap_or_default()).await?.to_json(),
    })
}

impl Edit {
    fn new(mut spec: Option<Spec>, paused: Option<bool>, gateway_url: String, containers: Containers) -> Result<Edit> {
        if !gateway_url.is_empty() {
            check_url("gateway_url", &gateway_url)?;
        }
        let enabled = spec.as_mut().and_then(|spec| spec.enabled.take());
        Ok(Edit { spec, paused: paused.or(enabled.map(|enabled| !enabled)), gateway_url, containers })
    }

    async fn commit(
        &self,
        ctx: &ServiceContext,
        room: &RoomServices,
        name: &str,
        required_etag: &str,
    ) -> Result<Service> {
        let current = room.store.find(name).await?;
        let has_new_image = Box::pin(self.look_up_image(ctx, room, &current.value)).await?;
        let change = |service: &mut Service, transaction: &mut Transaction| -> Result<()> {
            etag::check(required_etag, &service.etag)?;
            let before = service.spec.clone();
            self.apply(ctx, service)?;
            if has_new_image {
                service.etag = Uuid::new_v4().to_string();
            }
            *transaction = Change::announce(room, &id_of(service), &[before.as_str(), service.spec.as_str()]);
            if service.spec != before {
                events::announce(transaction, room, "service.updated", service);
            }
            Ok(())
        };
        let service = room.store.change(name, current, &change).await?;
        settle(room, &id_of(&service)).await;
        Ok(service)
    }

    /// Returns true if the service must restart although its spec stays the same.
    async fn look_up_image(&self, ctx: &ServiceContext, room: &RoomServices, old: &Service) -> Result<bool> {
        let Some(spec) = self.spec.as_ref().filter(|spec| spec.container.is_some()) else { return Ok(false) };
        // This checks the caller's permissions before any registry sees a login.
        let mut new = old.clone();
        self.apply(ctx, &mut new)?;
        let images = Images { room, containers: &self.containers };
        images.outdate(spec).await;
        if new.paused {
            return Ok(false);
        }
        images.check_replacement(&Spec::of(old)?, spec).await?;
        Ok(new.etag == old.etag && images.has_moved(old, spec).await)
    }

    fn apply(&self, ctx: &ServiceContext, service: &mut Service) -> Result<()> {
        if let Some(spec) = self.spec.as_ref().filter(|spec| spec.to_json() != service.spec) {
            if service.room_uid.is_empty() && spec.schedules().is_ok_and(|schedules| !schedules.is_empty()) {
                return Err(invalid(SCHEDULE_ANNOTATION, "needs a room: deploy the service to one"));
            }
            if service.spec.is_empty() || tokens::settings(&Spec::of(service)?) != tokens::settings(spec) {
                service.token_epoch = Uuid::new_v4().to_string();
            }
            service.spec = spec.to_json();
            service.etag = Uuid::new_v4().to_string();
            service.title.clone_from(&spec.metadata.name);
            service.ports = spec.port_messages();
        }
        if !self.gateway_url.is_empty() {
            service.gateway_url.clone_from(&self.gateway_url);
        }
        if let Some(paused) = self.paused.filter(|paused| *paused != service.paused) {
            // The new etag restarts the service even if no worker has seen the pause.
            service.etag = Uuid::new_v4().to_string();
            service.token_epoch.clone_from(&service.etag);
            service.paused = paused;
        }
        let only_pauses = service.paused && self.spec.is_none() && self.gateway_url.is_empty();
        if only_pauses {
            return Ok(());
        }
        let spec = Spec::of(service)?;
        authorize(ctx, &spec).map_err(refusal)?;
        let Some(container) = &spec.container else { return Ok(()) };
        if container.reaches_project() {
            ctx.require_level(FeatureLevel(4), "a spec with api_key, run_as or project storage")?;
        }
        // An imported service arrives paused, and may come from a cluster with other limits.
        if service.paused { Ok(()) } else { self.containers.check(&launch::outline(&spec, container)) }
    }
}

/// Does at once what the change's job would do a moment later, and still does after a failure here.
async fn settle(room: &RoomServices, id: &str) {
    let _ = Box::pin(keys::revoke_ended(&room.store, &room.room)).await;
    if room.room != ALL_ROOMS {
        let _ = Box::pin(goal::decide(room, id, Unchanged::Keep)).await;
    }
}

/// Requires that the caller gains nothing by what the service gets.
pub fn authorize(ctx: &ServiceContext, spec: &Spec) -> std::result::Result<(), ApiError> {
    if ctx.rank >= Rank::Project {
        return Ok(());
    }
    if spec.container.iter().any(|container| container.secrets.is_some() || container.pull_secret.is_some()) {
        return Err(ApiError::scope_missing("an API key, for the secrets of the project"));
    }
    if spec.container.iter().any(Container::reaches_project) {
        return Err(ApiError::scope_missing("an API key, for api_key, run_as and project storage"));
    }
    // A token may have any name, and so reach that name's secrets. Annotations can name queues and secrets.
    let has_annotations = |port: &v1::ServicePort| {
        !port.annotations.is_empty() || port.endpoints.iter().any(|endpoint| !endpoint.annotations.is_empty())
    };
    let acts_in_room = spec.container.is_some()
        || spec.tokens().next().is_some()
        || spec.subscriptions().next().is_some()
        || spec.port_messages().iter().any(has_annotations)
        || spec.schedules().is_ok_and(|schedules| !schedules.is_empty());
    let owns_room = ctx.claims.rights.own_room();
    if acts_in_room && !owns_room { Err(ApiError::scope_missing("admin, keys and secrets")) } else { Ok(()) }
}

fn title_taken() -> ClientError {
    let message = "a service with this metadata.name exists: update it, or use another name";
    refusal(ApiError::new(ErrorReason::RecordExists, message))
}
