//! Opens streams to a container's log, to a further program in it, and to its ports.

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use conclave_auth::{AccessibleRooms, Claims, NEVER, Role};
use conclave_backends::{Exec, ExecOutput, Logs, Process, TerminalSize};
use conclave_client::ClientError;
use conclave_edge::containers::{Attachment, Connection, ContainerStreams, Input, Output, Target};
use conclave_edge::{Caller, refusal};
use conclave_proto::status::ApiError;
use conclave_proto::v1::{ErrorReason, ListApiKeysRequest};
use futures::channel::mpsc;
use futures::future::BoxFuture;
use futures::stream::{self, BoxStream};
use futures::{FutureExt, SinkExt, StreamExt, TryStreamExt};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tonic::Code;

use crate::engine::Engine;
use crate::error::{failure, need, of_backend};
use crate::name::{HOLDS_SECRETS, Name, SEALED, label, to_message};
use crate::service::CONTAINERS;
use crate::{Containers, Result, folders, logs, run};

const KILL_AGAIN_AFTER: Duration = Duration::from_secs(2);
const KILL_ATTEMPTS: usize = 4;
const READ_BYTES: usize = 64 << 10;
/// Interval at which a stream verifies its credential, and counts as activity in its room.
const RECHECK: Duration = Duration::from_secs(10);

type Outputs = BoxStream<'static, Result<Output>>;
/// The output, and the work that delivers the input.
type Ends = (Outputs, BoxFuture<'static, ()>);

impl ContainerStreams for Containers {
    fn require_backend(&self) -> Result<()> {
        self.options().map(drop)
    }

    fn attach(&self, caller: Caller, name: String, target: Target) -> BoxFuture<'_, Result<Attachment>> {
        Box::pin(async move {
            let name = Name::parse(&caller.project, &name)?;
            authorize(&caller, &name, &target)?;
            let engine = self.engine().await?;
            let permit = engine.edge.acquire_wait_permit(&caller.project, &caller.name)?;
            let (input, inputs) = mpsc::channel(1);
            let (output, feeding) = open(&engine, &caller, &name, target, inputs).await?;
            let beside = async move {
                let _permit = permit;
                tokio::select! {
                    error = feeding.then(|()| pending()) => error,
                    error = Box::pin(supervise(engine, caller, name)) => error,
                }
            };
            Ok(Attachment { input, output: until_failure(output, beside.boxed()) })
        })
    }

    fn connect(&self, project: &str, name: &str, port: u16) -> BoxFuture<'_, Result<Box<dyn Connection>>> {
        let name = Name::parse(project, name);
        Box::pin(async move {
            let connection = self.engine().await?.backend.connect(&name?.key(), port).await.map_err(of_backend)?;
            Ok(Box::new(connection) as Box<dyn Connection>)
        })
    }
}

/// Polls `beside` along with the output, and ends the output with its error.
pub fn until_failure(output: Outputs, beside: BoxFuture<'static, ClientError>) -> Outputs {
    let next = |(mut output, mut beside): (Outputs, BoxFuture<'static, ClientError>)| async move {
        let item = tokio::select! {
            biased;
            error = &mut beside => Err(error),
            item = output.try_next() => item,
        };
        item.map(|item| item.map(|item| (item, (output, beside))))
    };
    stream::try_unfold((output, beside), next).boxed()
}

fn authorize(caller: &Caller, name: &Name, target: &Target) -> Result<()> {
    need(caller.covers(&name.room), "a grant for this room")?;
    let claims = Claims {
        project: caller.project.parse::<conclave_types::ProjectId>().map_err(refusal)?,
        participant: caller.name.parse::<conclave_types::ParticipantName>().map_err(refusal)?,
        role: Role::default(),
        rooms: AccessibleRooms::All,
        rights: caller.rights(),
        expires: NEVER,
        makers: Vec::new(),
        issued_for: None,
    };
    match target {
        Target::Log { .. } => need(claims.may_read_records(CONTAINERS), "manage.read=containers"),
        _ => need(claims.may_write_records(CONTAINERS), "manage=containers"),
    }
}

