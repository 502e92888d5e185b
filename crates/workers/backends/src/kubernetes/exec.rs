//! Starts another program in a running pod.

use futures::{FutureExt, SinkExt, StreamExt, TryStreamExt, stream};
use kube::Api;
use kube::api::{AttachParams, AttachedProcess};

use super::pod::Pod;
use super::{MAIN, call};
use crate::streams::{self, CHUNK_BYTES};
use crate::{BackendError, Exec, ExecOutput, Process, TerminalSize};

/// Kubernetes cannot give the program a variable, so a shell sets the mark if the image has one.
pub async fn start_marked(pods: &Api<Pod>, name: &str, mut exec: Exec) -> Result<Process, BackendError> {
    if let Some(mark) = &exec.mark {
        let command = exec.command_or_shell();
        let probe = Exec::of(&["sh", "-c", r#"command -v "$0""#, &command[0]]);
        if start(pods, name, MAIN, probe).await?.finish().await == Ok(0) {
            let script = format!(r#"export {}="$0"; exec "$@""#, crate::kill::MARK);
            exec.command = [Exec::of(&["sh", "-c", &script, mark]).command, command].concat();
        }
    }
    start(pods, name, MAIN, exec).await
}

pub async fn start(pods: &Api<Pod>, name: &str, container: &str, exec: Exec) -> Result<Process, BackendError> {
    let tty = exec.terminal.is_some();
    let request = AttachParams::default().container(container).stdin(true).stderr(!tty).tty(tty);
    let request = request.max_stdin_buf_size(CHUNK_BYTES).max_stdout_buf_size(CHUNK_BYTES);
    let mut program = call(pods.exec(name, exec.command_or_shell(), &request)).await?;
    let stdin = program.stdin().ok_or_else(lost)?;
    let stdout = program.stdout().map(|pipe| streams::chunks(pipe).map_ok(ExecOutput::Stdout).boxed());
    let stderr = program.stderr().map(|pipe| streams::chunks(pipe).map_ok(ExecOutput::Stderr).boxed());
    let sizes = program.terminal_size();
    let resize = Box::new(move |TerminalSize { width, height }| {
        let sizes = sizes.clone();
        async move {
            if let Some(mut sizes) = sizes {
                let _ = sizes.send(kube::api::TerminalSize { width, height }).await;
            }
        }
        .boxed()
    });
    let output = stream::select_all(stdout.into_iter().chain(stderr)).chain(stream::once(exit(program)));
    Ok(streams::process(Box::pin(stdin), resize, exec.terminal, output.boxed()))
}

async fn exit(mut program: AttachedProcess) -> Result<ExecOutput, BackendError> {
    let status = program.take_status().ok_or_else(lost)?.await.ok_or_else(lost)?;
    if status.status.as_deref() == Some("Success") {
        return Ok(ExecOutput::Exit(0));
    }
    let mut causes = status.details.and_then(|details| details.causes).into_iter().flatten();
    let code =
        causes.find(|cause| cause.reason.as_deref() == Some("ExitCode")).and_then(|cause| cause.message?.parse().ok());
    code.map(ExecOutput::Exit).ok_or_else(|| BackendError::Failed(status.message.unwrap_or_default()))
}

fn lost() -> BackendError {
    BackendError::Unavailable("the connection to the program was lost".into())
}
