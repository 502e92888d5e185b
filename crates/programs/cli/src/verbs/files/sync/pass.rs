//! Brings the changed paths in step.
//!
//! ```text
//! plan ─► guard ─► deletions ─► set aside what is in the way ─► plan again ─► transfers ─► old names of moved files
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use anyhow::Result;
use futures::{StreamExt, stream};

use super::plan::{Sides, Step};
use super::state::{Change, Synced};
use super::view::{RETRY_AFTER, View};
use super::{Syncer, guard};
use crate::verbs::files::last_name;
use crate::verbs::files::local::{MISNAMED, Restless, Skipped, below, folders_above, is_mark, side_files};
use crate::verbs::files::progress::{self, CONCURRENT_FILES};

/// Number of steps whose results are recorded at once.
const RECORDED_AT_ONCE: usize = 256;

type Steps = BTreeMap<String, Step>;
/// The paths that have failed, each with its cause.
pub type Failures = BTreeMap<String, anyhow::Error>;

pub struct Pass<'a> {
    pub syncer: &'a Syncer,
    pub view: &'a mut View,
    pub failures: Failures,
}

impl Pass<'_> {
    pub async fn run(mut self) -> Result<Failures> {
        let Syncer { folder, arguments, .. } = self.syncer;
        self.report_skipped();
        let mut steps = Steps::new();
        self.plan(&mut steps);
        if arguments.choice.dry_run {
            steps.iter().for_each(|(path, step)| self.syncer.report(*step, path));
        }
        let is_guarded = !arguments.allow_mass_delete && !arguments.for_container;
        if is_guarded {
            guard::check(self.view, &steps, folder)?;
        }
        if arguments.choice.dry_run {
            return Ok(self.failures);
        }
        let mut postponed = Steps::new();
        if is_guarded && arguments.watch && guard::must_wait(self.view, &steps) {
            // New files wait too, because they may be the vanished ones under other names.
            (postponed, steps) = steps
                .into_iter()
                .partition(|(path, step)| *step == Step::DeleteRemote || self.view.sides(path).remote.is_none());
        }
        // Deletions go first, because a file may have taken the name of a folder.
        let moves = self.moves(&steps);
        steps.retain(|path, _| !moves.contains_key(path));
        let (deletions, mut steps): (Steps, Steps) =
            steps.into_iter().partition(|(_, step)| matches!(step, Step::DeleteLocal | Step::DeleteRemote));
        self.remember_mounts();
        self.run_steps(&deletions).await?;
        self.remove_emptied_folders(&deletions);
        self.clear_the_way(&steps)?;
        self.plan(&mut steps);
        // A folder that is about to get files needs no mark.
        let gets_files = |mark: &str| {
            folders_above(mark)
                .next_back()
                .is_some_and(|path| below(&self.view.remote.files, path).any(|file| !moves.contains_key(file)))
        };
        steps.retain(|path, step| !(matches!(step, Step::Upload(_)) && is_mark(path) && gets_files(path)));
        // Deletions that have come up meanwhile must pass the guard.
        let (transfers, late): (Steps, Steps) =
            steps.into_iter().partition(|(_, step)| matches!(step, Step::Upload(_) | Step::Download | Step::Record));
        self.run_steps(&transfers).await?;
        self.finish_moves(moves).await?;
        self.view.changed.extend(postponed.into_keys().chain(late.into_keys()));
        for (path, error) in &self.failures {
            if error.is::<Restless>() {
                self.view.changed.insert(path.clone());
            } else {
                self.view.failed.insert(path.clone(), Instant::now());
            }
        }
        Ok(self.failures)
    }

    fn report_skipped(&mut self) {
        let View { local, reported, state, remote, changed, .. } = self.view;
        for (path, why) in local.skipped.iter().filter(|(path, why)| reported.get(*path) != Some(why)) {
            match why {
                Skipped::Unsupported => self.syncer.warn(&why.describe(path)),
                Skipped::Misnamed(_) => drop(self.failures.insert(path.clone(), anyhow::anyhow!(MISNAMED))),
                Skipped::Unreadable(cause) => drop(
                    self.failures
                        .insert(path.clone(), anyhow::anyhow!("cannot be read: {cause}; allow that, or use --exclude")),
                ),
            }
        }
        for path in reported.keys().filter(|path| !local.skipped.contains_key(*path)) {
            changed.extend(below(&state.files, path).chain(below(&remote.files, path)).chain([path]).cloned());
        }
        reported.clone_from(&local.skipped);
    }

    /// Decides anew for the changed paths.
    fn plan(&mut self, steps: &mut Steps) {
        let mut databases = BTreeSet::new();
        for path in std::mem::take(&mut self.view.changed) {
            if let Some(database) = self.syncer.database_of(self.view, &path) {
                databases.insert(database.to_owned());
            } else {
                self.plan_path(steps, path, |syncer, sides, path| syncer.decide_file(sides, path));
            }
        }
        // A database that the room has refused changes on, and would be copied in vain in every pass.
        databases.retain(|path| self.view.failed.get(path).is_none_or(|time| time.elapsed() >= RETRY_AFTER));
        for path in databases {
            self.syncer.restamp(self.view, &path);
            let step = self.plan_path(steps, path.clone(), |syncer, sides, path| syncer.decide_database(sides, path));
            for side in side_files(&path) {
                self.plan_path(steps, side, |syncer, sides, path| syncer.decide_side(sides, path, step));
            }
        }
    }

    fn plan_path(
        &mut self,
        steps: &mut Steps,
        path: String,
        decide: impl FnOnce(&Syncer, Sides<'_>, &str) -> Result<Option<Step>>,
    ) -> Option<Step> {
        steps.remove(&path);
        self.view.failed.remove(&path);
        if self.view.local.is_unknown(&path) {
            return None;
        }
        match decide(self.syncer, self.view.sides(&path), &path) {
            Ok(Some(Step::DeleteRemote)) if self.view.is_misnamed(&path) => {
                self.view.failed.insert(path, Instant::now());
            }
            Ok(step) => {
                steps.extend(step.map(|step| (path, step)));
                return step;
            }
            Err(error) => drop(self.failures.insert(path, error)),
        }
        None
    }

    /// Returns the new names by the old ones, for the moved files whose old names are in the way of no upload.
    fn moves(&self, steps: &Steps) -> BTreeMap<String, String> {
        let View { local, state, failed, .. } = &*self.view;
        let uploads = steps.iter().filter(|(_, step)| matches!(step, Step::Upload(_))).map(|(path, _)| path);
        let arrived: BTreeMap<_, _> =
            uploads.chain(failed.keys()).filter_map(|path| Some((local.entries.get(path)?.identity(), path))).collect();
        let is_in_the_way = |path: &str| {
            below(&local.entries, path).next().is_some()
                || folders_above(path).any(|above| local.entries.contains_key(above))
        };
        let new_name = |path: &String| arrived.get(&state.files.get(path)?.stamp.identity()).copied();
        steps
            .iter()
            .filter(|(path, step)| **step == Step::DeleteRemote && !is_mark(path) && !is_in_the_way(path))
            .filter_map(|(path, _)| Some((path.clone(), new_name(path)?.clone())))
            .collect()
    }

    /// Deletes an old name only if the room has taken the new one.
    async fn finish_moves(&mut self, moves: BTreeMap<String, String>) -> Result<()> {
        let mut deletions = Steps::new();
        for (old, new) in moves {
            if self.failures.contains_key(&new) || self.view.failed.contains_key(&new) {
                self.view.failed.insert(old, Instant::now());
            } else {
                deletions.insert(old, Step::DeleteRemote);
            }
        }
        self.run_steps(&deletions).await
    }

    /// Remembers a disk until its files are forgotten.
    fn remember_mounts(&mut self) {
        let View { state, local, .. } = self.view;
        let is_awaited = |path: &&String| {
            !local.mounts.contains(*path) && below(&state.files, path).any(|file| !local.entries.contains_key(file))
        };
        let mounts = state.mounts.iter().filter(is_awaited).chain(&local.mounts).cloned().collect();
        state.set_mounts(mounts);
    }

    /// Keeps a folder in which the room still has something, because a program may be working in it.
    fn remove_emptied_folders(&mut self, deletions: &Steps) {
        let deleted =
            deletions.iter().filter(|(path, step)| **step == Step::DeleteLocal && !self.failures.contains_key(*path));
        for path in deleted.flat_map(|(path, _)| folders_above(path)).collect::<BTreeSet<_>>().into_iter().rev() {
            if below(&self.view.remote.files, path).next().is_none() {
                self.syncer.folder.remove_empty_folder(path);
            }
        }
    }

    /// Sets conflicting files aside, and the files and folders where the room has the other of the two.
    fn clear_the_way(&mut self, steps: &Steps) -> Result<()> {
        let Syncer { folder, state_folder, .. } = self.syncer;
        let entries = &self.view.local.entries;
        let mut obstacles = BTreeSet::new();
        for (path, step) in steps {
            match step {
                Step::SetAside => obstacles.extend([path.as_str()]),
                Step::Download if below(entries, path).next().is_some() => obstacles.extend([path.as_str()]),
                Step::Download => obstacles.extend(folders_above(path).find(|above| entries.contains_key(*above))),
                _ => {}
            }
        }
        let databases = obstacles.iter().filter(|path| self.syncer.is_database(path));
        let sides: Vec<_> = databases.flat_map(|path| side_files(path)).collect();
        // Forget them first. After a crash, their absence would otherwise count as a deletion.
        let forgotten =
            obstacles.iter().flat_map(|path| below(&self.view.state.files, path).map(String::as_str).chain([*path]));
        let forgotten = forgotten.chain(sides.iter().map(String::as_str));
        self.view.state.record(forgotten.map(|path| (path.to_owned(), None)).collect(), state_folder)?;
        for path in obstacles {
            match self.syncer.set_aside(path) {
                Ok(copy) => [path, &copy].into_iter().for_each(|path| self.view.reread(folder, path)),
                Err(error) => drop(self.failures.insert(path.to_owned(), error)),
            }
        }
        sides.iter().for_each(|side| self.view.reread(folder, side));
        Ok(())
    }

    async fn run_steps(&mut self, steps: &Steps) -> Result<()> {
        let size = |(path, step): (&String, &Step)| match step {
            Step::Upload(_) => Some(self.view.sides(path).local?.size_bytes),
            Step::Download => Some(self.view.sides(path).remote?.size_bytes),
            _ => None,
        };
        let bar = progress::bar(Some(steps.iter().filter_map(size).sum()));
        for chunk in Vec::from_iter(steps).chunks(RECORDED_AT_ONCE) {
            self.announce(chunk)?;
            let (syncer, view, bar) = (self.syncer, &*self.view, &bar);
            let runs = stream::iter(chunk)
                .map(|&(path, step)| async move { (path, Box::pin(syncer.run_step(path, *step, view, bar)).await) });
            let mut runs = runs.buffer_unordered(CONCURRENT_FILES);
            let mut done = Vec::new();
            let mut result = Ok(());
            while result.is_ok()
                && let Some((path, outcome)) = runs.next().await
            {
                match outcome {
                    Ok(agreed) => done.push((path, agreed)),
                    Err(error) if progress::is_fatal(&error) => result = Err(error),
                    Err(error) => drop(self.failures.insert(path.clone(), error)),
                }
            }
            drop(runs);
            self.forget_replaced_sides(
                done.iter().map(|(path, _)| *path).filter(|path| matches!(steps[*path], Step::Upload(_))),
            )?;
            self.record(done).and(result)?;
        }
        Ok(())
    }

    /// The upload of a database has deleted its side files in the room, which is no reason to delete the local ones.
    fn forget_replaced_sides<'a>(&mut self, uploaded: impl Iterator<Item = &'a String>) -> Result<()> {
        let View { state, remote, .. } = self.view;
        let is_known = |side: &String| remote.files.contains_key(side) || state.files.contains_key(side);
        let databases = uploaded.filter(|path| side_files(path).iter().any(is_known) && self.syncer.is_database(path));
        let sides: Vec<_> = databases.flat_map(|path| side_files(path)).collect();
        sides.iter().for_each(|side| remote.set(side, None));
        state.record(sides.into_iter().map(|side| (side, None)).collect(), &self.syncer.state_folder)
    }

    /// Records which side each step will change, in case its result is never recorded.
    fn announce(&mut self, steps: &[(&String, &Step)]) -> Result<()> {
        let announcement = |&(path, step): &(&String, &Step)| {
            let changing = Some(step.changed_side()?);
            let synced = self.view.state.files.get(path).filter(|synced| synced.changing != changing)?;
            Some((path.clone(), Some(Synced { changing, ..synced.clone() })))
        };
        let changes = steps.iter().filter_map(announcement).collect();
        self.view.state.record(changes, &self.syncer.state_folder)
    }

    fn record(&mut self, done: Vec<(&String, super::steps::Agreed)>) -> Result<()> {
        // After a power cut, a recorded file without its name on the disk would count as deleted.
        let paths = done.iter().flat_map(|(path, _)| folders_above(path).chain([path.as_str()]));
        let by_folder: BTreeMap<_, _> = paths.map(|path| (path.strip_suffix(last_name(path)), path)).collect();
        by_folder.values().for_each(|path| self.syncer.folder.sync_parent(path));
        let mut changes: Vec<Change> = Vec::new();
        for (path, agreed) in done {
            changes.push((path.clone(), agreed.as_ref().map(|(file, stamp)| Synced::new(file, *stamp))));
            let (file, stamp) = agreed.unzip();
            self.view.remote.set(path, file);
            self.view.local.entries.remove(path);
            self.view.local.entries.extend(stamp.map(|stamp| (path.clone(), stamp)));
        }
        self.view.state.record(changes, &self.syncer.state_folder)
    }
}
