//! Handlers of `RouteService`.

use conclave_client::ClientError;
use conclave_edge::{ServiceContext, Services, refusal};
use conclave_proto::resource::RoomPath;
use conclave_proto::status::ApiError;
use conclave_proto::v1::{self, ErrorReason, Route};
use conclave_records::fields::{check_labels, invalid, time_of, unknown_path};
use conclave_records::{ALL_ROOMS, Result, Versioned, rooms};
use conclave_types::RoomName;

use crate::directory::{Directory, ROUTES, Record};
use crate::{Domains, domains, rules};

/// The service's name in the scope `manage`.
const SERVICE: &str = "routes";
/// Number of attempts at a change while other callers change the same route.
const ATTEMPTS: usize = 8;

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
    let v1::CreateRouteRequest { parent, domain, rules, annotations } = request;
    let room = parent.parse::<RoomPath>().map_err(refusal)?.room;
    let domain = domains::canonical(&domain).ok_or_else(|| invalid("domain", domains::RULE))?;
    if !domains.allow(&domain, ctx.project()) {
        return Err(invalid("domain", "must be a name that the setting gateway.route_domains allows for this project"));
    }
    check_labels("annotations", &annotations)?;
    let rules = rules::checked(rules, &ctx.claims)?;
    let mut route =
        Route { domain, rules, annotations, create_time: Some(time_of(ctx.edge.now_ms())), ..Default::default() };
    set_room(&ctx, &mut route, &room).await?;
    let record = Record { project: ctx.project().to_owned(), route };
    let directory = Directory::of(&ctx.edge);
    if directory.count(ctx.project()).await? >= ROUTES.limit {
        let text = format!("a project has at most {} routes: delete some", ROUTES.limit);
        return Err(refusal(ApiError::new(ErrorReason::RecordLimit, text).with("limit", ROUTES.limit)));
    }
    for _ in 0..ATTEMPTS {
        let old = directory.get(&record.route.domain).await?;
        if let Some(old) = &old
            && old.value.is_live(&ctx.edge, &domains).await?
        {
            return Err(refusal(ApiError::new(ErrorReason::RecordExists, "the domain is taken: choose another")));
        }
        if directory.replace(old.as_ref(), Some(&record)).await? {
            return Ok(v1::CreateRouteResponse { route: Some(record.route) });
        }
    }
    Err(contended())
}

async fn get(ctx: ServiceContext, request: v1::GetRouteRequest) -> Result<v1::GetRouteResponse> {
    Ok(v1::GetRouteResponse { route: Some(find(&ctx, &request.name).await?.value.route) })
}

async fn list(ctx: ServiceContext, request: v1::ListRoutesRequest) -> Result<v1::ListRoutesResponse> {
    let (records, next_page_token) =
        Directory::of(&ctx.edge).page(ctx.project(), &request.parent, request.page_size, request.page_token).await?;
    Ok(v1::ListRoutesResponse { routes: records.into_iter().map(|record| record.route).collect(), next_page_token })
}

async fn update(ctx: ServiceContext, request: v1::UpdateRouteRequest) -> Result<v1::UpdateRouteResponse> {
    let [moves, sets_rules, sets_annotations] = replaced_fields(&request)?;
    check_labels("annotations", &request.annotations)?;
    for _ in 0..ATTEMPTS {
        let old = find(&ctx, &request.name).await?;
        let mut record = old.value.clone();
        if moves {
            let room = request.new_room().parse::<RoomName>().map_err(|error| invalid("new_room", error.rule))?;
            set_room(&ctx, &mut record.route, &room).await?;
        }
        // In another room, the same rules hand out other files and queues.
        if moves || sets_rules {
            let rules = if sets_rules { &request.rules } else { &old.value.route.rules };
            record.route.rules = rules::checked(rules.clone(), &ctx.claims)?;
        }
        if sets_annotations {
            record.route.annotations = request.annotations.clone();
        }
        if Directory::of(&ctx.edge).replace(Some(&old), Some(&record)).await? {
            return Ok(v1::UpdateRouteResponse { route: Some(record.route) });
        }
    }
    Err(contended())
}

async fn delete(ctx: ServiceContext, request: v1::DeleteRouteRequest) -> Result<v1::DeleteRouteResponse> {
    for _ in 0..ATTEMPTS {
        let old = find(&ctx, &request.name).await?;
        if Directory::of(&ctx.edge).replace(Some(&old), None).await? {
            return Ok(v1::DeleteRouteResponse {});
        }
    }
    Err(contended())
}

async fn find(ctx: &ServiceContext, name: &str) -> Result<Versioned<Record>> {
    let parts = name.strip_prefix("rooms/").and_then(|rest| rest.split_once("/routes/"));
    let (room, domain) = parts.ok_or_else(|| invalid("name", "must be rooms/{room}/routes/{domain}"))?;
    let domain = domains::canonical(domain).ok_or_else(|| ROUTES.not_found())?;
    // The directory holds all projects, and the caller was authorized only for the room in the name.
    let is_callers =
        |record: &Record| record.project == ctx.project() && (room == ALL_ROOMS || record.route.room == room);
    let found = Directory::of(&ctx.edge).get(&domain).await?;
    found.filter(|found| is_callers(&found.value)).ok_or_else(|| ROUTES.not_found())
}

async fn set_room(ctx: &ServiceContext, route: &mut Route, room: &RoomName) -> Result<()> {
    if !ctx.claims.covers_room(room) {
        return Err(refusal(ApiError::scope_missing("a grant for the new room")));
    }
    route.room_uid = rooms::get(&ctx.actor(), room.as_str()).await?.uid;
    route.room = room.to_string();
    route.name = format!("rooms/{room}/routes/{}", route.domain);
    Ok(())
}

fn replaced_fields(request: &v1::UpdateRouteRequest) -> Result<[bool; 3]> {
    const FIELDS: [&str; 3] = ["new_room", "rules", "annotations"];
    let Some(mask) = request.update_mask.as_ref().filter(|mask| !mask.paths.is_empty()) else {
        return Ok([request.new_room.is_some(), !request.rules.is_empty(), !request.annotations.is_empty()]);
    };
    match mask.paths.iter().find(|path| !FIELDS.contains(&path.as_str())) {
        Some(path) => Err(unknown_path(path)),
        None => Ok(FIELDS.map(|field| mask.paths.iter().any(|path| path == field))),
    }
}

fn contended() -> ClientError {
    refusal(ApiError::new(ErrorReason::Overloaded, "other callers keep changing this route: try again"))
}
