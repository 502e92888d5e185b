//! Talks to a program by lines.

use std::os::unix::process::ExitStatusExt;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use rustix::process::{Pid, Signal, kill_process};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::process::{Child, ChildStdout, Command};
use tokio::time::timeout;

const LINE_WITHIN: Duration = Duration::from_secs(60);
const END_WITHIN: Duration = Duration::from_mins(9);

/// A running program, whose errors go to the test's output. Dropping it kills the program.
pub struct Program {
    child: Child,
    output: BufReader<ChildStdout>,
}

impl Program {
    pub fn start(mut command: Command) -> Result<Program> {
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::inherit()).kill_on_drop(true);
        let mut child = command.spawn().context("cannot start the program")?;
        let output = BufReader::new(child.stdout.take().context("no standard output")?);
        Ok(Program { child, output })
    }

    pub async fn line(&mut self) -> Result<String> {
        let line = timeout(LINE_WITHIN, self.next_line()).await.context("the program prints nothing")??;
        line.context("the program has ended")
    }

    /// Waits without a time limit. Returns `None` at the end of the output.
    pub async fn next_line(&mut self) -> Result<Option<String>> {
        let mut line = String::new();
        Ok((self.output.read_line(&mut line).await? > 0).then(|| line.trim_end().to_owned()))
    }

    pub async fn say(&mut self, line: &str) -> Result<()> {
        let input = self.child.stdin.as_mut().context("no standard input")?;
        Ok(input.write_all(format!("{line}\n").as_bytes()).await?)
    }

    pub fn signal(&self, signal: Signal) -> Result<()> {
        let pid = self.child.id().and_then(|id| Pid::from_raw(id.cast_signed()));
        Ok(kill_process(pid.context("the program has ended")?, signal)?)
    }

    /// Sends SIGTERM, and waits until that signal has ended the program.
    pub async fn terminate(mut self) -> Result<()> {
        // Waiting would close the input.
        let _input = self.child.stdin.take();
        self.signal(Signal::TERM)?;
        let status = timeout(LINE_WITHIN, self.child.wait()).await??;
        ensure!(status.signal() == Some(Signal::TERM.as_raw()), "the program ended with {status}");
        Ok(())
    }

    /// Closes the program's input, waits for its successful end, and returns the rest of its output.
    pub async fn finish(mut self) -> Result<String> {
        drop(self.child.stdin.take());
        let mut rest = Vec::new();
        let read = timeout(END_WITHIN, self.output.read_to_end(&mut rest)).await;
        let rest = String::from_utf8_lossy(&rest).into_owned();
        read.with_context(|| format!("the program does not end:\n{rest}"))??;
        let status = self.child.wait().await?;
        ensure!(status.success(), "the program ended with {status}:\n{rest}");
        Ok(rest)
    }
}
