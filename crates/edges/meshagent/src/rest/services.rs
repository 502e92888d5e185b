//! Translates services and templates to `SupervisorService`.

use std::collections::BTreeMap;

use conclave_proto::v1::list_services_request::View;
use conclave_proto::v1::{self, ServiceSource};
use futures::FutureExt;
use serde::Deserialize;
use serde_json::{Value, json};

use super::{DELETE, Failure, GET, POST, PUT, Request, Result, Route};
use crate::services::{read_all, spec_of};

pub const ROUTES: &[Route] = &[
    (POST, "services", "services.create", |request| create(request).boxed()),
    (GET, "services", "services.list", |request| list(request).boxed()),
    (GET, "services/{id}", "services.get", |request| get(request).boxed()),
    (GET, "services/by-name/{name}", "services.get", |request| find(request).boxed()),
    (PUT, "services/{id}", "services.update", |request| update(request).boxed()),
    (DELETE, "services/{id}", "services.delete", |request| delete(request).boxed()),
    (POST, "rooms/{room}/services", "services.create", |request| create(request).boxed()),
    (GET, "rooms/{room}/services", "services.list", |request| list(request).boxed()),
    (GET, "rooms/{room}/services/{id}", "services.get", |request| get(request).boxed()),
    (GET, "rooms/{room}/services/by-name/{name}", "services.get", |request| find(request).boxed()),
    (PUT, "rooms/{room}/services/{id}", "services.update", |request| update(request).boxed()),
    (DELETE, "rooms/{room}/services/{id}", "services.delete", |request| delete(request).boxed()),
    (POST, "/templates/render", "templates.render", |request| render(request).boxed()),
];

const PROJECT: &str = "rooms/-";

#[derive(Deserialize)]
struct Template {
    template: Option<String>,
    values: Option<BTreeMap<String, String>>,
}

async fn create(request: &Request) -> Result<Value> {
    let parent = parent(request).await?;
    let source = Some(Box::pin(runnable_source(request)).await?);
    let create = v1::CreateServiceRequest { parent, source, gateway_url: gateway_url(request), ..Default::default() };
    Ok(describe(request, &request.actor().call(create).await?.service.unwrap_or_default()))
}

async fn list(request: &Request) -> Result<Value> {
    let services = read_all(&request.actor(), &parent(request).await?, View::Unspecified).await?;
    Ok(json!({"services": services.iter().map(|service| describe(request, service)).collect::<Vec<_>>()}))
}

async fn get(request: &Request) -> Result<Value> {
    let name = name(request).await?;
    Ok(describe(request, &request.actor().call(v1::GetServiceRequest { name }).await?.service.unwrap_or_default()))
}

async fn find(request: &Request) -> Result<Value> {
    let services = read_all(&request.actor(), &parent(request).await?, View::Unspecified).await?;
    let title = request.parameter("name");
    let found = services.iter().find(|service| service.title == title);
    found.map(|service| describe(request, service)).ok_or_else(|| Failure::not_found("service", title))
}

async fn update(request: &Request) -> Result<Value> {
    let name = name(request).await?;
    let source = Some(Box::pin(runnable_source(request)).await?);
    let update = v1::UpdateServiceRequest {
        name,
        source,
        paused: None,
        gateway_url: gateway_url(request),
        ..Default::default()
    };
    Ok(describe(request, &request.actor().call(update).await?.service.unwrap_or_default()))
}

async fn delete(request: &Request) -> Result<Value> {
    let name = name(request).await?;
    request.actor().call(v1::DeleteServiceRequest { name, ..Default::default() }).await?;
    Ok(json!({}))
}

async fn render(request: &Request) -> Result<Value> {
    let render = v1::RenderServiceRequest { parent: PROJECT.into(), source: Some(source(request)?) };
    Ok(serde_json::from_str(&request.actor().call(render).await?.spec).unwrap_or_default())
}

/// Clients before release 0.50 refuse `enabled`. Their only sign is the lack of a header that came with 0.49.
fn describe(request: &Request, service: &v1::Service) -> Value {
    let mut spec = spec_of(service);
    if service.paused && request.has_header("consistency") {
        spec["enabled"] = false.into();
    }
    spec
}

/// Refuses a container that could never start, because the command line shows no errors of a service.
async fn runnable_source(request: &Request) -> Result<ServiceSource> {
    if let Err(unsupported) = request.shared.containers.require_backend()
        && render(request).await.is_ok_and(|spec| spec["container"].is_object())
        && request.json::<Value>()?["enabled"] != false
    {
        return Err(unsupported.into());
    }
    source(request)
}

fn source(request: &Request) -> Result<ServiceSource> {
    let Template { template, values } = request.json()?;
    Ok(match template {
        Some(text) => ServiceSource { text, template: true, values: values.unwrap_or_default() },
        None => ServiceSource { text: request.json::<Value>()?.to_string(), ..Default::default() },
    })
}

async fn parent(request: &Request) -> Result<String> {
    if request.parameter("room").is_empty() { Ok(PROJECT.into()) } else { Ok(Box::pin(request.room()).await?.name) }
}

async fn name(request: &Request) -> Result<String> {
    Ok(format!("{}/services/{}", parent(request).await?, request.parameter("id")))
}

fn gateway_url(request: &Request) -> String {
    request.base_url().strip_suffix("/meshagent").unwrap_or_default().to_owned()
}
