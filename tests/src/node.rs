//! Drives unmodified Yjs clients, called editors. Each editor is a Node.js process, or a Python process that uses
//! pycrdt.
//!
//! The program `tests/editors/editor.mjs` connects a Yjs document through an unmodified provider from npm. `editor.py`
//! connects a pycrdt document. [`Kit`] locates the packages that both programs need. If the packages are not installed,
//! a test prints a notice and counts as skipped.

use std::collections::{BTreeMap, VecDeque};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use conclave_workload::news::ROOT;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines};
use tokio::process::{Child, ChildStdin, ChildStdout};
use tokio::time::timeout;

use crate::checkout;

/// Environment variable that names the folder in which the editors' packages are installed. `cargo xtask test` sets it.
/// Default: `tests/editors`.
const FOLDER: &str = "CONCLAVE_EDITORS";
const EDITOR: &str = include_str!("../editors/editor.mjs");
const PYTHON_EDITOR: &str = include_str!("../editors/editor.py");
/// Reconnect delays for pycrdt's connection, in seconds. The defaults are much longer.
const PYTHON_PAUSES: [(&str, &str); 2] =
    [("WEBSOCKETS_BACKOFF_INITIAL_DELAY", "0.2"), ("WEBSOCKETS_BACKOFF_MIN_DELAY", "0.2")];
const OLDEST_NODE: u32 = 18;
/// Node's variable for additional CAs. Tests do not pass on the user's value, with which Node would parse all root
/// certificates at every start.
pub(crate) const EXTRA_CA: &str = "NODE_EXTRA_CA_CERTS";

/// Timeout for any editor command or event, far above the normal duration. The timeout is long enough for any injected
/// fault to end and for the Yjs provider to reconnect afterwards.
pub const WITHIN: Duration = Duration::from_secs(45);

/// The installed Node and Python packages with which tests run Yjs editors.
#[derive(Debug, Clone)]
pub struct Kit {
    /// Folder that holds `node_modules`, and the Python `venv` if pycrdt is installed.
    folder: PathBuf,
    /// PEM file of a CA that Node trusts in addition to the public CAs.
    extra_ca: Option<PathBuf>,
}

impl Kit {
    /// Finds Node.js and the editors' packages on this machine. If either is missing, the error says which.
    pub fn find() -> Result<Kit> {
        require_nodejs()?;
        let own = || checkout::root().join("tests/editors");
        let folder = std::env::var_os(FOLDER).map_or_else(own, PathBuf::from);
        // npm writes `.package-lock.json` last, so the file proves that the installation is complete.
        let is_here = folder.join("node_modules/.package-lock.json").is_file();
        ensure!(is_here, "the editors' packages are not installed (cargo xtask test does, or npm ci in tests/editors)");
        Ok(Kit { folder, extra_ca: None })
    }

    /// Returns this `Kit`, changed so that the editors that it runs in Node also trust the CA in the PEM file `ca`.
    #[must_use]
    pub fn trusting(self, ca: &Path) -> Kit {
        Kit { extra_ca: Some(ca.to_owned()), ..self }
    }

    /// Returns the path of the Python interpreter that has pycrdt installed.
    pub fn python(&self) -> Result<PathBuf> {
        let python = self.folder.join("venv/bin/python3");
        ensure!(python.is_file(), "pycrdt is not installed (cargo xtask test does, where there is python3)");
        Ok(python)
    }

    /// Returns a command that runs `text` as a Node module, which can import the editors' packages.
    pub fn module(&self, text: &str) -> tokio::process::Command {
        let mut command = tokio::process::Command::new("node");
        // A module passed with `--eval` resolves packages from the working directory.
        command.args(["--input-type=module", "--eval", text, "--"]).current_dir(&self.folder);
        command.env_remove(EXTRA_CA).envs(self.extra_ca.iter().map(|ca| (EXTRA_CA, ca)));
        command
    }

    /// Starts an editor process that uses the newest tested release of the chosen Yjs provider. The editor connects to
    /// the gateway on its own.
    pub fn open(&self, opening: EditorOptions<'_>) -> Result<Editor> {
        self.start_editor_using_provider_release(opening.protocol.newest(), opening, &[])
    }

