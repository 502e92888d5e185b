//! Decides in which form a watcher sees the change of a file.
//!
//! A move must not reveal a path that the watcher may not read. So a move is published in three forms, of which each
//! watcher gets at most one: as the move, as a deletion of the old path, and as a write of the new path.

use conclave_room::{FileChange, FileChangeKind};
use conclave_types::FilePath;

/// Selects the watchers for one form of a change.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FileSubject {
    /// The paths that the event names.
    shown: [FilePath; 2],
    /// A watcher that sees this path gets another form.
    hidden: Option<FilePath>,
}

impl FileSubject {
    pub fn of(change: &FileChange) -> FileSubject {
        let other = if let FileChangeKind::MovedTo(to) = &change.kind { to } else { &change.path };
        FileSubject { shown: [change.path.clone(), other.clone()], hidden: None }
    }

    pub fn suits(&self, sees: impl Fn(&FilePath) -> bool) -> bool {
        self.shown.iter().all(&sees) && !self.hidden.as_ref().is_some_and(sees)
    }
}

/// Returns all forms of a change.
pub fn forms(change: &FileChange) -> Vec<(FileSubject, FileChange)> {
    let mut forms = vec![(FileSubject::of(change), change.clone())];
    if let FileChangeKind::MovedTo(to) = &change.kind {
        let halves = [(FileChangeKind::Deleted, &change.path, to), (FileChangeKind::Written, to, &change.path)];
        for (kind, shown, hidden) in halves {
            let half = FileChange { path: shown.clone(), kind, id: change.id, size_bytes: change.size_bytes };
            forms.push((FileSubject { hidden: Some(hidden.clone()), ..FileSubject::of(&half) }, half));
        }
    }
    forms
}
