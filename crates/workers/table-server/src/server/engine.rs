//! Starts a room's engine, exchanges messages with it, and kills it.
//!
//! An engine runs tenants' SQL, so it gets neither the environment nor the streams of the server, and each wait for it
//! and each of its messages is bounded. It confines itself and reports progress before it reads its first message.

use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use bytes::Bytes;
use conclave_proto::internal::v1::engine_input::Kind as Input;
use conclave_proto::internal::v1::engine_output::Kind as Output;
use conclave_proto::internal::v1::{EngineInput, EngineOutput};
use prost::Message;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::UnixStream;
use tokio::time::timeout;
use tracing::{info, warn};
use uuid::Uuid;

use super::{Failure, Options};
use crate::unavailable;

/// Time after its limit in which an engine can end a call by itself, and so keep its local files.
const KILL_GRACE: Duration = Duration::from_secs(2);
/// Maximum size of an engine's message: a response and the heads of its changes.
const MAX_MESSAGE_BYTES: u64 = 5 << 20;
/// Size of the part of an engine's standard error that is logged.
const MAX_LOGGED_BYTES: u64 = 64 << 10;

/// A running engine. Dropping it kills the process and removes its files.
pub struct Engine {
    socket: BufReader<UnixStream>,
    process: Option<Child>,
    folder: PathBuf,
    time_limit: Duration,
    memory_bytes: u64,
    /// True once the engine has sent a message, which it does before it runs any call.
    has_started: bool,
}

impl Engine {
    pub fn start(options: &Options) -> io::Result<Engine> {
        let &Options { time_limit, memory_bytes, .. } = options;
        let (socket, input) = socket_pair()?;
        let (errors, error_output) = socket_pair()?;
        let folder = options.cache.join(Uuid::new_v4().simple().to_string());
        let process = Command::new(&options.program)
            .arg("engine")
            .arg(&folder)
            .args([memory_bytes.to_string(), time_limit.as_millis().to_string()])
            .env_clear()
            .env("TMPDIR", &folder)
            // Ctrl-C must reach only the server, or a call would seem to have crashed its engine.
            .process_group(0)
            .stdin(input)
            .stdout(Stdio::null())
            .stderr(error_output)
            .spawn()?;
        tokio::spawn(log_errors(errors, process.id()));
        Ok(Engine { socket, process: Some(process), folder, time_limit, memory_bytes, has_started: false })
    }

    pub fn folder(&self) -> &Path {
        &self.folder
    }

    pub fn pid(&self) -> Option<u32> {
        self.process.as_ref().map(Child::id)
    }

    /// Sends a message. If the engine has died before, the call is not to blame, and is repeated.
    pub async fn send(&mut self, input: Input) -> Result<(), Failure> {
        let message = EngineInput { kind: Some(input) }.encode_to_vec();
        let framed = [&(message.len() as u32).to_be_bytes()[..], &message].concat();
        match timeout(self.time_limit + KILL_GRACE, self.socket.write_all(&framed)).await {
            Ok(Ok(())) => Ok(()),
            // The next engine would fail to start too, so `receive` refuses the call.
            Ok(Err(_)) if !self.has_started => Ok(()),
            _ => Err(Failure::Repeat(unavailable("the room's engine takes no input"))),
        }
    }

    pub async fn receive(&mut self) -> Result<Output, Failure> {
        let size = bytes::Buf::get_u32(&mut self.read_bytes(4).await?);
        let message = EngineOutput::decode(self.read_bytes(size.into()).await?);
        self.has_started = true;
        message.ok().and_then(|message| message.kind).ok_or_else(|| self.crashed())
    }

    /// Reads exactly `size_bytes` bytes.
    pub async fn read_bytes(&mut self, size_bytes: u64) -> Result<Bytes, Failure> {
        if size_bytes > MAX_MESSAGE_BYTES {
            return Err(self.crashed());
        }
        let mut bytes = vec![0; size_bytes as usize];
        match timeout(self.time_limit + KILL_GRACE, self.socket.read_exact(&mut bytes)).await {
            Ok(Ok(_)) => Ok(bytes.into()),
            Ok(Err(_)) => Err(self.crashed()),
            Err(_) => {
                let limit = self.time_limit;
                Err(Failure::limit(
                    "time",
                    format!("the call ran longer than {limit:?} (tables.time_limit); split the work"),
                ))
            }
        }
    }

