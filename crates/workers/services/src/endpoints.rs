//! Waits for the ports of a service, and calls its endpoints into the room.

use std::error::Error;
use std::time::Duration;

use bytes::Bytes;
use conclave_containers::{Containers, meshagent_room_name};
use conclave_edge::containers::ContainerStreams;
use conclave_proto::v1::ListParticipantsRequest;
use conclave_records::Result;
use conclave_records::fields::invalid;
use http::header::{CONTENT_TYPE, HOST};
use http::{Method, Request, StatusCode};
use http_body_util::Full;
use hyper_util::rt::TokioIo;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::json;
use tokio::time::{sleep, timeout};

use crate::goal::Goal;
use crate::records::RoomServices;
use crate::spec::Port;
use crate::tokens;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(8);
/// Probes are a twentieth of the time since the start apart, within these bounds.
const MIN_CONTAINER_PAUSE_MS: u64 = 20;
const MIN_EXTERNAL_PAUSE_MS: u64 = 500;
const MAX_PAUSE_MS: u64 = 5_000;
/// The characters that are escaped in a segment of a URL's path.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.');

/// The result of a request. Its error is a text for the service's owner.
type Reply<T> = std::result::Result<T, Box<dyn Error + Send + Sync>>;

pub struct Endpoints<'a> {
    pub room: &'a RoomServices,
    pub containers: &'a Containers,
    pub goal: &'a Goal,
    /// Empty for an external service.
    pub container_id: &'a str,
}

impl Endpoints<'_> {
    /// Returns once all ports have answered. Until then, `obstacle` describes the latest failure.
    pub async fn wait_until_ready(&self, start_ms: u64, obstacle: &mut String) {
        let min_pause_ms = if self.container_id.is_empty() { MIN_EXTERNAL_PAUSE_MS } else { MIN_CONTAINER_PAUSE_MS };
        for (number, port) in self.goal.spec.ports() {
            while let Err(error) = self.probe(number, port).await {
                *obstacle = format!("port {number} is not ready: {:.500}", error.to_string());
                let pause_ms =
                    (self.room.actor.edge.now_ms().saturating_sub(start_ms) / 20).clamp(min_pause_ms, MAX_PAUSE_MS);
                sleep(Duration::from_millis(pause_ms)).await;
            }
        }
    }

    /// Returns the service's identities that are in the room.
    pub async fn present_identities(&self) -> Result<Vec<String>> {
        let mut request = ListParticipantsRequest { parent: self.room.path(), ..Default::default() };
        let mut present = Vec::new();
        loop {
            let page = Box::pin(self.room.actor.call(request.clone())).await?;
            present.extend(page.participants.into_iter().map(|participant| participant.identity));
            present.retain(|identity| self.goal.spec.tokens().any(|token| token.identity == *identity));
            if page.next_page_token.is_empty() {
                return Ok(present);
            }
            request.page_token = page.next_page_token;
        }
    }

    /// Posts `room.call` to each endpoint whose identity is not `present`. Returns the first refusal.
    pub async fn call_into_room(&self, present: &[String]) -> Result<Option<String>> {
        let RoomServices { actor, room, .. } = self.room;
        for (number, port) in self.goal.spec.ports() {
            for endpoint in port.endpoints.as_deref().unwrap_or_default() {
                let Some(token) = endpoint.meshagent.as_ref().filter(|token| !present.contains(&token.identity)) else {
                    continue;
                };
                let room_name = meshagent_room_name(&actor.edge, &actor.project, room).await?;
                let room_url = self.room_url(&room_name)?;
                let token = tokens::sign(self.room, &self.goal.service, token).await?;
                let data = json!({"room_name": room_name, "room_url": room_url, "token": token, "arguments": {}});
                let body = json!({"event": "room.call", "data": data}).to_string();
                if let Err(error) = self.send(Method::POST, number, &endpoint.path, body.into()).await {
                    return Ok(Some(format!("the call to {} failed: {error}", endpoint.path)));
                }
            }
        }
        Ok(None)
    }

    fn room_url(&self, room_name: &str) -> Result<String> {
        let own = self.goal.service.gateway_url.trim_end_matches('/');
        let gateway = if self.container_id.is_empty() && !own.is_empty() { own } else { self.containers.gateway_url() };
        if gateway.is_empty() {
            return Err(invalid("gateway_url", "is missing: update the service with the address of Conclave"));
        }
        Ok(format!("{}/meshagent/rooms/{}", gateway.replacen("http", "ws", 1), utf8_percent_encode(room_name, ESCAPED)))
    }

    async fn probe(&self, number: u16, port: &Port) -> Reply<()> {
        if let Some(path) = &port.liveness {
            return self.send(Method::GET, number, path, Bytes::new()).await;
        }
        let is_used = port.published == Some(true) || !port.endpoints.as_deref().unwrap_or_default().is_empty();
        if is_used && !self.container_id.is_empty() {
            self.containers.connect(&self.room.actor.project, &self.container(), number).await?;
        }
        Ok(())
    }

    async fn send(&self, method: Method, port: u16, path: &str, body: Bytes) -> Reply<()> {
        let url = self.goal.spec.url().unwrap_or_default() + path;
        let request = Request::builder().method(method).uri(url).header(CONTENT_TYPE, "application/json").body(body)?;
        let answered = timeout(REQUEST_TIMEOUT, Box::pin(self.exchange(port, request))).await;
        let status = answered.map_err(|_| "the service did not answer in time")??;
        if status.is_success() { Ok(()) } else { Err(format!("the service answered {status}").into()) }
    }

    async fn exchange(&self, port: u16, mut request: Request<Bytes>) -> Reply<StatusCode> {
        let actor = &self.room.actor;
        if self.container_id.is_empty() {
            return Ok(actor.edge.outgoing().open(request).await?.status());
        }
        request.headers_mut().insert(HOST, format!("localhost:{port}").parse()?);
        let stream = self.containers.connect(&actor.project, &self.container(), port).await?;
        let (mut sender, connection) = hyper::client::conn::http1::handshake(TokioIo::new(stream)).await?;
        tokio::select! {
            biased;
            response = sender.send_request(request.map(Full::new)) => Ok(response?.status()),
            Err(error) = connection => Err(error.into()),
        }
    }

    fn container(&self) -> String {
        format!("{}/containers/{}", self.room.path(), self.container_id)
    }
}
