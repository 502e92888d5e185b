//! Tests the web page in two Chromium windows against a cluster of real processes.
//!
//! With `CONCLAVE_PICTURE=<file>`, two tests save a screenshot of the windows to that file: the first test in this
//! module, and the Tiptap test in [`refusals`]. Run only one of the two tests, because both write the same file.

mod refusals;

use std::path::PathBuf;
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use conclave_proto::v1::DescribeDocumentRequest;
use conclave_tests::browser::{Browser, Kit, PageState, Window, WindowOptions};
use conclave_tests::cluster::{Cluster, binary};
use conclave_tests::fixture::with_cluster;
use conclave_tests::node::report_skipped;
use conclave_tests::scale::small_or_full;
use conclave_workload::news::root_text_from_json;
use tempfile::TempDir;
use tokio::io::{AsyncBufReadExt, BufReader, Lines};
use tokio::process::{Child, ChildStdout, Command};
use tokio::sync::Mutex;
use tokio::time::timeout;

const ROOM: &str = "lobby";
const PICTURE: &str = "CONCLAVE_PICTURE";
/// Test timeout, far above the normal duration. Each wait within a test also has its own timeout.
const TEST_WITHIN: Duration = Duration::from_secs(150);
const LIGHT: WindowOptions = WindowOptions { dark: false, width: 760, height: 860 };
const DARK: WindowOptions = WindowOptions { dark: true, ..LIGHT };

/// A running `conclave dev`, killed when it is dropped.
struct Dev {
    _process: Child,
    /// Keeps the stdout pipe open, because the process would exit when writing to a closed pipe.
    _output: Lines<BufReader<ChildStdout>>,
    link: String,
    /// Temporary folder of the `conclave dev` process. The test owns and removes it, because a killed process cannot
    /// clean up.
    _temporary: TempDir,
}

impl Dev {
    async fn start() -> Result<Dev> {
        let mut command = Command::new(binary()?);
        command.args(["dev", "--ephemeral", "--listen", "127.0.0.1:0"]).stdin(Stdio::null()).stdout(Stdio::piped());
        command.args(small_or_full(Some("--shards=2"), None));
        let temporary = TempDir::new()?;
        let mut process = command.env("TMPDIR", temporary.path()).kill_on_drop(true).spawn()?;
        let mut lines = BufReader::new(process.stdout.take().context("standard output")?).lines();
        loop {
            let line = lines.next_line().await?.context("it ended without a link")?;
            if line.contains("/#room=") {
                return Ok(Dev {
                    _process: process,
                    _output: lines,
                    link: line.trim().to_owned(),
                    _temporary: temporary,
                });
            }
        }
    }

    /// Returns the gateway's `{host}:{port}`.
    fn host(&self) -> &str {
        self.link.trim_start_matches("http://").split('/').next().unwrap_or_default()
    }
}

/// Two browser windows that show the same room, each for a different user.
struct Pair {
    browser: Browser,
    ada: Window,
    bela: Window,
}

impl Pair {
    async fn open(kit: &Kit, link: &str) -> Result<Pair> {
        let mut browser = kit.start()?;
        let ada = browser.open(link, LIGHT).await?;
        let bela = browser.open(link, DARK).await?;
        for (window, name) in [(ada, "Ada"), (bela, "Bela")] {
            browser.until(window, "to be live", |seen| seen.state == "live").await?;
            browser.rename(window, name).await?;
        }
        for window in [ada, bela] {
            browser.until(window, "both people", |seen| seen.people == ["Ada", "Bela"]).await?;
        }
        Ok(Pair { browser, ada, bela })
    }

    /// Waits until the pages in both browser windows satisfy the predicate.
    async fn both(&mut self, what: &str, predicate: impl Fn(&PageState) -> bool) -> Result<PageState> {
        self.browser.until(self.ada, what, &predicate).await?;
        self.browser.until(self.bela, what, &predicate).await
    }

    /// Checks that the windows contacted only `host` and logged no console errors or warnings.
    async fn check_no_foreign_requests_or_console_errors(&mut self, host: &str) -> Result<()> {
        let heard = self.browser.heard().await?;
        ensure!(heard.hosts == [host], "requests went to {:?}, and not only to {host}", heard.hosts);
        ensure!(heard.complaints.is_empty(), "{:?}", heard.complaints);
        Ok(())
    }
}

