//! The tools for the versions of a table, and its watch.

use std::time::Duration;

use conclave_proto::v1::{
    ListTableVersionsRequest, OptimizeTableRequest, RestoreTableRequest, TableVersion, WatchTableRequest,
    WatchTableResponse,
};
use serde_json::{Value, json};

use super::streams::Reader;
use super::{PAGE_SIZE, Request, Use};
use crate::call::Call;
use crate::content::Content;
use crate::error::{Error, Result};

/// Number of the newest versions that a list shows, because the tool has no pages.
const MAX_LISTED_VERSIONS: usize = 10_000;
const MAX_CHECKOUTS: usize = 256;
const WATCH_WAIT_MS: u32 = 10_000;
/// A watch outlasts this many failures in a row, such as those while no table server runs.
const WATCH_RETRIES: usize = 60;
const RETRY_PAUSE: Duration = Duration::from_secs(1);

pub(super) async fn list(request: &Request) -> Result<Content> {
    let (name, branch) = request.table(Use::Read)?;
    let mut list = ListTableVersionsRequest { name, branch, page_size: PAGE_SIZE, ..Default::default() };
    let mut versions: Vec<TableVersion> = Vec::new();
    loop {
        let page = request.client.call(list.clone()).await?;
        versions.extend(page.versions);
        versions.drain(..versions.len().saturating_sub(MAX_LISTED_VERSIONS));
        list.page_token = page.next_page_token;
        if list.page_token.is_empty() {
            return Ok(Content::json(json!({"versions": versions.iter().map(describe).collect::<Value>()})));
        }
    }
}

/// Makes this connection read a version, until it writes to the table.
pub(super) async fn check_out(request: &Request) -> Result<Content> {
    let table = request.describe(Use::Read).await?;
    let mut checkouts = request.connection.dataset.checkouts.lock();
    if checkouts.len() >= MAX_CHECKOUTS && !checkouts.contains_key(&table.name) {
        return Err(Error::invalid(format!("a connection can check out at most {MAX_CHECKOUTS} tables")));
    }
    checkouts.insert(table.name, table.version);
    Ok(Content::empty())
}

pub(super) async fn restore(request: &Request) -> Result<Content> {
    let (name, branch) = request.table(Use::Alter)?;
    let version = request.input.version.unwrap_or(0);
    request.client.call(RestoreTableRequest { name, branch, version, ..Default::default() }).await?;
    Ok(Content::empty())
}

pub(super) async fn optimize(request: &Request) -> Result<Content> {
    let config = &request.input.config;
    let cleans_up = config["cleanup_old_versions"] == true;
    let (name, branch) =
        request.table(Use::Alter).or_else(|denied| if cleans_up { Err(denied) } else { request.table(Use::Write) })?;
    let keep_ms = config["older_than_seconds"].as_f64().filter(|_| cleans_up).map(|seconds| (seconds * 1e3) as u64);
    let keep_versions = config["retain_versions"].as_u64().unwrap_or(0);
    let done = request
        .client
        .call(OptimizeTableRequest { name, branch, keep_ms, keep_versions, ..Default::default() })
        .await?;
    let cleanup = json!({"old_versions": done.removed_versions});
    Ok(Content::json(json!({"optimized_indices": true, "cleanup_json": cleanup.to_string()})))
}

pub(super) async fn watch(request: &Request, call: &mut Call) -> Result<Content> {
    let (name, branch) = request.table(Use::Read)?;
    let mut watch =
        WatchTableRequest { name, branch, wait_ms: WATCH_WAIT_MS, format: request.format(), ..Default::default() };
    let WatchTableResponse { version, uid, inserted, .. } = request.client.call(watch.clone()).await?;
    let mut reader = Reader::open(call).await?;
    let initial = |kind: &str| json!({"kind": kind, "phase": "initial", "version": version});
    reader.send_rows(request, &inserted.unwrap_or_default(), initial("data")).await?;
    reader.send(Content::json(initial("ready"))).await?;
    (watch.after_version, watch.uid) = (version, uid);
    loop {
        let WatchTableResponse { version, deleted, updated, inserted, .. } = tokio::select! {
            changes = Box::pin(next_changes(request, &watch)) => changes?,
            stopped = reader.stopped() => return stopped.map(|()| Content::empty()),
        };
        for (change, rows) in [("deleted", deleted), ("updated", updated), ("inserted", inserted)] {
            let headers = json!({
                "kind": "data",
                "phase": "delta",
                "change_type": change,
                "version": version,
                "begin_version": watch.after_version,
                "end_version": version,
            });
            reader.send_rows(request, &rows.unwrap_or_default(), headers).await?;
        }
        watch.after_version = version;
    }
}

async fn next_changes(request: &Request, watch: &WatchTableRequest) -> Result<WatchTableResponse> {
    for _ in 0..WATCH_RETRIES {
        match request.client.call(watch.clone()).await {
            Err(error) if error.code == tonic::Code::Unavailable => tokio::time::sleep(RETRY_PAUSE).await,
            result => return Ok(result?),
        }
    }
    Ok(request.client.call(watch.clone()).await?)
}

fn describe(version: &TableVersion) -> Value {
    let metadata = json!({"operation": version.operation, "writer": version.writer, "total_rows": version.row_count});
    let timestamp = version.create_time.unwrap_or_default().to_string();
    json!({"version": version.version, "timestamp": timestamp, "metadata_json": metadata.to_string()})
}
