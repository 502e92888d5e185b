//! Translates routes to `RouteService`. Older clients send a room and a port, and newer ones a spec; a reply has both.

use std::collections::BTreeMap;

use conclave_edge::last_path_segment;
use conclave_proto::v1::route_rule::Target;
use conclave_proto::v1::{self, RouteCorsRule, RouteFiles, RouteRule};
use conclave_types::limits::MAX_PAGE_SIZE;
use futures::FutureExt;
use futures::future::try_join_all;
use serde::Deserialize;
use serde_json::{Value, json};

use super::mailboxes::{native_room, window};
use super::{DELETE, Failure, GET, POST, PUT, Request, Result, Route};
use crate::aliases::{id_of, name_of};
use crate::records::CONCURRENT_READS;

pub const ROUTES: &[Route] = &[
    (POST, "routes", "routes.create", |request| create(request).boxed()),
    (GET, "routes", "routes.list", |request| list(request).boxed()),
    (GET, "rooms/{room}/routes", "routes.list", |request| list_in_room(request).boxed()),
    (GET, "routes/{domain}", "routes.get", |request| get(request).boxed()),
    (PUT, "routes/{domain}", "routes.update", |request| update(request).boxed()),
    (DELETE, "routes/{domain}", "routes.delete", |request| delete(request).boxed()),
];

