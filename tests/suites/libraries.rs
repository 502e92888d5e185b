//! Tests the client libraries, installed from their archives outside the checkout.
//!
//! [`scenarios`] checks both libraries alike, through a small program in each language, the [`Player`].

mod both;
mod nginx;
mod program;
mod python;
mod scenarios;
mod short;
mod typescript;
mod waits;

use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use conclave_client::Client;
use conclave_proto::v1::CreateRoomRequest;
use conclave_tests::checkout;
use conclave_tests::cluster::{Cluster, STABLE_LEADERS, binary};
use conclave_tests::examples::example_command;
use conclave_tests::table_server::TableServer;
use futures::future::try_join;
use tokio::process::Command;
use tokio::sync::Mutex;

use nginx::Nginx;
use program::Program;

/// A program that uses a library as its arguments say:
///
/// | arguments | action |
/// | --- | --- |
/// | `send ROOM N` | Sends `{"id": …}` with the ids below N to the queue `jobs`. |
/// | `work ROOM LEASE_MS` | Until its input ends, runs 64 jobs at once: waits `hold_ms`, adds 1 to `effects/ID`, and sends the id to `done`. |
/// | `lock ROOM VALUE` | Takes the lock `report` for 2 s, prints `held`, reads a line, makes a fenced put of `report`, and prints `written` or `lost`. |
/// | `watch ROOM TOKEN_FILE` | Prints `ready`, reads a line, connects, and prints each mapping of `config/` as a line of JSON. |
///
/// If its token is an API key, it signs tokens that last five seconds.
#[derive(Clone)]
struct Player {
    /// Prefix of the player's rooms.
    name: &'static str,
    folder: PathBuf,
    command: Vec<String>,
    /// True to play behind nginx, with the API key.
    is_proxied: bool,
}

/// A cluster at the latest feature level.
struct Stage {
    cluster: Mutex<Cluster>,
    client: Client,
    address: String,
    token: String,
    key: String,
    nginx: Nginx,
}

/// The library's own checks have a cluster to themselves, so they can run while the scenarios kill servers.
struct Stages {
    /// One host, with a table server.
    checks: Stage,
    /// Three hosts.
    scenarios: Stage,
    _tables: TableServer,
}

impl Stages {
    /// Starts the clusters while `program` installs a library.
    async fn start(program: &str, arguments: &[&str]) -> Result<Stages> {
        let mut install = Command::new(program);
        install.args(arguments).current_dir(checkout::root());
        let installing = Program::start(install)?;
        let (mut checks, scenarios) = try_join(Box::pin(Stage::start(1, 1)), Box::pin(Stage::start(3, 1))).await?;
        let tables = TableServer::start(checks.cluster.get_mut(), &[]).await?;
        installing.finish().await.context("cannot install the library")?;
        Ok(Stages { checks, scenarios, _tables: tables })
    }
}

impl Stage {
    async fn start(hosts: usize, shards: u16) -> Result<Stage> {
        let cluster = Cluster::start_with(hosts, shards, &[STABLE_LEADERS]).await?;
        let client = cluster.client_with_room("checker", "stage").await?;
        cluster.wait_for_latest_feature_level().await?;
        let (address, token) = (cluster.address(), cluster.token("player").await?);
        let key = cluster.run_as_operator(&["keys", "create", "--address", &address]).await?.trim().to_owned();
        let nginx = Nginx::start(&address).await?;
        Ok(Stage { cluster: Mutex::new(cluster), client, address, token, key, nginx })
    }

    /// Runs a program to its successful end, and returns its output.
    async fn run(&self, folder: &Path, words: &[&str]) -> Result<String> {
        self.start_program(folder, words)?.finish().await
    }

    fn start_program(&self, folder: &Path, words: &[&str]) -> Result<Program> {
        Program::start(self.command(folder, words)?)
    }

    fn play(&self, player: &Player, arguments: &[&str]) -> Result<Program> {
        Program::start(self.player_command(player, arguments)?)
    }

    fn player_command(&self, player: &Player, arguments: &[&str]) -> Result<Command> {
        let words: Vec<&str> = player.command.iter().map(String::as_str).chain(arguments.iter().copied()).collect();
        let mut command = self.command(&player.folder, &words)?;
        if player.is_proxied {
            command.env("CONCLAVE_ADDRESS", &self.nginx.http).env("CONCLAVE_TOKEN", &self.key);
        }
        Ok(command)
    }

    fn command(&self, folder: &Path, words: &[&str]) -> Result<Command> {
        let mut command = example_command(words, folder, &self.address, &self.token);
        command.env("CONCLAVE_BIN", std::path::absolute(binary()?)?);
        command
            .env("CONCLAVE_API_KEY", &self.key)
            .env("NGINX_HTTP", &self.nginx.http)
            .env("NGINX_GRPC", &self.nginx.grpc);
        Ok(command)
    }

    /// Creates the room of a scenario, and returns its name without `rooms/`.
    async fn room(&self, player: &Player, scenario: &str) -> Result<String> {
        let room = format!("{}-{scenario}", player.name);
        self.client.create_room(CreateRoomRequest { name: format!("rooms/{room}"), ..Default::default() }).await?;
        Ok(room)
    }
}
