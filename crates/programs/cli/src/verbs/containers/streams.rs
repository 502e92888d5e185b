//! Follows a container's log, runs programs in it, and forwards ports to it.

use std::io::{Read, Write, stderr, stdin, stdout};

use anyhow::{Context, Result};
use conclave_client::{Client, ClientError};
use conclave_containers::ATTACH_METHOD;
use conclave_proto::codec::MessageCodec;
use conclave_proto::v1::container_input::{Exec, Log, Target, Terminal};
use conclave_proto::v1::{ContainerInput, ContainerOutput, GetContainerRequest};
use conclave_types::text::trim_invisible;
use futures::stream::{self, BoxStream, StreamExt};
use http::uri::PathAndQuery;
use rustix::termios::{OptionalActions, Termios, tcgetattr, tcgetwinsize, tcsetattr};
use serde_json::json;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::signal::unix::{SignalKind, signal};
use tonic::{Request, Streaming};

use crate::flags::{ClientFlags, Output};
use crate::verbs::print;

const READ_BYTES: usize = 64 << 10;
/// The character with which a terminal ends a program's input.
const END_OF_INPUT: u8 = 4;

/// Opens streams to one container.
#[derive(Clone)]
pub struct Streams {
    flags: Box<ClientFlags>,
    client: Client,
    name: String,
}

impl Streams {
    pub fn new(flags: &ClientFlags, client: &Client, name: String) -> Streams {
        Streams { flags: Box::new(flags.clone()), client: client.clone(), name }
    }

    pub async fn print_log(&self, log: Log) -> Result<()> {
        print_all(self.open(Target::Log(log), None, stream::empty().boxed()).await?).await.map(drop)
    }

    /// Returns the program's exit status.
    pub async fn exec(&self, command: Vec<String>, terminal: Option<Terminal>) -> Result<i32> {
        let mut input = standard_input();
        if terminal.is_some() {
            let mut changes = signal(SignalKind::window_change())?;
            let sizes = stream::poll_fn(move |context| changes.poll_recv(context));
            let sizes = sizes.map(|()| ContainerInput { terminal: Some(terminal_size()), ..Default::default() });
            input = stream::select(input.chain(stream::iter([data(vec![END_OF_INPUT])])), sizes).boxed();
        }
        let _raw = terminal.and_then(|_| RawMode::enter());
        let output = self.open(Target::Exec(Exec { command }), terminal, input).await?;
        print_all(output).await?.context("the stream ended before the program")
    }

    pub async fn forward(&self, output: Output, (local, port): (u16, u16)) -> Result<()> {
        self.client.call(GetContainerRequest { name: self.name.clone(), wait: false }).await?;
        let listener =
            TcpListener::bind(("127.0.0.1", local)).await.with_context(|| format!("cannot listen on port {local}"))?;
        let address = listener.local_addr()?.to_string();
        print::line(&match output {
            Output::Table => format!("Forwarding {address} to port {port}"),
            Output::Json => print::json_line(&json!({"address": address, "port": port})),
        })?;
        loop {
            let relaying = self.clone().relay(listener.accept().await?.0, port);
            tokio::spawn(async move { relaying.await.unwrap_or_else(|error| eprintln!("error: {error:#}")) });
        }
    }

    async fn relay(mut self, connection: TcpStream, port: u16) -> Result<()> {
        // On a shared connection, a few streams that are not read would hold up all others.
        self.client = self.flags.connect().await?;
        connection.set_nodelay(true)?;
        let (reader, mut writer) = connection.into_split();
        let input = stream::unfold(reader, |mut reader| async move {
            let mut bytes = Vec::with_capacity(READ_BYTES);
            (reader.read_buf(&mut bytes).await.ok()? > 0).then(|| (data(bytes), reader))
        });
        let mut output = self.open(Target::Port(port.into()), None, input.boxed()).await?;
        while let Some(message) = output.message().await.map_err(ClientError::from)? {
            writer.write_all(&message.data).await?;
        }
        Ok(())
    }

    async fn open(
        &self,
        target: Target,
        terminal: Option<Terminal>,
        input: BoxStream<'static, ContainerInput>,
    ) -> Result<Streaming<ContainerOutput>> {
        let first = ContainerInput { name: self.name.clone(), target: Some(target), terminal, ..Default::default() };
        let mut request = Request::new(Messages(stream::iter([first]).chain(input).boxed()));
        let token = trim_invisible(self.flags.token.as_deref().unwrap_or_default());
        request.metadata_mut().insert("authorization", format!("Bearer {token}").parse()?);
        let mut grpc = tonic::client::Grpc::new(self.client.channel());
        grpc.ready().await?;
        let response = grpc.streaming(request, PathAndQuery::from_static(ATTACH_METHOD), MessageCodec::default()).await;
        Ok(response.map_err(ClientError::from)?.into_inner())
    }
}

/// Hides the stream's lifetime, with which the compiler cannot prove that a call is `Send`.
struct Messages(BoxStream<'static, ContainerInput>);

impl futures::Stream for Messages {
    type Item = ContainerInput;

    fn poll_next(
        mut self: std::pin::Pin<&mut Self>,
        context: &mut std::task::Context<'_>,
    ) -> std::task::Poll<Option<ContainerInput>> {
        self.0.poll_next_unpin(context)
    }
}

pub fn terminal_size() -> Terminal {
    let size = tcgetwinsize(stdout()).ok().filter(|size| size.ws_col > 0);
    size.map_or(Terminal { width: 80, height: 24 }, |size| Terminal {
        width: size.ws_col.into(),
        height: size.ws_row.into(),
    })
}

/// Passes every key to the container's terminal, until it is dropped.
struct RawMode(Termios);

impl RawMode {
    fn enter() -> Option<RawMode> {
        let before = tcgetattr(stdin()).ok()?;
        let mut raw = before.clone();
        raw.make_raw();
        tcsetattr(stdin(), OptionalActions::Now, &raw).ok().map(|()| RawMode(before))
    }
}

impl Drop for RawMode {
    fn drop(&mut self) {
        // This fails only if the terminal is gone.
        let _ = tcsetattr(stdin(), OptionalActions::Now, &self.0);
    }
}

fn standard_input() -> BoxStream<'static, ContainerInput> {
    let read = || {
        let mut bytes = vec![0; READ_BYTES];
        let count = stdin().read(&mut bytes).ok().filter(|count| *count > 0)?;
        bytes.truncate(count);
        Some((data(bytes), ()))
    };
    stream::unfold((), move |()| async move { tokio::task::spawn_blocking(read).await.ok().flatten() }).boxed()
}

fn data(bytes: Vec<u8>) -> ContainerInput {
    ContainerInput { data: bytes.into(), ..Default::default() }
}

/// Returns the exit status, if the stream has one.
async fn print_all(mut output: Streaming<ContainerOutput>) -> Result<Option<i32>> {
    while let Some(message) = output.message().await.map_err(ClientError::from)? {
        stdout().write_all(&message.data).and_then(|()| stdout().flush())?;
        stderr().write_all(&message.standard_error)?;
        if message.exit_code.is_some() {
            return Ok(message.exit_code);
        }
    }
    Ok(None)
}
