//! Tells a folder that has lost its files from one whose user has deleted some.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use anyhow::{Result, bail};

use super::plan::Step;
use super::state::FILE;
use super::view::View;
use crate::verbs::files::local::{Folder, Stamp, folders_above, is_mark};

/// Number of vanished files from which on nine tenths of all need consent.
const MIN_VANISHED: usize = 50;
/// Longest time for which deletions wait while further files keep vanishing.
const MAX_WAIT: Duration = Duration::from_secs(60);

/// Fails if the deletions in the room need the user's consent.
pub fn check(view: &View, steps: &BTreeMap<String, Step>, folder: &Folder) -> Result<()> {
    let uploads = steps.iter().filter(|(_, step)| matches!(step, Step::Upload(_)));
    let arrived: BTreeSet<_> =
        uploads.filter_map(|(path, _)| view.local.entries.get(path)).map(Stamp::identity).collect();
    let is_moved =
        |path: &str| view.state.files.get(path).is_some_and(|synced| arrived.contains(&synced.stamp.identity()));
    let vanished: Vec<_> = deletions(steps).filter(|path| !is_moved(path)).collect();
    let above: BTreeSet<_> = vanished.iter().flat_map(|path| folders_above(path)).collect();
    let known = || view.state.files.keys().filter(|path| !is_mark(path)).count();
    let cause = if vanished.len() >= MIN_VANISHED && vanished.len() * 10 >= known() * 9 {
        format!("{} of {} files have vanished", vanished.len(), known())
    } else if let Some(path) = above.iter().find(|path| view.state.mounts.contains(**path) != folder.is_mount(path)) {
        format!("a disk was unmounted or mounted at {path:?}")
    } else if let Some(path) = above.iter().find(|path| view.local.entries.get(**path).is_some_and(Stamp::is_link)) {
        format!("the folder {path:?} has become a link")
    } else {
        return Ok(());
    };
    bail!(
        "nothing was changed, because {cause}: add --allow-mass-delete to delete the files in the room too, or \
         delete {FILE} to download them again"
    )
}

/// Returns true while more files vanish from pass to pass. A long `rm -r` would otherwise get past [`check`] in pieces.
pub fn must_wait(view: &mut View, steps: &BTreeMap<String, Step>) -> bool {
    let count = deletions(steps).count();
    let (since, before) = view.waiting.unwrap_or((Instant::now(), 0));
    view.waiting = (count > before && view.state.files.len() >= MIN_VANISHED && since.elapsed() < MAX_WAIT)
        .then_some((since, count));
    view.waiting.is_some()
}

fn deletions(steps: &BTreeMap<String, Step>) -> impl Iterator<Item = &String> {
    steps.iter().filter(|(path, step)| **step == Step::DeleteRemote && !is_mark(path)).map(|(path, _)| path)
}
