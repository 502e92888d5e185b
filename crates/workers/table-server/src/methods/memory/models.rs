//! Calls the operator's models through the model proxy, which counts the tokens for the caller's project.

use std::fmt::Display;
use std::time::Duration;

use bytes::Bytes;
use conclave_client::ClientError;
use conclave_edge::{Body, HttpService, refusal};
use conclave_proto::status::ApiError;
use conclave_proto::v1::ErrorReason;
use futures::future::BoxFuture;
use http::header::CONTENT_TYPE;
use http_body_util::Full;
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::time::timeout;
use tower::ServiceExt;

use super::{Result, Visit};

const ANSWER_TIMEOUT: Duration = Duration::from_secs(120);
const MAX_ANSWER_BYTES: usize = 16 << 20;
/// Embedding models refuse long texts.
const MAX_EMBEDDED_BYTES: usize = 2_000;

/// The models that the operator lets memories use.
pub struct MemoryModels {
    pub proxy: HttpService,
    /// Models that extract facts and describe images. The first is the default.
    pub chat: Vec<String>,
    pub embedding: Option<String>,
}

#[derive(Deserialize)]
struct Embedding {
    #[serde(default)]
    index: usize,
    embedding: Vec<f32>,
}

/// Returns one vector for each text.
pub(super) async fn embed(visit: &Visit, model: &str, mut texts: Vec<String>) -> Result<Vec<Vec<f32>>> {
    texts.iter_mut().for_each(|text| text.truncate(text.floor_char_boundary(MAX_EMBEDDED_BYTES)));
    let answer = post(visit, "embeddings", json!({"model": model, "input": texts})).await?;
    let mut items = Vec::<Embedding>::deserialize(&answer["data"]).map_err(failed)?;
    if items.len() != texts.len() {
        return Err(failed(format!("it gave {} embeddings for {} texts", items.len(), texts.len())));
    }
    items.sort_by_key(|item| item.index);
    Ok(items.into_iter().map(|item| item.embedding).collect())
}

/// Sends a request to a path of OpenAI's API.
pub(super) fn post<'a>(visit: &'a Visit, path: &'a str, body: Value) -> BoxFuture<'a, Result<Value>> {
    Box::pin(async move {
        let caller = Box::pin(visit.ctx.actor().caller()).await?;
        let request = http::Request::post(format!("/models/openai/v1/{path}")).header(CONTENT_TYPE, "application/json");
        let request = request.header("conclave-room", visit.name.split('/').nth(1).unwrap_or_default());
        let request =
            request.extension(caller).body(Body::new(Full::new(Bytes::from(body.to_string())))).map_err(failed)?;
        let Ok(response) =
            timeout(ANSWER_TIMEOUT, visit.models.proxy.clone().oneshot(request)).await.map_err(failed)?;
        let status = response.status();
        let answer = conclave_edge::web::read_body(response.into_body(), MAX_ANSWER_BYTES).await.map_err(failed)?;
        if !status.is_success() {
            return Err(failed(format!("{status}: {}", String::from_utf8_lossy(&answer))));
        }
        serde_json::from_slice(&answer).map_err(failed)
    })
}

pub(super) fn failed(cause: impl Display) -> ClientError {
    let cause = cause.to_string();
    refusal(ApiError::new(ErrorReason::ModelFailed, format!("the memory's model gave no usable answer: {cause:.300}")))
}
