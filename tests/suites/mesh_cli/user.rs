//! A user with a home folder and a key, and the cluster that the user talks to.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use conclave_tests::cluster::{Cluster, binary};
use conclave_tests::mesh::{Window, create_account_key};
use conclave_workload::patience::eventually;
use serde_json::Value;
use tempfile::TempDir;
use tokio::io::AsyncWriteExt;
use tokio::process::Command;
use tokio::time::timeout;

/// Time limit for a command or an answer, far above the normal duration.
pub const WITHIN: Duration = Duration::from_secs(45);

/// Starts a cluster with one host and creates an account. Returns the cluster and the user who owns the account.
pub async fn start_cluster_with_account_owner() -> Result<(Cluster, User)> {
    let cluster = Cluster::start(1, 1).await?;
    let owner = User::new(&cluster.address(), &create_account_key(&cluster, "olivia").await)?;
    Ok((cluster, owner))
}

pub struct User {
    home: TempDir,
    pub address: String,
    /// Empty for a user without a key.
    pub key: String,
}

/// Exit code and output of a command.
#[derive(Debug)]
pub struct Outcome {
    pub code: Option<i32>,
    pub stdout: String,
    pub stderr: String,
}

impl User {
    pub fn new(address: &str, key: &str) -> Result<User> {
        let user = User { home: tempfile::tempdir()?, address: address.to_owned(), key: key.to_owned() };
        std::fs::create_dir(user.programs())?;
        Ok(user)
    }

    pub fn home(&self) -> &Path {
        self.home.path()
    }

    /// Returns the only folder on the user's PATH, so that no installed editor can be found or started.
    pub fn programs(&self) -> PathBuf {
        self.home().join("bin")
    }

    /// Returns a command that inherits no environment variables. Its folders and its D-Bus session socket are all
    /// inside the test user's home folder.
    pub fn command(&self, program: impl AsRef<OsStr>) -> Command {
        let mut command = Command::new(program);
        command.env_clear().current_dir(self.home()).kill_on_drop(true);
        command.env("HOME", self.home()).env("PATH", self.programs()).env("XDG_RUNTIME_DIR", self.home());
        command.env("XDG_CONFIG_HOME", self.home().join(".config"));
        command.env("DBUS_SESSION_BUS_ADDRESS", format!("unix:path={}/bus", self.home().display()));
        command.env("CONCLAVE_MESH_ADDRESS", &self.address);
        if !self.key.is_empty() {
            command.env("CONCLAVE_MESH_KEY", &self.key);
        }
        command
    }

    /// Returns the command `conclave mesh` with these arguments.
    pub fn mesh(&self, arguments: &[&str]) -> Result<Command> {
        let mut command = self.command(binary()?);
        command.arg("mesh").args(arguments);
        Ok(command)
    }

    pub async fn try_run(&self, arguments: &[&str]) -> Result<Outcome> {
        finish(self.mesh(arguments)?, "").await
    }

    /// Runs a verb that must succeed, and returns its standard output.
    pub async fn run(&self, arguments: &[&str]) -> Result<String> {
        let outcome = self.try_run(arguments).await?;
        ensure!(outcome.code == Some(0), "conclave mesh {}: {outcome:?}", arguments.join(" "));
        Ok(outcome.stdout)
    }

    /// Returns an HTTP client that uses the user's account key and does not act as any agent.
    pub fn account(&self) -> Window {
        Window::new(&self.address, &self.key)
    }

    /// Creates a team of agents (a meshwork) with the agents alice and bob, and returns an HTTP client that acts as
    /// alice.
    pub async fn create_team(&self, mesh: &str) -> Result<Window> {
        self.account().create_meshwork(mesh, &["alice", "bob"]).await?;
        Ok(Window::of_agent(&self.address, &self.key, mesh, "alice"))
    }

    /// Returns the entry of the agent `bob` in the status overview of the team `mesh`.
    pub async fn bob(&self, mesh: &str) -> Result<Value> {
        let board = self.account().get(&format!("/meshworks/{mesh}/board")).await?.expect_status(200)?;
        let mut agents = board["agents"].as_array().into_iter().flatten();
        agents.find(|agent| agent["name"] == "bob").cloned().with_context(|| format!("bob is not on {board}"))
    }

    pub async fn wait_until_bob_is_waiting(&self, mesh: &str) -> Result<()> {
        self.wait_until_bobs_status_matches(mesh, |status| status == "waiting").await
    }

    pub async fn until_bob_stops_waiting(&self, mesh: &str) -> Result<()> {
        self.wait_until_bobs_status_matches(mesh, |status| status != "waiting").await
    }

    async fn wait_until_bobs_status_matches(&self, mesh: &str, is_wanted: fn(&Value) -> bool) -> Result<()> {
        eventually("another status of bob", || async {
            let bob = self.bob(mesh).await?;
            ensure!(is_wanted(&bob["status"]), "{bob}");
            Ok(())
        })
        .await
    }
}

/// Runs a command to its end, with `input` as standard input.
pub async fn finish(mut command: Command, input: &str) -> Result<Outcome> {
    let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()?;
    child.stdin.take().context("no standard input")?.write_all(input.as_bytes()).await?;
    let output = timeout(WITHIN, child.wait_with_output()).await.context("a command does not end")??;
    let stdout = String::from_utf8(output.stdout)?;
    Ok(Outcome { code: output.status.code(), stdout, stderr: String::from_utf8(output.stderr)? })
}

/// Returns the texts of the `messages` in an answer.
pub fn texts(answer: &Value) -> Vec<&str> {
    answer["messages"].as_array().into_iter().flatten().filter_map(|message| message["text"].as_str()).collect()
}

#[track_caller]
pub fn assert_contains(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "{part:?} is missing in:\n{text}");
    }
}