/// Returns the tools that drive the browser. If they are missing, reports the test as skipped and returns `None`.
fn kit(test: &str) -> Option<Kit> {
    Kit::find().inspect_err(|lack| report_skipped(test, lack)).ok()
}

async fn save_screenshot(browser: &mut Browser) -> Result<()> {
    match std::env::var_os(PICTURE) {
        Some(path) => browser.picture(&PathBuf::from(path)).await,
        None => Ok(()),
    }
}

#[tokio::test]
async fn edits_in_one_browser_window_appear_in_the_other() -> Result<()> {
    let Some(kit) = kit("edits_in_one_browser_window_appear_in_the_other") else { return Ok(()) };
    let test = async {
        let dev = Dev::start().await?;
        let mut pair = Pair::open(&kit, &dev.link).await?;
        check_windows_see_each_others_writes(&mut pair).await?;
        save_screenshot(&mut pair.browser).await?;
        check_deleting_reloading_and_closing(&mut pair).await?;
        check_generated_name_survives_reloads(&mut pair.browser, &dev.link).await?;
        pair.check_no_foreign_requests_or_console_errors(dev.host()).await
    };
    timeout(TEST_WITHIN, test).await.context("the test took too long")?
}

async fn check_windows_see_each_others_writes(pair: &mut Pair) -> Result<()> {
    let (ada, bela) = (pair.ada, pair.bela);
    let seen = pair.browser.read(ada).await?;
    ensure!(seen.title.starts_with(ROOM), "the title is {:?}", seen.title);
    ensure!(!seen.address.contains("token"), "the token stayed in the address: {}", seen.address);

    pair.browser.write(ada, "Two windows, one document.").await?;
    pair.both("the first line", |seen| seen.text == "Two windows, one document.").await?;
    pair.browser.write(bela, "\nEvery keystroke is on the disks of a majority.").await?;
    let text = "Two windows, one document.\nEvery keystroke is on the disks of a majority.";
    let seen = pair.both("the second line", |seen| seen.text == text && seen.durability == "kept").await?;
    ensure!(seen.revision > 0, "{seen:?}");
    pair.browser.until(ada, "the other's cursor", |seen| seen.cursors == ["Bela"]).await?;
    pair.browser.until(bela, "the other's cursor", |seen| seen.cursors == ["Ada"]).await?;

    pair.browser.post(bela, "hello from here").await?;
    pair.both("the message", |seen| seen.log.iter().any(|line| line == "Bela: hello from here")).await?;
    let posted = pair.browser.until(bela, "that it is posted", |seen| seen.posted.starts_with("Posted")).await?;
    ensure!(posted.posted.contains("revision"), "{:?}", posted.posted);
    let wrote =
        |seen: &PageState, name: &str| seen.log.iter().any(|line| line.starts_with(&format!("{name} wrote in notes")));
    pair.both("who wrote", |seen| wrote(seen, "Ada") && wrote(seen, "Bela")).await.map(drop)
}

/// Checks three things in the browser: deleting text becomes durable, a reloaded window rejoins the room, and the user
/// of a closed window leaves the room.
async fn check_deleting_reloading_and_closing(pair: &mut Pair) -> Result<()> {
    let (ada, bela) = (pair.ada, pair.bela);
    let before = pair.browser.read(ada).await?.revision;
    pair.browser.write(ada, "!?").await?;
    pair.browser.press(ada, "Backspace").await?;
    let is_kept = |seen: &PageState| seen.text.ends_with("majority.!") && seen.durability == "kept";
    let seen = pair.browser.until(ada, "the deletion to be durable", is_kept).await?;
    ensure!(seen.revision >= before + 3, "revision {} after {before}", seen.revision);

    pair.browser.reload(bela).await?;
    let is_back = |seen: &PageState| seen.state == "live" && seen.text.ends_with("majority.!") && seen.name == "Bela";
    pair.browser.until(bela, "the same again", is_back).await?;
    pair.browser.close(bela).await?;
    let has_left = |seen: &PageState| seen.people == ["Ada"] && seen.log.last().is_some_and(|line| line == "Bela left");
    pair.browser.until(ada, "that the other has left", has_left).await.map(drop)
}

