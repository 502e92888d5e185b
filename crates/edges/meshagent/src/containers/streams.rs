//! The tools `logs` and `exec`.

use bytes::Bytes;
use conclave_edge::containers::{Attachment, Input, Output, Target};
use conclave_proto::v1::GetImageJobRequest;
use futures::channel::mpsc;
use futures::{SinkExt, TryStreamExt};
use serde::Deserialize;
use serde_json::json;

use super::{SECTION, Subject, actor};
use crate::call::{self, Call};
use crate::connection::Connection;
use crate::content::Content;
use crate::error::{Error, Result};

const BYTES: u8 = 1;
const STANDARD_ERROR: u8 = 2;
const STATUS: u8 = 3;
const RESIZE: u8 = 4;
const KILL: u8 = 5;
const END_OF_INPUT: u8 = 255;
const MAX_LINE_BYTES: usize = 64 << 10;
const TERMINAL: (u16, u16) = (80, 24);

#[derive(Deserialize)]
struct Start {
    #[serde(flatten)]
    subject: Subject,
    #[serde(default)]
    follow: bool,
    #[serde(default)]
    command: Vec<String>,
    #[serde(default)]
    tty: bool,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct InputHeaders {
    channel: u8,
    width: u16,
    height: u16,
}

pub async fn logs(Call { connection, input, output, .. }: &mut Call) -> Result<Content> {
    if connection.grants.is_meshagent_token {
        connection.grants.require(SECTION, "logs")?;
    }
    let start = read_start(input).await?;
    let closed = async { while matches!(input.next().await, Ok(Some(_))) {} };
    tokio::select! {
        sent = Box::pin(send_log(connection, start, Lines { output, unsent: Vec::new() })) => sent?,
        () = closed => {}
    }
    output.open().await.map(|()| Content::close())
}

async fn send_log(connection: &Connection, Start { subject, follow, .. }: Start, mut lines: Lines<'_>) -> Result<()> {
    let name = subject.name(connection);
    if subject.is_job() {
        let mut log_offset = 0;
        loop {
            let progress =
                actor(connection).call(GetImageJobRequest { name: name.clone(), log_offset, wait: follow }).await?;
            let job = progress.job.unwrap_or_default();
            lines.push((progress.log + job.error.as_str()).as_bytes()).await?;
            log_offset = progress.next_log_offset;
            if job.done || !follow {
                return lines.send(lines.unsent.len()).await;
            }
        }
    }
    let caller = actor(connection).caller().await?;
    let mut log = connection.shared.containers.attach(caller, name, Target::Log { follow, tail: None }).await?.output;
    lines.output.open().await?;
    while let Some(Output::Bytes(bytes)) = log.try_next().await? {
        lines.push(&bytes).await?;
    }
    lines.send(lines.unsent.len()).await
}

/// Sends whole lines of valid UTF-8, because clients decode each chunk by itself and end it with a newline.
struct Lines<'a> {
    output: &'a mut call::Output,
    unsent: Vec<u8>,
}

impl Lines<'_> {
    async fn push(&mut self, bytes: &[u8]) -> Result<()> {
        let before = self.unsent.len();
        self.unsent.extend_from_slice(bytes);
        let starts_character = |byte: &u8| byte & 0xC0 != 0x80;
        let end = match bytes.iter().rposition(|byte| *byte == b'\n') {
            Some(newline) => before + newline + 1,
            None if before < MAX_LINE_BYTES => 0,
            None => before + bytes.iter().rposition(starts_character).unwrap_or(bytes.len()),
        };
        self.send(end).await
    }

    async fn send(&mut self, end: usize) -> Result<()> {
        self.output.open().await?;
        let text = String::from_utf8_lossy(self.unsent.drain(..end).as_slice()).into_owned();
        if text.is_empty() { Ok(()) } else { self.output.send(chunk(BYTES, text.into())).await }
    }
}

pub async fn exec(Call { connection, input, output, .. }: &mut Call) -> Result<Content> {
    let Start { subject, command, tty, .. } = read_start(input).await?;
    let is_admin = connection.grants.require("admin", "config").is_ok();
    let actor = if is_admin { connection.caller.actor_with_scopes(&["admin"]) } else { actor(connection) };
    let target = Target::Exec { command, terminal: tty.then_some(TERMINAL) };
    let caller = actor.caller().await?;
    let Attachment { input: program, output: mut printed } =
        connection.shared.containers.attach(caller, subject.name(connection), target).await?;
    output.open().await?;
    let printing = async {
        loop {
            match printed.try_next().await?.ok_or_else(Error::disconnected)? {
                Output::Bytes(bytes) => output.send(chunk(BYTES, bytes)).await?,
                Output::StandardError(bytes) => output.send(chunk(STANDARD_ERROR, bytes)).await?,
                Output::Exit(status) => return Ok::<_, Error>(status),
            }
        }
    };
    let status = tokio::select! {
        status = printing => status?,
        Err(error) = feed(input, program) => return Err(error),
    };
    output.send(chunk(STATUS, json!({"status": status}).to_string().into())).await?;
    Ok(Content::close())
}

/// Passes the client's input on.
async fn feed(input: &mut call::Input, mut program: mpsc::Sender<Input>) -> Result<()> {
    while let Some(content) = input.next().await? {
        let InputHeaders { channel, width, height } = content.parse()?;
        // A program may close its input, and go on writing.
        let _ = match channel {
            BYTES => program.send(Input::Bytes(content.data)).await,
            RESIZE => program.send(Input::Resize { width, height }).await,
            END_OF_INPUT => program.send(Input::End).await,
            KILL => program.send(Input::Kill).await,
            _ => return Err(Error::invalid("channel must be 1, 4, 5 or 255")),
        };
    }
    Ok(())
}

async fn read_start(input: &mut call::Input) -> Result<Start> {
    let missing = || Error::invalid("the tool takes a stream whose first chunk has the kind \"start\"");
    input.next().await?.ok_or_else(missing)?.parse()
}

fn chunk(channel: u8, bytes: Bytes) -> Content {
    Content::binary(json!({"channel": channel}), bytes)
}
