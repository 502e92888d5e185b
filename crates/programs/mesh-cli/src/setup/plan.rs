//! Computes the new content of the files in memory, and shows it as a diff. Then writes either all of the files or
//! none.
//!
//! Before `setup` first edits a file, it makes a backup copy. `setup` also records each edit. A file is *untouched* if
//! the recorded edits, applied to the backup, give exactly the file's content. An untouched file is rebuilt from the
//! backup, so `--remove` restores it byte for byte. If the user has changed the file, `setup` instead applies or undoes
//! its edits in the file's current content.

use std::collections::BTreeMap;
use std::fs::{self, Permissions};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use similar::TextDiff;

use super::journal::{FileRecord, Journal, Owner};
use super::{Edit, Format, files};
use crate::workspace::{self, Machine};

/// Number of unchanged lines shown around a change. The number is small, because neighbouring entries in the file can
/// hold secrets.
const CONTEXT_LINES: usize = 1;

/// The edits that `setup` wants to have in effect in one configuration file.
pub(crate) struct FileEdits {
    pub path: PathBuf,
    pub format: Format,
    pub edits: Vec<Edit>,
}

pub(crate) struct Plan {
    pub(super) journal: Journal,
    journal_path: PathBuf,
    changes: BTreeMap<PathBuf, Change>,
}

/// The content of a file before and after; `None` means that the file does not exist.
struct Change {
    before: Option<String>,
    after: Option<String>,
    permissions: Option<Permissions>,
    step: Step,
}

/// The order in which a plan's changes are written. A file's backup copy is created before the file is edited. When the
/// edits are undone, the file is written first and the backup copy is deleted last.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Step {
    CreateCopy,
    File,
    Journal,
    DeleteCopy,
}

/// Content of a configuration file before `setup` first edited it.
enum Original {
    Absent,
    Text(String),
    /// The original content is unknown, because the user deleted or damaged the backup copy that `setup` made.
    Unknown,
}

impl Plan {
    pub(super) fn new(machine: &Machine) -> Result<Plan> {
        let journal_path = files::resolve(&machine.journal)?;
        Ok(Plan { journal: Journal::load(machine)?, journal_path, changes: BTreeMap::new() })
    }

    /// Adds changes to the plan that replace the file edits of `owner` by `wanted`. An owner identifies a group of
    /// edits that are applied and undone together. Its earlier edits are undone unless they are in `wanted`.
    pub(super) fn replace(&mut self, owner: &Owner, wanted: Vec<FileEdits>) -> Result<()> {
        let mut by_path = BTreeMap::new();
        for (path, record) in &self.journal.files {
            if record.edits.iter().any(|(other, _)| other == owner) {
                by_path.insert(path.clone(), (record.format, Vec::new()));
            }
        }
        for file in wanted {
            by_path.entry(files::resolve(&file.path)?).or_insert((file.format, Vec::new())).1.extend(file.edits);
        }
        for (path, (format, edits)) in by_path {
            self.replace_file_edits_of_owner(&path, format, owner, &edits)
                .map_err(|error| files::unusable(&path, &error))?;
        }
        Ok(())
    }

    /// Adds the deletion of a file that `run` has generated, if it exists.
    pub(super) fn delete_generated(&mut self, path: &Path) -> Result<()> {
        self.stage(path, None, None, Step::DeleteCopy)
    }

    /// Returns the changes to the user's files as a unified diff, which is empty if there are none.
    pub(crate) fn diff(&self) -> String {
        let diff = |(path, change): (&PathBuf, &Change)| {
            let name = |text: &Option<String>| text.as_ref().map_or("/dev/null".into(), |_| path.to_string_lossy());
            let before = change.before.as_deref().unwrap_or_default();
            let after = change.after.as_deref().unwrap_or_default();
            let lines = TextDiff::from_lines(before, after);
            let header = (name(&change.before), name(&change.after));
            lines.unified_diff().context_radius(CONTEXT_LINES).header(&header.0, &header.1).to_string()
        };
        self.file_changes_of_step(Step::File).map(diff).collect()
    }

    /// Returns the paths of the backup copies that the plan creates.
    pub(super) fn new_backup_paths(&self) -> impl Iterator<Item = &PathBuf> {
        self.file_changes_of_step(Step::CreateCopy).map(|(path, _)| path)
    }

    /// Returns true if each file change of the plan either creates a file in `folder`, or updates the
    /// `.conclave-mesh.json` there.
    pub(super) fn only_adds_files_to_folder(&self, folder: &Path) -> bool {
        self.file_changes_of_step(Step::File).all(|(path, change)| {
            path.starts_with(folder) && (change.before.is_none() || path.ends_with(workspace::FILE_NAME))
        })
    }

    /// Writes all files. After a failure, the files that were written already get their old content back.
    pub(super) fn commit(mut self) -> Result<()> {
        self.plan_journal_write()?;
        let mut changes: Vec<_> = self.changes.iter().filter(|(_, change)| change.before != change.after).collect();
        changes.sort_by_key(|(_, change)| change.step);
        let result = changes.iter().enumerate().try_for_each(|(index, (path, change))| {
            let result = files::write(path, change.after.as_deref(), change.permissions.as_ref());
            if result.is_err() {
                for (path, change) in changes[..index].iter().rev() {
                    // Ignore errors while undoing the earlier writes, so that the original error is reported.
                    let _ = files::write(path, change.before.as_deref(), change.permissions.as_ref());
                }
            }
            result.with_context(|| format!("cannot write {}; check the permissions of its folder", path.display()))
        });
        for folder in self.journal.created_folders.iter().rev() {
            // Ignore the error. Removal fails if the folder still holds files, and such a folder must stay.
            let _ = fs::remove_dir(folder);
        }
        result
    }

