//! Implements `conclave room files sync`.
//!
//! A *pass* compares both sides with the [`state`] after the previous pass, [`plan`]s one step for each path that has
//! changed, and runs the [`steps`]. A pass may be killed at any point: the next one finds equal files by their content.

mod mounted;
mod plan;
mod state;
mod steps;

use std::pin::pin;
use std::time::Duration;

use anyhow::Result;
use conclave_client::{Client, UpdateKind};
use conclave_proto::v1;
use tokio_util::task::AbortOnDropHandle;
use tonic::Code;

pub use self::mounted::open_mounted;
use self::state::{Listing, State};
use self::steps::Pass;
use super::local::{Folder, report_skipped};
use super::progress::{self, Batch};
use super::remote::Remote;
use crate::flags::{Output, SyncFilesArgs};
use crate::roles::shutdown_signal;

/// Limit for the pause of `--watch`, which doubles after each failed pass.
const MAX_BACKOFF: Duration = Duration::from_secs(10);

struct Syncer<'a> {
    remote: &'a Remote,
    /// `None` prints nothing.
    output: Option<Output>,
    arguments: &'a SyncFilesArgs,
    folder: Folder,
    state_folder: Folder,
    /// The room's files after a pass without steps, and a task that ends once they may have changed.
    unchanged: Option<(Listing, AbortOnDropHandle<()>)>,
    has_reported_skipped: bool,
}

pub async fn run(remote: &Remote, output: Output, arguments: &SyncFilesArgs) -> Result<()> {
    let folder = Folder::create(&arguments.folder)?;
    folder.lock()?;
    let folder = if arguments.shared { folder.shared() } else { folder };
    let state_folder = Folder::create(&arguments.folder)?;
    let mut syncer = Syncer {
        remote,
        output: Some(output),
        arguments,
        folder,
        state_folder,
        unchanged: None,
        has_reported_skipped: false,
    };
    if arguments.watch {
        syncer.watch().await?;
        syncer.unchanged = None;
    }
    // Dropping the pass removes its unfinished files.
    tokio::select! {
        done = syncer.pass() => done,
        _ = shutdown_signal() => anyhow::bail!("the pass was interrupted; run the command again"),
    }
}

impl Syncer<'_> {
    /// Repeats passes until a signal arrives, or until the room or the credential is gone.
    async fn watch(&mut self) -> Result<()> {
        let interval = self.arguments.interval;
        let mut signal = pin!(shutdown_signal());
        let mut pause = interval;
        loop {
            pause = match self.pass().await {
                Ok(()) => interval,
                Err(error) => {
                    if matches!(
                        progress::code(&error),
                        Some(Code::Unauthenticated | Code::PermissionDenied | Code::NotFound)
                    ) {
                        return Err(error);
                    }
                    eprintln!("error: {error:#}; trying again");
                    (pause * 2).min(MAX_BACKOFF).max(interval)
                }
            };
            if let Ok(received) = tokio::time::timeout(pause, &mut signal).await {
                return received;
            }
        }
    }

    async fn pass(&mut self) -> Result<()> {
        let prefix = self.arguments.path.prefix();
        let (listing, change) = match self.unchanged.take() {
            Some((listing, change)) if !change.is_finished() => (listing, Some(change)),
            _ => (Listing::read(self.remote, &prefix).await?, None),
        };
        let (local, skipped) = self.folder.scan()?;
        if !std::mem::replace(&mut self.has_reported_skipped, true) {
            report_skipped(&skipped);
        }
        let mut state = State::load(&self.state_folder, &listing)?;
        let mut steps = plan::plan(&state.files, &local, &listing.files);
        steps.retain(|_, step| !(self.arguments.read_only && step.changes_only_the_room()));
        if steps.is_empty() {
            let request =
                v1::WatchFilesRequest { parent: self.remote.room.clone(), after_revision: listing.revision, prefix };
            let watch = || AbortOnDropHandle::new(tokio::spawn(wait_for_change(self.remote.client.clone(), request)));
            self.unchanged = self.arguments.watch.then(|| (listing, change.unwrap_or_else(watch)));
            return Ok(());
        }

        let bar = progress::bar(Some(steps.values().map(plan::Step::size_bytes).sum()));
        let pass =
            Pass { remote: self.remote, folder: &self.folder, arguments: self.arguments, output: self.output, bar };
        // Deletions go first, because a file may have taken the name of a folder.
        let (deletions, others): (Vec<_>, Vec<_>) = steps.keys().cloned().partition(|path| steps[path].is_deletion());
        let mut result = Ok(());
        for paths in [deletions, others] {
            let batch = Batch::run(&paths, &pass.bar, async |path: &str| pass.run(path, &steps[path]).await).await;
            batch.done.iter().flatten().for_each(|change| state.record(change));
            result = result.and(batch.check());
        }
        state.save(&self.state_folder).and(result)
    }
}

/// Returns at the first change of a file, or when the stream fails.
async fn wait_for_change(client: Client, request: v1::WatchFilesRequest) {
    let Ok(mut changes) = client.watch_files(request).await else { return };
    while matches!(changes.next().await, Some(Ok(update)) if matches!(update.kind, UpdateKind::Live(_))) {}
}
