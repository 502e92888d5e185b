//! Turns the output of a room's services into entries of the type `otel.log`, the only type that the command line prints.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use conclave_edge::containers::{Output, Target};
use conclave_edge::to_json;
use conclave_proto::v1::{Container, ListContainersRequest, container};
use conclave_types::limits::MAX_PAGE_SIZE;
use futures::channel::mpsc;
use futures::stream::{self, BoxStream};
use futures::{SinkExt, StreamExt, TryStreamExt};
use serde_json::{Value, json};
use tokio::task::JoinSet;
use tokio_util::task::AbortOnDropHandle;

use crate::connection::Connection;
use crate::content::Content;
use crate::error::{Error, Result};

/// No longer than the shortest backoff, for which a crashed container stays.
const POLL: Duration = Duration::from_secs(1);
const MAX_LINE_BYTES: usize = 64 << 10;
/// The words with which Python's logging starts a line.
const SEVERITIES: [&str; 5] = ["DEBUG", "INFO", "WARNING", "ERROR", "CRITICAL"];

/// Returns the entries from now on, or none if the caller may not read the logs of containers.
pub fn follow(connection: Arc<Connection>) -> BoxStream<'static, Content> {
    let grants = &connection.grants;
    let is_granted = ["use_containers", "logs"].iter().all(|switch| grants.require("containers", switch).is_ok());
    if grants.is_meshagent_token && !is_granted {
        return stream::empty().boxed();
    }
    let (tx, entries) = mpsc::channel(0);
    entries.take_until(AbortOnDropHandle::new(tokio::spawn(discover(connection, tx)))).boxed()
}

async fn discover(connection: Arc<Connection>, entries: mpsc::Sender<Content>) {
    let actor = connection.shared.edge.own_actor(&connection.caller.project);
    let request =
        ListContainersRequest { parent: connection.room.clone(), page_size: MAX_PAGE_SIZE, ..Default::default() };
    let mut known: Option<BTreeSet<String>> = None;
    let mut tasks = JoinSet::new();
    loop {
        if let Ok(mut page) = Box::pin(actor.call(request.clone())).await {
            page.containers.retain(|found| !found.service.is_empty() && found.state() != container::State::Created);
            for found in page.containers.iter().filter(|found| known.iter().all(|known| !known.contains(&found.id))) {
                let target = Target::Log { follow: true, tail: known.is_none().then_some(0) };
                tasks.spawn(forward(connection.clone(), found.clone(), target, entries.clone()));
            }
            known = Some(page.containers.into_iter().map(|found| found.id).collect());
        }
        while tasks.try_join_next().is_some() {}
        tokio::time::sleep(POLL).await;
    }
}

async fn forward(
    connection: Arc<Connection>,
    from: Container,
    target: Target,
    mut entries: mpsc::Sender<Content>,
) -> Result<()> {
    let caller = crate::containers::actor(&connection).caller().await?;
    let mut log = connection.shared.containers.attach(caller, from.name, target).await?.output;
    let mut unsent = Vec::new();
    let mut is_open = true;
    while is_open {
        match log.try_next().await? {
            Some(Output::Bytes(bytes)) => unsent.extend_from_slice(&bytes),
            _ => is_open = false,
        }
        let whole_lines = unsent.iter().rposition(|byte| *byte == b'\n').map_or(0, |newline| newline + 1);
        let end = if is_open && unsent.len() - whole_lines < MAX_LINE_BYTES { whole_lines } else { unsent.len() };
        if end > 0 {
            let entry = entry(
                &from.service,
                &String::from_utf8_lossy(unsent.drain(..end).as_slice()),
                connection.shared.edge.now_ms(),
            );
            entries.send(entry).await.map_err(|_| Error::disconnected())?;
        }
    }
    Ok(())
}

fn entry(service: &str, text: &str, now_ms: u64) -> Content {
    let record = |line: &str| {
        let (severity, text) =
            line.split_once(':').filter(|(word, _)| SEVERITIES.contains(word)).unwrap_or(("INFO", line));
        json!({"timeUnixNano": format!("{now_ms}000000"), "severityText": severity, "body": {"stringValue": text}})
    };
    let resource = json!({"attributes": [{"key": "service.name", "value": {"stringValue": service}}]});
    let records: Value = text.lines().map(record).collect();
    let logs = json!({"resourceLogs": [{"resource": resource, "scopeLogs": [{"logRecords": records}]}]});
    Content::binary(json!({"type": "otel.log"}), to_json(&logs).into())
}
