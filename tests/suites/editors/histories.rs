//! Unmodified Yjs clients perform random sequences of edits ("histories") on a document in a room. In the end, all
//! copies of the document must be equal.
//!
//! The script `tests/editors/histories.mjs` plays one history and compares the copies. The script defines the editors'
//! actions. It also defines which content may be missing from the room's copy. A history's seed determines everything
//! except timing, and `CONCLAVE_SEED` sets the seed of the first history. When a history fails, the test retries it
//! with fewer steps and editors, and prints the smallest history that still fails.

use std::env;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Error, Result, ensure};
use conclave_document::MAX_NESTED_TYPES;
use conclave_proto::v1::DescribeDocumentRequest;
use conclave_types::limits::{MAX_UPDATE_BYTES, MAX_UPDATE_CLIENTS};
use conclave_workload::dice::choose_and_print_seed;
use serde_json::json;
use tokio::time::{Instant, timeout};

use crate::editors::scene::{Fixture, ROOM, name_of, play};

const PROGRAM: &str = include_str!("../../editors/histories.mjs");
/// Environment variable with the test's duration in seconds. At least one history runs to its end.
const SECONDS: &str = "CONCLAVE_HISTORIES_SECONDS";

/// Numbers of editors and steps in a newly generated random editing history. If a history fails, the test reduces it to
/// a smaller one. With this many steps, each action in `histories.mjs` occurs at least once.
const EDITORS: usize = 4;
const STEPS: usize = 40;

/// Time after which the test starts no further random editing history on a cluster. The rest of the test timeout is
/// reserved for finishing the last history and, if that history fails, for shrinking it.
const ROUND: Duration = Duration::from_secs(40);
/// Timeout for running one random sequence of editing steps, far above its normal duration.
const HISTORY_WITHIN: Duration = Duration::from_secs(50);
const SHRINK_WITHIN: Duration = Duration::from_secs(45);

/// A random sequence of editing steps, determined by a seed. The test shrinks a failing sequence to fewer editors or
/// steps.
#[derive(Debug, Clone)]
struct History {
    seed: u32,
    /// Numbers of the editors that take part.
    editors: Vec<usize>,
    /// Number of steps to run. To find a shorter history that still fails, the test removes steps from the end.
    steps: usize,
}

impl History {
    fn whole(seed: u32) -> History {
        History { seed, editors: (0..EDITORS).collect(), steps: STEPS }
    }

    /// Runs this random sequence of edits on a new document, then checks that a gRPC client can read the document.
    async fn play(&self, scene: &Fixture) -> Result<()> {
        let editors: String = self.editors.iter().map(ToString::to_string).collect();
        let document = format!("histories/{}-{}-{editors}", self.seed, self.steps);
        let history = json!({
            "gateway": scene.gateway.replacen("http", "ws", 1),
            "room": ROOM,
            "document": document,
            "token": scene.token,
            "seed": self.seed,
            "allEditors": EDITORS,
            "editors": self.editors,
            "steps": self.steps,
            "valueBytes": MAX_UPDATE_BYTES,
            "updateClients": MAX_UPDATE_CLIENTS,
            "typeLevels": MAX_NESTED_TYPES,
        });
        let mut command = scene.kit.module(PROGRAM);
        command.arg(history.to_string());
        command.stdin(Stdio::null()).kill_on_drop(true);
        let ended = timeout(HISTORY_WITHIN, command.output()).await.context("the history does not end")?;
        let ended = ended.context("start node")?;
        ensure!(ended.status.success(), "{}: {}", ended.status, String::from_utf8_lossy(&ended.stderr));
        let request = DescribeDocumentRequest { name: name_of(&document), page_bytes: 1_024, ..Default::default() };
        scene.client.describe_document(request).await.context("a program reads the document")?;
        Ok(())
    }
}

/// Runs random editing histories with consecutive seeds until `time` has passed. Runs at least one.
async fn run_random_editing_histories(time: Duration, seed: &mut u32, scene: &Fixture) -> Result<()> {
    let end = Instant::now() + time;
    // Wait until the new cluster has raised its feature level to the latest. At a lower level the size limits are
    // smaller, so the editors would not send large pictures.
    scene.cluster.lock().await.wait_for_latest_feature_level().await?;
    let mut played = 0;
    while played == 0 || Instant::now() < end {
        let history = History::whole(*seed);
        if let Err(failure) = history.play(scene).await {
            return Err(smallest(history, failure, scene).await);
        }
        *seed = seed.wrapping_add(1);
        played += 1;
    }
    eprintln!("{played} histories");
    Ok(())
}

/// Shrinks a failing history of edits to fewer steps and editors. Returns the error of the smallest history that still
/// fails.
async fn smallest(mut failing: History, mut failure: Error, scene: &Fixture) -> Error {
    let shrinking = async {
        let mut passing = 0_usize;
        while failing.steps - passing > 1 {
            let shorter = History { steps: passing.midpoint(failing.steps), ..failing.clone() };
            match shorter.play(scene).await {
                Ok(()) => passing = shorter.steps,
                Err(error) => (failing, failure) = (shorter, error),
            }
        }
        for editor in 0..EDITORS {
            let mut fewer = failing.clone();
            fewer.editors.retain(|number| *number != editor);
            if let Err(error) = fewer.play(scene).await {
                (failing, failure) = (fewer, error);
            }
        }
    };
    // On timeout, report the smallest failing history found so far.
    let _ = timeout(SHRINK_WITHIN, shrinking).await;
    let History { seed, editors, steps } = failing;
    failure.context(format!("CONCLAVE_SEED={seed} fails, also with the editors {editors:?} alone and {steps} steps"))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn document_copies_are_equal_after_random_editing_histories() {
    let seconds = env::var(SECONDS).ok().and_then(|seconds| seconds.parse().ok()).unwrap_or(10);
    let mut left = Duration::from_secs(seconds);
    let mut seed = choose_and_print_seed("histories") as u32;
    while !left.is_zero() {
        let time = left.min(ROUND);
        play("document_copies_are_equal_after_random_editing_histories", async |scene| {
            run_random_editing_histories(time, &mut seed, scene).await
        })
        .await;
        left -= time;
    }
}