    /// Starts an editor that uses the given release of its Yjs provider (client library), with extra command-line
    /// options.
    pub fn start_editor_using_provider_release(
        &self,
        release: Release,
        opening: EditorOptions<'_>,
        options: &[&str],
    ) -> Result<Editor> {
        let EditorOptions { protocol, gateway, room, document, token, create } = opening;
        let url = format!("{}/{}/{room}", gateway.replacen("http", "ws", 1), protocol.edge());
        let mut command = match protocol {
            Protocol::Pycrdt => {
                let mut command = tokio::process::Command::new(self.python()?);
                command.args(["-c", PYTHON_EDITOR, &url, document, token, ROOT]).envs(PYTHON_PAUSES);
                command
            }
            Protocol::YWebsocket | Protocol::Hocuspocus => {
                let mut command = self.module(EDITOR);
                command.args([protocol.name(), &url, document, token, "--root", ROOT]);
                command.args(create.map(|create| format!("--create={create}")));
                command.args(["--package", release.package]).args(options);
                command
            }
        };
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).kill_on_drop(true);
        let mut process = command.spawn().context("start node")?;
        let input = process.stdin.take().context("no standard input")?;
        let output = BufReader::new(process.stdout.take().context("no standard output")?).lines();
        Ok(Editor {
            name: format!("{} of {document}", release.package),
            process,
            input,
            output,
            events: VecDeque::new(),
        })
    }
}

/// Fails unless a recent enough Node is installed.
pub fn require_nodejs() -> Result<()> {
    let version = Command::new("node").arg("--version").output().ok().context("node is not here")?;
    let version = String::from_utf8_lossy(&version.stdout).trim().to_owned();
    let major = version.trim_start_matches('v').split('.').next().and_then(|major| major.parse::<u32>().ok());
    ensure!(major >= Some(OLDEST_NODE), "node is {version}, {OLDEST_NODE} or later is wanted");
    Ok(())
}

/// Reports a skipped test in a line that `cargo xtask test` counts. Bypasses the test harness's output capture.
pub fn report_skipped(test: &str, reason: &anyhow::Error) {
    // Ignore write errors: a closed terminal must not fail the test.
    let _ = writeln!(std::io::stdout(), "\nskipped: {test}: {reason:#}");
}

/// Returns the full name of the calling test, which the test harness has given to the test's thread.
pub fn test_name() -> String {
    std::thread::current().name().unwrap_or_default().to_owned()
}

/// One tested release of a Yjs provider, such as y-websocket 2.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Release {
    pub protocol: Protocol,
    /// Package name under which `tests/editors` installs the release. The versions are in `package.json` and
    /// `requirements.txt`.
    pub package: &'static str,
}

impl Release {
    /// All tested npm releases of the Yjs providers. The releases of each provider are listed oldest first.
    pub const ALL: [Release; 7] = [
        Release { protocol: Protocol::YWebsocket, package: "y-websocket-1" },
        Release { protocol: Protocol::YWebsocket, package: "y-websocket-2" },
        Release { protocol: Protocol::YWebsocket, package: "y-websocket-3.0" },
        Protocol::YWebsocket.newest(),
        Release { protocol: Protocol::Hocuspocus, package: "hocuspocus-provider-2" },
        Release { protocol: Protocol::Hocuspocus, package: "hocuspocus-provider-3" },
        Protocol::Hocuspocus.newest(),
    ];
}

/// The Yjs provider that an editor uses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Protocol {
    YWebsocket,
    Hocuspocus,
    /// pycrdt without a provider library, connected to the gateway's y-websocket endpoint. This editor supports only
    /// the commands `insert` and `read`.
    Pycrdt,
}

impl Protocol {
    /// The protocols whose Yjs providers are npm packages. `Pycrdt` is not among them.
    pub const ALL: [Protocol; 2] = [Protocol::YWebsocket, Protocol::Hocuspocus];

    /// Returns the newest tested release of this Yjs provider.
    pub const fn newest(self) -> Release {
        let package = match self {
            Protocol::YWebsocket => "y-websocket",
            Protocol::Hocuspocus => "@hocuspocus/provider",
            Protocol::Pycrdt => "pycrdt",
        };
        Release { protocol: self, package }
    }

    /// Returns the protocol name as passed to the editor program.
    pub fn name(self) -> &'static str {
        match self {
            Protocol::YWebsocket => "y-websocket",
            Protocol::Hocuspocus => "hocuspocus",
            Protocol::Pycrdt => "pycrdt",
        }
    }

    /// Returns the first path segment of the protocol's URLs.
    fn edge(self) -> &'static str {
        match self {
            Protocol::YWebsocket | Protocol::Pycrdt => "yjs",
            Protocol::Hocuspocus => "hocuspocus",
        }
    }
}

/// Connection parameters of an editor: protocol, gateway, document and token.
#[derive(Debug, Clone, Copy)]
pub struct EditorOptions<'a> {
    pub protocol: Protocol,
    /// URL of the gateway: `http://{host}:{port}`, or the same with `https`.
    pub gateway: &'a str,
    pub room: &'a str,
    /// Document path. y-websocket puts it into the URL unescaped.
    pub document: &'a str,
    pub token: &'a str,
    /// Value of the `create` parameter in y-websocket's URL, which decides whether a missing document is created.
    /// `None` omits the parameter.
    pub create: Option<bool>,
}

