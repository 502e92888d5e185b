//! Finds the service or container that publishes a port, wakes it, and connects to it.

use std::sync::Arc;
use std::time::Duration;

use conclave_edge::containers::Connection;
use conclave_edge::{Body, last_path_segment};
use conclave_proto::v1::list_services_request::View;
use conclave_proto::v1::service_status::State;
use conclave_proto::v1::{self, ServicePort, ServiceStatus};
use conclave_types::limits::MAX_PAGE_SIZE;
use http::{Request, Response, StatusCode};
use hyper::body::Incoming;
use hyper::client::conn::http1::SendRequest;
use parking_lot::Mutex;
use tokio::time::{sleep, timeout};

use crate::serve::awake::CAUSE;
use crate::serve::failure::{Failure, Result};
use crate::serve::proxy;
use crate::serve::visit::Visit;

/// Time for which a request waits for its service to start, which may include pulling an image.
const START_TIMEOUT: Duration = Duration::from_secs(60);
/// Pause before a service that does not listen is woken again.
const RETRY_PAUSE: Duration = Duration::from_millis(200);
/// Maximum number of connections to one port that are kept for further requests.
const MAX_KEPT_CONNECTIONS: usize = 64;

#[derive(Clone, Default)]
pub struct Published {
    pub port: Arc<ServicePort>,
    /// The service's resource name in the route's room.
    service: Option<String>,
    /// The id of the container that served at the time of the lookup.
    container: Option<String>,
    /// A new connection costs a call to the engine. These close with the cached port, before a server's idle timeout.
    connections: Arc<Mutex<Vec<Link>>>,
}

struct Link {
    container: String,
    sender: SendRequest<Body>,
}

impl Published {
    pub async fn find(visit: &Visit, number: u32) -> Result<Published> {
        let parent = format!("rooms/{}", visit.route.room);
        let mut request = v1::ListServicesRequest { parent, view: View::All.into(), ..Default::default() };
        loop {
            let page = visit.owner.call(request.clone()).await?;
            for found in page.services.into_iter().filter(|service| !service.paused) {
                if let Some(port) = found.ports.into_iter().find(|port| port.published && port.number == number) {
                    let service = Some(format!("{}/services/{}", request.parent, last_path_segment(&found.name)));
                    let container = found.status.as_ref().and_then(serving_container);
                    return Ok(Published { service, port: Arc::new(port), container, ..Default::default() });
                }
            }
            if page.next_page_token.is_empty() {
                return Box::pin(Published::find_container(visit, request.parent, number)).await;
            }
            request.page_token = page.next_page_token;
        }
    }

    pub async fn send(&self, visit: &mut Visit, request: Request<Body>) -> Result<Response<Incoming>> {
        let idle = self.connections.lock().extract_if(.., |link| link.sender.is_ready()).next();
        let mut link = match idle {
            Some(link) => link,
            None => {
                let late =
                    |_| Failure::new(StatusCode::GATEWAY_TIMEOUT, "the service did not start in time: try again");
                let (container, connection) = timeout(START_TIMEOUT, self.connect(visit)).await.map_err(late)??;
                Link { container, sender: proxy::handshake(connection).await? }
            }
        };
        visit.request_mark =
            visit.room.as_ref().filter(|_| self.service.is_some()).map(|room| room.begin_request(&link.container));
        let response = link.sender.send_request(request).await.map_err(proxy::broken)?;
        let mut kept = self.connections.lock();
        kept.retain(|link| !link.sender.is_closed());
        if kept.len() < MAX_KEPT_CONNECTIONS {
            kept.push(link);
        }
        Ok(response)
    }

    /// The oldest container keeps a port, so that another participant's cannot take its visitors.
    async fn find_container(visit: &Visit, parent: String, number: u32) -> Result<Published> {
        let request = v1::ListContainersRequest { parent, page_size: MAX_PAGE_SIZE, ..Default::default() };
        // The engine's error may name paths of its machine, so a visitor does not get it.
        let mut running = visit.owner.call(request).await.unwrap_or_default().containers;
        running.retain(|found| found.state() == v1::container::State::Running);
        running.sort_by_key(|found| found.create_time.map(|time| time.seconds));
        let publish = |found: v1::Container| {
            let port = ServicePort {
                number: found.ports.iter().find(|pair| pair.room_port == number)?.port,
                ..Default::default()
            };
            Some(Published { port: Arc::new(port), container: Some(found.id), ..Default::default() })
        };
        let remedy = "mark the port as published, or resume its service";
        let missing = || Failure::unavailable(format!("no service of the room publishes the port {number}: {remedy}"));
        running.into_iter().find_map(publish).ok_or_else(missing)
    }

    /// Retries only the connection. A request is never sent twice.
    async fn connect(&self, visit: &Visit) -> Result<(String, Box<dyn Connection>)> {
        if let Some(connected) = self.connect_to(visit, self.container.clone()).await {
            return Ok(connected);
        }
        let name = self.service.clone().ok_or_else(|| proxy::broken(()))?;
        let request = v1::WakeServiceRequest { name, cause: CAUSE.into() };
        loop {
            let status = Box::pin(visit.owner.call(request.clone())).await?.status.unwrap_or_default();
            if let Some(connected) = self.connect_to(visit, serving_container(&status)).await {
                return Ok(connected);
            }
            if !matches!(status.state(), State::Starting | State::Running) {
                // The service's error may name images and secrets, so a visitor does not get it.
                return Err(Failure::unavailable("the service is not running: its status gives the reason"));
            }
            sleep(RETRY_PAUSE).await;
        }
    }

    async fn connect_to(&self, visit: &Visit, container: Option<String>) -> Option<(String, Box<dyn Connection>)> {
        let name = format!("rooms/{}/containers/{}", visit.route.room, container.as_ref()?);
        container.zip(
            visit.shared.options.containers.connect(&visit.owner.project, &name, self.port.number as u16).await.ok(),
        )
    }
}

fn serving_container(status: &ServiceStatus) -> Option<String> {
    let id = if status.state() == State::Running { &status.container_id } else { &status.previous_container_id };
    (!id.is_empty()).then(|| id.clone())
}
