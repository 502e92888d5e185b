//! Implements `conclave room container …`.

mod images;
mod streams;

use anyhow::Result;
use conclave_client::Client;
use conclave_proto::v1::container_input::Log;
use conclave_proto::v1::container_mount::Source;
use conclave_proto::v1::{self, container};
use conclave_types::limits::MAX_PAGE_SIZE;
use serde_json::{Value, json};

use self::streams::Streams;
use super::access_output::{self, optional, time};
use super::service_records::{print_deleted, word};
use super::{print, rooms};
use crate::flags::{ClientFlags, ContainerArgs, ContainerCommand, Output, RunContainerArgs};

const COLUMNS: [&str; 9] =
    ["id", "image", "state", "exit_code", "service", "creator", "create_time", "ports", "exit_reason"];

pub async fn run(flags: &ClientFlags, command: ContainerCommand) -> Result<()> {
    let client = flags.connect().await?;
    let streams = |target| Streams::new(flags, &client, name(&target));
    let container = match command {
        ContainerCommand::Run(arguments) => return start(flags, &client, *arguments).await,
        ContainerCommand::Image { command } => return Box::pin(images::run(&client, flags.output, command)).await,
        ContainerCommand::List { room } => return list(&client, flags.output, rooms::name(&room)).await,
        ContainerCommand::Logs { target, follow, tail } => {
            return streams(target).print_log(Log { follow, tail }).await;
        }
        ContainerCommand::Forward { target, ports } => return streams(target).forward(flags.output, ports).await,
        ContainerCommand::Exec { target, terminal, command } => {
            std::process::exit(streams(target).exec(command, terminal.then(streams::terminal_size)).await?)
        }
        ContainerCommand::Wait(target) => std::process::exit(wait(&client, name(&target)).await?),
        ContainerCommand::Delete(end) => {
            client
                .call(v1::DeleteContainerRequest { name: name(&end.target), force: end.force, ..Default::default() })
                .await?;
            return print_deleted(flags.output, &end.target.id);
        }
        ContainerCommand::Stop(end) => {
            client.call(v1::StopContainerRequest { name: name(&end.target), force: end.force }).await?.container
        }
        ContainerCommand::Get(target) => get(&client, name(&target), false).await?,
    };
    access_output::one(flags.output, &COLUMNS, record(&container.unwrap_or_default()))
}

async fn start(flags: &ClientFlags, client: &Client, arguments: RunContainerArgs) -> Result<()> {
    let kinds = [
        (&arguments.files, Source::RoomFolder as fn(String) -> Source, false),
        (&arguments.read_only_files, Source::RoomFolder, true),
        (&arguments.project_files, Source::ProjectFolder, false),
        (&arguments.read_only_project_files, Source::ProjectFolder, true),
    ];
    let mounts = kinds.into_iter().flat_map(|(texts, source, read_only)| {
        texts.iter().map(move |text| v1::ContainerMount { read_only, ..mount(text, source) })
    });
    let port = |&(room_port, port): &(u16, u16)| v1::ContainerPort { port: port.into(), room_port: room_port.into() };
    let request = v1::RunContainerRequest {
        parent: rooms::name(&arguments.room),
        mounts: mounts.collect(),
        ports: arguments.port.iter().map(port).collect(),
        memory_mib: arguments.memory_mib.unwrap_or(0),
        cpu_millis: arguments.cpu_millis.unwrap_or(0),
        stop_seconds: arguments.stop_seconds.unwrap_or(0),
        id: arguments.id.unwrap_or_default(),
        image: arguments.image,
        command: arguments.command,
        working_dir: arguments.workdir.unwrap_or_default(),
        environment: arguments.env.into_iter().collect(),
        logins: arguments.logins.login,
        token: arguments.with_token.unwrap_or_default(),
        writable_root: arguments.writable_root,
        private: arguments.private,
        ..Default::default()
    };
    let container = client.call(request).await?.container.unwrap_or_default();
    if arguments.wait {
        Streams::new(flags, client, container.name.clone()).print_log(Log { follow: true, tail: None }).await?;
        std::process::exit(wait(client, container.name).await?);
    }
    match flags.output {
        Output::Table => print::line(&container.id),
        Output::Json => access_output::one(Output::Json, &COLUMNS, record(&container)),
    }
}

/// Returns the last state of a container that was removed, while its log is kept.
async fn get(client: &Client, name: String, wait: bool) -> Result<Option<v1::Container>> {
    match client.call(v1::GetContainerRequest { name: name.clone(), wait }).await {
        Err(error) if error.reason == Some(v1::ErrorReason::RecordNotFound) => {
            Ok(Some(client.call(v1::ReadContainerLogRequest { name, tail: 1 }).await?.removed.ok_or(error)?))
        }
        found => Ok(found?.container),
    }
}

async fn wait(client: &Client, name: String) -> Result<i32> {
    loop {
        let found = get(client, name.clone(), true).await?;
        if let Some(ended) = found.filter(|found| found.state() == container::State::Exited) {
            if !ended.exit_reason.is_empty() {
                eprintln!("{}", ended.exit_reason.replace(char::is_control, " "));
            }
            return Ok(ended.exit_code);
        }
    }
}

async fn list(client: &Client, output: Output, parent: String) -> Result<()> {
    // A room has fewer containers than one page holds.
    let page =
        client.call(v1::ListContainersRequest { parent, page_size: MAX_PAGE_SIZE, ..Default::default() }).await?;
    access_output::list(output, &COLUMNS, page.containers.iter().map(record))
}

fn mount(text: &str, source: fn(String) -> Source) -> v1::ContainerMount {
    let (path, folder) = text.split_once('=').unwrap_or((text, ""));
    let source = Some(source(folder.into()));
    v1::ContainerMount { path: path.into(), source, ..Default::default() }
}

fn name(target: &ContainerArgs) -> String {
    format!("{}/containers/{}", rooms::name(&target.room), target.id)
}

fn record(container: &v1::Container) -> Vec<Value> {
    vec![
        json!(container.id),
        json!(container.image),
        word(container.state().as_str_name()),
        json!(container.exit_time.map(|_| container.exit_code)),
        optional(&container.service),
        json!(container.creator),
        time(container.create_time),
        container.ports.iter().map(|pair| format!("{}:{}", pair.room_port, pair.port)).collect(),
        optional(&container.exit_reason),
    ]
}
