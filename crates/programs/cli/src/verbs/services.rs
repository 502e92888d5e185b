//! Implements `conclave services …`.

mod logs;

use anyhow::{Context, Result, bail};
use conclave_client::Client;
use conclave_network::Network;
use conclave_proto::v1::list_services_request::View;
use conclave_proto::v1::service_status::State;
use conclave_proto::v1::{self, Service, ServiceSource};
use serde_json::{Value, json};

use super::access_output::{self, optional, time};
use super::service_records::{parent, print_deleted, print_details, row, word};
use super::{payload, print};
use crate::flags::services::{ServiceArgs, ServicesCommand, SourceArgs};
use crate::flags::{ClientFlags, Output};

const COLUMNS: [&str; 7] = ["room", "id", "paused", "state", "restarts", "container", "error"];
/// Number of columns that the answer to a change fills.
const STORED_COLUMNS: usize = 3;

pub async fn run(flags: &ClientFlags, command: ServicesCommand) -> Result<()> {
    let client = flags.connect().await?;
    let output = flags.output;
    match command {
        ServicesCommand::Deploy { source, paused, if_absent, gateway_url } => {
            let gateway_url = gateway_url.map_or_else(|| own_url(flags), Ok)?;
            let (parent, source) = read_source(source)?;
            let request = v1::CreateServiceRequest {
                parent,
                source: Some(source),
                paused,
                replace: !if_absent,
                gateway_url,
                ..Default::default()
            };
            let service = client.call(request).await?.service.unwrap_or_default();
            check_update(&client, &service.name).await?;
            print_stored(output, Some(service))
        }
        ServicesCommand::Render(source) => {
            let (parent, source) = read_source(source)?;
            print_spec(&client.call(v1::RenderServiceRequest { parent, source: Some(source) }).await?.spec)
        }
        ServicesCommand::List { room } => list(&client, output, parent(room.as_ref())).await,
        ServicesCommand::Get(target) => print_state(output, get(&client, &target).await?),
        ServicesCommand::Spec(target) => print_spec(&get(&client, &target).await?.spec),
        ServicesCommand::Logs(target) => logs::print(&client, output, &target).await,
        ServicesCommand::Wake(target) => {
            wake(&client, &target).await?;
            print_state(output, get(&client, &target).await?)
        }
        ServicesCommand::Restart(target) => {
            client.call(v1::RestartServiceRequest { name: name(&target), ..Default::default() }).await?;
            print_state(output, get(&client, &target).await?)
        }
        ServicesCommand::Run { target, environment } => {
            let environment = environment.into_iter().collect();
            let started = client
                .call(v1::StartServiceContainerRequest { name: name(&target), environment, ..Default::default() })
                .await?;
            access_output::one(output, &["container"], vec![json!(started.container_id)])
        }
        ServicesCommand::Pause(target) => {
            let request = v1::UpdateServiceRequest { name: name(&target), paused: Some(true), ..Default::default() };
            print_stored(output, client.call(request).await?.service)
        }
        ServicesCommand::Resume(target) => {
            // An imported service has no address of this cluster yet.
            let has_url = !get(&client, &target).await?.gateway_url.is_empty();
            let gateway_url = if has_url { String::new() } else { own_url(flags)? };
            let request = v1::UpdateServiceRequest {
                name: name(&target),
                paused: Some(false),
                gateway_url,
                source: None,
                ..Default::default()
            };
            print_stored(output, client.call(request).await?.service)
        }
        ServicesCommand::Delete(target) => {
            client.call(v1::DeleteServiceRequest { name: name(&target), ..Default::default() }).await?;
            print_deleted(output, &target.id)
        }
    }
}

async fn get(client: &Client, target: &ServiceArgs) -> Result<Service> {
    Ok(client.call(v1::GetServiceRequest { name: name(target) }).await?.service.unwrap_or_default())
}

/// Waits briefly for a new version that replaces a running one, and fails if it cannot start.
async fn check_update(client: &Client, name: &str) -> Result<()> {
    let found = client.call(v1::GetServiceRequest { name: name.into() }).await?.service;
    if found.and_then(|found| found.status).is_none_or(|status| status.previous_container_id.is_empty()) {
        return Ok(());
    }
    let status = client
        .call(v1::WakeServiceRequest { name: name.into(), cause: String::new() })
        .await?
        .status
        .unwrap_or_default();
    match status.state() {
        State::Backoff => bail!(
            "the new version has failed, and the old one still runs: {}",
            status.error.replace(char::is_control, " ")
        ),
        State::Starting => eprintln!("the old version runs until the new one is ready"),
        _ => {}
    }
    Ok(())
}

