//! Handlers of `RouteService`.

use conclave_edge::{ServiceContext, Services, last_path_segment, refusal};
use conclave_proto::resource::RoomPath;
use conclave_proto::v1::{self, Route};
use conclave_records::fields::{check_labels, invalid, time_of};
use conclave_records::requests::check_validation;
use conclave_records::{Result, Versioned, etag, mask, rooms};

use crate::directory::{Directory, ROUTES, Record};
use crate::{Domains, domains, rules};

/// The service's name in the scope `manage`.
const SERVICE: &str = "routes";

/// Serves `RouteService`.
pub fn add_methods(services: &mut Services, domains: Domains) {
    services.add(SERVICE, move |ctx, request: v1::CreateRouteRequest| create(ctx, request, domains.clone()));
    services.add(SERVICE, get);
    services.add(SERVICE, list);
    services.add(SERVICE, update);
    services.add(SERVICE, delete);
}

async fn create(
    ctx: ServiceContext,
    request: v1::CreateRouteRequest,
    domains: Domains,
) -> Result<v1::CreateRouteResponse> {
    let v1::CreateRouteRequest { parent, domain, rules, annotations, .. } = request;
    let room = parent.parse::<RoomPath>().map_err(refusal)?.room;
    let domain = domains::canonical(&domain).ok_or_else(|| invalid("domain", domains::RULE))?;
    if !domains.allow(&domain, ctx.project()) {
        return Err(invalid("domain", "must be a name that the setting gateway.route_domains allows for this project"));
    }
    check_labels("annotations", &annotations)?;
    check_validation(&annotations)?;
    let rules = rules::checked(rules, &ctx.claims)?;
    let (create_time, creator) = (Some(time_of(ctx.edge.now_ms())), ctx.claims.participant.to_string());
    let mut route = Route { domain, rules, annotations, create_time, creator, ..Default::default() };
    set_room(&mut route, rooms::destination(&ctx, room.as_str()).await?);
    let record = Record { project: ctx.project().to_owned(), route };
    Directory::of(&ctx.edge).create(&record, &|old| domains.allow(&old.route.domain, &old.project)).await?;
    Ok(v1::CreateRouteResponse { route: Some(record.into_message()) })
}

async fn get(ctx: ServiceContext, request: v1::GetRouteRequest) -> Result<v1::GetRouteResponse> {
    Ok(v1::GetRouteResponse { route: Some(find(&ctx, &request.name).await?.value.into_message()) })
}

async fn list(ctx: ServiceContext, request: v1::ListRoutesRequest) -> Result<v1::ListRoutesResponse> {
    ROUTES.prefix(&request.parent)?;
    let room = last_path_segment(&request.parent);
    let (records, next_page_token) =
        Directory::of(&ctx.edge).page(ctx.project(), &room, request.page_size, request.page_token).await?;
    Ok(v1::ListRoutesResponse { routes: records.into_iter().map(Record::into_message).collect(), next_page_token })
}

async fn update(ctx: ServiceContext, request: v1::UpdateRouteRequest) -> Result<v1::UpdateRouteResponse> {
    let fields = [
        ("new_room", request.new_room.is_some()),
        ("rules", !request.rules.is_empty()),
        ("annotations", !request.annotations.is_empty()),
        ("paused", request.paused.is_some()),
    ];
    let [moves, sets_rules, sets_annotations, sets_paused] = mask::select(request.update_mask.as_ref(), fields)?;
    check_labels("annotations", &request.annotations)?;
    check_validation(&request.annotations)?;
    let current = find(&ctx, &request.name).await?;
    let destination = if moves { Some(rooms::destination(&ctx, request.new_room()).await?) } else { None };
    let plan = |mut record: Record| {
        etag::check(&request.etag, &record.etag())?;
        if let Some(room) = destination.clone() {
            set_room(&mut record.route, room);
        }
        let resumes = sets_paused && record.route.paused && !request.paused();
        if sets_paused {
            record.route.paused = request.paused();
        }
        // In another room, the same rules hand out other files and queues.
        if moves || sets_rules || resumes {
            let rules = if sets_rules { &request.rules } else { &record.route.rules };
            record.route.rules = rules::checked(rules.clone(), &ctx.claims)?;
        }
        if sets_annotations {
            record.route.annotations = request.annotations.clone();
        }
        Ok(Some(record))
    };
    let changed = Directory::of(&ctx.edge).change(current, &plan).await?;
    Ok(v1::UpdateRouteResponse { route: changed.map(Record::into_message) })
}

async fn delete(ctx: ServiceContext, request: v1::DeleteRouteRequest) -> Result<v1::DeleteRouteResponse> {
    let plan = |record: Record| etag::check(&request.etag, &record.etag()).map(|()| None);
    Directory::of(&ctx.edge).change(find(&ctx, &request.name).await?, &plan).await?;
    Ok(v1::DeleteRouteResponse {})
}

async fn find(ctx: &ServiceContext, name: &str) -> Result<Versioned<Record>> {
    let parts = name.strip_prefix("rooms/").and_then(|rest| rest.split_once("/routes/"));
    let (room, domain) = parts.ok_or_else(|| invalid("name", "must be rooms/{room}/routes/{domain}"))?;
    let domain = domains::canonical(domain).ok_or_else(|| ROUTES.not_found())?;
    Directory::of(&ctx.edge).find(ctx.project(), room, &domain).await
}

fn set_room(route: &mut Route, room: (String, String)) {
    (route.room, route.room_uid) = room;
    route.name = format!("rooms/{}/routes/{}", route.room, route.domain);
}
