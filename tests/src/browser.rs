//! Drives browser windows for tests of editors: Debian's Chromium, controlled by playwright-core in a Node
//! process.
//!
//! The Node program is `tests/browser/browser.mjs`. If Chromium, Node or the package is missing, a test prints a notice
//! and counts as skipped.

use std::fmt::Debug;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use anyhow::{Context, Result, bail, ensure};
use conclave_workload::patience::POLL;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines};
use tokio::process::{Child, ChildStdin, ChildStdout, Command};
use tokio::time::timeout;

use crate::checkout;
use crate::node::{WITHIN, require_nodejs};

/// Environment variable that names the folder in which playwright-core is installed. `cargo xtask test` sets it.
/// Default: `tests/browser`.
const FOLDER: &str = "CONCLAVE_BROWSER";
const CHROMIUM: &str = "chromium";
const PROGRAM: &str = include_str!("../browser/browser.mjs");

/// Paths needed to run a browser: the folder of the npm package, and the Chromium binary.
#[derive(Debug, Clone)]
pub struct Kit {
    folder: PathBuf,
    chromium: PathBuf,
}

impl Kit {
    /// Finds Node.js, Chromium and playwright-core on this machine. If one is missing, the error says which.
    pub fn find() -> Result<Kit> {
        require_nodejs()?;
        let path = std::env::var_os("PATH").unwrap_or_default();
        let chromium = std::env::split_paths(&path).map(|folder| folder.join(CHROMIUM)).find(|file| file.is_file());
        let chromium = chromium.context("chromium is not here (cargo xtask setup installs it)")?;
        let own = || checkout::root().join("tests/browser");
        let folder = std::env::var_os(FOLDER).map_or_else(own, PathBuf::from);
        let is_here = folder.join("node_modules/playwright-core").is_dir();
        ensure!(is_here, "playwright-core is not installed (cargo xtask test does, or npm ci in tests/browser)");
        Ok(Kit { folder, chromium })
    }

    pub fn start(&self) -> Result<Browser> {
        let mut command = Command::new("node");
        // A module passed with `--eval` resolves packages from the working directory.
        command.args(["--input-type=module", "--eval", PROGRAM, "--"]).arg(&self.chromium).current_dir(&self.folder);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).kill_on_drop(true);
        let temporary = TempDir::new()?;
        let mut process = command.env("TMPDIR", temporary.path()).spawn().context("start node")?;
        let input = process.stdin.take().context("no standard input")?;
        let output = BufReader::new(process.stdout.take().context("no standard output")?).lines();
        Ok(Browser { process, input, output, _temporary: temporary })
    }
}

/// Colour scheme and size of a window.
#[derive(Debug, Clone, Copy)]
pub struct WindowOptions {
    pub dark: bool,
    pub width: u32,
    pub height: u32,
}

/// One window of a browser.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Window(u64);

/// A running browser. Dropping it kills the process.
#[derive(Debug)]
pub struct Browser {
    process: Child,
    input: ChildStdin,
    output: Lines<BufReader<ChildStdout>>,
    /// Holds Chromium's profile, which the killed process cannot remove itself.
    _temporary: TempDir,
}

impl Browser {
    /// Bundles the web page in `tests/browser/<folder>`, serves the bundle and returns its address.
    pub async fn serve(&mut self, folder: &str) -> Result<String> {
        let folder = checkout::root().join("tests/browser").join(folder);
        self.ask(json!({"do": "serve", "folder": folder})).await
    }

    pub async fn open(&mut self, url: &str, look: WindowOptions) -> Result<Window> {
        let WindowOptions { dark, width, height } = look;
        let open = json!({"do": "open", "url": url, "dark": dark, "width": width, "height": height});
        Ok(Window(self.ask(open).await?))
    }

    /// Waits until the texts of the elements matching a CSS selector satisfy the predicate. Returns the texts.
    pub async fn wait_for_element_texts(
        &mut self,
        window: Window,
        selector: &str,
        predicate: impl Fn(&[String]) -> bool,
    ) -> Result<Vec<String>> {
        let texts = json!({"do": "texts", "window": window.0, "selector": selector});
        self.poll_until_response_matches(texts, "the texts", |texts: &Vec<String>| predicate(texts)).await
    }

    /// Types at the end of the document.
    pub async fn write(&mut self, window: Window, text: &str) -> Result<()> {
        self.ask(json!({"do": "type", "window": window.0, "text": text})).await
    }

    /// Pastes a picture at the cursor, as a data URL of this many bytes.
    pub async fn paste_picture(&mut self, window: Window, bytes: usize) -> Result<()> {
        self.ask(json!({"do": "pastePicture", "window": window.0, "bytes": bytes})).await
    }

    /// Saves a PNG screenshot of all windows side by side.
    pub async fn picture(&mut self, path: &Path) -> Result<()> {
        self.ask(json!({"do": "picture", "path": path})).await
    }

    /// Returns the errors and warnings in the JavaScript consoles of all windows.
    pub async fn complaints(&mut self) -> Result<Vec<String>> {
        self.ask(json!({"do": "complaints"})).await
    }

    /// Repeats a command until its response satisfies the predicate.
    async fn poll_until_response_matches<T>(
        &mut self,
        command: Value,
        what: &str,
        predicate: impl Fn(&T) -> bool,
    ) -> Result<T>
    where
        T: DeserializeOwned + Debug,
    {
        let mut last = None;
        let waiting = async {
            loop {
                let answer: T = self.ask(command.clone()).await?;
                if predicate(&answer) {
                    return Ok(answer);
                }
                last = Some(answer);
                tokio::time::sleep(POLL).await;
            }
        };
        let waited = timeout(WITHIN, waiting).await;
        waited.with_context(|| format!("{command}: {what}, within {WITHIN:?}; it shows {last:#?}"))?
    }

    async fn ask<T: DeserializeOwned>(&mut self, command: Value) -> Result<T> {
        let asking = async {
            self.input.write_all(format!("{command}\n").as_bytes()).await?;
            let Some(line) = self.output.next_line().await? else {
                bail!("the process has ended: {:?}", self.process.try_wait());
            };
            let mut answer: Value = serde_json::from_str(&line)?;
            ensure!(answer["failed"].is_null(), "{}", answer["failed"]);
            Ok(serde_json::from_value(answer["answer"].take())?)
        };
        let asked = timeout(WITHIN, asking).await.context("no answer")?;
        asked.with_context(|| command["do"].to_string())
    }
}
