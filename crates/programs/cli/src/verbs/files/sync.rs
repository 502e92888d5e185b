//! Implements `conclave room files sync`.
//!
//! A [`pass`] takes a [`view`] of both sides and of the [`state`] after the previous pass, [`plan`]s one step for each
//! path that has changed, and runs the [`steps`]. It may be killed at any point: the next one finds equal files by their
//! content.

mod databases;
mod guard;
mod listing;
mod mounted;
#[cfg_attr(not(target_os = "linux"), path = "sync/no_notices.rs")]
mod notices;
mod pass;
mod plan;
mod reuse;
mod state;
mod steps;
mod view;

use std::pin::pin;
use std::time::Duration;

use anyhow::{Result, anyhow, bail, ensure};
use conclave_client::ClientError;
use conclave_proto::v1::ErrorReason;
use parking_lot::Mutex;
use tonic::Code;

pub use self::mounted::open_mounted;
use self::pass::{Failures, Pass};
use self::view::View;
use super::local::{Folder, Unfit};
use super::progress;
use super::remote::Remote;
use crate::flags::{Output, SyncFilesArgs};
use crate::roles::shutdown_signal;
use crate::verbs::undo::Deletions;

/// Limit for the pause of `--follow`, which doubles after each failed pass.
const MAX_BACKOFF: Duration = Duration::from_secs(10);

struct Syncer {
    remote: Remote,
    /// `None` prints nothing, and logs the problems.
    output: Option<Output>,
    arguments: SyncFilesArgs,
    folder: Folder,
    state_folder: Folder,
    /// `None` before the first pass, and after one that has failed as a whole.
    view: Option<View>,
    /// The deletions in the room for which no undo has been offered.
    deletions: Mutex<Deletions>,
}

pub async fn run(remote: &Remote, output: Output, arguments: &SyncFilesArgs) -> Result<()> {
    let is_dry_run = arguments.choice.dry_run;
    let stand_in = (is_dry_run && !arguments.folder.exists()).then(tempfile::tempdir).transpose()?;
    let path = stand_in.as_ref().map_or(arguments.folder.as_path(), |empty| empty.path());
    let mut folder = Folder::create(path)?.excluding(&arguments.choice.exclude);
    if !is_dry_run {
        folder.lock()?;
        if arguments.shared || arguments.for_container {
            folder = folder.shared();
        }
    }
    let mut syncer = Syncer {
        remote: remote.clone(),
        output: Some(output),
        arguments: arguments.clone(),
        folder,
        state_folder: Folder::create(path)?,
        view: None,
        deletions: Mutex::default(),
    };
    if arguments.watch {
        syncer.watch().await?;
        (syncer.view, syncer.arguments.watch) = (None, false);
    }
    // Dropping the pass removes its unfinished files.
    let outcome = tokio::select! {
        done = syncer.pass() => done,
        _ = shutdown_signal() => Err(anyhow!("the pass was interrupted; run the command again")),
    };
    syncer.offer_undo().await;
    let failures = outcome?;
    if let Some(view) = syncer.view.filter(|_| !is_dry_run) {
        view.state.close(&syncer.state_folder)?;
    }
    check(&failures)
}

impl Syncer {
    /// Repeats passes until a signal arrives, or until the folder, the room or the credential is gone.
    async fn watch(&mut self) -> Result<()> {
        let interval = self.arguments.interval;
        let mut signal = pin!(shutdown_signal());
        let mut pause = interval;
        loop {
            let outcome = self.pass().await;
            self.offer_undo().await;
            pause = match outcome {
                Ok(_) => interval,
                Err(error) => {
                    let is_refused = matches!(
                        progress::code(&error),
                        Some(Code::Unauthenticated | Code::PermissionDenied | Code::NotFound)
                    );
                    if is_refused || !self.folder.is_in_place() {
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

    /// Reports the paths that have failed, and returns those that make the command fail.
    async fn pass(&mut self) -> Result<Failures> {
        ensure!(self.folder.is_in_place(), "the folder was removed, moved or unmounted");
        let mut kept = self.view.take();
        if let Some(view) = &mut kept
            && !Box::pin(view.refresh(self)).await?
        {
            kept = None;
        }
        let mut view = match kept {
            Some(view) => view,
            None => Box::pin(View::read(self)).await?,
        };
        let mut failures = Box::pin(Pass { syncer: self, view: &mut view, failures: Failures::new() }.run()).await?;
        self.view = Some(view);
        failures.iter().for_each(|(path, error)| self.warn(&format!("error: {path:?}: {error:#}")));
        failures.retain(|_, error| !(self.arguments.for_container && can_never_be_copied(error)));
        Ok(failures)
    }

    async fn offer_undo(&mut self) {
        std::mem::take(self.deletions.get_mut()).offer(&self.remote.client, &self.remote.room).await;
    }

    fn warn(&self, problem: &str) {
        match self.output {
            Some(_) => eprintln!("{problem}"),
            None => tracing::info!(room = self.remote.room, problem, "a mounted folder differs from its room"),
        }
    }
}

fn can_never_be_copied(error: &anyhow::Error) -> bool {
    let reason = error.downcast_ref::<ClientError>().and_then(|error| error.reason);
    error.is::<Unfit>() || matches!(reason, Some(ErrorReason::FileContentLost | ErrorReason::NameInvalid))
}

fn check(failures: &Failures) -> Result<()> {
    let Some((path, error)) = failures.first_key_value() else { return Ok(()) };
    bail!("{} of the files failed, such as {path:?}: {error:#}", failures.len())
}
