//! Uploads and downloads the files of the project's storage.

use std::sync::Arc;

use axum::extract::{Path, Request, State};
use conclave_edge::containers::{PROJECT_STORAGE, project_storage};
use conclave_edge::files::{self, Disposition};
use conclave_edge::{Body, web};
use conclave_proto::v1::CredentialKind;
use http::{Method, Response, StatusCode};

use super::{Failure, Result};
use crate::{Shared, login};

pub async fn answer(
    State(shared): State<Arc<Shared>>,
    Path(project): Path<String>,
    request: Request,
) -> Response<Body> {
    let operation = shared.edge.operation("project_storage", request.headers());
    let answer = Box::pin(transfer(&shared, &project, request));
    operation.answer(async { answer.await.unwrap_or_else(Failure::response) }).await
}

async fn transfer(shared: &Shared, project: &str, request: Request) -> Result<Response<Body>> {
    let (head, body) = request.into_parts();
    let refused = |status| Failure::new(status, "the project's storage needs an API key");
    let credential = web::bearer(&head.headers).ok_or_else(|| refused(StatusCode::UNAUTHORIZED))?;
    let caller = login::authenticate(&shared.edge, credential, Some(project)).await?;
    if caller.kind != CredentialKind::ApiKey {
        return Err(refused(StatusCode::FORBIDDEN));
    }
    let path = web::query(&head.uri, "path").ok_or_else(|| Failure::invalid("path is missing"))?;
    let name = format!("rooms/{PROJECT_STORAGE}/files/{}", path.trim_start_matches('/'));
    let client = caller.actor().client()?;
    if head.method != Method::POST {
        return Ok(files::respond(&client, &name, &head.method, &head.headers, Disposition::Inline).await?);
    }
    project_storage(&caller.actor()).await?;
    files::receive(&client, name, &head.headers, Body::new(body)).await?;
    Ok(web::json(StatusCode::OK, &serde_json::json!({})))
}
