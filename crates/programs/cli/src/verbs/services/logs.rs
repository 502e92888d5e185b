//! Implements `conclave services logs`.

use anyhow::Result;
use conclave_client::Client;
use conclave_proto::v1::{self, ErrorReason, ServiceLog};
use serde_json::json;

use crate::flags::Output;
use crate::flags::services::ServiceArgs;
use crate::verbs::access_output::{self, optional, time};
use crate::verbs::print;

const COLUMNS: [&str; 6] = ["container", "run", "create_time", "exit_code", "exit_reason", "log"];
const LINES: u32 = 10_000;

pub async fn print(client: &Client, output: Output, target: &ServiceArgs) -> Result<()> {
    let logs = read(client, target).await?.into_iter().map(|found| (found.container.unwrap_or_default(), found.log));
    if output == Output::Json {
        let record = |(from, log): (v1::Container, String)| {
            let code = from.exit_time.map(|_| from.exit_code);
            vec![
                json!(from.id),
                json!(from.run),
                time(from.create_time),
                json!(code),
                optional(&from.exit_reason),
                json!(log),
            ]
        };
        return access_output::list(output, &COLUMNS, logs.map(record));
    }
    for (from, log) in logs {
        print::line(&format!("== {} started at {}", from.id, from.create_time.unwrap_or_default()))?;
        log.lines().try_for_each(print::line)?;
        if from.exit_time.is_some() {
            print::line(
                format!("== ended with status {}; {}", from.exit_code, from.exit_reason).trim_end_matches("; "),
            )?;
        }
    }
    Ok(())
}

/// Reads the present containers first, so that one which is removed meanwhile is among the kept logs.
async fn read(client: &Client, target: &ServiceArgs) -> Result<Vec<ServiceLog>> {
    let request = v1::ListContainersRequest { parent: format!("rooms/{}", target.room), ..Default::default() };
    let mut present = client.list_all(request, |page| page.containers).await?;
    present.retain(|found| found.service == target.id && found.state() != v1::container::State::Created);
    present.sort_by_key(|found| found.create_time.map(|time| time.seconds));
    let mut newest = Vec::new();
    for container in present {
        match client.call(v1::ReadContainerLogRequest { name: container.name.clone(), tail: LINES }).await {
            Err(error) if error.reason == Some(ErrorReason::RecordNotFound) => {}
            read => newest.push(ServiceLog { container: Some(container), log: read?.log }),
        }
    }
    let request = v1::ListServiceLogsRequest { parent: super::name(target), ..Default::default() };
    let kept = client.list_all(request, |page| page.logs).await?;
    let id = |log: &ServiceLog| log.container.as_ref().map(|container| container.id.clone());
    newest.retain(|new| kept.iter().all(|old| id(old) != id(new)));
    Ok([kept, newest].concat())
}