async fn list(client: &Client, output: Output, parent: String) -> Result<()> {
    let request = v1::ListServicesRequest { parent, view: View::All.into(), ..Default::default() };
    let records = client.list_all(request, |page| page.services.iter().map(record).collect()).await?;
    access_output::list(output, &COLUMNS, records)
}

async fn wake(client: &Client, target: &ServiceArgs) -> Result<()> {
    let request = v1::WakeServiceRequest { name: name(target), cause: String::new() };
    loop {
        let status = client.call(request.clone()).await?.status.unwrap_or_default();
        match status.state() {
            State::Running => return Ok(()),
            State::Starting if status.error.is_empty() => eprintln!("waiting for a worker to start the service"),
            State::Starting => eprintln!("waiting: {}", status.error.replace(char::is_control, " ")),
            State::Backoff => {
                bail!("the service has failed, and will be restarted: {}", status.error.replace(char::is_control, " "))
            }
            State::Stopped | State::Unspecified => bail!("the service is paused or runs on demand: resume or run it"),
        }
    }
}

/// Returns the parent and the text. A template need not be valid YAML, so its `kind` is found without parsing.
fn read_source(SourceArgs { room, file, values }: SourceArgs) -> Result<(String, ServiceSource)> {
    let path = || file.display().to_string();
    let text = conclave_types::text::decode(&payload::read_file(&file).with_context(path)?).with_context(path)?;
    if let Some((key, _)) = values.iter().find(|(key, _)| !contains_name(&text, key)) {
        bail!("{} does not use the value {key:?}: correct its name, or leave it out", path());
    }
    let names_template = |line: &str| {
        let words = line.split([':', ' ', '\t', '"', '\'', ',', '{']).filter(|word| !word.is_empty());
        words.take(2).eq(["kind", "ServiceTemplate"])
    };
    let template = !values.is_empty() || text.split(['\n', '\r']).any(names_template);
    Ok((format!("rooms/{room}"), ServiceSource { text, template, values: values.into_iter().collect() }))
}

/// True if `name` occurs in `text` other than as part of a longer name.
fn contains_name(text: &str, name: &str) -> bool {
    let continues = |character: char| character.is_alphanumeric() || character == '_';
    text.match_indices(name)
        .any(|(at, _)| !text[..at].ends_with(continues) && !text[at + name.len()..].starts_with(continues))
}

fn own_url(flags: &ClientFlags) -> Result<String> {
    let scheme = if matches!(flags.network()?, Network::System) { "http" } else { "https" };
    Ok(format!("{scheme}://{}", flags.address.rsplit("://").next().unwrap_or_default()))
}

fn name(target: &ServiceArgs) -> String {
    format!("rooms/{}/services/{}", target.room, target.id)
}

fn record(service: &Service) -> Vec<Value> {
    let status = service.status.clone().unwrap_or_default();
    let state = word(status.state().as_str_name());
    let container = optional(&status.container_id);
    row(
        &service.name,
        vec![json!(service.paused), state, json!(status.restart_count), container, optional(&status.error)],
    )
}

fn print_stored(output: Output, service: Option<Service>) -> Result<()> {
    let record = record(&service.unwrap_or_default());
    access_output::one(output, &COLUMNS[..STORED_COLUMNS], record[..STORED_COLUMNS].to_vec())
}

fn print_state(output: Output, service: Service) -> Result<()> {
    let record = record(&service);
    let status = service.status.unwrap_or_default();
    let more = vec![
        ("name", json!(service.title)),
        ("ports", service.ports.iter().map(|port| port.number).collect()),
        ("start_time", time(status.start_time)),
        ("restart_time", time(status.restart_time)),
        ("exit_code", json!(status.exit_code)),
        ("previous_container", optional(&status.previous_container_id)),
    ];
    print_details(output, &COLUMNS, record, more)
}

fn print_spec(spec: &str) -> Result<()> {
    let spec =
        serde_json::from_str(spec).ok().context("the spec of a project's service needs a token for all rooms")?;
    print::line(print::document(&spec)?.trim_end())
}
