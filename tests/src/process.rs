//! Starts, signals and stops one process of a test cluster.
//!
//! A [`Process`] remembers its command line, so that it can restart as the same node. After a restart, the process
//! appends to the same log file. Dropping a [`Process`] kills it.

use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process, waitid};

use conclave_workload::patience::{POLL, READY_WITHIN};

/// Time that a process has after SIGTERM to hand over leadership and exit.
const STOP_WITHIN: Duration = Duration::from_secs(30);
/// Time that all threads get to halt after SIGSTOP. One that takes longer is waiting for a disk, and halts on its return.
const HALT_WITHIN: Duration = Duration::from_secs(2);

/// Command line and environment of a process.
#[derive(Debug, Clone)]
pub struct Launch {
    /// The program and its arguments.
    pub command: Vec<String>,
    pub environment: Vec<(String, String)>,
}

#[derive(Debug)]
pub struct Process {
    name: String,
    launch: Launch,
    log: PathBuf,
    child: Option<Child>,
}

impl Process {
    pub fn new(name: String, launch: Launch, log: PathBuf) -> Process {
        Process { name, launch, log, child: None }
    }

    pub fn name(&self) -> &str {
        &self.name
    }

    pub fn start(&mut self) -> Result<()> {
        ensure!(self.child.is_none(), "{} runs already", self.name);
        let log = std::fs::OpenOptions::new().create(true).append(true).open(&self.log)?;
        let [program, arguments @ ..] = self.launch.command.as_slice() else { bail!("{} has no command", self.name) };
        let mut command = Command::new(program);
        command.args(arguments).envs(self.launch.environment.iter().map(|(key, value)| (key, value)));
        command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log);
        self.child = Some(command.spawn().with_context(|| format!("start {program}"))?);
        Ok(())
    }

    /// Sets or removes an environment variable for the next start.
    pub fn set_environment(&mut self, key: &str, value: Option<&str>) {
        self.launch.environment.retain(|(known, _)| known != key);
        self.launch.environment.extend(value.map(|value| (key.to_owned(), value.to_owned())));
    }

    pub fn environment(&self) -> &[(String, String)] {
        &self.launch.environment
    }

    /// Sets the value of a flag for the next start. Appends the flag if the command line lacks it.
    pub fn set_flag(&mut self, flag: &str, value: &str) {
        let command = &mut self.launch.command;
        match command.iter_mut().skip_while(|word| *word != flag).nth(1) {
            Some(word) => value.clone_into(word),
            None => command.extend([flag.to_owned(), value.to_owned()]),
        }
    }

    /// Replaces the binary in the command line, from the next start on. The binary is the word before the subcommand
    /// `role`, as in `conclave host`.
    pub fn set_binary_for_next_start(&mut self, role: &str, program: &Path) {
        let role = self.launch.command.iter().position(|word| word == role);
        if let Some(word) = role.and_then(|role| self.launch.command.get_mut(role.checked_sub(1)?)) {
            *word = program.display().to_string();
        }
    }

    pub fn pid(&self) -> Option<u32> {
        self.child.as_ref().map(Child::id)
    }

    /// Sends SIGKILL. Does not wait for the process to exit: see [`Process::reap`].
    pub fn kill(&mut self) -> Result<()> {
        self.child.as_mut().with_context(|| format!("{} does not run", self.name))?.kill()?;
        Ok(())
    }

    /// Waits for a killed process to exit.
    pub fn reap(&mut self) -> Result<ExitStatus> {
        let mut child = self.child.take().with_context(|| format!("{} does not run", self.name))?;
        Ok(child.wait()?)
    }

    /// Sends a signal. For SIGSTOP, also waits until it has taken effect: Linux hands it to one thread, and the others
    /// go on serving until that one gets a CPU.
    pub fn signal(&self, signal: Signal) -> Result<()> {
        let child = self.child.as_ref().with_context(|| format!("{} does not run", self.name))?;
        let (pid, sent) = (Pid::from_child(child), Instant::now());
        kill_process(pid, signal).with_context(|| format!("{signal:?} to {}", self.name))?;
        let halted = WaitIdOptions::STOPPED | WaitIdOptions::EXITED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
        while signal == Signal::STOP && waitid(WaitId::Pid(pid), halted)?.is_none() && sent.elapsed() < HALT_WITHIN {
            std::thread::yield_now();
        }
        Ok(())
    }

    /// Sends SIGTERM and waits for the process to exit successfully.
    pub async fn terminate(&mut self) -> Result<()> {
        self.signal(Signal::TERM)?;
        let until = Instant::now() + STOP_WITHIN;
        loop {
            if let Some(status) = self.ended()? {
                ensure!(status.success(), "{} ended with {status}", self.name);
                return Ok(());
            }
            if Instant::now() > until {
                self.kill()?;
                self.reap()?;
                bail!("{} did not end within {STOP_WITHIN:?} of SIGTERM", self.name);
            }
            tokio::time::sleep(POLL).await;
        }
    }

    /// Waits until the process exits by itself with an error status, and returns its log.
    pub async fn refused(&mut self) -> Result<String> {
        let until = Instant::now() + READY_WITHIN;
        let status = loop {
            match self.ended()? {
                Some(status) => break status,
                None if Instant::now() > until => bail!("{} was not refused\n{}", self.name, self.log()),
                None => tokio::time::sleep(POLL).await,
            }
        };
        ensure!(!status.success(), "{} ended with {status}", self.name);
        Ok(self.log())
    }

    /// Returns the exit status if the process has exited by itself, and marks the process as not running.
    pub fn ended(&mut self) -> Result<Option<ExitStatus>> {
        let Some(child) = &mut self.child else { return Ok(None) };
        let status = child.try_wait()?;
        if status.is_some() {
            self.child = None;
        }
        Ok(status)
    }

    /// Returns everything that the process has logged, across all restarts.
    pub fn log(&self) -> String {
        let bytes = std::fs::read(&self.log).unwrap_or_default();
        String::from_utf8_lossy(&bytes).into_owned()
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        if let Some(mut child) = self.child.take() {
            // SIGKILL also ends a paused process. Ignore the results, because `kill` and `wait` cannot fail for our own
            // child process.
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}