/// Length and sync status of an editor's document. Omits the document's text, which may be large.
#[derive(Debug, Clone, Deserialize)]
pub struct EditorStatus {
    /// Length of the text as Yjs counts it, in UTF-16 units.
    pub length: usize,
    pub synced: bool,
    /// Number of local changes that the server has not yet acknowledged as durable. Only the Hocuspocus provider
    /// reports this number.
    pub unsynced: Option<u64>,
    /// Number of times that the editor has connected.
    pub connects: u64,
}

impl EditorStatus {
    /// Returns true if the editor is synced and has no unacknowledged changes. Only Hocuspocus reports unacknowledged
    /// changes.
    pub fn is_settled(&self) -> bool {
        self.synced && self.unsynced.unwrap_or(0) == 0
    }
}

/// Complete state of an editor.
#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct State {
    #[serde(flatten)]
    pub look: EditorStatus,
    pub client: u64,
    pub text: String,
    /// State vector, in base64.
    pub state_vector: String,
    /// Awareness states by client id, including the editor's own.
    pub awareness: BTreeMap<String, Value>,
}

impl State {
    pub fn is_settled(&self) -> bool {
        self.look.is_settled()
    }

    /// Returns the awareness state of another client.
    pub fn awareness_of(&self, client: u64) -> Option<&Value> {
        self.awareness.get(&client.to_string())
    }
}

/// A running editor. Dropping it kills the process, without a graceful disconnect.
#[derive(Debug)]
pub struct Editor {
    name: String,
    process: Child,
    input: ChildStdin,
    output: Lines<BufReader<ChildStdout>>,
    /// Events that the editor emitted and the test has not consumed yet.
    events: VecDeque<Value>,
}

impl Editor {
    /// Appends text to the document.
    pub async fn append(&mut self, text: &str) -> Result<()> {
        self.ask(json!({"do": "insert", "text": text})).await.map(drop)
    }

    pub async fn insert(&mut self, at: u32, text: &str) -> Result<()> {
        self.ask(json!({"do": "insert", "at": at, "text": text})).await.map(drop)
    }

    pub async fn delete(&mut self, at: u32, length: u32) -> Result<()> {
        self.ask(json!({"do": "delete", "at": at, "length": length})).await.map(drop)
    }

    /// Undoes this editor's most recent change that is still visible in the document.
    pub async fn undo(&mut self) -> Result<()> {
        self.ask(json!({"do": "undo"})).await.map(drop)
    }

    pub async fn redo(&mut self) -> Result<()> {
        self.ask(json!({"do": "redo"})).await.map(drop)
    }

    /// Sets the editor's awareness state.
    pub async fn show(&mut self, state: Value) -> Result<()> {
        self.ask(json!({"do": "awareness", "state": state})).await.map(drop)
    }

    /// Sends a Hocuspocus "stateless" message, a custom message that is not part of the document, to the other editors.
    /// y-websocket does not support this.
    pub async fn say(&mut self, payload: &str) -> Result<()> {
        self.ask(json!({"do": "stateless", "payload": payload})).await.map(drop)
    }

    /// Makes the editor start `edits` random edits in the background. The editor pauses between edits to receive
    /// updates, and emits the event `scribbled` when it is done.
    pub async fn scribble(&mut self, seed: u32, edits: u32) -> Result<()> {
        self.ask(json!({"do": "scribble", "seed": seed, "edits": edits})).await.map(drop)
    }

    /// Embeds one value of `bytes` bytes in the document, like an image.
    pub async fn embed(&mut self, bytes: usize) -> Result<()> {
        self.ask(json!({"do": "embed", "bytes": bytes})).await.map(drop)
    }

    /// Sends the whole document in the Yjs v2 update encoding.
    pub async fn send_document_as_v2_update(&mut self) -> Result<()> {
        self.ask(json!({"do": "version2"})).await.map(drop)
    }

    /// Changes the awareness state `times` times in a burst.
    pub async fn flood(&mut self, times: u32) -> Result<()> {
        self.ask(json!({"do": "flood", "times": times})).await.map(drop)
    }

    /// Stops reading from the connection.
    pub async fn stop_reading(&mut self) -> Result<()> {
        self.ask(json!({"do": "stopReading"})).await.map(drop)
    }

    /// Drops the connection without a close handshake. The editor reconnects by itself.
    pub async fn cut(&mut self) -> Result<()> {
        self.ask(json!({"do": "cut"})).await.map(drop)
    }

    /// Fails if the editor disconnects or exits within `time`, which must be less than [`WITHIN`].
    pub async fn assert_stays_connected(&mut self, time: Duration) -> Result<()> {
        self.events.retain(|event| event["event"] != "status");
        match timeout(time, self.event("status")).await {
            Err(_) => Ok(()),
            Ok(told) => bail!("{} did not stay as it was: {}", self.name, told?),
        }
    }

