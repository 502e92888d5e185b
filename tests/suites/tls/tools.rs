//! Runs command-line programs as TLS clients of a gateway.

use std::path::PathBuf;
use std::process::{Output, Stdio};

use anyhow::{Context, Result};
use conclave_tests::cluster::binary;
use conclave_tests::examples::{Example, GO, JAVA, NODE, PYTHON, example_command};
use conclave_tests::tls::{CertificateFiles, GATEWAY_IP};
use tokio::io::AsyncWriteExt;
use tokio::process::Command;

use crate::tls::ROOM;

/// Environment variable, set by `cargo xtask test`, with the path of grpcurl. Default: `grpcurl` on `PATH`.
const GRPCURL: &str = "CONCLAVE_GRPCURL";
/// Time that grpcurl gets to connect. grpcurl waits this long before it reports a refused client certificate.
const GRPCURL_CONNECT_SECONDS: &str = "3";
/// Number of queue items that an example program sends.
const EXAMPLE_ITEMS: &str = "10";

/// The gateway that a client calls, and the client's TLS files.
#[derive(Debug, Clone)]
pub struct Connection {
    /// `ip:port` of the gateway.
    pub address: String,
    pub trusted_ca: PathBuf,
    pub client_certificate: Option<CertificateFiles>,
}

#[derive(Debug)]
pub enum Outcome {
    Served,
    /// The request was refused. The string holds the tool's whole output.
    Refused(String),
}

pub enum Tool {
    Openssl,
    Grpcurl(PathBuf),
    CommandLine,
    /// An example program, and the folder in which it is built.
    Example(&'static Example, PathBuf),
}

impl Tool {
    /// Returns one result for each command-line tool. The error names a tool that is missing on this machine.
    pub fn find_commands() -> Vec<Result<Tool>> {
        let grpcurl = std::env::var_os(GRPCURL).map_or_else(|| PathBuf::from("grpcurl"), PathBuf::from);
        let version = std::process::Command::new(&grpcurl).arg("-version").output();
        let grpcurl = version.map(|_| Tool::Grpcurl(grpcurl)).context("grpcurl is not installed");
        vec![Ok(Tool::Openssl), grpcurl, Ok(Tool::CommandLine)]
    }

    /// Like [`Tool::find_commands`], for the example programs.
    pub fn find_examples() -> Vec<Result<Tool>> {
        [&PYTHON, &GO, &NODE, &JAVA].map(|example| Ok(Tool::Example(example, example.folder()?))).into()
    }

    pub fn name(&self) -> &'static str {
        match self {
            Tool::Openssl => "openssl",
            Tool::Grpcurl(_) => "grpcurl",
            Tool::CommandLine => "conclave",
            Tool::Example(example, _) => example.language,
        }
    }

    /// Runs this tool, so that it makes at least one request to the gateway. If the tool is one of the example
    /// programs, it uses the room `new_room`.
    pub async fn call(&self, connection: &Connection, token: &str, new_room: &str) -> Result<Outcome> {
        let url = format!("https://{}", connection.address);
        let (mut command, expected) = match self {
            Tool::Openssl => return fetch_page_with_openssl(connection).await,
            Tool::Grpcurl(program) => {
                let mut command = Command::new(program);
                command.args(["-connect-timeout", GRPCURL_CONNECT_SECONDS]);
                command.args(["-H", &format!("authorization: Bearer {token}")]);
                command.args(connection.flags(["-cacert", "-cert", "-key"]));
                command.args(["-d", &format!(r#"{{"name": "rooms/{ROOM}"}}"#)]);
                command.args([&connection.address, "conclave.v1.RoomService/GetRoom"]);
                (command, ROOM)
            }
            Tool::CommandLine => {
                let mut command = Command::new(binary()?);
                command.args(["rooms", "get", ROOM, "--address", &url]).env("CONCLAVE_TOKEN", token);
                command.args(connection.flags(["--tls-ca", "--tls-cert", "--tls-key"]));
                (command, ROOM)
            }
            Tool::Example(example, folder) => {
                let command_line = [example.first_steps, &[new_room, EXAMPLE_ITEMS]].concat();
                let mut command = example_command(&command_line, folder, &url, token);
                command.envs(connection.files(["CONCLAVE_TLS_CA", "CONCLAVE_TLS_CERT", "CONCLAVE_TLS_KEY"]));
                command.env("CONCLAVE_RETRY_SECONDS", "0");
                (command, "hello, queue")
            }
        };
        let output = command.stdin(Stdio::null()).kill_on_drop(true).output().await;
        let output = output.with_context(|| format!("cannot run {}", self.name()))?;
        let is_served = output.status.success() && String::from_utf8_lossy(&output.stdout).contains(expected);
        Ok(if is_served { Outcome::Served } else { Outcome::Refused(printed(&output)) })
    }
}

impl Connection {
    /// Returns the paths of the CA file, the certificate file and the key file, labelled `ca`, `cert` and `key`. Omits
    /// the last two if there is no client certificate.
    fn files(&self, [ca, cert, key]: [&'static str; 3]) -> Vec<(&'static str, PathBuf)> {
        let client = self.client_certificate.iter();
        let client = client.flat_map(|files| [(cert, files.cert.clone()), (key, files.key.clone())]);
        [(ca, self.trusted_ca.clone())].into_iter().chain(client).collect()
    }

    fn flags(&self, names: [&'static str; 3]) -> Vec<String> {
        self.files(names).into_iter().flat_map(|(name, path)| [name.to_owned(), path.display().to_string()]).collect()
    }
}

/// Requests the gateway's web page. A completed handshake would prove too little, because in TLS 1.3 the server checks
/// the client's certificate after the client has finished its part.
async fn fetch_page_with_openssl(connection: &Connection) -> Result<Outcome> {
    let mut command = Command::new("openssl");
    command.args(["s_client", "-quiet", "-alpn", "http/1.1", "-connect", &connection.address]);
    command.args(["-verify_return_error", "-verify_ip", GATEWAY_IP]);
    command.args(connection.flags(["-CAfile", "-cert", "-key"]));
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true);
    let mut openssl = command.spawn().context("cannot run openssl")?;
    let request = format!("GET / HTTP/1.1\r\nhost: {}\r\nconnection: close\r\n\r\n", connection.address);
    // The write fails if openssl has already exited after a failed handshake. Its output then gives the reason.
    let _ = openssl.stdin.take().context("no standard input")?.write_all(request.as_bytes()).await;
    let output = openssl.wait_with_output().await?;
    Ok(if output.stdout.starts_with(b"HTTP/1.1 200") { Outcome::Served } else { Outcome::Refused(printed(&output)) })
}

/// True if the server at `address` presents this certificate to a new connection.
pub async fn presents_certificate(address: &str, certificate: &CertificateFiles) -> Result<bool> {
    let mut command = Command::new("openssl");
    command.args(["s_client", "-connect", address]).stdin(Stdio::null()).kill_on_drop(true);
    let output = command.output().await.context("cannot run openssl")?;
    let without_spaces = |text: &str| text.split_whitespace().collect::<String>();
    Ok(without_spaces(&printed(&output)).contains(&without_spaces(&std::fs::read_to_string(&certificate.cert)?)))
}

pub fn printed(output: &Output) -> String {
    format!("{}{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr))
}
