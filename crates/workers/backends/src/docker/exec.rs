//! Starts another program in a running container.

use bollard::container::LogOutput;
use bollard::exec::{StartExecOptions, StartExecResults};
use bollard::models::ExecConfig;
use bollard::query_parameters::ResizeExecOptions;
use futures::{FutureExt, StreamExt, TryStreamExt, future, stream};

use super::PAUSE;
use super::engine::{Client, failure};
use crate::{BackendError, Exec, ExecOutput, Process, TerminalSize, streams};

pub async fn start(client: &Client, container: &str, exec: Exec) -> Result<Process, BackendError> {
    let tty = exec.terminal.is_some();
    let config = ExecConfig {
        attach_stdin: Some(true),
        attach_stdout: Some(true),
        attach_stderr: Some(true),
        tty: Some(tty),
        env: exec.mark.as_ref().map(|mark| vec![format!("{}={mark}", crate::kill::MARK)]),
        cmd: Some(exec.command_or_shell()),
        ..Default::default()
    };
    let id = client.create_exec(container, config).await.map_err(failure)?.id;
    let started = client.start_exec(&id, Some(StartExecOptions { tty, ..Default::default() })).await;
    let StartExecResults::Attached { output, input } = started.map_err(failure)? else {
        return Err(BackendError::Failed("the engine did not attach to the program".into()));
    };
    // The engine resets the connection if the program leaves input unread. The exit code tells whether it has ended.
    let output = output.take_while(|piece| future::ready(piece.is_ok())).map_err(failure).map_ok(|piece| match piece {
        LogOutput::StdErr { message } => ExecOutput::Stderr(message),
        other => ExecOutput::Stdout(other.into_bytes()),
    });
    let output = output.chain(stream::once(exit(client.clone(), id.clone()))).boxed();
    let client = client.clone();
    let resize = Box::new(move |size| resize(client.clone(), id.clone(), size).boxed());
    Ok(streams::process(input, resize, exec.terminal, output))
}

/// Tries several times, because engines answer the start before the terminal exists.
async fn resize(client: Client, id: String, TerminalSize { width, height }: TerminalSize) {
    for _ in 0..10 {
        if client.resize_exec(&id, ResizeExecOptions { w: width.into(), h: height.into() }).await.is_ok() {
            return;
        }
        tokio::time::sleep(PAUSE).await;
    }
}

async fn exit(client: Client, id: String) -> Result<ExecOutput, BackendError> {
    loop {
        let status = client.inspect_exec(&id).await.map_err(failure)?;
        if status.running != Some(true) {
            return Ok(ExecOutput::Exit(status.exit_code.unwrap_or(-1) as i32));
        }
        tokio::time::sleep(PAUSE).await;
    }
}
