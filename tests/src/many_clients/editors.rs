//! Runs all Yjs editors in one Node.js process, with the program `editors.mjs`.

use std::process::Stdio;

use anyhow::{Context, Result, ensure};
use conclave_client::Client;
use conclave_proto::v1::DescribeDocumentRequest;
use conclave_workload::news::{ROOT, root_text_from_json};
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines};
use tokio::process::{Child, ChildStdin, ChildStdout};

use super::figures::ClientStatistics;
use super::{CLIENTS, GATEWAYS, Rooms, WRITE_EVERY};
use crate::node::Kit;

const PROGRAM: &str = include_str!("editors.mjs");
/// Name of each Yjs provider, and the first path segment of its URLs.
const PROVIDERS: [(&str, &str); 2] = [("y-websocket", "yjs"), ("hocuspocus", "hocuspocus")];
/// Each document has one editor for each combination of provider and gateway.
const EDITORS_PER_DOCUMENT: usize = PROVIDERS.len() * GATEWAYS;

pub struct Editors {
    input: ChildStdin,
    output: Lines<BufReader<ChildStdout>>,
    _process: Child,
}

impl Editors {
    /// Starts the editors, which connect and write by themselves.
    pub fn start(kit: &Kit, gateways: &[String], token: &str, rooms: &Rooms) -> Result<Editors> {
        let editor = |number: usize| {
            let document = number / EDITORS_PER_DOCUMENT;
            let (provider, path) = PROVIDERS[number % EDITORS_PER_DOCUMENT / GATEWAYS];
            // An edit counts as acknowledged once a second editor, the witness, has received it. The witness uses the
            // same document and the same Yjs provider, but connects to the other gateway.
            let witness = number - number % GATEWAYS + (number + 1) % GATEWAYS;
            let url = format!("ws://{}/{path}/{}", gateways[number % GATEWAYS], rooms.id(document));
            json!({"provider": provider, "url": url, "document": document_path(document), "witness": witness})
        };
        let editors: Vec<Value> = (0..CLIENTS).map(editor).collect();
        let plan = json!({"token": token, "root": ROOT, "everyMs": WRITE_EVERY.as_millis(), "editors": editors});
        let mut command = kit.module(PROGRAM);
        command.arg(plan.to_string()).stdin(Stdio::piped()).stdout(Stdio::piped()).kill_on_drop(true);
        let mut process = command.spawn().context("start node")?;
        let input = process.stdin.take().context("no standard input")?;
        let output = BufReader::new(process.stdout.take().context("no standard output")?).lines();
        Ok(Editors { input, output, _process: process })
    }

    pub async fn figures(&mut self) -> Result<Vec<ClientStatistics>> {
        self.send_command("figures").await
    }

    pub async fn stop_writing(&mut self) -> Result<()> {
        self.send_command("stop").await.map(drop)
    }

    async fn send_command(&mut self, command: &str) -> Result<Vec<ClientStatistics>> {
        self.input.write_all(format!("{command}\n").as_bytes()).await?;
        let line = self.output.next_line().await?.context("the editors' process has ended")?;
        serde_json::from_str(&line).with_context(|| line)
    }
}

fn document_path(document: usize) -> String {
    format!("notes-{document}")
}

/// Checks that each document holds every edit of its editors exactly once, and no other text. `written` holds the
/// number of edits that each editor made.
pub async fn check_stored_edits(client: &Client, rooms: &Rooms, written: &[u64]) -> Result<()> {
    for (document, counts) in written.chunks(EDITORS_PER_DOCUMENT).enumerate() {
        let name = format!("{}/documents/{}", rooms.name(document), document_path(document));
        let described = client.describe_document(DescribeDocumentRequest { name, ..Default::default() }).await?;
        let text = root_text_from_json(&described.json)?;
        let mut stored: Vec<&str> = text.split_whitespace().collect();
        let words = |(editor, &count): (usize, &u64)| (0..count).map(move |edit| format!("{editor}:{edit}"));
        let mut expected: Vec<String> = (document * EDITORS_PER_DOCUMENT..).zip(counts).flat_map(words).collect();
        stored.sort_unstable();
        expected.sort_unstable();
        ensure!(stored == expected, "the editors of document {document} made {counts:?} edits, and it reads {text:?}");
    }
    Ok(())
}