    fn crashed(&self) -> Failure {
        if !self.has_started {
            warn!(engine = self.pid(), "conclave-tables ends at its start: see the errors that this engine reported");
            return Failure::Refused(unavailable("conclave-tables cannot start; the table server's log has the cause"));
        }
        let message = format!(
            "the room's engine ended during the call, which had no effect; most likely it needed more than {} MiB \
             (tables.memory_mib), so work on fewer rows at once",
            self.memory_bytes >> 20
        );
        Failure::limit("memory", message)
    }
}

/// Returns the server's end and the engine's.
fn socket_pair() -> io::Result<(BufReader<UnixStream>, OwnedFd)> {
    let (ours, theirs) = std::os::unix::net::UnixStream::pair()?;
    ours.set_nonblocking(true)?;
    Ok((BufReader::new(UnixStream::from_std(ours)?), theirs.into()))
}

/// Logs an engine's standard error until the engine ends.
async fn log_errors(mut errors: BufReader<UnixStream>, engine: u32) {
    let mut lines = (&mut errors).take(MAX_LOGGED_BYTES).split(b'\n');
    while let Ok(Some(line)) = lines.next_segment().await {
        info!(engine, line = ?String::from_utf8_lossy(&line), "an engine has reported an error");
    }
    let _ = tokio::io::copy_buf(&mut errors, &mut tokio::io::sink()).await;
}

impl Drop for Engine {
    fn drop(&mut self) {
        let Some(mut process) = self.process.take() else { return };
        let folder = std::mem::take(&mut self.folder);
        // Each step fails only if the engine has done it already.
        let _ = process.kill();
        if let Ok(runtime) = tokio::runtime::Handle::try_current() {
            runtime.spawn_blocking(move || {
                let _ = process.wait();
                let _ = std::fs::remove_dir_all(folder);
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use std::fs::{self, Permissions};
    use std::os::unix::fs::PermissionsExt;

    use conclave_proto::v1::ErrorReason;

    use super::*;

    /// Returns the reason with which a call is refused by an engine that has sent `outputs`, and has ended.
    async fn refusal_after(outputs: &[Output]) -> Option<ErrorReason> {
        let folder = tempfile::tempdir().unwrap();
        let program = folder.path().join("engine");
        let framed = outputs.iter().flat_map(|output| {
            let message = EngineOutput { kind: Some(output.clone()) }.encode_to_vec();
            (message.len() as u32).to_be_bytes().into_iter().chain(message)
        });
        let escaped = String::from_iter(framed.map(|byte| format!("\\{byte:03o}")));
        fs::write(&program, format!("#!/bin/sh\nprintf '{escaped}' >&0\nexit 1\n")).unwrap();
        fs::set_permissions(&program, Permissions::from_mode(0o700)).unwrap();
        let minute = Duration::from_secs(60);
        let cache = folder.path().to_owned();
        let options =
            Options { program, cache, lease: minute, time_limit: minute, memory_bytes: 1 << 30, max_rooms: 1 };
        let mut engine = Engine::start(&options).unwrap();
        engine.process.as_mut().unwrap().wait().unwrap();
        engine.send(Input::Snapshot("any".into())).await.unwrap();
        loop {
            match engine.receive().await {
                Ok(_) => {}
                Err(Failure::Refused(error)) => return error.reason,
                Err(Failure::Repeat(_)) => return None,
            }
        }
    }

    #[tokio::test]
    async fn call_is_blamed_for_the_end_of_an_engine_only_if_that_had_started() {
        assert_eq!(refusal_after(&[]).await, Some(ErrorReason::TablesUnavailable));
        assert_eq!(refusal_after(&[Output::Progress(true)]).await, Some(ErrorReason::SqlLimit));
    }
}