async fn open(
    engine: &Arc<Engine>,
    caller: &Caller,
    name: &Name,
    target: Target,
    inputs: mpsc::Receiver<Input>,
) -> Result<Ends> {
    let key = name.key();
    match target {
        Target::Log { follow, tail } => {
            let log = match engine.backend.logs(&key, Logs { follow, tail }).await {
                Ok(log) => log,
                Err(error) => {
                    let kept = Box::pin(logs::kept_instead(engine, name, tail, of_backend(error))).await?;
                    stream::iter([Ok(kept.log.into())]).boxed()
                }
            };
            Ok((log.map_ok(Output::Bytes).map_err(of_backend).boxed(), pending().boxed()))
        }
        Target::Exec { command, terminal } => {
            let found = engine.get(name).await?;
            if label(&found, SEALED) == "true" {
                let keys = Box::pin(
                    caller.actor().call(ListApiKeysRequest { parent: format!("projects/{}", caller.project) }),
                )
                .await;
                need(keys.is_ok(), "an API key, for a container with rights over the project")?;
            }
            let may_see_all = label(&found, HOLDS_SECRETS) != "true" || caller.rights().own_room();
            need(may_see_all, "admin, keys and secrets, for a container with secrets")?;
            let container = to_message(&found);
            let is_open = !container.private || container.creator == caller.name;
            let is_admin = caller.scopes.iter().any(|scope| scope == "admin");
            need(is_open || is_admin, "admin, for another participant's private container")?;
            let terminal = terminal.map(|(width, height)| TerminalSize { width, height });
            folders::catch_up(engine, &key).await;
            let mark = uuid::Uuid::new_v4().to_string();
            let process = engine
                .backend
                .exec(&key, Exec { command, terminal, mark: Some(mark.clone()) })
                .await
                .map_err(of_backend)?;
            let output = of_process(process, inputs, kill(engine.clone(), key.clone(), mark).boxed());
            Ok((saving_files_before_exit(output, engine.clone(), key), pending().boxed()))
        }
        Target::Port(port) => Ok(of_connection(engine.backend.connect(&key, port).await.map_err(of_backend)?, inputs)),
    }
}

fn saving_files_before_exit(output: Outputs, engine: Arc<Engine>, key: String) -> Outputs {
    let saving = output.and_then(move |item| {
        let (engine, key) = (engine.clone(), key.clone());
        async move {
            if matches!(item, Output::Exit(_)) {
                folders::catch_up(&engine, &key).await;
            }
            Ok(item)
        }
    });
    saving.boxed()
}

/// Returns only after a failure. Repeats the attempt, because the program may not have started yet.
async fn kill(engine: Arc<Engine>, key: String, mark: String) -> ClientError {
    for _ in 0..KILL_ATTEMPTS {
        if let Err(error) = conclave_backends::kill(&*engine.backend, &key, &mark).await {
            return of_backend(error);
        }
        tokio::time::sleep(KILL_AGAIN_AFTER).await;
    }
    failure(
        ErrorReason::ContainerFailed,
        "the program goes on, because it has cleared its environment or changed its user: stop the container",
    )
}

fn of_process(
    mut process: Process,
    mut inputs: mpsc::Receiver<Input>,
    kill: BoxFuture<'static, ClientError>,
) -> Outputs {
    let feeding = async move {
        while let Some(input) = inputs.next().await {
            // A program may close its input, and go on writing.
            let _ = match input {
                Input::Bytes(bytes) => process.input.send(conclave_backends::Input::Bytes(bytes)).await,
                Input::Resize { width, height } => {
                    process.input.send(conclave_backends::Input::Resize(TerminalSize { width, height })).await
                }
                Input::End => process.input.close().await,
                Input::Kill => return kill.await,
            };
        }
        process.input.disconnect();
        pending().await
    };
    let output = process.output.map_err(of_backend).map_ok(|output| match output {
        ExecOutput::Stdout(bytes) => Output::Bytes(bytes),
        ExecOutput::Stderr(bytes) => Output::StandardError(bytes),
        ExecOutput::Exit(code) => Output::Exit(code),
    });
    until_failure(output.boxed(), feeding.boxed())
}

fn of_connection(connection: Box<dyn conclave_backends::Connection>, mut inputs: mpsc::Receiver<Input>) -> Ends {
    let (reader, mut writer) = tokio::io::split(connection);
    let output = stream::try_unfold(reader, |mut reader| async move {
        let mut bytes = BytesMut::with_capacity(READ_BYTES);
        let read = reader.read_buf(&mut bytes).await;
        read.map(|count| (count > 0).then(|| (Output::Bytes(bytes.freeze()), reader)))
    });
    let feeding = async move {
        while let Some(Input::Bytes(bytes)) = inputs.next().await {
            writer.write_all(&bytes).await?;
        }
        writer.shutdown().await
    };
    let output = output.map_err(|error| failure(ErrorReason::ContainerUnreachable, &error.to_string()));
    (output.boxed(), feeding.map(drop).boxed())
}

/// Keeps the room's run active. Returns when the credential ends or the gateway stops.
async fn supervise(engine: Arc<Engine>, mut caller: Caller, name: Name) -> ClientError {
    loop {
        tokio::select! {
            () = engine.edge.closing().cancelled() => return refusal(ApiError::draining()),
            Ok(()) = caller.revocations.changed() => {}
            () = tokio::time::sleep(RECHECK) => {}
        }
        match caller.check().await {
            Err(error) if error.code == Code::Unauthenticated => return error,
            // The next round tries again.
            _ => drop(run::start_run(&engine, &name).await),
        }
    }
}