/// Checks that a user who chose no name keeps the generated name across reloads.
async fn check_generated_name_survives_reloads(browser: &mut Browser, link: &str) -> Result<()> {
    let window = browser.open(link, LIGHT).await?;
    let given = browser.until(window, "a name", |seen| seen.state == "live" && !seen.name.is_empty()).await?.name;
    for _ in 0..3 {
        browser.reload(window).await?;
        browser.until(window, "the same name", |seen| seen.state == "live" && seen.name == given).await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_page_loses_no_edits_when_the_leader_is_killed() {
    let Some(kit) = kit("the_page_loses_no_edits_when_the_leader_is_killed") else { return };
    with_cluster(|cluster| async move {
        let test = check_typing_survives_leader_kill(&kit, cluster);
        timeout(TEST_WITHIN, test).await.context("the test took too long")?
    })
    .await;
}

async fn check_typing_survives_leader_kill(kit: &Kit, cluster: Arc<Mutex<Cluster>>) -> Result<()> {
    let (client, token, address) = {
        let cluster = cluster.lock().await;
        (cluster.client_with_room("program", ROOM).await?, cluster.token("page").await?, cluster.address())
    };
    let mut pair = Pair::open(kit, &format!("{address}/#room={ROOM}&token={token}")).await?;
    pair.browser.write(pair.ada, "before;").await?;
    pair.both("what was typed before", |seen| seen.text == "before;").await?;

    let leader = cluster.lock().await.leader_of(ROOM).await?;
    cluster.lock().await.kill_host(leader)?;
    pair.browser.write(pair.ada, "meanwhile;").await?;
    pair.browser.post(pair.bela, "is anybody there?").await?;
    let text = "before;meanwhile;";
    pair.both("what was typed meanwhile", |seen| seen.text == text && seen.state == "live").await?;
    pair.both("the message", |seen| seen.log.iter().any(|line| line == "Bela: is anybody there?")).await?;
    let settled = |seen: &PageState| seen.durability == "kept";
    let kept = pair.browser.until(pair.ada, "all to be durable", settled).await?;
    cluster.lock().await.start_host(leader)?;

    let request =
        DescribeDocumentRequest { name: format!("rooms/{ROOM}/documents/notes"), ..DescribeDocumentRequest::default() };
    let described = client.describe_document(request).await?;
    ensure!(root_text_from_json(&described.json)? == text, "a program reads {}", described.json);
    ensure!(described.revision >= kept.revision, "{} is shown as durable of {}", kept.revision, described.revision);
    // Check that the page still lists both users as present. The old leader kept the participant list only in memory,
    // so this passes only if the gateway sent the list again to the new leader.
    pair.both("that nobody went with the leader", |seen| seen.people == ["Ada", "Bela"]).await?;
    pair.check_no_foreign_requests_or_console_errors(address.trim_start_matches("http://")).await?;
    let panics = cluster.lock().await.panics();
    ensure!(panics.is_empty(), "{panics:?}");
    Ok(())
}

#[tokio::test]
async fn the_page_asks_for_a_token_if_it_is_missing_or_invalid() -> Result<()> {
    let Some(kit) = kit("the_page_asks_for_a_token_if_it_is_missing_or_invalid") else { return Ok(()) };
    let test = async {
        let dev = Dev::start().await?;
        let mut browser = kit.start()?;
        let bare = browser.open(&format!("http://{}/", dev.host()), LIGHT).await?;
        browser.until(bare, "an empty question", |seen| seen.state == "idle" && seen.refusal.is_empty()).await?;
        let forged = browser.open(&format!("http://{}/#room={ROOM}&token=a.b.c", dev.host()), LIGHT).await?;
        let refused = browser.until(forged, "why it is refused", |seen| !seen.refusal.is_empty()).await?;
        ensure!(refused.state == "refused" && refused.refusal.contains("token"), "{refused:?}");
        Ok(())
    };
    timeout(TEST_WITHIN, test).await.context("the test took too long")?
}
