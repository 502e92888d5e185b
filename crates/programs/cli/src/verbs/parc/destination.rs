//! Writes an imported room through a gateway's parc edge.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, Result, anyhow};
use conclave_client::Client;
use conclave_edge::web::read_body;
use conclave_types::text::trim_invisible;
use http::header::AUTHORIZATION;
use http::{Method, Request, Response, StatusCode};
use serde::Deserialize;
use serde_json::{Value, json};
use tonic::body::Body;
use tonic::transport::Channel;
use tower::ServiceExt;

use super::{Room, encode, parse_answer};
use crate::flags::ClientFlags;

/// Limits of one request, which the edge turns into one commit. A larger row is sent alone.
const MAX_BATCH_ROWS: usize = 20;
const MAX_BATCH_BYTES: usize = 256 << 10;
const MAX_ANSWER_BYTES: usize = 1 << 20;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);

pub struct Destination {
    gateway: Channel,
    /// The Conclave credential, which is optional if the gateway lets anyone create rooms.
    credential: Option<String>,
}

/// The tokens of a new room.
#[derive(Deserialize)]
pub struct Tokens {
    #[serde(rename = "token")]
    pub room: String,
    #[serde(rename = "view_token")]
    pub view: String,
    #[serde(skip)]
    pub agents: BTreeMap<String, String>,
}

impl Destination {
    pub fn new(flags: &ClientFlags) -> Result<Destination> {
        let gateway = Client::connect_lazy_over(&flags.network()?, &flags.address)?.channel();
        Ok(Destination { gateway, credential: flags.token.as_deref().map(|token| trim_invisible(token).to_owned()) })
    }

    /// Creates the room and fills it. After a failure or Ctrl-C, deletes it again, so that the import can be repeated.
    pub async fn write_room(&self, id: &str, room: &Room) -> Result<Tokens> {
        let mut tokens = self.create(id, &room.meta).await.context("cannot create the room on the gateway")?;
        let path = format!("/{}", encode(id));
        let filled = tokio::select! {
            filled = self.fill(&path, room, &mut tokens) => filled,
            Ok(()) = tokio::signal::ctrl_c() => Err(anyhow!("interrupted")),
        };
        let Err(error) = filled else { return Ok(tokens) };
        let deleted = self.send(Method::DELETE, &path, Some(&tokens.room), &json!({})).await;
        Err(error.context(match deleted.and_then(|response| parse_answer(&response)) {
            Ok(_) => "nothing was imported".to_owned(),
            Err(_) => format!("a partial copy remains; send DELETE /parc/rooms{path} with the token {}", tokens.room),
        }))
    }

    async fn create(&self, id: &str, meta: &Value) -> Result<Tokens> {
        let response =
            self.send(Method::POST, "", self.credential.as_deref(), &json!({"id": id, "meta": meta})).await?;
        let answer = parse_answer(&response).map_err(|error| match response.status() {
            StatusCode::CONFLICT => anyhow!("{error}; choose another id with --as"),
            StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => {
                anyhow!("{error}; give an admin's token with --token or CONCLAVE_TOKEN, for the cluster at --address")
            }
            _ => error,
        })?;
        Ok(serde_json::from_value(answer)?)
    }

    async fn fill(&self, room_path: &str, room: &Room, tokens: &mut Tokens) -> Result<()> {
        let path = format!("{room_path}/import");
        for (section, rows) in &room.sections {
            let mut written = 0;
            while written < rows.len() {
                let batch = first_batch(&rows[written..]);
                let response = self.send(Method::POST, &path, Some(&tokens.room), &json!({*section: batch})).await?;
                let place = || format!("cannot write rows {} to {} of {section}", written + 1, written + batch.len());
                let mut answer = parse_answer(&response).with_context(place)?;
                let new: Option<BTreeMap<String, String>> = serde_json::from_value(answer["tokens"].take())?;
                tokens.agents.extend(new.unwrap_or_default());
                written += batch.len();
            }
        }
        Ok(())
    }

    /// Sends a request to `path` below `/parc/rooms`.
    async fn send(
        &self,
        method: Method,
        path: &str,
        token: Option<&str>,
        body: &Value,
    ) -> Result<Response<bytes::Bytes>> {
        let mut request = Request::builder().method(method).uri(format!("/parc/rooms{path}"));
        if let Some(token) = token {
            request = request.header(AUTHORIZATION, format!("Bearer {token}"));
        }
        let response = self.gateway.clone().oneshot(request.body(Body::new(body.to_string()))?);
        let response = tokio::time::timeout(REQUEST_TIMEOUT, response).await.context("the gateway does not answer")?;
        let (head, body) = response.context("cannot reach the gateway; check --address")?.into_parts();
        Ok(Response::from_parts(head, read_body(body, MAX_ANSWER_BYTES).await?))
    }
}

/// Returns the leading rows that fit into one request. `rows` must not be empty.
fn first_batch(rows: &[Value]) -> &[Value] {
    let mut bytes = 0;
    let fitting = rows.iter().take(MAX_BATCH_ROWS).take_while(|row| {
        bytes += row.to_string().len();
        bytes <= MAX_BATCH_BYTES
    });
    &rows[..fitting.count().max(1)]
}
