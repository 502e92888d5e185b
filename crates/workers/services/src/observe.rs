//! Handlers of the methods that read services with their status.

use conclave_edge::ServiceContext;
use conclave_proto::v1::list_services_request::View;
use conclave_proto::v1::service_status::State;
use conclave_proto::v1::{self, Service, ServiceStatus};
use conclave_records::fields::{check_size, invalid};
use conclave_records::{ALL_ROOMS, Result};
use conclave_types::limits::{MAX_PAGE_BYTES, MAX_PAGE_SIZE};
use futures::future::try_join_all;

use crate::records::{self, RoomServices, SERVICES, id_of};

/// Maximum size of a page. So many of the largest services fit one response with their status.
const PAGE_SIZE: u32 = (MAX_PAGE_BYTES / (260 << 10)) as u32;

pub async fn get(ctx: ServiceContext, request: v1::GetServiceRequest) -> Result<v1::GetServiceResponse> {
    let (room, id) = open_name(&ctx, &request.name)?;
    let service = room.service(id).await?.ok_or_else(|| SERVICES.not_found())?;
    Ok(v1::GetServiceResponse { service: Some(describe(&ctx, &room, service).await?) })
}

pub async fn list(ctx: ServiceContext, request: v1::ListServicesRequest) -> Result<v1::ListServicesResponse> {
    let room = open_parent(&ctx, &request.parent)?;
    check_size("page_size", MAX_PAGE_SIZE as usize, request.page_size as usize)?;
    let size = if request.page_size == 0 { PAGE_SIZE } else { request.page_size.min(PAGE_SIZE) };
    let (services, next_page_token) = match (request.view(), room.room.as_str()) {
        (View::Unspecified, name) => room.store.read_page(records::name(name, ""), size, request.page_token).await?,
        (View::All, ALL_ROOMS) => room.store.list(&request.parent, size, request.page_token).await?,
        (View::All, _) => page(room.all().await?, size as usize, &request.page_token)?,
    };
    let reads: Vec<_> = services.into_iter().map(|service| Box::pin(describe(&ctx, &room, service))).collect();
    Ok(v1::ListServicesResponse { services: try_join_all(reads).await?, next_page_token })
}

pub async fn status(room: &RoomServices, id: &str) -> Result<ServiceStatus> {
    let stopped = || ServiceStatus { state: State::Stopped.into(), ..Default::default() };
    Ok(room.instance(id).await?.map_or_else(stopped, |instance| instance.value.status))
}

pub fn open_parent(ctx: &ServiceContext, parent: &str) -> Result<RoomServices> {
    SERVICES.prefix(parent)?;
    Ok(RoomServices::open(&ctx.edge, ctx.project(), parent.strip_prefix("rooms/").unwrap_or_default()))
}

/// Returns the room and the id in a service's name.
pub fn open_name<'a>(ctx: &ServiceContext, name: &'a str) -> Result<(RoomServices, &'a str)> {
    let name = SERVICES.parse(name)?;
    Ok((RoomServices::open(&ctx.edge, ctx.project(), name.room), name.id))
}

/// Cuts a page out of the services that run in a room. The token is the name of the previous page's last service.
fn page(mut services: Vec<Service>, size: usize, token: &str) -> Result<(Vec<Service>, String)> {
    if !token.is_empty() {
        let after = SERVICES.parse(token).map_err(|_| invalid("page_token", "must come from the previous page"))?;
        services.retain(|next| (next.room_uid.is_empty(), id_of(next).as_str()) > (after.room == ALL_ROOMS, after.id));
    }
    let next_token = if services.len() > size { services[size - 1].name.clone() } else { String::new() };
    services.truncate(size);
    Ok((services, next_token))
}

async fn describe(ctx: &ServiceContext, asked: &RoomServices, mut service: Service) -> Result<Service> {
    let (own, id) = open_name(ctx, &service.name)?;
    service.status = Some(status(if asked.room == ALL_ROOMS { &own } else { asked }, id).await?);
    if own.room == ALL_ROOMS && !ctx.claims.covers_all_rooms() {
        service.spec.clear();
    }
    Ok(service)
}
