//! Holds all that a pass compares. Between the passes of `--follow`, only what has changed is read again.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use anyhow::{Context, Result};

use super::Syncer;
use super::listing::Listing;
use super::notices::Notices;
use super::plan::Sides;
use super::state::State;
use crate::verbs::files::local::{Folder, Kind, Skipped, Tree, is_mark};

/// Network file systems and hard links change files without a notice. The whole folder is therefore read again, after
/// a pause of this many times the duration of reading it.
const PAUSE_PER_SCAN: u32 = 500;
/// Time after which a path that has failed is tried again, if it has not changed.
pub const RETRY_AFTER: Duration = Duration::from_secs(10);

pub struct View {
    pub state: State,
    pub local: Tree,
    pub remote: Listing,
    /// The paths to compare next.
    pub changed: BTreeSet<String>,
    /// The paths whose steps have failed, with the time.
    pub failed: BTreeMap<String, Instant>,
    /// The time since which deletions in the room wait for more, and their number.
    pub waiting: Option<(Instant, usize)>,
    pub reported: BTreeMap<String, Skipped>,
    notices: Notices,
    next_scan: Instant,
}

impl View {
    pub async fn read(syncer: &Syncer) -> Result<View> {
        let Syncer { remote, folder, state_folder, arguments, .. } = syncer;
        let mut listing = Listing::read(remote, arguments.path.prefix(), folder).await?;
        let mut state = State::load(state_folder)?;
        if state.adapt(remote.name(&listing.prefix), &listing, folder) {
            syncer.warn("notice: the room was restored, or is another one: keeping the files of both sides");
        }
        if arguments.shared || arguments.for_container {
            // Earlier versions made all these files executable, so that bit is no change.
            for (_, synced) in state.files.iter_mut().filter(|(path, _)| !is_mark(path)) {
                synced.stamp.kind.get_or_insert(Kind::Executable);
            }
        }
        if arguments.watch {
            listing.follow(remote);
        }
        let mut view = View {
            changed: state.files.keys().chain(listing.files.keys()).cloned().collect(),
            state,
            local: Tree::default(),
            remote: listing,
            failed: BTreeMap::new(),
            waiting: None,
            reported: BTreeMap::new(),
            notices: if arguments.watch { Notices::start() } else { Notices::default() },
            next_scan: Instant::now(),
        };
        view.scan(folder)?;
        for path in std::mem::take(&mut view.local.reserved) {
            if !arguments.choice.dry_run && folder.remove_abandoned_draft(&path) {
                view.reread(folder, &path);
            }
        }
        Ok(view)
    }

    /// Returns false if the view must be read anew.
    pub async fn refresh(&mut self, Syncer { remote, folder, state_folder, .. }: &Syncer) -> Result<bool> {
        if !self.state.is_current(state_folder) {
            return Ok(false);
        }
        let Some(mut paths) = self.remote.refresh(remote, folder).await? else { return Ok(false) };
        paths
            .extend(self.failed.iter().filter(|(_, time)| time.elapsed() >= RETRY_AFTER).map(|(path, _)| path.clone()));
        // Nothing reports the files that arrive in a folder whose name is not UTF-8.
        let is_complete = |noticed: &BTreeSet<String>| noticed.is_empty() || self.local.misnamed().next().is_none();
        match self.notices.take().filter(|noticed| Instant::now() < self.next_scan && is_complete(noticed)) {
            Some(noticed) => paths.extend(noticed),
            None => self.scan(folder)?,
        }
        paths.iter().for_each(|path| self.reread(folder, path));
        Ok(true)
    }

    pub fn reread(&mut self, folder: &Folder, path: &str) {
        self.changed.extend(self.local.refresh(folder, path, &mut |opened, prefix| self.notices.watch(opened, prefix)));
    }

    pub fn sides(&self, path: &str) -> Sides<'_> {
        Sides {
            synced: self.state.files.get(path),
            local: self.local.entries.get(path).copied(),
            remote: self.remote.files.get(path),
        }
    }

    /// True if the file that was at `path` now has a name that the room cannot take.
    pub fn is_misnamed(&self, path: &str) -> bool {
        let identity = self.state.files.get(path).map(|synced| synced.stamp.identity());
        identity.is_some_and(|identity| self.local.misnamed().any(|files| files.contains(&identity)))
    }

    fn scan(&mut self, folder: &Folder) -> Result<()> {
        let started = Instant::now();
        let tree = Tree::read(folder, &mut |opened, prefix| self.notices.watch(opened, prefix))
            .context("cannot read the folder")?;
        let former = std::mem::replace(&mut self.local, tree).entries;
        let paths = former.keys().chain(self.local.entries.keys());
        self.changed.extend(paths.filter(|path| former.get(*path) != self.local.entries.get(*path)).cloned());
        self.next_scan = started + started.elapsed() * PAUSE_PER_SCAN;
        Ok(())
    }
}