    fn file_changes_of_step(&self, step: Step) -> impl Iterator<Item = (&PathBuf, &Change)> {
        self.changes.iter().filter(move |(_, change)| change.step == step && change.before != change.after)
    }

    fn replace_file_edits_of_owner(
        &mut self,
        path: &Path,
        format: Format,
        owner: &Owner,
        wanted: &[Edit],
    ) -> Result<()> {
        let current = self.read(path)?;
        let known = self.journal.files.remove(path);
        let is_first_edit = known.is_none();
        let mut record = known.unwrap_or(FileRecord { format, copy: None, edits: Vec::new() });
        let copy = record.copy.as_ref().map(|copy| self.read(copy).ok().flatten());
        let original = match (copy, &current) {
            (None, Some(text)) if is_first_edit => Original::Text(text.clone()),
            (Some(Some(text)), _) if format.read(&text).is_ok() => Original::Text(text),
            (Some(_), Some(_)) => Original::Unknown,
            _ => Original::Absent,
        };
        if matches!(original, Original::Absent) {
            record.copy = None;
        }
        let old_edits = record.edits_without_owners();
        record.replace(owner, wanted);
        let after = if original.with(format, &old_edits).is_ok_and(|text| text == current) {
            original.with(format, &record.edits_without_owners())?
        } else {
            edit_in_place(&record, current.clone(), &original, &old_edits, wanted)?
        };
        if is_first_edit && after == current {
            return Ok(());
        }
        let permissions = fs::metadata(path).ok().map(|metadata| metadata.permissions());
        ensure!(after == current || !permissions.as_ref().is_some_and(Permissions::readonly), "the file is read-only");
        if is_first_edit && current.is_some() {
            let copy = unused_backup_path(path);
            self.stage(&copy, current, permissions.clone(), Step::CreateCopy)?;
            record.copy = Some(copy);
        }
        self.stage(path, after, permissions, Step::File)?;
        if !record.edits.is_empty() {
            self.journal.files.insert(path.to_owned(), record);
        } else if let (Some(copy), Original::Text(_)) = (&record.copy, original) {
            self.stage(copy, None, None, Step::DeleteCopy)?;
        }
        Ok(())
    }

    /// Reads a file as it will be after the changes that are planned so far.
    fn read(&self, path: &Path) -> Result<Option<String>> {
        self.changes.get(path).map_or_else(|| files::read(path), |change| Ok(change.after.clone()))
    }

    fn stage(
        &mut self,
        path: &Path,
        after: Option<String>,
        permissions: Option<Permissions>,
        step: Step,
    ) -> Result<()> {
        let before = match self.changes.remove(path) {
            Some(change) => change.before,
            None => files::read(path)?,
        };
        self.changes.insert(path.to_owned(), Change { before, after, permissions, step });
        Ok(())
    }

    fn plan_journal_write(&mut self) -> Result<()> {
        let path = self.journal_path.clone();
        if self.journal.workspaces.is_empty() && self.journal.files.is_empty() {
            return self.stage(&path, None, None, Step::Journal);
        }
        let written = self.changes.iter().filter(|(_, change)| change.after.is_some()).map(|(path, _)| path);
        let missing = written.chain([&path]).flat_map(|path| path.ancestors().skip(1)).filter(|path| !path.exists());
        self.journal.created_folders.retain(|folder| folder.exists());
        self.journal.created_folders.extend(missing.map(Path::to_owned));
        let text =
            serde_json::to_string_pretty(&self.journal).context("cannot record the paths; use paths in UTF-8")?;
        self.stage(&path, Some(text + "\n"), None, Step::Journal)
    }
}

impl Original {
    /// Applies `edits` to the file's original content, and returns the result.
    fn with(&self, format: Format, edits: &[Edit]) -> Result<Option<String>> {
        ensure!(!matches!(self, Original::Unknown), "the copy of the file is missing");
        apply_all(format, self.text().map(str::to_owned), edits)
    }

    fn text(&self) -> Option<&str> {
        match self {
            Original::Text(text) => Some(text),
            Original::Absent | Original::Unknown => None,
        }
    }
}

fn apply_all(format: Format, text: Option<String>, edits: &[Edit]) -> Result<Option<String>> {
    edits.iter().try_fold(text, |text, edit| format.apply(&text.unwrap_or_default(), edit).map(Some))
}

/// Edits the current text of a file that the user has changed since the last setup. First undoes each edit in
/// `old_edits` that `record` no longer lists. Then applies the edits in `wanted`.
fn edit_in_place(
    record: &FileRecord,
    current: Option<String>,
    original: &Original,
    old_edits: &[Edit],
    wanted: &[Edit],
) -> Result<Option<String>> {
    let Some(mut text) = current else { return apply_all(record.format, None, wanted) };
    let remaining = record.edits_without_owners();
    for edit in old_edits.iter().filter(|edit| !remaining.contains(edit)) {
        text = match remaining.iter().rfind(|other| other.has_same_target(edit)) {
            Some(successor) => record.format.apply(&text, successor)?,
            None => record.format.undo(&text, edit, original.text().unwrap_or_default())?,
        };
    }
    let is_empty = matches!(text.split_whitespace().collect::<String>().as_str(), "" | "{}");
    let is_unneeded = is_empty && remaining.is_empty() && matches!(original, Original::Absent);
    apply_all(record.format, (!is_unneeded).then_some(text), wanted)
}

/// Returns `FILE.before-conclave`, with a number at the end if a file of that name exists.
fn unused_backup_path(path: &Path) -> PathBuf {
    let first = path.with_added_extension("before-conclave");
    let mut candidate = first.clone();
    let mut number = 1;
    while candidate.symlink_metadata().is_ok() {
        number += 1;
        candidate = first.with_added_extension(number.to_string());
    }
    candidate
}