#[derive(Deserialize)]
struct Settings {
    domain: Option<String>,
    room_name: Option<String>,
    annotations: Option<BTreeMap<String, String>>,
    paths: Vec<PathSpec>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct PathSpec {
    path: String,
    path_type: String,
    strip_prefix: bool,
    target_port: Value,
    target_content: Option<Content>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Content {
    subpath: String,
    not_found: Option<String>,
    cors: Vec<Cors>,
    iap: bool,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Cors {
    allowed_origins: Vec<String>,
    allowed_methods: Vec<String>,
    allowed_headers: Vec<String>,
    expose_headers: Vec<String>,
    max_age_seconds: u32,
    allow_credentials: bool,
}

async fn create(request: &Request) -> Result<Value> {
    let created = request.actor().call(read_body(request).await?).await?;
    one(request, created.route).await
}

async fn get(request: &Request) -> Result<Value> {
    let found = request.actor().call(v1::GetRouteRequest { name: resource(request) }).await?;
    one(request, found.route).await
}

async fn update(request: &Request) -> Result<Value> {
    let v1::CreateRouteRequest { parent, rules, annotations, .. } = read_body(request).await?;
    let new_room = Some(last_path_segment(&parent));
    let mut change = v1::UpdateRouteRequest {
        name: resource(request),
        new_room,
        rules,
        annotations,
        update_mask: None,
        ..Default::default()
    };
    change.update_mask.get_or_insert_default().paths = ["new_room", "rules", "annotations"].map(str::to_owned).into();
    let changed = request.actor().call(change).await?;
    one(request, changed.route).await
}

async fn delete(request: &Request) -> Result<Value> {
    request.actor().call(v1::DeleteRouteRequest { name: resource(request), ..Default::default() }).await?;
    Ok(json!({}))
}

async fn list(request: &Request) -> Result<Value> {
    let (routes, token) = read(request, "rooms/-", request.page_size(usize::MAX)?).await?;
    let mut described = Vec::new();
    for batch in routes.chunks(CONCURRENT_READS) {
        let reads: Vec<_> = batch.iter().map(|route| describe(request, route).boxed()).collect();
        described.extend(try_join_all(reads).await?.into_iter().flatten());
    }
    Ok(json!({"routes": described, "continuation_token": Some(token).filter(|token| !token.is_empty())}))
}

async fn list_in_room(request: &Request) -> Result<Value> {
    let room = request.room().await?;
    let (mut all, _) = read(request, &room.name, usize::MAX).await?;
    all.retain(|route| route.room_uid == room.uid);
    let routes: Vec<Value> = window(request, &all)?.iter().map(|route| to_json(route, &name_of(&room))).collect();
    Ok(json!({"routes": routes, "total": all.len()}))
}

/// Reads up to `wanted` routes that match the request's `filter`, and the token of the next page.
async fn read(request: &Request, parent: &str, wanted: usize) -> Result<(Vec<v1::Route>, String)> {
    let filter = request.query("filter").unwrap_or_default().trim().to_lowercase();
    let mut found = Vec::new();
    let mut page_token = request.page_token();
    loop {
        let page_size = (wanted - found.len()).min(MAX_PAGE_SIZE as usize) as u32;
        let page = request.actor().call(v1::ListRoutesRequest { parent: parent.into(), page_size, page_token }).await?;
        found.extend(
            page.routes.into_iter().filter(|route| route.domain.contains(&filter) || route.room.contains(&filter)),
        );
        page_token = page.next_page_token;
        if page_token.is_empty() || found.len() >= wanted {
            return Ok((found, page_token));
        }
    }
}

fn resource(request: &Request) -> String {
    format!("rooms/-/routes/{}", request.parameter("domain"))
}

async fn read_body(request: &Request) -> Result<v1::CreateRouteRequest> {
    let mut body: serde_json::Map<String, Value> = request.json()?;
    let settings = match body.remove("spec") {
        Some(spec) => json!({
            "domain": spec["domain"],
            "room_name": spec["backend"]["room"]["name"],
            "annotations": spec["metadata"]["annotations"],
            "paths": spec["paths"],
        }),
        None => {
            body.insert("paths".into(), json!([{"targetPort": body.get("port")}]));
            body.into()
        }
    };
    let Settings { domain, room_name, annotations, paths } =
        serde_json::from_value(settings).map_err(|error| Failure::invalid(format!("the route is invalid: {error}")))?;
    let room = room_name.ok_or_else(|| Failure::invalid("a route needs a room: set room_name or backend.room"))?;
    let rules = paths.into_iter().map(to_rule).collect::<Result<_>>()?;
    let parent = native_room(request, &room).await?;
    Ok(v1::CreateRouteRequest {
        parent,
        domain: domain.unwrap_or_default(),
        rules,
        annotations: annotations.unwrap_or_default(),
        ..Default::default()
    })
}

fn to_rule(PathSpec { path, path_type, strip_prefix, target_port, target_content }: PathSpec) -> Result<RouteRule> {
    let public = target_content.as_ref().is_some_and(|content| !content.iap);
    let target = match target_content {
        Some(Content { subpath: folder, not_found, cors, .. }) => {
            // A rule for all origins allows all headers, and no credentials.
            let (for_all, named): (Vec<_>, Vec<_>) = cors.into_iter().partition(|rule| rule.allowed_origins == ["*"]);
            let cors_rules = named.into_iter().map(to_cors_rule).collect();
            let not_found = not_found.unwrap_or_default();
            Target::Files(RouteFiles { folder, index: String::new(), not_found, cors: !for_all.is_empty(), cors_rules })
        }
        None => {
            let port = target_port.as_str().map_or_else(|| target_port.to_string().parse(), |text| text.trim().parse());
            Target::Port(port.map_err(|_| Failure::invalid("the port must be a number from 1 to 65535"))?)
        }
    };
    Ok(RouteRule { path, exact: path_type == "exact", strip_prefix, public, target: Some(target) })
}

fn to_cors_rule(rule: Cors) -> RouteCorsRule {
    RouteCorsRule {
        origins: rule.allowed_origins,
        methods: rule.allowed_methods,
        allowed_headers: rule.allowed_headers,
        exposed_headers: rule.expose_headers,
        max_age_seconds: rule.max_age_seconds,
        credentials: rule.allow_credentials,
    }
}

fn of_cors_rule(rule: &RouteCorsRule) -> Value {
    json!({
        "allowedOrigins": rule.origins,
        "allowedMethods": if rule.methods.is_empty() { json!(["GET", "HEAD"]) } else { json!(rule.methods) },
        "allowedHeaders": rule.allowed_headers,
        "exposeHeaders": rule.exposed_headers,
        "maxAgeSeconds": rule.max_age_seconds,
        "allowCredentials": rule.credentials,
    })
}

async fn one(request: &Request, route: Option<v1::Route>) -> Result<Value> {
    let route = route.unwrap_or_default();
    let described = describe(request, &route).await?.ok_or_else(|| Failure::not_found("route", &route.domain))?;
    Ok(json!({"route": described}))
}

/// Returns `None` if the route's room was deleted.
async fn describe(request: &Request, route: &v1::Route) -> Result<Option<Value>> {
    let room = request.directory().find_by_id(&id_of(&route.room, &route.room_uid)).await?;
    Ok(room.map(|room| to_json(route, &name_of(&room))))
}

fn to_json(v1::Route { domain, rules, annotations, .. }: &v1::Route, room_name: &str) -> Value {
    let paths: Vec<Value> = rules.iter().map(to_path).collect();
    let port = paths.iter().find_map(|path| path["targetPort"].as_str()).unwrap_or_default();
    let metadata = json!({"name": domain, "annotations": annotations});
    let spec =
        json!({"metadata": metadata, "domain": domain, "backend": {"room": {"name": room_name}}, "paths": paths});
    json!({"domain": domain, "room_name": room_name, "port": port, "annotations": annotations, "spec": spec})
}

fn to_path(rule: &RouteRule) -> Value {
    let mut path = json!({"path": rule.path, "pathType": if rule.exact { "exact" } else { "prefix" }});
    match &rule.target {
        Some(Target::Port(port)) => {
            path["targetPort"] = json!(port.to_string());
            path["stripPrefix"] = json!(rule.strip_prefix);
        }
        Some(Target::Files(RouteFiles { folder, not_found, cors, cors_rules, .. })) => {
            let cors: Value =
                cors_rules.iter().map(of_cors_rule).chain(cors.then(|| json!({"allowedOrigins": ["*"]}))).collect();
            path["targetContent"] = json!({
                "subpath": folder,
                "notFound": Some(not_found).filter(|path| !path.is_empty()),
                "cors": cors,
                "index": true,
                "iap": !rule.public,
                "compression": "none",
            });
        }
        // MeshAgent has no such target, and its clients refuse a path without one.
        Some(Target::Queue(_)) | None => path["targetPort"] = json!("queue"),
    }
    path
}
