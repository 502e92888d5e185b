//! Finds the service that publishes a port, wakes it, and connects to it.

use std::sync::Arc;
use std::time::Duration;

use conclave_edge::containers::Connection;
use conclave_edge::{Body, last_path_segment};
use conclave_proto::v1::list_services_request::View;
use conclave_proto::v1::service_status::State;
use conclave_proto::v1::{ListServicesRequest, RouteRule, ServicePort, WakeServiceRequest};
use http::{Request, Response, StatusCode};
use hyper::body::Incoming;
use hyper::client::conn::http1::SendRequest;
use parking_lot::Mutex;
use tokio::time::{sleep, timeout};

use super::awake::CAUSE;
use super::failure::{Failure, Result};
use super::visit::{Audience, SILENCE, Visit};
use super::{proxy, queue};
use crate::rules::below;

const QUEUE_ANNOTATION: &str = "meshagent.request.queue";
const VALIDATION_ANNOTATION: &str = "meshagent.request.validation.method";
/// Time for which a request waits for its service to start, which may include pulling an image.
const START_TIMEOUT: Duration = Duration::from_secs(60);
/// Pause before a service that does not listen is woken again.
const RETRY_PAUSE: Duration = Duration::from_millis(200);
/// Maximum number of connections to one port that are kept for further requests.
const MAX_KEPT_CONNECTIONS: usize = 64;

#[derive(Clone)]
pub struct Published {
    /// The service's resource name in the route's room.
    service: String,
    port: Arc<ServicePort>,
    /// The container that has last accepted a connection.
    container: Option<String>,
    /// A new connection costs a call to the engine. These close with the cached port, before a server's idle timeout.
    connections: Arc<Mutex<Vec<SendRequest<Body>>>>,
}

pub async fn answer(mut visit: Box<Visit>, rule: &RouteRule, number: u32, body: Body) -> Result<Response<Body>> {
    let recent = visit.shared.awake.recent_port(&visit.route, number);
    let published = match &recent {
        Some(published) => published.clone(),
        None => Box::pin(find(&visit, number)).await?,
    };
    let port = published.port.clone();
    let prefix = if rule.strip_prefix { rule.path.as_str() } else { "" };
    let path = below(&visit.path, prefix).unwrap_or_default().to_owned();
    let validation =
        annotation(&port, &path, VALIDATION_ANNOTATION).or(visit.route.annotations.get(VALIDATION_ANNOTATION));
    let audience = match validation.map(String::as_str) {
        None => port.public.into(),
        Some("bearer") => Audience::Room,
        Some(_) => {
            let text = format!("{VALIDATION_ANNOTATION} can only be bearer; incoming webhooks verify signatures");
            return Err(Failure::new(StatusCode::NOT_IMPLEMENTED, text));
        }
    };
    visit.admit(audience).await?;
    // Storing a cached port again could keep it for ever.
    if let (None, Some(room)) = (recent, &visit.room) {
        room.ports.lock().insert(number, published.clone());
    }
    if let Some(queue) = annotation(&port, &path, QUEUE_ANNOTATION) {
        return Box::pin(queue::send_wrapped(&visit, queue, body)).await;
    }
    let exchange = Box::pin(async {
        let request = proxy::request(&visit, &port.url, prefix, body)?;
        if !port.url.is_empty() {
            return proxy::send_outside(&visit, request).await;
        }
        send(&visit, &published, request).await
    });
    let silent = |_| Failure::new(StatusCode::GATEWAY_TIMEOUT, "the service did not answer in time");
    let response = tokio::select! {
        response = timeout(SILENCE, exchange) => response.map_err(silent)??,
        () = visit.interrupted() => return Err(Failure::unavailable("the gateway stops, or the credential has ended")),
    };
    proxy::respond(visit, response)
}

/// Returns an annotation of the longest endpoint that covers the path and has it, or else of the port.
fn annotation<'a>(port: &'a ServicePort, path: &str, key: &str) -> Option<&'a String> {
    let covering = port.endpoints.iter().filter(|endpoint| below(path, &endpoint.path).is_some());
    let values = covering.filter_map(|endpoint| Some((endpoint.path.len(), endpoint.annotations.get(key)?)));
    values.max().map(|(_, value)| value).or(port.annotations.get(key))
}

async fn find(visit: &Visit, number: u32) -> Result<Published> {
    let parent = format!("rooms/{}", visit.route.room);
    let mut request = ListServicesRequest { parent, view: View::All.into(), ..Default::default() };
    loop {
        let page = visit.owner.call(request.clone()).await?;
        for service in page.services.into_iter().filter(|service| !service.paused) {
            if let Some(port) = service.ports.into_iter().find(|port| port.published && port.number == number) {
                let service = format!("{}/services/{}", request.parent, last_path_segment(&service.name));
                return Ok(Published { service, port: Arc::new(port), container: None, connections: Arc::default() });
            }
        }
        if page.next_page_token.is_empty() {
            let remedy = "mark the port as published, or resume its service";
            return Err(Failure::unavailable(format!("no service of the room publishes the port {number}: {remedy}")));
        }
        request.page_token = page.next_page_token;
    }
}

async fn send(visit: &Visit, published: &Published, request: Request<Body>) -> Result<Response<Incoming>> {
    let idle = published.connections.lock().extract_if(.., |sender| sender.is_ready()).next();
    let mut sender = match idle {
        Some(sender) => sender,
        None => {
            let late = |_| Failure::new(StatusCode::GATEWAY_TIMEOUT, "the service did not start in time: try again");
            let connection = timeout(START_TIMEOUT, connect(visit, published)).await.map_err(late)??;
            proxy::handshake(connection).await?
        }
    };
    let response = sender.send_request(request).await.map_err(proxy::broken)?;
    let mut kept = published.connections.lock();
    kept.retain(|sender| !sender.is_closed());
    if kept.len() < MAX_KEPT_CONNECTIONS {
        kept.push(sender);
    }
    Ok(response)
}

/// Retries only the connection. A request is never sent twice.
async fn connect(visit: &Visit, published: &Published) -> Result<Box<dyn Connection>> {
    let number = published.port.number;
    let containers = &visit.shared.options.containers;
    if let Some(container) = &published.container
        && let Ok(connection) = containers.connect(&visit.owner.project, container, number as u16).await
    {
        return Ok(connection);
    }
    loop {
        let request = WakeServiceRequest { name: published.service.clone(), cause: CAUSE.into() };
        let status = Box::pin(visit.owner.call(request)).await?.status.unwrap_or_default();
        match status.state() {
            State::Starting => {}
            State::Running => {
                let container = format!("rooms/{}/containers/{}", visit.route.room, status.container_id);
                if let Ok(connection) = containers.connect(&visit.owner.project, &container, number as u16).await {
                    if let Some(room) = &visit.room
                        && let Some(cached) = room.ports.lock().get_mut(&number)
                        && cached.service == published.service
                    {
                        cached.container = Some(container);
                    }
                    return Ok(connection);
                }
            }
            // The service's error may name images and secrets, so a visitor does not get it.
            _ => return Err(Failure::unavailable("the service is not running: its status gives the reason")),
        }
        sleep(RETRY_PAUSE).await;
    }
}
