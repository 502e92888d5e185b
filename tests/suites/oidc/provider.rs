//! Drives `tests/identity/provider.mjs`, which runs npm's `oidc-provider` over HTTPS on loopback.

use std::path::{Path, PathBuf};
use std::process::Stdio;

use anyhow::{Context, Result, ensure};
use conclave_tests::checkout;
use conclave_tests::node::require_nodejs;
use conclave_tls::Authority;
use conclave_workload::patience::READY_WITHIN;
use serde_json::{Value, json};
use tempfile::NamedTempFile;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines};
use tokio::process::{Child, ChildStdin, ChildStdout, Command};
use tokio::time::timeout;

/// Environment variable, set by `cargo xtask test`, that names the folder of the provider's packages. Default:
/// `tests/identity`.
const FOLDER: &str = "CONCLAVE_IDENTITY";
const PROGRAM: &str = include_str!("../../identity/provider.mjs");

/// The audience of the access tokens that are meant for the cluster.
pub const AUDIENCE: &str = "urn:conclave:rooms";
/// The provider's only client, which is the audience of id tokens.
pub const CLIENT_ID: &str = "app";

/// Returns the folder with the npm packages of the test's identity provider. If Node.js or the packages are missing,
/// the error says which.
pub fn find_oidc_provider_packages() -> Result<PathBuf> {
    require_nodejs()?;
    let own = || checkout::root().join("tests/identity");
    let folder = std::env::var_os(FOLDER).map_or_else(own, PathBuf::from);
    // npm writes `.package-lock.json` last, so the file proves that the installation is complete.
    let is_installed = folder.join("node_modules/.package-lock.json").is_file();
    ensure!(is_installed, "oidc-provider is not installed (cargo xtask test does, or npm ci in tests/identity)");
    Ok(folder)
}

/// A running provider. Dropping it kills the process.
pub struct Provider {
    pub issuer: String,
    /// The certificate of the CA that signed the provider's certificate.
    pub ca_file: NamedTempFile,
    commands: ChildStdin,
    answers: Lines<BufReader<ChildStdout>>,
    _process: Child,
}

impl Provider {
    pub async fn start(packages: &Path) -> Result<Provider> {
        let authority = Authority::new("identity")?;
        let issued = authority.issue(&["127.0.0.1"])?;
        let ca_file = NamedTempFile::new()?;
        std::fs::write(ca_file.path(), authority.certificate_pem())?;
        // A module passed with `--eval` resolves packages from the working directory.
        let mut process = Command::new("node")
            .args(["--input-type=module", "--eval", PROGRAM])
            .current_dir(packages)
            .env("PROVIDER_CERT", &issued.certificate_pem)
            .env("PROVIDER_KEY", &issued.key_pem)
            .env("NODE_EXTRA_CA_CERTS", ca_file.path())
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .kill_on_drop(true)
            .spawn()?;
        let commands = process.stdin.take().context("no standard input")?;
        let mut answers = BufReader::new(process.stdout.take().context("no standard output")?).lines();
        let issuer = read_answer(&mut answers).await?;
        Ok(Provider { issuer, ca_file, commands, answers, _process: process })
    }

    /// Returns an access token for [`AUDIENCE`]. `claims` add to or replace the provider's own claims.
    pub async fn access_token(&mut self, algorithm: &str, claims: Value) -> Result<String> {
        self.run(json!({"command": "accessToken", "audience": AUDIENCE, "algorithm": algorithm, "claims": claims}))
            .await
    }

    /// Sends a command to the identity provider's process and returns its answer.
    pub async fn run(&mut self, command: Value) -> Result<String> {
        self.commands.write_all(format!("{command}\n").as_bytes()).await?;
        read_answer(&mut self.answers).await
    }
}

async fn read_answer(answers: &mut Lines<BufReader<ChildStdout>>) -> Result<String> {
    let line = timeout(READY_WITHIN, answers.next_line()).await.context("the provider did not answer")??;
    Ok(serde_json::from_str(&line.context("the provider exited; see its standard error")?)?)
}