    pub async fn connect(&mut self) -> Result<()> {
        self.ask(json!({"do": "connect"})).await.map(drop)
    }

    /// Disconnects the editor and waits until it is offline.
    pub async fn disconnect(&mut self) -> Result<()> {
        self.events.retain(|event| event["event"] != "status");
        self.ask(json!({"do": "disconnect"})).await?;
        while self.event("status").await?["status"] != "disconnected" {}
        Ok(())
    }

    pub async fn read(&mut self) -> Result<State> {
        Ok(serde_json::from_value(self.ask(json!({"do": "read"})).await?)?)
    }

    /// Returns the editor's status, which does not include the document's text.
    pub async fn look(&mut self) -> Result<EditorStatus> {
        Ok(serde_json::from_value(self.ask(json!({"do": "look"})).await?)?)
    }

    /// Shuts the editor down gracefully and waits for it to exit.
    pub async fn end(mut self) -> Result<()> {
        self.ask(json!({"do": "end"})).await?;
        let status = timeout(WITHIN, self.process.wait()).await.context("an editor does not end")??;
        ensure!(status.success(), "{} ended with {status}", self.name);
        Ok(())
    }

    /// Waits until the editor's state satisfies the predicate.
    pub async fn until(&mut self, what: &str, predicate: impl Fn(&State) -> bool) -> Result<State> {
        self.query_until_response_matches("read", what, predicate).await
    }

    /// Waits until the editor's status satisfies the predicate, without fetching the text.
    pub async fn wait_for_status(
        &mut self,
        what: &str,
        predicate: impl Fn(&EditorStatus) -> bool,
    ) -> Result<EditorStatus> {
        self.query_until_response_matches("look", what, predicate).await
    }

    async fn query_until_response_matches<T>(
        &mut self,
        command: &str,
        what: &str,
        predicate: impl Fn(&T) -> bool,
    ) -> Result<T>
    where
        T: DeserializeOwned,
    {
        let mut last = Value::Null;
        let waiting = async {
            loop {
                last = self.ask(json!({"do": command})).await?;
                let answer = T::deserialize(&last)?;
                if predicate(&answer) {
                    return Ok::<_, anyhow::Error>(answer);
                }
                // Wait for the next change. A change right after the last query is not missed, because the editor emits
                // `changed` for any change since that query.
                self.event("changed").await?;
            }
        };
        let waited = timeout(WITHIN, waiting).await;
        let told = || format!("{}: {what}, within {WITHIN:?}; {}, and told {:?}", self.name, shown(&last), self.events);
        waited.with_context(told)?.with_context(told)
    }

    /// Removes and returns the editor's oldest buffered event of this kind. Waits for one if none is buffered.
    pub async fn event(&mut self, kind: &str) -> Result<Value> {
        let waiting = async {
            loop {
                if let Some(at) = self.events.iter().position(|event| event["event"] == kind) {
                    return self.events.remove(at).context("an event");
                }
                let line = self.line().await?;
                ensure!(!line["event"].is_null(), "an answer to nothing: {line}");
                self.events.push_back(line);
            }
        };
        let waited = timeout(WITHIN, waiting).await;
        waited.with_context(|| format!("{}: {kind:?}, within {WITHIN:?}; it told {:?}", self.name, self.events))?
    }

    /// Returns true if the editor has emitted an event of this kind that the test has not consumed yet.
    pub fn told(&self, kind: &str) -> bool {
        self.events.iter().any(|event| event["event"] == kind)
    }

    async fn ask(&mut self, command: Value) -> Result<Value> {
        let asking = async {
            let mut line = command.to_string();
            line.push('\n');
            self.input.write_all(line.as_bytes()).await?;
            loop {
                let line = self.line().await?;
                if line["event"].is_null() {
                    ensure!(line["answer"] == command["do"], "another answer: {line}");
                    return Ok(line);
                }
                // Buffer the event for later. Drop a `changed` event that arrives during a `read` or `look` command,
                // because the command's response already includes the change.
                if !(line["event"] == "changed" && (command["do"] == "read" || command["do"] == "look")) {
                    self.events.push_back(line);
                }
            }
        };
        timeout(WITHIN, asking).await.context("no answer")?.with_context(|| format!("{}: {}", self.name, command["do"]))
    }

    async fn line(&mut self) -> Result<Value> {
        match self.output.next_line().await? {
            Some(line) => serde_json::from_str(&line).with_context(|| line),
            None => bail!("the process has ended: {:?}", self.process.try_wait()),
        }
    }
}

/// Formats an editor's last response for an error message, truncating a long one.
fn shown(answer: &Value) -> String {
    const SHOWN: usize = 1_000;
    answer.to_string().chars().take(SHOWN).collect()
}
